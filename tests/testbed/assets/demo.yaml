# Three machines, three API servers, three voters: what `make demo` and many tests boot from user data.
#
# The addresses are from the benchmark range 198.18.0.0/15. The kubelet and kube-proxy settings and
# the CNI files are what Debian machines in containers need. `examples/` has manifests for machines of your own.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: demo
  namespace: clusters
spec:
  version: v1.37.4
  endpoint:
    host: 198.18.0.10
  replicas: 3
  machines:
  - {name: cp-1, address: 198.18.0.11, failureDomain: rack-a}
  - {name: cp-2, address: 198.18.0.12, failureDomain: rack-b}
  - {name: cp-3, address: 198.18.0.13, failureDomain: rack-c}
  network:
    podCIDRs: [198.18.64.0/18]
    serviceCIDRs: [198.19.0.0/16]
  kubelet:
    config:
      cgroupDriver: cgroupfs
      failCgroupV1: false
      failSwapOn: false
  kubeProxy:
    config:
      conntrack:
        maxPerCore: 0
  machineConfig:
    files:
    # Pods of cp-1 get addresses out of 198.18.65.0/24, of cp-2 out of 198.18.66.0/24, ...
    - path: /etc/cni/net.d/10-pods.conflist
      content: |
        {
          "cniVersion": "1.0.0",
          "name": "pods",
          "plugins": [
            {
              "type": "bridge",
              "bridge": "cni0",
              "isDefaultGateway": true,
              "hairpinMode": true,
              "ipam": {"type": "host-local", "ranges": [[{"subnet": "198.18.64.0/24"}]]}
            },
            {"type": "portmap", "capabilities": {"portMappings": true}}
          ]
        }
    preCommands:
    - n=$(hostname) && sed -i "s|198.18.64.0/24|198.18.$((64 + ${n##*-})).0/24|" /etc/cni/net.d/10-pods.conflist
