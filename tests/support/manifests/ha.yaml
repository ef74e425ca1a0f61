# Three machines, one control plane: each runs etcd, an API server, a controller manager and a
# scheduler. A fourth machine stands by as a spare.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: prod
  namespace: clusters
spec:
  version: v1.37.1
  # What clients connect to: a load balancer, a virtual IP or a DNS name in front of all machines.
  endpoint:
    host: api.prod.example.net
    port: 6443
  replicas: 3
  machines:
  - name: cp-1
    address: 198.18.0.11
    failureDomain: rack-a
  - name: cp-2
    address: 198.18.0.12
    failureDomain: rack-b
  - name: cp-3
    address: 198.18.0.13
    failureDomain: rack-c
  - name: cp-4
    address: 198.18.0.14
    failureDomain: rack-a
  network:
    podCIDRs:
    - 10.244.0.0/16
