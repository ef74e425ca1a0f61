{{- if (.Values.networkPolicy).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "seedbed.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
{{- if .Values.hostNetwork }}
{{- fail "networkPolicy.enabled is true, but no policy applies with hostNetwork; turn one of them off" }}
{{- end }}
{{- if and ((.Values.monitoring).podMonitor).enabled (not .Values.networkPolicy.metricsFrom) }}
{{- fail "networkPolicy.metricsFrom is empty, which locks Prometheus out; add a selector for its pods" }}
{{- end }}
spec:
  podSelector:
    matchLabels:
      {{- include "seedbed.selector" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  {{- with .Values.networkPolicy.metricsFrom }}
  ingress:
    - from: {{ toJson . }}
      ports: [{port: health, protocol: TCP}]
  {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress: {{ toJson . }}
  {{- end }}
{{- end }}
