# The fields of Seedbed's kinds that name other objects. Kustomize changes them with a prefix, or a generator's hash.
nameReference:
- kind: ControlPlane
  fieldSpecs:
  - {kind: NodePool, path: spec/controlPlaneRef/name}
  - {kind: EtcdRestore, path: spec/clusterRef/name}
- kind: EtcdCluster
  fieldSpecs:
  - {kind: ControlPlane, path: spec/etcd/clusterRef/name}
- kind: Secret
  version: v1
  fieldSpecs:
  - {group: seedbed.dev, path: spec/machineConfig/files/contentFrom/secretKeyRef/name}
  - {group: seedbed.dev, path: spec/addons/contentFrom/secretKeyRef/name}
  - {group: seedbed.dev, path: spec/backup/s3/credentialsSecretName}
  - {group: seedbed.dev, path: spec/etcd/external/secretName}
  - {group: seedbed.dev, path: spec/source/backup/identitySecretName}
  - {group: seedbed.dev, path: spec/source/survivors/identitySecretName}
- kind: ConfigMap
  version: v1
  fieldSpecs:
  - {group: seedbed.dev, path: spec/machineConfig/files/contentFrom/configMapKeyRef/name}
  - {group: seedbed.dev, path: spec/addons/contentFrom/configMapKeyRef/name}
