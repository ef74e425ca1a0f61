# One machine, no load balancer: for a lab or an edge site that can do without high availability.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: lab
  namespace: clusters
spec:
  version: v1.37.1
  replicas: 1
  machines:
  - name: lab-1
    address: 198.18.0.21
  network:
    podCIDRs:
    - 10.244.0.0/16
