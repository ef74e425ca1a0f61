//! Clusters that a seed sets up by itself on plain servers: from the quickstart, and from commits to `examples/gitops`.
//!
//! The seed is one more server, and pulls the images that buildah has made of the Dockerfile. So the operator and the delivery run
//! as real pods, with the chart's rights.

mod commits;
mod images;
mod quickstart;
mod repository;
mod seeds;

use anyhow::Result;

use self::images::Images;
use self::repository::Repository;
use crate::journey::{Journey, Step};
use crate::leaving::cluster::Cluster;
use crate::leaving::{faults, planned};
use crate::separate_seed::make_seed;
use crate::site::on_servers;

/// The number of the seed's server.
const SEED: u8 = 7;

type OnCluster = fn(&Cluster<'_>) -> Result<()>;
type OnRepository = fn(&Repository<'_>) -> Result<()>;

/// Servers 1 to 5 are `cp-1` to `cp-5`, and 6 is the worker.
const WITH_KUBECTL: &[Step<OnCluster>] = steps![
    quickstart::as_written,
    quickstart::lost_seed,
    planned::five_to_three,
    faults::cut_off_server,
    faults::server_declared_gone,
    planned::removed_worker,
];
/// Servers 1 to 3 serve, 4 is a spare, and 5 and 6 are for workers.
const WITH_FLUX: &[Step<OnRepository>] = steps![
    seeds::seed_from_git,
    commits::argument,
    commits::backup_and_restore,
    commits::stopped_kubelet,
    commits::awkward_worker,
    seeds::rebuilt_and_restored_seed,
    // It leaves server-1 off.
    commits::dead_server,
];

#[test]
fn journey() {
    // Built first, because a cluster that runs would slow this down.
    let images = Images::build().unwrap();
    testbed::flux::programs().unwrap();
    Journey::default()
        .leg(WITH_KUBECTL, |steps| {
            on_servers(SEED, "10.0.0.10", |site| {
                make_seed(site, SEED)?;
                let _registry = images.publish(site)?;
                let cluster = Cluster { site };
                if !steps.begin_with("as_written") {
                    quickstart::as_written(&cluster)?;
                }
                steps.run(|step| {
                    site.with_one_holder(|| step(&cluster))?;
                    cluster.observed().check()
                })
            })
        })
        .leg(WITH_FLUX, |steps| {
            on_servers(SEED, "10.0.0.10", |site| {
                make_seed(site, SEED)?;
                let _registry = images.publish(site)?;
                let repository = Repository::start(site)?;
                if !steps.begin_with("seed_from_git") {
                    seeds::seed_from_git(&repository)?;
                }
                steps.run(|step| {
                    site.with_one_holder(|| step(&repository))?;
                    repository.is_healthy()?;
                    repository.observed().check()
                })
            })
        })
        .end();
}
