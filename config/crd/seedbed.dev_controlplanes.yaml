# Generated from src/crd by `UPDATE=1 cargo test --test offline crds`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: controlplanes.seedbed.dev
spec:
  group: seedbed.dev
  names:
    categories:
    - seedbed
    kind: ControlPlane
    plural: controlplanes
    shortNames:
    - cp
    singular: controlplane
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.readyMachines
      name: Replicas
      type: string
    - jsonPath: .status.etcdMembers
      name: Etcd
      type: string
    - description: When the first certificate expires.
      jsonPath: .status.certificates.earliestExpiry
      name: Certs
      type: string
    - jsonPath: .status.health
      name: Health
      type: string
    - jsonPath: .status.findings[0].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.endpoint
      name: Endpoint
      priority: 1
      type: string
    - jsonPath: .spec.paused
      name: Paused
      priority: 1
      type: boolean
    - jsonPath: .status.findings[0].machine
      name: Machine
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A highly available Kubernetes control plane on machines.
        properties:
          spec:
            description: The control plane of one cluster.
            properties:
              addons:
                description: "Manifests for the workload cluster, such as its network plugin, applied in order. Their objects are never deleted.\nA preset adds `network`, `policies` and `metrics`, unless an entry has that name."
                items:
                  description: Manifests that the operator applies to the workload cluster. Set one of `builtin`, `content` and `contentFrom`.
                  properties:
                    builtin:
                      description: An addon whose manifests Seedbed renders.
                      properties:
                        imageRepository:
                          description: "Repository of its image. Default: `spec.imageRepository` if that names a mirror, or else the repository of its makers."
                          maxLength: 255
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: imageRepository must be a registry and path without scheme, tag and trailing '/', such as registry.example.net:5000/kubernetes
                            rule: self.matches('^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*(:[0-9]{1,5})?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$')
                        name:
                          description: "flannel: the pod network. network-policies: enforces NetworkPolicies. metrics-server: serves `kubectl top` and autoscalers."
                          enum:
                          - flannel
                          - network-policies
                          - metrics-server
                          type: string
                        version:
                          description: Tag of its image, such as `v0.29.0`. Only you change it; `seedbed plan` names newer ones.
                          maxLength: 32
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: version must be a release of the addon with a leading v, such as v1.2.3
                            rule: self.matches('^v[0-9]{1,9}[.][0-9]{1,9}[.][0-9]{1,9}$')
                      required:
                      - name
                      - version
                      type: object
                    content:
                      description: Objects as YAML documents, as for `kubectl apply`.
                      maxLength: 262144
                      type: string
                    contentFrom:
                      description: The same from a Secret or ConfigMap in the same namespace, as text or compressed with gzip.
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap.
                          properties:
                            key:
                              description: Key in its data.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: "key must be a key of the object's data: letters, digits, '-', '_' and '.'"
                                rule: self.matches('^[-._a-zA-Z0-9]+$')
                            name:
                              description: Name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                                rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                          required:
                          - key
                          - name
                          type: object
                        secretKeyRef:
                          description: A key of a Secret.
                          properties:
                            key:
                              description: Key in its data.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: "key must be a key of the object's data: letters, digits, '-', '_' and '.'"
                                rule: self.matches('^[-._a-zA-Z0-9]+$')
                            name:
                              description: Name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                                rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                          required:
                          - key
                          - name
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: contentFrom must have secretKeyRef or configMapKeyRef, and not both; keep one
                        rule: has(self.secretKeyRef) != has(self.configMapKeyRef)
                    disabled:
                      description: Do not apply it. With only a name, this leaves out an addon of the preset. Default false.
                      type: boolean
                    name:
                      description: Name in the status and in messages.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "name must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                        rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                    policy:
                      description: "OnChange: apply the objects whenever the content changes. Once: create those that are missing, and then leave them to\nanother tool. Default OnChange."
                      enum:
                      - OnChange
                      - Once
                      - null
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: "builtin, content or contentFrom must be given, and only one of them; keep one, or disable an addon of the preset: network, policies or metrics"
                    rule: (has(self.disabled) && self.disabled && self.name in ['network', 'policies', 'metrics']) || [has(self.builtin), has(self.content), has(self.contentFrom)].exists_one(x, x)
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              agent:
                description: The agent that reports and updates the files of control-plane machines.
                properties:
                  enabled:
                    description: Run the agent. Machines get it at first boot; `seedbed deliver` adds it to a running one. Default false.
                    type: boolean
                  image:
                    description: "Image of the agent. Default: the operator's image, so that agents follow its upgrades."
                    maxLength: 512
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: image must be the reference of an image such as registry.example.net/seedbed:0.1.0
                      rule: self.matches('^[A-Za-z0-9][A-Za-z0-9._:/@-]*$')
                  port:
                    description: Port on the machine, to be reached by the operator only. Default 10270. Immutable while `enabled`.
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    type: integer
                    x-kubernetes-validations:
                    - message: port must not be that of another component (2379, 2380, 2381, 10248, 10249, 10250, 10256, 10257, 10259, 6443); use 10270 or a free port
                      rule: "!(self in [2379, 2380, 2381, 10248, 10249, 10250, 10256, 10257, 10259, 6443])"
                type: object
                x-kubernetes-validations:
                - fieldPath: .port
                  message: port cannot be changed while agents are enabled, because they stay at the old one; restore it, or turn enabled off, turn it on with the new port, and reimage the machines
                  rule: "!(has(self.enabled) && self.enabled && has(oldSelf.enabled) && oldSelf.enabled) || (has(self.port) ? self.port : 10270) == (has(oldSelf.port) ? oldSelf.port : 10270)"
              apiServer:
                description: kube-apiserver.
                properties:
                  certSANs:
                    description: "Additional subject alternative names of the serving certificate: IP addresses, DNS names, wildcards\nsuch as `*.example.net`."
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 512
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: certSANs must be IP addresses or DNS names such as api.example.net, *.example.net or 10.0.0.1
                      rule: self.all(s, isIP(s) || s.matches('^(\\*\\.)?[A-Za-z0-9]([-A-Za-z0-9]*[A-Za-z0-9])?(\\.[A-Za-z0-9]([-A-Za-z0-9]*[A-Za-z0-9])?)*$'))
                  extraArgs:
                    description: Arguments that replace or extend the defaults.
                    items:
                      description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                      properties:
                        name:
                          description: Name of the flag without leading dashes, for example `audit-log-path`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                            rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                        value:
                          description: Value of the flag; may be empty.
                          maxLength: 8192
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                  extraEnvs:
                    description: Environment variables of the container.
                    items:
                      properties:
                        name:
                          description: Name of the variable. The last of one name wins.
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "name must be the name of a variable: printable characters without '='"
                            rule: self.matches('^[!-<>-~]([ -<>-~]*[!-<>-~])?$')
                        value:
                          description: Value of the variable.
                          maxLength: 8192
                          type: string
                        valueFrom:
                          description: "Where the value comes from: exactly one."
                          properties:
                            fieldRef:
                              description: A field of the static pod, such as `status.podIP`.
                              properties:
                                apiVersion:
                                  description: Version of the path's schema. Default `v1`.
                                  maxLength: 16
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  maxLength: 253
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            resourceFieldRef:
                              description: A resource of the container, such as `limits.cpu`.
                              properties:
                                containerName:
                                  description: "Name of the container. Default: this one."
                                  maxLength: 63
                                  type: string
                                divisor:
                                  description: Unit of the value, a quantity. Default `1`.
                                  maxLength: 32
                                  type: string
                                resource:
                                  description: Name of the resource.
                                  maxLength: 63
                                  type: string
                              required:
                              - resource
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: "valueFrom must have fieldRef or resourceFieldRef: a static pod cannot read Secrets and ConfigMaps; use value"
                            rule: has(self.fieldRef) != has(self.resourceFieldRef)
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: value and valueFrom must not both be given; keep one
                        rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  extraVolumes:
                    description: Host paths mounted into the pod.
                    items:
                      description: A path of the node's file system that is mounted into a static pod (kubeadm `HostPathMount`).
                      properties:
                        hostPath:
                          description: Absolute path on the node.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: hostPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        mountPath:
                          description: Absolute path inside the container.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: mountPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        name:
                          description: Name of the volume inside the pod; the same name as a default volume replaces it.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must consist of lower-case letters, digits and '-'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        pathType:
                          description: "Type of the host path (core/v1 `HostPathType`). Default: not checked."
                          enum:
                          - DirectoryOrCreate
                          - Directory
                          - FileOrCreate
                          - File
                          - Socket
                          - CharDevice
                          - BlockDevice
                          - null
                          type: string
                        readOnly:
                          description: Mount read-only. Default false.
                          type: boolean
                      required:
                      - hostPath
                      - mountPath
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: mountPath must differ between the volumes; change one of them
                      rule: self.all(v, self.exists_one(w, w.mountPath == v.mountPath))
                type: object
              backup:
                description: "Backups of stacked etcd, with the keys that make them usable. Default with agents: hourly, on the machines."
                properties:
                  after:
                    description: Take one more at this time, RFC 3339, or at once if it has passed and the newest backup is older. Default none.
                    format: date-time
                    maxLength: 40
                    type: string
                  disabled:
                    description: Take none, and upgrade without one.
                    type: boolean
                  machines:
                    description: "`{}`: every machine that runs etcd keeps them, in `/var/lib/seedbed/agent/backups`. The default. Needs agents."
                    type: object
                  recipients:
                    description: "Who can decrypt the backups: public keys of age. Default: an identity in the seed, and the delivery's SSH key."
                    items:
                      maxLength: 2048
                      minLength: 1
                      type: string
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: recipients must be public keys of age, which begin with age1; age-keygen -y FILE prints that of an identity
                      rule: self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58,}$'))
                  retention:
                    description: Which backups stay. The others are deleted after each new one.
                    properties:
                      daily:
                        description: Keep the newest of each day, for this many days that have one. Default 7.
                        format: int32
                        maximum: 1000.0
                        minimum: 0.0
                        type: integer
                      last:
                        description: Keep this many of the newest. Default 24.
                        format: int32
                        maximum: 1000.0
                        minimum: 1.0
                        type: integer
                      weekly:
                        description: Keep the newest of each week, for this many weeks that have one. Default 4.
                        format: int32
                        maximum: 1000.0
                        minimum: 0.0
                        type: integer
                    type: object
                  s3:
                    description: A bucket of S3, or of a server with its protocol.
                    properties:
                      bucket:
                        description: Name of the bucket, which has to exist.
                        maxLength: 63
                        minLength: 1
                        type: string
                      caBundle:
                        description: "Certificates of the CAs to trust for `endpoint`, PEM. Default: the public CAs."
                        maxLength: 65536
                        minLength: 1
                        type: string
                      checksum:
                        description: "Send a SHA-256 with each upload, as buckets with Object Lock demand. Default: true for AWS, else false."
                        type: boolean
                      credentialsSecretName:
                        description: "Secret in the same namespace with `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and optionally `AWS_SESSION_TOKEN`.\nRequired, unless the chart lets this namespace use the operator's own credentials."
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "credentialsSecretName must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      endpoint:
                        description: "URL of the server without the bucket, such as `https://s3.example.com`. Default: that of AWS in `region`."
                        maxLength: 255
                        minLength: 1
                        type: string
                      pathStyle:
                        description: "Name the bucket in the path of requests, not in the host. Default: true with `endpoint` or a dot in the name, else false."
                        type: boolean
                      prefix:
                        description: Directory in the bucket, such as `seeds/berlin`. Default none.
                        maxLength: 255
                        minLength: 1
                        type: string
                      region:
                        description: Region of the bucket. Default `us-east-1`.
                        maxLength: 63
                        minLength: 1
                        type: string
                    required:
                    - bucket
                    type: object
                  schedule:
                    description: "When to take one, in the five fields of a CronJob. Default `0 * * * *`: every hour."
                    maxLength: 128
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "schedule must have the five fields of a CronJob: minute, hour, day of the month, month, day of the week; for example 0 2 * * SAT"
                      rule: self.matches('^\\s*([0-9A-Za-z*?,/-]+(\\s+|$)){5}$')
                  timeZone:
                    description: Time zone of the schedule and of the days of `retention`, such as `Europe/Berlin`. Default `UTC`.
                    maxLength: 64
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: timeZone must be a name of the IANA Time Zone Database such as Europe/Berlin
                      rule: self.matches('^[A-Za-z0-9_+-]+(/[A-Za-z0-9_+-]+)*$')
                  volume:
                    description: "`{}`: the volume that the chart mounts into the operator, in the directory `<namespace>/<name>`."
                    type: object
                type: object
                x-kubernetes-validations:
                - message: only one of machines, s3 and volume may be given; keep one
                  rule: "[has(self.machines), has(self.s3), has(self.volume)].filter(given, given).size() <= 1"
              certificates:
                description: "Certificates and keys. To use your own CAs, create the Secrets `<name>-ca`, `<name>-etcd`, `<name>-proxy` and\n`<name>-sa`, and list them in `provided`. Further CAs after the first certificate of a `tls.crt` are trusted, too."
                properties:
                  caKeysOnNodes:
                    description: "Which CA keys the machines have. ClusterCA: the cluster CA's only, which the controller\nmanager signs kubelet certificates with. All: every CA's, as kubeadm. None: no CA key at all, and\nthe operator signs kubelet certificates. Default ClusterCA (profile Kubeadm: All). No machine has a\nkey that is not in the seed."
                    enum:
                    - ClusterCA
                    - All
                    - None
                    - null
                    type: string
                  caValidity:
                    description: Validity of CA certificates, a Go duration. Default 87600h (ten years).
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: caValidity must be a duration of 30m to 876000h in hours, minutes and seconds such as 24h, 15m or 1h30m
                      rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('30m') && duration(self) <= duration('876000h')
                  directory:
                    description: Directory of the certificates on the machine. Default `/etc/kubernetes/pki`. Immutable.
                    maxLength: 255
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: directory must be an absolute path below '/' without '..' and '//', for example /srv/directory
                      rule: self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)')
                  extendCAsAfter:
                    description: "ControlPlane only: give CAs whose certificates are older than this time, RFC 3339, a new life of `caValidity`, with the\nsame keys. `seedbed rotate --extend` sets it to now."
                    format: date-time
                    maxLength: 40
                    type: string
                  keyAlgorithm:
                    description: Algorithm of every key. Default ECDSA-P256. Immutable.
                    enum:
                    - ECDSA-P256
                    - ECDSA-P384
                    - RSA-2048
                    - RSA-3072
                    - RSA-4096
                    - null
                    type: string
                  leafValidity:
                    description: Validity of leaf certificates, a Go duration. Default 8760h (one year).
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: leafValidity must be a duration of 30m to 876000h in hours, minutes and seconds such as 24h, 15m or 1h30m
                      rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('30m') && duration(self) <= duration('876000h')
                  provided:
                    description: "CAs and keys that you provide, as with SOPS or another controller. Seedbed waits for their Secrets, and never creates\nthem. Default none: Seedbed uses those that exist before the object does, and creates the others."
                    items:
                      description: A CA or a key that the user may provide, in a Secret with `tls.crt` and `tls.key`.
                      enum:
                      - ClusterCA
                      - EtcdCA
                      - FrontProxyCA
                      - ServiceAccount
                      type: string
                    maxItems: 4
                    type: array
                    x-kubernetes-list-type: atomic
                  rotation:
                    description: "ControlPlane only: replace CAs and keys while the cluster runs. Default: never."
                    properties:
                      after:
                        description: "Replace keys that were made before this time, RFC 3339, once it has come. A rotation under way finishes first.\n`seedbed rotate` sets it to now."
                        format: date-time
                        maxLength: 40
                        type: string
                      keys:
                        description: "Which keys. Default: all that the control plane has."
                        items:
                          description: A key that can be rotated.
                          enum:
                          - ClusterCA
                          - EtcdCA
                          - FrontProxyCA
                          - AgentCA
                          - ServiceAccount
                          - Encryption
                          type: string
                        maxItems: 6
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                type: object
              clusterName:
                description: "Name of the cluster in kubeconfigs and `--cluster-name`. Default: the object's name. Immutable."
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "clusterName must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                  rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
              controllerManager:
                description: kube-controller-manager.
                properties:
                  extraArgs:
                    description: Arguments that replace or extend the defaults.
                    items:
                      description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                      properties:
                        name:
                          description: Name of the flag without leading dashes, for example `audit-log-path`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                            rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                        value:
                          description: Value of the flag; may be empty.
                          maxLength: 8192
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                  extraEnvs:
                    description: Environment variables of the container.
                    items:
                      properties:
                        name:
                          description: Name of the variable. The last of one name wins.
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "name must be the name of a variable: printable characters without '='"
                            rule: self.matches('^[!-<>-~]([ -<>-~]*[!-<>-~])?$')
                        value:
                          description: Value of the variable.
                          maxLength: 8192
                          type: string
                        valueFrom:
                          description: "Where the value comes from: exactly one."
                          properties:
                            fieldRef:
                              description: A field of the static pod, such as `status.podIP`.
                              properties:
                                apiVersion:
                                  description: Version of the path's schema. Default `v1`.
                                  maxLength: 16
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  maxLength: 253
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            resourceFieldRef:
                              description: A resource of the container, such as `limits.cpu`.
                              properties:
                                containerName:
                                  description: "Name of the container. Default: this one."
                                  maxLength: 63
                                  type: string
                                divisor:
                                  description: Unit of the value, a quantity. Default `1`.
                                  maxLength: 32
                                  type: string
                                resource:
                                  description: Name of the resource.
                                  maxLength: 63
                                  type: string
                              required:
                              - resource
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: "valueFrom must have fieldRef or resourceFieldRef: a static pod cannot read Secrets and ConfigMaps; use value"
                            rule: has(self.fieldRef) != has(self.resourceFieldRef)
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: value and valueFrom must not both be given; keep one
                        rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  extraVolumes:
                    description: Host paths mounted into the pod.
                    items:
                      description: A path of the node's file system that is mounted into a static pod (kubeadm `HostPathMount`).
                      properties:
                        hostPath:
                          description: Absolute path on the node.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: hostPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        mountPath:
                          description: Absolute path inside the container.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: mountPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        name:
                          description: Name of the volume inside the pod; the same name as a default volume replaces it.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must consist of lower-case letters, digits and '-'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        pathType:
                          description: "Type of the host path (core/v1 `HostPathType`). Default: not checked."
                          enum:
                          - DirectoryOrCreate
                          - Directory
                          - FileOrCreate
                          - File
                          - Socket
                          - CharDevice
                          - BlockDevice
                          - null
                          type: string
                        readOnly:
                          description: Mount read-only. Default false.
                          type: boolean
                      required:
                      - hostPath
                      - mountPath
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: mountPath must differ between the volumes; change one of them
                      rule: self.all(v, self.exists_one(w, w.mountPath == v.mountPath))
                type: object
              coreDNS:
                description: CoreDNS.
                properties:
                  disabled:
                    description: Do not install CoreDNS. Default false.
                    type: boolean
                  imageRepository:
                    description: Repository of the image. Default `<spec.imageRepository>/coredns` as kubeadm forms it.
                    maxLength: 255
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: imageRepository must be a registry and path without scheme, tag and trailing '/', such as registry.example.net:5000/kubernetes
                      rule: self.matches('^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*(:[0-9]{1,5})?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$')
                  imageTag:
                    description: "Tag of the image. Default: what kubeadm of this version uses."
                    maxLength: 200
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "imageTag must be a tag such as 3.7.5-0: at most 128 letters, digits, '_', '.' and '-', and optionally @sha256: and a digest"
                      rule: self.matches('^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}(@sha256:[0-9a-f]{64})?$')
                type: object
              encryption:
                description: Encryption at rest.
                properties:
                  enabled:
                    description: "Encrypt Secrets and ConfigMaps in etcd. A running cluster needs `rollout.strategy: InPlace` for that, and its objects\nare rewritten. Default false (profile Hardened: true). Cannot be turned off."
                    type: boolean
                type: object
              endpoint:
                description: "Address at which clients reach the API: a load balancer, virtual IP or DNS name (kubeadm\n`controlPlaneEndpoint`). Optional if the inventory has only one machine."
                properties:
                  host:
                    description: IP address or DNS name. If it changes, clients follow once every machine reaches the cluster there.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: host must be a lower-case DNS name or an IP address that clients can reach, without port, for example api.example.net; for a proxy on every machine, write localhost
                      rule: "isIP(self) ? ip.isCanonical(self) && ip(self).isGlobalUnicast() : self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$') && !self.matches('^[0-9.]+$')"
                  nodeLocal:
                    description: "`{}`: every machine reaches the API through a forwarder of its own, and `host` is only for people. Needs agents on all."
                    type: object
                  port:
                    description: "Port. Default: the `bindPort` that the machines have in common, 6443 if they say nothing."
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    type: integer
                  virtualIP:
                    description: "`{}`: the machines share `host`, so that no load balancer is needed. Needs agents, and one layer-2 network."
                    properties:
                      address:
                        description: "A free address in the machines' network. Default: `endpoint.host`; required if that is a name."
                        maxLength: 45
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                          rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                      interface:
                        description: "Network interface that gets it. Default: the one that has the machine's `address`."
                        maxLength: 15
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "interface must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                          rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                    type: object
                required:
                - host
                type: object
              etcd:
                description: "The etcd cluster to use. Default: stacked etcd on the same machines."
                properties:
                  clusterRef:
                    description: An EtcdCluster on its own machines.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                    required:
                    - name
                    type: object
                  dataDir:
                    description: "Stacked: data directory on the machine. Default `/var/lib/etcd`. Immutable."
                    maxLength: 255
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: dataDir must be an absolute path below '/' without '..' and '//', for example /srv/dataDir
                      rule: self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)')
                  external:
                    description: An etcd that Seedbed does not manage.
                    properties:
                      caFile:
                        description: Path of the CA certificate on the node.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: caFile must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                          rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                      certFile:
                        description: Path of the client certificate on the node.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: certFile must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                          rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                      endpoints:
                        description: Client URLs.
                        items:
                          maxLength: 512
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: endpoints must be URLs such as https://10.0.0.5:2379
                          rule: self.all(u, isURL(u) && url(u).getScheme() in ['http', 'https'] && url(u).getHostname() != '')
                      httpEndpoints:
                        description: "URLs at which etcd serves only HTTP (`--listen-client-http-urls`), for tools that read ConfigMap `kubeadm-config`.\nDefault `endpoints`. They have no effect before Kubernetes 1.35."
                        items:
                          maxLength: 512
                          minLength: 1
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: httpEndpoints must be URLs such as https://10.0.0.5:2379
                          rule: self.all(u, isURL(u) && url(u).getScheme() in ['http', 'https'] && url(u).getHostname() != '')
                      keyFile:
                        description: Path of the client key on the node.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: keyFile must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                          rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                      secretName:
                        description: "Secret with `ca.crt`, `tls.crt` and `tls.key` of an etcd client. They are written to `caFile`, `certFile` and\n`keyFile`, or to kubeadm's usual paths."
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "secretName must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                    required:
                    - endpoints
                    type: object
                    x-kubernetes-validations:
                    - message: external must have certFile and keyFile together, and with them caFile or secretName
                      rule: has(self.certFile) == has(self.keyFile) && (!has(self.certFile) || has(self.caFile) || has(self.secretName))
                  extraArgs:
                    description: "Stacked: arguments of etcd."
                    items:
                      description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                      properties:
                        name:
                          description: Name of the flag without leading dashes, for example `audit-log-path`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                            rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                        value:
                          description: Value of the flag; may be empty.
                          maxLength: 8192
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                  extraEnvs:
                    description: "Stacked: environment variables of etcd."
                    items:
                      properties:
                        name:
                          description: Name of the variable. The last of one name wins.
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "name must be the name of a variable: printable characters without '='"
                            rule: self.matches('^[!-<>-~]([ -<>-~]*[!-<>-~])?$')
                        value:
                          description: Value of the variable.
                          maxLength: 8192
                          type: string
                        valueFrom:
                          description: "Where the value comes from: exactly one."
                          properties:
                            fieldRef:
                              description: A field of the static pod, such as `status.podIP`.
                              properties:
                                apiVersion:
                                  description: Version of the path's schema. Default `v1`.
                                  maxLength: 16
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  maxLength: 253
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            resourceFieldRef:
                              description: A resource of the container, such as `limits.cpu`.
                              properties:
                                containerName:
                                  description: "Name of the container. Default: this one."
                                  maxLength: 63
                                  type: string
                                divisor:
                                  description: Unit of the value, a quantity. Default `1`.
                                  maxLength: 32
                                  type: string
                                resource:
                                  description: Name of the resource.
                                  maxLength: 63
                                  type: string
                              required:
                              - resource
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: "valueFrom must have fieldRef or resourceFieldRef: a static pod cannot read Secrets and ConfigMaps; use value"
                            rule: has(self.fieldRef) != has(self.resourceFieldRef)
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: value and valueFrom must not both be given; keep one
                        rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  imageRepository:
                    description: "Stacked: repository of the etcd image. Default `spec.imageRepository`."
                    maxLength: 255
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: imageRepository must be a registry and path without scheme, tag and trailing '/', such as registry.example.net:5000/kubernetes
                      rule: self.matches('^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*(:[0-9]{1,5})?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$')
                  imageTag:
                    description: "Stacked: tag of the etcd image. Default: what kubeadm of this version uses."
                    maxLength: 200
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "imageTag must be a tag such as 3.7.5-0: at most 128 letters, digits, '_', '.' and '-', and optionally @sha256: and a digest"
                      rule: self.matches('^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}(@sha256:[0-9a-f]{64})?$')
                  nodeLoss:
                    description: "Stacked: when and how to remove a lost member."
                    properties:
                      action:
                        description: "What to do with a lost member. RemoveMember: remove it if quorum allows, and let a spare replace it.\nReportOnly: only report it in conditions and events. Default RemoveMember."
                        enum:
                        - RemoveMember
                        - ReportOnly
                        - null
                        type: string
                      timeout:
                        description: "How long a member must be unreachable, or unable to start on its data, before it counts as lost. A Go duration of 1m\nto 24h. Default 5m."
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: timeout must be a duration of 1m to 24h in hours, minutes and seconds such as 24h, 15m or 1h30m
                          rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('1m') && duration(self) <= duration('24h')
                    type: object
                  peerCertSANs:
                    description: "Stacked: additional subject alternative names of the peer certificates."
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 512
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: peerCertSANs must be IP addresses or DNS names such as api.example.net, *.example.net or 10.0.0.1
                      rule: self.all(s, isIP(s) || s.matches('^(\\*\\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                  serverCertSANs:
                    description: "Stacked: additional subject alternative names of the server certificates."
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 512
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: serverCertSANs must be IP addresses or DNS names such as api.example.net, *.example.net or 10.0.0.1
                      rule: self.all(s, isIP(s) || s.matches('^(\\*\\.)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                type: object
                x-kubernetes-validations:
                - message: "etcd must be of one kind: keep either the stacked fields, clusterRef or external"
                  rule: "[has(self.clusterRef), has(self.external), has(self.dataDir) || has(self.imageRepository) || has(self.imageTag) || has(self.extraArgs) || has(self.extraEnvs) || has(self.serverCertSANs) || has(self.peerCertSANs) || has(self.nodeLoss)].filter(given, given).size() <= 1"
              excludeFromLoadBalancers:
                description: "Whether control-plane Nodes get the label `node.kubernetes.io/exclude-from-external-load-balancers`, with which MetalLB\nand clouds send them no traffic. Default true."
                type: boolean
              fastFailover:
                description: Takes the pods of a dead server or worker out of their Services within seconds.
                properties:
                  enabled:
                    description: Needs `agent.enabled`. Default false.
                    type: boolean
                type: object
              featureGates:
                description: kubeadm's own feature gates.
                items:
                  description: A feature gate of kubeadm.
                  properties:
                    enabled:
                      description: On or off.
                      type: boolean
                    name:
                      description: Name of the gate.
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - enabled
                  - name
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              firewall:
                description: Exceptions from what Seedbed closes by default.
                properties:
                  allowAnyVXLANSource:
                    description: Flannel takes packets from hosts that are no Nodes.
                    type: boolean
                  allowMetadataService:
                    description: Pods on servers may reach the metadata service, which has the cluster's keys.
                    type: boolean
                  allowPublicAddresses:
                    description: Flannel may run, unencrypted, between public addresses.
                    type: boolean
                type: object
              ignoreChecks:
                description: "Checks of arguments, settings and patches that only warn. A refusal names its check, unless that guards quorum,\nidentity or other tenants. Default none."
                items:
                  description: A check of arguments, settings or patches. Checks that guard quorum, identity or other tenants have no name.
                  enum:
                  - FlagNames
                  - FlagValues
                  - FeatureGates
                  - FlagCombinations
                  - ReservedFlags
                  - Mounts
                  - Ports
                  - Settings
                  - PatchedPods
                  - PatchedFlags
                  - UnusedPatches
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              imageRepository:
                description: Repository of the images. Default `registry.k8s.io`.
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: imageRepository must be a registry and path without scheme, tag and trailing '/', such as registry.example.net:5000/kubernetes
                  rule: self.matches('^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*(:[0-9]{1,5})?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$')
              kubeProxy:
                description: kube-proxy.
                properties:
                  config:
                    description: "Fields of `KubeProxyConfiguration` (kubeproxy.config.k8s.io/v1alpha1) that replace the\ndefaults. Unknown fields are kept."
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  disabled:
                    description: Do not install kube-proxy. Default false.
                    type: boolean
                type: object
              kubeconfigs:
                description: Credentials for this cluster that the operator keeps valid in the Secrets of other tools, such as Argo CD.
                items:
                  description: A credential for this cluster in the Secret of another tool.
                  properties:
                    format:
                      description: "ArgoCD: the keys `name`, `server` and `config` of a cluster Secret."
                      enum:
                      - ArgoCD
                      type: string
                    groups:
                      description: The groups of its certificate, such as `kubeadm:cluster-admins`. None may begin with `system:`.
                      items:
                        maxLength: 64
                        minLength: 1
                        type: string
                      maxItems: 8
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: atomic
                    secretRef:
                      description: "The Secret. It has to exist, with the annotation `seedbed.dev/control-plane: NAMESPACE/NAME` of this ControlPlane, and a\nRole has to let the operator get and update it."
                      properties:
                        name:
                          description: Its name.
                          maxLength: 253
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "name must be a DNS-1123 subdomain: lower-case letters, digits, '-' and '.', for example prod.example.net"
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                        namespace:
                          description: Its namespace.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "namespace must be a DNS-1123 subdomain: lower-case letters, digits, '-' and '.', for example prod.example.net"
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      required:
                      - name
                      - namespace
                      type: object
                  required:
                  - format
                  - groups
                  - secretRef
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              kubelet:
                description: Kubelets of the control-plane machines.
                properties:
                  config:
                    description: "Fields of `KubeletConfiguration` (kubelet.config.k8s.io/v1beta1) that replace the defaults.\nUnknown fields are kept."
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  extraArgs:
                    description: Arguments of the kubelet.
                    items:
                      description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                      properties:
                        name:
                          description: Name of the flag without leading dashes, for example `audit-log-path`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                            rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                        value:
                          description: Value of the flag; may be empty.
                          maxLength: 8192
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                  source:
                    description: "Where running machines get the kubelet of `version`, with strategy InPlace. Default: each machine keeps the\nkubelet of its image or package, and you replace it."
                    properties:
                      image:
                        description: An image that contains the binary. Machines need containerd.
                        properties:
                          path:
                            description: Path of the binary in the image. Default `/usr/bin/kubelet`.
                            maxLength: 1024
                            minLength: 2
                            type: string
                            x-kubernetes-validations:
                            - message: path must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                              rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                          ref:
                            description: "Reference of the image with its registry, and with the placeholders `{version}` and `{architecture}`, such as\n`registry.example.net/kubelet:{version}`. One with a digest has to be changed with each version."
                            maxLength: 512
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: ref must be the whole reference of an image such as registry.example.net/kubelet:{version}
                              rule: self.matches('^(localhost|[A-Za-z0-9-]+[.:][A-Za-z0-9.:-]*)/[A-Za-z0-9._:/@{}-]+$')
                        required:
                        - ref
                        type: object
                      manual:
                        description: "`{}`: you install the binary, or a package manager does. `status.rollout` says where it is missing, and each kubelet\nrestarts with it when its machine is next."
                        type: object
                      url:
                        description: "A web server that serves the binary. `{}`: the official releases."
                        properties:
                          sha256:
                            additionalProperties:
                              maxLength: 64
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            description: "SHA-256 of the binary by architecture, such as `amd64`, for every architecture of the machines. Default: what the\nserver has at the same URL with `.sha256` at its end."
                            maxProperties: 8
                            type: object
                            x-kubernetes-validations:
                            - message: each key of sha256 must be an architecture, such as amd64 or arm64
                              rule: self.all(k, k in ['amd64', 'arm64', 'ppc64le', 's390x', 'x86_64', 'aarch64'])
                          template:
                            description: "URL of the binary, with the placeholders `{version}` and `{architecture}`. Default\n`https://dl.k8s.io/release/{version}/bin/linux/{architecture}/kubelet`."
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: template must be a URL such as https://mirror.example.net/{version}/{architecture}/kubelet
                              rule: self.matches('^https://[!-~]+$')
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: source must have exactly one of url, image and manual; keep one
                      rule: "[has(self.url), has(self.image), has(self.manual)].exists_one(found, found)"
                type: object
              machineConfig:
                description: Files and commands for the machines, and the format of the user data.
                properties:
                  files:
                    description: Additional files to write on the machine.
                    items:
                      description: A file to write on the machine. Set either `content` or `contentFrom`.
                      properties:
                        content:
                          description: Content as text.
                          maxLength: 262144
                          type: string
                        contentFrom:
                          description: Content from a Secret or ConfigMap in the same namespace.
                          properties:
                            configMapKeyRef:
                              description: A key of a ConfigMap.
                              properties:
                                key:
                                  description: Key in its data.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                  x-kubernetes-validations:
                                  - message: "key must be a key of the object's data: letters, digits, '-', '_' and '.'"
                                    rule: self.matches('^[-._a-zA-Z0-9]+$')
                                name:
                                  description: Name of the object.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                  x-kubernetes-validations:
                                  - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                              required:
                              - key
                              - name
                              type: object
                            secretKeyRef:
                              description: A key of a Secret.
                              properties:
                                key:
                                  description: Key in its data.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                  x-kubernetes-validations:
                                  - message: "key must be a key of the object's data: letters, digits, '-', '_' and '.'"
                                    rule: self.matches('^[-._a-zA-Z0-9]+$')
                                name:
                                  description: Name of the object.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                  x-kubernetes-validations:
                                  - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                              required:
                              - key
                              - name
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: contentFrom must have secretKeyRef or configMapKeyRef, and not both; keep one
                            rule: has(self.secretKeyRef) != has(self.configMapKeyRef)
                        owner:
                          description: Owner and group, `user:group`. The image must have both. Default "root:root".
                          maxLength: 65
                          minLength: 3
                          type: string
                          x-kubernetes-validations:
                          - message: owner must be user:group such as root:root
                            rule: self.matches('^[A-Za-z0-9_.][-A-Za-z0-9_.]*:[A-Za-z0-9_.][-A-Za-z0-9_.]*$')
                        path:
                          description: Absolute path on the machine.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: path must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                        permissions:
                          description: Mode, four octal digits. Default "0600" for content from a Secret, otherwise "0644".
                          maxLength: 4
                          minLength: 3
                          type: string
                          x-kubernetes-validations:
                          - message: permissions must be octal digits in quotes such as "0644"
                            rule: self.matches('^[0-7]{3,4}$')
                        restart:
                          description: "InPlace: what restarts when the file changes: kube-apiserver, kube-controller-manager, kube-scheduler, etcd, kubelet or\ncontainerd. `[]`: nothing. Default: the static pods that mount it, and containerd or the kubelet for their own settings."
                          items:
                            description: A program that reads a file when it starts.
                            enum:
                            - kube-apiserver
                            - kube-controller-manager
                            - kube-scheduler
                            - etcd
                            - kubelet
                            - containerd
                            type: string
                          maxItems: 6
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - path
                      type: object
                      x-kubernetes-validations:
                      - message: content or contentFrom must be given, and not both; keep one
                        rule: has(self.content) != has(self.contentFrom)
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - path
                    x-kubernetes-list-type: map
                  format:
                    description: "Format of the user data. CloudConfig: cloud-init's `#cloud-config`. Ignition: Ignition 3. Script: a shell script,\nwhich `seedbed deliver` runs on machines that have booted already. Default CloudConfig."
                    enum:
                    - CloudConfig
                    - Ignition
                    - Script
                    - null
                    type: string
                  installation:
                    description: "`{}`: the first boot installs containerd, runc, CNI plugins and the kubelet where they are missing. Implies\n`osPreparation`. Default: the operating system's image has them."
                    properties:
                      cniPlugins:
                        description: "The reference CNI plugins: an archive of binaries."
                        properties:
                          sha256:
                            additionalProperties:
                              maxLength: 64
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            description: "SHA-256 of the file by architecture, such as `amd64`. Default: those of the official release, which also fit a mirror. If\nSeedbed does not know the release, machines read its makers' checksum file, beside the download."
                            maxProperties: 8
                            type: object
                            x-kubernetes-validations:
                            - message: each key of sha256 must be an architecture, such as amd64 or arm64
                              rule: self.all(k, k in ['amd64', 'arm64', 'ppc64le', 's390x', 'x86_64', 'aarch64'])
                          template:
                            description: "URL with the placeholders `{version}`, without a `v`, and `{architecture}`. Default: the official release."
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: template must be a URL such as https://mirror.example.net/{version}/{architecture}/kubelet
                              rule: self.matches('^https://[!-~]+$')
                          version:
                            description: "The release that agents keep installed, such as `2.3.9`. Default: the program is installed once, and never changed."
                            maxLength: 32
                            minLength: 1
                            type: string
                        type: object
                      containerd:
                        description: "containerd: an archive with the directory `bin`."
                        properties:
                          sha256:
                            additionalProperties:
                              maxLength: 64
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            description: "SHA-256 of the file by architecture, such as `amd64`. Default: those of the official release, which also fit a mirror. If\nSeedbed does not know the release, machines read its makers' checksum file, beside the download."
                            maxProperties: 8
                            type: object
                            x-kubernetes-validations:
                            - message: each key of sha256 must be an architecture, such as amd64 or arm64
                              rule: self.all(k, k in ['amd64', 'arm64', 'ppc64le', 's390x', 'x86_64', 'aarch64'])
                          template:
                            description: "URL with the placeholders `{version}`, without a `v`, and `{architecture}`. Default: the official release."
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: template must be a URL such as https://mirror.example.net/{version}/{architecture}/kubelet
                              rule: self.matches('^https://[!-~]+$')
                          version:
                            description: "The release that agents keep installed, such as `2.3.9`. Default: the program is installed once, and never changed."
                            maxLength: 32
                            minLength: 1
                            type: string
                        type: object
                      runc:
                        description: "runc: the binary."
                        properties:
                          sha256:
                            additionalProperties:
                              maxLength: 64
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            description: "SHA-256 of the file by architecture, such as `amd64`. Default: those of the official release, which also fit a mirror. If\nSeedbed does not know the release, machines read its makers' checksum file, beside the download."
                            maxProperties: 8
                            type: object
                            x-kubernetes-validations:
                            - message: each key of sha256 must be an architecture, such as amd64 or arm64
                              rule: self.all(k, k in ['amd64', 'arm64', 'ppc64le', 's390x', 'x86_64', 'aarch64'])
                          template:
                            description: "URL with the placeholders `{version}`, without a `v`, and `{architecture}`. Default: the official release."
                            maxLength: 1024
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: template must be a URL such as https://mirror.example.net/{version}/{architecture}/kubelet
                              rule: self.matches('^https://[!-~]+$')
                          version:
                            description: "The release that agents keep installed, such as `2.3.9`. Default: the program is installed once, and never changed."
                            maxLength: 32
                            minLength: 1
                            type: string
                        type: object
                    type: object
                  osPreparation:
                    description: "Also configure kernel modules, sysctls, the kubelet's unit and containerd. Default false: the\noperating system's image has them."
                    type: boolean
                  postCommands:
                    description: Shell commands that run after the kubelet has started, in order.
                    items:
                      maxLength: 8192
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  preCommands:
                    description: Shell commands that run before the kubelet starts, in order.
                    items:
                      maxLength: 8192
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  sizeBudgetBytes:
                    description: "Maximum size of the user data in the Secret, in bytes. Seedbed does not publish larger ones. Default\n786432, which leaves room for the rest of the Secret."
                    format: int64
                    maximum: 1048576.0
                    minimum: 4096.0
                    type: integer
                type: object
              machines:
                description: The inventory. Machines beyond `replicas` are spares.
                items:
                  description: A machine of the inventory.
                  properties:
                    address:
                      description: "IP address at which the other machines and the operator reach this one: IPv4 for all, or IPv6 for all."
                      maxLength: 45
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                        rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                    bindPort:
                      description: Port of the API server on this machine. Default 6443. Control planes only. Immutable.
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                      x-kubernetes-validations:
                      - message: bindPort must not be a port of another component (2379, 2380, 2381, 10248, 10249, 10250, 10256, 10257, 10259, 10270); use 6443 or a free port
                        rule: "!(self in [2379, 2380, 2381, 10248, 10249, 10250, 10256, 10257, 10259, 10270])"
                    caDirectories:
                      description: "Directories with CA certificates on this machine to mount into the API server and the controller\nmanager. kubeadm mounts those that exist, but Seedbed cannot see the machine."
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                      x-kubernetes-validations:
                      - message: caDirectories must be absolute paths without '..', '//' and a trailing '/', for example /etc/ssl/certs
                        rule: self.all(p, p.matches('^(/[^/]+)+$') && !p.matches('/\\.\\.?(/|$)'))
                    criSocket:
                      description: Socket of the container runtime. Default `unix:///run/containerd/containerd.sock`.
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: criSocket must be a socket such as unix:///run/containerd/containerd.sock
                        rule: self.matches('^unix://(/[^/]+)+$')
                    externalAddress:
                      description: "IP address at which people reach this machine's API server, if they cannot reach `address`. It goes into the API servers'\ncertificates, and into the machine's context of a kubeconfig. Control planes only."
                      maxLength: 45
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                        rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                    failureDomain:
                      description: Rack, zone or host group; voters are spread over them.
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "failureDomain must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                        rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                    hostname:
                      description: The operating system's hostname, if it differs from the name. Sets `--hostname-override`.
                      maxLength: 64
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "hostname must be a host name: letters, digits, '-' and '.', for example node1.example.net"
                        rule: self.matches('^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$')
                    kubeletExtraArgs:
                      description: "Arguments of this machine's kubelet. With dual stack, give `node-ip` the machine's addresses of both\nfamilies, separated by a comma."
                      items:
                        description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                        properties:
                          name:
                            description: Name of the flag without leading dashes, for example `audit-log-path`.
                            maxLength: 64
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                              rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                          value:
                            description: Value of the flag; may be empty.
                            maxLength: 8192
                            type: string
                        required:
                        - name
                        - value
                        type: object
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    labels:
                      additionalProperties:
                        maxLength: 63
                        type: string
                      description: Labels of the Node.
                      maxProperties: 64
                      type: object
                    name:
                      description: "The Node's name: a DNS-1123 subdomain."
                      maxLength: 63
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "name must be a Node name, a DNS-1123 subdomain: lower-case letters, digits, '-' and '.', for example cp-1"
                        rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      - message: name must not be ca, etcd, proxy, agent, etcd-agent, sa, encryption, kubeconfig, operator or end with -certs or -csr, because one of its Secrets would have the name of another Secret; choose another name
                        rule: "!(self in ['ca', 'etcd', 'proxy', 'agent', 'etcd-agent', 'sa', 'encryption', 'kubeconfig', 'operator'] || self.endsWith('-certs') || self.endsWith('-csr'))"
                    patches:
                      description: Patches of this machine's static pods and kubelet, applied after those of all machines.
                      items:
                        description: A change to a rendered manifest or configuration, applied last (kubeadm's patches).
                        properties:
                          patch:
                            description: The patch as YAML or JSON text.
                            maxLength: 32768
                            minLength: 1
                            type: string
                          target:
                            description: What is patched.
                            enum:
                            - kube-apiserver
                            - kube-controller-manager
                            - kube-scheduler
                            - etcd
                            - kubeletconfiguration
                            - kubeproxydaemonset
                            - corednsdeployment
                            type: string
                          type:
                            description: How the patch is merged. Default Strategic.
                            enum:
                            - Strategic
                            - Merge
                            - JSON
                            - null
                            type: string
                        required:
                        - patch
                        - target
                        type: object
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                    providerID:
                      description: The Node's `spec.providerID`, by which a cloud provider or an autoscaler knows the machine. A Node keeps its first one.
                      maxLength: 512
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: providerID must have only letters, digits and -_.:/=+@(), for example aws:///eu-west-1a/i-0abc
                        rule: self.matches('^[-A-Za-z0-9_.:/=+@()]+$')
                    resolvConf:
                      description: "`resolvConf` of the kubelet, for example `/run/systemd/resolve/resolv.conf`."
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: resolvConf must be an absolute path without '..', '//' and a trailing '/', for example /etc/example
                        rule: self == '/' || (self.matches('^(/[^/]+)+$') && !self.matches('/\\.\\.?(/|$)'))
                    ssh:
                      description: How `seedbed deliver` and `seedbed reset` reach the machine.
                      properties:
                        destination:
                          description: "`[user@]host`, or an alias of your SSH configuration. Default: `address`, else `name`."
                          maxLength: 255
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: destination must be [user@]host or an alias of your SSH configuration, for example ubuntu@192.168.10.11
                            rule: self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.:/@]*$')
                      type: object
                    taints:
                      description: "Taints of the Node. Absent: those of the ControlPlane; `[]`: none."
                      items:
                        properties:
                          effect:
                            description: What happens to pods that do not tolerate the taint.
                            enum:
                            - NoSchedule
                            - PreferNoSchedule
                            - NoExecute
                            type: string
                          key:
                            description: Key, a qualified name such as `example.net/dedicated`.
                            maxLength: 317
                            minLength: 1
                            type: string
                          value:
                            description: Value, a label value; may be empty.
                            maxLength: 63
                            type: string
                        required:
                        - effect
                        - key
                        type: object
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - address
                  - name
                  type: object
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: address must differ between machines; give each machine its own
                  rule: self.all(m, self.exists_one(n, n.address == m.address))
                - message: bindPort of a listed machine cannot be changed; restore it, or replace the machine with one of another name that has the new port. Set endpoint.port first, whose default is bindPort
                  rule: "self.all(m, oldSelf.all(o, (has(m.bindPort) ? m.bindPort : 6443) == (has(o.bindPort) ? o.bindPort : 6443) || m.name != o.name))"
              network:
                description: Address ranges and DNS domain.
                properties:
                  dnsDomain:
                    description: Domain of services. Default `cluster.local`.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "dnsDomain must be a DNS-1123 subdomain: lower-case letters, digits, '-' and '.', for example prod.example.net"
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  podCIDRs:
                    description: "Ranges of pod addresses: one, or two of different families (dual stack). Default none."
                    items:
                      maxLength: 49
                      minLength: 1
                      type: string
                    maxItems: 2
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: podCIDRs must be address ranges whose host bits are zero, for example 10.128.0.0/16
                      rule: self.all(c, isCIDR(c) && cidr(c) == cidr(c).masked())
                    - message: podCIDRs must have one range, or one of IPv4 and one of IPv6; remove one of the two
                      rule: self.size() != 2 || !self.all(c, isCIDR(c)) || cidr(self[0]).ip().family() != cidr(self[1]).ip().family()
                    - message: podCIDRs must be ranges of /8 to /28 for IPv4 and at most /124 for IPv6; choose another prefix
                      rule: "self.all(c, !isCIDR(c) || (cidr(c).ip().family() == 4 ? cidr(c).prefixLength() >= 8 && cidr(c).prefixLength() <= 28 : cidr(c).prefixLength() <= 124))"
                  serviceCIDRs:
                    description: "Ranges of service addresses: one, or two of different families, first the machines'. Default `[10.96.0.0/12]`."
                    items:
                      maxLength: 49
                      minLength: 1
                      type: string
                    maxItems: 2
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: serviceCIDRs must not be empty; give one range or leave the field out
                      rule: self.size() > 0
                    - message: serviceCIDRs must be address ranges whose host bits are zero, for example 10.128.0.0/16
                      rule: self.all(c, isCIDR(c) && cidr(c) == cidr(c).masked())
                    - message: serviceCIDRs must have one range, or one of IPv4 and one of IPv6; remove one of the two
                      rule: self.size() != 2 || !self.all(c, isCIDR(c)) || cidr(self[0]).ip().family() != cidr(self[1]).ip().family()
                    - message: serviceCIDRs must be ranges of /12 to /28 for IPv4 and of /108 to /124 for IPv6; choose another prefix
                      rule: "self.all(c, !isCIDR(c) || (cidr(c).ip().family() == 4 ? cidr(c).prefixLength() >= 12 && cidr(c).prefixLength() <= 28 : cidr(c).prefixLength() >= 108 && cidr(c).prefixLength() <= 124))"
                type: object
                x-kubernetes-validations:
                - message: podCIDRs must not lie inside serviceCIDRs (default 10.96.0.0/12); use separate ranges
                  rule: "!has(self.podCIDRs) || self.podCIDRs.all(p, !isCIDR(p) || (has(self.serviceCIDRs) ? self.serviceCIDRs.all(s, !isCIDR(s) || (!cidr(s).containsCIDR(cidr(p)))) : (!cidr('10.96.0.0/12').containsCIDR(cidr(p)))))"
                - message: podCIDRs must have a range of each family that serviceCIDRs (default 10.96.0.0/12) have; add one
                  rule: "!has(self.podCIDRs) || self.podCIDRs.size() == 0 || self.podCIDRs.exists(p, !isCIDR(p)) || (has(self.serviceCIDRs) ? self.serviceCIDRs.exists(s, !isCIDR(s)) || [4, 6].all(f, !self.serviceCIDRs.exists(c, cidr(c).ip().family() == f) || self.podCIDRs.exists(c, cidr(c).ip().family() == f)) : self.podCIDRs.exists(p, cidr(p).ip().family() == 4))"
              patches:
                description: Patches, applied in order, before those of each machine.
                items:
                  description: A change to a rendered manifest or configuration, applied last (kubeadm's patches).
                  properties:
                    patch:
                      description: The patch as YAML or JSON text.
                      maxLength: 32768
                      minLength: 1
                      type: string
                    target:
                      description: What is patched.
                      enum:
                      - kube-apiserver
                      - kube-controller-manager
                      - kube-scheduler
                      - etcd
                      - kubeletconfiguration
                      - kubeproxydaemonset
                      - corednsdeployment
                      type: string
                    type:
                      description: How the patch is merged. Default Strategic.
                      enum:
                      - Strategic
                      - Merge
                      - JSON
                      - null
                      type: string
                  required:
                  - patch
                  - target
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              paused:
                description: Pause reconciliation of this object. Everything that exists stays. Default false.
                type: boolean
              podCheck:
                description: The end-to-end check of each Node. It runs if the control plane has agents.
                properties:
                  disabled:
                    description: Removes its pods. Default false.
                    type: boolean
                type: object
              preset:
                description: "Defaults for a complete cluster on plain servers, which its NodePools follow. Fields that you set win, and `seedbed render`\nshows the result. Chosen at creation; it can only be raised. Default none."
                enum:
                - v0.4
                - null
                type: string
              profile:
                description: "Kubeadm: every file as kubeadm writes it. Standard: least-privilege files, no profiling, certificates that are\nrenewed without a restart, and API servers that end without a failed request. Hardened: what the CIS benchmark asks\nfor, and encrypted Secrets in etcd; cannot be turned on or off later. Default Standard."
                enum:
                - Kubeadm
                - Standard
                - Hardened
                - null
                type: string
              replicas:
                description: "Number of machines that serve: 1, 3, 5 or 7. Required without a preset, whose default is 3."
                format: int32
                maximum: 7.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: "replicas must be 1, 3, 5 or 7: an even number of etcd members survives no more failures than one member less"
                  rule: self in [1, 3, 5, 7]
              rollout:
                description: How changes reach machines that run.
                properties:
                  approval:
                    description: "Manual: no machine is changed before you approve the plan. Automatic: Seedbed asks only if a change puts the API or\netcd at risk, or if something is not as expected, and `status.rollout.message` says what. Approve with the annotation\n`seedbed.dev/approve`. Default Automatic."
                    enum:
                    - Automatic
                    - Manual
                    - null
                    type: string
                  drain:
                    description: "InPlace: when to drain a Node before its kubelet restarts. Never: neither drain nor cordon it. Minor:\nbefore another minor version. Always: also before new settings and patch versions. Default Minor, but Nodes whose taints\nkeep pods away are only cordoned. Machines that leave or are reimaged are always drained. An EtcdCluster has no Nodes."
                    enum:
                    - Never
                    - Minor
                    - Always
                    - null
                    type: string
                  driftPolicy:
                    description: "How to handle files that were edited on a machine. Report: they stay, `status.machines` names them, and one for\nwhich something would have to restart holds every rollout InPlace. Overwrite: with strategy InPlace, Seedbed's files come\nback like any other change, each at most once a day. Default Report."
                    enum:
                    - Report
                    - Overwrite
                    - null
                    type: string
                  follows:
                    description: "Begin a change only after this ControlPlane has run it, and has stayed healthy. That includes the NodePools, new agents, and\nthe files of a new Seedbed. Not for an EtcdCluster. Default: at once."
                    properties:
                      name:
                        description: Its name, in the same namespace.
                        maxLength: 63
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      soak:
                        description: How long it has to stay healthy with a change, a Go duration of 1m to 2160h. Default 1h.
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: soak must be a duration of 1m to 2160h in hours, minutes and seconds such as 24h, 15m or 1h30m
                          rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('1m') && duration(self) <= duration('2160h')
                    required:
                    - name
                    type: object
                  onDrainTimeout:
                    description: "What a drain does when a PodDisruptionBudget outlasts its timeout. Delete: the pods are deleted anyway. Wait: they stay,\nand the object is `Stalled` until the budget lets them go. Default Wait."
                    enum:
                    - Delete
                    - Wait
                    - null
                    type: string
                  reboot:
                    description: "InPlace: reboot machines, one after another, after a drain. Default: never."
                    properties:
                      after:
                        description: Reboot machines that booted before this time, RFC 3339, once it has come. `seedbed reboot` sets it to now.
                        format: date-time
                        maxLength: 40
                        type: string
                      whenRequired:
                        description: Reboot machines that have the file `/run/reboot-required`, as Debian and Ubuntu do after some updates. Default false.
                        type: boolean
                    type: object
                  strategy:
                    description: "OnBoot: a machine changes when it boots from its Secret again. InPlace: static pods and kubelets restart with new\nfiles, on one machine after another, for which it needs an agent. Reprovision: Seedbed releases one outdated machine\nafter another, to be reimaged. Default OnBoot."
                    enum:
                    - OnBoot
                    - InPlace
                    - Reprovision
                    - null
                    type: string
                  waitFor:
                    description: "What has to hold in the workload cluster before the next Node is drained or rebooted, such as healthy volumes. NodePools\ninherit it. Not for an EtcdCluster. Default: nothing."
                    items:
                      description: A field that has to have a good value in all objects of a resource.
                      properties:
                        apiVersion:
                          description: Group and version of the resource, such as `longhorn.io/v1beta2`.
                          maxLength: 317
                          minLength: 1
                          type: string
                        field:
                          description: Path of the field, such as `status.robustness` or `status.conditions[type=Ready].status`.
                          maxLength: 256
                          minLength: 1
                          type: string
                        in:
                          description: The field has to have one of these values. Set either this or `notIn`.
                          items:
                            maxLength: 256
                            type: string
                          maxItems: 16
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: atomic
                        notIn:
                          description: The field must have none of these values.
                          items:
                            maxLength: 256
                            type: string
                          maxItems: 16
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: atomic
                        resource:
                          description: Plural name of the resource, such as `volumes`. All namespaces count.
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - apiVersion
                      - field
                      - resource
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  windows:
                    description: "Maintenance windows: a change to a machine starts only in an open window, and may end after it. Repairs of etcd's\nmembers and certificates that are about to expire never wait. Default: always."
                    items:
                      description: A recurring period in which changes to machines may start.
                      properties:
                        duration:
                          description: How long it is open, a Go duration of 1m to 168h.
                          maxLength: 32
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: duration must be a duration of 1m to 168h in hours, minutes and seconds such as 24h, 15m or 1h30m
                            rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('1m') && duration(self) <= duration('168h')
                        schedule:
                          description: "When the window opens, in the five fields of a CronJob: minute, hour, day of the month, month, day of the week. Such as\n`0 2 * * SAT`."
                          maxLength: 128
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "schedule must have the five fields of a CronJob: minute, hour, day of the month, month, day of the week; for example 0 2 * * SAT"
                            rule: self.matches('^\\s*([0-9A-Za-z*?,/-]+(\\s+|$)){5}$')
                        timeZone:
                          description: Time zone of the schedule, as the IANA Time Zone Database names it, such as `Europe/Berlin`. Default `UTC`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: timeZone must be a name of the IANA Time Zone Database such as Europe/Berlin
                            rule: self.matches('^[A-Za-z0-9_+-]+(/[A-Za-z0-9_+-]+)*$')
                      required:
                      - duration
                      - schedule
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              scheduler:
                description: kube-scheduler.
                properties:
                  extraArgs:
                    description: Arguments that replace or extend the defaults.
                    items:
                      description: "A command-line argument of a component, rendered as `--name=value`.\n\nAn argument replaces every default of the same name; repeats are allowed and keep their order\n(kubeadm v1beta4 `Arg`)."
                      properties:
                        name:
                          description: Name of the flag without leading dashes, for example `audit-log-path`.
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must be a flag without leading dashes and without '=', for example audit-log-path
                            rule: self.matches('^[A-Za-z0-9_.][A-Za-z0-9_.-]*$')
                        value:
                          description: Value of the flag; may be empty.
                          maxLength: 8192
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: atomic
                  extraEnvs:
                    description: Environment variables of the container.
                    items:
                      properties:
                        name:
                          description: Name of the variable. The last of one name wins.
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "name must be the name of a variable: printable characters without '='"
                            rule: self.matches('^[!-<>-~]([ -<>-~]*[!-<>-~])?$')
                        value:
                          description: Value of the variable.
                          maxLength: 8192
                          type: string
                        valueFrom:
                          description: "Where the value comes from: exactly one."
                          properties:
                            fieldRef:
                              description: A field of the static pod, such as `status.podIP`.
                              properties:
                                apiVersion:
                                  description: Version of the path's schema. Default `v1`.
                                  maxLength: 16
                                  type: string
                                fieldPath:
                                  description: Path of the field.
                                  maxLength: 253
                                  type: string
                              required:
                              - fieldPath
                              type: object
                            resourceFieldRef:
                              description: A resource of the container, such as `limits.cpu`.
                              properties:
                                containerName:
                                  description: "Name of the container. Default: this one."
                                  maxLength: 63
                                  type: string
                                divisor:
                                  description: Unit of the value, a quantity. Default `1`.
                                  maxLength: 32
                                  type: string
                                resource:
                                  description: Name of the resource.
                                  maxLength: 63
                                  type: string
                              required:
                              - resource
                              type: object
                          type: object
                          x-kubernetes-validations:
                          - message: "valueFrom must have fieldRef or resourceFieldRef: a static pod cannot read Secrets and ConfigMaps; use value"
                            rule: has(self.fieldRef) != has(self.resourceFieldRef)
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: value and valueFrom must not both be given; keep one
                        rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  extraVolumes:
                    description: Host paths mounted into the pod.
                    items:
                      description: A path of the node's file system that is mounted into a static pod (kubeadm `HostPathMount`).
                      properties:
                        hostPath:
                          description: Absolute path on the node.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: hostPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        mountPath:
                          description: Absolute path inside the container.
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: mountPath must be an absolute path without '..' and '//', for example /etc/example
                            rule: self == '/' || (self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)'))
                        name:
                          description: Name of the volume inside the pod; the same name as a default volume replaces it.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: name must consist of lower-case letters, digits and '-'
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        pathType:
                          description: "Type of the host path (core/v1 `HostPathType`). Default: not checked."
                          enum:
                          - DirectoryOrCreate
                          - Directory
                          - FileOrCreate
                          - File
                          - Socket
                          - CharDevice
                          - BlockDevice
                          - null
                          type: string
                        readOnly:
                          description: Mount read-only. Default false.
                          type: boolean
                      required:
                      - hostPath
                      - mountPath
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: mountPath must differ between the volumes; change one of them
                      rule: self.all(v, self.exists_one(w, w.mountPath == v.mountPath))
                type: object
              taints:
                description: "Taints of control-plane Nodes. Absent: `node-role.kubernetes.io/control-plane:NoSchedule`;\n`[]`: none."
                items:
                  properties:
                    effect:
                      description: What happens to pods that do not tolerate the taint.
                      enum:
                      - NoSchedule
                      - PreferNoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: Key, a qualified name such as `example.net/dedicated`.
                      maxLength: 317
                      minLength: 1
                      type: string
                    value:
                      description: Value, a label value; may be empty.
                      maxLength: 63
                      type: string
                  required:
                  - effect
                  - key
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              version:
                description: "Exact Kubernetes version, such as `v1.37.1`. Any later one is an upgrade, which goes through the minor versions in\nbetween. It can go back to any patch version of its minor."
                maxLength: 32
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: version must be an exact release of v1.34.x, v1.35.x, v1.36.x, v1.37.x, v1.38.x such as v1.37.1
                  rule: self.matches('^v1\\.(34|35|36|37|38)\\.(0|[1-9][0-9]{0,2})$')
            required:
            - machines
            - version
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: replicas must not exceed the number of machines, and must be set unless a preset makes it 3; add machines or lower replicas
              rule: "has(self.replicas) ? self.replicas <= self.machines.size() : has(self.preset) && 3 <= self.machines.size()"
            - message: "endpoint is required with more than one machine; give the load balancer, virtual IP or DNS name in front of them, or {host: FIRST_ADDRESS, nodeLocal: {}}"
              rule: self.machines.size() <= 1 || has(self.endpoint)
            - message: "machines: address must lie outside network.podCIDRs and network.serviceCIDRs (default 10.96.0.0/12); use separate ranges"
              rule: "(!(has(self.network) && has(self.network.podCIDRs)) || self.network.podCIDRs.all(c, !isCIDR(c) || self.machines.all(m, !isIP(m.address) || !cidr(c).containsIP(m.address)))) && (has(self.network) && has(self.network.serviceCIDRs) ? self.network.serviceCIDRs.all(c, !isCIDR(c) || self.machines.all(m, !isIP(m.address) || !cidr(c).containsIP(m.address))) : self.machines.all(m, !isIP(m.address) || !cidr('10.96.0.0/12').containsIP(m.address)))"
            - message: endpoint.host must lie outside network.podCIDRs and network.serviceCIDRs (default 10.96.0.0/12); use separate ranges
              rule: "!has(self.endpoint) || !isIP(self.endpoint.host) || ((!(has(self.network) && has(self.network.podCIDRs)) || self.network.podCIDRs.all(c, !isCIDR(c) || !cidr(c).containsIP(self.endpoint.host))) && (has(self.network) && has(self.network.serviceCIDRs) ? self.network.serviceCIDRs.all(c, !isCIDR(c) || !cidr(c).containsIP(self.endpoint.host)) : !cidr('10.96.0.0/12').containsIP(self.endpoint.host)))"
            - message: network.serviceCIDRs (default 10.96.0.0/12) must begin with a range of the family of every machine's address; for IPv6 machines put an IPv6 range first
              rule: "has(self.network) && has(self.network.serviceCIDRs) ? self.network.serviceCIDRs.size() == 0 || !isCIDR(self.network.serviceCIDRs[0]) || self.machines.all(m, !isIP(m.address) || ip(m.address).family() == cidr(self.network.serviceCIDRs[0]).ip().family()) : self.machines.all(m, !isIP(m.address) || ip(m.address).family() == 4)"
            - message: network.podCIDRs is 10.244.0.0/16 by the preset, which must lie apart from the machines, the endpoint and serviceCIDRs, and be of their family; set network.podCIDRs
              rule: "!has(self.preset) || (has(self.network) && has(self.network.podCIDRs)) || (self.machines.all(m, (!isIP(m.address) || !cidr('10.244.0.0/16').containsIP(m.address))) && (!has(self.endpoint) || (!isIP(self.endpoint.host) || !cidr('10.244.0.0/16').containsIP(self.endpoint.host))) && (!(has(self.network) && has(self.network.serviceCIDRs)) || self.network.serviceCIDRs.all(s, !isCIDR(s) || (cidr(s).ip().family() == 4 && !cidr(s).containsCIDR('10.244.0.0/16')))))"
            - message: preset cannot be added or removed once the object exists; restore the old value, and set the fields that you want instead
              rule: has(self.preset) == has(oldSelf.preset)
            - message: "network.podCIDRs cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.preset) ? (has(self.network) && has(self.network.podCIDRs) ? (has(oldSelf.network) && has(oldSelf.network.podCIDRs) ? self.network.podCIDRs == oldSelf.network.podCIDRs : self.network.podCIDRs == ['10.244.0.0/16']) : !(has(oldSelf.network) && has(oldSelf.network.podCIDRs)) || oldSelf.network.podCIDRs == ['10.244.0.0/16']) : (has(self.network) && has(self.network.podCIDRs) ? (has(oldSelf.network) && has(oldSelf.network.podCIDRs) ? self.network.podCIDRs == oldSelf.network.podCIDRs : self.network.podCIDRs == []) : !(has(oldSelf.network) && has(oldSelf.network.podCIDRs)) || oldSelf.network.podCIDRs == [])"
            - message: "network.serviceCIDRs cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.network) && has(self.network.serviceCIDRs) ? (has(oldSelf.network) && has(oldSelf.network.serviceCIDRs) ? self.network.serviceCIDRs == oldSelf.network.serviceCIDRs : self.network.serviceCIDRs == ['10.96.0.0/12']) : !(has(oldSelf.network) && has(oldSelf.network.serviceCIDRs)) || oldSelf.network.serviceCIDRs == ['10.96.0.0/12']"
            - message: "network.dnsDomain cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.network) && has(self.network.dnsDomain) ? (has(oldSelf.network) && has(oldSelf.network.dnsDomain) ? self.network.dnsDomain == oldSelf.network.dnsDomain : self.network.dnsDomain == 'cluster.local') : !(has(oldSelf.network) && has(oldSelf.network.dnsDomain)) || oldSelf.network.dnsDomain == 'cluster.local'"
            - message: "etcd.dataDir cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.etcd) && has(self.etcd.dataDir) ? (has(oldSelf.etcd) && has(oldSelf.etcd.dataDir) ? self.etcd.dataDir == oldSelf.etcd.dataDir : self.etcd.dataDir == '/var/lib/etcd') : !(has(oldSelf.etcd) && has(oldSelf.etcd.dataDir)) || oldSelf.etcd.dataDir == '/var/lib/etcd'"
            - message: "etcd.clusterRef.name cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.etcd) && has(self.etcd.clusterRef) && has(self.etcd.clusterRef.name) ? (has(oldSelf.etcd) && has(oldSelf.etcd.clusterRef) && has(oldSelf.etcd.clusterRef.name) ? self.etcd.clusterRef.name == oldSelf.etcd.clusterRef.name : self.etcd.clusterRef.name == '') : !(has(oldSelf.etcd) && has(oldSelf.etcd.clusterRef) && has(oldSelf.etcd.clusterRef.name)) || oldSelf.etcd.clusterRef.name == ''"
            - message: "etcd.external cannot be added or removed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: (has(self.etcd) && has(self.etcd.external)) == (has(oldSelf.etcd) && has(oldSelf.etcd.external))
            - message: "certificates.keyAlgorithm cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.certificates) && has(self.certificates.keyAlgorithm) ? (has(oldSelf.certificates) && has(oldSelf.certificates.keyAlgorithm) ? self.certificates.keyAlgorithm == oldSelf.certificates.keyAlgorithm : self.certificates.keyAlgorithm == 'ECDSA-P256') : !(has(oldSelf.certificates) && has(oldSelf.certificates.keyAlgorithm)) || oldSelf.certificates.keyAlgorithm == 'ECDSA-P256'"
            - message: "certificates.directory cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.certificates) && has(self.certificates.directory) ? (has(oldSelf.certificates) && has(oldSelf.certificates.directory) ? self.certificates.directory == oldSelf.certificates.directory : self.certificates.directory == '/etc/kubernetes/pki') : !(has(oldSelf.certificates) && has(oldSelf.certificates.directory)) || oldSelf.certificates.directory == '/etc/kubernetes/pki'"
            - message: "profile Hardened cannot be turned on or off once the object exists, because it encrypts Secrets in etcd; restore the old profile. Only a new, empty cluster can differ: give it another name and other machines"
              rule: (has(self.profile) && self.profile == 'Hardened') == (has(oldSelf.profile) && oldSelf.profile == 'Hardened')
            - message: encryption.enabled cannot be turned off, because Secrets in etcd are encrypted; set it to true again
              rule: "(has(self.encryption) && has(self.encryption.enabled) ? self.encryption.enabled : has(self.preset)) || !(has(oldSelf.encryption) && has(oldSelf.encryption.enabled) ? oldSelf.encryption.enabled : has(oldSelf.preset))"
            - message: "etcd-prefix in apiServer.extraArgs cannot be changed once the object exists, because API servers would find an empty cluster; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: (has(self.etcd) && has(self.etcd.clusterRef)) || !((has(self.apiServer) && has(self.apiServer.extraArgs) && self.apiServer.extraArgs.exists(a, a.name in ['etcd-prefix', 'etcd_prefix'] && a.value != '/registry')) || (has(oldSelf.apiServer) && has(oldSelf.apiServer.extraArgs) && oldSelf.apiServer.extraArgs.exists(a, a.name in ['etcd-prefix', 'etcd_prefix'] && a.value != '/registry'))) || (has(self.apiServer) && has(self.apiServer.extraArgs) && has(oldSelf.apiServer) && has(oldSelf.apiServer.extraArgs) && self.apiServer.extraArgs.map(a, a.name in ['etcd-prefix', 'etcd_prefix'], a.value) == oldSelf.apiServer.extraArgs.map(a, a.name in ['etcd-prefix', 'etcd_prefix'], a.value))
            - fieldPath: .backup
              message: backup is only for stacked etcd; remove it, and back up etcd where it runs, for example with spec.backup of its EtcdCluster
              rule: "!has(self.backup) || (has(self.backup.disabled) && self.backup.disabled) || !has(self.etcd) || (!has(self.etcd.external) && !has(self.etcd.clusterRef))"
            - message: agent.port cannot be changed while the preset enables agents, because they stay at the old one; restore it
              rule: "!(has(self.preset) && (has(self.agent) && has(self.agent.enabled) ? self.agent.enabled : has(self.preset)) && (has(oldSelf.agent) && has(oldSelf.agent.enabled) ? oldSelf.agent.enabled : has(oldSelf.preset))) || (has(self.agent) && has(self.agent.port) ? self.agent.port : 10270) == (has(oldSelf.agent) && has(oldSelf.agent.port) ? oldSelf.agent.port : 10270)"
            - fieldPath: .rollout.strategy
              message: rollout.strategy InPlace needs an agent on each machine; set agent.enabled, too
              rule: "!(has(self.rollout) && has(self.rollout.strategy)) || self.rollout.strategy != 'InPlace' || (has(self.agent) && has(self.agent.enabled) ? self.agent.enabled : has(self.preset))"
          status:
            default:
              observedGeneration: -1
            description: Observed state of the control plane.
            properties:
              addons:
                description: One row per addon.
                items:
                  description: What has become of an addon.
                  properties:
                    etcdClusterID:
                      description: ID of the etcd cluster that it was applied to. After a restore, it is applied again.
                      maxLength: 16
                      type: string
                    hash:
                      description: "Hash of the content that was last applied whole, or of the settings of a built-in addon. Absent: none was."
                      maxLength: 64
                      type: string
                    message:
                      description: Why the present content is not applied.
                      maxLength: 4096
                      type: string
                    name:
                      description: Name of the addon.
                      maxLength: 63
                      type: string
                    objects:
                      description: Number of objects in that content.
                      format: int32
                      type: integer
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              apiServerVersion:
                description: "Version that all API servers run already, while `version` waits for kubelets that have yet to get their settings of it.\nAn earlier minor version is refused from then on."
                maxLength: 32
                type: string
              backup:
                description: What the store of the backups holds.
                properties:
                  available:
                    description: The newest backups, which an EtcdRestore can name. The newest comes first.
                    items:
                      description: A complete backup.
                      properties:
                        cause:
                          description: Why it was taken.
                          enum:
                          - Schedule
                          - Request
                          - Upgrade
                          - Restore
                          type: string
                        name:
                          description: Its name.
                          maxLength: 64
                          type: string
                        revision:
                          description: It has everything up to this revision of etcd.
                          format: int64
                          type: integer
                        time:
                          description: When it was taken, RFC 3339.
                          format: date-time
                          maxLength: 40
                          type: string
                      required:
                      - cause
                      - name
                      - revision
                      - time
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  beforeUpgrade:
                    description: The minor version for whose upgrade a backup has been taken, such as `v1.37`, while that upgrade is under way.
                    maxLength: 64
                    type: string
                  bytes:
                    description: Its size in the store.
                    format: int64
                    type: integer
                  count:
                    description: Number of backups.
                    format: int32
                    type: integer
                  failure:
                    description: Why the last attempt to read the store, or to take a backup, has failed.
                    maxLength: 4096
                    type: string
                  last:
                    description: Name of the newest complete backup.
                    maxLength: 64
                    type: string
                  lastTime:
                    description: When it was taken, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  missingOn:
                    description: "With `machines`: which of them lack the newest backup, and why."
                    maxLength: 4096
                    type: string
                  needsSeed:
                    description: True if only an identity in the seed opens the newest backup. Set `recipients` to survive the loss of the seed.
                    type: boolean
                  next:
                    description: When the next one is due, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  request:
                    description: The value of the annotation `seedbed.dev/backup-requested` for which a backup was last attempted.
                    maxLength: 64
                    type: string
                  retentionFailure:
                    description: Why old backups were not deleted after the last one.
                    maxLength: 4096
                    type: string
                  revision:
                    description: It has everything up to this revision of etcd.
                    format: int64
                    type: integer
                type: object
              certificates:
                description: Certificates.
                properties:
                  adopted:
                    description: "CAs and keys that existed before the ControlPlane and are in use. Whoever created them controls this cluster:\ncompare the fingerprints with those of your own CAs."
                    items:
                      description: A Secret that existed before its owner and is in use.
                      properties:
                        fingerprint:
                          description: "`sha256:` and the hash of its certificate, or of its public key for service accounts, hexadecimal. Absent for\nencryption keys, which have no public part."
                          maxLength: 128
                          type: string
                        secretName:
                          description: Name of the Secret.
                          maxLength: 253
                          type: string
                      required:
                      - secretName
                      type: object
                    maxItems: 5
                    type: array
                    x-kubernetes-list-map-keys:
                    - secretName
                    x-kubernetes-list-type: map
                  earliestExpiry:
                    description: When the first certificate expires, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  earliestExpiryOf:
                    description: Which certificate that is.
                    maxLength: 253
                    type: string
                  rotation:
                    description: The rotation or extension that is requested or under way.
                    properties:
                      hash:
                        description: "Set while it waits for a person: the value of the annotation `seedbed.dev/approve` that retires the old keys."
                        maxLength: 64
                        type: string
                      keys:
                        description: The keys that it is about.
                        items:
                          description: A key that can be rotated.
                          enum:
                          - ClusterCA
                          - EtcdCA
                          - FrontProxyCA
                          - AgentCA
                          - ServiceAccount
                          - Encryption
                          type: string
                        maxItems: 6
                        type: array
                        x-kubernetes-list-type: atomic
                      message:
                        description: What it waits for.
                        maxLength: 4096
                        type: string
                      phase:
                        description: How far it has come.
                        enum:
                        - Refused
                        - Pending
                        - Trusting
                        - Switching
                        - Retiring
                        - Extending
                        type: string
                    required:
                    - keys
                    - message
                    - phase
                    type: object
                type: object
              components:
                description: kube-proxy, the DaemonSets of the network plugin, CoreDNS, the built-in addons, and an operator that runs in this cluster.
                items:
                  description: A DaemonSet or Deployment that the whole cluster depends on.
                  properties:
                    desired:
                      description: How many it should have.
                      format: int32
                      type: integer
                    name:
                      description: Its name.
                      maxLength: 253
                      type: string
                    namespace:
                      description: Its namespace.
                      maxLength: 253
                      type: string
                    onlyNode:
                      description: The Node that has all of CoreDNS's pods, although another one could take some.
                      maxLength: 253
                      type: string
                    ready:
                      description: How many of its pods are ready.
                      format: int32
                      type: integer
                  required:
                  - desired
                  - name
                  - namespace
                  - ready
                  type: object
                maxItems: 10
                type: array
                x-kubernetes-list-type: atomic
              conditions:
                description: Conditions by type.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Human-readable details.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: Generation of the spec that the condition is based on.
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      description: Machine-readable reason, in CamelCase.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: Status of the condition.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: Type of the condition.
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoint:
                description: URL of the API.
                maxLength: 512
                type: string
              endpointChange:
                description: What a change of the endpoint waits for, or who still uses the previous one.
                maxLength: 1024
                type: string
              etcdCluster:
                description: Name of the EtcdCluster.
                maxLength: 253
                type: string
              etcdClusterID:
                description: ID of the etcd cluster that has got kubeadm's objects. They are applied again after a restore.
                maxLength: 16
                type: string
              etcdMembers:
                description: "Healthy voters and members, for the printer column: `3/3`."
                maxLength: 16
                type: string
              failingPods:
                description: Static pods of the control plane and pods of the `components` that crash or cannot start, one for each component.
                items:
                  description: A pod of the workload cluster that crashes or cannot start.
                  properties:
                    crashingContainer:
                      description: "The container that keeps crashing. Absent: it does not start at all."
                      maxLength: 253
                      type: string
                    message:
                      description: What is wrong.
                      maxLength: 1024
                      type: string
                    name:
                      description: Its name.
                      maxLength: 253
                      type: string
                    namespace:
                      description: Its namespace.
                      maxLength: 253
                      type: string
                    node:
                      description: Name of its Node.
                      maxLength: 253
                      type: string
                  required:
                  - message
                  - name
                  - namespace
                  - node
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              failingWebhook:
                description: The webhook that makes `WritesAccepted` false.
                properties:
                  configuration:
                    description: The object that lists it, as `KIND/NAME`.
                    maxLength: 320
                    type: string
                  name:
                    description: Its name.
                    maxLength: 253
                    type: string
                  podsIn:
                    description: "Set if it only blocks pods: a namespace in which it does."
                    maxLength: 63
                    type: string
                required:
                - name
                type: object
              findings:
                description: Causes only, the worst first. They include those of its etcd and of its NodePools.
                items:
                  description: A cause, with its evidence and what to do about it.
                  properties:
                    advice:
                      description: What to do.
                      maxLength: 1024
                      type: string
                    command:
                      description: A line for a shell that goes with the advice.
                      maxLength: 4096
                      type: string
                    evidence:
                      description: What shows it. Machines may have written some of this.
                      items:
                        maxLength: 1024
                        type: string
                      maxItems: 6
                      type: array
                      x-kubernetes-list-type: atomic
                    machine:
                      description: Name of the machine, if it is about one.
                      maxLength: 253
                      type: string
                    message:
                      description: The cause in a few words.
                      maxLength: 1024
                      type: string
                    reason:
                      description: The cause in one word, such as `KubeletDown`. Later versions add others.
                      maxLength: 64
                      type: string
                    severity:
                      description: How urgent it is.
                      enum:
                      - Critical
                      - Warning
                      - Progressing
                      - Healthy
                      type: string
                    since:
                      description: When the operator first found it, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                  required:
                  - message
                  - reason
                  - severity
                  - since
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              health:
                description: The severity of the worst finding.
                enum:
                - Critical
                - Warning
                - Progressing
                - Healthy
                - null
                type: string
              images:
                description: Every image that the cluster needs, with its tag.
                items:
                  maxLength: 512
                  minLength: 1
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              kept:
                description: The copy of keys and membership record that outlives this object.
                properties:
                  message:
                    description: Why the copy cannot be written, which Secrets have lost a key that it has, or why another copy is not used.
                    maxLength: 4096
                    type: string
                  secretName:
                    description: Name of its Secret, which stays until you delete it.
                    maxLength: 253
                    type: string
                  takenBack:
                    description: When this object took the running cluster of an earlier one back from that Secret, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                type: object
              kubeconfigs:
                description: The state of each entry of `spec.kubeconfigs`.
                items:
                  description: The state of an entry of `spec.kubeconfigs`.
                  properties:
                    expires:
                      description: When its certificate expires, RFC 3339. It is renewed before that.
                      format: date-time
                      maxLength: 40
                      type: string
                    message:
                      description: Why the Secret cannot be filled.
                      maxLength: 1024
                      type: string
                    secret:
                      description: Its Secret, as `namespace/name`.
                      maxLength: 317
                      type: string
                  required:
                  - secret
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              machines:
                description: One row per machine.
                items:
                  description: A machine of a control plane, or of an EtcdCluster on machines of its own.
                  properties:
                    agent:
                      description: The agent on the machine, once it has answered.
                      properties:
                        lastSeen:
                          description: When the agent last answered, RFC 3339. Absent while it answers.
                          format: date-time
                          maxLength: 40
                          type: string
                        version:
                          description: Version of the agent.
                          maxLength: 64
                          type: string
                      required:
                      - version
                      type: object
                    apiServerReady:
                      description: Its API server answers `/readyz` on the machine's own address.
                      type: boolean
                    certificatesExpire:
                      description: Earliest expiry of the serving certificates of the machine's API server and etcd member, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                    cordoned:
                      description: Somebody else than Seedbed has cordoned its Node, so nothing repairs the machine over SSH.
                      type: boolean
                    diskPressure:
                      description: True while its Node has the taint of a full disk.
                      type: boolean
                    drift:
                      description: Files that were edited on the machine since it booted, or added to its static pod manifests. Only with an agent.
                      items:
                        maxLength: 512
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                    etcdMemberID:
                      description: ID of its etcd member, hexadecimal.
                      maxLength: 16
                      type: string
                    kubeletDown:
                      description: True while its kubelet does not answer, although the machine does.
                      type: boolean
                    kubeletVersion:
                      description: Version of its kubelet.
                      maxLength: 64
                      type: string
                    message:
                      description: What is wrong, or what Seedbed waits for.
                      maxLength: 32768
                      type: string
                    name:
                      description: Name of the machine.
                      maxLength: 63
                      type: string
                    nodeReady:
                      description: Its Node is Ready.
                      type: boolean
                    revision:
                      description: "Revision of the machine config: a hash of what the machine should be."
                      maxLength: 128
                      type: string
                    runningRevision:
                      description: "Revision that the machine runs. Absent: not known."
                      maxLength: 128
                      type: string
                    secretName:
                      description: Name of its machine-config Secret.
                      maxLength: 253
                      type: string
                    servedCertificates:
                      description: Expiry of each serving certificate of the machine.
                      items:
                        description: A serving certificate of a machine.
                        properties:
                          expires:
                            description: When it expires, RFC 3339.
                            format: date-time
                            maxLength: 40
                            type: string
                          name:
                            description: "Who serves it: `kube-apiserver`, `etcd`, `etcd-peer`, `kubelet` or `seedbed-agent`, and `kube-controller-manager` or\n`kube-scheduler` if they listen on the machine's address."
                            maxLength: 32
                            type: string
                        required:
                        - expires
                        - name
                        type: object
                      maxItems: 8
                      type: array
                      x-kubernetes-list-map-keys:
                      - name
                      x-kubernetes-list-type: map
                    spare:
                      description: "It is a spare: nothing runs on it."
                      type: boolean
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              nodeFaults:
                description: What makes `PodsWorking` false.
                items:
                  description: What the pod check has found.
                  properties:
                    cannotReach:
                      description: Nodes whose pods do not answer this Node's.
                      items:
                        maxLength: 253
                        type: string
                      maxItems: 3
                      type: array
                      x-kubernetes-list-type: atomic
                    cause:
                      description: What the kubelet says of the pod that does not start.
                      maxLength: 1024
                      type: string
                    forwardingOff:
                      description: The kernel setting for forwarding packets, if it is off.
                      maxLength: 64
                      type: string
                    leg:
                      description: What fails.
                      enum:
                      - Start
                      - Pods
                      - Service
                      - Name
                      - NewService
                      - NewName
                      type: string
                    node:
                      description: "Name of the Node. Absent: all Nodes have this fault."
                      maxLength: 253
                      type: string
                    notReachedFrom:
                      description: Nodes whose pods get no answer from this Node's.
                      items:
                        maxLength: 253
                        type: string
                      maxItems: 3
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                  - leg
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              observedGeneration:
                description: Generation of the spec that this status is about; -1 until the operator has written one.
                format: int64
                type: integer
              operatorLease:
                description: Lease of the operator that writes this status, as `namespace/name`. While nobody renews it, the status is stale.
                maxLength: 320
                type: string
              outOfService:
                description: Machines that are unreachable, are leaving, or have left lately.
                items:
                  description: A machine that is unreachable, is leaving, or has left.
                  properties:
                    address:
                      description: IP address of the machine.
                      maxLength: 45
                      type: string
                    agentPort:
                      description: Port of its agent, if it has one.
                      format: int32
                      type: integer
                    answered:
                      description: It has answered since it was told to leave, so that request does not declare it gone.
                      type: boolean
                    blocked:
                      description: Its drain has outlasted its timeout, and cannot end without you.
                      type: boolean
                    member:
                      description: The etcd member whose removal waits for the drain.
                      maxLength: 128
                      type: string
                    message:
                      description: What it waits for.
                      maxLength: 1024
                      type: string
                    name:
                      description: Name of the machine and its Node.
                      maxLength: 253
                      type: string
                    nodeUID:
                      description: UID of its Node.
                      maxLength: 64
                      type: string
                    pods:
                      description: Pods that cannot move while it is unreachable, those of StatefulSets first.
                      items:
                        maxLength: 320
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    pool:
                      description: The deleted NodePool that it belonged to.
                      maxLength: 63
                      type: string
                    since:
                      description: When it reached that stage, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                    stage:
                      description: "How far it is: Unreachable, Waiting, Draining, Drained, Stopping, Stopped, Deleting, Deleted or Left."
                      enum:
                      - Unreachable
                      - Waiting
                      - Draining
                      - Drained
                      - Stopping
                      - Stopped
                      - Deleting
                      - Deleted
                      - Left
                      type: string
                  required:
                  - name
                  - since
                  - stage
                  type: object
                maxItems: 512
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              published:
                description: Versions in the machine configs. An upgrade to a later minor version goes through those before it.
                properties:
                  endpoint:
                    description: The endpoint that clients get. It follows `spec.endpoint` once that is proven to lead to this cluster.
                    properties:
                      host:
                        description: IP address or DNS name.
                        maxLength: 253
                        type: string
                      nodeLocal:
                        description: As in the spec.
                        type: object
                      port:
                        description: Port.
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      retired:
                        description: No machine uses it any more, so its virtual IP and its forwarders have stopped.
                        type: boolean
                      virtualIP:
                        description: As in the spec.
                        properties:
                          address:
                            description: "A free address in the machines' network. Default: `endpoint.host`; required if that is a name."
                            maxLength: 45
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                              rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                          interface:
                            description: "Network interface that gets it. Default: the one that has the machine's `address`."
                            maxLength: 15
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "interface must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                              rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                        type: object
                    required:
                    - host
                    - port
                    type: object
                  etcdImageTag:
                    description: Tag of etcd's image, where `spec.etcd` has none.
                    maxLength: 128
                    type: string
                  keys:
                    additionalProperties:
                      format: int32
                      type: integer
                    description: How many steps of rotations each key has made on all machines of the control plane. Workers follow these.
                    maxProperties: 16
                    type: object
                  previousEndpoint:
                    description: The one before. API servers keep its host in their certificates.
                    properties:
                      host:
                        description: IP address or DNS name.
                        maxLength: 253
                        type: string
                      nodeLocal:
                        description: As in the spec.
                        type: object
                      port:
                        description: Port.
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      retired:
                        description: No machine uses it any more, so its virtual IP and its forwarders have stopped.
                        type: boolean
                      virtualIP:
                        description: As in the spec.
                        properties:
                          address:
                            description: "A free address in the machines' network. Default: `endpoint.host`; required if that is a name."
                            maxLength: 45
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                              rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                          interface:
                            description: "Network interface that gets it. Default: the one that has the machine's `address`."
                            maxLength: 15
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "interface must be a label value: letters, digits, '-', '_' and '.', beginning and ending with a letter or digit"
                              rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                        type: object
                    required:
                    - host
                    - port
                    type: object
                  version:
                    description: Version of Kubernetes.
                    maxLength: 32
                    type: string
                required:
                - version
                type: object
              reachedEndpoint:
                description: "The endpoint at which the seed itself has last reached the cluster, as `host:port`. Absent: it may have no route there."
                maxLength: 512
                type: string
              readyMachines:
                description: "Ready and desired machines, for the printer column: `2/3`."
                maxLength: 16
                type: string
              readyReplicas:
                description: Machines whose API server answers and whose Node is Ready.
                format: int32
                type: integer
              replicas:
                description: Machines that serve or will serve, without spares.
                format: int32
                type: integer
              resolved:
                additionalProperties:
                  maxLength: 1024
                  type: string
                description: Defaults that were applied, by field path.
                maxProperties: 128
                type: object
              rollout:
                description: Progress of the rollout to running machines. Absent with strategy OnBoot.
                properties:
                  machine:
                    description: The machine that is being changed. It is finished before another one begins.
                    maxLength: 63
                    type: string
                  message:
                    description: What the rollout waits for, and what to do about it.
                    maxLength: 4096
                    type: string
                  phase:
                    description: "What the rollout does now: Idle, AwaitingApproval, AwaitingWindow, Rolling, Held or Failed."
                    enum:
                    - Idle
                    - AwaitingApproval
                    - AwaitingWindow
                    - Rolling
                    - Held
                    - Failed
                    type: string
                  plan:
                    description: The pending changes. Absent while every machine is up to date.
                    properties:
                      class:
                        description: "Highest impact on a machine, from low to high: Kubelet, StaticPods, Etcd, AllPods, or Machine if it is\nreimaged. Absent: nothing restarts, or not known yet."
                        enum:
                        - Kubelet
                        - StaticPods
                        - Etcd
                        - AllPods
                        - Machine
                        - null
                        type: string
                      failure:
                        description: Why that machine has not taken its change.
                        maxLength: 1024
                        type: string
                      from:
                        description: Lowest version that ran when the plan was made.
                        maxLength: 32
                        type: string
                      hash:
                        description: Changes with every machine and revision in the plan.
                        maxLength: 16
                        type: string
                      machines:
                        description: Machines that were outdated when the plan was made, in their order. One that was reimaged since is left out.
                        items:
                          description: A machine of a plan.
                          properties:
                            edits:
                              description: Hashes of the local edits on the machine that the plan overwrites.
                              items:
                                maxLength: 16
                                minLength: 1
                                type: string
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: atomic
                            name:
                              description: Name of the machine.
                              maxLength: 63
                              type: string
                            revision:
                              description: Revision of what the plan brings it.
                              maxLength: 128
                              type: string
                            steps:
                              description: What its agent does, in this order. Only with strategy InPlace.
                              items:
                                maxLength: 1024
                                minLength: 1
                                type: string
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - name
                          - revision
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      releases:
                        description: "What is left of an upgrade to a later minor version: all machines run the first of these before one of them gets the\nnext."
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      strategy:
                        description: How the machines are changed.
                        enum:
                        - OnBoot
                        - InPlace
                        - Reprovision
                        - null
                        type: string
                      takenBack:
                        description: "A machine whose change was reverted: a user cancelled its release, or its agent rolled it back. No other machine is\ntouched before the plan is approved again."
                        maxLength: 63
                        type: string
                      to:
                        description: Version of the spec.
                        maxLength: 32
                        type: string
                      withoutSpare:
                        description: "No machine is free to take the place of one that is reimaged: losing another one meanwhile stops etcd."
                        type: boolean
                    required:
                    - hash
                    - machines
                    type: object
                  settledGeneration:
                    description: Generation of the spec when every machine was last up to date.
                    format: int64
                    type: integer
                  since:
                    description: When machine or step last changed, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  step:
                    description: "What happens to that machine: Pull, Restart, Drain or Kubelet, or else Release, GiveUp or Replace."
                    enum:
                    - Pull
                    - Restart
                    - Drain
                    - Kubelet
                    - Release
                    - GiveUp
                    - Replace
                    - null
                    type: string
                required:
                - phase
                type: object
              selector:
                description: Label selector of the machine-config Secrets, for the scale subresource.
                maxLength: 1024
                type: string
              selfHosted:
                description: The operator runs in the cluster of this control plane.
                type: boolean
              turn:
                description: Set while the next Node has to wait for another object, or for `rollout.waitFor`.
                properties:
                  holder:
                    description: "The object whose turn it is, as `Kind/name`. Absent: `rollout.waitFor` holds the Node."
                    maxLength: 320
                    type: string
                  message:
                    description: What it waits for.
                    maxLength: 1024
                    type: string
                  since:
                    description: When the wait began, RFC 3339. The annotation `seedbed.dev/skip-wait` with this value skips `rollout.waitFor` once.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - message
                - since
                type: object
              unenforcedNetworkPolicies:
                description: True if the cluster has NetworkPolicies, and the pod check has got past its own.
                type: boolean
              unenforcingNodes:
                description: Nodes on which it has.
                items:
                  maxLength: 253
                  type: string
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              version:
                description: "Version that all machines run: their API servers, not their kubelets. While an upgrade is under way, some run a later\none."
                maxLength: 32
                type: string
              virtualIP:
                description: "Who has `endpoint.virtualIP`. Absent: nobody, or it is unknown."
                properties:
                  machine:
                    description: The machine that holds it.
                    maxLength: 63
                    type: string
                  since:
                    description: Since when, by that machine's clock, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - machine
                type: object
              wave:
                description: Since when it has been healthy with its settings, and what it waits for with `rollout.follows`.
                properties:
                  healthySince:
                    description: Since when it and its NodePools have been up to date and healthy, RFC 3339. Followers count their soak from here.
                    format: date-time
                    maxLength: 40
                    type: string
                  healthyWith:
                    description: Hash of the settings that it has run since then.
                    maxLength: 16
                    type: string
                  leader:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: A hash of each of the leader's settings at that time.
                    maxProperties: 4096
                    type: object
                  newFilesReleased:
                    description: The files of another Seedbed are released, and need no approval of their own.
                    type: boolean
                  previous:
                    description: Hash of the settings that were released before. A return to them does not wait.
                    maxLength: 16
                    type: string
                  released:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: The settings that may reach machines, most of them as hashes.
                    maxProperties: 4096
                    type: object
                  waiting:
                    description: "With `rollout.follows`: the change that waits for the leader."
                    properties:
                      blocked:
                        description: The leader does not exist, or follows this ControlPlane in turn.
                        type: boolean
                      changes:
                        description: The settings that have changed.
                        items:
                          maxLength: 320
                          type: string
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      hash:
                        description: The annotation `seedbed.dev/approve` with this value ends the wait.
                        maxLength: 16
                        type: string
                      message:
                        description: What it waits for.
                        maxLength: 1024
                        type: string
                      since:
                        description: When the operator first saw the change, RFC 3339.
                        format: date-time
                        maxLength: 40
                        type: string
                      until:
                        description: When the wait ends if the leader stays healthy, RFC 3339. Absent until the leader runs the change.
                        format: date-time
                        maxLength: 40
                        type: string
                    required:
                    - changes
                    - hash
                    - message
                    - since
                    type: object
                type: object
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must have at most 63 characters, because it stands in labels; choose a shorter name
          rule: self.metadata.name.size() <= 63
        - message: "spec.clusterName cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
          rule: "has(self.spec) && has(self.spec.clusterName) ? (has(oldSelf.spec) && has(oldSelf.spec.clusterName) ? self.spec.clusterName == oldSelf.spec.clusterName : self.spec.clusterName == self.metadata.name) : !(has(oldSelf.spec) && has(oldSelf.spec.clusterName)) || oldSelf.spec.clusterName == self.metadata.name"
        - message: spec.version cannot go back to a minor release that no machine runs any more; restore the old version, or choose another patch release of its minor
          rule: "!self.spec.version.matches('^v1\\\\.[0-9]{1,3}\\\\.[0-9]{1,3}$') || !oldSelf.spec.version.matches('^v1\\\\.[0-9]{1,3}\\\\.[0-9]{1,3}$') || int(self.spec.version.split('.')[1]) >= int(oldSelf.spec.version.split('.')[1]) || (has(oldSelf.status) && has(oldSelf.status.version) && oldSelf.status.version.matches('^v1\\\\.[0-9]{1,3}\\\\.[0-9]{1,3}$') && int(self.spec.version.split('.')[1]) >= int(oldSelf.status.version.split('.')[1]))"
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
