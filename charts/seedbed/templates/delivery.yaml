{{- /*
For each entry of `delivery`: a Deployment with the SSH key of one namespace. Its Secret is in the namespace of the release, where
neither the operator nor a tenant can read Secrets.
*/ -}}
{{- $watched := splitList "," (include "seedbed.watchNamespaces" .) }}
{{- $served := list }}
{{- range .Values.delivery }}
{{- if has $.Release.Namespace $watched }}
{{- fail (printf "delivery is set, and the operator watches namespace %s, so it could read the SSH keys there; list other namespaces in watchNamespaces" $.Release.Namespace) }}
{{- else if not (has .namespace $watched) }}
{{- fail (printf "delivery has namespace %s, which the operator does not watch; add it to watchNamespaces" .namespace) }}
{{- else if has .namespace $served }}
{{- fail (printf "delivery has namespace %s twice; keep one entry" .namespace) }}
{{- end }}
{{- $served = append $served .namespace }}
{{- $name := printf "%s-delivery-%s" (include "seedbed.name" $) .namespace }}
{{- /* Another name than the operator's, whose budget, monitor and policy select pods by it. */}}
{{- $selector := dict "app.kubernetes.io/name" "seedbed-delivery" "app.kubernetes.io/instance" $.Release.Name "seedbed.dev/namespace" .namespace }}
{{- $labels := merge (deepCopy $selector) (include "seedbed.labels" $ | fromYaml) }}
{{- $image := printf "%s-delivery:%s" ($.Values.image.repository | default "seedbed/seedbed") ($.Values.image.tag | default $.Chart.AppVersion) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: seedbed-delivery
  namespace: {{ .namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
rules:
  # `patch` writes its reports into annotations.
  - apiGroups: [seedbed.dev]
    resources: [controlplanes, etcdclusters, nodepools]
    verbs: [get, list, patch]
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: seedbed-delivery
  namespace: {{ .namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: seedbed-delivery
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
data:
  # Of two values for one setting, ssh takes the first. So the Secret's own file wins, except for the check of host keys.
  ssh_config: |
    StrictHostKeyChecking yes
    Include /ssh/config
    IdentityFile /ssh/key
    IdentitiesOnly yes
    UserKnownHostsFile /ssh/known_hosts
    UpdateHostKeys no
    BatchMode yes
    User root
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  # Two at once do no harm, as when a Node is lost: a machine runs only one script at a time.
  replicas: 1
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (deepCopy $labels) ($.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      {{- if $.Values.hostNetwork }}
      hostNetwork: true
      {{- end }}
      # The sandbox then collects the processes of ssh that have kept connections open.
      shareProcessNamespace: true
      securityContext:
        {{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
        {{- include "seedbed.overridden" (list $context $.Values.podSecurityContext) | nindent 8 }}
      containers:
        - name: delivery
          image: {{ $.Values.deliveryImage | default $image | quote }}
          imagePullPolicy: {{ if $.Values.deliveryImage }}{{ $.Values.image.pullPolicy }}{{ else }}{{ include "seedbed.pullPolicy" $ }}{{ end }}
          args: [deliver, --watch, --namespace={{ .namespace }}, --ssh-config=/etc/seedbed/ssh_config]
          {{- if $.Values.image.repository }}
          env:
            - name: SEEDBED_IMAGE
              value: {{ include "seedbed.image" $ | quote }}
          {{- end }}
          volumeMounts:
            - {name: ssh, mountPath: /ssh, readOnly: true}
            - {name: config, mountPath: /etc/seedbed, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          securityContext:
            {{- include "seedbed.securityContext" $ | nindent 12 }}
      volumes:
        # The files belong to root, so ssh takes the key although the pod's user may read it.
        - name: ssh
          secret: {secretName: {{ .sshSecretName | quote }}}
        - name: config
          configMap: {name: {{ $name }}}
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
      {{- include "seedbed.placement" $ | trim | nindent 6 }}
{{- end }}
