{{- $volume := (.Values.backup).volume | default dict }}
{{- $volumes := .Values.extraVolumes | default list }}
{{- $mounts := .Values.extraVolumeMounts | default list }}
{{- with $volume.claimName }}
{{- $volumes = prepend $volumes (dict "name" "backups" "persistentVolumeClaim" (dict "claimName" .)) }}
{{- $mounts = prepend $mounts (dict "name" "backups" "mountPath" "/backups") }}
{{- end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "seedbed.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if .Values.hostNetwork }}
  # A further pod may find no Node whose port is free.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- include "seedbed.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "seedbed.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "seedbed.serviceAccount" . }}
      automountServiceAccountToken: true
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      {{- end }}
      {{- with .Values.dnsPolicy }}
      dnsPolicy: {{ . }}
      {{- end }}
      # Longer than one reconcile may take.
      terminationGracePeriodSeconds: 75
      # The user is that of the image, or one that the cluster chooses: OpenShift refuses pods that name another.
      securityContext:
        {{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
        {{- if and $volume.claimName $volume.fsGroup }}
        {{- $context = merge $context (dict "fsGroup" ($volume.fsGroup | int) "fsGroupChangePolicy" "OnRootMismatch") }}
        {{- end }}
        {{- include "seedbed.overridden" (list $context .Values.podSecurityContext) | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "seedbed.image" . | quote }}
          imagePullPolicy: {{ include "seedbed.pullPolicy" . }}
          args:
            - operator
            - --namespace={{ .Release.Namespace }}
            - --watch-namespaces={{ include "seedbed.watchNamespaces" . }}
            - --replica-name=$(POD_NAME)
            - --lease-name={{ include "seedbed.name" . }}
            - --health-address=[::]:{{ .Values.healthPort }}
            - --log-format={{ .Values.log.format }}
            - --log-filter={{ .Values.log.filter }}
            - --concurrency={{ .Values.concurrency }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- /* Machines would pull the default image, whose name could belong to anybody in a public registry. */}}
            {{- if .Values.image.repository }}
            - name: SEEDBED_IMAGE
              value: {{ include "seedbed.image" . | quote }}
            {{- end }}
            {{- if (.Values.apiServer).host }}
            - name: KUBERNETES_SERVICE_HOST
              value: {{ .Values.apiServer.host | quote }}
            - name: KUBERNETES_SERVICE_PORT
              value: {{ .Values.apiServer.port | default 6443 | quote }}
            {{- end }}
            {{- with (.Values.backup).ambientCredentialNamespaces }}
            - name: SEEDBED_BACKUP_AMBIENT_NAMESPACES
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if $volume.claimName }}
            - name: SEEDBED_BACKUP_VOLUME
              value: /backups
          {{- end }}
          {{- with $mounts }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: health
              containerPort: {{ .Values.healthPort }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "seedbed.securityContext" . | nindent 12 }}
      {{- with $volumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "seedbed.placement" . | trim | nindent 6 }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "seedbed.selector" . | nindent 14 }}
        {{- end }}
