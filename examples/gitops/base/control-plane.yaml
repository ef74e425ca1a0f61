# What all clusters have alike. Each overlay adds its endpoint and its machines.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: cluster
  annotations:
    seedbed.dev/protected: "true"
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  preset: v0.4
  version: v1.37.4
  # The workers take the pods and the traffic of load balancers.
  taints:
  - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
  excludeFromLoadBalancers: true
