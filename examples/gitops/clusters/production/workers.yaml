apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: production-workers
  namespace: clusters
  annotations:
    seedbed.dev/protected: "true"
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  controlPlaneRef: {name: production}
  machines:
  - {name: w-1, address: 10.20.0.21}
  - {name: w-2, address: 10.20.0.22}
  agent:
    enabled: true
  rollout:
    strategy: InPlace
    onDrainTimeout: Wait
