//! Changes of arguments that are right or wrong depending on the rest of the spec. `resolve` judges them in `extraArgs` and
//! sees no patched command line, so patches must not make them.

use crate::crd::Arg;
use crate::domain::show;
use crate::manifests::args::last_value;
use crate::manifests::{ArgOwner, parse_go_bool};

/// The first such change from the `rendered` arguments to the `patched` ones, and the fix.
pub(super) fn reserved_change(
    owner: ArgOwner,
    rendered: &[Arg],
    patched: &[Arg],
) -> Option<String> {
    let changed = rendered.iter().chain(patched).find_map(|arg| {
        let name = arg.name.as_str();
        let (old, new) = (last_value(rendered, name), last_value(patched, name));
        if old == new {
            return None;
        }
        let risk = risk(owner, name, old, new)?;
        Some(match new {
            Some(value) => format!("{name} becomes {}, {risk}", show(value)),
            None => format!("{name} is taken away, {risk}"),
        })
    });
    let fault = changed
        .or_else(|| dropped_plugin(rendered, patched))
        .or_else(|| absent_key(rendered, patched))?;
    Some(format!(
        "{fault}; make this change in extraArgs, where Seedbed checks it against the rest of the spec"
    ))
}

/// What may break when a flag goes from `old` to another value. `None` for a value: the flag is absent or empty.
fn risk(owner: ArgOwner, name: &str, old: Option<&str>, new: Option<&str>) -> Option<&'static str> {
    let (was, is) = (old.and_then(parse_go_bool), new.and_then(parse_go_bool));
    // For flags that are false by default.
    let is_turned_off = was == Some(true) && is != Some(true);
    let risk = match (owner, name) {
        (ArgOwner::ApiServer, "client-ca-file") => {
            "so API servers may refuse kubelets, controllers and Seedbed"
        }
        (ArgOwner::ApiServer, "encryption-provider-config") if old.is_some() => {
            "so API servers may lack the keys for what is encrypted in etcd"
        }
        (ArgOwner::ApiServer, "kubelet-certificate-authority") if old.is_none() => {
            "so API servers refuse kubelets that sign their own serving certificates"
        }
        (ArgOwner::ApiServer, "allow-privileged") if is_turned_off => {
            "so API servers refuse kube-proxy"
        }
        (ArgOwner::ApiServer, "enable-bootstrap-token-auth") if is_turned_off => {
            "so no worker can join"
        }
        (ArgOwner::ControllerManager | ArgOwner::Scheduler, "leader-elect")
            if is == Some(false) && was != Some(false) =>
        {
            "so those of several machines work against each other"
        }
        (ArgOwner::Etcd, "client-cert-auth") if is_turned_off => {
            "so etcd does not know its users by their certificates"
        }
        _ => return None,
    };
    Some(risk)
}

/// The key of the cluster CA for a signer, where Seedbed renders none because no machine gets it.
fn absent_key(rendered: &[Arg], patched: &[Arg]) -> Option<String> {
    let folder = last_value(rendered, "root-ca-file")?.strip_suffix("/ca.crt")?;
    let key = format!("{folder}/ca.key");
    if last_value(rendered, "cluster-signing-key-file").is_some() {
        return None;
    }
    let mut names = patched.iter().map(|arg| arg.name.as_str());
    let name = names.find(|name| {
        let has_key = |args: &[Arg]| last_value(args, name) == Some(key.as_str());
        name.starts_with("cluster-signing-") && has_key(patched) && !has_key(rendered)
    })?;
    Some(format!(
        "{} becomes {}, which machines may not have",
        show(name),
        show(&key)
    ))
}

/// An admission plugin that is neither enabled any more nor disabled. In `extraArgs`, profiles add theirs to the user's list.
fn dropped_plugin(rendered: &[Arg], patched: &[Arg]) -> Option<String> {
    const ON: &str = "enable-admission-plugins";
    let mut named = plugins(patched, ON);
    named.extend(plugins(patched, "disable-admission-plugins"));
    let mut enabled = plugins(rendered, ON).into_iter();
    let plugin = enabled.find(|plugin| !plugin.is_empty() && !named.contains(plugin))?;
    Some(format!(
        "{ON} loses {}, which the profile may rely on",
        show(plugin)
    ))
}

/// The lists of all arguments with this name add up.
fn plugins<'a>(args: &'a [Arg], name: &str) -> Vec<&'a str> {
    let lists = args.iter().filter(|arg| arg.name == name);
    lists.flat_map(|arg| arg.value.split(',')).collect()
}
