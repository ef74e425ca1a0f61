# The names and the selector are those of the ConfigMap that `seedbed init` printed in 0.2, so that a cluster can move over.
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
  minReadySeconds: 10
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
        image: <IMAGE>
        command:
        - /bin/sh
        - -ec
        - |
          echo '<NETWORK>' >/tmp/net.json
          # Once this Node has its ranges, the standard plugins give pods addresses out of them.
          (
            until [ -s /tmp/subnet.env ]; do sleep 1; done
            . /tmp/subnet.env
            for subnet in $FLANNEL_SUBNET $FLANNEL_IPV6_SUBNET; do
              gateway=${subnet%/*}
              last=${gateway##*[.:]}
              ranges="${ranges:+$ranges, }[{\"subnet\": \"${gateway%"$last"}$((last - 1))/${subnet#*/}\"}]"
            done
            cat >/etc/cni/net.d/.new <<END
          {"cniVersion": "1.0.0", "name": "pods", "plugins": [
            {"type": "bridge", "isGateway": true, "forceAddress": true, "hairpinMode": true, "mtu": $FLANNEL_MTU,
             "ipam": {"type": "host-local", "ranges": [$ranges], "routes": <ROUTES>}},
            {"type": "portmap", "capabilities": {"portMappings": true}}]}
          END
            mv /etc/cni/net.d/.new /etc/cni/net.d/10-seedbed.conflist
            : >/tmp/ready
          ) &
          for address in "${HOST_IPS%,*}" "${HOST_IPS#*,}"; do
            case $address in *:*) ipv6=$address ;; *) ipv4=$address ;; esac
          done
          exec /opt/bin/flanneld --kube-subnet-mgr --ip-masq <ADDRESSES> \
            --net-config-path=/tmp/net.json --subnet-file=/tmp/subnet.env
        env:
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: HOST_IPS, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}
        # Flannel's /readyz says no more than this, and would take a port on the Node.
        startupProbe:
          exec: {command: [cat, /tmp/ready]}
          periodSeconds: 2
          timeoutSeconds: 10
          failureThreshold: 150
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
