# A complete cluster on three plain servers, which share a free address in their network. Replace the four addresses.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata: {name: prod, namespace: clusters}
spec:
  preset: v0.4
  version: v1.37.4
  endpoint: {host: 10.0.0.10, virtualIP: {}}
  machines:
  - {name: cp-1, address: 10.0.0.11}
  - {name: cp-2, address: 10.0.0.12}
  - {name: cp-3, address: 10.0.0.13}
