# Generated from src/crd by `UPDATE=1 cargo test --test offline crds`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdrestores.seedbed.dev
spec:
  group: seedbed.dev
  names:
    categories:
    - seedbed
    kind: EtcdRestore
    plural: etcdrestores
    singular: etcdrestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.plan.source
      name: Source
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One restore of an etcd cluster, from a surviving member or from a backup. Nothing stops until you approve its plan. The spec is immutable.
        properties:
          spec:
            description: One restore of an etcd cluster. Nothing stops until you approve its plan.
            properties:
              clusterRef:
                description: The cluster to restore, in the same namespace.
                properties:
                  kind:
                    description: Kind of the object.
                    enum:
                    - ControlPlane
                    - EtcdCluster
                    type: string
                  name:
                    description: Name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "name must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                required:
                - kind
                - name
                type: object
              lostMachines:
                description: Machines that must not become the first member, even if they answer. Unreachable machines count as lost anyway.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              source:
                description: Where the data comes from. Set exactly one.
                properties:
                  backup:
                    description: One of the cluster's backups.
                    properties:
                      identitySecretName:
                        description: "Secret with an age identity under the key `identity`. If the EtcdRestore owns it, it is deleted at the end. Default: the\nseed's own identity, which opens the backups of a cluster without `backup.recipients`."
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "identitySecretName must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      name:
                        description: A name from `status.backup.available` of the cluster, or `latest`.
                        maxLength: 128
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  survivors:
                    description: "The newest data that has survived: that of a member, or the newest backup if that has more. Only without a quorum."
                    properties:
                      identitySecretName:
                        description: As `backup.identitySecretName`, in case a backup is newer than every member.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "identitySecretName must be the name of an object in the same namespace: lower-case letters, digits, '-' and '.'"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "set either survivors: {} or backup"
                  rule: has(self.survivors) != has(self.backup)
            required:
            - clusterRef
            - source
            type: object
            x-kubernetes-validations:
            - message: spec is immutable; create another EtcdRestore
              rule: self == oldSelf
          status:
            default:
              observedGeneration: -1
            description: Progress of a restore.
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
              observedGeneration:
                description: Generation of the spec that this status is about; -1 until the operator has written one.
                format: int64
                type: integer
              phase:
                description: "Planning, Blocked, AwaitingApproval: nothing has changed. Preparing: approved, and the data is being checked and\nstaged. Replacing: old members stop, and the new one starts. Recovering: it runs, the other machines join it, and\nthe spec is applied again. Completed: the cluster is back."
                enum:
                - Planning
                - Blocked
                - AwaitingApproval
                - Preparing
                - Replacing
                - Recovering
                - Completed
                - null
                type: string
              plan:
                description: What happens once it is approved. It does not change after that.
                properties:
                  expectedLoss:
                    description: Which writes are lost.
                    maxLength: 1024
                    type: string
                  expectedOutage:
                    description: What stops working meanwhile.
                    maxLength: 1024
                    type: string
                  hash:
                    description: The value for the annotation `seedbed.dev/approve`.
                    maxLength: 16
                    type: string
                  machines:
                    description: What happens to each machine.
                    items:
                      description: A machine in the plan of a restore.
                      properties:
                        address:
                          description: Its address.
                          maxLength: 64
                          type: string
                        member:
                          description: Name of its member in the old cluster.
                          maxLength: 128
                          type: string
                        name:
                          description: Name of the machine.
                          maxLength: 63
                          type: string
                        role:
                          description: "Founder: starts the new cluster. NewFounder: does so once you have installed it from its new machine config. Rejoins:\nstops, and joins the new cluster. Off: must be off, and stay off until the restore has completed."
                          enum:
                          - Founder
                          - NewFounder
                          - Rejoins
                          - "Off"
                          type: string
                      required:
                      - address
                      - name
                      - role
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  oldClusterID:
                    description: ID of the cluster that is replaced, hexadecimal.
                    maxLength: 16
                    type: string
                  revision:
                    description: Revision of the store in the source.
                    format: int64
                    type: integer
                  source:
                    description: Name of the backup, or of the surviving machine.
                    maxLength: 128
                    type: string
                  sourceTime:
                    description: When the backup was taken, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - expectedLoss
                - hash
                - machines
                - oldClusterID
                - revision
                - source
                type: object
              recovery:
                description: What the restore still looks after once the new cluster runs.
                properties:
                  kubeletFailure:
                    description: Why the first of them has not.
                    maxLength: 4096
                    type: string
                  notes:
                    description: The entries of `toDo` that Seedbed cannot tell to be done.
                    items:
                      maxLength: 8192
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  oldDataOn:
                    description: Machines that keep the data from before the restore, until the annotation `seedbed.dev/delete-old-data` is `true`.
                    items:
                      maxLength: 63
                      minLength: 1
                      type: string
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  pendingKubelets:
                    description: "Machines whose kubelets have yet to restart. Absent: none has been asked yet."
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 5000
                    type: array
                    x-kubernetes-list-type: atomic
                  since:
                    description: When the new cluster has first answered, RFC 3339.
                    format: date-time
                    maxLength: 40
                    type: string
                required:
                - since
                type: object
              toDo:
                description: What is left for you to do.
                items:
                  maxLength: 8192
                  minLength: 1
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
