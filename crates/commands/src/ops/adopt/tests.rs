//! The machines here have Seedbed's own rendering, which `tests/oracles/` compares with kubeadm's. `tests/e2e/adopted.rs` has real ones.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};
use seedbed_core::crd::ControlPlane;
use seedbed_core::machine::{
    KUBELET_CONFIG, KUBELET_FLAGS, MachinePod, MachineSpec, NodeFile, Wanted,
};
use seedbed_core::manifests::machine_files;
use seedbed_core::pki::issue::issue_control_plane;
use seedbed_core::resolve::control_plane::{Inputs, resolve};
use seedbed_core::versions::{newest_of, supported_minors};
use serde_json::{Value, json};

use super::api::Stored;
use super::draft::Draft;
use super::found::{Found, KubeadmHost};
use super::obstacles;
use super::review::{self, Review};
use crate::minimal;

const PKI: &str = "/etc/kubernetes/pki";

fn now() -> Timestamp {
    "2027-01-01T00:00:00Z".parse().unwrap()
}

/// Three machines of a cluster with this spec.
fn machines(mut spec: Value) -> Vec<Found> {
    spec["profile"] = "Kubeadm".into();
    let object: ControlPlane = minimal::three_machines(json!({"spec": spec}));
    let cluster = resolve(&object, &Inputs::default()).unwrap().control_plane;
    let (shared, leaves) = issue_control_plane(&cluster, now()).unwrap();
    let members = (1..).zip(&cluster.machines);
    let members: Value = members
        .map(|(id, it)| json!({"id": id, "name": it.name.as_str(), "peerURLs": [it.peer_url()]}))
        .collect();
    let found = |machine: &seedbed_core::domain::Machine| {
        let (name, version) = (&machine.name, cluster.version);
        let facts = format!(
            "@hostname {name}\n@systemd yes\n@kubelet {version}\n@cluster c1\n@members {members}"
        );
        let mut lines: Vec<String> = facts.lines().map(str::to_owned).collect();
        let founding = review::founding(&cluster, None);
        for file in machine_files(&cluster, machine, &founding, &shared, &leaves[name]).unwrap() {
            lines.push(format!("+{:o} root:root {}", file.mode, file.path));
            lines.push(format!("={}", STANDARD.encode(&*file.content)));
        }
        Found::new(name.as_str(), &[lines, vec![".".to_owned()]].concat()).unwrap()
    };
    cluster.machines.iter().map(found).collect()
}

fn write(found: &mut Found, path: &str, text: &str) {
    found
        .files
        .insert(path.to_owned(), NodeFile::new(path, 0o644, text));
}

fn edit(found: &mut Found, path: &str, from: &str, to: &str) {
    let text = String::from_utf8(found.content(path).to_vec()).unwrap();
    assert!(text.contains(from), "{from}: {text}");
    write(found, path, &text.replacen(from, to, 1));
}

/// The printed manifest, and its review so many days after the certificates were issued.
fn look(machines: &[Found], days: i64) -> Result<(String, Review), String> {
    let now = now() + SignedDuration::from_hours(24 * days);
    let all = || {
        obstacles::of_machines(machines)?;
        let mut draft = Draft::new("prod", "clusters", machines, &Stored::default())?;
        draft.fit(now)?;
        let review = Review::new(&mut draft.manifest()?, machines, now)?;
        review.findings.refuse("nothing was changed")?;
        super::Result::<_>::Ok((draft.text()?, review))
    };
    all().map_err(|error| error.to_string())
}

/// Asserts that the operator finds nothing to do once the machines have what adoption adds.
fn plan_is_empty(machines: &[Found], review: &Review) {
    for (found, work) in machines.iter().zip(&review.work) {
        let wanted = review::wanted(&review.rendered, found).unwrap();
        let of_agent = wanted.files.iter().filter(|it| it.path.contains("seedbed"));
        let has = found
            .files
            .values()
            .chain(&work.added)
            .chain(&work.own)
            .chain(of_agent);
        let has = MachineSpec::new(has.cloned().collect(), [], PKI);
        let name = found.name.parse().unwrap();
        let mut report = has.report(&name, PKI);
        report.files.extend(wanted.notes(PKI));
        let account = Wanted::new(wanted, PKI, &mut BTreeSet::new())
            .compare(&name, &report)
            .unwrap();
        assert_eq!((account.deviations, account.lacking), (vec![], vec![]));
    }
}

#[test]
fn edits_of_every_supported_version_become_fields_and_patches() {
    let [etcd, api_server, manager, scheduler] = MachinePod::ALL.map(MachinePod::manifest);
    for minor in supported_minors() {
        let mut machines = machines(json!({"version": newest_of(minor).unwrap().to_string()}));
        for found in &mut machines {
            let flags =
                "    - --event-ttl\n    - 2h\n    - --encryption-provider-config=/keys/a.yaml\n";
            edit(
                found,
                &api_server,
                "    - --allow",
                &format!("{flags}    - --allow"),
            );
            edit(
                found,
                &api_server,
                "    volumeMounts:\n",
                "    volumeMounts:\n    - {name: keys, mountPath: /keys}\n",
            );
            edit(
                found,
                &api_server,
                "  volumes:\n",
                "  volumes:\n  - {name: keys, hostPath: {path: /srv/keys}}\n",
            );
            write(
                found,
                "/srv/keys/a.yaml",
                "kind: EncryptionConfiguration\nsecret: hunter2\n",
            );
            edit(found, &scheduler, "cpu: 100m", "cpu: 0.5");
        }
        edit(
            &mut machines[1],
            &manager,
            "--bind-address=127.0.0.1",
            "--bind-address=0.0.0.0",
        );
        edit(
            &mut machines[1],
            &etcd,
            "    - --snapshot-count=10000\n",
            "",
        );
        edit(
            &mut machines[2],
            &manager,
            "  hostNetwork:",
            "  - {name: a-sidecar, image: example.net/a:1}\n  hostNetwork:",
        );
        edit(
            &mut machines[2],
            KUBELET_CONFIG,
            "kind:",
            "maxPods: 200\nkind:",
        );
        edit(&mut machines[2], KUBELET_FLAGS, "=\"", "=\"--v=3 ");
        write(
            &mut machines[2],
            "/etc/kubernetes/manifests/haproxy.yaml",
            "kind: Pod\n",
        );
        write(
            &mut machines[2],
            "/etc/kubernetes/super-admin.conf",
            "of an upgrade",
        );

        let (text, review) = look(&machines, 1).unwrap();
        for part in [
            "name: event-ttl",
            "hostPath: /srv/keys",
            "key: srv_keys_a.yaml",
            "cpu: 500m",
            "maxPods: 200",
            "a-sidecar",
        ] {
            assert_eq!(text.matches(part).count(), 1, "{part}: {text}");
        }
        assert!(!text.contains("hunter2") && !review.renews, "{text}");
        assert!(
            review
                .findings
                .notes
                .concat()
                .contains("haproxy.yaml stays as it is")
        );
        plan_is_empty(&machines, &review);
    }
}

#[test]
fn the_client_of_an_external_etcd_goes_into_a_secret() {
    let stacked = machines(json!({}));
    let files = [
        ("caFile", "etcd/ca.crt"),
        ("certFile", "apiserver-etcd-client.crt"),
        ("keyFile", "apiserver-etcd-client.key"),
    ];
    let mut external: Value = files
        .map(|(field, name)| (field, format!("{PKI}/{name}")))
        .into_iter()
        .collect();
    external["endpoints"] = json!(["https://198.18.1.1:2379", "https://198.18.1.2:2379"]);
    let mut machines = machines(json!({"etcd": {"external": external}}));
    for found in &mut machines {
        for (_, name) in files {
            write(found, &format!("{PKI}/{name}"), &stacked[0].pki(name));
        }
    }
    let (text, review) = look(&machines, 1).unwrap();
    assert!(
        text.contains("secretName: prod-etcd-client") && review.members.is_none(),
        "{text}"
    );
    plan_is_empty(&machines, &review);
}

#[test]
fn workers_get_a_pool_for_each_version_and_keep_their_settings() {
    let mut machines = machines(json!({}));
    let older = newest_of(supported_minors().into_iter().min().unwrap()).unwrap();
    for (name, version) in [("w-1", minimal::VERSION), ("w-2", &older.to_string())] {
        let mut worker = machines[0].clone();
        let is_of_worker = |path: &str| path.contains("/kubelet") || path.ends_with("pki/ca.crt");
        worker.files.retain(|path, _| is_of_worker(path));
        let facts = format!("@hostname {name}\n@systemd yes\n@kubelet {version}");
        (worker.name, worker.facts) = (name.to_owned(), KubeadmHost::parse(facts.lines()));
        let flags = format!("=\"--register-with-taints={name}=a:NoExecute --max-pods=50 ");
        edit(&mut worker, KUBELET_FLAGS, "=\"", &flags);
        machines.push(worker);
    }
    let (text, review) = look(&machines, 1).unwrap();
    let pools = review.objects.node_pools.iter();
    let versions: Vec<_> = pools.map(|it| it.cluster.version.to_string()).collect();
    assert_eq!(versions, [&older.to_string(), minimal::VERSION], "{text}");
    for part in ["key: w-1", "key: w-2", "name: max-pods"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    plan_is_empty(&machines, &review);
}

#[test]
fn what_runs_is_accepted_although_a_check_refuses_it() {
    let mut machines = machines(json!({}));
    let [_, api_server, _, scheduler] = MachinePod::ALL.map(MachinePod::manifest);
    for found in &mut machines {
        edit(
            found,
            &api_server,
            "    - --allow",
            "    - --of-a-vendor=1\n    - --allow",
        );
    }
    edit(
        &mut machines[1],
        &scheduler,
        "    - --bind",
        "    - --feature-gates=OfAVendor=true\n    - --bind",
    );
    let (text, review) = look(&machines, 1).unwrap();
    let ignored = &super::meaning::document(text.as_bytes())["spec"]["ignoreChecks"];
    assert_eq!(*ignored, json!(["FlagNames", "FeatureGates"]), "{text}");
    plan_is_empty(&machines, &review);
}

#[test]
fn old_certificates_are_announced() {
    let machines = machines(json!({}));
    let state = |days| {
        look(&machines, days)
            .map(|(_, it)| (it.renews, it.has_expired()))
            .unwrap()
    };
    assert_eq!(
        [1, 300, 400].map(state),
        [(false, false), (true, false), (true, true)]
    );
}

#[test]
fn each_obstacle_is_named() {
    fn members(all: &mut [Found], from: &str, to: &str) {
        for found in all {
            found.facts.members_json = found.facts.members_json.replacen(from, to, 1);
        }
    }
    type Change = fn(&mut Vec<Found>);
    let cases: [(&str, Change); 12] = [
        ("cp-2: runs \"k3s\"", |all| {
            all[1].facts.other_distribution = Some("k3s".to_owned())
        }),
        ("cp-3: versions are mixed: the kubelet", |all| {
            all[2].facts.kubelet_version = Some("v1.36.1".to_owned())
        }),
        ("upgrade it with kubeadm to v1.34 first", |all| {
            edit(
                &mut all[0],
                &MachinePod::ApiServer.manifest(),
                minimal::VERSION,
                "v1.31.4",
            );
        }),
        ("cp-2: has no /etc/kubernetes/pki/ca.key", |all| {
            drop(all[1].files.remove(&format!("{PKI}/ca.key")))
        }),
        ("cp-2: has another /etc/kubernetes/pki/ca.crt", |all| {
            write(&mut all[1], &format!("{PKI}/ca.crt"), "other")
        }),
        ("cp-3: /etc/kubernetes/pki/sa.key differs", |all| {
            write(&mut all[2], &format!("{PKI}/sa.key"), "other")
        }),
        ("has 2 machines here", |all| drop(all.pop())),
        ("member 1 is a learner", |all| {
            members(all, "{", "{\"isLearner\":true,")
        }),
        ("member 9 (\"\") is on none", |all| {
            members(all, "[", "[{\"id\":9,\"peerURLs\":[]},")
        }),
        ("cp-2 knows other members", |all| {
            all[1].facts.cluster_id = "c2".parse().ok()
        }),
        ("may run /etc/kubernetes/manifests/etcd.bak", |all| {
            write(
                &mut all[0],
                "/etc/kubernetes/manifests/etcd.bak",
                "metadata: {name: etcd}",
            );
        }),
        (
            "10-kubeadm.conf differs from the manifest in line 2",
            |all| {
                edit(
                    &mut all[0],
                    super::meaning::DROP_IN,
                    "[Service]\n",
                    "[Service]\nCPUQuota=50%\n",
                );
            },
        ),
    ];
    let sound = machines(json!({}));
    for (expected, change) in cases {
        let mut all = sound.clone();
        change(&mut all);
        let said = look(&all, 1).err().unwrap_or_default();
        assert!(said.contains(expected), "{expected}: {said}");
    }
    let said = obstacles::of_nodes(&[Default::default()])
        .unwrap_err()
        .to_string();
    assert!(said.contains("cloud"), "{said}");
}
