# The values of the chart with which `seedbed up` has installed the operator.
watchNamespaces: ["the-namespace"]
image:
  repository: seedbed.invalid/seedbed
  tag: "the-tag"
  pullPolicy: Never
replicas: 2

# It has to repair a cluster whose network plugin or kube-proxy is broken.
hostNetwork: true
healthPort: 10271
apiServer:
  host: "the.host"
  port: 61234

# It stays on control-plane Nodes, also while it drains them.
priorityClassName: system-cluster-critical
podAnnotations:
  seedbed.dev/stays-on-drain: "true"
tolerations:
- {operator: Exists, effect: NoSchedule}
# This matches no taint. It displaces the default toleration, with which a new pod could be scheduled on a dead server.
- {key: node.kubernetes.io/unreachable, value: never, effect: NoExecute}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - matchExpressions:
        - {key: node-restriction.kubernetes.io/founder, operator: Exists}
