//! A copy of `examples/gitops` that Flux applies to the seed, and the overlay `staging` as the seed shows it.

use std::fs;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::checkout;
use testbed::flux::{self, Flux};
use testbed::stage::condition_of;
use testbed::wait::block_until;

use super::images::REGISTRY;
use crate::edits;
use crate::manifest::{Edit, Manifest};
use crate::manual;
use crate::outcome::Observed;
use crate::separate_seed::create_ssh_secret;
use crate::site::{KUBECONFIG, Site};
use crate::stage::{MACHINES_LIMIT, tell};

pub const CONTROL_PLANE: &str = "controlplanes.seedbed.dev/staging-cluster";
pub const POOL: &str = "nodepools.seedbed.dev/staging-workers";
/// The overlay's patches.
pub const SERVERS: &str = "clusters/staging/control-plane.yaml";
const WORKERS: &str = "clusters/staging/workers.yaml";
/// kubectl in the cluster from Git.
pub const KUBECTL: &str = "kubectl --kubeconfig staging.kubeconfig --request-timeout=10s";

pub struct Repository<'a> {
    pub site: &'a Site<'a>,
    pub flux: Flux,
}

impl<'a> Repository<'a> {
    /// Starts Flux, with the example as its source. The example has the addresses of these servers, and nothing applies it yet.
    pub fn start(site: &'a Site<'a>) -> Result<Self> {
        let laptop = &site.servers.laptop;
        let flux = Flux::start(
            site.state,
            &laptop.file(KUBECONFIG),
            Some(laptop.namespace()),
            &checkout().join("examples/gitops"),
        )?;
        let base = flux.file("base/control-plane.yaml");
        fs::copy(&base, site.home("base.yaml"))?;
        site.run("fit-to-testbed base.yaml")?;
        fs::copy(site.home("base.yaml"), &base)?;
        for file in [SERVERS, WORKERS].map(|file| flux.file(file)) {
            let text = fs::read_to_string(&file)?.replace("10.10.0.21", "10.0.0.15");
            fs::write(&file, text.replace("10.10.0.", "10.0.0."))?;
        }
        // Flux runs beside the seed, where the registry has no name.
        let file = flux.file("flux/operator/seedbed.yaml");
        let mut operator = Manifest::read(&file)?;
        let source = &mut operator.object("OCIRepository")?["spec"];
        let url = source["url"].as_str().context("no URL")?;
        source["url"] = json!(url.replace("registry.example.net", &REGISTRY.to_string()));
        source["certSecretRef"] = json!({"name": "registry-ca"});
        operator.write(&file)?;

        let repository = Self { site, flux };
        repository.edit(SERVERS, &edits::short_loss_timeout())?;
        site.run("kubectl create namespace flux-system")?;
        repository.sync("clusters", &json!({"url": flux::URL, "interval": "2s"}))?;
        Ok(repository)
    }

    /// Follows the example's README in an empty seed, for the cluster `staging`.
    pub fn follow_the_readme(&self) -> Result<()> {
        let site = self.site;
        site.run(&manual::PUSH_CHART.block()?)?;
        site.run(
            "kubectl create namespace seedbed-system &&
             kubectl -n seedbed-system create secret generic registry-ca --from-file=ca.crt=/usr/local/share/ca-certificates/testbed.crt",
        )?;
        create_ssh_secret(site)?;

        let began = Instant::now();
        self.sync("seedbed", &json!({}))?;
        self.sync("staging", &json!({"timeout": "30s", "retryInterval": "2s"}))?;
        site.run(
            "kubectl -n flux-system wait kustomization/seedbed --for=condition=Ready --timeout=5m",
        )?;
        site.run(
            "kubectl -n seedbed-system wait helmrelease/seedbed --for=condition=Ready --timeout=0",
        )?;
        self.is_healthy()?;
        tell(
            "gitops",
            &format!(
                "one commit has made the operator, three servers and a worker in {:.0?}",
                began.elapsed()
            ),
        );
        site.run("kubectl -n clusters get secret staging-cluster-kubeconfig -o jsonpath={.data.value} | base64 -d >staging.kubeconfig")?;
        self.observed().start_application()
    }

    /// Applies one object of `flux/sync.yaml`, with a patch for its spec.
    fn sync(&self, name: &str, patch: &Value) -> Result<()> {
        let mut objects = Manifest::read(&self.flux.file("flux/sync.yaml"))?.objects;
        let object = objects
            .iter_mut()
            .find(|object| object["metadata"]["name"] == name);
        let object = object.with_context(|| format!("the example has no {name}"))?;
        json_patch::merge(&mut object["spec"], patch);
        self.apply(object)
    }

    pub fn observed(&self) -> Observed<'a> {
        let seed = self.site.seedbed("staging-cluster");
        self.site.observed_with("/root/staging.kubeconfig", seed)
    }

    pub fn apply(&self, object: &Value) -> Result<()> {
        self.site
            .run(&format!("kubectl apply -f - <<'END'\n{object}\nEND"))
            .map(drop)
    }

    /// Edits a file, and commits that.
    pub fn edit(&self, file: &str, edit: &Edit) -> Result<()> {
        let flux = &self.flux;
        let file = flux.file(file);
        Manifest::read(&file)?.edited(edit)?.write(&file)?;
        flux.commit().map(drop)
    }

    /// Commits the objects that an edit adds, as the overlay's only ones beside the base.
    pub fn add(&self, file: &str, edit: &Edit) -> Result<()> {
        let flux = &self.flux;
        let overlay = flux.file("clusters/staging");
        Manifest::default()
            .edited(edit)?
            .write(&overlay.join(file))?;
        let index = overlay.join("kustomization.yaml");
        let mut kustomization = Manifest::read(&index)?;
        kustomization.object("Kustomization")?["resources"] = json!(["../../base", file]);
        kustomization.write(&index)?;
        flux.commit().map(drop)
    }

    /// Waits until `check` accepts an object.
    pub fn awaits<T>(
        &self,
        object: &str,
        what: &str,
        check: impl Fn(&Value) -> Option<T>,
    ) -> Result<T> {
        awaits(self.site, object, what, check)
    }

    /// Waits for a finding with this reason and this text. Returns it.
    pub fn finds(&self, object: &str, reason: &str, text: &str) -> Result<Value> {
        let finding = self.awaits(
            object,
            &format!("the finding {reason} with {text:?}"),
            |found| {
                let mut findings = found["status"]["findings"].as_array()?.iter();
                findings
                    .find(|it| it["reason"] == reason && it.to_string().contains(text))
                    .cloned()
            },
        )?;
        tell("gitops", &finding.to_string());
        Ok(finding)
    }

    pub fn is_healthy(&self) -> Result<()> {
        for object in [CONTROL_PLANE, POOL] {
            self.awaits(object, &format!("{object} to be healthy"), |found| {
                let is_well = ["Ready", "AgentsConnected"]
                    .iter()
                    .all(|type_| condition_of(found, type_) == Some("True"));
                (is_well && found["status"]["health"] == "Healthy").then_some(())
            })?;
        }
        let restarts = self.site.run("kubectl -n seedbed-system get pods -l app.kubernetes.io/name=seedbed-delivery -o jsonpath={..restartCount}")?;
        ensure!(
            restarts.split(' ').all(|count| count == "0"),
            "the delivery has crashed"
        );
        Ok(())
    }
}

/// Waits until `check` accepts an object of a seed with the delivery.
pub fn awaits<T>(
    site: &Site,
    object: &str,
    what: &str,
    check: impl Fn(&Value) -> Option<T>,
) -> Result<T> {
    let found = block_until(what, MACHINES_LIMIT, || {
        let found = site.get(object)?;
        let is_current = found["status"]["observedGeneration"] == found["metadata"]["generation"];
        check(&found)
            .filter(|_| is_current)
            .with_context(|| format!("{:#}", found["status"]["findings"]))
    });
    found.with_context(|| {
        let look = "kubectl -n seedbed-system get pods; kubectl -n seedbed-system logs deployment/seedbed-delivery-clusters --tail=60
                    kubectl get kustomizations,helmreleases,ocirepositories -A";
        site.attempt(look).unwrap_or_default().1
    })
}
