# One server, for a lab or a site that can do without high availability. Its own address is the endpoint.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata: {name: minimal, namespace: clusters}
spec:
  preset: v0.4
  version: v1.37.4
  replicas: 1
  machines:
  - {name: cp-1, address: 192.168.10.11}
