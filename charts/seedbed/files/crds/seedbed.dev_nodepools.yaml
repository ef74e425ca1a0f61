# Generated from src/crd by `UPDATE=1 cargo test --test offline crds`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nodepools.seedbed.dev
spec:
  group: seedbed.dev
  names:
    categories:
    - seedbed
    kind: NodePool
    plural: nodepools
    shortNames:
    - np
    singular: nodepool
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.controlPlaneRef.name
      name: Control Plane
      type: string
    - jsonPath: .status.replicas
      name: Desired
      type: integer
    - jsonPath: .status.joinedReplicas
      name: Joined
      type: integer
    - jsonPath: .status.readyReplicas
      name: Nodes Ready
      type: integer
    - jsonPath: .status.health
      name: Health
      type: string
    - jsonPath: .status.findings[0].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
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
        description: "Workers of one ControlPlane: listed machines, or any number of machines from one Secret."
        properties:
          spec:
            description: "Workers of one ControlPlane: listed machines, or any number of machines from one Secret."
            properties:
              agent:
                description: "Listed pool: the agent on each machine. The ControlPlane needs agents, too."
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
              controlPlaneRef:
                description: The ControlPlane to join. Immutable.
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
                x-kubernetes-validations:
                - message: controlPlaneRef cannot be changed once the object exists; restore the old value, or add an object with another name. Deleting this one drains its Nodes
                  rule: self == oldSelf
              drain:
                description: How to drain the Node of a machine that leaves the pool, and all Nodes when the pool is deleted.
                properties:
                  timeout:
                    description: How long a drain may take before `rollout.onDrainTimeout` applies, a Go duration. Default 10m.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: timeout must be a duration of 1s to 24h in hours, minutes and seconds such as 24h, 15m or 1h30m
                      rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('1s') && duration(self) <= duration('24h')
                type: object
              ignoreChecks:
                description: "Checks of arguments, settings and patches that only warn. A refusal names its check, unless that guards quorum,\nidentity or other tenants. Those of the ControlPlane apply, too. Default none."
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
              labels:
                additionalProperties:
                  maxLength: 63
                  type: string
                description: Labels of the Nodes.
                maxProperties: 64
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
                description: "Listed pool: the machines. The list may be empty."
                items:
                  description: A worker of a listed pool.
                  properties:
                    address:
                      description: "IP address of the Node. The kubelet's serving certificate then names no other, except those of this machine's argument\n`node-ip`. Default: the kubelet chooses."
                      maxLength: 45
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: address must be an IP address at which others reach the machine, not an unspecified, loopback, multicast or link-local one; write it as 192.168.10.11
                        rule: isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()
                    criSocket:
                      description: Socket of the container runtime. Default `unix:///run/containerd/containerd.sock`.
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: criSocket must be a socket such as unix:///run/containerd/containerd.sock
                        rule: self.matches('^unix://(/[^/]+)+$')
                    failureDomain:
                      description: Rack, zone or host group, which the Node gets as label `topology.kubernetes.io/zone`.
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
                      description: Arguments of this machine's kubelet.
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
                      description: Labels of the Node, in addition to those of the pool.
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
                    patches:
                      description: Patches of this machine, applied after those of the pool.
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
                      description: "`resolvConf` of the kubelet."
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
                      description: "Taints of the Node. Absent: those of the pool; `[]`: none."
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
                  - name
                  type: object
                maxItems: 512
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              maxNodes:
                description: "Open pool: how many Nodes it may have."
                format: int32
                maximum: 5000.0
                minimum: 1.0
                type: integer
              patches:
                description: Patches with target kubeletconfiguration.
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
                - message: "patches: target must be kubeletconfiguration; remove the others"
                  rule: self.all(p, p.target in ['kubeletconfiguration'])
              paused:
                description: Pause reconciliation of this object. Everything that exists stays. Default false.
                type: boolean
              replicas:
                description: "Listed pool: how many of the machines are used. Default all."
                format: int32
                maximum: 512.0
                minimum: 0.0
                type: integer
              rollout:
                description: How changes reach workers that run.
                properties:
                  approval:
                    description: "Manual: no worker is changed or released before you approve the plan with the annotation `seedbed.dev/approve`. Default\nAutomatic."
                    enum:
                    - Automatic
                    - Manual
                    - null
                    type: string
                  drain:
                    description: "InPlace: when to drain a Node before its kubelet restarts. Never: do not drain it. Minor: before another minor version.\nAlways: also before new settings and patch versions. Workers that are reimaged are always drained. Default Minor."
                    enum:
                    - Never
                    - Minor
                    - Always
                    - null
                    type: string
                  driftPolicy:
                    description: "How to handle files that were edited on a worker. Report: they stay, `status.machines` names them, and rollouts\nInPlace leave out a worker with another file for its kubelet. Overwrite: with strategy InPlace, Seedbed's files come back\nlike any other change, each at most once a day. Default Report."
                    enum:
                    - Report
                    - Overwrite
                    - null
                    type: string
                  maxUnavailable:
                    description: How many workers may be out of service at the same time, while they are changed or leave the pool. Default 1.
                    format: int32
                    maximum: 512.0
                    minimum: 1.0
                    type: integer
                  onDrainTimeout:
                    description: "What a drain does when a PodDisruptionBudget outlasts its timeout. Delete: the pods are deleted anyway. Wait: they stay,\nand the object is `Stalled` until the budget lets them go. Default Wait."
                    enum:
                    - Delete
                    - Wait
                    - null
                    type: string
                  reboot:
                    description: "InPlace: reboot workers, as many at a time as `maxUnavailable` allows, after a drain. Default: never."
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
                    description: "OnBoot: a worker changes when it boots from its Secret again. InPlace: kubelets restart with new files, and in another\nversion where `kubelet.source` is set, for which each worker needs an agent. Reprovision: Seedbed drains and releases\nworkers that run an older version or machine config, to be reimaged. The last two only for listed pools. Default\nOnBoot."
                    enum:
                    - OnBoot
                    - InPlace
                    - Reprovision
                    - null
                    type: string
                  waitFor:
                    description: "What has to hold in the workload cluster before the next Node is drained or rebooted. Default: the ControlPlane's; `[]`:\nnothing."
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
                    description: "Maintenance windows: a change to a worker starts only in an open window, and may end after it. Default: always."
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
              serverTLSBootstrap:
                description: "Kubelet serving certificates signed by the cluster CA. Default false; true if the ControlPlane has profile\nHardened, whose API servers trust no others."
                type: boolean
              taints:
                description: Taints of the Nodes.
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
              token:
                description: Bootstrap tokens.
                properties:
                  ttl:
                    description: Lifetime of a token, a Go duration of 1m to 24h. Default 15m.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: ttl must be a duration of 1m to 24h in hours, minutes and seconds such as 24h, 15m or 1h30m
                      rule: self.matches('^([0-9]{1,6}h)?([0-9]{1,8}m)?([0-9]{1,9}s)?$') && duration(self) >= duration('1m') && duration(self) <= duration('24h')
                type: object
              version:
                description: "Kubernetes version of the kubelets. Default: the control plane's."
                maxLength: 32
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: version must be an exact release of v1.34.x, v1.35.x, v1.36.x, v1.37.x, v1.38.x such as v1.37.1
                  rule: self.matches('^v1\\.(34|35|36|37|38)\\.(0|[1-9][0-9]{0,2})$')
            required:
            - controlPlaneRef
            type: object
            x-kubernetes-validations:
            - message: machines (a listed pool) or maxNodes (an open pool) must be given, and not both; keep one. An empty list is written []
              rule: has(self.machines) != has(self.maxNodes)
            - fieldPath: .replicas
              message: replicas must not exceed the number of machines, and an open pool has none; add machines, lower or remove replicas
              rule: "!has(self.replicas) || (has(self.machines) && self.replicas <= self.machines.size())"
            - fieldPath: .agent
              message: "agent needs machines that Seedbed knows: list them in machines, or remove agent from an open pool"
              rule: "!has(self.agent) || !has(self.agent.enabled) || !self.agent.enabled || has(self.machines)"
            - fieldPath: .rollout.strategy
              message: rollout.strategy InPlace needs an agent on each machine; set agent.enabled, too
              rule: "!has(self.rollout) || !has(self.rollout.strategy) || self.rollout.strategy != 'InPlace' || (has(self.agent) && has(self.agent.enabled) && self.agent.enabled)"
          status:
            default:
              observedGeneration: -1
            description: Observed state of the pool.
            properties:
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
              draining:
                description: Nodes that are being drained.
                items:
                  description: A Node that is being drained.
                  properties:
                    name:
                      description: Name of the Node.
                      maxLength: 253
                      type: string
                    since:
                      description: When its drain began, RFC 3339.
                      format: date-time
                      maxLength: 40
                      type: string
                  required:
                  - name
                  - since
                  type: object
                maxItems: 512
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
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
              following:
                description: Set once the endpoint or the keys of its cluster have changed.
                properties:
                  hash:
                    description: Stands for the endpoint and the keys that this is about.
                    maxLength: 64
                    type: string
                  message:
                    description: "The first worker that lacks them, and why. Absent: all have them."
                    maxLength: 1024
                    type: string
                required:
                - hash
                type: object
              health:
                description: The severity of the worst finding.
                enum:
                - Critical
                - Warning
                - Progressing
                - Healthy
                - null
                type: string
              joinedReplicas:
                description: Machines whose Node exists.
                format: int32
                type: integer
              machines:
                description: "Listed pool: one row per machine."
                items:
                  description: A worker of a listed pool.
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
                    joined:
                      description: Its Node exists.
                      type: boolean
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
                    nodeDeleted:
                      description: True while its Node is gone, although its kubelet still runs.
                      type: boolean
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
                    tokenExpiry:
                      description: When its token expires, RFC 3339; absent once it has joined.
                      format: date-time
                      maxLength: 40
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 512
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                description: Generation of the spec that this status is about; -1 until the operator has written one.
                format: int64
                type: integer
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
              readyReplicas:
                description: Machines whose Node is Ready.
                format: int32
                type: integer
              replicas:
                description: Machines the pool should have.
                format: int32
                type: integer
              rollout:
                description: Progress of the rollout to running workers. Absent with strategy OnBoot.
                properties:
                  machines:
                    description: Workers that are being changed in place. `status.machines` says which ones are being reimaged.
                    items:
                      description: A worker that is being changed.
                      properties:
                        edits:
                          description: "`edits` of the plan when it was begun."
                          items:
                            maxLength: 16
                            minLength: 1
                            type: string
                          maxItems: 16
                          type: array
                          x-kubernetes-list-type: atomic
                        message:
                          description: What it waits for.
                          maxLength: 1024
                          type: string
                        name:
                          description: Name of the machine.
                          maxLength: 63
                          type: string
                        since:
                          description: When that began, RFC 3339.
                          format: date-time
                          maxLength: 40
                          type: string
                        step:
                          description: "What happens to it: Drain, Kubelet, Settle or Uncordon."
                          enum:
                          - Drain
                          - Kubelet
                          - Settle
                          - Uncordon
                          type: string
                        target:
                          description: Changes with what it gets.
                          maxLength: 16
                          type: string
                      required:
                      - name
                      - since
                      - step
                      - target
                      type: object
                    maxItems: 512
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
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
                    description: The pending changes. Absent while every worker is up to date.
                    properties:
                      class:
                        description: "Highest impact on a worker: Kubelet, AllPods if the kubelet gets another minor version, for which the worker is\ndrained, or Machine if it is reimaged. Absent: not known yet."
                        enum:
                        - Kubelet
                        - StaticPods
                        - Etcd
                        - AllPods
                        - Machine
                        - null
                        type: string
                      failure:
                        description: "Why it failed. Absent: its release was cancelled."
                        maxLength: 1024
                        type: string
                      from:
                        description: "Oldest version of a kubelet that gets another one, when the plan was made. Absent: none does."
                        maxLength: 32
                        type: string
                      hash:
                        description: Changes with every other plan, and when the change fails on a worker.
                        maxLength: 16
                        type: string
                      machines:
                        description: Workers with pending changes, in the order in which they are changed.
                        items:
                          description: A worker that has yet to get something.
                          properties:
                            edits:
                              description: Hashes of the local edits on the worker that the plan overwrites.
                              items:
                                maxLength: 16
                                minLength: 1
                                type: string
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: atomic
                            message:
                              description: Why it is left out.
                              maxLength: 1024
                              type: string
                            name:
                              description: Name of the machine.
                              maxLength: 63
                              type: string
                            steps:
                              description: What is done for it, in this order.
                              items:
                                maxLength: 1024
                                minLength: 1
                                type: string
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - name
                          type: object
                        maxItems: 512
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      reimaging:
                        description: Workers that are being reimaged, from the request for their release until they have joined again.
                        items:
                          maxLength: 63
                          type: string
                        maxItems: 512
                        type: array
                        x-kubernetes-list-type: atomic
                      source:
                        description: Changes with the spec of the pool or of its ControlPlane, and with what they refer to.
                        maxLength: 16
                        type: string
                      takenBack:
                        description: A worker whose change failed. No other worker changes until the plan is approved, or the spec changes.
                        maxLength: 63
                        type: string
                      to:
                        description: Version that the kubelets get.
                        maxLength: 32
                        type: string
                    required:
                    - hash
                    - source
                    type: object
                required:
                - phase
                type: object
              secretName:
                description: "Open pool: name of the machine-config Secret."
                maxLength: 253
                type: string
              selector:
                description: Label selector of the machine-config Secrets, for the scale subresource.
                maxLength: 1024
                type: string
              tokenExpiry:
                description: "Open pool: when the token in it expires, RFC 3339."
                format: date-time
                maxLength: 40
                type: string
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
              upToDateReplicas:
                description: Machines that run the version and revision of the spec.
                format: int32
                type: integer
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
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
