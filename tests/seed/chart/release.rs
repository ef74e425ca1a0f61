//! A release of the chart in a real API server: permissions, pod security, upgrade and removal.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Parser as _;
use k8s_openapi::api::authorization::v1::{
    SelfSubjectRulesReview, SelfSubjectRulesReviewSpec, SubjectRulesReviewStatus,
};
use kube::api::PostParams;
use kube::{Api, Client};
use seedbed::runtime::permissions::{PERMISSIONS, Place};
use seedbed::runtime::preflight::{Missing, missing};
use seedbed::runtime::settings::Settings;
use serde_json::Value;
use testbed::wait::until;
use testbed::{Seed, StateDir, progress, seed, seed_access};

use super::{Grant, IMAGE, Operator, chart, helm, needed, only, render};

/// A release in a real API server.
pub struct Release<'a> {
    seed: &'a Seed,
    pub home: tempfile::TempDir,
}

impl Release<'_> {
    pub fn helm(&self, args: &[&str]) -> Result<String> {
        let kubeconfig = self.seed.admin_kubeconfig();
        let mut all = args.to_vec();
        all.extend(["--namespace", "seedbed-system"]);
        if args.first() != Some(&"uninstall") {
            all.extend(IMAGE);
        }
        helm(self.home.path(), Some(&kubeconfig), &all)
    }

    pub fn kubectl(&self, args: &[&str]) -> Result<String> {
        let mut command = self.seed.kubectl()?;
        progress::output(command.args(args))
    }

    fn names(&self, kinds: &str) -> Result<BTreeSet<String>> {
        let found = self.kubectl(&["get", kinds, "--all-namespaces", "--output=name"])?;
        Ok(found
            .lines()
            .filter(|name| {
                ["/sb", "/sb-lease", "/seedbed"]
                    .iter()
                    .any(|end| name.ends_with(end))
            })
            .map(str::to_owned)
            .collect())
    }
}

/// Everything that the client's user may do with resources in a namespace.
async fn allowed(client: &Client, namespace: &str) -> Result<BTreeSet<Grant>> {
    let review = SelfSubjectRulesReview {
        spec: SelfSubjectRulesReviewSpec {
            namespace: Some(namespace.to_owned()),
        },
        ..SelfSubjectRulesReview::default()
    };
    let api: Api<SelfSubjectRulesReview> = Api::all(client.clone());
    let answer = api.create(&PostParams::default(), &review).await?;
    let SubjectRulesReviewStatus {
        incomplete,
        resource_rules,
        ..
    } = answer.status.context("an answer")?;
    ensure!(!incomplete, "the API server does not know all rules");
    let mut grants = BTreeSet::new();
    for rule in resource_rules {
        let groups = rule.api_groups.unwrap_or_default();
        for group in &groups {
            for resource in rule.resources.iter().flatten() {
                for verb in &rule.verbs {
                    grants.insert((group.clone(), resource.clone(), verb.clone()));
                }
            }
        }
    }
    Ok(grants)
}

/// Clients for two service accounts of the operator's namespace: its own, and one with no Role.
struct Clients {
    operator: Client,
    other: Client,
}

impl Clients {
    async fn new(seed: &Seed) -> Result<Self> {
        let mut clients = Vec::new();
        for name in ["sb", "default"] {
            let kubeconfig = seed.kubeconfig_for_service_account("seedbed-system", name);
            clients.push(seed_access::client(&kubeconfig.await?).await?);
        }
        let [operator, other] = <[Client; 2]>::try_from(clients).map_err(|_| anyhow!("two"))?;
        Ok(Self { operator, other })
    }
}

/// Waits until the operator has all permissions: the authorizer sees a changed Role with a delay.
async fn nothing_missing(client: &Client, settings: &Settings) -> Result<()> {
    until("the operator's rights", async || {
        let found = missing(client, settings).await?;
        ensure!(found.is_empty(), "missing: {found:?}");
        Ok(())
    })
    .await
}

/// Waits until the operator has exactly these grants in addition to those of every service account.
async fn allows(clients: &Clients, namespace: &str, expected: &BTreeSet<Grant>) -> Result<()> {
    until("exactly these rights", async || {
        // Everybody may read one Lease.
        let common = &allowed(&clients.other, namespace).await? - expected;
        let found = &allowed(&clients.operator, namespace).await? - &common;
        let (lacks, exceeds) = (expected - &found, &found - expected);
        ensure!(
            lacks.is_empty() && exceeds.is_empty(),
            "in {namespace} it lacks {lacks:?} and may do beyond need {exceeds:?}"
        );
        Ok(())
    })
    .await
}

fn settings(args: &[&str]) -> Settings {
    let args = ["operator", "--namespace", "seedbed-system"]
        .iter()
        .chain(args);
    Operator::try_parse_from(args).expect("settings").settings
}

/// Checks which permissions the operator misses, and which ones the release grants, before and after an upgrade.
async fn check_rights(release: &Release<'_>, clients: &Clients) -> Result<()> {
    let client = &clients.operator;
    nothing_missing(client, &settings(&[])).await?;
    let both: BTreeSet<_> = needed(Place::Watched)
        .union(&needed(Place::Own))
        .cloned()
        .collect();
    allows(clients, "seedbed-system", &both).await?;
    allows(clients, "elsewhere", &BTreeSet::new()).await?;
    let wider = missing(client, &settings(&["--watch-namespaces", "elsewhere"])).await?;
    let rows = PERMISSIONS
        .iter()
        .filter(|row| row.place == Place::Watched)
        .count();
    ensure!(wider.len() == rows, "{wider:?}");
    let secrets = PERMISSIONS.iter().find(|row| row.resource == "secrets");
    let verbs = secrets.context("a row for Secrets")?.verbs.join(", ");
    let message = format!("RBAC does not allow {verbs} on secrets in namespace elsewhere");
    let told = |missing: &Missing| missing.to_string().starts_with(&message);
    ensure!(wider.iter().any(told), "{wider:?}");

    release.helm(&[
        "upgrade",
        "sb",
        &chart(),
        "--set",
        "watchNamespaces={elsewhere}",
    ])?;
    let wider = settings(&["--watch-namespaces", "elsewhere"]);
    nothing_missing(client, &wider).await?;
    allows(clients, "elsewhere", &needed(Place::Watched)).await?;
    allows(clients, "seedbed-system", &needed(Place::Own)).await
}

/// Checks that the pod meets the strictest pod security standard.
fn check_pod_security(release: &Release<'_>) -> Result<()> {
    release.kubectl(&[
        "label",
        "namespace",
        "seedbed-system",
        "pod-security.kubernetes.io/enforce=restricted",
    ])?;
    let objects = render(&[])?;
    let template = &only(&objects, "Deployment")["spec"]["template"];
    let pod = serde_json::json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "probe", "namespace": "seedbed-system"},
        "spec": template["spec"],
    });
    let create = |pod: &Value| -> Result<String> {
        let file = release.home.path().join("pod.json");
        std::fs::write(&file, pod.to_string())?;
        let file = file.display().to_string();
        release.kubectl(&["create", "--dry-run=server", "--filename", &file])
    };
    create(&pod).context("the restricted standard refuses the pod")?;
    let mut lax = pod;
    lax["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = true.into();
    match create(&lax) {
        Ok(_) => bail!("pod security is not enforced here, so this test shows nothing"),
        Err(error) => ensure!(format!("{error:#}").contains("restricted"), "{error:#}"),
    }
    Ok(())
}

/// A second release cannot manage the same namespace. Its operator would lead, too, and both would change the same machines.
fn check_second_release(release: &Release<'_>) -> Result<()> {
    let values = "crds.install=false,watchNamespaces={elsewhere}";
    let Err(refused) = release.helm(&["install", "second", &chart(), "--set", values]) else {
        bail!("two releases manage one namespace");
    };
    let refused = format!("{refused:#}");
    ensure!(refused.contains("Role \"seedbed\""), "{refused}");
    Ok(())
}

async fn install_upgrade_uninstall(seed: &Seed) -> Result<()> {
    let release = Release {
        seed,
        home: tempfile::tempdir()?,
    };
    release.kubectl(&["create", "namespace", "elsewhere"])?;
    let first = ["install", "sb", &chart(), "--create-namespace"];
    let dry_run: Vec<_> = first.iter().copied().chain(["--dry-run=server"]).collect();
    release.kubectl(&["create", "namespace", "seedbed-system"])?;
    release.helm(&dry_run)?;
    ensure!(
        release.names("deployments,roles")?.is_empty(),
        "a dry run made objects"
    );
    release.helm(&[first.as_slice(), &["--set", "crds.install=false"]].concat())?;

    let clients = Clients::new(seed).await?;
    let without = missing(&clients.operator, &settings(&[])).await?;
    let crds = without
        .iter()
        .filter(|missing| matches!(missing, Missing::Crd { .. }));
    ensure!(crds.count() == 4 && without.len() == 4, "{without:?}");

    let notes = release.helm(&["upgrade", "sb", &chart(), "--reset-values"])?;
    ensure!(notes.contains("watches: seedbed-system"), "{notes}");
    for crd in ["controlplanes", "etcdclusters", "nodepools", "etcdrestores"] {
        let crd = format!("crd/{crd}.seedbed.dev");
        release.kubectl(&[
            "wait",
            "--for=condition=Established",
            "--timeout=120s",
            &crd,
        ])?;
    }
    check_rights(&release, &clients).await?;
    check_second_release(&release)?;
    check_pod_security(&release)?;

    let made =
        release.names("deployments,roles,rolebindings,serviceaccounts,poddisruptionbudgets")?;
    ensure!(made.len() == 7, "{made:?}");
    super::optional::check(&release)?;
    super::protection::check(&release)?;
    super::protection::check_reused_values(&release)?;
    release.helm(&["uninstall", "sb"])?;
    let policies = "validatingadmissionpolicies,validatingadmissionpolicybindings";
    let left = release.kubectl(&["get", policies, "--output=name"])?;
    ensure!(!left.contains("seedbed"), "left behind: {left}");
    let left =
        release.names("deployments,roles,rolebindings,serviceaccounts,poddisruptionbudgets")?;
    ensure!(left.is_empty(), "left behind: {left:?}");
    let crds = release.kubectl(&["get", "crds", "--output=name"])?;
    ensure!(crds.lines().count() == 4, "the CRDs must stay: {crds}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_installs_upgrades_and_uninstalls() -> Result<()> {
    let state = StateDir::for_test("chart")?;
    let seed = Seed::start(&state, seed::Options::default()).await?;
    install_upgrade_uninstall(&seed)
        .await
        .with_context(|| seed.log_tails())
}
