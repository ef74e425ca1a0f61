{{/* Name of everything in the release; short enough for a Lease, a Role and a label. */}}
{{- define "seedbed.name" -}}
{{- .Values.fullnameOverride | default .Release.Name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "seedbed.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "seedbed.labels" -}}
{{- with omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/version" "app.kubernetes.io/managed-by" "helm.sh/chart" }}
{{- toYaml . }}
{{ end }}
{{- include "seedbed.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "seedbed.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (include "seedbed.name" .) }}
{{- end }}

{{- define "seedbed.image" -}}
{{- $repository := .Values.image.repository | default "seedbed/seedbed" }}
{{- if .Values.image.digest -}}
{{ $repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}
{{- end }}

{{/* The default image is never pulled: in a public registry, its name could belong to anybody. */}}
{{- define "seedbed.pullPolicy" -}}
{{- if .Values.image.repository }}{{ .Values.image.pullPolicy }}{{ else }}Never{{ end }}
{{- end }}

{{/* Comma-separated; never empty. */}}
{{- define "seedbed.watchNamespaces" -}}
{{- .Values.watchNamespaces | default (list .Release.Namespace) | sortAlpha | join "," }}
{{- end }}

{{/*
Not empty if the admission policies are installed. `helm upgrade --reuse-values` keeps the defaults of the earlier chart, which
has no admissionPolicy or `enabled: false`. Only beside this chart's default for `disabled` is that false the user's.
*/}}
{{- define "seedbed.protects" -}}
{{- $policy := .Values.admissionPolicy | default dict }}
{{- $isRefused := and (hasKey $policy "disabled") (hasKey $policy "enabled") (not $policy.enabled) }}
{{- if not (or $policy.disabled $isRefused) }}true{{ end }}
{{- end }}

{{/* Takes the defaults and the user's fields. mergeOverwrite would skip a false or a 0. */}}
{{- define "seedbed.overridden" -}}
{{- $fields := first . }}
{{- range $name, $value := last . | default dict }}
{{- $_ := set $fields $name $value }}
{{- end }}
{{- toYaml $fields }}
{{- end }}

{{- define "seedbed.securityContext" -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "seedbed.overridden" (list $defaults .Values.securityContext) }}
{{- end }}

{{/* The fields of a pod that say where it runs, and how it gets its image. */}}
{{- define "seedbed.placement" -}}
{{- range $field := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- with index $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}
