//! A new leader notices that the previous one is gone.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seedbed::domain::MemberId;
use testbed::StateDir;
use testbed::wait::{until, until_within};

use crate::etcd_model::cluster::Cluster;

/// Longest time until the leader notices.
const NOTICED: Duration = Duration::from_secs(30);

/// A fourth member joins and becomes the leader. When the previous leader is killed, the new one must stop seeing it.
pub fn missed(state: &StateDir) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let mut cluster = Cluster::new(state, 201, "gone").unwrap();
    for machine in 0..3 {
        cluster.start_new(machine, &[0, 1, 2], false).unwrap();
    }
    let played = runtime.block_on(played(&mut cluster));
    drop(runtime);
    cluster.end().unwrap();
    played.unwrap();
}

async fn played(cluster: &mut Cluster) -> Result<()> {
    let first = leader(cluster, 0).await?;
    // etcd counts connections that are at least 5 s old.
    tokio::time::sleep(Duration::from_secs(7)).await;
    // So many entries that the learner cannot catch up with one message.
    cluster.write(first.0, 400).await?;
    let (api, through) = (cluster.api(), cluster.endpoint(first.0));
    api.add_learner(&through, &cluster.peer_url(3)).await?;
    cluster.start_new(3, &[0, 1, 2, 3], true)?;
    let joined = until("its promotion", async || {
        let id = api.probe(&cluster.endpoint(3)).await?.member_id;
        api.promote(&through, id).await?;
        Ok(id)
    })
    .await?;
    // A busy machine may have caused an election meanwhile.
    until("the new member to lead", async || {
        let (machine, id) = leader(cluster, 3).await?;
        if id != joined {
            api.move_leader(&cluster.endpoint(machine), joined).await?;
        }
        ensure!(leader(cluster, 3).await?.1 == joined, "another leader");
        Ok(())
    })
    .await?;
    // First, the new leader sees all others. Then the previous leader is killed.
    let endpoint = cluster.endpoint(3);
    until("the new leader to see all others", async || {
        let peers = api.active_peers(&endpoint).await?;
        ensure!(peers.len() >= 3, "{peers:?}");
        Ok(())
    })
    .await?;
    cluster.kill(first.0)?;
    until_within("the former leader to be missed", NOTICED, async || {
        let peers = api.active_peers(&endpoint).await?;
        ensure!(!peers.contains(&first.1), "{peers:?}");
        Ok(())
    })
    .await
}

/// Machine and ID of the leader, according to machine `asked`. Waits until all members answer.
async fn leader(cluster: &Cluster, asked: u8) -> Result<(u8, MemberId)> {
    until("a leader", async || {
        let mut ids = Vec::new();
        let mut leader = None;
        for machine in (0..3).chain((asked == 3).then_some(3)) {
            if let Ok(answer) = cluster.api().probe(&cluster.endpoint(machine)).await {
                ids.push((machine, answer.member_id));
                leader = if machine == asked {
                    answer.leader
                } else {
                    leader
                };
            }
        }
        ensure!(ids.len() >= 3, "only {ids:?} answer");
        let leader = ids.into_iter().find(|(_, id)| Some(*id) == leader);
        leader.context("the leader does not answer")
    })
    .await
}
