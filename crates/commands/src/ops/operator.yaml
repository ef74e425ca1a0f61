---
# Source: seedbed/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: seedbed
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  maxUnavailable: 1
  # By default, no pod can be evicted while none is ready, so that Nodes cannot be drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: seedbed
      app.kubernetes.io/instance: seedbed

---
# Source: seedbed/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: seedbed
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
# Only the operator's own pods get a token.
automountServiceAccountToken: false

---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: seedbed
  namespace: the-namespace
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
rules:
  - apiGroups: [seedbed.dev]
    resources: [controlplanes]
    verbs: [get, list, watch]
  - apiGroups: [seedbed.dev]
    resources: [controlplanes/status]
    verbs: [patch, update]
  - apiGroups: [seedbed.dev]
    resources: [controlplanes/finalizers]
    verbs: [update]
  - apiGroups: [seedbed.dev]
    resources: [etcdclusters]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [seedbed.dev]
    resources: [etcdclusters/status]
    verbs: [patch, update]
  - apiGroups: [seedbed.dev]
    resources: [etcdclusters/finalizers]
    verbs: [update]
  - apiGroups: [seedbed.dev]
    resources: [nodepools]
    verbs: [get, list, watch, patch]
  - apiGroups: [seedbed.dev]
    resources: [nodepools/status]
    verbs: [patch, update]
  - apiGroups: [seedbed.dev]
    resources: [nodepools/finalizers]
    verbs: [update]
  - apiGroups: [seedbed.dev]
    resources: [etcdrestores]
    verbs: [get, list, watch]
  - apiGroups: [seedbed.dev]
    resources: [etcdrestores/status]
    verbs: [patch, update]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: seedbed-lease
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: seedbed-liveness
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [seedbed]
    verbs: [get]
---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: seedbed
  namespace: the-namespace
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: seedbed
subjects:
  - kind: ServiceAccount
    name: seedbed
    namespace: seedbed-system
---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: seedbed-lease
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: seedbed-lease
subjects:
  - kind: ServiceAccount
    name: seedbed
    namespace: seedbed-system
---
# Source: seedbed/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: seedbed-liveness
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: seedbed-liveness
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}

---
# Source: seedbed/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: seedbed
  namespace: seedbed-system
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  replicas: 2
  # A further pod may find no Node whose port is free.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: seedbed
      app.kubernetes.io/instance: seedbed
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: seedbed
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: seedbed
        app.kubernetes.io/version: 0.4.0
        helm.sh/chart: seedbed-0.4.0
      annotations:
        seedbed.dev/stays-on-drain: "true"
    spec:
      serviceAccountName: seedbed
      automountServiceAccountToken: true
      hostNetwork: true
      # Longer than one reconcile may take.
      terminationGracePeriodSeconds: 75
      # The user is that of the image, or one that the cluster chooses: OpenShift refuses pods that name another.
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "seedbed.invalid/seedbed:the-tag"
          imagePullPolicy: Never
          args:
            - operator
            - --namespace=seedbed-system
            - --watch-namespaces=the-namespace
            - --replica-name=$(POD_NAME)
            - --lease-name=seedbed
            - --health-address=[::]:10271
            - --log-format=json
            - --log-filter=info,kube_client::client::builder=off
            - --concurrency=8
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SEEDBED_IMAGE
              value: "seedbed.invalid/seedbed:the-tag"
            - name: KUBERNETES_SERVICE_HOST
              value: "the.host"
            - name: KUBERNETES_SERVICE_PORT
              value: "61234"
          ports:
            - name: health
              containerPort: 10271
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 15
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      priorityClassName: system-cluster-critical
      tolerations:
      - effect: NoSchedule
        operator: Exists
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        value: never
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: node-role.kubernetes.io/control-plane
                operator: Exists
            - matchExpressions:
              - key: node-restriction.kubernetes.io/founder
                operator: Exists
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: seedbed
              app.kubernetes.io/instance: seedbed

---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: objects.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [seedbed.dev]
        apiVersions: ["*"]
        resources: [controlplanes, etcdclusters, nodepools]
        operations: [DELETE]
  validations:
    - expression: "!(oldObject.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'true')"
      reason: Forbidden
      messageExpression: >-
        oldObject.kind + ' ' + oldObject.metadata.name + ' is protected; to delete it, first run: kubectl -n ' +
        oldObject.metadata.namespace + ' annotate ' + request.resource.resource + '.seedbed.dev ' +
        oldObject.metadata.name + ' seedbed.dev/protected-'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: controlplanes.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: ControlPlane
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: ["the-namespace"]
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [controlplanes.seedbed.dev]
        operations: [DELETE]
  validations:
    - expression: "!(params.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'true')"
      reason: Forbidden
      messageExpression: >-
        'this would delete ControlPlane ' + params.metadata.name + ', which is protected; first run: kubectl -n ' +
        params.metadata.namespace + ' annotate controlplanes.seedbed.dev ' + params.metadata.name +
        ' seedbed.dev/protected-'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcdclusters.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: EtcdCluster
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: ["the-namespace"]
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [etcdclusters.seedbed.dev]
        operations: [DELETE]
  validations:
    - expression: "!(params.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'true')"
      reason: Forbidden
      messageExpression: >-
        'this would delete EtcdCluster ' + params.metadata.name + ', which is protected; first run: kubectl -n ' +
        params.metadata.namespace + ' annotate etcdclusters.seedbed.dev ' + params.metadata.name +
        ' seedbed.dev/protected-'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: nodepools.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: NodePool
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: ["the-namespace"]
        operations: [DELETE]
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        resources: [customresourcedefinitions]
        resourceNames: [nodepools.seedbed.dev]
        operations: [DELETE]
  validations:
    - expression: "!(params.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'true')"
      reason: Forbidden
      messageExpression: >-
        'this would delete NodePool ' + params.metadata.name + ', which is protected; first run: kubectl -n ' +
        params.metadata.namespace + ' annotate nodepools.seedbed.dev ' + params.metadata.name +
        ' seedbed.dev/protected-'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: keys.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: Secret
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [namespaces]
        resourceNames: ["the-namespace"]
        operations: [DELETE]
  validations:
    - expression: "oldObject.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'false'"
      reason: Forbidden
      messageExpression: >-
        'namespace ' + oldObject.metadata.name + ' is protected, because it holds the keys of a cluster, such as Secret ' +
        params.metadata.name + '; to destroy them, first run: kubectl annotate --overwrite namespace ' +
        oldObject.metadata.name + ' seedbed.dev/protected=false'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: controlplane-copies.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Ignore
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: ControlPlane
  matchConstraints:
    objectSelector:
      matchLabels:
        seedbed.dev/content: kept
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [DELETE]
  variables:
    - name: isInUse
      expression: "oldObject.metadata.?annotations[?'seedbed.dev/kept-for'].orValue('') == params.metadata.uid"
    - name: isLeaving
      expression: >-
        has(params.metadata.deletionTimestamp) ||
        params.metadata.?annotations.orValue({}).exists(key, key in ['seedbed.dev/moving', 'seedbed.dev/moved-to'])
  validations:
    - expression: "!variables.isInUse || variables.isLeaving || oldObject.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'false'"
      reason: Forbidden
      messageExpression: >-
        'Secret ' + oldObject.metadata.name + ' is protected, because it is the kept copy of the keys of ControlPlane ' +
        params.metadata.name + '; to delete it, first run: kubectl -n ' + oldObject.metadata.namespace +
        ' annotate --overwrite secret ' + oldObject.metadata.name + ' seedbed.dev/protected=false'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etcdcluster-copies.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  failurePolicy: Ignore
  paramKind:
    apiVersion: seedbed.dev/v1alpha1
    kind: EtcdCluster
  matchConstraints:
    objectSelector:
      matchLabels:
        seedbed.dev/content: kept
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        operations: [DELETE]
  variables:
    - name: isInUse
      expression: "oldObject.metadata.?annotations[?'seedbed.dev/kept-for'].orValue('') == params.metadata.uid"
    - name: isLeaving
      expression: >-
        has(params.metadata.deletionTimestamp) ||
        params.metadata.?annotations.orValue({}).exists(key, key in ['seedbed.dev/moving', 'seedbed.dev/moved-to'])
  validations:
    - expression: "!variables.isInUse || variables.isLeaving || oldObject.metadata.?annotations[?'seedbed.dev/protected'].orValue('') == 'false'"
      reason: Forbidden
      messageExpression: >-
        'Secret ' + oldObject.metadata.name + ' is protected, because it is the kept copy of the keys of EtcdCluster ' +
        params.metadata.name + '; to delete it, first run: kubectl -n ' + oldObject.metadata.namespace +
        ' annotate --overwrite secret ' + oldObject.metadata.name + ' seedbed.dev/protected=false'
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: objects.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: objects.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["the-namespace"]
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: the-namespace.controlplanes.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: controlplanes.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    namespace: "the-namespace"
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "the-namespace"
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: the-namespace.etcdclusters.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: etcdclusters.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    namespace: "the-namespace"
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "the-namespace"
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: the-namespace.nodepools.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: nodepools.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    namespace: "the-namespace"
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "the-namespace"
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: the-namespace.keys.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: keys.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    namespace: "the-namespace"
    selector:
      matchExpressions:
        - key: seedbed.dev/content
          operator: In
          values: [ca, encryption, kept]
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "the-namespace"
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: controlplane-copies.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: controlplane-copies.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["the-namespace"]
---
# Source: seedbed/templates/admissionpolicy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etcdcluster-copies.seedbed.seedbed-system.seedbed.dev
  labels:
    app.kubernetes.io/name: seedbed
    app.kubernetes.io/instance: seedbed
    app.kubernetes.io/version: "0.4.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: seedbed-0.4.0
spec:
  policyName: etcdcluster-copies.seedbed.seedbed-system.seedbed.dev
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["the-namespace"]
