# Files and commands of your own: kernel settings from a ConfigMap, a registry's credentials from a Secret, and commands before
# and after the kubelet starts. All objects are applied together.
apiVersion: v1
kind: ConfigMap
metadata:
  name: edge-kernel
  namespace: clusters
data:
  inotify.conf: |
    fs.inotify.max_user_instances = 1024
---
apiVersion: v1
kind: Secret
metadata:
  name: edge-registry
  namespace: clusters
stringData:
  hosts.toml: |
    server = "https://registry.example.net"
    [host."https://registry.example.net".header]
      authorization = "Basic replace-me"
---
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: edge
  namespace: clusters
spec:
  preset: v0.4
  version: v1.37.4
  replicas: 1
  machines:
  - {name: edge-1, address: 198.18.0.31}
  machineConfig:
    files:
    - path: /etc/sysctl.d/60-inotify.conf
      contentFrom:
        configMapKeyRef: {name: edge-kernel, key: inotify.conf}
    - path: /etc/containerd/certs.d/registry.example.net/hosts.toml
      contentFrom:
        secretKeyRef: {name: edge-registry, key: hosts.toml}
    preCommands:
    - sysctl --load /etc/sysctl.d/60-inotify.conf
    postCommands:
    - echo "this machine is $(hostname)" > /etc/motd
