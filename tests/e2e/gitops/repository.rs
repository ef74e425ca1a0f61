//! A copy of `examples/gitops` that Flux applies to the seed, and the overlay `staging` as the seed shows it.

use std::fs;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::application::Journal;
use testbed::checkout;
use testbed::flux::{self, Flux};
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::{Edit, Manifest};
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
    flux: Option<Flux>,
}

impl<'a> Repository<'a> {
    pub fn without_flux(site: &'a Site<'a>) -> Self {
        Self { site, flux: None }
    }

    /// Adds the delivery to the seed, and commits the example with the addresses of these servers.
    pub fn found(site: &'a Site<'a>) -> Result<Self> {
        super::add_the_delivery(site)?;
        let laptop = &site.servers.laptop;
        let example = checkout().join("examples/gitops");
        let flux = Flux::start(
            site.state,
            &laptop.file(KUBECONFIG),
            Some(laptop.namespace()),
            &example,
        )?;
        let base = flux.file("base/control-plane.yaml");
        fs::copy(&base, laptop.file("/root/base.yaml"))?;
        site.run("fit-to-testbed base.yaml")?;
        fs::copy(laptop.file("/root/base.yaml"), &base)?;
        for file in [SERVERS, WORKERS].map(|file| flux.file(file)) {
            let text = fs::read_to_string(&file)?.replace("10.10.0.21", "10.0.0.15");
            fs::write(&file, text.replace("10.10.0.", "10.0.0."))?;
        }
        let mut sync: Vec<Value> =
            serde_saphyr::from_multiple(&fs::read_to_string(flux.file("flux/sync.yaml"))?)?;
        json_patch::merge(
            &mut sync[0],
            &json!({"spec": {"url": flux::URL, "interval": "2s"}}),
        );
        // Flux's controller for Helm is not built, and `up` has installed the operator.
        json_patch::merge(
            &mut sync[2],
            &json!({"spec": {"dependsOn": null, "timeout": "30s", "retryInterval": "2s"}}),
        );

        let repository = Self {
            site,
            flux: Some(flux),
        };
        repository.edit(SERVERS, &edits::short_loss_timeout())?;
        let began = Instant::now();
        site.run("kubectl create namespace flux-system")?;
        [&sync[0], &sync[2]]
            .into_iter()
            .try_for_each(|object| repository.apply(object))?;
        repository.is_healthy()?;
        tell(
            "gitops",
            &format!(
                "one commit has made three servers and a worker in {:.0?}",
                began.elapsed()
            ),
        );
        site.run("kubectl -n clusters get secret staging-cluster-kubeconfig -o jsonpath={.data.value} | base64 -d >staging.kubeconfig")?;
        let application = testbed::application::objects();
        site.run(&format!("{KUBECTL} apply -f - <<'END'\n{application}\nEND"))?;
        site.run("kubectl --kubeconfig staging.kubeconfig rollout status deployment/web deployment/client --timeout=5m")?;
        Ok(repository)
    }

    pub fn flux(&self) -> Result<&Flux> {
        self.flux.as_ref().context("this leg has no Flux")
    }

    pub fn apply(&self, object: &Value) -> Result<()> {
        self.site
            .run(&format!("kubectl apply -f - <<'END'\n{object}\nEND"))
            .map(drop)
    }

    /// Edits a file, and commits that.
    pub fn edit(&self, file: &str, edit: &Edit) -> Result<()> {
        let flux = self.flux()?;
        let file = flux.file(file);
        Manifest::read(&file)?.edited(edit)?.write(&file)?;
        flux.commit().map(drop)
    }

    /// Commits the objects that an edit adds, as the overlay's only ones beside the base.
    pub fn add(&self, file: &str, edit: &Edit) -> Result<()> {
        let flux = self.flux()?;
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
        let found = block_until(what, MACHINES_LIMIT, || {
            let found = self.site.get(object)?;
            let is_current =
                found["status"]["observedGeneration"] == found["metadata"]["generation"];
            check(&found)
                .filter(|_| is_current)
                .with_context(|| format!("{:#}", found["status"]["findings"]))
        });
        found.with_context(|| self.log_of_the_delivery())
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
        Journal::read(self.site.state).check_one_writer()
    }

    fn log_of_the_delivery(&self) -> String {
        let look = "kubectl -n seedbed-system get pods; kubectl -n seedbed-system logs deployment/seedbed-delivery-clusters --tail=60
                    kubectl -n flux-system get kustomizations";
        self.site.attempt(look).unwrap_or_default().1
    }
}
