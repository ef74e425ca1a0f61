//! What happens to the seed itself.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::stage::condition_of;

use super::repository::{CONTROL_PLANE, Repository};
use crate::manifest::{Base, Edit, Manifest};
use crate::manual;
use crate::separate_seed::empty_the_seed;

/// Flux first manages the seed's own manifest. Then the seed is emptied, and the example's HelmRelease brings the operator.
pub fn seed_from_git(repository: &Repository<'_>) -> Result<()> {
    let site = repository.site;
    flux_takes_over(repository)?;
    site.run("kubectl -n flux-system delete kustomization seed")?;
    empty_the_seed(site)?;
    repository.follow_the_readme()
}

/// A line that is deleted in Git leaves the spec, although `up` of an earlier release has written it.
fn flux_takes_over(repository: &Repository<'_>) -> Result<()> {
    let site = repository.site;
    let flux = &repository.flux;
    let seed = "controlplanes.seedbed.dev/seed";
    let file = site.home("seed.yaml");
    Manifest::read(&file)?.edited(&two_fields())?.write(&file)?;
    site.run(&format!(
        r#"set -e
           kubectl -n clusters patch {seed} --field-manager=unknown --type=merge -p '{{"spec": {{"backup": {{"timeZone": "Europe/Berlin"}}}}}}'
           seedbed up -f seed.yaml --yes"#
    ))?;
    fs::create_dir(flux.file("seed"))?;
    fs::copy(
        site.servers.laptop.file("/root/seed.yaml"),
        flux.file("seed/seed.yaml"),
    )?;
    flux.commit()?;
    repository.apply(&json!({
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization", "metadata": {"name": "seed", "namespace": "flux-system"},
        "spec": {"sourceRef": {"kind": "GitRepository", "name": "clusters"}, "path": "./seed", "interval": "10m", "prune": false},
    }))?;
    site.run("kubectl -n flux-system wait kustomization/seed --for=condition=Ready --timeout=2m")?;
    repository.edit("seed/seed.yaml", &without_them())?;
    repository.awaits(seed, "both fields to leave", |found| {
        let backup = &found["spec"]["backup"];
        (backup["retention"].is_null() && backup["timeZone"].is_null()).then_some(())
    })
}

/// Git alone makes a new cluster of the same machines, which must reach none. A backup of the seed brings the old one back.
pub fn rebuilt_and_restored_seed(repository: &Repository<'_>) -> Result<()> {
    let site = repository.site;
    let machines = || {
        let look = "ls -l --full-time /var/lib/seedbed/first-boot /run/seedbed-deliver/log /etc/kubernetes/pki/ca.crt 2>&1; ls /usr/bin/kubelet 2>&1; true";
        (1..=5)
            .map(|number| site.server(number).shell_output(look))
            .collect::<Result<Vec<_>>>()
    };
    let (before, members) = (
        machines()?,
        site.get("etcdclusters.seedbed.dev/staging-cluster")?["status"]["ledger"]["slots"].take(),
    );
    let mut backup = site.get("secrets,configmaps,controlplanes,etcdclusters,nodepools")?;
    let objects = backup["items"].as_array_mut().unwrap();
    objects.retain(|object| {
        object["metadata"]["name"]
            .as_str()
            .is_some_and(|name| name.starts_with("staging-"))
    });
    objects.iter_mut().for_each(as_velero_restores);

    lose(repository)?;
    suspend(repository, false)?;
    repository.finds(CONTROL_PLANE, "MachinesInUse", "")?;
    // Many rounds of the delivery.
    site.run("sleep 30")?;
    ensure!(machines()? == before, "a machine was changed");

    lose(repository)?;
    fs::write(
        site.servers.laptop.file("/root/backup.json"),
        backup.to_string(),
    )?;
    site.run("kubectl create -f backup.json")?;
    suspend(repository, false)?;
    repository.finds(CONTROL_PLANE, "Stalled", "seedbed.dev/reclaim")?;
    site.run(&manual::RECLAIM.block()?)?;
    repository.awaits(CONTROL_PLANE, "the cluster", |found| {
        (condition_of(found, "Ready") == Some("True")).then_some(())
    })?;
    repository.is_healthy()?;
    ensure!(machines()? == before, "a machine was changed");
    ensure!(
        site.get("etcdclusters.seedbed.dev/staging-cluster")?["status"]["ledger"]["slots"]
            == members
    );
    Ok(())
}

fn as_velero_restores(object: &mut Value) {
    let metadata = object["metadata"].as_object_mut().unwrap();
    metadata.retain(|field, _| {
        ["name", "namespace", "labels", "annotations"].contains(&field.as_str())
    });
    object.as_object_mut().unwrap().remove("status");
}

fn suspend(repository: &Repository<'_>, is_suspended: bool) -> Result<()> {
    let patch = json!({"spec": {"suspend": is_suspended}});
    repository
        .site
        .run(&format!(
            "kubectl -n flux-system patch kustomization staging --type=merge -p '{patch}'"
        ))
        .map(drop)
}

/// Takes from the seed all that it has of the cluster. The operator is off meanwhile, as that of a lost seed would be.
fn lose(repository: &Repository<'_>) -> Result<()> {
    suspend(repository, true)?;
    let lose = "set -e; kubectl -n seedbed-system scale deployment/seedbed --replicas=0
        kubectl -n seedbed-system wait pods -l app.kubernetes.io/name=seedbed --for=delete --timeout=2m
        own() { kubectl -n clusters get $1 -o name | grep /staging-; }
        own controlplanes,nodepools | xargs -I{} kubectl -n clusters annotate {} seedbed.dev/protected-
        own secrets | grep -e -kept- | xargs -I{} kubectl -n clusters annotate {} seedbed.dev/protected=false
        own controlplanes,nodepools,etcdclusters,secrets,configmaps | xargs kubectl -n clusters delete --ignore-not-found
        kubectl -n seedbed-system scale deployment/seedbed --replicas=1";
    repository.site.run(lose).map(drop)
}

fn two_fields() -> Edit {
    Edit::of(Base::Init)
        .spec(json!({"backup": {"retention": {"last": 30}, "timeZone": "Europe/Berlin"}}))
}

fn without_them() -> Edit {
    Edit::of(Base::Init)
        .after(two_fields())
        .spec(json!({"backup": {"retention": null, "timeZone": null}}))
}

validate![two_fields(), without_them()];
