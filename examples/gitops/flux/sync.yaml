apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: clusters
  namespace: flux-system
spec:
  url: https://git.example.net/platform/clusters.git
  ref: {branch: main}
  interval: 1m
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: seedbed
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: clusters}
  path: ./flux/operator
  interval: 10m
  prune: true
  wait: true
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: staging
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: clusters}
  path: ./clusters/staging
  interval: 10m
  prune: true
  wait: true
  timeout: 30m
  retryInterval: 30s
  dependsOn: [{name: seedbed}]
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: production
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: clusters}
  path: ./clusters/production
  interval: 10m
  prune: true
  wait: true
  timeout: 30m
  retryInterval: 30s
  dependsOn: [{name: seedbed}]
