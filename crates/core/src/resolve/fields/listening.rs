//! Addresses at which arguments make components listen.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Checker;
use crate::crd::{Arg, Check};
use crate::domain::{HostPort, Machine, show};
use crate::manifests::listeners::{Listener, asked_port, listeners, port_twice, serves};
use crate::manifests::{ArgOwner, has_patched_container};

/// Arguments with an address, or with URLs in the case of etcd.
const LISTENING: [&str; 4] = [
    "bind-address",
    "listen-client-urls",
    "listen-metrics-urls",
    "listen-peer-urls",
];

/// Checks that a component can listen on every machine, and that etcd members listen where they are asked. All machines get the
/// same arguments, and a component ends at once if it cannot listen. `base` is the path of the component's settings, and
/// `has_api_server` says whether an API server runs beside it.
pub fn listening<'a>(
    checker: &mut Checker,
    base: &str,
    (owner, args): (ArgOwner, &[Arg]),
    machines: impl Iterator<Item = &'a Machine> + Clone,
    has_api_server: bool,
) {
    let program = owner.program();
    // The last argument of a name takes effect.
    let last = |name: &str| args.iter().rev().find(|arg| arg.name == name);
    let advertised = last("advertise-client-urls").filter(|_| has_api_server);
    let is_asked_locally = has_api_server && advertised.is_none();
    if let Some(fault) = advertised.and_then(|arg| one_member(&arg.value, machines.clone())) {
        checker.fails(Check::Ports, format!("{base}.extraArgs"), fault);
    }
    for arg in LISTENING.into_iter().filter_map(last) {
        let places = listeners(&arg.value);
        let fault = of_one_machine(&places, program, machines.clone())
            .or_else(|| port_twice(&places, program))
            .or_else(|| unserved(&arg.name, &places, is_asked_locally, machines.clone()))
            .or_else(|| unprobed(arg, machines.clone()));
        if let Some(fault) = fault {
            // A member that its peers or Seedbed cannot reach counts against the quorum.
            let check = asked_port(&arg.name).is_none().then_some(Check::Ports);
            checker.fails(
                check,
                format!("{base}.extraArgs"),
                format!("{} {fault}", arg.name),
            );
        }
    }
}

/// An address that only one of several machines has.
fn of_one_machine<'a>(
    places: &[Listener],
    program: &str,
    machines: impl Iterator<Item = &'a Machine> + Clone,
) -> Option<String> {
    places.iter().find_map(|Listener { address, .. }| {
        let own = machines
            .clone()
            .find(|machine| machine.address == *address)?;
        let other = machines
            .clone()
            .find(|machine| machine.address != *address)?;
        Some(format!(
            "has {address}, which only {} has, so {program} does not start on {}; write {} instead",
            own.name,
            other.name,
            everywhere(*address)
        ))
    })
}

/// Advertised URLs that all lead to one of several machines. API servers use no others, so all of them fail with that machine.
fn one_member<'a>(
    urls: &str,
    mut machines: impl Iterator<Item = &'a Machine> + Clone,
) -> Option<String> {
    let mut addresses = urls.split(',').map(|url| Some(Listener::of(url)?.address));
    let address = addresses.next()??;
    let own = machines
        .clone()
        .find(|machine| machine.address == address)?;
    let other = machines.find(|machine| machine.address != address)?;
    addresses.all(|next| next == Some(address)).then(|| {
        format!(
            "advertise-client-urls has only {address}, so the API server of {} would depend on the member of {}; remove it, \
             and each member advertises its own address",
            other.name, own.name
        )
    })
}

/// A first URL for metrics with TLS. The kubelet probes that one, and has no client certificate. A patch may change the probes.
fn unprobed<'a>(arg: &Arg, mut machines: impl Iterator<Item = &'a Machine>) -> Option<String> {
    let is_patched = |machine: &Machine| has_patched_container(machine, ArgOwner::Etcd);
    let has_tls = arg.name == "listen-metrics-urls" && arg.value.starts_with("https://");
    (has_tls && !machines.all(is_patched)).then(|| {
        let first = arg.value.split(',').next().unwrap_or_default();
        format!(
            "begins with {}, where etcd demands a client certificate, so the kubelet's probes fail; put a URL such as \
             http://127.0.0.1:2381 first, and give the other one another port",
            show(first)
        )
    })
}

/// A place where an etcd member is asked and does not answer. Others ask it at the address of its machine, and the machine's API
/// server at loopback if it `is_asked_locally`.
fn unserved<'a>(
    list: &str,
    places: &[Listener],
    is_asked_locally: bool,
    machines: impl Iterator<Item = &'a Machine>,
) -> Option<String> {
    let port = asked_port(list)?;
    let is_local = is_asked_locally && list == "listen-client-urls";
    let mut asked = machines.flat_map(|machine| {
        let local = is_local.then(|| machine.loopback());
        std::iter::once(machine.address).chain(local)
    });
    let unserved = asked.find(|address| !serves(places, *address, port))?;
    let url = |address: IpAddr| {
        let host = address.to_string();
        format!("https://{}", HostPort { host, port })
    };
    Some(format!(
        "lacks {}, where etcd is asked; remove it, or write {}",
        url(unserved),
        url(everywhere(unserved))
    ))
}

/// Stands for all addresses of a machine.
fn everywhere(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::minimal;
    use crate::resolve::fields::ReferencedData;
    use crate::resolve::{control_plane, etcd_cluster};

    fn args(name: &str, value: &str) -> Value {
        json!({"extraArgs": [{"name": name, "value": value}]})
    }

    fn problems(spec: &Value) -> Vec<String> {
        let object = minimal::three_machines(json!({"spec": spec}));
        let found = control_plane::resolve(&object, &control_plane::Inputs::default()).err();
        let found = found.unwrap_or_default().into_iter();
        found.map(|problem| problem.to_string()).collect()
    }

    /// People write their machine's address there, so that Prometheus can read the metrics.
    #[test]
    fn an_address_of_one_machine_is_refused() {
        let found = problems(&json!({"scheduler": args("bind-address", "198.18.0.11")}));
        let expected = "spec.scheduler.extraArgs: bind-address has 198.18.0.11, which only cp-1 has, so kube-scheduler does not \
                        start on cp-2; write 0.0.0.0 instead (check Ports)";
        assert_eq!(found, [expected]);
        let metrics = "http://127.0.0.1:2381,http://198.18.0.12:2381";
        for spec in [
            json!({"controllerManager": args("bind-address", "198.18.0.13")}),
            json!({"etcd": args("listen-metrics-urls", metrics)}),
        ] {
            assert_eq!(problems(&spec).len(), 1, "{spec}");
        }
        let machine = |number: u8| json!({"name": format!("etcd-{number}"), "address": format!("fd00::{number}")});
        let mut spec = args("listen-metrics-urls", "http://[fd00::1]:2381");
        spec["machines"] = json!([machine(1), machine(2), machine(3)]);
        let object = minimal::etcd_cluster(json!({"spec": spec}));
        let found = etcd_cluster::resolve(&object, &ReferencedData::default());
        let found = found.expect_err("has a problem");
        assert!(found[0].message.contains("write :: instead"), "{found:?}");
    }

    #[test]
    fn an_address_that_all_machines_have_may_be_given() {
        let alone = json!([{"name": "cp-1", "address": "198.18.0.11"}]);
        for spec in [
            json!({"scheduler": args("bind-address", "0.0.0.0")}),
            json!({"scheduler": args("bind-address", "127.0.0.1")}),
            // It may be on a dummy interface of each machine.
            json!({"scheduler": args("bind-address", "198.18.0.99")}),
            json!({"etcd": args("listen-metrics-urls", "http://0.0.0.0:2381")}),
            json!({"scheduler": args("bind-address", "198.18.0.11"), "machines": alone, "replicas": 1}),
        ] {
            assert_eq!(problems(&spec), [""; 0], "{spec}");
        }
    }

    /// The fix for an address of one machine is easily added to the list instead.
    #[test]
    fn a_port_is_taken_once() {
        let metrics = "http://127.0.0.1:2381,http://0.0.0.0:2381";
        let found = problems(&json!({"etcd": args("listen-metrics-urls", metrics)}));
        let expected = "spec.etcd.extraArgs: listen-metrics-urls has 0.0.0.0 and 127.0.0.1 with the same port, so etcd does not \
                        start; keep 0.0.0.0 only (check Ports)";
        assert_eq!(found, [expected]);
        let metrics = "http://0.0.0.0:2399,http://0.0.0.0:2381,http://127.0.0.1:2381";
        let found = problems(&json!({"etcd": args("listen-metrics-urls", metrics)}));
        assert_eq!(found, [expected]);
        let metrics = "http://127.0.0.1:2381,http://0.0.0.0:2399";
        let found = problems(&json!({"etcd": args("listen-metrics-urls", metrics)}));
        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn metrics_have_a_port_of_their_own() {
        let with = |urls: &str| problems(&json!({"etcd": args("listen-metrics-urls", urls)}));
        for urls in ["http://127.0.0.1:2379", "http://0.0.0.0:2380"] {
            let found = with(urls);
            let is_named = found.len() == 1 && found[0].contains("but etcd listens at");
            assert!(is_named, "{found:?}");
        }
        assert_eq!(with("http://127.0.0.1:2380"), [""; 0]);
    }

    #[test]
    fn members_listen_where_they_are_asked() {
        let refused = |name: &str, value: &str, alone: bool| {
            let mut spec = json!({"etcd": args(name, value)});
            if alone {
                spec["machines"] = json!([{"name": "cp-1", "address": "198.18.0.11"}]);
                spec["replicas"] = json!(1);
            }
            let mut found = problems(&spec);
            // Some of them take the port of another list, too.
            found.retain(|problem| !problem.contains("choose a free port"));
            let unserved = found.first().and_then(|text| text.split_once(" lacks "));
            assert_eq!(found.len(), usize::from(unserved.is_some()), "{found:?}");
            unserved.map(|(_, text)| text.to_owned())
        };
        let (clients, peers) = ("listen-client-urls", "listen-peer-urls");
        let found = refused(clients, "https://127.0.0.1:2379", false);
        let expected = "https://198.18.0.11:2379, where etcd is asked; remove it, or write https://0.0.0.0:2379";
        assert_eq!(found.as_deref(), Some(expected));
        // API servers ask the member on their machine at loopback.
        let found = refused(clients, "https://198.18.0.11:2379", true);
        assert!(found.unwrap().starts_with("https://127.0.0.1:2379, "));
        for (name, value) in [
            (clients, "http://0.0.0.0:2379"),
            (clients, "https://0.0.0.0:2380"),
            (clients, ""),
            (peers, "https://127.0.0.1:2380"),
            (peers, "https://0.0.0.0:2379"),
        ] {
            assert!(refused(name, value, false).is_some(), "{name}={value}");
        }
        let both = "https://localhost:2379,https://198.18.0.11:2379";
        for (name, value, alone) in [
            (clients, "https://0.0.0.0:2379", false),
            (clients, "https://[::]:2379,http://127.0.0.1:2399", false),
            (clients, both, true),
            (peers, "https://0.0.0.0:2380", false),
            (peers, "https://198.18.0.11:2380", true),
        ] {
            assert_eq!(refused(name, value, alone), None, "{name}={value}");
        }
        // On machines of its own, nobody asks etcd at loopback.
        let limited = args(clients, "https://198.18.0.41:2379");
        let object = minimal::etcd_cluster(json!({"spec": limited}));
        assert!(etcd_cluster::resolve(&object, &ReferencedData::default()).is_ok());
    }

    /// kubeadm's configuration is for one machine, and people copy it.
    #[test]
    fn api_servers_do_not_depend_on_one_member() {
        let with = |urls: &str| problems(&json!({"etcd": args("advertise-client-urls", urls)}));
        let found = with("https://198.18.0.11:2379");
        let words = "API server of cp-2 would depend on the member of cp-1; ";
        assert!(found.len() == 1 && found[0].contains(words), "{found:?}");
        for urls in [
            "https://198.18.0.11:2379,https://198.18.0.12:2379",
            "https://198.18.0.11:2379,https://etcd.example.net:2379",
            "https://198.18.0.50:2379",
        ] {
            assert_eq!(with(urls), [""; 0], "{urls}");
        }
    }

    #[test]
    fn members_are_probed_without_a_certificate() {
        let etcd = args("listen-metrics-urls", "https://0.0.0.0:2381");
        let found = problems(&json!({"etcd": etcd}));
        let words = "listen-metrics-urls begins with \"https://0.0.0.0:2381\", ";
        assert!(found.len() == 1 && found[0].contains(words), "{found:?}");
        let label = json!({"target": "etcd", "patch": "metadata: {labels: {a: b}}"});
        assert_eq!(problems(&json!({"etcd": etcd, "patches": [label]})), found);
        let probe = "spec: {containers: [{name: etcd, livenessProbe: null}]}";
        let patch = json!({"target": "etcd", "patch": probe});
        assert_eq!(
            problems(&json!({"etcd": etcd, "patches": [patch]})),
            [""; 0]
        );
        let second = "http://127.0.0.1:2381,https://0.0.0.0:2399";
        let etcd = args("listen-metrics-urls", second);
        assert_eq!(problems(&json!({"etcd": etcd})), [""; 0]);
    }
}
