apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: prod
  namespace: clusters
  annotations:
    seedbed.dev/protected: "true"
spec:
  version: v1.34.3
  replicas: 1
  machines:
  - name: server-1
    address: 10.0.0.11
    ssh: {destination: ubuntu@10.0.0.11}
    kubeletExtraArgs: [{name: node-ip, value: 10.0.0.11}]
    caDirectories: ["/etc/ca-certificates","/usr/local/share/ca-certificates","/usr/share/ca-certificates"]
  # These cannot change later. They must not overlap any network that pods have to reach.
  network:
    podCIDRs: [10.244.0.0/16]
    serviceCIDRs: [10.96.0.0/12]
  kubelet:
    source:
      url: {template: https://198.18.0.3/kubelet}
    config:
      serverTLSBootstrap: true
      failCgroupV1: false
  agent:
    enabled: true
  rollout:
    strategy: InPlace
    onDrainTimeout: Wait
    drain: Never
  machineConfig:
    format: Script
    installation:
      containerd: {version: 2.3.4, template: https://198.18.0.3/containerd, sha256: {amd64: fdf95b88ef6786e471e6d51c3edcbe2218c03c18fccaffa3d62c3bb40083776d}}
      runc: {version: 1.4.3, template: https://198.18.0.3/runc, sha256: {amd64: 9a87d5bcdd630ec420ec56a6c21b70aa6960edcefe1cf4bb181cee290bdd6b98}}
      cniPlugins: {version: 1.9.1, template: https://198.18.0.3/cniPlugins, sha256: {amd64: 98fc65da6bd7d154260750f18db67d9f18628271726223ac73e1ee459f8acfd8}}
  encryption:
    enabled: true
  # Hourly, encrypted, on these machines. To keep one elsewhere: seedbed backup now --output DIR
  backup:
    machines: {}
    recipients:
    - age1erar3kvwywm64x2j9xv790fy3qpfez8h46sernk8q8d24t7634sqart2zx
  kubeProxy:
    config: {conntrack: {maxPerCore: 0}}
  certificates: {leafValidity: 876000h, caValidity: 876000h}
  addons:
  - {name: network, builtin: {name: flannel, version: v0.29.0}}
  - {name: metrics, builtin: {name: metrics-server, version: v0.9.2}}
  # There are no workers, so these machines take pods and the traffic of load balancers.
  taints: []
  excludeFromLoadBalancers: false
