//! What commands do, without their flags or their output. They report through the `Context`, and reach machines through `deliver`.
//!
//! `up`, `adopt`, `transfer`, `restore` and `rescue` are lists of steps that can be repeated. They share the rest: `manifest`, `objects` and `machines`
//! read, resolve and render files. `connect` and `seed` reach a seed, and `cluster` the one that a `site` describes. `state` and
//! `stored` are what stays on this computer, `identity` opens that, and `keys` signs an `access` with it. `backups` finds and takes
//! those, `operator` installs Seedbed, `review` shows what a manifest changes, with `compare` and `plan`, `apply` writes it,
//! `network` says what its machines have to reach,
//! `completion` sets up the machines that it asks for, `wait` waits, and `observe` gathers facts for the diagnosis.

pub(crate) mod access;
pub(crate) mod adopt;
pub(crate) mod apply;
pub(crate) mod backups;
#[cfg(test)]
mod bound_tests;
pub(crate) mod cluster;
pub(crate) mod commit;
pub(crate) mod compare;
pub(crate) mod completion;
pub(crate) mod connect;
pub(crate) mod credentials;
pub(crate) mod delivery;
pub(crate) mod files;
mod full_etcd;
pub(crate) mod identity;
pub(crate) mod import;
pub(crate) mod input;
pub(crate) mod inventory;
mod keys;
pub(crate) mod machines;
pub(crate) mod manifest;
pub(crate) mod network;
pub(crate) mod objects;
pub(crate) mod observe;
pub(crate) mod operator;
pub(crate) mod pki_folder;
pub(crate) mod plan;
mod relay;
pub(crate) mod rescue;
pub(crate) mod reset;
pub(crate) mod restore;
pub(crate) mod review;
pub(crate) mod rotate;
pub mod schema;
pub(crate) mod seed;
pub(crate) mod site;
mod source;
pub(crate) mod state;
mod steps;
pub(crate) mod stored;
pub(crate) mod transfer;
pub(crate) mod up;
pub(crate) mod wait;
pub(crate) mod warnings;

use std::error::Error;

use kube::client::AuthError;
use seedbed_clients::kube_ext::call::{self, with_causes};

/// The errors of commands are for people, and nothing decides by them.
pub(crate) type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

/// Makes text safe for a terminal: nothing that nodes, API servers or others have written can move
/// the cursor or hide text. Line breaks stay.
pub(crate) fn printable(text: &str) -> String {
    let character = |c: char| {
        let plain = c == '\n' || (!c.is_control() && !seedbed_core::domain::is_invisible(c));
        if plain { c } else { '\u{fffd}' }
    };
    text.chars().map(character).collect()
}

/// A path for a command that the user is to run: in quotes only if it needs them.
pub(crate) fn argument(path: &std::path::Path) -> String {
    let text = path.to_string_lossy();
    match text
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte))
    {
        true => text.into_owned(),
        false => seedbed_core::domain::shell_word(&text),
    }
}

/// An error with its causes, safe for a terminal: an API server may have written some of it.
pub(crate) fn told(error: &dyn Error) -> String {
    printable(&with_causes(error))
}

/// Why an API server could not be asked for objects, in one line.
pub(crate) fn reason(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if status.code == 404 => {
            "the API server does not know this kind; if this is not the seed, choose that with --context or \
             --kubeconfig, and otherwise install the CRDs: seedbed crds | kubectl apply -f -"
                .to_owned()
        }
        kube::Error::Api(status) if status.code == 401 => {
            "the API server rejects the kubeconfig's credentials, which may have expired; log in again, \
             or get a new kubeconfig"
                .to_owned()
        }
        kube::Error::Api(status) if status.code == 403 && status.message.contains(" cannot ") => {
            let refusal = &status.message;
            format!("{refusal}; ask for a role that allows it, or choose another --namespace or --context")
        }
        // An API server whose etcd has no quorum.
        kube::Error::Api(status) if status.code == 504 || status.message.contains("etcdserver: request timed out") => {
            format!("the seed does not answer in time: {}. {}", status.message, connect::RESCUE)
        }
        kube::Error::Service(cause) if cause.is::<connect::Unreachable>() => cause.to_string(),
        // kube's message has the plugin's environment and output, and either may hold a token.
        kube::Error::Auth(AuthError::AuthExecRun { out, .. }) => format!(
            "the kubeconfig's credential plugin has failed ({}); log in again",
            out.status
        ),
        other => call::reason(other),
    }
}
