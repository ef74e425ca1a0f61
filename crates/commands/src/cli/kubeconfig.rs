//! `seedbed kubeconfig`: prints the administrators' kubeconfig, or issues one for a user.

use std::error::Error;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use kube::Api;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{parse_go_duration, show};
use seedbed_core::pki::issue::issue_user;
use seedbed_core::pki::{Ca, secret_names};

use super::args::SiteArgs;
use super::seed;
use crate::context::Context;
use crate::ops::access::{Access, data, signer};
use crate::ops::argument;
use crate::ops::state::KUBECONFIG;

/// Bounds of `--ttl`.
const TTL: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(8760 * 3600)];

/// Print a kubeconfig for the cluster of a ControlPlane, or refresh a state directory.
///
/// Without --user, it is that of the administrators. With it, a new certificate is signed with the cluster's CA, as by `kubeadm
/// kubeconfig user`. Only `seedbed rotate` revokes certificates, so keep --ttl short. A new user has no permissions until you bind a role.
///
/// With --file, it saves the present kubeconfig and keys.age in the state directory instead, and does not apply the manifest. That
/// also works if the kubeconfig is lost, expired or revoked.
#[derive(Args)]
pub(super) struct Kubeconfig {
    /// Name of a ControlPlane. Default: the only cluster.
    name: Option<String>,

    /// Name of the user.
    #[arg(long, value_parser = subject)]
    user: Option<String>,

    /// A group of the user. Can be given several times.
    #[arg(long = "group", value_name = "GROUP", requires = "user", value_parser = subject)]
    groups: Vec<String>,

    /// How long the user's certificate is valid.
    #[arg(long, default_value = "8h", requires = "user", value_parser = ttl)]
    ttl: Duration,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Manifest of a cluster that manages itself. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE", conflicts_with_all = ["name", "namespace", "user"])]
    files: Vec<PathBuf>,

    /// With --file: the identity that opens keys.age or a backup. Default: ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE", requires = "files")]
    identity: Option<PathBuf>,

    #[command(flatten)]
    site: SiteArgs,
}

fn subject(text: &str) -> Result<String, &'static str> {
    let is_name = (1..=256).contains(&text.len()) && !text.contains(char::is_control);
    is_name
        .then(|| text.to_owned())
        .ok_or("give a name of 1 to 256 bytes on one line")
}

fn ttl(text: &str) -> Result<Duration, &'static str> {
    let given = parse_go_duration(text).ok();
    let given = given.filter(|ttl| (TTL[0]..=TTL[1]).contains(ttl));
    given.ok_or("give a duration from 1m to 8760h, such as 8h")
}

pub(super) async fn kubeconfig(
    context: &Context,
    args: Kubeconfig,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    if !args.files.is_empty() {
        let site = args.site.open(context, &args.files, args.identity)?;
        Box::pin(site.refresh()).await?;
        let path = std::path::absolute(site.state.file(KUBECONFIG))?;
        let (state, path) = (site.state.path().display(), argument(&path));
        return Ok(write!(
            out,
            "{state} has the present kubeconfig and keys.age.\n\n  export KUBECONFIG={path}\n"
        )?);
    }
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let object = seed::find::<ControlPlane>(&client, &namespace, &name).await?;
    let object = object.ok_or_else(|| {
        let name = show(&name);
        format!("there is no ControlPlane {name} in namespace {namespace:?}; give --namespace to look in another one")
    })?;
    let api = Api::namespaced(client, &namespace);
    let access = Access::read(&api, &name).await?;
    let mut access = access.in_working_order(context, &object).await;
    if let Some(user) = args.user {
        let name = secret_names::ca(&name, Ca::Cluster);
        let signer = signer(&name, &data(&api, &name).await?)?;
        let certificates = object.spec.certificates.as_ref();
        let algorithm = certificates
            .and_then(|given| given.key_algorithm)
            .unwrap_or_default();
        let now = context.clock.now();
        access.identity = issue_user((&user, &args.groups), &signer, algorithm, args.ttl, now)?;
        access.user = user;
    }
    Ok(out.write_all(access.text()?.as_bytes())?)
}
