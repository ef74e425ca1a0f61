apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: prod
  namespace: clusters
  annotations:
    seedbed.dev/protected: "true"
spec:
  preset: v0.4
  kubeProxy:
    config: {conntrack: {maxPerCore: 0}}
  machineConfig:
    installation:
      containerd: {version: 2.3.4, template: https://198.18.0.3/containerd, sha256: {amd64: 9e0a2cf4f808118a6827e0f120edfcf72105fc07741d10b326f53e4e0d44f87b}}
      runc: {version: 1.4.3, template: https://198.18.0.3/runc, sha256: {amd64: 9a87d5bcdd630ec420ec56a6c21b70aa6960edcefe1cf4bb181cee290bdd6b98}}
      cniPlugins: {version: 1.9.1, template: https://198.18.0.3/cniPlugins, sha256: {amd64: 98fc65da6bd7d154260750f18db67d9f18628271726223ac73e1ee459f8acfd8}}
  version: v1.34.3
  replicas: 1
  machines:
  - name: server-1
    address: 10.0.0.11
    ssh: {destination: ubuntu@10.0.0.11}
  kubelet:
    source:
      url: {template: https://198.18.0.3/kubelet}
    config:
      failCgroupV1: false
  # Hourly, encrypted, on these machines. To keep one elsewhere: seedbed backup now --output DIR
  backup:
    recipients:
    - age15m2rxxw2er2rg9g7k2pu4z0exe9rfgjyj9qhgqyvvw0u89x2wunsfam7hx
  certificates: {leafValidity: 876000h, caValidity: 876000h}
  addons:
  - {name: policies, disabled: true}
