{{- /*
Creating an object means root on its machines. Whoever has `edit` reads the namespace's Secrets, and so has that already.
Deleting and restoring are left to `admin`. Nobody may write a status, which holds the ledger.
*/ -}}
{{- if (.Values.aggregatedRoles).enabled }}
{{- range $role := list "view" "edit" "admin" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: seedbed:{{ $.Release.Namespace }}:{{ include "seedbed.name" $ }}:{{ $role }}
  labels:
    {{- include "seedbed.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
  - apiGroups: [seedbed.dev]
    {{- if eq $role "view" }}
    resources: [controlplanes, etcdclusters, nodepools, etcdrestores]
    verbs: [get, list, watch]
    {{- else if eq $role "edit" }}
    resources: [controlplanes, etcdclusters, nodepools, controlplanes/scale, etcdclusters/scale, nodepools/scale]
    verbs: [get, create, update, patch]
    {{- else }}
    resources: [controlplanes, etcdclusters, nodepools, etcdrestores]
    verbs: [create, update, patch, delete]
    {{- end }}
{{- end }}
{{- end }}
