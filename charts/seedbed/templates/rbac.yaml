{{- /*
One Role in each watched namespace and one for the Lease; nothing is cluster-scoped. The rules are
those of crates/clients/src/runtime/permissions.rs, which a test compares. Roles in watched namespaces have the same
name in every release, so that Helm refuses a second one there: each would have a leader.
*/ -}}
{{- range $namespace := splitList "," (include "seedbed.watchNamespaces" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: seedbed
  namespace: {{ $namespace }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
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
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: seedbed
  namespace: {{ $namespace }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: seedbed
subjects:
  - kind: ServiceAccount
    name: {{ include "seedbed.serviceAccount" $ }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "seedbed.name" . }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "seedbed.name" . }}-lease
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "seedbed.name" . }}-lease
subjects:
  - kind: ServiceAccount
    name: {{ include "seedbed.serviceAccount" . }}
    namespace: {{ .Release.Namespace }}
---
{{- /* `seedbed status` reads the Lease to tell whether a status is stale. It has only the name of the leading pod. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "seedbed.name" . }}-liveness
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ include "seedbed.name" . }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "seedbed.name" . }}-liveness
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "seedbed.name" . }}-liveness
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}
