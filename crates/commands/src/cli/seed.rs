//! The flags that choose a seed, and a namespace in it.

use std::path::PathBuf;

use clap::Args;
use kube::Client;

use crate::context::Context;
pub(super) use crate::ops::connect::*;

// No doc comment: clap would take it for the help of the program.
#[derive(Args)]
#[command(next_help_heading = "Global options")]
pub(super) struct Choice {
    /// Kubeconfig to use. Default: $KUBECONFIG, or else ~/.kube/config.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,

    /// Context of the kubeconfig. Default: its current one.
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
}

impl Choice {
    /// A choice that cannot be used is an error: falling back would send the command to another cluster.
    pub(super) fn apply(self, context: &mut Context, refusal: Option<&str>) -> Result<(), String> {
        if self.kubeconfig.is_none() && self.context.is_none() {
            return Ok(());
        }
        if let Some(why) = refusal {
            return Err(format!("{why}; leave out --kubeconfig and --context"));
        }
        let config = load(self.kubeconfig.as_deref(), self.context.clone());
        let fix = |why| format!("{why}; give another --kubeconfig or --context");
        context.kubeconfig = self.kubeconfig;
        context.kube_context = self.context;
        config.map(drop).map_err(fix)
    }
}

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct Scope {
    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    /// All namespaces, whatever --namespace says.
    #[arg(short = 'A', long)]
    all_namespaces: bool,
}

impl Scope {
    /// The namespace to look in for the object with this name, or for all. `None`: all of them.
    pub(super) async fn namespace(&self, client: &Client, name: Option<&str>) -> Option<String> {
        if self.all_namespaces {
            return None;
        }
        Some(locate(client, name, self.namespace.as_deref()).await)
    }
}
