//! Flags that several commands have.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use seedbed_clients::backup::Store;
use seedbed_diagnosis::Flags;

use super::terminal;
use crate::context::Context;
use crate::context::transport::SshOptions;
use crate::deliver::Ssh;
use crate::ops::site::Site;
use crate::ops::{Result, backups, manifest};

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct Files {
    /// Manifest with the objects. Can be given several times; "-" reads standard input.
    #[arg(
        short,
        long = "file",
        alias = "filename",
        value_name = "FILE",
        required = true
    )]
    pub(super) files: Vec<PathBuf>,
}

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct SshConfig {
    /// Configuration file for ssh, in place of ~/.ssh/config.
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,

    /// Ask once for the password that sudo wants on the machines. Without a terminal, it is the first line of standard input.
    #[arg(long)]
    ask_sudo_password: bool,

    #[arg(skip = Duration::from_secs(10))]
    pub connect_timeout: Duration,
}

impl SshConfig {
    pub(super) fn is_given(&self) -> bool {
        self.ssh_config.is_some() || self.ask_sudo_password
    }

    pub(super) fn open(&self, context: &Context) -> io::Result<Ssh> {
        let password = self
            .ask_sudo_password
            .then(|| terminal::ask_secret("Password for sudo:"));
        let options = SshOptions {
            config: self.ssh_config.as_deref(),
            sudo_password: password.transpose()?,
            connect_timeout: self.connect_timeout,
        };
        Ok(Ssh::new(context, context.connector.ssh(options)?))
    }
}

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct SiteArgs {
    /// Directory with the kubeconfig and the encrypted copy of the keys, for --file. Default: NAME.seedbed.
    #[arg(long, value_name = "DIR", requires = "files")]
    state: Option<PathBuf>,

    #[command(flatten)]
    pub ssh: SshConfig,
}

impl SiteArgs {
    /// The cluster that `up` or `adopt` has made from these files.
    pub(super) fn open(
        &self,
        context: &Context,
        files: &[PathBuf],
        identity: Option<PathBuf>,
    ) -> Result<Site> {
        let manifest = manifest::as_written(files)?;
        if context.names_a_cluster() {
            context.say(
                "warning",
                "--file uses the state directory, so --kubeconfig and --context have no effect",
            );
        }
        let flags = Flags {
            files: files.to_vec(),
            state: self.state.clone(),
            identity,
            ssh_config: self.ssh.ssh_config.clone(),
            asks_sudo_password: self.ssh.ask_sudo_password,
            ..Flags::default()
        };
        Site::new(manifest, flags, self.ssh.open(context)?)
    }
}

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct StoreArgs {
    /// Find the backups by spec.backup in this manifest, without a seed. Those on machines are read over SSH. The key of a bucket
    /// comes from its Secret in the manifest, or else from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,

    /// Read the backups in this directory, without a seed: a download that was made without --identity, or NAMESPACE/NAME on
    /// the operator's volume.
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "files")]
    pub directory: Option<PathBuf>,
}

impl StoreArgs {
    /// The store of the ControlPlane or EtcdCluster `name`; `None` if the arguments name none. `namespace` counts instead of
    /// that in the manifest.
    pub(super) async fn open(
        &self,
        name: Option<&str>,
        namespace: Option<&str>,
        ssh: &Ssh,
    ) -> Result<Option<Store>> {
        if let Some(directory) = &self.directory {
            let name = name.ok_or("--directory needs the name of the cluster; give it as NAME")?;
            return Ok(Some(Store::directory(directory.clone(), None, name)?));
        } else if self.files.is_empty() {
            return Ok(None);
        }
        let manifest = manifest::as_written(&self.files)?;
        let name = match (name, &manifest.control_planes[..]) {
            (Some(name), _) => name,
            (None, [only]) => only.metadata.name.as_deref().unwrap_or_default(),
            (None, _) => return Err("the manifest has no single ControlPlane; give a NAME".into()),
        };
        backups::of_manifest(&manifest, name, namespace, ssh)
            .await
            .map(Some)
    }
}
