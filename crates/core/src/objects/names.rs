//! Labels, keys and URLs that several stages agree on.

use std::collections::BTreeMap;

/// Label with the ControlPlane's name on everything that belongs to it.
pub const LABEL_CONTROL_PLANE: &str = "seedbed.dev/control-plane";
/// Label with the EtcdCluster's name on everything that belongs to one on its own machines.
pub const LABEL_ETCD_CLUSTER: &str = "seedbed.dev/etcd-cluster";
/// Label with the machine's name on what belongs to one machine.
pub const LABEL_MACHINE: &str = "seedbed.dev/machine";
/// Label with the NodePool's name on what belongs to it: Secrets in the seed, Nodes in the workload cluster.
pub const LABEL_NODE_POOL: &str = "seedbed.dev/node-pool";
/// kubeadm's label and taint of control-plane Nodes. No kubelet may set the label.
#[doc(hidden)]
pub const ROLE_CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
/// Label of a Node with the pool that it belongs to. NodeRestriction keeps kubelets from setting labels with this prefix,
/// so that no Node can choose its pool.
pub const NODE_LABEL_POOL: &str = "node-restriction.kubernetes.io/seedbed-node-pool";
/// Label of such a Node with the UID of the pool's ControlPlane, which drains and deletes the Node when its pool is gone.
pub const NODE_LABEL_CONTROL_PLANE: &str = "node-restriction.kubernetes.io/seedbed-control-plane";
/// Label of such a Node with its pool's `drain.timeout`, in seconds.
pub const NODE_LABEL_DRAIN_TIMEOUT: &str = "node-restriction.kubernetes.io/seedbed-drain-timeout";
/// Label of such a Node if its pool's `rollout.onDrainTimeout` is `Delete`.
#[doc(hidden)]
pub const NODE_LABEL_DRAIN_DELETES: &str = "node-restriction.kubernetes.io/seedbed-drain-deletes";
/// Label of such a Node with its pool's `rollout.maxUnavailable`, if that is more than 1.
#[doc(hidden)]
pub const NODE_LABEL_MAX_UNAVAILABLE: &str =
    "node-restriction.kubernetes.io/seedbed-max-unavailable";
/// Label of such a Node with the port of its agent.
#[doc(hidden)]
pub const NODE_LABEL_AGENT_PORT: &str = "node-restriction.kubernetes.io/seedbed-agent-port";
/// Kubernetes' taint of a Node whose machine is off: its pods are deleted and their volumes detached without its kubelet.
#[doc(hidden)]
pub const TAINT_OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// Label of the founders' Nodes, on which the operator of `seedbed up` may run before it has labelled any Node.
#[doc(hidden)]
pub const NODE_LABEL_FOUNDER: &str = "node-restriction.kubernetes.io/founder";
/// Annotation with which the chart's admission policy refuses to delete an object.
#[doc(hidden)]
pub const ANNOTATION_PROTECTED: &str = "seedbed.dev/protected";
/// Label of a Node whose pool is gone, with the time from which it is drained, in seconds since 1970.
pub const NODE_LABEL_DRAIN_FROM: &str = "node-restriction.kubernetes.io/seedbed-drain-from";
/// Label of a Node that Seedbed has cordoned. If somebody else has cordoned a Node, it stays so.
pub const NODE_LABEL_CORDONED: &str = "node-restriction.kubernetes.io/seedbed-cordoned";
/// Prefix of the labels that record which taints of the spec a Node was given. A hash of the taint follows.
pub const NODE_LABEL_TAINT: &str = "node-restriction.kubernetes.io/seedbed-taint-";
/// Prefix of these labels of Nodes, which only Seedbed sets.
pub const OWN_NODE_LABELS: &str = "node-restriction.kubernetes.io/seedbed-";
/// Label on a control-plane Node with a hash of what its machine gets only by booting, and its agent does not see.
pub const LABEL_NODE_BOOT_REVISION: &str = "seedbed.dev/boot-revision";
/// Label of a bootstrap token in the workload cluster with the UID of the ControlPlane.
pub const TOKEN_LABEL_CONTROL_PLANE: &str = "seedbed.dev/control-plane-uid";
/// Label of a bootstrap token in the workload cluster with the UID of the NodePool that it was made for.
pub const TOKEN_LABEL_POOL: &str = "seedbed.dev/node-pool-uid";
/// Label on a Node with the revision of the machine config that it joined with, or got later through its agent.
pub const LABEL_NODE_REVISION: &str = "seedbed.dev/revision";
/// Label on a worker's Node with the version that its pool had when it joined. Its kubelet may have another version.
pub const LABEL_NODE_VERSION: &str = "seedbed.dev/version";
/// Label on a control-plane Node with the generation of the etcd member that it joined with. A reimaged machine gets
/// another member, and may keep its Node.
pub const LABEL_NODE_MEMBER: &str = "seedbed.dev/etcd-member";
/// Label that says what a Secret is: `ca`, `certificates`, `encryption`, `kubeconfig`, `machine-config`, `requests`,
/// `tokens`, `backup-identity` or `kept`.
pub const LABEL_CONTENT: &str = "seedbed.dev/content";
/// Label of the Cluster API contract.
pub const LABEL_CLUSTER_NAME: &str = "cluster.x-k8s.io/cluster-name";
/// Value of [`LABEL_CONTENT`] on machine-config Secrets.
pub const CONTENT_MACHINE_CONFIG: &str = "machine-config";
/// Value of [`LABEL_CONTENT`] on Secrets with certificate requests that somebody else has to sign.
pub const CONTENT_REQUESTS: &str = "requests";
/// Value of [`LABEL_CONTENT`] on the Secret with the spec that was last published.
#[doc(hidden)]
pub const CONTENT_SPEC: &str = "spec";
/// Value of [`LABEL_CONTENT`] on the Secret with the identity that opens backups without recipients.
pub const CONTENT_BACKUP_IDENTITY: &str = "backup-identity";
/// Value of [`LABEL_CONTENT`] on the Secret with the bootstrap tokens of a node pool.
pub const CONTENT_TOKENS: &str = "tokens";
/// Key in the data of that Secret.
pub const TOKENS_KEY: &str = "tokens.json";
/// Annotation with the public half of the bootstrap token that a worker's user data names.
pub const ANNOTATION_TOKEN_ID: &str = "seedbed.dev/token-id";
/// How long a token of a node pool is valid when its spec does not say.
pub const TOKEN_TTL: &str = "15m";
/// Annotation on a Node that is drained before it is deleted: since when, RFC 3339. It is for others, because the kubelet may
/// change it.
pub const ANNOTATION_DRAIN_STARTED: &str = "seedbed.dev/drain-started";
/// Finalizer that earlier releases put on NodePools. The operator removes it once it has labelled their Nodes.
pub const NODE_POOL_FINALIZER: &str = "seedbed.dev/node-pool";
/// Annotation with the revision of a machine config.
pub const ANNOTATION_REVISION: &str = "seedbed.dev/revision";
/// Annotation with the Kubernetes version of a control plane's machine config, which is the version that its kubelet
/// should have.
pub const ANNOTATION_VERSION: &str = "seedbed.dev/version";
/// Annotation with the files of a machine config: a JSON object of path to SHA-256.
pub const ANNOTATION_FILES: &str = "seedbed.dev/files";
/// Annotation on a machine-config Secret: the machine is gone for good. The value is the reason.
pub const ANNOTATION_MACHINE_LOST: &str = "seedbed.dev/machine-lost";
/// Annotation on a machine-config Secret: release the machine, to take it away or reinstall it. The value is
/// the reason.
pub const ANNOTATION_RELEASE_REQUESTED: &str = "seedbed.dev/release-requested";
/// Annotation on a machine-config Secret: the machine is about to restart, and etcd must be able to do without it. The
/// value says why. Another value is another request.
pub const ANNOTATION_WINDOW_REQUESTED: &str = "seedbed.dev/window-requested";
/// How that value begins if a rollout requests the window. The plan follows.
pub const ROLLOUT_WINDOW: &str = "plan ";
/// What follows the plan if the window is for the kubelet.
pub const KUBELET_WINDOW: &str = ", kubelet,";
/// Annotation that the operator sets on a machine-config Secret: since when the machine may be taken away, RFC 3339.
pub const ANNOTATION_RELEASED: &str = "seedbed.dev/released";
/// Annotation on a machine-config Secret: name of the etcd member that its machine starts by this config.
pub const ANNOTATION_MEMBER: &str = "seedbed.dev/member";
/// Annotation on a machine-config Secret: name of the etcd member that has started, and that
/// does not start on an empty disk any more by this config.
pub const ANNOTATION_KEEPS_DATA_OF: &str = "seedbed.dev/keeps-data-of";
/// Annotation on a machine-config Secret of an EtcdCluster: the revision that was published for its machine when that joined.
/// Such a machine becomes no Node, whose label would say it.
pub const ANNOTATION_JOINED_REVISION: &str = "seedbed.dev/joined-revision";
/// Annotation on a ControlPlane or EtcdCluster: names of reinstalled machines, separated by commas.
pub const ANNOTATION_REIMAGED: &str = "seedbed.dev/reimaged";
/// Annotation that the operator sets on an EtcdCluster: the machine whose member a rollout gives up without a
/// replacement, for as long as its release is requested.
pub const ANNOTATION_GIVEN_UP: &str = "seedbed.dev/given-up";
/// Annotation that the operator sets on an EtcdCluster: how long the removal of a working voter waits for the API server on
/// its machine to stop, as a Go duration.
pub const ANNOTATION_REMOVAL_DELAY: &str = "seedbed.dev/removal-delay";
/// Annotation that the operator sets on an EtcdCluster whose machines have Nodes: those that are drained, separated by commas.
#[doc(hidden)]
pub const ANNOTATION_DRAINED: &str = "seedbed.dev/drained";
/// Annotation on a ControlPlane or NodePool with its `status.turn.since`: the next Node does not wait for `rollout.waitFor`.
#[doc(hidden)]
pub const ANNOTATION_SKIP_WAIT: &str = "seedbed.dev/skip-wait";
/// Annotation on an EtcdCluster: the name of the EtcdRestore that is replacing its members. The operator sets and removes it.
pub const ANNOTATION_RESTORING: &str = "seedbed.dev/restoring";
/// Annotation on an EtcdRestore: with `true`, the agents delete the data that it has moved aside.
pub const ANNOTATION_DELETE_OLD_DATA: &str = "seedbed.dev/delete-old-data";
/// Annotation on a ControlPlane: the hash of the rollout's plan that a person has approved.
pub const ANNOTATION_APPROVE: &str = "seedbed.dev/approve";
/// Annotation on a ControlPlane: its machines get new certificates if theirs were issued before this time, RFC 3339.
pub const ANNOTATION_RENEW: &str = "seedbed.dev/renew";
/// Annotation on the Secret of a CA: the hash of its first key, which stays when the key is replaced.
pub const ANNOTATION_IDENTITY: &str = "seedbed.dev/identity";
/// Annotation on a ControlPlane or an EtcdCluster: when `seedbed backup now --output` has last taken a backup of it, RFC 3339.
pub const ANNOTATION_BACKUP_DOWNLOADED: &str = "seedbed.dev/backup-downloaded";
/// Annotation on an EtcdCluster that requests a backup whenever its value changes.
pub const ANNOTATION_BACKUP_REQUESTED: &str = "seedbed.dev/backup-requested";
/// Annotation on an EtcdCluster that has its history compacted and its members defragmented whenever its value changes.
#[doc(hidden)]
pub const ANNOTATION_PURGE_REQUESTED: &str = "seedbed.dev/purge-requested";
/// The last such value for which that is done.
#[doc(hidden)]
pub const ANNOTATION_PURGED: &str = "seedbed.dev/purged";
/// Annotation with which a ControlPlane has its EtcdCluster backed up before this minor release, such as `v1.37`.
pub const ANNOTATION_UPGRADING_TO: &str = "seedbed.dev/upgrading-to";
/// Annotation with a minor release, such as `v1.37`, whose upgrade does not wait for a backup.
pub const ANNOTATION_SKIP_BACKUP: &str = "seedbed.dev/skip-backup";
/// Annotation with a minor release, such as `v1.37`, whose upgrade goes on with a containerd that does not support it.
#[doc(hidden)]
pub const ANNOTATION_SKIP_RUNTIME_CHECK: &str = "seedbed.dev/skip-runtime-check";
/// Annotation with a host and a port: clients move to this endpoint without a proof.
#[doc(hidden)]
pub const ANNOTATION_ACCEPT_ENDPOINT: &str = "seedbed.dev/accept-endpoint";
/// Annotation on a ControlPlane that manages itself: the sum of `status.published.keys` that `keys.age` has.
#[doc(hidden)]
pub const ANNOTATION_KEYS_SAVED: &str = "seedbed.dev/keys-saved";
/// Annotation on an EtcdCluster: gives up this revision of etcd's store, because older disks were restored on purpose.
pub const ANNOTATION_ACCEPT_ROLLBACK: &str = "seedbed.dev/accept-rollback";
/// Annotation on an EtcdCluster: accepts the ID that etcd has since a snapshot was restored on purpose.
pub const ANNOTATION_ACCEPT_CLUSTER: &str = "seedbed.dev/accept-cluster";
/// Annotation on an EtcdCluster: delete the keys of the deleted ControlPlanes with these UIDs, separated by
/// commas.
pub const ANNOTATION_DELETE_KEYSPACE: &str = "seedbed.dev/delete-keyspace";
/// Annotation on a ControlPlane, EtcdCluster or NodePool: another seed manages its cluster, so the operator changes nothing.
/// The value says which one.
pub const ANNOTATION_MOVED_TO: &str = "seedbed.dev/moved-to";
/// Annotation on the same kinds: `seedbed move` has yet to bring all keys, so the operator changes nothing.
pub const ANNOTATION_MOVING: &str = "seedbed.dev/moving";
/// Annotation on a ControlPlane: its cluster has managed itself, with a ControlPlane of the same name in this namespace. The
/// operator gives that one [`ANNOTATION_MOVED_TO`].
pub const ANNOTATION_HOSTED_IN: &str = "seedbed.dev/hosted-in";
/// Annotation on a ControlPlane, EtcdCluster or NodePool: it owns what has its labels and no owner, and was created before this
/// time, RFC 3339.
#[doc(hidden)]
pub const ANNOTATION_RECLAIM: &str = "seedbed.dev/reclaim";
/// Annotation on the same kinds: the failed scripts that the delivery runs once more, separated by commas. A finding names each.
#[doc(hidden)]
pub const ANNOTATION_DELIVER_AGAIN: &str = "seedbed.dev/deliver-again";
/// Annotation on the same kinds: the checks of machines that the delivery ignores, separated by commas.
#[doc(hidden)]
pub const ANNOTATION_IGNORE_PREFLIGHT: &str = "seedbed.dev/ignore-preflight";
/// Key of the ledger ConfigMap.
pub const LEDGER_KEY: &str = "ledger.json";

/// Selector of the machine-config Secrets of a control plane.
pub fn machine_config_selector(control_plane: &str) -> String {
    machine_configs_under(LABEL_CONTROL_PLANE, control_plane)
}

/// Selector of an object's machine-config Secrets. `label` is the key of the label with its name.
pub fn machine_configs_under(label: &str, name: &str) -> String {
    format!("{label}={name},{LABEL_CONTENT}={CONTENT_MACHINE_CONFIG}")
}

/// Selector of the machine-config Secrets of all control planes.
pub fn all_machine_configs() -> String {
    format!("{LABEL_CONTENT}={CONTENT_MACHINE_CONFIG},{LABEL_CONTROL_PLANE}")
}

/// Selector of the machine-config Secrets of a node pool.
pub fn worker_config_selector(pool: &str) -> String {
    format!("{LABEL_NODE_POOL}={pool},{LABEL_CONTENT}={CONTENT_MACHINE_CONFIG}")
}

/// Name of the Secret that a worker boots from. It is formed like those of control-plane machines, so that no machine can
/// have two. `machine` is the pool's name if all its machines share one.
pub fn worker_config(control_plane: &str, machine: &str) -> String {
    format!("{control_plane}-{machine}")
}

/// Name of the Secret with the bootstrap tokens of a node pool.
pub fn pool_tokens(control_plane: &str, pool: &str) -> String {
    format!("{control_plane}-{pool}-tokens")
}

/// Labels of what belongs to a node pool. [`LABEL_CONTROL_PLANE`] is not among them, because every reconcile of the
/// control plane reads everything with that label.
pub fn pool_labels(
    control_plane: &str,
    pool: &str,
    machine: Option<&str>,
    content: &str,
) -> BTreeMap<String, String> {
    owned_labels((LABEL_NODE_POOL, pool), control_plane, machine, content)
}

/// Name of the ConfigMap that mirrors an EtcdCluster's ledger.
pub fn etcd_ledger(cluster: &str) -> String {
    format!("{cluster}-etcd-ledger")
}

/// Name of the Secret with the spec that was last published for an object. The dot keeps it apart from those of machines.
#[doc(hidden)]
pub fn published_spec(kind: &str, name: &str) -> String {
    format!("{name}.{}-spec", kind.to_ascii_lowercase())
}

/// Labels of what belongs to a control plane.
pub fn labels(
    control_plane: &str,
    machine: Option<&str>,
    content: &str,
) -> BTreeMap<String, String> {
    labels_under(LABEL_CONTROL_PLANE, control_plane, machine, content)
}

/// Labels of what belongs to a ControlPlane or an EtcdCluster. `label` is the key of the label with its name.
pub fn labels_under(
    label: &str,
    name: &str,
    machine: Option<&str>,
    content: &str,
) -> BTreeMap<String, String> {
    owned_labels((label, name), name, machine, content)
}

fn owned_labels(
    (label, owner): (&str, &str),
    cluster: &str,
    machine: Option<&str>,
    content: &str,
) -> BTreeMap<String, String> {
    let pairs = [
        (label, Some(owner)),
        (LABEL_CLUSTER_NAME, Some(cluster)),
        (LABEL_MACHINE, machine),
        (LABEL_CONTENT, Some(content)),
    ];
    pairs
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kubelet may give its Node any other label, and would choose its pool, or when it is drained.
    #[test]
    fn labels_that_decide_are_out_of_reach_of_kubelets() {
        for label in [
            NODE_LABEL_POOL,
            NODE_LABEL_CONTROL_PLANE,
            NODE_LABEL_DRAIN_TIMEOUT,
            NODE_LABEL_DRAIN_FROM,
            NODE_LABEL_CORDONED,
            NODE_LABEL_TAINT,
        ] {
            let (prefix, _) = label.split_once('/').unwrap();
            assert_eq!(prefix, "node-restriction.kubernetes.io", "{label}");
            assert!(label.starts_with(OWN_NODE_LABELS), "{label}");
        }
    }
}
