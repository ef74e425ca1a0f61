//! Clusters that a seed sets up by itself on plain servers: from the quickstart, and from commits to `examples/gitops`.
//!
//! The seed is one more server, so the operator and the delivery run as real pods, with the chart's rights.

mod commits;
mod quickstart;
mod repository;
mod seeds;

use std::fs;

use anyhow::{Context, Result};
use testbed::checkout;

use self::repository::Repository;
use crate::journey::{self, Step};
use crate::site::{KUBECONFIG, Site, on_servers};

type Steps = &'static [Step<fn(&Repository<'_>) -> Result<()>>];

/// The seed is from Helm. This leg has no use for Flux.
const QUICKSTART: Steps = steps![quickstart::as_written, quickstart::lost_seed];
/// The seed is from `up`, and no registry has Seedbed's image. Servers 1 to 3 serve, 4 is a spare, 5 and 6 are for workers.
const COMMITS: Steps = steps![
    commits::argument,
    commits::backup_and_restore,
    commits::stopped_kubelet,
    commits::awkward_worker,
    seeds::flux_takes_over,
    seeds::rebuilt_and_restored_seed,
    // It leaves server-1 off.
    commits::dead_server,
];

#[test]
fn journey() {
    journey::run(&[
        (QUICKSTART, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                make_seed(site, 4)?;
                let repository = Repository::without_flux(site);
                steps.run(|step| step(&repository))
            })
        }),
        (COMMITS, |steps| {
            on_servers(7, "10.0.0.10", |site| {
                make_seed(site, 7)?;
                let repository = Repository::found(site)?;
                steps.run(|step| step(&repository).and_then(|()| repository.is_healthy()))
            })
        }),
    ]);
}

/// Makes a seed of one server, which kubectl reaches from then on.
pub fn make_seed(site: &Site, number: u8) -> Result<()> {
    site.run(&format!(
        "set -e; seedbed init ubuntu@10.0.0.1{number} --name seed --without metrics-server >seed.yaml; fit-to-testbed seed.yaml
         seedbed up -f seed.yaml; install -D seed.seedbed/kubeconfig {KUBECONFIG}"
    ))
    .map(drop)
}

/// Installs the delivery in that seed, as the manual says.
pub fn add_the_delivery(site: &Site) -> Result<()> {
    site.run(
            "set -e; echo 'User ubuntu' | cat - .ssh/config >config
             kubectl -n seedbed-system create secret generic clusters-ssh --from-file=key=.ssh/id_ed25519 --from-file=.ssh/known_hosts --from-file=config",
        )?;
    let manual = fs::read_to_string(checkout().join("docs/delivery.md"))?;
    let install = manual
        .split("```sh\n")
        .find(|block| block.starts_with("helm template"));
    let install = install
        .and_then(|block| block.split("```").next())
        .context("no helm template")?;
    site.run(&format!(
        "set -eo pipefail\n{}",
        install.replace("prod.seedbed", "seed.seedbed")
    ))?;
    Ok(())
}
