{{- if ((.Values.monitoring).podMonitor).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "seedbed.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- merge (include "seedbed.labels" . | fromYaml) ((.Values.monitoring).labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "seedbed.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: health
      # Keeps the namespace of a cluster from being replaced by the operator's.
      honorLabels: true
{{- end }}
{{- if ((.Values.monitoring).rules).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "seedbed.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- merge (include "seedbed.labels" . | fromYaml) ((.Values.monitoring).labels | default dict) | toYaml | nindent 4 }}
spec:
  {{- $job := printf "job=\"%s/%s\"" .Release.Namespace (include "seedbed.name" .) }}
  {{- .Files.Get "files/alerts.yaml" | replace "job=\"seedbed\"" $job | trim | nindent 2 }}
{{- end }}
{{- if ((.Values.monitoring).dashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "seedbed.name" . }}-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    {{- merge (include "seedbed.labels" . | fromYaml) (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  seedbed.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
