//! Checks the patched command line of a component as a whole, and against the probes and mounts of its container.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use k8s_openapi::api::core::v1::{Container, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::extra_args_only::reserved_change;
use super::pod_spec::probes;
use crate::crd::{Arg, Check};
use crate::domain::{Cidr, IgnoredChecks, show};
use crate::manifests::arg_needs::{election_fault, read_by, unconfigured_plugin};
use crate::manifests::args::last_value;
use crate::manifests::listeners::{Listener, asked_port, listeners, port_twice, serves};
use crate::manifests::node_masks::node_mask_faults;
use crate::manifests::volumes::Volumes;
use crate::manifests::{ArgOwner, rival_args};
use crate::versions::flag_type;

/// Checks that the component starts, and answers its probes and clients. `before` is its container without patches.
pub(super) fn starts(
    owner: ArgOwner,
    before: &Container,
    after: &Container,
    ignored: &IgnoredChecks,
) -> Result<(), String> {
    let (rendered, args) = (args(owner, before), args(owner, after));
    let together = rival(owner, &args).or_else(|| unconfigured_plugin(&args));
    ignored.judge(Check::FlagCombinations, together)?;
    ignored.judge(Check::Mounts, file_fault(owner, &args, before, after))?;
    let probe = probes(after).find_map(|probe| unanswered(&args, before, after, probe));
    ignored.judge(Check::Ports, probe)?;
    match owner {
        ArgOwner::ApiServer => ignored.judge(Check::Ports, bound_elsewhere(&args))?,
        ArgOwner::ControllerManager => ignored.judge(Check::FlagCombinations, node_masks(&args))?,
        ArgOwner::Etcd => {
            let election = election_fault(&args).map(|(_, fault)| fault);
            ignored.judge(Check::FlagCombinations, election)?;
            ignored.judge(None, member_fault(&rendered, &args))?;
        }
        ArgOwner::Scheduler | ArgOwner::Kubelet => {}
    }
    // etcd keeps its tenants apart by their certificates.
    let check = (owner != ArgOwner::Etcd).then_some(Check::PatchedFlags);
    ignored.judge(check, reserved_change(owner, &rendered, &args))
}

/// Checks that the component takes the same words for flags and values as the other checks do. `minor` is its minor release.
pub(super) fn unambiguous(
    owner: ArgOwner,
    minor: Option<u32>,
    container: &Container,
) -> Result<(), String> {
    let program = owner.program();
    let mut all = words(container).peekable();
    while let Some(word) = all.next() {
        if has_variable(word.split('=').next().unwrap_or_default()) {
            return Err(format!(
                "{} may turn into any flag, also one that must not be set; write --flag=$(VAR), with a variable only in the value",
                show(word)
            ));
        }
        let lacks_value = word.starts_with('-') && !word.contains('=');
        let Some(value) = all.next_if(|next| lacks_value && !next.starts_with('-')) else {
            continue;
        };
        let name = owner.flag_name(word.trim_start_matches('-'));
        let kind = minor.and_then(|minor| flag_type(program, minor, &name).ok().flatten());
        if kind == Some("bool") {
            return Err(format!(
                "{name} is followed by {}, but a boolean flag takes no separate word, so {program} does not start; write \
                 --{name}=true or --{name}=false",
                show(value)
            ));
        }
    }
    Ok(())
}

/// The command line.
pub(super) fn words(container: &Container) -> impl Iterator<Item = &String> {
    container.command.iter().chain(&container.args).flatten()
}

/// Whether the kubelet fills a variable into this text, so that its value is not known here.
pub(super) fn has_variable(text: &str) -> bool {
    text.contains("$(")
}

/// Whether a flag whose name has this start has a variable in its value.
fn is_unknown(args: &[Arg], start: &str) -> bool {
    args.iter()
        .any(|arg| arg.name.starts_with(start) && has_variable(&arg.value))
}

/// The flags of the command line, without those that an empty value takes back.
pub(super) fn args(owner: ArgOwner, container: &Container) -> Vec<Arg> {
    let mut words = words(container).peekable();
    let mut args: Vec<Arg> = Vec::new();
    while let Some(word) = words.next() {
        let Some(flag) = word.strip_prefix('-') else {
            continue;
        };
        let (name, value) = match flag.split_once('=') {
            Some(both) => both,
            None => {
                let next = words.next_if(|next| !next.starts_with('-'));
                (flag, next.map_or("true", String::as_str))
            }
        };
        let name = owner.flag_name(name.trim_start_matches('-'));
        if value.is_empty() {
            args.retain(|arg| arg.name != name);
        } else {
            let value = value.to_owned();
            args.push(Arg { name, value });
        }
    }
    args
}

/// Whether no later argument has the same name.
fn takes_effect(args: &[Arg], arg: &Arg) -> bool {
    last_value(args, &arg.name) == Some(arg.value.as_str())
}

fn rival(owner: ArgOwner, args: &[Arg]) -> Option<String> {
    // Without such a list, `rival_args` assumes the default one, which a patch may have removed.
    let no_plugins = Arg {
        name: "enable-admission-plugins".to_owned(),
        value: String::new(),
    };
    let all = [args, &[no_plugins]].concat();
    // A variable may hold the mode that a file of authorization needs.
    let any_mode = is_unknown(args, "authorization-mode");
    let (index, why) = rival_args(owner, &all)
        .into_iter()
        .find(|(index, _)| !(any_mode && all[*index].name.starts_with("authorization-")))?;
    Some(format!("{} {why}", show(&all[index].name)))
}

/// An API server that does not listen at the address of its machine, where Seedbed and Service `kubernetes` ask it.
fn bound_elsewhere(args: &[Arg]) -> Option<String> {
    let address = |name: &str| last_value(args, name)?.parse::<IpAddr>().ok();
    let (only, own) = (address("bind-address")?, address("advertise-address")?);
    (!only.is_unspecified() && only != own)
        .then(|| format!("bind-address is {only}, but the API server is asked at {own}; remove it"))
}

fn node_masks(args: &[Arg]) -> Option<String> {
    // Without this flag, nodes get no ranges.
    last_value(args, "allocate-node-cidrs")?;
    let read = ["allocate-node-cidrs", "cluster-cidr", "node-cidr-mask-size"];
    if read.into_iter().any(|start| is_unknown(args, start)) {
        return None;
    }
    let texts = last_value(args, "cluster-cidr")?.split(',');
    let ranges: Vec<Cidr> = texts.filter_map(|text| text.parse().ok()).collect();
    let (_, fault) = node_mask_faults(args, &ranges).into_iter().next()?;
    Some(fault)
}

/// Why an etcd member cannot listen, or is not reached.
fn member_fault(rendered: &[Arg], args: &[Arg]) -> Option<String> {
    let own = Listener::of(last_value(rendered, "initial-advertise-peer-urls")?)?.address;
    let loopback: IpAddr = match own {
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    let lists: [(&str, &[IpAddr]); 3] = [
        ("listen-client-urls", &[own, loopback]),
        ("listen-peer-urls", &[own]),
        ("listen-metrics-urls", &[]),
    ];
    lists.into_iter().find_map(|(list, asked)| {
        if is_unknown(args, list) {
            return None;
        }
        let places = |args: &[Arg]| listeners(last_value(args, list).unwrap_or_default());
        let (old, new) = (places(rendered), places(args));
        if let Some(fault) = port_twice(&new, "etcd") {
            return Some(format!("{list} {fault}"));
        }
        let port = asked_port(list)?;
        let mut asked = asked.iter().copied();
        let lost = asked.find(|at| serves(&old, *at, port) && !serves(&new, *at, port))?;
        let lost = SocketAddr::new(lost, port);
        Some(format!(
            "{list} lacks https://{lost}, where etcd is asked; add it"
        ))
    })
}

/// A file that the component cannot read, or a log that it cannot write.
fn file_fault(
    owner: ArgOwner,
    args: &[Arg],
    before: &Container,
    after: &Container,
) -> Option<String> {
    let (volumes, program) = (Volumes::of(after), owner.program());
    if let Some(log) = last_value(args, "audit-log-path")
        && !has_variable(log)
        && volumes.is_read_only(log)
    {
        return Some(format!(
            "audit-log-path is {}, where {program} cannot write, because its pod mounts that read-only; set readOnly: false",
            show(log)
        ));
    }
    // The user's own image may contain any file.
    if after.image != before.image {
        return None;
    }
    let mut files = args
        .iter()
        .flat_map(|arg| read_by(arg).map(move |file| (arg, file)))
        .filter(|(_, file)| !has_variable(file));
    let (arg, file) = files.find(|(arg, file)| !volumes.has(file) && takes_effect(args, arg))?;
    Some(format!(
        "{} names {}, which {program} cannot read, because its pod does not mount it; add a volume and its mount",
        show(&arg.name),
        show(file)
    ))
}

/// A probe that asks at the component's port, but where it does not listen. At another port, another container may answer.
fn unanswered(
    args: &[Arg],
    before: &Container,
    after: &Container,
    probe: &Probe,
) -> Option<String> {
    let get = probe.http_get.as_ref()?;
    let port = match &get.port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let mut ports = after.ports.iter().flatten();
            ports
                .find(|port| port.name.as_ref() == Some(name))?
                .container_port
        }
    };
    if port != before.ports.as_ref()?.first()?.container_port {
        return None;
    }
    let host = get.host.as_deref().filter(|host| !host.is_empty());
    let asked = host.map(str::parse::<IpAddr>).transpose().ok()?;
    // Without a host, the kubelet asks at the machine's address.
    let answers =
        |at: IpAddr| at.is_unspecified() || asked.map_or(!at.is_loopback(), |asked| asked == at);
    let is_served = |url: &str| {
        let at = url
            .split_once("://")
            .and_then(|(_, at)| at.parse::<SocketAddr>().ok());
        // With TLS, etcd demands a client certificate, and the kubelet has none.
        !url.starts_with("https://")
            && at.is_none_or(|at| i32::from(at.port()) == port && answers(at.ip()))
    };
    let (flag, is_answered) = match last_value(args, "bind-address") {
        Some(address) => ("bind-address", answers(address.parse().ok()?)),
        None => {
            // etcd answers probes at its client URLs, too.
            let lists = [
                "listen-metrics-urls",
                "listen-client-urls",
                "listen-client-http-urls",
            ];
            let given = lists.into_iter().filter_map(|list| last_value(args, list));
            (
                lists[0],
                given.flat_map(|urls| urls.split(',')).any(is_served),
            )
        }
    };
    let value = last_value(args, flag).filter(|_| !is_answered)?;
    let how = if value.contains("https://") {
        "without TLS"
    } else {
        "too"
    };
    Some(format!(
        "{flag} is {}, but the kubelet probes port {port} of {}; listen there, {how}, or patch httpGet of the probes",
        show(value),
        host.unwrap_or("the machine's address")
    ))
}
