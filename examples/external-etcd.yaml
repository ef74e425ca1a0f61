# Etcd on three machines of its own, and a control plane whose API servers have their state there.
#
# The delivery sets up etcd-1, etcd-2 and etcd-3 first, and then the control plane's machines. etcd-4 replaces a member that is
# lost. An EtcdCluster has no preset, so it says itself what plain servers need.
apiVersion: seedbed.dev/v1alpha1
kind: EtcdCluster
metadata:
  name: state
  namespace: clusters
spec:
  version: 3.7.5
  size: 3
  machines:
  - {name: etcd-1, address: 198.18.0.41, failureDomain: rack-a}
  - {name: etcd-2, address: 198.18.0.42, failureDomain: rack-b}
  - {name: etcd-3, address: 198.18.0.43, failureDomain: rack-c}
  - {name: etcd-4, address: 198.18.0.44, failureDomain: rack-a}
  machineConfig:
    format: Script
    installation: {}
  kubelet:
    config: {failSwapOn: false}
  agent: {enabled: true}
  rollout: {strategy: InPlace}
---
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: apis
  namespace: clusters
spec:
  preset: v0.4
  version: v1.37.4
  endpoint: {host: 198.18.0.11, nodeLocal: {}}
  machines:
  - {name: cp-1, address: 198.18.0.11, failureDomain: rack-a}
  - {name: cp-2, address: 198.18.0.12, failureDomain: rack-b}
  - {name: cp-3, address: 198.18.0.13, failureDomain: rack-c}
  etcd:
    clusterRef: {name: state}
    # or, instead of clusterRef, one that Seedbed does not manage:
    # external:
    #   endpoints: [https://etcd-1.example.net:2379, https://etcd-2.example.net:2379]
    #   secretName: etcd-client    # ca.crt, tls.crt and tls.key
