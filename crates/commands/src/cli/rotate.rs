//! `seedbed rotate`: replaces or extends the keys of a running cluster.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use seedbed_core::crd::RotationKey;
use seedbed_diagnosis::Shell;
use seedbed_diagnosis::joined;
use serde_json::json;

use super::args::SiteArgs;
use super::seed;
use super::wrap::plain_for_stdout;
use crate::context::Context;
use crate::ops::Result;
use crate::ops::rotate::{self, Place, Request, Rotated, Wanted};

/// Replace the CAs and keys of a cluster, while its applications run.
///
/// Sets spec.certificates.rotation.after to the present time, and follows. It says what will stop working, and asks, before the
/// old keys are retired. You can interrupt it, and run it again with the same options, but you cannot cancel a rotation.
/// Another rotation that is under way ends first.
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
    let (wanted, verb) = match args.extend {
        true => (Wanted::Extension, "Extend the CAs"),
        false => (Wanted::Keys(&args.keys), "Rotate the keys"),
    };
    if args.print {
        return print(context, wanted, out);
    }
    let site = (!args.files.is_empty())
        .then(|| args.site.open(context, &args.files, None))
        .transpose()?;
    let (place, namespace, name) = match &site {
        Some(site) => {
            let cluster = site.connect().await?.1;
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
        wanted,
        has_agreed: args.yes,
    };
    let Rotated { keys, backup } = Box::pin(rotate::rotate(place, &request)).await?;
    let keys = joined(keys.iter().map(|key| key.as_str())).unwrap_or_default();
    let mut text = match wanted {
        Wanted::Keys(_) => format!("{name} has new keys: {keys}.\n"),
        Wanted::Extension => format!(
            "{name} has extended CAs. Restart its pods and replace copied kubeconfigs before the old date.\n"
        ),
    };
    text.extend(backup.map(|backup| format!("Backup {backup} has them.\n")));
    text += &match &site {
        Some(site) => format!(
            "{} has a new kubeconfig and keys.age. Replace your copies of them, and your off-site backup:\n\n  {}\n",
            site.state.path().display(),
            Shell::without_api(&site.flags).back_up_here()
        ),
        None => format!("Get its kubeconfig with: seedbed kubeconfig {name} -n {namespace}\n"),
    };
    Ok(write!(out, "{}", plain_for_stdout(&text))?)
}

/// Names every key, because no kind of apply can be relied on to remove the list of an earlier `--key`.
fn print(context: &Context, mut wanted: Wanted<'_>, out: &mut impl Write) -> Result<()> {
    if let Wanted::Keys([]) = wanted {
        wanted = Wanted::Keys(&RotationKey::ALL);
        writeln!(
            out,
            "# Leave out Encryption if that is off, and EtcdCA if etcd is not stacked."
        )?;
    }
    let spec = json!({"spec": {"certificates": wanted.certificates(context.clock.now())}});
    Ok(write!(out, "{}", seedbed_core::yaml::to_yaml(&spec)?)?)
}
