# IPv4 and IPv6: machines, pods and services have an address of each family.
#
# The first service range is of the family of the machines' addresses. To have IPv6 first, give the
# machines' IPv6 addresses and turn both lists of ranges around. For IPv6 alone, also leave out what is
# IPv4.
apiVersion: seedbed.dev/v1alpha1
kind: ControlPlane
metadata:
  name: dual-stack
  namespace: clusters
spec:
  preset: v0.4
  version: v1.37.4
  endpoint: {host: 198.18.0.10, virtualIP: {}}
  machines:
  - name: cp-1
    address: 198.18.0.11
    # Both addresses of the machine. A kubelet reports only one that it finds by itself.
    kubeletExtraArgs: [{name: node-ip, value: "198.18.0.11,2001:db8::11"}]
  - name: cp-2
    address: 198.18.0.12
    kubeletExtraArgs: [{name: node-ip, value: "198.18.0.12,2001:db8::12"}]
  - name: cp-3
    address: 198.18.0.13
    kubeletExtraArgs: [{name: node-ip, value: "198.18.0.13,2001:db8::13"}]
  network:
    podCIDRs: [10.244.0.0/16, "fd00:10:244::/56"]
    serviceCIDRs: [10.96.0.0/16, "fd00:10:96::/112"]
