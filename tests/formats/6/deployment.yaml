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
    spec:
      serviceAccountName: seedbed
      automountServiceAccountToken: true
      # Longer than one reconcile may take.
      terminationGracePeriodSeconds: 75
      # The user is that of the image, or one that the cluster chooses: OpenShift refuses pods that name another.
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "registry.example.net/seedbed:0.4.0"
          imagePullPolicy: IfNotPresent
          args:
            - operator
            - --namespace=seedbed-system
            - --watch-namespaces=seedbed-system
            - --replica-name=$(POD_NAME)
            - --lease-name=seedbed
            - --health-address=[::]:8080
            - --log-format=json
            - --log-filter=info,kube_client::client::builder=off
            - --concurrency=8
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SEEDBED_IMAGE
              value: "registry.example.net/seedbed:0.4.0"
          ports:
            - name: health
              containerPort: 8080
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
      
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: seedbed
              app.kubernetes.io/instance: seedbed

