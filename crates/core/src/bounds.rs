//! Every bound on data from outside: the seed's objects, ConfigMaps and Secrets, patches, responses of workload API servers,
//! nodes and etcd members, and requests to the health port and to agents.
//!
//! Pure. One row per bound. The code that enforces a bound reads [`Bound::limit`], so the table cannot disagree with it. A new
//! source of data gets its rows here, and a trial of each in `tests.rs`, which does not compile without one.

use std::time::Duration;

/// What a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Bytes.
    Bytes,
    /// Unicode code points, not bytes.
    Characters,
    /// A number of things, such as list entries, connections or requests.
    Items,
    /// Levels of nesting.
    Depth,
    /// Milliseconds.
    Milliseconds,
}

impl Unit {
    /// The unit as `docs/bounds.md` shows it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Characters => "characters",
            Self::Items => "items",
            Self::Depth => "levels",
            Self::Milliseconds => "ms",
        }
    }
}

macro_rules! bounds {
    ($($(#[$meta:meta])* $name:ident = $limit:literal $unit:ident, $source:literal, $beyond:literal;)*) => {
        /// A bound on something from outside.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Bound {
            $(#[doc = $source] $(#[$meta])* $name,)*
        }

        impl Bound {
            /// Every bound, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The largest accepted value.
            pub const fn limit(self) -> usize {
                match self { $(Self::$name => $limit,)* }
            }

            /// The limit as a duration, for bounds in milliseconds.
            pub const fn time(self) -> Duration {
                Duration::from_millis(self.limit() as u64)
            }

            /// What the limit counts.
            pub const fn unit(self) -> Unit {
                match self { $(Self::$name => Unit::$unit,)* }
            }

            /// Where the data comes from, and which part of it is bounded.
            pub const fn source(self) -> &'static str {
                match self { $(Self::$name => $source,)* }
            }

            /// What happens to data beyond the limit.
            pub const fn beyond(self) -> &'static str {
                match self { $(Self::$name => $beyond,)* }
            }

            /// The name of the bound.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }
        }
    };
}

bounds! {
    // Objects of the seed and what they refer to.
    ObjectBytes = 262_144 Bytes, "a ControlPlane, EtcdCluster or NodePool without its managed fields and its status",
        "not read; `Stalled` with reason `InvalidObject` says so";
    StatusBytes = 1_048_576 Bytes, "the status of such an object", "not read; `Stalled` with reason `InvalidObject` says so";
    ObjectsBytes = 12_582_912 Bytes, "all objects of one kind in one namespace, together",
        "objects beyond the limit are not read; `Stalled` with reason `InvalidObject` says so";
    ReconcileMilliseconds = 60_000 Milliseconds, "one reconcile of an object, whatever it waits for",
        "ended; the object is reconciled again after a pause";

    AnnouncementBytes = 4_096 Bytes, "annotation `seedbed.dev/reimaged`",
        "ignored; `MembershipSettled` says so";
    LedgerBytes = 524_288 Bytes, "the ConfigMap with the membership record", "not read; `FoundingHalted` says so";
    LabelledSecrets = 2_048 Items, "Secrets with the label of one object, whoever owns them",
        "the object is not reconciled until there are fewer; the log says so";
    SeedAnswersBytes = 16_777_216 Bytes,
        "answers of the seed's API server that the operator reads for one namespace at the same time, except watches; less \
         while others read, too",
        "not read completely; the call fails, and is made again later";
    IndexedBytes = 8_388_608 Bytes,
        "what one watch remembers of the Secrets in one namespace that belong to Seedbed's objects",
        "not remembered; the Secrets are listed instead, and rollouts of ControlPlanes wait; the log says so";
    SecretsBytes = 12_582_912 Bytes, "a list of Secrets, or of their metadata, from the seed's API server",
        "not read completely; the list is read in smaller pages";
    SecretsValues = 262_144 Items, "JSON values in such a list",
        "not read completely; the list is read in smaller pages";
    HeldBytes = 25_165_824 Bytes,
        "Secrets, referenced content and machine configs that reconciles of one namespace keep at the same time; less while \
         others keep some, too",
        "the reconcile ends and is tried again later; the log says so";
    ReferencedBytes = 2_097_152 Bytes, "content of all ConfigMaps and Secrets that one object uses, each key once",
        "content beyond the limit is not read; `Stalled` names the field";
    Certificates = 16 Items, "certificates under one key of a Secret, of a CA or signed by one whose key is elsewhere",
        "rejected with an explanation";
    CertificatesBytes = 65_536 Bytes, "such certificates together, PEM",
        "not read; rejected with an explanation";
    EncryptionKeys = 16 Items, "keys in the Secret `<control plane>-encryption`",
        "rejected with an explanation";
    MaintenanceWindows = 16 Items, "entries of `spec.rollout.windows`", "rejected with an explanation";
    MachineFilesBytes = 2_097_152 Bytes, "the user's files on one machine, repeated content included",
        "rejected with an explanation before anything is copied";

    // Machines as JSON.
    MachineSpecBytes = 4_194_304 Bytes, "a machine as JSON, as `seedbed render` has written it",
        "not read; rejected with an explanation";
    MachineSpecFiles = 256 Items, "files of a machine as JSON",
        "rejected with an explanation";

    // Rendering and patches.
    YamlDepth = 32 Depth, "YAML of a patch, a stored kubeconfig, a kubeadm configuration or a manifest", "rejected with an explanation";
    YamlNodes = 10_000 Items, "nodes of a YAML document", "rejected with an explanation";
    YamlAliases = 64 Items, "aliases of a YAML document", "rejected with an explanation";
    YamlReplayedNodes = 512 Items, "nodes that the aliases of a YAML document expand to",
        "rejected with an explanation";
    YamlDocuments = 64 Items, "documents of one patch or kubeadm configuration", "rejected with an explanation";
    PatchBytes = 65_536 Bytes, "one patch as JSON, with its aliases expanded", "rejected with an explanation";
    PatchDepth = 24 Depth, "one patch", "rejected with an explanation";
    PatchOperations = 256 Items, "operations of all JSON patches of one target on one machine", "rejected with an explanation";
    PatchDocuments = 128 Items, "patches of one target on one machine, each document counted",
        "rejected with an explanation; nothing is published";
    PatchedObjectBytes = 65_536 Bytes, "a static pod, Deployment or DaemonSet with its patches applied",
        "rejected with an explanation; nothing is published";
    KubeletConfigurationBytes = 65_536 Bytes, "a KubeletConfiguration with its patches applied",
        "rejected with an explanation; nothing is published";
    PatchResultsBytes = 524_288 Bytes, "results of all patches of one target on one machine, added up",
        "rejected with an explanation; nothing is published";
    PoolUserDataBytes = 8_388_608 Bytes, "user data of all machines of a node pool",
        "rejected with an explanation; nothing is published";
    FreeFormDepth = 24 Depth, "`spec.kubelet.config` and `spec.kubeProxy.config`", "rejected with an explanation";
    FreeFormValues = 2_048 Items, "values in `spec.kubelet.config`, or in `spec.kubeProxy.config`",
        "rejected with an explanation";

    // Workload API servers and nodes.
    UntrustedMessage = 1_024 Characters, "message of a node, a workload API server or an etcd member",
        "truncated, with an ellipsis at its end";

    AnswerBytes = 8_388_608 Bytes, "an answer of a workload API server, or the metrics of an etcd member",
        "not read completely; the call fails";
    AnswersBytes = 25_165_824 Bytes,
        "answers of workload API servers and metrics of etcd members that are read for one namespace at the same time; less \
         while others read, too",
        "not read completely; the call fails, and the next reconcile makes it again";
    AnswerValues = 32_768 Items, "JSON values in an answer of a workload API server",
        "not read completely; a list is read in smaller pages, and without an object that is too large alone; any other call fails";
    ErrorAnswerBytes = 65_536 Bytes, "what a workload API server says of its readiness, or an error of it or of an etcd member's metrics endpoint",
        "not read completely; the call fails";
    AnswerMilliseconds = 5_000 Milliseconds, "a call to a workload API server", "the call fails";
    ReadinessMilliseconds = 3_000 Milliseconds, "the question whether a workload API server is ready",
        "it counts as unreachable";
    HandshakeMilliseconds = 3_000 Milliseconds, "a connection that shows when a machine's certificate expires",
        "its expiry is not known";
    ShownCertificateBytes = 16_384 Bytes, "a serving certificate of a machine", "its expiry is not known";
    ObjectName = 253 Bytes, "name of a Node, a CertificateSigningRequest or another object of a workload cluster",
        "the object is ignored";
    KubeletVersion = 64 Characters, "`status.nodeInfo.kubeletVersion` of a Node", "truncated";
    RowMessage = 512 Characters, "message about a machine, a Node or a member in a status", "truncated";
    RequestBytes = 16_384 Bytes, "a CertificateSigningRequest, PEM", "denied as unreadable";
    RequestTextBytes = 4_096 Bytes, "names, user, groups and usages of a CertificateSigningRequest, together", "not answered";
    UndecidedRequests = 512 Items, "CertificateSigningRequests that wait for an answer or a certificate",
        "the others are answered once there are fewer";
    RequestPages = 64 Items, "pages of CertificateSigningRequests in one reconcile",
        "the next reconcile continues from there";
    EventsOfReason = 25 Items, "events that are published at once about one object with one reason",
        "not published; later there is one more every five minutes";
    NodeAddresses = 32 Items, "addresses of a Node", "the others do not count as the Node's";
    AdmittedNodes = 1_024 Items, "approved Nodes of an open pool that do not have its label yet",
        "no other Node is approved while all of them may still register; later the oldest are forgotten";
    Nodes = 5_000 Items, "Nodes of a workload cluster that are listed",
        "the others are ignored; no serving certificate is approved, because another Node may have the address, and no upgrade \
         to a later minor version begins";
    ListBytes = 16_777_216 Bytes, "data kept of the Nodes of one pool",
        "the largest Nodes are neither labelled nor drained; the pool's status says so";
    KeptBytes = 4_194_304 Bytes,
        "data kept of names and labels, pods to evict, bootstrap tokens, control-plane Nodes, or one object that is applied",
        "of names, labels and pods, the largest are left out; any other call fails; the status says so";
    ContinueTokenBytes = 4_096 Bytes, "the token with which a workload API server continues a list",
        "the list ends there";
    NodesByName = 512 Items, "Nodes that are read by name in one reconcile, in addition to a list",
        "the others are read in a later reconcile";
    AwaitedObjects = 20_000 Items, "objects of one entry of `rollout.waitFor`", "the next Node waits; `status.turn` says so";
    PodsOfNode = 1_024 Items, "pods that are evicted from one Node in one reconcile",
        "the others are evicted in a later reconcile";

    // Leftovers of deleted node pools.
    LabelledInWorkload = 10_000 Items, "bootstrap tokens, and Nodes, of all pools of one control plane",
        "the others are removed once there are fewer";

    // Agents on machines.
    ReportMilliseconds = 3_000 Milliseconds, "a question to an agent", "the agent counts as unreachable";
    ReportedFiles = 1_024 Items, "files in an agent's report", "the report is ignored; `AgentsConnected` says so";
    ForeignManifests = 16 Items, "manifests in a machine's directory of static pods that are not from its machine config",
        "the others are not named";
    UsersDeviations = 16 Items, "files of a user on a machine that are not as they should be", "the others are not named";
    ManifestName = 255 Bytes, "name of such a manifest", "ignored: no file has a longer name";
    AgentRelease = 64 Characters, "version of an agent", "truncated";
    WorkerMessage = 160 Characters, "what the agent of a worker says of an error, or of a change under way", "truncated";
    WorkersTextBytes = 131_072 Bytes, "edited files that the status of a NodePool names, and reasons why workers are left out, together",
        "the others are not named";
    KubeletBytes = 134_217_728 Bytes, "a kubelet binary that a machine fetches", "not read completely, and not installed";
    KubeletMilliseconds = 300_000 Milliseconds, "the download of such a binary", "ended; the kubelet stays as it is";
    ReportedHash = 64 Characters, "SHA-256 of a file in an agent's report", "truncated; the agent refuses to replace the file";

    // etcd members.
    MemberAnswerBytes = 65_536 Bytes, "an answer of an etcd member, except a snapshot", "not read completely; the call fails";
    MemberAnswerMilliseconds = 10_000 Milliseconds, "a call to an etcd member", "the call fails";
    SnapshotMilliseconds = 40_000 Milliseconds, "a snapshot of an etcd member", "not verified; tried again later";
    MemberVersion = 64 Characters, "version of an etcd member", "truncated";
    MemberName = 256 Characters, "name of an etcd member", "truncated";
    MemberUrl = 512 Characters, "a peer or client URL of an etcd member", "truncated";
    MemberUrls = 8 Items, "peer or client URLs of an etcd member", "the others are not read";
    MemberError = 256 Characters, "one error or alarm of an etcd member", "truncated";
    MemberErrors = 32 Items, "errors and alarms of an etcd member", "the others are not read";
    ListedMembers = 64 Items, "members that an etcd member lists",
        "the list is ignored, so no member changes";
    Keyspaces = 64 Items, "ControlPlanes that use one EtcdCluster, including deleted ones with keys left",
        "not recorded; the ControlPlane waits, and both objects say why";

    // Stores of backups.
    StoreMilliseconds = 60_000 Milliseconds,
        "a list of backups, the upload of one part of 5 MiB, or any wait for their store", "the backup fails, and is tried again";
    StoreAnswerBytes = 4_194_304 Bytes, "an answer of an S3 server, except a snapshot or the keys and specs in a backup",
        "not read completely; the call fails";
    StoredFiles = 10_000 Items, "files in the directory with the backups of one cluster", "no backup is taken or read";
    BackupMilliseconds = 3_600_000 Milliseconds, "taking or reading one backup", "ended; nothing is left of a new one";
    BackupBytes = 34_359_738_368 Bytes, "the database in a backup", "neither written nor read";
    BackupManifestBytes = 65_536 Bytes, "the manifest of a backup", "the backup does not count";

    // The health port, the port of an agent, files and the command line.
    HttpConnections = 64 Items, "connections to the health port, or to an agent",
        "the oldest one from the address that has most is closed";
    HttpConnectionsPerPeer = 16 Items, "connections to the health port, or to an agent, from one address",
        "the oldest one from that address is closed";
    HttpConnectionMilliseconds = 5_000 Milliseconds, "one connection to the health port, or to an agent",
        "closed";
    HttpHeaders = 32 Items, "headers of a request to the health port, or to an agent", "rejected with status 431";
    HttpHeadBytes = 8_192 Bytes, "request line and headers of a request to the health port, or to an agent",
        "rejected with status 431";
    ScrapesPerSecond = 50 Items, "requests for metrics that the operator answers per second", "they wait for their turn";
    ChangeBytes = 1_048_576 Bytes, "new files that the operator sends to an agent", "rejected with status 413";
    ManifestBytes = 16_777_216 Bytes, "a manifest for `seedbed render` or `seedbed diff`",
        "not read; rejected with an explanation";
    ManifestNodes = 262_144 Items, "nodes of all YAML documents in such a manifest",
        "rejected with an explanation";
    CapsuleBytes = 16_777_216 Bytes,
        "keys, membership record and specs of one cluster, with what they refer to, in a backup or for `seedbed move`",
        "rejected with an explanation";
    KubeadmConfigBytes = 1_048_576 Bytes, "a kubeadm configuration for `seedbed import`",
        "not read; rejected with an explanation";
}

#[cfg(any(test, feature = "fixtures"))]
#[doc(hidden)]
impl Bound {
    /// Asserts that input at the limit is accepted unchanged, and input one above it is not.
    #[track_caller]
    pub fn assert_holds(self, is_accepted: impl Fn(usize) -> bool) {
        let (name, limit) = (self.name(), self.limit());
        assert!(is_accepted(limit), "{name} refuses {limit}");
        assert!(!is_accepted(limit + 1), "{name} accepts more than {limit}");
    }
}
