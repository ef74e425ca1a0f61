apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: staging
  namespace: clusters
  annotations:
    seedbed.dev/protected: "true"
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  version: v1.37.1
  endpoint:
    host: api.staging.example.net
  replicas: 3
  machines:
  - {name: cp-1, address: 10.10.0.11}
  - {name: cp-2, address: 10.10.0.12}
  - {name: cp-3, address: 10.10.0.13}
  agent:
    enabled: true
  rollout:
    strategy: InPlace
