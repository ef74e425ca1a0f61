apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata: {name: three}
spec:
  preset: v0.4
  version: v1.37.3
  endpoint: {host: 10.0.0.10, virtualIP: {}}
  machines:
  - {name: cp-1, address: 10.0.0.11}
  - {name: cp-2, address: 10.0.0.12}
  - {name: cp-3, address: 10.0.0.13}
---
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata: {name: one}
spec:
  preset: v0.4
  version: v1.37.3
  replicas: 1
  machines:
  - {name: cp-1, address: 10.0.1.11}
  backup:
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: listed}
spec:
  controlPlaneRef: {name: three}
  machines:
  - {name: w-1, address: 10.0.0.21}
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: open}
spec:
  controlPlaneRef: {name: three}
  maxNodes: 5
