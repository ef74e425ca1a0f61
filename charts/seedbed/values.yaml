# Every value is checked against values.schema.json; an unknown one is an error.

# Namespaces whose ControlPlanes, EtcdClusters and NodePools are managed. Each gets a Role and a
# RoleBinding; they must exist, and no other release may have them. Empty: the namespace of the
# release.
watchNamespaces: []

# For a chart that has this one as a dependency with `condition: seedbed.enabled`. This chart does not read it.
enabled: true

image:
  # No image is published yet. Build one with the Dockerfile, and push it to a registry of yours.
  # Empty: seedbed/seedbed, which is never pulled, so the nodes must have it.
  # With a repository, this image is also the default of spec.agent.image, so machines must be able to pull it.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  # sha256:...; wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent
# Secrets with the login of a private registry, in the namespace of the release: [{name: registry}].
imagePullSecrets: []

# A Deployment for each of these namespaces, which sets up and repairs its machines over SSH; see docs/delivery.md. The Secret is
# in the namespace of the release, which must not be watched. It has `key` and `known_hosts`, and optionally `config`.
# Example: [{namespace: clusters, sshSecretName: clusters-ssh}]
delivery: []
# The image from the Dockerfile's target "delivery". Empty: image.repository with "-delivery" at its end, and the same tag.
deliveryImage: ""

# One replica leads, the others wait for its Lease.
replicas: 2

log:
  # json or text
  format: json
  # A level, or a list of target=level.
  filter: info,kube_client::client::builder=off

# Objects of one kind and namespace that are reconciled at the same time; of node pools a quarter as many.
concurrency: 8

# Port of /healthz, /readyz and /metrics.
healthPort: 8080

# For an operator in the cluster that it manages, which must not depend on that cluster's network plugin or kube-proxy.
# `seedbed up` sets both. With hostNetwork, each replica needs a Node of its own, and healthPort is open on that Node.
hostNetwork: false
# Where the operator reaches its own cluster's API. An empty host: at the Service `kubernetes`.
apiServer:
  host: ""
  port: 6443
# With hostNetwork, ClusterFirstWithHostNet lets backups go to the name of a Service. Empty: the default of Kubernetes.
dnsPolicy: ""
# Further variables, such as [{name: HTTPS_PROXY, value: "http://proxy.example.net:3128"}] and NO_PROXY for backups.
extraEnv: []
# Further volumes of the operator, such as one with the CA of a bucket.
extraVolumes: []
extraVolumeMounts: []

backup:
  volume:
    # A PersistentVolumeClaim in the namespace of the release, for objects with spec.backup.volume. Every replica mounts it, so it
    # has to be ReadWriteMany unless there is one replica. Empty: none.
    claimName: ""
    # The group that may write to it. Set it to null where the cluster chooses one, as OpenShift does.
    fsGroup: 65532
  # Namespaces whose objects may leave out spec.backup.s3.credentialsSecretName, and use the role of the operator's service
  # account or Node. They can then send that role's session token to a server of their choice.
  ambientCredentialNamespaces: []

crds:
  # Install the CustomResourceDefinitions with the release, and upgrade them with it. If a cluster has
  # several releases, only one can install them: that of the latest version. With --take-ownership,
  # Helm takes over those that another release, or kubectl, has left there.
  install: true
  # Keep Helm and Argo CD from deleting them: deleting a CRD deletes every object of its kind.
  keep: true
  annotations: {}

admissionPolicy:
  # Do not install the ValidatingAdmissionPolicies that protect keys and objects from deletion; see docs/deleting.md. They are
  # cluster-wide, so an installation without cluster-wide rights has to set this. `enabled: false` does the same.
  disabled: false

monitoring:
  # These two need the Prometheus Operator. The rules read only the job of this PodMonitor.
  podMonitor:
    enabled: false
  rules:
    enabled: false
  # Labels by which your Prometheus selects both, such as {release: kube-prometheus-stack}.
  labels: {}
  # A ConfigMap with the label grafana_dashboard, for Grafana's sidecar.
  dashboard:
    enabled: false

networkPolicy:
  enabled: false
  # Peers that may read the metrics, which name every cluster. Empty: none. A PodMonitor needs one, such as
  # {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}.
  metricsFrom: []
  # Egress rules, which have to allow DNS, the seed's API, your machines and backup stores. Empty: no restriction.
  egress: []

aggregatedRoles:
  # Add Seedbed's kinds to the ClusterRoles view, edit and admin. Creating an object means root on its machines.
  enabled: false

serviceAccount:
  # Empty: the name of the release.
  name: ""
  annotations: {}

# Raise the memory for more than 400 control planes; docs/benchmarks.md has measurements. Each
# watched namespace adds ten connections to the API server.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

podDisruptionBudget:
  enabled: true
  # A number, or a percentage such as "50%".
  maxUnavailable: 1

# Name of the release's objects and of its Lease. Empty: that of the release.
fullnameOverride: ""
# Labels of all objects.
commonLabels: {}

# Empty: spread over nodes where possible. The values below also apply to deliveries.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Fields that replace those of the pods' and the containers' own security contexts.
podSecurityContext: {}
securityContext: {}
