# The values of the chart with which `seedbed up` has installed the operator.
watchNamespaces: ["clusters"]
image:
  repository: seedbed.invalid/seedbed
  tag: "0.4.0-44370461c902"
  pullPolicy: Never
replicas: 1
admissionPolicy:
  enabled: true

# It has to repair a cluster whose network plugin or kube-proxy is broken.
hostNetwork: true
healthPort: 10271
apiServer:
  host: "10.0.0.11"
  port: 6443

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

# For backups to a Service.
dnsPolicy: ClusterFirst
# For a proxy, and to reach the API servers without the endpoint.
extraEnv: [{"name":"SEEDBED_OWN_CONTROL_PLANE","value":"clusters/prod"},{"name":"SEEDBED_NODE_IP","valueFrom":{"fieldRef":{"fieldPath":"status.hostIP"}}},{"name":"SEEDBED_NODE_API_PORT","value":"6443"}]
