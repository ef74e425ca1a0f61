//! The public paths of format 1 (`tests/formats/commits`) that still exist. This compiles only while they do.
#![allow(unused_imports, reason = "naming them is the test")]

mod cli {
    use seedbed::cli::{Cli, run};
}
mod cli_status {
    use seedbed::cli::status::{Phase, Verdict, View, expected_secrets, headline, render, verdict};
}
mod controllers {
    use seedbed::controllers::{FIELD_MANAGER, run};
}
mod controllers_conditions {
    use seedbed::controllers::conditions::{Conditions, State, first_to_expire, is_true};
}
mod controllers_context {
    use seedbed::controllers::context::Context;
}
mod controllers_control_plane {
    use seedbed::controllers::control_plane::reconcile;
}
mod controllers_control_plane_resolve {
    use seedbed::controllers::control_plane::resolve::{
        ContentKind, ContentRef, Contents, Inputs, Problem, ProblemReason, Resolved,
        choose_serving, content_references, references, resolve,
    };
}
mod controllers_error {
    use seedbed::controllers::error::{Error, ErrorClass};
}
mod controllers_etcd_cluster {
    use seedbed::controllers::etcd_cluster::{
        Mark, MirrorRecord, marked, operation_in_words, owner, reconcile,
    };
}
mod controllers_etcd_cluster_resolve {
    use seedbed::controllers::etcd_cluster::resolve::{references, resolve};
}
mod controllers_fields {
    use seedbed::controllers::fields::{
        CERTIFICATES_PATH, CertificateFields, Checker, ContentKind, ContentRef, Contents,
        MachineConfigFields, Problem, ProblemReason, absolute_path, address, allowed_args,
        allowed_envs, args, certificates, component, content_references, directory, duration,
        env_vars, etcd_members, free_form, image_repository, image_tag, inventory, kubelet,
        label_value, labels, lowercase_sans, machine_config, machine_name, object_name, sans, show,
        split, spread, taints,
    };
}
mod controllers_names {
    use seedbed::controllers::names::{
        ANNOTATION_FILES, ANNOTATION_KEEPS_DATA_OF, ANNOTATION_MACHINE_LOST, ANNOTATION_REIMAGED,
        ANNOTATION_RELEASE_REQUESTED, ANNOTATION_RELEASED, ANNOTATION_REVISION,
        ANNOTATION_TOKEN_ID, CONTENT_MACHINE_CONFIG, CONTENT_TOKENS, LABEL_CLUSTER_NAME,
        LABEL_CONTENT, LABEL_CONTROL_PLANE, LABEL_ETCD_CLUSTER, LABEL_MACHINE, LABEL_NODE_POOL,
        LABEL_NODE_REVISION, LEDGER_KEY, NODE_POOL_FINALIZER, TOKEN_TTL, TOKENS_KEY,
        all_machine_configs, client_url, etcd_ledger, labels, labels_under,
        machine_config_selector, machine_configs_under, peer_url, pool_labels, pool_tokens,
        worker_config, worker_config_selector,
    };
}
mod controllers_node_pool {
    use seedbed::controllers::node_pool::reconcile;
}
mod controllers_node_pool_resolve {
    use seedbed::controllers::node_pool::resolve::{Inputs, is_control_plane, references, resolve};
}
mod crd {
    use seedbed::crd::{
        Announcement, ApiServer, Arg, CaKeysOnNodes, Certificates, CertificatesStatus, Component,
        ContentSource, ControlPlaneSpec, ControlPlaneStatus, CoreDns, Decision, Drain, Endpoint,
        EtcdClusterSpec, EtcdClusterStatus, EtcdSource, ExternalEtcd, FeatureGate, Founding,
        FoundingMember, HostPathMount, HostPathType, Join, KeyAlgorithm, KeySelector, KubeProxy,
        Kubelet, Ledger, LocalObjectReference, Machine, MachineConfig, MachineConfigFormat,
        MachineFileSpec, MachineStatus, MemberRole, MemberStatus, Network, NodeLoss,
        NodeLossAction, NodePoolSpec, NodePoolStatus, Patch, PatchTarget, PatchType,
        PendingOperation, Profile, Slot, Token, Worker, WorkerStatus, all_crds,
    };
}
mod crd_common {
    use seedbed::crd::common::{
        Arg, CaKeysOnNodes, Certificates, Component, HostPathMount, HostPathType, KeyAlgorithm,
        Kubelet, LocalObjectReference, Machine, NodeLoss, NodeLossAction, Patch, PatchTarget,
        PatchType,
    };
}
mod crd_control_plane {
    use seedbed::crd::control_plane::{
        ApiServer, ControlPlaneSpec, CoreDns, Endpoint, EtcdSource, ExternalEtcd, FeatureGate,
        KubeProxy, Network, Profile,
    };
}
mod crd_control_plane_status {
    use seedbed::crd::control_plane_status::{
        CertificatesStatus, ControlPlaneStatus, MachineStatus,
    };
}
mod crd_etcd_cluster {
    use seedbed::crd::etcd_cluster::EtcdClusterSpec;
}
mod crd_etcd_cluster_status {
    use seedbed::crd::etcd_cluster_status::{
        Announcement, Decision, EtcdClusterStatus, Founding, FoundingMember, Join, Ledger,
        MemberRole, MemberStatus, PendingOperation, Slot,
    };
}
mod crd_machine_config {
    use seedbed::crd::machine_config::{
        ContentSource, KeySelector, MachineConfig, MachineConfigFormat, MachineFileSpec,
    };
}
mod crd_node_pool {
    use seedbed::crd::node_pool::{
        Drain, NodePoolSpec, NodePoolStatus, Token, Worker, WorkerStatus,
    };
}
mod domain {
    use seedbed::domain::{
        ApiServer, CaKeyPlacement, Cidr, CidrError, ClientFiles, ClusterId, Component,
        ControlPlane, CoreDns, DurationError, Etcd, EtcdCluster, EtcdCredentials, EtcdIdError,
        EtcdMembers, ExternalEtcd, Founding, HostPort, InitialClusterState, KubeProxy, KubeVersion,
        Kubelet, KubeletPatch, Machine, Member, MemberId, NameError, NodeName, NodePool,
        PatchChange, PatchFault, Profile, UserFile, VersionError, Worker, Workers, dns_subdomain,
        dns_subdomain_or_wildcard, parse_go_duration,
    };
}
mod etcd {
    use seedbed::etcd::{
        Asked, EtcdApi, EtcdClients, EtcdCredentials, EtcdError, EtcdErrorClass, MemberEndpoint,
        SnapshotFault, Verified, Verifier,
    };
}
mod kube_ext_apply {
    use seedbed::kube_ext::apply::{CallError, get, server_side_apply, within};
}
mod kube_ext_delete {
    use seedbed::kube_ext::delete::{Deleted, delete};
}
mod kube_ext_events {
    use seedbed::kube_ext::events::{EventSpec, Events};
}
mod kube_ext_owner {
    use seedbed::kube_ext::owner::{
        controller_of, controller_reference, is_controlled_by, is_of_predecessor,
    };
}
mod machine_config {
    use seedbed::machine_config::{
        Additions, CLOUD_CONFIG_FORMAT, Contents, Contributor, IGNITION_FORMAT, MachineConfig,
        MachineConfigError, PLAIN_LIMIT_BYTES, PathFault, SUCCESS_MARKER, etcd_machine_contents,
        machine_contents, worker_contents,
    };
}
mod manifests {
    use seedbed::manifests::{
        ArgOwner, ForbiddenArg, Kubeconfig, ManifestError, NodeFile, bootstrap_kubeconfig,
        cluster_info, etcd_machine_files, forbidden_arg, forbidden_env, kubeconfig,
        kubelet_configuration, machine_files, merge_envs, worker_files,
    };
}
mod membership {
    use seedbed::membership::{
        Answer, Candidate, Decision, Departed, Facts, FoundingFacts, FoundingStep, Freeze, Goal,
        Health, Held, Identity, Invariant, LedgerRecord, ListedMember, Loss, MAX_ATTEMPTS, Marks,
        Member, MemberHealth, MemberView, Memory, Operation, Outcome, Outlook, Progress, RULES,
        Recorded, RecordedMember, Role, Round, Rule, Snapshot, Step, Wish, check, evidence,
        founding_step, health, identity, lag_entries, member_name, plan, quorum, wishes,
    };
}
mod operator {
    use seedbed::operator::{OperatorError, run};
}
mod pki {
    use seedbed::pki::{
        Ca, CertSpec, Certificate, ClusterPki, KeyPair, Leaf, MachinePki, ServiceAccountKeys,
        Subject, Usage, certificate_pins,
    };
}
mod pki_inventory {
    use seedbed::pki::inventory::{
        CertSpec, Inventory, InventoryError, OperatorIdentity, Subject, Usage, cluster_admin,
        etcd_machine_leaves, leaf_spec, machine_leaves, of_control_plane, of_etcd_cluster,
        operator_client,
    };
}
mod pki_issue {
    use seedbed::pki::issue::{
        BACKDATE, IssueError, Issued, carry_out, issue_ca, issue_control_plane, issue_leaf,
        issue_service_account,
    };
}
mod pki_plan {
    use seedbed::pki::plan::{PkiPlan, PkiStep, plan, plan_for};
}
mod pki_policy {
    use seedbed::pki::policy::{Verdict, Why, ca_defect, leaf_verdict};
}
mod pki_problem {
    use seedbed::pki::problem::{Defect, PkiProblem};
}
mod pki_secret_names {
    use seedbed::pki::secret_names::{
        CA_CERTIFICATE, CERTIFICATE, PRIVATE_KEY, VALUE, ca, kubeconfig, leaf_certificate,
        leaf_key, machine_certificates, machine_config, service_account,
    };
}
mod pki_state {
    use seedbed::pki::state::{
        PkiState, SecretData, Secrets, Signers, Stored, ca, ca_data, client_of_etcd,
        kubeconfig_client, machine_data, service_account, service_account_data,
    };
}
mod runtime {
    use seedbed::runtime::executor;
}
mod runtime_backoff {
    use seedbed::runtime::backoff::Backoff;
}
mod runtime_client {
    use seedbed::runtime::client::{RequestError, fenced, unfenced};
}
mod runtime_clock {
    use seedbed::runtime::clock::Clock;
}
mod runtime_health {
    use seedbed::runtime::health::{Gate, HealthError, Readiness, bind, serve};
}
mod runtime_lease {
    use seedbed::runtime::lease::{
        Candidate, Decision, Elector, Leadership, LeaseError, Observed, Timings, TimingsError,
        decide,
    };
}
mod runtime_metrics {
    use seedbed::runtime::metrics::Metrics;
}
mod runtime_permissions {
    use seedbed::runtime::permissions::{PERMISSIONS, Permission, Place};
}
mod runtime_preflight {
    use seedbed::runtime::preflight::{Missing, PreflightError, missing, wait_until_met};
}
mod runtime_settings {
    use seedbed::runtime::settings::Settings;
}
mod runtime_shutdown {
    use seedbed::runtime::shutdown::on_signal;
}
mod runtime_telemetry {
    use seedbed::runtime::telemetry::{LogFormat, TelemetryError, init};
}
mod target {
    use seedbed::target::{
        APPROVED, Applied, BuildError, ClientError, DRAIN_STARTED, Desired, FIELD_MANAGER,
        NodeChange, NodeMarks, NodeView, Problem, Readiness, Stage, answer_request, apply, connect,
        desired_objects, difference, mark_nodes, node_marks, node_pool_objects, nodes, put_token,
        readyz, revoke_token, tokens, undecided_requests, undo_drain,
    };
}
mod target_client {
    use seedbed::target::client::{CALL_DEADLINE, ClientError, Readiness, connect, readyz};
}
mod tokens {
    use seedbed::tokens::{Approval, NODE_POOL_GROUP, Refusal, SHARED, Slot, Stored, Token};
}
mod tokens_format {
    use seedbed::tokens::format::{
        ID_LENGTH, KUBEADM_GROUP, Live, NAMESPACE, NODE_POOL_GROUP, Purpose, SECRET_LENGTH,
        SECRET_TYPE, Token, TokenError, id_of_user, live, secret, secret_name, spelt,
        whole_seconds,
    };
}
mod tokens_issue {
    use seedbed::tokens::issue::{NoRandom, issue};
}
mod tokens_plan {
    use seedbed::tokens::plan::{
        Ensure, Facts, Renewal, Steps, expiry, is_usable, next_due, plan, renew,
    };
}
mod tokens_request {
    use seedbed::tokens::request::{
        Bearer, CLIENT_SIGNER, NODES, OpenPlace, Request, judge_listed, judge_open, node_asked_for,
    };
}
mod tokens_serving {
    use seedbed::tokens::serving::{KnownNode, SERVING_SIGNER, asking_node, judge};
}
mod tokens_stored {
    use seedbed::tokens::stored::{Approval, Retired, SHARED, Slot, Stored, StoredError};
}
mod versions {
    use seedbed::versions::{
        Component, DEFAULT_REPOSITORY, Release, UnsupportedVersion, core_dns_image, etcd_image,
        image, images, kubelet_minors, kubelet_release, kubernetes_image, pause_image, release,
        supported_minors,
    };
}
mod yaml {
    use seedbed::yaml::{YamlError, to_yaml};
}
