apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: cluster
spec:
  endpoint: {host: 10.20.0.10, virtualIP: {}}
  machines:
  - {name: cp-1, address: 10.20.0.11}
  - {name: cp-2, address: 10.20.0.12}
  - {name: cp-3, address: 10.20.0.13}
  - {name: cp-4, address: 10.20.0.14}    # a spare
  rollout:
    follows: {name: staging-cluster, soak: 24h}
