//! What Seedbed closes by default, and what the status says where that fails. `tests/seed/firewall.rs` tries the rules themselves.

use std::convert::identity;

use seedbed_core::builtin::NAMESPACE;
use seedbed_core::workload::firewall::NAME;
use serde_json::json;

use crate::store::Id;
use crate::user::{User, assert_says, with_seed};
use crate::workload::LOG;
use crate::world::World;

fn daemon_set(name: &str) -> Id {
    Id::new("DaemonSet", NAMESPACE, name)
}

impl World {
    /// Only the pod of a machine that refuses the rules is simulated.
    pub fn run_firewall(&mut self) {
        let now = self.clock.now();
        let failing = self
            .machines
            .iter()
            .find(|(_, machine)| machine.refuses_rules);
        let Some(node) = failing.map(|(name, _)| name.clone()) else {
            return;
        };
        let store = &mut self.workload().store;
        let Some(stored) = store.get(&daemon_set(NAME)) else {
            return;
        };
        let mut set = stored.json();
        set["status"] = json!({"currentNumberScheduled": 4, "desiredNumberScheduled": 4, "numberMisscheduled": 0, "numberReady": 3});
        let mut pod = set["spec"]["template"].clone();
        pod["apiVersion"] = "v1".into();
        pod["kind"] = "Pod".into();
        pod["spec"]["nodeName"] = node.into();
        pod["metadata"]["annotations"][LOG] = "nft refuses the rules".into();
        store.put(&stored.id, set, now);
        store.put(&Id::new("Pod", NAMESPACE, NAME), pod, now);
    }
}

impl User {
    fn has(&self, name: &str) -> bool {
        self.world()
            .workload()
            .store
            .get(&daemon_set(name))
            .is_some()
    }

    fn refuses_rules(&self, machine: &str, refuses: bool) {
        self.world()
            .machines
            .get_mut(machine)
            .unwrap()
            .refuses_rules = refuses;
    }

    fn blocks_metadata(&self) -> Vec<bool> {
        let world = self.world();
        world
            .machines
            .values()
            .map(|machine| machine.blocks_metadata)
            .collect()
    }
}

#[test]
fn a_node_without_the_filter_is_a_warning_until_the_spec_does_without() {
    with_seed(identity, async |user| {
        user.boots().await;
        assert!(user.has(NAME));
        assert_eq!(
            user.condition("ControlPlane", "FirewallApplied"),
            "True AsDesired"
        );
        // No metadata service has a script.
        assert_eq!(user.blocks_metadata(), [false; 4]);

        user.refuses_rules("cp-4", true);
        user.waits_until("FirewallFailed", 180).await;
        assert_says(
            &user.first_finding().to_string(),
            &["Warning", "Flannel on cp-4", "nft refuses"],
        );
        assert_eq!(user.condition("ControlPlane", "Ready"), "True AsDesired");

        user.sets("firewall: {allowAnyVXLANSource: true}");
        user.applies().await;
        user.waits_until("Healthy", 60).await;
        assert!(!user.has(NAME));
    });
}

#[test]
fn servers_with_user_data_keep_pods_from_it_unless_the_spec_allows_that() {
    let with_user_data = |manifest: String| {
        let fields =
            "machineConfig: {format: CloudConfig}\n  firewall: {allowAnyVXLANSource: true}";
        manifest.replacen("\n  version: ", &format!("\n  {fields}\n  version: "), 1)
    };
    with_seed(with_user_data, async |user| {
        user.boots().await;
        assert_eq!(user.blocks_metadata(), [true, true, true, false]);

        user.refuses_rules("cp-2", true);
        user.waits_until("FirewallFailed", 180).await;
        assert_says(
            &user.first_finding().to_string(),
            &["pods on cp-2 can reach the metadata service"],
        );

        user.edit("firewall: {", "firewall: {allowMetadataService: true, ");
        user.applies().await;
        user.waits(40).await;
        assert_eq!(user.blocks_metadata(), [false; 4]);
        assert_eq!(user.finds().await, [""; 0]);
    });
}

#[test]
fn flannel_is_not_applied_between_public_addresses_unasked_and_never_taken_away() {
    // The simulator's workers know only the usual virtual IP.
    let rented = |manifest: String| {
        let documents = manifest
            .split("\n---")
            .filter(|text| !text.contains("kind: NodePool"));
        Vec::from_iter(documents)
            .join("\n---")
            .replace("198.18.0.", "203.0.113.")
    };
    with_seed(rented, async |user| {
        user.script(&["machines cp-1, cp-2, cp-3 boot"]).await;
        user.waits(90).await;
        assert!(!user.has("flannel") && user.has("network-policies"));
        assert_says(
            &user.status("ControlPlane", "/addons").to_string(),
            &["allowPublicAddresses"],
        );

        let unasked = user.sets("firewall: {allowPublicAddresses: true}");
        user.applies().await;
        user.waits_until("Healthy", 300).await;
        assert!(user.has("flannel"));

        // As a cluster that an earlier release has made.
        user.save(&unasked);
        user.applies().await;
        user.waits(60).await;
        assert_eq!(user.finds().await, ["PodNetworkPublic"]);
        assert_eq!(user.condition("ControlPlane", "Ready"), "True AsDesired");
    });
}

#[test]
fn a_pool_whose_kubelets_sign_their_own_certificates_is_named() {
    let unsigned = |manifest: String| {
        manifest.replace(
            "\n  controlPlaneRef:",
            "\n  serverTLSBootstrap: false\n  controlPlaneRef:",
        )
    };
    with_seed(unsigned, async |user| {
        user.script(&["machines cp-1, cp-2, cp-3 boot"]).await;
        user.waits(60).await;
        assert_eq!(
            user.condition("ControlPlane", "KubeletsTrusted"),
            "True AsDesired"
        );
        user.script(&["machine cp-4 boots"]).await;
        user.waits_until("KubeletUntrusted", 180).await;
        assert_says(
            &user.first_finding().to_string(),
            &["the kubelet of cp-4", "unknown authority"],
        );
    });
}
