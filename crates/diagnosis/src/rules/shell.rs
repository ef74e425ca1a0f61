//! Writes the commands that findings advise. Each works as printed, in the shell that the user has just typed in.

use std::path::PathBuf;

use kube::ResourceExt;
use seedbed_core::crd::{ControlPlane, MachineConfig, MachineConfigFormat};
use seedbed_core::domain::{shell_word, untrusted};

/// The flags with which the user reaches a cluster.
#[derive(Clone, Default)]
pub struct Flags {
    /// Its manifests, if they are known.
    pub files: Vec<PathBuf>,
    pub state: Option<PathBuf>,
    pub identity: Option<PathBuf>,
    pub ssh_config: Option<PathBuf>,
    pub asks_sudo_password: bool,
    pub kubeconfig: Option<PathBuf>,
    pub kube_context: Option<String>,
}

pub struct Shell<'a> {
    flags: &'a Flags,
    name: String,
    namespace: String,
    /// kubectl reaches the workload cluster.
    is_own_seed: bool,
    /// The commands that take `-f` work for it.
    has_ssh: bool,
}

/// In quotes only if it needs them. Others may have written it.
fn word(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@=,".contains(&byte);
    match !text.is_empty() && text.bytes().all(is_plain) {
        true => text.to_owned(),
        false => shell_word(&untrusted(text, 4096)),
    }
}

fn words(all: &[&str]) -> String {
    Vec::from_iter(all.iter().copied().map(word)).join(" ")
}

fn flag<'a>(name: &str, paths: impl IntoIterator<Item = &'a PathBuf>) -> String {
    Vec::from_iter(
        paths
            .into_iter()
            .map(|path| format!(" {name} {}", word(&path.to_string_lossy()))),
    )
    .concat()
}

pub fn is_script(config: Option<&MachineConfig>) -> bool {
    config.and_then(|config| config.format) == Some(MachineConfigFormat::Script)
}

impl<'a> Shell<'a> {
    pub fn of(object: &ControlPlane, flags: &'a Flags) -> Self {
        let (is_own_seed, spec) = (object.is_self_hosted(), &object.spec);
        Self {
            is_own_seed,
            has_ssh: is_own_seed && spec.has_agent() && is_script(spec.machine_config.as_ref()),
            ..Self::in_seed(object, flags)
        }
    }

    /// For an object of any kind in a separate seed.
    pub(crate) fn in_seed(object: &impl ResourceExt, flags: &'a Flags) -> Self {
        Self {
            flags,
            name: object.name_any(),
            namespace: object.namespace().unwrap_or_default(),
            is_own_seed: false,
            has_ssh: false,
        }
    }

    /// For a cluster that manages itself, and whose objects cannot be read.
    pub fn without_api(flags: &'a Flags) -> Self {
        Self {
            flags,
            name: String::new(),
            namespace: String::new(),
            is_own_seed: true,
            has_ssh: true,
        }
    }

    fn seed_flags(&self) -> String {
        flag("--kubeconfig", &self.flags.kubeconfig)
            + &flag(
                "--context",
                &self.flags.kube_context.as_ref().map(PathBuf::from),
            )
    }

    fn ssh_flags(&self) -> String {
        let sudo = if self.flags.asks_sudo_password {
            " --ask-sudo-password"
        } else {
            ""
        };
        flag("--ssh-config", &self.flags.ssh_config) + sudo
    }

    fn with_manifest(&self, command: &str, identity: Option<&PathBuf>) -> Option<String> {
        let files = match self.flags.files.is_empty() {
            true => " -f cluster.yaml".to_owned(),
            false => flag("-f", &self.flags.files),
        };
        let others =
            flag("--state", &self.flags.state) + &flag("--identity", identity) + &self.ssh_flags();
        self.has_ssh
            .then(|| format!("seedbed {command}{files}{others}"))
    }

    /// `None`: the cluster does not manage itself over SSH.
    pub fn up(&self) -> Option<String> {
        self.with_manifest("up", self.flags.identity.as_ref())
    }

    /// Refreshes the state directory.
    pub fn refresh(&self) -> Option<String> {
        self.with_manifest("kubeconfig", self.flags.identity.as_ref())
    }

    /// Takes a backup onto this computer.
    pub fn back_up_here(&self) -> String {
        let command = self.with_manifest("backup now", None);
        command.unwrap_or_else(|| self.seedbed("backup now")) + " --output offsite"
    }

    pub(super) fn status_over_ssh(&self) -> Option<String> {
        self.with_manifest("status", self.flags.identity.as_ref())
    }

    pub fn restore(&self) -> String {
        self.with_manifest("restore", self.flags.identity.as_ref())
            .unwrap_or_else(|| self.seedbed("restore"))
    }

    pub fn rotate(&self) -> String {
        self.with_manifest("rotate", None)
            .unwrap_or_else(|| self.seedbed("rotate"))
    }

    /// A command for the ControlPlane.
    pub fn seedbed(&self, command: &str) -> String {
        self.seedbed_for(command, &[&self.name])
    }

    pub(super) fn seedbed_for(&self, command: &str, arguments: &[&str]) -> String {
        format!(
            "seedbed {command} {} -n {}{}",
            words(arguments),
            self.namespace,
            self.seed_flags()
        )
    }

    pub(super) fn deliver(&self, object: &str, machines: &[&str]) -> String {
        self.seedbed_for("deliver", &[&[object], machines].concat()) + &self.ssh_flags()
    }

    pub(super) fn reset(&self, machine: &str) -> String {
        self.seedbed_for("reset", &[&self.name, machine, "--return"]) + &self.ssh_flags()
    }

    /// kubectl in the seed.
    pub(super) fn kubectl(&self, arguments: &[&str]) -> String {
        format!("kubectl{} {}", self.seed_flags(), words(arguments))
    }

    pub(super) fn kubectl_in_namespace(&self, arguments: &[&str]) -> String {
        self.kubectl(&[&["-n", &*self.namespace], arguments].concat())
    }

    pub(super) fn kubectl_in_workload(&self, arguments: &[&str]) -> String {
        if self.is_own_seed {
            return self.kubectl(arguments);
        }
        let file = format!("{}.kubeconfig", self.name);
        format!(
            "{} > {file} && kubectl --kubeconfig {file} {}",
            self.seedbed("kubeconfig"),
            words(arguments)
        )
    }

    /// `None`: ssh would take the destination for an option.
    pub(super) fn ssh(&self, destination: &str, command: &'static str) -> Option<String> {
        let config = flag("-F", &self.flags.ssh_config);
        (!destination.starts_with('-')).then(|| {
            format!(
                "ssh{config} {} {command}",
                word(&seedbed_core::domain::ssh_destination(destination))
            )
        })
    }
}
