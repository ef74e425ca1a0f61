apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: workers
spec:
  machines:
  - {name: w-1, address: 10.10.0.21}
