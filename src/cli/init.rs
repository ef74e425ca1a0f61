//! `seedbed init`: asks servers over SSH, and prints a manifest for them. `draft` writes it, and is pure.

mod draft;

use std::error::Error;
use std::io::Write;
use std::net::IpAddr;

use clap::{ArgGroup, Args};

use self::draft::{Cluster, Server};
use super::args::SshConfig;
use super::{manifest, objects};
use crate::deliver::{self, Host};
use crate::domain::KubeVersion;
use crate::machine_config::script::Needs;
use crate::ops::identity::{self, Recipient};
use crate::reporter::say;
use crate::versions;

/// Print a manifest for servers that you reach with SSH.
///
/// Asks each server for its name, its address and what kubeadm would detect, and changes nothing there. The cluster has agents,
/// changes in place, keeps hourly backups on its machines, and has Flannel as its network. Review the manifest, and give it to `seedbed up`, or to a seed and then run
/// `seedbed deliver`.
#[derive(Args)]
#[command(group(ArgGroup::new("api").args(["virtual_ip", "endpoint"]).multiple(true)))]
pub(super) struct Init {
    /// Control-plane machines: host, user@host or aliases of your SSH configuration. Of an even number, the last is a spare.
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,

    /// A worker. Can be given several times.
    #[arg(long = "worker", value_name = "HOST")]
    workers: Vec<String>,

    /// A free address in the machines' network, which they share for the API.
    #[arg(long, value_name = "ADDRESS")]
    virtual_ip: Option<IpAddr>,

    /// DNS name or address of your load balancer; with --virtual-ip, a name for that address.
    #[arg(long, value_name = "HOST")]
    endpoint: Option<String>,

    /// Name of the ControlPlane.
    #[arg(long, default_value = "prod")]
    name: String,

    /// Namespace of the objects.
    #[arg(short, long, default_value = "clusters")]
    namespace: String,

    /// Kubernetes version. Default: the newest that this version of Seedbed knows.
    #[arg(long, value_name = "VERSION")]
    kubernetes_version: Option<KubeVersion>,

    /// Public key of age that can decrypt backups and keys. Can be given several times. Default: that of
    /// ~/.config/seedbed/identity.txt, which is made if it is missing.
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<Recipient>,

    #[command(flatten)]
    pub ssh: SshConfig,
}

pub(super) async fn init(args: Init, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    if args.hosts.len() > 1 && args.virtual_ip.is_none() && args.endpoint.is_none() {
        return Err("several machines need one address for their API; give --virtual-ip, or --endpoint for a load balancer".into());
    }
    let host = |destination: &String| Host {
        name: destination.clone(),
        destination: destination.clone(),
        address: None,
        hostname: None,
    };
    let hosts: Vec<Host> = args.hosts.iter().chain(&args.workers).map(host).collect();
    let (ssh, needs) = (args.ssh.open()?, Needs::default());
    let answers = deliver::ask(&ssh, hosts.iter().map(|host| (host, &needs))).await?;
    let servers = hosts.iter().zip(&answers).map(|(host, (_, facts))| Server {
        destination: &host.destination,
        facts,
    });
    let servers: Vec<Server<'_>> = servers.collect();
    let newest = || versions::newest_of(*versions::supported_minors().last()?);
    let version = args.kubernetes_version.or_else(newest);
    let recipients: Vec<String> = identity::or_own(args.recipients)?
        .iter()
        .map(ToString::to_string)
        .collect();
    let text = draft::manifest(&Cluster {
        recipients: &recipients,
        name: &args.name,
        namespace: &args.namespace,
        version: version.ok_or("give --kubernetes-version")?,
        virtual_ip: args.virtual_ip,
        endpoint: args.endpoint.as_deref(),
        control_plane: &servers[..args.hosts.len()],
        workers: &servers[args.hosts.len()..],
    })?;
    let mut written = manifest::parse([Ok(("the manifest".to_owned(), text.clone().into()))])?;
    written.default_agent_images();
    objects::resolve(&written)?;
    for server in servers
        .iter()
        .filter(|server| server.facts.is("kubernetes"))
    {
        say(server.destination, "warning: it is in a cluster already");
    }
    Ok(out.write_all(text.as_bytes())?)
}
