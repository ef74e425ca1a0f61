# Generated from src/crd by `UPDATE=1 cargo test --test offline crds`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdclusters.seedbed.dev
spec:
  group: seedbed.dev
  names:
    categories:
    - seedbed
    kind: EtcdCluster
    plural: etcdclusters
    shortNames:
    - etcdc
    singular: etcdcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.version
      name: Version
      type: string
    - description: Healthy voters and the size of the spec.
      jsonPath: .status.healthyMembers
      name: Members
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
    - jsonPath: .status.clusterID
      name: Cluster ID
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
        description: One etcd cluster. A ControlPlane with stacked etcd creates and owns one, and Seedbed reverts changes to it. An EtcdCluster that you create runs on its own machines, and ControlPlanes can use it.
        properties:
          spec:
            description: "One etcd cluster.\n\nA ControlPlane with stacked etcd creates and owns one, and Seedbed reverts changes to it. An EtcdCluster\nthat you create runs on its own machines, and ControlPlanes can use it."
            properties:
              agent:
                description: The agent that reports and updates the files of the machines.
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
              backup:
                description: "Backups, with the keys that make them usable. Default with agents: hourly, on the machines."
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
                description: Certificates and keys.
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
              dataDir:
                description: Data directory on the machine. Default `/var/lib/etcd`. Immutable.
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: dataDir must be an absolute path below '/' without '..' and '//', for example /srv/dataDir
                  rule: self.matches('^(/[^/]+)+/?$') && !self.matches('/\\.\\.?(/|$)')
              extraArgs:
                description: Arguments of etcd.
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
                description: Environment variables of etcd.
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
                description: Repository of the image. Default `registry.k8s.io`.
                maxLength: 255
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: imageRepository must be a registry and path without scheme, tag and trailing '/', such as registry.example.net:5000/kubernetes
                  rule: self.matches('^[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*(:[0-9]{1,5})?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$')
              imageTag:
                description: Tag of the image. Default `<version>-0`.
                maxLength: 200
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "imageTag must be a tag such as 3.7.5-0: at most 128 letters, digits, '_', '.' and '-', and optionally @sha256: and a digest"
                  rule: self.matches('^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}(@sha256:[0-9a-f]{64})?$')
              kubelet:
                description: Kubelets of the machines.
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
                description: The inventory. Machines beyond `size` are spares.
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
                - message: address must be IPv4 for all machines, or IPv6 for all
                  rule: self.all(m, !isIP(m.address) || !isIP(self[0].address) || ip(m.address).family() == ip(self[0].address).family())
              nodeLoss:
                description: When and how to remove a lost member.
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
              patches:
                description: Patches with target etcd or kubeletconfiguration.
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
                x-kubernetes-validations:
                - message: "patches: target must be etcd or kubeletconfiguration; remove the others"
                  rule: self.all(p, p.target in ['etcd', 'kubeletconfiguration'])
              paused:
                description: Pause reconciliation of this object. Everything that exists stays. Default false.
                type: boolean
              peerCertSANs:
                description: Additional subject alternative names of the peer certificates.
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
              serverCertSANs:
                description: Additional subject alternative names of the server certificates.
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
              size:
                description: "Number of voters: 1, 3, 5 or 7."
                format: int32
                maximum: 7.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: "size must be 1, 3, 5 or 7: an even number of etcd members survives no more failures than one member less"
                  rule: self in [1, 3, 5, 7]
              version:
                description: etcd version such as `3.7.5`; the image tag follows from it.
                maxLength: 32
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: version must be an exact etcd release of 3.6 or later such as 3.7.5
                  rule: self.matches('^3\\.[5-9]\\.(0|[1-9][0-9]{0,2})$')
            required:
            - machines
            - size
            - version
            type: object
            x-kubernetes-validations:
            - fieldPath: .size
              message: size must not exceed the number of machines; add machines or lower size
              rule: self.size <= self.machines.size()
            - message: "dataDir cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.dataDir) ? (has(oldSelf.dataDir) ? self.dataDir == oldSelf.dataDir : self.dataDir == '/var/lib/etcd') : !(has(oldSelf.dataDir)) || oldSelf.dataDir == '/var/lib/etcd'"
            - message: "certificates.keyAlgorithm cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.certificates) && has(self.certificates.keyAlgorithm) ? (has(oldSelf.certificates) && has(oldSelf.certificates.keyAlgorithm) ? self.certificates.keyAlgorithm == oldSelf.certificates.keyAlgorithm : self.certificates.keyAlgorithm == 'ECDSA-P256') : !(has(oldSelf.certificates) && has(oldSelf.certificates.keyAlgorithm)) || oldSelf.certificates.keyAlgorithm == 'ECDSA-P256'"
            - message: "certificates.directory cannot be changed once the object exists; restore the old value. Only a new, empty cluster can differ: give it another name and other machines"
              rule: "has(self.certificates) && has(self.certificates.directory) ? (has(oldSelf.certificates) && has(oldSelf.certificates.directory) ? self.certificates.directory == oldSelf.certificates.directory : self.certificates.directory == '/etc/kubernetes/pki') : !(has(oldSelf.certificates) && has(oldSelf.certificates.directory)) || oldSelf.certificates.directory == '/etc/kubernetes/pki'"
            - fieldPath: .rollout.strategy
              message: rollout.strategy InPlace needs an agent on each machine; set agent.enabled, too
              rule: "!has(self.rollout) || !has(self.rollout.strategy) || self.rollout.strategy != 'InPlace' || (has(self.agent) && has(self.agent.enabled) && self.agent.enabled)"
            - fieldPath: .rollout.strategy
              message: rollout.strategy Reprovision needs 3 members and at most 1 spare, 5 and at most 3, or 7 and at most 5, because running API servers know only the addresses that they started with; change size or machines, or choose another strategy
              rule: "!has(self.rollout) || !has(self.rollout.strategy) || self.rollout.strategy != 'Reprovision' || self.machines.size() <= 2 * self.size - 2"
          status:
            default:
              observedGeneration: -1
            description: Observed state of the etcd cluster.
            properties:
              adopted:
                description: "For a cluster on its own machines: a CA that existed before the EtcdCluster and is in use. Whoever\ncreated it controls this cluster: compare the fingerprint with that of your own CA."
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
                maxItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - secretName
                x-kubernetes-list-type: map
              awaitedDrain:
                description: The machine whose member is removed next, as soon as its ControlPlane has drained it.
                properties:
                  machine:
                    description: Name of the machine.
                    maxLength: 63
                    type: string
                  requested:
                    description: Whether this machine was told to leave. Otherwise there are too many voters, and Seedbed chose it.
                    type: boolean
                required:
                - machine
                - requested
                type: object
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
              clusterID:
                description: etcd's cluster ID, hexadecimal. Set once a member has answered.
                maxLength: 16
                type: string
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
              decisions:
                description: The last 20 decisions, newest last.
                items:
                  description: A decision, with the facts behind it.
                  properties:
                    because:
                      description: The facts behind it.
                      maxLength: 32768
                      type: string
                    heldBy:
                      description: The rule that holds the step back.
                      maxLength: 256
                      type: string
                    step:
                      description: The step.
                      maxLength: 256
                      type: string
                    time:
                      description: When, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                  required:
                  - because
                  - step
                  - time
                  type: object
                maxItems: 20
                type: array
                x-kubernetes-list-type: atomic
              findings:
                description: Causes only, the worst first.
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
              healthyMembers:
                description: "Healthy voters and the size of the spec, for the printer column: `2/3`."
                maxLength: 16
                type: string
              kept:
                description: The copy of keys and membership record that outlives this object, if it has machines of its own.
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
              ledger:
                description: Decisions of the operator that must never get lost. Written before the operator acts.
                properties:
                  founding:
                    description: How the cluster was bootstrapped.
                    properties:
                      members:
                        description: The initial members.
                        items:
                          description: A founding member, as in `--initial-cluster`.
                          properties:
                            name:
                              description: Name of the member.
                              maxLength: 128
                              type: string
                            peerURL:
                              description: Its peer URL.
                              maxLength: 512
                              type: string
                          required:
                          - name
                          - peerURL
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      token:
                        description: "`--initial-cluster-token`, unique to this bootstrap. Not a credential."
                        maxLength: 128
                        type: string
                    required:
                    - members
                    - token
                    type: object
                  joins:
                    description: Machines whose new members did not start, with the number of attempts.
                    items:
                      description: A machine whose new members did not start.
                      properties:
                        attempts:
                          description: Number of members that did not start on it.
                          format: int32
                          type: integer
                        machine:
                          description: Name of the machine.
                          maxLength: 63
                          type: string
                        rejoins:
                          description: "Seedbed removed its last member as unreachable or corrupt. So the machine is not about to be reimaged, and its\nagent may start the next member beside the old data."
                          type: boolean
                      required:
                      - attempts
                      - machine
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - machine
                    x-kubernetes-list-type: map
                  keyspaces:
                    description: Keyspaces of the ControlPlanes that use this cluster or used it before.
                    items:
                      description: The keys of one ControlPlane in an etcd cluster that it shares with others.
                      properties:
                        confirmedTooEarly:
                          description: "The annotation `seedbed.dev/delete-keyspace` named it while its ControlPlane still used it, which has\nno effect. Remove the annotation, and set it again once the ControlPlane is gone."
                          type: boolean
                        controlPlane:
                          description: Name of the ControlPlane.
                          maxLength: 253
                          type: string
                        phase:
                          description: "Active: the ControlPlane uses this cluster. Orphaned: the ControlPlane is gone, but its keys and user\nstill exist. Removing: Seedbed is deleting them, as confirmed with `seedbed.dev/delete-keyspace`."
                          enum:
                          - Active
                          - Orphaned
                          - Removing
                          type: string
                        prefix:
                          description: "`--etcd-prefix` of its API servers. It never changes. `/registry` for a ControlPlane that is older\nthan keyspaces."
                          maxLength: 64
                          type: string
                        ready:
                          description: Its user and role exist, and etcd requires authentication.
                          type: boolean
                        takenBackBy:
                          description: UID of a later ControlPlane that has taken the running cluster back, and uses these keys.
                          maxLength: 36
                          type: string
                        uid:
                          description: UID of the ControlPlane. A new ControlPlane with the same name has another UID.
                          maxLength: 36
                          type: string
                        user:
                          description: etcd's user and role, and the common name of its API servers' client certificates.
                          maxLength: 64
                          type: string
                      required:
                      - controlPlane
                      - phase
                      - prefix
                      - ready
                      - uid
                      - user
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - uid
                    x-kubernetes-list-type: map
                  lastGeneration:
                    description: Generation of the newest member that is not an initial member. Names are never reused.
                    format: int64
                    type: integer
                  lastReplacement:
                    description: When Seedbed last removed a lost voter by itself, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  reimaged:
                    description: The same as earlier versions of Seedbed recorded it. It stays until the annotation changes.
                    properties:
                      generation:
                        description: Generation of the newest member at that time. The announcement does not apply to newer ones.
                        format: int64
                        type: integer
                      value:
                        description: Value of the annotation `seedbed.dev/reimaged`.
                        maxLength: 1024
                        type: string
                    required:
                    - generation
                    - value
                    type: object
                  reimagedMachines:
                    description: "Machines that were announced as reinstalled. A row stays while the annotation `seedbed.dev/reimaged`\nnames the machine."
                    items:
                      description: "The announcement that a machine was reinstalled. It applies to the member that the machine had at that\ntime."
                      properties:
                        generation:
                          description: Generation of the newest member at that time. The announcement does not apply to newer ones.
                          format: int64
                          type: integer
                        machine:
                          description: Name of the machine.
                          maxLength: 63
                          type: string
                      required:
                      - generation
                      - machine
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - machine
                    x-kubernetes-list-type: map
                  slots:
                    description: The etcd member of a machine.
                    items:
                      description: The etcd member of a machine.
                      properties:
                        generation:
                          description: 0 for initial members. Later members are numbered in the order in which they joined the cluster.
                          format: int64
                          type: integer
                        machine:
                          description: Name of the machine.
                          maxLength: 63
                          type: string
                        memberID:
                          description: Member ID, hexadecimal. Set once it is known.
                          maxLength: 16
                          type: string
                        name:
                          description: Name of the member. An initial member has the name of its machine.
                          maxLength: 128
                          type: string
                        peerURL:
                          description: Its peer URL. For initial members, see `founding`.
                          maxLength: 512
                          type: string
                        promoted:
                          description: It was added as a learner and is a voter now. Initial members are always voters.
                          type: boolean
                        started:
                          description: This member has answered at least once.
                          type: boolean
                      required:
                      - generation
                      - machine
                      - started
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - machine
                    x-kubernetes-list-type: map
                  tombstones:
                    description: IDs of removed members, hexadecimal. They must never start again.
                    items:
                      maxLength: 16
                      minLength: 1
                      type: string
                    maxItems: 1024
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              lostRevision:
                description: "Revision of the store before an older disk or snapshot was restored. Seedbed changes no member\nuntil the annotation `seedbed.dev/accept-rollback` has this value."
                format: int64
                type: integer
              machines:
                description: "For a cluster on its own machines: one row per machine that has a member. Without agents, it only says what the machine\nhas joined with, and when the certificates expire that the member serves."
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
              members:
                description: One row per member.
                items:
                  description: A member, as it describes itself.
                  properties:
                    alarms:
                      description: "Alarms of this member: NOSPACE, CORRUPT."
                      items:
                        maxLength: 1024
                        minLength: 1
                        type: string
                      maxItems: 8
                      type: array
                      x-kubernetes-list-type: atomic
                    dbSizeBytes:
                      description: Size of the database file, in bytes.
                      format: int64
                      type: integer
                    healthy:
                      description: Healthy, by its own answers.
                      type: boolean
                    id:
                      description: Member ID, hexadecimal.
                      maxLength: 16
                      type: string
                    lagEntries:
                      description: Entries behind the leader.
                      format: int64
                      type: integer
                    lastProbeTime:
                      description: When these figures were read, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                    leader:
                      description: It says that it is the leader.
                      type: boolean
                    machine:
                      description: Name of the machine.
                      maxLength: 63
                      type: string
                    message:
                      description: What is wrong, or what Seedbed waits for.
                      maxLength: 32768
                      type: string
                    name:
                      description: Name of the member.
                      maxLength: 128
                      type: string
                    quotaUsedPercent:
                      description: How much of its quota the database file takes, in steps of 5 percent. Only set from 80 percent.
                      format: int32
                      type: integer
                    raftAppliedIndex:
                      description: Applied Raft index.
                      format: int64
                      type: integer
                    raftIndex:
                      description: Committed Raft index.
                      format: int64
                      type: integer
                    raftTerm:
                      description: Raft term.
                      format: int64
                      type: integer
                    role:
                      description: "Role in Raft. Voter: counts for quorum. Learner: receives the log and does not count.\nUnstarted: listed, never started."
                      enum:
                      - Voter
                      - Learner
                      - Unstarted
                      - null
                      type: string
                    silentFor:
                      description: "How long it has been unreachable while an operator was watching. A Go duration, in steps of a fifth of\n`nodeLoss.timeout`."
                      maxLength: 32
                      type: string
                    silentSince:
                      description: When it stopped answering, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                    version:
                      description: Version of the server.
                      maxLength: 64
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                description: Generation of the spec that this status is about; -1 until the operator has written one.
                format: int64
                type: integer
              operatorLease:
                description: "Lease of the operator that writes this status, as `namespace/name`. While nobody renews it, the status is stale.\nOnly without a ControlPlane as its owner."
                maxLength: 320
                type: string
              pendingOperation:
                description: The change of membership in progress.
                properties:
                  attempts:
                    description: Number of attempts so far. A restart lock has none.
                    format: int32
                    type: integer
                  automatic:
                    description: Seedbed removes a lost voter by itself, and nobody asked for it.
                    type: boolean
                  generation:
                    description: Generation of the member to add.
                    format: int64
                    type: integer
                  kind:
                    description: "Kind of the operation: AddLearner, Promote, Remove or MoveLeader; or Window, a restart lock: the machine may\nrestart and no member changes."
                    maxLength: 64
                    type: string
                  machine:
                    description: The machine to change.
                    maxLength: 63
                    type: string
                  memberID:
                    description: The member to change, hexadecimal.
                    maxLength: 16
                    type: string
                  message:
                    description: Why the last attempt failed.
                    maxLength: 4096
                    type: string
                  name:
                    description: Name of the member to add.
                    maxLength: 128
                    type: string
                  peerURL:
                    description: Peer URL of the member to add.
                    maxLength: 512
                    type: string
                  reason:
                    description: Why.
                    maxLength: 4096
                    type: string
                  startedAt:
                    description: When it was recorded, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                  target:
                    description: The next leader, hexadecimal.
                    maxLength: 16
                    type: string
                required:
                - kind
                - startedAt
                type: object
              readyReplicas:
                description: Healthy voters.
                format: int32
                type: integer
              replicas:
                description: Voters.
                format: int32
                type: integer
              revision:
                description: Revision of etcd's store when this status was written.
                format: int64
                type: integer
              rollout:
                description: Progress of the rollout to its own machines. Absent with strategy OnBoot.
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
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must have at most 63 characters, because it stands in labels; choose a shorter name
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.size
        statusReplicasPath: .status.replicas
      status: {}
