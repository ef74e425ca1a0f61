# The values of the chart with which `seedbed up` has installed the operator.
watchNamespaces: ["clusters"]
image:
  repository: seedbed.invalid/seedbed
  tag: "0.2.0-05ec7cefbe11"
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
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      - matchExpressions:
        - {key: node-restriction.kubernetes.io/founder, operator: Exists}

# For backups to a Service, and through a proxy.
dnsPolicy: ClusterFirst
extraEnv: []
