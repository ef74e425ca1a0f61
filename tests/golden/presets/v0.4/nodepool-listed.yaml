apiVersion: seedbed.dev/v1alpha1
kind: NodePool
metadata:
  name: listed
spec:
  agent:
    enabled: true
  controlPlaneRef:
    name: three
  kubelet:
    config:
      resolvConf: /run/seedbed-resolv.conf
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
  - address: "10.0.0.21"
    name: w-1
  rollout:
    onDrainTimeout: Wait
    strategy: InPlace
