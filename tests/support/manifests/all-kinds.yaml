# One machine of each kind, all with agents.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata: {name: prod}
spec:
  version: v1.37.1
  profile: Standard
  replicas: 1
  machines: [{name: cp-1, address: 198.18.0.11}]
  machineConfig: {format: CloudConfig, sizeBudgetBytes: 20480}
  agent: {enabled: true, image: registry.example.net/seedbed:0.1.0}
---
apiVersion: seedbed.dev/v1alpha1
kind: EtcdCluster
metadata: {name: state}
spec:
  version: 3.7.0
  size: 1
  machines: [{name: etcd-1, address: 198.18.0.41}]
  machineConfig: {format: CloudConfig, sizeBudgetBytes: 14336}
  agent: {enabled: true, image: registry.example.net/seedbed:0.1.0}
---
apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata: {name: workers}
spec:
  controlPlaneRef: {name: prod}
  machines: [{name: w-1}]
  machineConfig: {format: CloudConfig, sizeBudgetBytes: 14336}
  agent: {enabled: true, image: registry.example.net/seedbed:0.1.0}
