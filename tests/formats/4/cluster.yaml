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
      containerd: {version: 2.3.4, template: https://198.18.0.3/containerd, sha256: {amd64: 9081e726e5c37c8816d0db82fe24b0b71f526c9cee7a528b5e6e4863a1b4b31f}}
      runc: {version: 1.4.3, template: https://198.18.0.3/runc, sha256: {amd64: 9a87d5bcdd630ec420ec56a6c21b70aa6960edcefe1cf4bb181cee290bdd6b98}}
      cniPlugins: {version: 1.9.1, template: https://198.18.0.3/cniPlugins, sha256: {amd64: 98fc65da6bd7d154260750f18db67d9f18628271726223ac73e1ee459f8acfd8}}
  encryption:
    enabled: true
  # Hourly, encrypted, on these machines. To keep one elsewhere: seedbed backup now --output DIR
  backup:
    machines: {}
    recipients:
    - age1qc2yd2pf7c3u66wtllcs42jzupfdupxuwln750prraq54j95q5tq4uxr8c
  kubeProxy:
    config: {conntrack: {maxPerCore: 0}}
  certificates: {leafValidity: 876000h, caValidity: 876000h}
  addons:
  - name: network
    contentFrom:
      configMapKeyRef: {name: prod-network, key: flannel.yaml}
  # There are no workers, so pods may run on these machines.
  taints: []
---
# The network plugin.
apiVersion: v1
kind: ConfigMap
metadata:
  name: prod-network
  namespace: clusters
data:
  flannel.yaml: |
    apiVersion: v1
    kind: ServiceAccount
    metadata: {name: flannel, namespace: kube-system}
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: {name: flannel}
    rules:
    - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
    - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
    ---
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: {name: flannel}
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: flannel}
    subjects:
    - {kind: ServiceAccount, name: flannel, namespace: kube-system}
    ---
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: flannel, namespace: kube-system}
    spec:
      selector:
        matchLabels: {app: flannel}
      template:
        metadata:
          labels: {app: flannel}
        spec:
          serviceAccountName: flannel
          hostNetwork: true
          priorityClassName: system-node-critical
          tolerations:
          - operator: Exists
          containers:
          - name: flannel
            image: ghcr.io/flannel-io/flannel:v0.28.4
            command:
            - /bin/sh
            - -ec
            - |
              echo '{"Network":"10.244.0.0/16", "Backend": {"Type": "vxlan"}}' >/tmp/net.json
              # Once this Node has its range, the standard plugins give pods addresses out of it.
              (
                until [ -s /tmp/subnet.env ]; do sleep 1; done
                . /tmp/subnet.env
                gateway=${FLANNEL_SUBNET%/*}
                last=${gateway##*[.:]}
                range=${gateway%"$last"}$((last - 1))/${FLANNEL_SUBNET#*/}
                cat >/etc/cni/net.d/.new <<END
              {"cniVersion": "1.0.0", "name": "pods", "plugins": [
                {"type": "bridge", "isGateway": true, "hairpinMode": true, "mtu": $FLANNEL_MTU,
                 "ipam": {"type": "host-local", "ranges": [[{"subnet": "$range"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
                {"type": "portmap", "capabilities": {"portMappings": true}}]}
              END
                mv /etc/cni/net.d/.new /etc/cni/net.d/10-seedbed.conflist
              ) &
              exec /opt/bin/flanneld --kube-subnet-mgr --ip-masq --iface="$HOST_IP" \
                --net-config-path=/tmp/net.json --subnet-file=/tmp/subnet.env
            env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            resources:
              requests: {cpu: 50m, memory: 50Mi}
            securityContext:
              capabilities: {add: [NET_ADMIN, NET_RAW]}
            volumeMounts:
            - {name: cni, mountPath: /etc/cni/net.d}
            - {name: xtables-lock, mountPath: /run/xtables.lock}
          volumes:
          - {name: cni, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
          - {name: xtables-lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}
