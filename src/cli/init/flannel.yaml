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
          echo '{RANGES, "Backend": {"Type": "vxlan"}}' >/tmp/net.json
          # Once this Node has its range, the standard plugins give pods addresses out of it.
          (
            until [ -s /tmp/subnet.env ]; do sleep 1; done
            . /tmp/subnet.env
            gateway=${FLANNEL_SUBNET%/*}
            last=${gateway##*[.:]}
            range=${gateway%"$last"}$((last - 1))/${FLANNEL_SUBNET#*/}
            cat >/etc/cni/net.d/.new <<END
          {"cniVersion": "1.0.0", "name": "pods", "plugins": [
            {"type": "bridge", "isGateway": true, "forceAddress": true, "hairpinMode": true, "mtu": $FLANNEL_MTU,
             "ipam": {"type": "host-local", "ranges": [[{"subnet": "$range"}]], "routes": [{"dst": "EVERYWHERE"}]}},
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
