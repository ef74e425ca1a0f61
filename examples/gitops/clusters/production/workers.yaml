apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: workers
spec:
  machines:
  - {name: w-1, address: 10.20.0.21}
  - {name: w-2, address: 10.20.0.22}
