apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: one
spec:
  addons:
  - builtin:
      name: flannel
      version: v0.29.0
    name: network
  - builtin:
      name: network-policies
      version: v1.2.0
    name: policies
  - builtin:
      name: metrics-server
      version: v0.9.2
    name: metrics
  agent:
    enabled: true
  backup:
    recipients:
    - age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
  encryption:
    enabled: true
  excludeFromLoadBalancers: false
  fastFailover:
    enabled: true
  kubelet:
    config:
      failSwapOn: false
      serverTLSBootstrap: true
    source:
      url: {}
  machineConfig:
    files:
    - content: |
        [Unit]
        After=systemd-resolved.service
        [Service]
        ExecStartPre=/bin/sh -c 'file=/run/systemd/resolve/resolv.conf; systemctl is-active -q systemd-resolved && [ -e $$file ] || file=/etc/resolv.conf; ln -sfn $$file /run/seedbed-resolv.conf'
      path: /etc/systemd/system/kubelet.service.d/15-seedbed-resolv-conf.conf
    format: Script
    installation:
      cniPlugins:
        version: "1.9.1"
      containerd:
        version: "2.3.9"
      runc:
        version: "1.4.5"
  machines:
  - address: "10.0.1.11"
    caDirectories:
    - /etc/ca-certificates
    - /usr/local/share/ca-certificates
    - /usr/share/ca-certificates
    name: cp-1
    resolvConf: /run/seedbed-resolv.conf
  network:
    podCIDRs:
    - 10.244.0.0/16
  preset: v0.4
  replicas: 1
  rollout:
    drain: Never
    onDrainTimeout: Wait
    strategy: InPlace
  taints: []
  version: v1.37.3
