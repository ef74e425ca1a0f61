//! A rotation under an operator that dies after every write of a Secret.

use std::time::Duration;

use seedbed::machine::ReportedFile;
use seedbed::pki::{certificates_in_der, is_issued_by};

use crate::machine::Disk;
use crate::seed::id;
use crate::simulation::Simulation;
use crate::world::World;
use crate::{command, script};

const PKI: &str = "/etc/kubernetes/pki";
const ENCRYPTION: &str = "/etc/kubernetes/kube-apiserver/encryption.yaml";
const KEYS: [&str; 6] = [
    "prod-ca",
    "prod-etcd",
    "prod-proxy",
    "prod-agent",
    "prod-sa",
    "prod-encryption",
];

#[tokio::test(start_paused = true)]
async fn whatever_signs_is_trusted_everywhere_and_no_old_copy_brings_a_key_back() {
    let mut simulation = Simulation::new(
        tokio::task::spawn_blocking(|| script::world("node-pool-with-agents"))
            .await
            .unwrap(),
    );
    for line in [
        "set ControlPlane prod spec.rollout={strategy: InPlace}",
        "set NodePool web spec.rollout={strategy: InPlace}",
        "run 10m",
        "set ControlPlane prod spec.encryption={enabled: true}",
    ] {
        play(&mut simulation, line).await;
    }
    follow(&mut simulation).await;
    let (old, now) = {
        let world = simulation.world.lock();
        (
            KEYS.map(|name| world.seed.get("Secret", name).unwrap()),
            world.clock.now(),
        )
    };
    play(
        &mut simulation,
        &format!("set ControlPlane prod spec.certificates={{rotation: {{after: '{now}'}}}}"),
    )
    .await;
    // The status has the earliest phase of any key, and this operator dies before it can tell of the last one.
    assert_eq!(
        follow(&mut simulation).await[..2],
        ["Trusting", "Switching"]
    );
    let before = disks(&simulation.world.lock());
    {
        let mut world = simulation.world.lock();
        let retired = String::from_utf8(old[0].data("tls.crt").unwrap()).unwrap();
        for machine in world.machines.values() {
            let trusted = machine.disk.text(&format!("{PKI}/ca.crt")).unwrap();
            assert!(!trusted.contains(retired.trim()));
        }
        // With an old CA, the operator would not even get a report.
        let now = world.clock.now();
        world
            .seed
            .store
            .put(&id("Secret", KEYS[4]), old[4].json(), now);
        world
            .seed
            .store
            .put(&id("Secret", KEYS[5]), old[5].json(), now);
        for machine in ["prod-cp-1", "prod-cp-2", "prod-cp-3"] {
            world.seed.store.delete(&id("Secret", machine));
        }
    }
    let told = play(&mut simulation, "run 5m").await;
    assert!(told.contains("KeysOutdated"), "{told}");
    let after = disks(&simulation.world.lock());
    assert!(after == before, "{told}");
}

fn disks(world: &World) -> Vec<ReportedFile> {
    world
        .machines
        .values()
        .flat_map(|it| it.disk.files().cloned())
        .collect()
}

async fn play(simulation: &mut Simulation, line: &str) -> String {
    command::carry_out(simulation, line, "")
        .await
        .unwrap()
        .join("\n")
}

/// Lets a rotation run to its end. Returns its phases.
async fn follow(simulation: &mut Simulation) -> Vec<String> {
    let (mut phases, mut told) = (Vec::<String>::new(), Vec::new());
    simulation.world.lock().secret_writes_left = Some(1);
    let mut checked = Vec::new();
    for _ in 0..3000 {
        told.extend(simulation.run(Duration::from_secs(2)).await);
        let (object, has_died) = {
            let mut world = simulation.world.lock();
            if checked != disks(&world) {
                assert_trusted(&world);
                publish_front_proxy(&mut world);
                checked = disks(&world);
            }
            (
                world.seed.get("ControlPlane", "prod").unwrap(),
                world.secret_writes_left.replace(1) == Some(0),
            )
        };
        if has_died {
            simulation.restart();
        }
        if let Some(hash) = object.text("/status/certificates/rotation/hash") {
            play(
                simulation,
                &format!("annotate ControlPlane prod seedbed.dev/approve={hash}"),
            )
            .await;
        }
        match object.text("/status/certificates/rotation/phase") {
            Some(phase) => phases.push(phase.to_owned()),
            None if phases.is_empty() => {}
            None => {
                simulation.world.lock().secret_writes_left = None;
                phases.dedup();
                return phases;
            }
        }
    }
    let status = simulation
        .world
        .lock()
        .seed
        .get("ControlPlane", "prod")
        .unwrap()
        .json();
    panic!(
        "{}\n{}",
        told[told.len().saturating_sub(40)..].join("\n"),
        status["status"]["certificates"]
    );
}

/// What API servers do for aggregated APIs.
fn publish_front_proxy(world: &mut World) {
    let (now, bundle) = (
        world.clock.now(),
        world.machines["cp-1"]
            .disk
            .text(&format!("{PKI}/front-proxy-ca.crt"))
            .unwrap()
            .to_owned(),
    );
    world
        .workloads
        .get_mut("prod")
        .unwrap()
        .publish_front_proxy(&bundle, now);
}

fn assert_trusted(world: &World) {
    let all: Vec<&Disk> = world
        .machines
        .values()
        .map(|machine| &machine.disk)
        .collect();
    let servers: Vec<&Disk> = all
        .iter()
        .copied()
        .filter(|disk| disk.text(ENCRYPTION).is_some())
        .collect();
    let texts = |disks: &[&Disk], path: &str| -> Vec<String> {
        disks
            .iter()
            .filter_map(|disk| Some(disk.text(path)?.to_owned()))
            .collect()
    };
    for (leaf, ca) in [
        ("apiserver.crt", "ca.crt"),
        ("kubelet-client.pem", "ca.crt"),
        ("etcd/peer.crt", "etcd/ca.crt"),
        ("apiserver-etcd-client.crt", "etcd/ca.crt"),
        ("front-proxy-client.crt", "front-proxy-ca.crt"),
    ] {
        for own in texts(&servers, &format!("{PKI}/{leaf}")) {
            let own = certificates_in_der(&own).unwrap().remove(0);
            for bundle in texts(&all, &format!("{PKI}/{ca}")) {
                assert!(
                    blocks(&bundle).any(|ca| is_issued_by(&own, ca.as_bytes())),
                    "{leaf}"
                );
            }
        }
    }
    // In both files, the first key signs or writes.
    let (tokens, configurations) = (
        texts(&servers, &format!("{PKI}/sa.pub")),
        texts(&servers, ENCRYPTION),
    );
    for signer in tokens.iter().filter_map(|bundle| blocks(bundle).next()) {
        assert!(tokens.iter().all(|bundle| bundle.contains(signer)));
    }
    let writing = configurations
        .iter()
        .filter(|text| text.contains("providers:\n  - secretbox"));
    for writer in writing.filter_map(|text| text.lines().find(|line| line.contains("secret: "))) {
        assert!(configurations.iter().all(|text| text.contains(writer)));
    }
}

/// The PEM blocks of a bundle.
pub fn blocks(bundle: &str) -> impl Iterator<Item = &str> {
    let starts: Vec<usize> = bundle
        .match_indices("-----BEGIN ")
        .map(|(at, _)| at)
        .chain([bundle.len()])
        .collect();
    (1..starts.len()).map(move |index| &bundle[starts[index - 1]..starts[index]])
}
