//! Defragmentation, a full database, and backups to the volume.

use anyhow::{Result, ensure};
use seedbed::crd::EtcdCluster;
use serde_json::{Value, json};
use testbed::wait::until;

use super::{User, address, client, entries, noise, operator, prepare};
use crate::etcd_keyspaces::real::Machine;
use crate::minimal;
use crate::seed_stage::{SeedStage, Space};

/// Creates and boots an EtcdCluster with a member at each of these addresses.
async fn cluster(space: &Space<'_>, numbers: &[u8], mut spec: Value) -> Result<Vec<Machine>> {
    let machines = numbers
        .iter()
        .map(|n| json!({"name": format!("e-{n}"), "address": address(*n)}));
    let more = json!({"version": "3.6.18", "size": numbers.len(), "machines": machines.collect::<Vec<_>>()});
    json_patch::merge(&mut spec, &more);
    space
        .create(&minimal::etcd_cluster::<EtcdCluster>(json!({"spec": spec})))
        .await?;
    space
        .etcd_condition("state", "MachineConfigsPublished", "True", "AsDesired")
        .await?;
    let mut members = Vec::new();
    for n in numbers {
        members.push(Machine::boot(space, "state", &format!("e-{n}"), "etcd", address(*n)).await?);
    }
    space
        .etcd_condition("state", "EtcdHealthy", "True", "AsDesired")
        .await?;
    Ok(members)
}

#[test]
fn members_are_defragmented_one_at_a_time_and_the_leader_last() {
    prepare();
    SeedStage::run("defragment", async |stage| {
        let space = Space::new(stage, "defragment").await?;
        let operator = operator(&space, "one", &[]).await?;
        // A busy computer must not cause an election.
        let patient = json!({"extraArgs": [{"name": "election-timeout", "value": "5000"}]});
        let members = cluster(&space, &[21, 22, 23], patient).await?;
        let pause = async |paused: bool, state: &str, reason: &str| {
            space
                .raw_patch("EtcdCluster", "state", &json!({"spec": {"paused": paused}}))
                .await?;
            space.etcd_condition("state", "Paused", state, reason).await
        };
        pause(true, "True", "Paused").await?;
        let mut etcd = client(&members[0], &address(21)).await?;
        let mut revision = 0;
        for _ in 0..105 {
            revision = etcd
                .put("key", vec![0; 1 << 20], None)
                .await?
                .header()
                .unwrap()
                .revision();
        }
        let physical = etcd_client::CompactionOptions::new().with_physical();
        etcd.compact(revision, Some(physical)).await?;
        until("free pages on every member", async || {
            etcd.put("other", "", None).await?;
            for (member, number) in members.iter().zip(21..) {
                ensure!(
                    client(member, &address(number))
                        .await?
                        .status()
                        .await?
                        .raft_used_db_size()
                        < 10 << 20
                );
            }
            Ok(())
        })
        .await?;
        pause(false, "False", "NotPaused").await?;
        let notes = until("three defragmentations", async || {
            let mut events = space.events().await?;
            events.retain(|event| event.reason.as_deref() == Some("Defragmented"));
            events.sort_by_key(|event| event.event_time.clone());
            ensure!(events.len() == 3, "{events:?}");
            Ok(events)
        })
        .await?;
        let status = space.raw("EtcdCluster", "state").await?["status"].take();
        let leader = status["members"]
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["leader"] == true);
        let leader = leader.and_then(|row| row["name"].as_str()).unwrap();
        ensure!(
            notes[2].note.as_ref().unwrap().contains(leader),
            "{leader}: {notes:?}"
        );
        ensure!(etcd.status().await?.db_size() < 10 << 20);
        operator.stop().await
    });
}

#[test]
fn a_full_database_is_repaired_or_its_quota_is_named_and_backups_go_on() {
    prepare();
    SeedStage::run("full", async |stage| {
        let space = Space::new(stage, "full").await?;
        let user = User::new(&space)?;
        let volume = user.home.join("volume");
        let operator = operator(
            &space,
            "one",
            &[("SEEDBED_BACKUP_VOLUME", volume.to_str().unwrap())],
        )
        .await?;
        let spec = json!({
            "extraArgs": [{"name": "quota-backend-bytes", "value": (8 << 20).to_string()}],
            "backup": {"schedule": "0 0 29 2 *", "volume": {}, "recipients": [user.recipient]},
        });
        let members = cluster(&space, &[11], spec).await?;
        let mut etcd = client(&members[0], &address(11)).await?;
        while etcd.put("same", noise(256 << 10), None).await.is_ok() {}
        space
            .event("EtcdCluster", "state", "DatabaseRepaired")
            .await?;
        etcd.put("same", "again", None).await?;

        space
            .raw_patch(
                "EtcdCluster",
                "state",
                &json!({"spec": {"version": "3.7.5"}}),
            )
            .await?;
        let taken = async || {
            ensure!(
                space.raw("EtcdCluster", "state").await?["status"]["backup"]["beforeUpgrade"]
                    == "v3.7"
            );
            Ok(())
        };
        until("a backup before the upgrade", taken).await?;
        user.does("backup list state --directory volume/full/state", "Upgrade")?;

        until("the quota to be named", async || {
            // The first repairs still find some room.
            while etcd.put(noise(8), noise(64 << 10), None).await.is_ok() {}
            let said = space.raw("EtcdCluster", "state").await?["status"].to_string();
            ensure!(
                said.contains("raise quota-backend-bytes in spec.extraArgs to "),
                "{said}"
            );
            Ok(())
        })
        .await?;
        ensure!(etcd.put("same", "refused", None).await.is_err());
        let name = user.now("state")?;
        user.does(
            "backup verify state --directory volume/full/state -i id",
            &name,
        )?;
        user.fails("backup list state", "on the operator's volume")?;
        assert_eq!(entries(&volume)?, ["full"]);

        let pause = |paused| json!({"spec": {"paused": paused}});
        space
            .raw_patch("EtcdCluster", "state", &pause(true))
            .await?;
        user.fails("backup now state", "it is paused")?;
        space
            .raw_patch("EtcdCluster", "state", &pause(false))
            .await?;
        space.delete::<EtcdCluster>("state").await?;
        until("the metric to go", async || {
            ensure!(!operator.get("/metrics").await?.1.contains("name=\"state\""));
            Ok(())
        })
        .await?;
        operator.stop().await
    });
}
