# Valid strategic merge patches. patched_objects.rs derives its cases from them, so each is small.

# For a static pod, and for the templates of both addons.
pods:
- metadata:
    labels: {example.net/team: core}
    annotations:
      Example.net/note: any text
      controller.kubernetes.io/pod-deletion-cost: "5"
- metadata:
    annotations:
      container.apparmor.security.beta.kubernetes.io/a: runtime/default
      seccomp.security.alpha.kubernetes.io/pod: runtime/default
  spec:
    containers: [{name: a, image: a}]
    securityContext:
      appArmorProfile: {type: RuntimeDefault}
      seccompProfile: {type: RuntimeDefault}
- spec:
    dnsPolicy: None
    dnsConfig:
      nameservers: [198.18.0.1, "fd00::1", 198.18.0.2]
      options: [{name: ndots, value: "2"}]
      searches: [_a.example.net.]
    hostAliases: [{ip: 198.18.0.1, hostnames: [a.example.net]}]
    hostname: a
    subdomain: b
- spec:
    hostPID: false
    shareProcessNamespace: true
    os: {name: linux}
    priorityClassName: system-node-critical
    readinessGates: [{conditionType: example.net/ready}]
    restartPolicy: Always
    schedulerName: own
- spec:
    hostIPC: false
    securityContext:
      fsGroup: 1
      fsGroupChangePolicy: OnRootMismatch
      runAsUser: 1
      seLinuxChangePolicy: Recursive
      supplementalGroups: [1]
      supplementalGroupsPolicy: Strict
      sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]
- spec:
    containers:
    - name: a
      image: a
      securityContext:
        allowPrivilegeEscalation: false
        appArmorProfile: {type: Localhost, localhostProfile: own}
        capabilities: {add: [NET_ADMIN]}
        privileged: false
        procMount: Default
        runAsGroup: 1
        seLinuxOptions: {type: spc_t}
        seccompProfile: {type: Localhost, localhostProfile: own.json}
- spec:
    containers:
    - name: a
      image: a
      imagePullPolicy: Never
      terminationMessagePolicy: FallbackToLogsOnError
      env:
      - {name: A, value: b}
      - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIP}}}
      - {name: C, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
      ports: [{name: web, containerPort: 80, hostPort: 80, protocol: TCP}]
- spec:
    resources: {requests: {cpu: "1"}, limits: {cpu: "2"}}
    containers:
    - name: a
      image: a
      resizePolicy: [{resourceName: cpu, restartPolicy: RestartContainer}]
      resources: {requests: {cpu: 100m}, limits: {cpu: 500m}}
- spec:
    containers:
    - name: a
      image: a
      resources:
        requests: {example.net/device: "1"}
        limits: {example.net/device: "1", hugepages-2Mi: 4Mi, memory: 1Gi}
- spec:
    terminationGracePeriodSeconds: 60
    containers:
    - name: a
      image: a
      lifecycle:
        postStart: {exec: {command: [a]}}
        preStop: {sleep: {seconds: 40}}
      livenessProbe:
        httpGet: {path: /a, port: 80, scheme: HTTPS, httpHeaders: [{name: X-A, value: b}]}
        successThreshold: 1
        terminationGracePeriodSeconds: 5
      readinessProbe: {grpc: {port: 80}, periodSeconds: 5, successThreshold: 2}
- spec:
    initContainers:
    - {name: first, image: a, command: [a]}
    - name: beside
      image: a
      restartPolicy: Always
      ports: [{name: web, containerPort: 81}, {containerPort: 82, protocol: UDP}]
      startupProbe: {tcpSocket: {port: web}}
- spec:
    containers:
    - name: a
      image: a
      securityContext: {privileged: true}
      volumeMounts:
      - {name: host, mountPath: /a, mountPropagation: Bidirectional, subPath: a}
      - {name: host, mountPath: /b, mountPropagation: None, readOnly: true, recursiveReadOnly: Enabled, subPathExpr: $(A)}
    volumes: [{name: host, hostPath: {path: /srv, type: Directory}}]
- spec:
    volumes:
    - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
    - name: own
      downwardAPI:
        defaultMode: 420
        items:
        - {path: a, mode: 256, fieldRef: {fieldPath: "metadata.labels['a']"}}
        - {path: b, resourceFieldRef: {containerName: a, resource: limits.memory, divisor: 1Mi}}
- spec:
    securityContext: {seLinuxChangePolicy: MountOption}
    volumes:
    - {name: tools, image: {reference: a, pullPolicy: IfNotPresent}}
    - {name: share, nfs: {server: a.example.net, path: /srv, readOnly: true}}
- spec:
    containers:
    - name: a
      image: a
      env: [{name: A, valueFrom: {fileKeyRef: {volumeName: scratch, path: a.env, key: a, optional: true}}}]
    volumes: [{name: scratch, emptyDir: {medium: Memory}}]
- spec:
    containers:
    - name: a
      image: a
      restartPolicy: Never
      restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
    initContainers:
    - {name: first, image: a, restartPolicy: OnFailure}
    - name: beside
      image: a
      restartPolicy: Always
      restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: NotIn, values: [0]}}]

# For the templates of both addons.
templates:
- spec:
    nodeSelector: {disk: ssd}
    preemptionPolicy: PreemptLowerPriority
    priorityClassName: own
    runtimeClassName: own
    serviceAccountName: own
    imagePullSecrets: [{name: registry}]
    tolerations:
    - {key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 5}
    - {operator: Exists, effect: NoSchedule}
- spec:
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions: [{key: a, operator: In, values: [b]}]
            matchFields: [{key: metadata.name, operator: NotIn, values: [a]}]
        preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 1, preference: {matchExpressions: [{key: a, operator: Gt, values: ["1"]}]}}
- spec:
    affinity:
      podAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 100, podAffinityTerm: {topologyKey: zone, namespaces: [a]}}
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: zone
          labelSelector: {matchExpressions: [{key: a, operator: Exists}]}
          namespaceSelector: {matchLabels: {a: b}}
          matchLabelKeys: [b]
          mismatchLabelKeys: [c]
- spec:
    topologySpreadConstraints:
    - topologyKey: zone
      maxSkew: 1
      minDomains: 2
      whenUnsatisfiable: DoNotSchedule
      nodeTaintsPolicy: Honor
      labelSelector: {matchLabels: {a: b}}
      matchLabelKeys: [pod-template-hash]
    - {topologyKey: zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
- spec:
    containers:
    - name: a
      image: a
      env:
      - {name: A, valueFrom: {configMapKeyRef: {name: a, key: b}}}
      - {name: B, valueFrom: {secretKeyRef: {name: a, key: b, optional: true}}}
      envFrom: [{prefix: A_, configMapRef: {name: a}}, {secretRef: {name: a}}]
- spec:
    volumes:
    - {name: a, configMap: {name: a, defaultMode: 420, items: [{key: a, path: a, mode: 256}]}}
    - {name: b, secret: {secretName: a}}
    - {name: c, persistentVolumeClaim: {claimName: a}}
    - name: d
      projected:
        sources:
        - secret: {name: a, items: [{key: a, path: a}]}
        - downwardAPI: {items: [{path: b, fieldRef: {fieldPath: metadata.name}}]}
        - serviceAccountToken: {path: token, expirationSeconds: 600}
- spec:
    volumes:
    - name: a
      csi: {driver: csi.example.net, readOnly: true, volumeAttributes: {a: b}, nodePublishSecretRef: {name: a}}
- spec:
    volumes:
    - name: a
      projected:
        sources:
        - clusterTrustBundle: {name: "example.net:signer:roots", path: a.b, optional: true}
        - clusterTrustBundle: {signerName: example.net/signer, labelSelector: {matchLabels: {a: b}}, path: b}
        - podCertificate:
            signerName: example.net/signer
            keyType: ED25519
            maxExpirationSeconds: 172800
            keyPath: key
            certificateChainPath: chain
            userAnnotations: {example.net/team: core}
        - podCertificate: {signerName: example.net/signer, keyType: ECDSAP256, credentialBundlePath: both}

coredns:
- metadata: {labels: {a: b}, annotations: {a: b}}
  spec:
    replicas: 3
    minReadySeconds: 5
    progressDeadlineSeconds: 60
    revisionHistoryLimit: 2
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 50%, maxUnavailable: 0}}
- spec: {strategy: {type: Recreate, rollingUpdate: null}}
- spec:
    template:
      spec:
        hostNetwork: false
        hostUsers: false
        containers: [{name: coredns, securityContext: {procMount: Unmasked}}]
- spec:
    template:
      spec:
        hostNetwork: false
        securityContext: {sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "53"}]}
- spec:
    template:
      spec: {hostNetwork: false, hostnameOverride: dns.example.net, setHostnameAsFQDN: false}

kube-proxy:
- spec:
    minReadySeconds: 5
    revisionHistoryLimit: 2
    updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0%}}
- spec: {updateStrategy: {type: OnDelete}}
