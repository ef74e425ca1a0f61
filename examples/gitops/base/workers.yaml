apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: workers
  annotations:
    seedbed.dev/protected: "true"
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  controlPlaneRef: {name: cluster}
