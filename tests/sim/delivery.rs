//! `seedbed deliver --watch` beside the operator in a separate seed. The journey `gitops` has what only real servers can show.

use std::convert::identity;
use std::pin::Pin;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::incident::Incident::{PowerCut, StoppedKubelet};
use crate::user::{Answers, UP, User, assert_says, with_cluster, with_seed};

const SPARE: &str = "  - name: cp-3\n    address: 198.18.0.13\n";

pub struct Delivery(Pin<Box<dyn Future<Output = Result<String, String>>>>);

impl Delivery {
    fn start(user: &User) -> Self {
        let key = user.file("SSH_KEY");
        if !key.exists() {
            let mut generate = Command::new("ssh-keygen");
            generate.args(["-q", "-t", "ed25519", "-N", "", "-f"]);
            assert!(generate.arg(key).status().unwrap().success());
        }
        let line = "deliver --watch --binary /bin/true --ssh-key SSH_KEY";
        Self(Box::pin(user.command(line)))
    }

    /// Starts it, and waits until it has made the cluster.
    pub async fn founds(user: &mut User) -> Self {
        let mut delivery = Self::start(user);
        delivery.runs_until(user, 300, is_healthy).await;
        delivery
    }

    pub async fn runs(&mut self, user: &mut User, seconds: u32) {
        for _ in 0..seconds {
            let ended = tokio::time::timeout(Duration::from_secs(1), &mut self.0).await;
            assert!(ended.is_err(), "{ended:?}");
            user.waits(1).await;
        }
    }

    async fn runs_until(&mut self, user: &mut User, seconds: u32, holds: impl Fn(&User) -> bool) {
        for _ in 0..seconds {
            self.runs(user, 1).await;
            if holds(user) {
                return;
            }
        }
        panic!("{}\n{:#}", user.said(), findings(user));
    }
}

fn findings(user: &User) -> Value {
    user.status("ControlPlane", "/findings")
}

fn finds(text: &str) -> impl Fn(&User) -> bool {
    move |user| findings(user).to_string().contains(text)
}

fn is_healthy(user: &User) -> bool {
    user.status("ControlPlane", "/health") == "Healthy" && user.world().machines.len() >= 4
}

fn with_a_spare(manifest: String) -> String {
    assert!(manifest.contains(SPARE));
    manifest.replace(
        SPARE,
        &format!("{SPARE}  - {{name: cp-5, address: 198.18.0.15}}\n"),
    )
}

fn has_voter(user: &User, machine: &str) -> bool {
    let members = user.status("EtcdCluster", "/members");
    let mut members = members.as_array().unwrap().iter();
    members.any(|member| member["machine"] == machine && member["role"] == "Voter")
}

#[test]
fn a_manifest_makes_a_cluster_and_then_nothing_more_happens() {
    with_seed(with_a_spare, async |user| {
        let mut delivery = Delivery::founds(user).await;
        assert_says(&user.said(), &["is Progressing: Joining"]);
        delivery.runs(user, 120).await;
        let annotations = |user: &User| {
            let stored = user.world().seed.get("ControlPlane", "prod").unwrap();
            stored["metadata"]["annotations"].to_string()
        };
        assert!(
            !annotations(user).contains("delivery"),
            "{}",
            annotations(user)
        );
        // Another process looks at every machine again.
        Delivery::start(user).runs(user, 60).await;
        assert_eq!(user.servers.deliveries(), [1, 1, 1, 1, 0]);
        assert!(is_healthy(user), "{:#}", findings(user));
    });
}

#[test]
fn no_founder_is_changed_while_the_object_is_paused_or_another_founder_fails() {
    with_seed(
        |manifest| manifest.replacen("  preset:", "  paused: true\n  preset:", 1),
        async |user| {
            let mut delivery = Delivery::start(user);
            delivery.runs(user, 60).await;
            assert_eq!(user.servers.deliveries(), [0; 4]);

            user.servers.set_absent("cp-2", true);
            user.edit("paused: true", "paused: false");
            user.applies().await;
            delivery
                .runs_until(user, 60, finds("cp-2 cannot be set up"))
                .await;
            let found = findings(user);
            assert_eq!(found.as_array().unwrap().len(), 1, "{found:#}");
            assert_says(&found[0]["evidence"].to_string(), &["no route"]);
            assert_eq!(user.servers.deliveries(), [0; 4]);

            // Without a delivery, the status falls back to what a person can do.
            drop(delivery);
            user.script(&["wait 30m"]).await;
            user.waits(60).await;
            assert_eq!(findings(user)[0]["reason"], "AwaitingMachines");

            user.servers.set_absent("cp-2", false);
            Delivery::founds(user).await;
        },
    );
}

#[test]
fn a_spare_that_arrives_an_hour_late_replaces_a_dead_server() {
    with_seed(with_a_spare, async |user| {
        let mut delivery = Delivery::founds(user).await;
        user.servers.set_absent("cp-5", true);
        PowerCut(1).strike(&mut user.world());
        delivery.runs(user, 3600).await;
        let members = user.status("EtcdCluster", "/members");
        assert_eq!(
            members.as_array().unwrap().len(),
            2,
            "etcd has given up: {members}"
        );
        assert!(finds("cp-5 cannot be set up")(user), "{:#}", findings(user));

        user.servers.set_absent("cp-5", false);
        delivery
            .runs_until(user, 240, |user| has_voter(user, "cp-5"))
            .await;
    });
}

#[test]
fn an_idle_spare_is_checked_daily() {
    with_seed(with_a_spare, async |user| {
        let mut delivery = Delivery::founds(user).await;
        delivery.runs(user, 60).await;
        user.servers.set_absent("cp-5", true);
        user.servers.remove_nft_queue("cp-2");
        delivery.runs(user, 200).await;
        assert!(is_healthy(user), "{:#}", findings(user));

        user.script(&["wait 24h"]).await;
        delivery.runs_until(user, 120, finds("SpareUnfit")).await;
        delivery
            .runs_until(user, 120, finds("cp-2 enforces no NetworkPolicies"))
            .await;
        user.servers.set_absent("cp-5", false);
        delivery
            .runs_until(user, 150, |user| !finds("SpareUnfit")(user))
            .await;
    });
}

#[test]
fn a_seed_that_is_rebuilt_from_git_changes_no_machine() {
    with_seed(with_a_spare, async |user| {
        let mut delivery = Delivery::founds(user).await;
        // The one founder that is blank by now.
        user.world().machines.remove("cp-1");
        let before = user.servers.deliveries();
        user.script(&[
            "delete ControlPlane prod",
            "delete NodePool prod-workers",
            "delete Secret prod-kept-1-contro",
        ])
        .await;
        user.applies().await;
        delivery.runs_until(user, 120, finds("MachinesInUse")).await;
        delivery.runs(user, 300).await;
        assert_eq!(user.servers.deliveries(), before);
    });
}

#[test]
fn a_stopped_kubelet_is_started_unless_it_is_masked() {
    with_seed(identity, async |user| {
        let mut delivery = Delivery::founds(user).await;
        delivery.runs(user, 150).await;
        user.servers.set_kubelet_masked("cp-2", true);
        StoppedKubelet(2).strike(&mut user.world());
        delivery
            .runs_until(user, 180, finds("kubelet is masked"))
            .await;
        assert!(user.world().machines["cp-2"].is_kubelet_stopped);
        user.servers.set_kubelet_masked("cp-2", false);
        delivery.runs_until(user, 240, is_healthy).await;
    });
}

#[test]
fn up_repairs_only_after_its_review_and_no_masked_unit() {
    with_cluster(async |user| {
        let is_stopped = |user: &User| user.world().machines["cp-4"].is_kubelet_stopped;
        StoppedKubelet(4).strike(&mut user.world());
        let right = user.edit("    virtualIP: {}\n", "");
        let (passes, said) = user.tries(UP, Answers::No).await;
        assert!(!passes && is_stopped(user), "{said}");
        assert_says(&said, &["cp-4: would be repaired by starting kubelet"]);

        user.save(&right);
        user.servers.set_kubelet_masked("cp-4", true);
        let (passes, said) = user.tries(UP, Answers::Yes).await;
        assert!(!passes && is_stopped(user), "{said}");
        assert_says(&said, &["kubelet is masked", "everything else is done"]);

        user.servers.set_kubelet_masked("cp-4", false);
        user.succeeds(UP).await;
        assert!(!is_stopped(user));
    });
}
