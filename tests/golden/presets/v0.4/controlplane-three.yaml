apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: three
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
  apiServer:
    extraArgs:
    - name: shutdown-delay-duration
      value: 5s
  encryption:
    enabled: true
  endpoint:
    host: "10.0.0.10"
    virtualIP: {}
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
  - address: "10.0.0.11"
    caDirectories:
    - /etc/ca-certificates
    - /usr/local/share/ca-certificates
    - /usr/share/ca-certificates
    name: cp-1
    resolvConf: /run/seedbed-resolv.conf
  - address: "10.0.0.12"
    caDirectories:
    - /etc/ca-certificates
    - /usr/local/share/ca-certificates
    - /usr/share/ca-certificates
    name: cp-2
    resolvConf: /run/seedbed-resolv.conf
  - address: "10.0.0.13"
    caDirectories:
    - /etc/ca-certificates
    - /usr/local/share/ca-certificates
    - /usr/share/ca-certificates
    name: cp-3
    resolvConf: /run/seedbed-resolv.conf
  network:
    podCIDRs:
    - 10.244.0.0/16
  preset: v0.4
  replicas: 3
  rollout:
    drain: Minor
    onDrainTimeout: Wait
    strategy: InPlace
  taints: []
  version: v1.37.3
