# Three listed workers and an open pool for the control plane of ha.yaml.
#
# The delivery sets up the listed machines. Each token is good for one name, and valid until that machine has joined.
# Machines of the open pool all boot with cloud-init from Secret prod-burst.
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: web
  namespace: clusters
spec:
  controlPlaneRef: {name: prod}
  machines:
  - {name: w-1, address: 10.0.0.21, failureDomain: rack-a}
  - {name: w-2, address: 10.0.0.22, failureDomain: rack-b}
  - {name: w-3, address: 10.0.0.23, failureDomain: rack-c}
  labels: {tier: web}
  taints:
  - {key: dedicated, value: web, effect: NoSchedule}
  drain: {timeout: 5m}
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: burst
  namespace: clusters
spec:
  controlPlaneRef: {name: prod}
  maxNodes: 20
  token: {ttl: 1h}
