//! A cluster that manages itself is restored from a temporary seed, with the commands of `docs/moving.md`.

use std::fs;

use anyhow::{Context, Result, ensure};
use testbed::s3::S3;
use testbed::wait::block_until;

use crate::edits;
use crate::manual::{self, Excerpt, commands_of_the_readme};
use crate::site::{Site, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};

const STATUS: &str = "seedbed status prod -n clusters";

#[test]
fn a_spare_server_brings_a_cluster_that_manages_itself_back_to_a_backup() -> Result<()> {
    on_servers(4, "10.0.0.10", |site| {
        let manual = Manual::for_seed_on(4)?;
        found(site)?;
        let _store = back_up(site)?;
        site.run("kubectl delete configmap saved")?;

        manual.make_seed(site)?;
        tell("rescue", &manual.outside(site, &manual.from_backup)?);
        block_until("all machines", MACHINES_LIMIT, || {
            manual.outside(site, STATUS)
        })?;
        manual.give_back(site)?;
        let data = site.servers.servers[3].file("/var/lib/etcd/member");
        ensure!(!data.exists(), "the spare server has kept the keys");
        site.run("seedbed backup now prod -n clusters").map(drop)
    })
}

#[test]
fn a_reinstalled_server_repairs_the_lost_quorum_of_a_cluster_that_manages_itself() -> Result<()> {
    on_servers(3, "10.0.0.10", |site| {
        let mut manual = Manual::for_seed_on(3)?;
        let with_delivery = "seedbed deliver prod server-3 -n clusters --yes; seedbed up";
        manual.erase = manual.erase.replace("seedbed up", with_delivery);
        found(site)?;
        // The survivor gets a member that keys.age does not know.
        site.run("seedbed reset prod server-1 -n clusters --return --yes && seedbed deliver prod server-1 -n clusters --yes")?;
        site.awaits("{.status.readyMachines} {.status.etcdMembers}", "3/3 3/3")?;
        site.servers.servers[1].power_off()?;
        site.run("echo server-3 | seedbed reset prod server-3 --force -f cluster.yaml")?;
        let said = site.fails(STATUS)?;
        ensure!(said.contains("seedbed status -f"), "{said}");

        manual.make_seed(site)?;
        tell("rescue", &manual.outside(site, &manual.from_survivor)?);
        site.servers.servers[1].boot()?;
        let wait = "kubectl -n clusters wait controlplanes.seedbed.dev/prod --timeout=5m";
        manual.outside(
            site,
            &format!("{wait} --for=jsonpath={{.status.readyMachines}}=2/3"),
        )?;
        manual.give_back(site)
    })
}

fn found(site: &Site) -> Result<()> {
    let [init, up] = commands_of_the_readme()?;
    site.run(&format!("{init} && fit-to-testbed cluster.yaml && {up}"))?;
    site.run("kubectl create configmap saved").map(drop)
}

/// The blocks of commands in the manual.
struct Manual {
    /// Name of the server that becomes the seed.
    server: String,
    make_seed: String,
    from_backup: String,
    from_survivor: String,
    give_back: String,
    erase: String,
}

impl Manual {
    fn for_seed_on(number: u8) -> Result<Self> {
        let server = format!("server-{number}");
        let read = |excerpt: Excerpt| {
            let block = excerpt.block()?;
            let block = block.replace("10.0.0.14", &format!("10.0.0.1{number}"));
            anyhow::Ok(block.replace("server-4", &server))
        };
        Ok(Self {
            make_seed: read(manual::MAKE_TEMPORARY_SEED)?
                .replace("seedbed up", "fit-to-testbed rescue.yaml; seedbed up"),
            from_backup: read(manual::RESCUE_FROM_BACKUP)?,
            from_survivor: read(manual::RESCUE_FROM_SURVIVOR)?,
            give_back: read(manual::GIVE_CLUSTER_BACK)?,
            erase: read(manual::ERASE_TEMPORARY_SEED)?,
            server,
        })
    }

    fn make_seed(&self, site: &Site) -> Result<()> {
        site.run(&format!("set -e; {}", self.make_seed)).map(drop)
    }

    /// Runs commands with the temporary seed as the current context.
    fn outside(&self, site: &Site, block: &str) -> Result<String> {
        let export = self.make_seed.lines().last().context("no commands")?;
        let confirmed = block.replace('\n', " <<<prod\n") + " <<<prod";
        site.run(&format!("set -e; {export}; {confirmed}"))
    }

    fn give_back(&self, site: &Site) -> Result<()> {
        site.awaits(
            r#"{.status.conditions[?(@.type=="Paused")].reason}"#,
            "Moved",
        )?;
        tell("rescue", &self.outside(site, &self.give_back)?);
        let Self { server, erase, .. } = self;
        tell(
            "rescue",
            &site.run(&format!("set -e; echo {server} | {erase}"))?,
        );
        // Without an image in the spec, agents follow the cluster's own operator again.
        site.awaits("{.status.etcdMembers}{.spec.agent.image}", "3/3")?;
        site.run("kubectl get configmap saved").map(drop)
    }
}

/// Has backups go to a bucket, and takes one.
fn back_up(site: &Site) -> Result<S3> {
    let laptop = &site.servers.laptop;
    let address = (laptop.address(), 9000).into();
    let s3 = S3::start(site.state, Some(laptop.namespace()), address)?;
    site.run("cp .config/seedbed/identity.txt .")?;
    site.change(&edits::bucket(&s3.spec()))?;
    fs::write(laptop.file("/root/s3.json"), s3.secret().to_string())?;
    site.run("kubectl -n clusters apply -f s3.json -f cluster.yaml && seedbed backup now prod -n clusters")?;
    Ok(s3)
}
