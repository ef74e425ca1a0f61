# etcd on machines of its own; failure domains make e-2 the spare.
kind: EtcdCluster
apiVersion: seedbed.dev/v1alpha1
metadata: {name: state}
spec:
  # Earlier patch releases do not keep users apart, so control planes could not share it.
  version: 3.7.5
  size: 3
  machines:
  - {name: e-1, address: 198.18.1.11, failureDomain: a}
  - {name: e-2, address: 198.18.1.12, failureDomain: a}
  - {name: e-3, address: 198.18.1.13, failureDomain: b}
  - {name: e-4, address: 198.18.1.14, failureDomain: c}
