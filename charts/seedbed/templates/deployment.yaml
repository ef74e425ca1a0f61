{{- $volume := (.Values.backup).volume | default dict -}}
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
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "seedbed.labels" . | nindent 8 }}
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
        runAsNonRoot: true
        {{- if and $volume.claimName $volume.fsGroup }}
        fsGroup: {{ $volume.fsGroup | int }}
        fsGroupChangePolicy: OnRootMismatch
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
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
          volumeMounts:
            - {name: backups, mountPath: /backups}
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
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      {{- with $volume.claimName }}
      volumes:
        - name: backups
          persistentVolumeClaim: {claimName: {{ . | quote }}}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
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
