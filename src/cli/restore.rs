//! `seedbed restore`: creates an EtcdRestore, shows its plan, asks, and follows it.

use std::error::Error;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;

use super::inventory::ask;
use super::seed::{self, Owner};
use super::{printable, reason};
use crate::conditions::READY;
use crate::crd::{
    EtcdRestore, EtcdRestoreSpec, RestorePhase, RestorePlan, RestoreRole, RestoreSource,
    RestoredBackup, RestoredCluster, RestoredKind, Survivors,
};
use crate::kube_ext::read::{get, list};
use crate::objects::names::ANNOTATION_APPROVE;
use crate::runtime::clock::Clock;

const POLL: Duration = Duration::from_millis(500);
/// How long a restore may be blocked before the command gives up. A status that is some seconds old can block it, too.
const BLOCKED: Duration = Duration::from_secs(20);
/// How long the operator may take to notice a new object.
const UNSEEN: Duration = Duration::from_secs(60);

/// Repair a lost quorum, or go back to a backup.
///
/// Shows a plan, and stops nothing until you agree. Without --backup, the surviving member with the newest data becomes the first
/// member of a new etcd cluster. Old data is moved aside, and machines that still run join again. If you interrupt the command,
/// run it again to go on. Uses the current kubeconfig, which is that of the seed.
#[derive(Args)]
pub(super) struct Restore {
    /// Name of a ControlPlane, or else of an EtcdCluster.
    name: String,

    /// Namespace. Default: the current context's.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Restore this backup, or the `latest`.
    #[arg(long, value_name = "NAME", requires = "identity")]
    backup: Option<String>,

    /// File with the age identity that opens the backup. The seed has it until the restore ends.
    #[arg(long, value_name = "FILE", requires = "backup")]
    identity: Option<PathBuf>,

    /// A machine that must not become the first member, even if it answers. May be repeated.
    #[arg(long, value_name = "MACHINE")]
    lost: Vec<String>,

    /// Approve the plan without asking. This confirms that unreachable machines are off.
    #[arg(long)]
    yes: bool,
}

pub(super) async fn restore(args: Restore, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let (client, namespace) = seed::connect(args.namespace.clone()).await?;
    let api: Api<EtcdRestore> = Api::namespaced(client.clone(), &namespace);
    let all = list(&api, &ListParams::default())
        .await
        .map_err(|error| reason(&error))?;
    let own = all
        .items
        .iter()
        .filter(|one| one.spec.cluster_ref.name == args.name);
    let name = match own.clone().find(|one| one.phase().is_under_way()) {
        Some(begun) => {
            writeln!(out, "EtcdRestore {} is under way.", begun.name_any())?;
            begun.name_any()
        }
        None => create(&args, &client, &namespace).await?,
    };
    let done = follow(&api, &name, &args, out).await?;
    let to_do = done.status.iter().flat_map(|status| &status.to_do);
    let to_do: Vec<String> = to_do
        .map(|text| format!("  - {}\n", printable(text)))
        .collect();
    let (cluster, to_do) = (&args.name, to_do.concat());
    writeln!(
        out,
        "\netcd of {cluster} is restored. Its API server starts, and the other machines join one by one:\n\n  \
         seedbed status {cluster} -n {namespace}\n\nLeft for you:\n{to_do}"
    )?;
    Ok(())
}

/// Creates the EtcdRestore and the Secret that it owns. Returns its name.
async fn create(
    args: &Restore,
    client: &Client,
    namespace: &str,
) -> Result<String, Box<dyn Error>> {
    let kind = match seed::required_owner(client, namespace, &args.name).await? {
        Owner::ControlPlane(_) => RestoredKind::ControlPlane,
        Owner::EtcdCluster(_) => RestoredKind::EtcdCluster,
    };
    let identity = args
        .identity
        .as_deref()
        .map(super::backup::identity_text)
        .transpose()?;
    let now = Clock::system().now().strftime("%Y%m%d-%H%M%S");
    let name = format!("{}-{now}", args.name);
    let secret_name = format!("{name}.identity");
    let backup = args.backup.clone().map(|name| RestoredBackup {
        name,
        identity_secret_name: secret_name.clone(),
    });
    let spec = EtcdRestoreSpec {
        cluster_ref: RestoredCluster {
            kind,
            name: args.name.clone(),
        },
        source: RestoreSource {
            survivors: backup.is_none().then_some(Survivors {}),
            backup,
        },
        lost_machines: args.lost.clone(),
    };
    let (api, params) = (
        Api::namespaced(client.clone(), namespace),
        PostParams::default(),
    );
    let created = api.create(&params, &EtcdRestore::new(&name, spec)).await;
    let created: EtcdRestore = created.map_err(|error| reason(&error))?;
    if let Some(identity) = identity {
        let mut secret = Secret {
            string_data: Some([("identity".to_owned(), (*identity).clone())].into()),
            ..Secret::default()
        };
        secret.metadata.name = Some(secret_name);
        secret.metadata.owner_references =
            Some(created.controller_owner_ref(&()).into_iter().collect());
        let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
        secrets
            .create(&params, &secret)
            .await
            .map_err(|error| reason(&error))?;
    }
    Ok(name)
}

/// Asks for the approval, and prints what happens until the restore has completed. Deletes one that is not approved.
async fn follow(
    api: &Api<EtcdRestore>,
    name: &str,
    args: &Restore,
    out: &mut impl Write,
) -> Result<EtcdRestore, Box<dyn Error>> {
    let clock = Clock::system();
    let (mut told, mut phase, mut since) = (String::new(), None, clock.monotonic());
    let why = loop {
        let restore = get(api, name).await.map_err(|error| reason(&error))?;
        let status = restore.status.clone().unwrap_or_default();
        if phase != status.phase {
            (phase, since) = (status.phase, clock.monotonic());
        }
        let lasted = clock.monotonic().saturating_sub(since);
        let ready = status.conditions.iter().find(|one| one.type_ == READY);
        let message = printable(ready.map_or("", |ready| &ready.message));
        let approved = restore.annotations().get(ANNOTATION_APPROVE);
        match (phase, status.plan) {
            (Some(RestorePhase::Completed), _) => return Ok(restore),
            (None, _) if lasted > UNSEEN => {
                break "no operator has looked at the restore; see whether one runs and watches this namespace".to_owned();
            }
            (Some(RestorePhase::Blocked), _) if lasted > BLOCKED => break message,
            (Some(RestorePhase::AwaitingApproval), Some(plan)) if approved != Some(&plan.hash) => {
                writeln!(out, "\n{}", printable(&described(&args.name, &plan)))?;
                if !args.yes && ask(&format!("Type {} to go on:", args.name))? != args.name {
                    break "not approved, so nothing has changed".to_owned();
                }
                let patch = Patch::Merge(
                    json!({"metadata": {"annotations": {ANNOTATION_APPROVE: plan.hash}}}),
                );
                api.patch(name, &PatchParams::default(), &patch)
                    .await
                    .map_err(|error| reason(&error))?;
            }
            (None | Some(RestorePhase::AwaitingApproval), _) => {}
            (Some(RestorePhase::Blocked), _) if lasted < BLOCKED / 4 => {}
            _ if message == told => {}
            _ => {
                writeln!(out, "{message}")?;
                told = message;
            }
        }
        tokio::time::sleep(POLL).await;
    };
    api.delete(name, &DeleteParams::default())
        .await
        .map_err(|error| reason(&error))?;
    Err(why.into())
}

/// A plan, for the person who approves it.
fn described(cluster: &str, plan: &RestorePlan) -> String {
    let source = match &plan.source_time {
        Some(time) => format!("backup {}, taken at {time}", plan.source),
        None => format!("the data on {}", plan.source),
    };
    let width = plan
        .machines
        .iter()
        .map(|one| one.name.len())
        .max()
        .unwrap_or(0);
    let rows = plan.machines.iter().map(|machine| {
        let what = match machine.role {
            RestoreRole::Founder => "starts the new cluster",
            RestoreRole::NewFounder => {
                "MUST BE OFF; starts the new cluster once you have installed it again"
            }
            RestoreRole::Rejoins => "stops, then joins the new cluster",
            RestoreRole::Off => {
                "MUST BE OFF or erased: unreachable machines may still serve the old cluster"
            }
        };
        format!("  {:width$}  {what}\n", machine.name)
    });
    format!(
        "Restore of {cluster}\n\n  Source: {source} (revision {})\n  Lost:   {}\n\n{}\n\
         The API is down until the new cluster runs. Old data is moved aside, not deleted.",
        plan.revision,
        plan.expected_loss,
        rows.collect::<String>()
    )
}
