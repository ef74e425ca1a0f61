//! Short scripts of which only a few lines matter, so that no transcript is stored.

use crate::script;

/// Requires each of these texts in the transcript of a script.
fn assert_told(script: &str, texts: &[&str]) {
    let told = script::told(script);
    for text in texts {
        assert!(told.contains(text), "no {text} in: {told}");
    }
}

/// Slow agents must not make the members' answers too old to count a silence.
#[test]
fn slow_agents_keep_no_lost_member_from_being_removed() {
    let script =
        "after etcd-cluster-with-agents\nagents take 12s\nmachine e-4 loses power\nrun 6m\n";
    assert_told(
        script,
        &["calls etcd: remove member 3 of machine e-4 (done)"],
    );
}

/// Only machine configs wait for another release. If members were not asked any more, it would be refused whatever they run.
#[test]
fn a_lost_member_is_removed_while_the_release_is_refused() {
    let script = "after etcd-cluster-healthy\nset EtcdCluster state spec.version=3.6.11\n\
                  machine e-4 loses power\nrun 6m\n";
    let said = [
        "spec.version: 3.6.11 is older than 3.7",
        "calls etcd: remove member 3 of machine e-4 (done)",
    ];
    assert_told(script, &said);
}

/// Its ControlPlane creates the object again, and the ledger ConfigMap says what is left to accept.
#[test]
fn a_rollback_of_the_store_is_not_forgotten_with_the_object() {
    let script = "after control-plane-healthy\netcd of prod has revision 5000\nrun 1m\n\
                  etcd of prod has revision 400\nrun 1m\ndelete EtcdCluster prod\nrun 2m\n\
                  show EtcdCluster prod status.lostRevision\n";
    let told = script::told(script);
    assert!(told.ends_with("    5000\n"), "{told}");
}

/// A bad argument may stop a member after its agent has seen it answer. Only a restart brings the corrected one.
#[test]
fn a_member_that_has_stopped_gets_its_new_arguments_before_all_others() {
    let arguments = "[{name: quota-backend-bytes, value: '8589934592'}]";
    for (kind, object, within, broken) in [
        ("control-plane", "ControlPlane prod", "etcd.", "cp-3"),
        ("etcd-cluster", "EtcdCluster state", "", "e-4"),
    ] {
        let script = format!(
            "after {kind}-with-agents\nset {object} spec.rollout={{strategy: InPlace}}\nrun 1m\n\
             etcd on {broken} stops\nrun 1m\n\
             set {object} spec.{within}extraArgs={arguments}\nrun 5m\n"
        );
        let told = script::told(&script);
        let lines = told.lines().map(str::trim);
        let restarts = lines.filter(|line| line.starts_with("restarts "));
        let restarts: Vec<&str> = restarts.collect();
        assert_eq!(restarts.len(), 3, "{told}");
        assert!(restarts[0].contains(broken), "{told}");
    }
}

/// It can open no window for its own machine, and nobody else can bring the corrected arguments.
#[test]
fn an_only_member_that_has_stopped_gets_its_new_arguments_once_a_person_agrees() {
    let script = "after etcd-cluster-single-in-place\netcd on e-1 stops\nrun 1m\n\
                  set EtcdCluster state spec.extraArgs=[]\nrun 1m\napprove state\nrun 2m\n";
    let told = script::told(script);
    let (before, after) = told.split_once("approve state").expect(&told);
    let restart = "restarts etcd on e-1 for /etc/kubernetes/manifests/etcd.yaml";
    assert!(
        !before.contains(restart) && after.contains(restart),
        "{told}"
    );
}

/// Only the user can renew it, and API servers reach no etcd without it.
#[test]
fn no_machine_gets_an_expired_client_certificate_for_the_users_etcd() {
    let etcd = "{external: {endpoints: ['https://198.18.2.1:2379'], secretName: etcd-client}}";
    let script = format!(
        "apply single\nset ControlPlane prod spec.etcd={etcd}\nbring client of etcd etcd-client\nreconcile\n\
         wait 8100h\nreconcile\nwait 660h\nreconcile\n"
    );
    let said = [
        "CertificatesExpiring: etcd-client/tls.crt expires at 2028-01-01T00:00:00Z",
        "Secret etcd-client, key tls.crt: the certificate expired at 2028-01-01T00:00:00Z; store one that is valid",
    ];
    assert_told(&script, &said);
}

/// Its machine config changes first, and then its kubelet restarts with that.
#[test]
fn the_row_of_a_worker_says_what_it_runs() {
    let show = "show NodePool web status.machines.0";
    let shows = format!("{show}.revision\n{show}.runningRevision\n");
    let change = "set NodePool web spec.kubelet.config={maxPods: 200}\nreconcile";
    let script = format!("after node-pool-with-agents\n{shows}{change}\n{shows}run 3m\n{shows}");
    let told = script::told(&script);
    let shown = told.split(show).skip(1);
    let shown: Vec<&str> = shown.filter_map(|shown| shown.lines().nth(1)).collect();
    let [old, runs_old, new, runs_still_old, _, runs_new] = shown[..] else {
        panic!("{told}");
    };
    assert_ne!(old, new);
    assert_eq!([runs_old, runs_still_old, runs_new], [old, old, new]);
}

/// Without a published spec to go on with, nobody renews them before the spec is right, which may take months.
#[test]
fn certificates_that_run_out_while_the_spec_is_wrong_are_told() {
    for (after, wrong, first) in [
        (
            "control-plane-single",
            "ControlPlane prod spec.version=v1.12.0\ndelete Secret prod.controlplane-spec",
            "prod-cp-1-certs/apiserver-etcd-client.crt",
        ),
        (
            "etcd-cluster-healthy",
            "EtcdCluster state spec.version=3.5.21\ndelete Secret state.etcdcluster-spec",
            "state-e-1-certs/etcd-healthcheck-client.crt",
        ),
    ] {
        let script =
            format!("after {after}\nset {wrong}\nwait 8100h\nreconcile\nwait 700h\nreconcile\n");
        let told = "CertificatesExpiring: ";
        let said = [
            format!("CertificatesValid=True {told}{first} expires at 2028-01-01T00:00:00Z"),
            format!("CertificatesValid=False {told}{first} expired at 2028-01-01T00:00:00Z"),
        ];
        assert_told(&script, &said.each_ref().map(String::as_str));
    }
}

/// A machine that has lost its member keeps its Secrets, and its certificates are never renewed.
#[test]
fn certificates_that_nobody_uses_are_not_told_while_the_spec_is_wrong() {
    let script = "after etcd-cluster-with-agents\nmachine e-4 loses power\nrun 6m\n\
                  machine e-2 boots\nrun 2m\nwait 6300h\nrun 5m\n\
                  set EtcdCluster state spec.version=3.5.21\ndelete Secret state.etcdcluster-spec\n\
                  wait 1900h\nreconcile\n";
    let told = script::told(script);
    assert!(told.contains("Stalled=True"), "{told}");
    assert!(!told.contains("CertificatesExpiring"), "{told}");
}

/// While the spec is wrong and the last published one is lost, no machine config is published, so a new member cannot start.
#[test]
fn a_learner_is_not_given_up_before_its_machine_can_boot() {
    let script = "after control-plane-healthy\nset ControlPlane prod spec.version=v1.12.0\n\
                  delete Secret prod.controlplane-spec\n\
                  machine cp-3 loses power\nrun 30m\nset ControlPlane prod spec.version=v1.37.1\n\
                  run 1m\nmachine cp-4 boots\nrun 1m\n";
    let told = script::told(script);
    let additions = told.matches("calls etcd: add learner").count();
    assert_eq!(additions, 1, "{told}");
    let promotion = "calls etcd: promote learner 4 of machine cp-4 (done)";
    assert!(told.contains(promotion), "{told}");
}

/// After a loss, the broken machine counts as the spare, and a rollout waits for it.
#[test]
fn a_release_says_that_its_spare_does_not_come() {
    let told = script::told("after rollout-member-lost\nrun 10m\n");
    let removal = "calls etcd: remove member 5 of machine cp-3 (done)";
    let (_, later) = told.split_once(removal).expect(&told);
    assert!(later.contains("set up one that did not start"), "{later}");
}

/// Whoever signs may take days. Until then, the machine can be reimaged, and the operator looks after the others.
#[test]
fn a_machine_is_released_without_waiting_for_its_next_certificates() {
    let show = "show ControlPlane prod status.rollout.message\n";
    let script = format!(
        "after etcd-cluster-healthy\nbring certificate of ca prod-ca\napply by-reference\n\
         set ControlPlane prod spec.rollout={{strategy: Reprovision}}\nrun 1m\n\
         sign requests of prod-ca\nrun 1m\nmachine cp-1 boots\nrun 1m\n\
         set ControlPlane prod spec.apiServer={{extraArgs: [{{name: v, value: '4'}}]}}\nrun 1m\n\
         approve prod\nrun 1m\n{show}sign requests of prod-ca\n\
         annotate Secret prod-cp-1 seedbed.dev/release-requested-\nrun 1m\n{show}"
    );
    let told = script::told(&script);
    let shown = told.split(show).skip(1);
    let shown: Vec<&str> = shown.filter_map(|shown| shown.lines().next()).collect();
    let [erase, boot] = shown[..] else {
        panic!("{told}");
    };
    assert!(erase.starts_with("    erase cp-1 "), "{told}");
    assert_eq!(boot, "    boot cp-1 from Secret prod-cp-1", "{told}");
}

/// An autoscaler deletes machines soon after they have joined, and gives the next ones the same names.
#[test]
fn an_open_pool_has_room_again_when_its_nodes_are_deleted() {
    let script = "after control-plane-single\napply open\nrun 1s\n\
                  machines n-1, n-2 boot from prod-open\nrun 20s\n\
                  node n-1 of prod is deleted\nnode n-2 of prod is deleted\n\
                  machines n-2, n-3 boot from prod-open\nrun 20s\n";
    let told = script::told(script);
    let joined = told.matches("joins as a machine of NodePool open").count();
    assert_eq!(joined, 4, "{told}");
}
