apiVersion: v1
kind: Namespace
metadata:
  name: clusters
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
---
apiVersion: v1
kind: Namespace
metadata:
  name: seedbed-system
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata:
  name: seedbed
  namespace: seedbed-system
spec:
  url: oci://registry.example.net/charts/seedbed
  ref: {tag: 0.4.0}
  layerSelector: {mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip, operation: copy}
  interval: 1h
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: seedbed
  namespace: seedbed-system
spec:
  chartRef: {kind: OCIRepository, name: seedbed}
  interval: 1h
  values:
    image:
      repository: registry.example.net/seedbed
    watchNamespaces: [clusters]
    delivery:
    - {namespace: clusters, sshSecretName: clusters-ssh}
