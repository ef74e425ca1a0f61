//! `seedbed rotate`: replaces or extends the keys of a running cluster.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde_json::json;

use super::args::SiteArgs;
use super::seed;
use crate::context::Context;
use crate::crd::RotationKey;
use crate::domain::rfc3339;
use crate::ops::Result;
use crate::ops::rotate::{self, Place, Request};

/// Replace the CAs and keys of a cluster, while its applications run.
///
/// Sets spec.certificates.rotation.after to the present time, and follows. It says what will stop working, and asks, before the
/// old keys are retired. You can interrupt it, and run it again.
#[derive(Args)]
#[command(after_help = "Examples:
  seedbed rotate -f cluster.yaml
  seedbed rotate -f cluster.yaml --key ClusterCA
  seedbed rotate prod --extend")]
pub(super) struct Rotate {
    /// Name of a ControlPlane in the seed of the current kubeconfig. Default: the only cluster.
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Manifest of a cluster that manages itself. Its kubeconfig and keys.age get the new keys.
    #[arg(short, long = "file", value_name = "FILE", conflicts_with_all = ["name", "namespace"])]
    files: Vec<PathBuf>,

    /// Only this key. Can be given several times. Default: all.
    #[arg(long = "key", value_name = "KEY", ignore_case = true, value_parser = keys())]
    keys: Vec<RotationKey>,

    /// Keep the keys, and give the CAs a new life of spec.certificates.caValidity.
    #[arg(long, conflicts_with = "keys")]
    extend: bool,

    /// Do not ask.
    #[arg(short, long)]
    yes: bool,

    /// Only print the lines for a manifest in Git.
    #[arg(long)]
    print: bool,

    #[command(flatten)]
    site: SiteArgs,
}

fn keys() -> impl TypedValueParser<Value = RotationKey> {
    PossibleValuesParser::new(RotationKey::ALL.map(RotationKey::as_str)).try_map(|name| {
        let mut all = RotationKey::ALL.into_iter();
        all.find(|key| key.as_str().eq_ignore_ascii_case(&name))
            .ok_or("no such key")
    })
}

pub(super) async fn rotate(
    context: &Context,
    mut args: Rotate,
    out: &mut impl Write,
) -> Result<()> {
    args.keys.sort();
    args.keys.dedup();
    let (now, keys) = (
        rfc3339(context.clock.now()),
        Some(&args.keys).filter(|keys| !keys.is_empty()),
    );
    let (certificates, verb, done) = match args.extend {
        true => (
            json!({"extendCAsAfter": now}),
            "Extend the CAs",
            "has extended CAs. Restart its pods and replace copied kubeconfigs before the old date",
        ),
        false => (
            json!({"rotation": {"after": now, "keys": keys}}),
            "Rotate the keys",
            "has new keys",
        ),
    };
    if args.print {
        let lines = crate::yaml::to_yaml(&json!({"spec": {"certificates": certificates}}))?;
        return Ok(write!(out, "{}", lines.replace("      keys: null\n", ""))?);
    }
    let site = (!args.files.is_empty())
        .then(|| args.site.open(context, &args.files, None))
        .transpose()?;
    let (place, namespace, name) = match &site {
        Some(site) => {
            let cluster = site.connect().await?.1;
            site.state.lock()?;
            site.state.add_recipients(context, &[], &site.manifest)?;
            (
                Place::Itself(site, Box::new(cluster)),
                site.namespace().to_owned(),
                site.name().to_owned(),
            )
        }
        None => {
            let (client, namespace, name) =
                seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
            context.confirm(
                &format!("{verb} of {namespace}/{name}?"),
                args.yes || args.name.is_some(),
            )?;
            (Place::Seed(client), namespace, name)
        }
    };
    let request = Request {
        context,
        namespace: &namespace,
        name: &name,
        certificates,
        has_agreed: args.yes,
    };
    Box::pin(rotate::rotate(place, &request)).await?;
    writeln!(out, "{name} {done}.")?;
    Ok(match &site {
        Some(site) => writeln!(
            out,
            "{} has a new kubeconfig and keys.age; replace your copies of them.",
            site.state.path().display()
        ),
        None => writeln!(
            out,
            "Get its kubeconfig with: seedbed kubeconfig {name} -n {namespace}"
        ),
    }?)
}
