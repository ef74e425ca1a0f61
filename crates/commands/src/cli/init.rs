//! `seedbed init`: asks servers over SSH, and prints a manifest for them. `draft` writes it, and is pure.

mod draft;
mod name;
mod plugin;
mod routes;
mod server;

use std::error::Error;
use std::io::Write;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use ipnet::IpNet;
use seedbed_core::crd::BuiltinName;
use seedbed_core::domain::KubeVersion;
use seedbed_core::machine_config::script::Needs;
use seedbed_core::versions;

use self::draft::{Cluster, Draft};
use self::plugin::Plugin;
use self::routes::Mirror;
use self::server::Server;
use super::args::SshConfig;
use super::{manifest, objects};
use crate::context::Context;
use crate::deliver::{self, Host};
use crate::ops::apply;
use crate::ops::identity::{self, Recipient};
use crate::ops::state::{PROXY, State};

/// Print a manifest for servers that you reach with SSH.
///
/// Asks each server for its name, its address and what kubeadm would detect, and changes nothing there. The manifest has the
/// newest preset and what these servers need beyond it, hourly backups, and protection from deletion.
/// Review it, and give it to `seedbed up` or to a seed.
#[derive(Args)]
pub(super) struct Init {
    /// Control-plane machines: host, user@host or aliases of your SSH configuration. Of an even number, the last is a spare.
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,

    /// A worker. Can be given several times.
    #[arg(long = "worker", value_name = "HOST")]
    workers: Vec<String>,

    /// A free address in the machines' network, which they share for the API. Without this or --endpoint, every machine
    /// forwards to the API servers by itself, which works in any network.
    #[arg(long, value_name = "ADDRESS")]
    virtual_ip: Option<IpAddr>,

    /// DNS name or address of your load balancer; with --virtual-ip, a name for that address.
    #[arg(long, value_name = "HOST")]
    endpoint: Option<String>,

    /// Name of the ControlPlane. Default: prod, or prod-2 and so on if prod.seedbed belongs to other servers.
    #[arg(long)]
    name: Option<String>,

    /// Namespace of the objects.
    #[arg(short, long, default_value = "clusters")]
    namespace: String,

    /// The network in which the machines reach each other, if they have several.
    #[arg(long, value_name = "CIDR")]
    network: Option<IpNet>,

    /// The network plugin: flannel, none, or a file with the manifest of another one.
    #[arg(long, value_name = "PLUGIN", default_value = "flannel")]
    cni: PathBuf,

    /// Leave out a built-in addon: flannel, network-policies or metrics-server. Can be given several times.
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = builtin)]
    without: Vec<BuiltinName>,

    /// The machines' proxy for downloads, images and backups. Default: https_proxy in the first one's /etc/environment.
    #[arg(long, value_name = "URL")]
    proxy: Option<String>,

    /// The state directory, which gets the password of a proxy. Default: NAME.seedbed.
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,

    /// A mirror from which containerd pulls the images of a registry. Can be given several times.
    #[arg(long = "registry-mirror", value_name = "REGISTRY=URL")]
    mirrors: Vec<Mirror>,

    /// Kubernetes version, such as v1.36.2, or 1.36 for its newest patch. Default: 1.37.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    kubernetes_version: Option<KubeVersion>,

    /// Public key of age that can decrypt backups and keys. Can be given several times. Default: that of
    /// ~/.config/seedbed/identity.txt, which is made if it is missing.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<Recipient>,

    #[command(flatten)]
    pub ssh: SshConfig,
}

fn builtin(text: &str) -> Result<BuiltinName, &'static str> {
    serde_json::from_value(text.into())
        .map_err(|_| "write flannel, network-policies or metrics-server")
}

fn version(text: &str) -> Result<KubeVersion, String> {
    let known = || {
        versions::supported_minors()
            .iter()
            .map(|minor| format!("1.{minor}"))
            .collect::<Vec<_>>()
            .join(", ")
    };
    text.parse()
        .ok()
        .or_else(|| versions::meant(text))
        .ok_or_else(|| format!("write a release of {}", known()))
}

pub(super) async fn init(
    context: &Context,
    args: Init,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    if context.names_a_cluster() {
        context.say(
            "warning",
            "init asks no seed, so --kubeconfig and --context have no effect",
        );
    }
    let plugin = match Plugin::read(&args.cni, |text| context.say("--cni", text))? {
        Plugin::Flannel if args.without.contains(&BuiltinName::Flannel) => Plugin::None,
        plugin => plugin,
    };
    let host = |destination: &String| Host {
        name: destination.clone(),
        destination: destination.clone(),
        address: None,
        hostname: None,
    };
    let hosts: Vec<Host> = args.hosts.iter().chain(&args.workers).map(host).collect();
    let (ssh, needs) = (args.ssh.open(context)?, Needs::default());
    let answers = deliver::ask(&ssh, hosts.iter().map(|host| (host, &needs))).await?;
    let servers = hosts.iter().zip(&answers).map(|(host, (_, facts))| Server {
        destination: &host.destination,
        facts,
    });
    let servers: Vec<Server<'_>> = servers.collect();
    let version = args.kubernetes_version.unwrap_or(versions::DEFAULT_VERSION);
    let recipients: Vec<String> = identity::or_own(context, args.recipients)?
        .iter()
        .map(ToString::to_string)
        .collect();
    let found = servers[0].facts.proxies.first().map(String::as_str);
    let found = found.filter(|url| args.proxy.is_none() && !url.is_empty());
    if found.is_some() {
        context.say(
            servers[0].destination,
            "has a proxy in /etc/environment, which all machines get",
        );
    }
    let name = name::choose(context, Path::new(""), args.name.as_deref(), &servers);
    let cluster = Cluster {
        network: args.network,
        plugin: &plugin,
        without: &args.without,
        proxy: args.proxy.as_deref().or(found),
        mirrors: &args.mirrors,
        recipients: &recipients,
        name: &name,
        namespace: &args.namespace,
        version,
        virtual_ip: args.virtual_ip,
        endpoint: args.endpoint.as_deref(),
        control_plane: &servers[..args.hosts.len()],
        workers: &servers[args.hosts.len()..],
    };
    let draft = draft::manifest(&cluster, |about, text| context.advise(about, text))?;
    check(&draft, &args.namespace)?;
    if let Some(secret) = &draft.proxy_secret {
        save_proxy(context, &State::at(args.state, &name), secret)?;
    }
    Ok(out.write_all(draft.manifest.as_bytes())?)
}

/// Fails for what the operator or an API server would refuse.
fn check(draft: &Draft, namespace: &str) -> Result<(), Box<dyn Error>> {
    let texts = [&draft.manifest].into_iter().chain(&draft.proxy_secret);
    let files = texts.map(|text| Ok(("the manifest".to_owned(), text.clone().into())));
    let mut written = manifest::parse(files)?;
    written.default_agent_images();
    objects::resolve(&written)?;
    written.set_namespace(namespace);
    Ok(apply::check(&written)?)
}

fn save_proxy(context: &Context, state: &State, secret: &str) -> Result<(), Box<dyn Error>> {
    state.save_proxy(secret)?;
    let text = format!(
        "the proxy's password is in {}, which Git ignores. seedbed up finds it there; give it to kubectl apply, render and \
         plan with another -f",
        state.file(PROXY).display()
    );
    context.say(state.cluster(), &text);
    Ok(())
}
