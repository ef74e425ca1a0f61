//! Checks arguments of API servers.

use std::net::IpAddr;

use crate::crd::Check;
use crate::domain::{Component, ControlPlane, Profile, show};
use crate::manifests::{can_write, parse_go_bool, signs_itself, unconfigured_plugin};
use crate::resolve::fields::Checker;

/// Checks them against what API servers find on their machines, the kubelets and kube-proxy.
pub fn check(checker: &mut Checker, control_plane: &ControlPlane) {
    audit_log(checker, control_plane);
    admission(checker, &control_plane.api_server.component);
    addresses(checker, control_plane);
    clients(checker, control_plane);
    kubelets(checker, control_plane);
    privileged_pods(checker, control_plane);
}

/// Checks that API servers can write their audit log. They open it at startup, and exit if that fails.
fn audit_log(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let Some(log) = api_server.extra_arg("audit-log-path") else {
        return;
    };
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    if machines.any(|machine| !can_write(control_plane, machine, &log.value)) {
        let message = format!(
            "audit-log-path is {}, where kube-apiserver cannot write, because its pod mounts that read-only; choose a folder \
             of spec.apiServer.extraVolumes with readOnly: false",
            show(&log.value)
        );
        checker.fails(Check::Mounts, "spec.apiServer.extraArgs", message);
    }
}

/// Checks that admission plugins have the configuration that they need.
fn admission(checker: &mut Checker, api_server: &Component) {
    if let Some(message) = unconfigured_plugin(&api_server.extra_args) {
        checker.fails(Check::FlagCombinations, "spec.apiServer.extraArgs", message);
    }
}

/// Checks that each API server listens at the address of its machine, where kubelets probe it and clients reach it.
fn addresses(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let given = api_server.extra_arg("bind-address");
    let given = given.and_then(|arg| arg.value.parse::<IpAddr>().ok());
    let Some(only) = given.filter(|address| !address.is_unspecified()) else {
        return;
    };
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    if let Some(machine) = machines.find(|machine| machine.address != only) {
        let message = format!(
            "bind-address is {only}, but the API server of {} is asked at {}; remove it",
            machine.name, machine.address
        );
        checker.fails(Check::Ports, "spec.apiServer.extraArgs", message);
    }
}

/// Checks that API servers trust the cluster CA, which signs for kubelets, controllers and Seedbed. The CA is unknown here, so
/// any sign that the user's file includes it is enough.
fn clients(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let Some(given) = api_server.extra_arg("client-ca-file") else {
        return;
    };
    let ca = format!("{}/ca.crt", control_plane.certificates_dir);
    // A volume may mount the file in another folder.
    let name = given.value.rsplit('/').next();
    let is_bundle = control_plane.files.iter().any(|file| {
        let certificates = memchr::memmem::find_iter(file.content.as_slice(), b"BEGIN CERTIFICATE");
        file.path.rsplit('/').next() == name && certificates.count() > 1
    });
    if given.value != ca && !is_bundle && !mentions(control_plane, &ca) {
        let message = format!(
            "client-ca-file is {}, and without the cluster CA in it, API servers refuse kubelets, controllers and Seedbed; \
             remove it, or write the cluster CA and your own into that file by spec.machineConfig, for example by a command \
             that appends {ca}",
            show(&given.value)
        );
        checker.fails(Check::FlagCombinations, "spec.apiServer.extraArgs", message);
    }
}

/// Checks that API servers can verify kubelets, if they are told to. With profile `Hardened` they can.
fn kubelets(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let ca = api_server.extra_arg("kubelet-certificate-authority");
    if control_plane.profile >= Profile::Hardened
        || ca.is_none_or(|ca| ca.value.is_empty())
        // A kubelet looks for this file before it signs a certificate.
        || mentions(control_plane, "kubelet.crt")
    {
        return;
    }
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    if let Some(machine) = machines.find(|machine| signs_itself(control_plane, machine)) {
        let more = match control_plane.profile {
            Profile::Kubeadm => " and approve the kubelets' requests",
            Profile::Standard | Profile::Hardened => "",
        };
        let message = format!(
            "kubelet-certificate-authority has API servers verify kubelets, but the kubelet of {} signs its own serving \
             certificate, so that kubectl logs and exec fail; remove it, choose profile Hardened, or set serverTLSBootstrap: \
             true in spec.kubelet.config{more}",
            machine.name
        );
        checker.fails(Check::FlagCombinations, "spec.apiServer.extraArgs", message);
    }
}

/// Whether the user's files or commands name a file, which they may then read or write.
pub fn mentions(control_plane: &ControlPlane, name: &str) -> bool {
    let files = control_plane.files.iter();
    let files = files.flat_map(|file| [file.path.as_bytes(), file.content.as_slice()]);
    let commands = control_plane.pre_commands.iter();
    let commands = commands.chain(&control_plane.post_commands);
    let mut texts = files.chain(commands.map(String::as_bytes));
    texts.any(|text| memchr::memmem::find(text, name.as_bytes()).is_some())
}

/// Checks that API servers take the pods of kube-proxy, which are privileged.
fn privileged_pods(checker: &mut Checker, control_plane: &ControlPlane) {
    let api_server = &control_plane.api_server.component;
    let allowed = api_server.extra_arg("allow-privileged");
    let allowed = allowed.and_then(|arg| parse_go_bool(&arg.value));
    if allowed == Some(false) && !control_plane.kube_proxy.disabled {
        let message = "allow-privileged is false, with which API servers refuse kube-proxy; remove it, or set \
                       spec.kubeProxy.disabled";
        checker.fails(Check::FlagCombinations, "spec.apiServer.extraArgs", message);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::resolve::control_plane::arguments::tests::{args, problems};

    /// The policy is mounted read-only, and people copy that for the log.
    #[test]
    fn an_audit_log_that_cannot_be_written_is_named() {
        let volume = |name: &str, folder: &str, read_only: bool| json!({"name": name, "hostPath": folder, "mountPath": folder, "readOnly": read_only});
        let logging = |path: &str, volumes: Value| {
            let log = args("audit-log-path", path);
            problems(&json!({"apiServer": {"extraArgs": log, "extraVolumes": volumes}}))
        };
        let path = "/var/log/audit/a.log";
        let found = logging(path, json!([volume("logs", "/var/log/audit/", true)]));
        let expected = "spec.apiServer.extraArgs: audit-log-path is \"/var/log/audit/a.log\", where kube-apiserver cannot \
                        write, because its pod mounts that read-only; choose a folder of spec.apiServer.extraVolumes with \
                        readOnly: false (check Mounts)";
        assert_eq!(found, [expected]);
        assert_eq!(logging("/etc/kubernetes/pki/a.log", json!([])).len(), 1);
        let (outer, inner) = (
            volume("outer", "/var/log", true),
            volume("inner", "/var/log/audit", false),
        );
        assert_eq!(logging(path, json!([outer, inner])), [""; 0]);
        // To standard output.
        assert_eq!(logging("-", json!([outer])), [""; 0]);
    }

    /// The CIS benchmark asks for EventRateLimit, but does not mention its configuration.
    #[test]
    fn admission_plugins_have_the_configuration_that_they_need() {
        let plugins = args("enable-admission-plugins", "NodeRestriction,EventRateLimit");
        let found = problems(&json!({"apiServer": {"extraArgs": plugins}}));
        let expected = "spec.apiServer.extraArgs: enable-admission-plugins has EventRateLimit, which needs a configuration, or \
                        kube-apiserver does not start; name its file in admission-control-config-file, or take the plugin out (check FlagCombinations)";
        assert_eq!(found, [expected]);
        let file = "/etc/kubernetes/pki/admission.yaml";
        let with_file = [
            plugins[0].clone(),
            args("admission-control-config-file", file)[0].clone(),
        ];
        for spec in [
            json!({"apiServer": {"extraArgs": with_file}}),
            json!({"apiServer": {"extraArgs": plugins}, "profile": "Hardened"}),
        ] {
            assert_eq!(problems(&spec), [""; 0], "{spec}");
        }
    }

    /// Each API server has an address of its own.
    #[test]
    fn api_servers_listen_where_they_are_asked() {
        let bound = |address: &str| json!({"extraArgs": args("bind-address", address)});
        let found = problems(&json!({"apiServer": bound("198.18.0.11")}));
        let expected = "spec.apiServer.extraArgs: bind-address is 198.18.0.11, but the API server of cp-2 is asked at \
                        198.18.0.12; remove it (check Ports)";
        assert_eq!(found, [expected]);
        let found = problems(&json!({"apiServer": bound("127.0.0.1")}));
        assert!(
            found.len() == 1 && found[0].contains("of cp-1 "),
            "{found:?}"
        );
        let alone = [json!({"name": "cp-1", "address": "198.18.0.11"})];
        for spec in [
            json!({"apiServer": bound("0.0.0.0")}),
            json!({"apiServer": bound("::")}),
            json!({"apiServer": bound("198.18.0.11"), "machines": alone, "replicas": 1}),
        ] {
            assert_eq!(problems(&spec), [""; 0], "{spec}");
        }
    }

    /// The CIS benchmark asks for this argument, but kubelets sign their own certificates by default.
    #[test]
    fn api_servers_verify_only_kubelets_that_they_can_trust() {
        let with = |mut spec: Value| {
            let ca = args(
                "kubelet-certificate-authority",
                "/etc/kubernetes/pki/ca.crt",
            );
            spec["apiServer"] = json!({"extraArgs": ca});
            problems(&spec)
        };
        let found = with(json!({}));
        let expected = "spec.apiServer.extraArgs: kubelet-certificate-authority has API servers verify kubelets, but the kubelet \
                        of cp-1 signs its own serving certificate, so that kubectl logs and exec fail; remove it, choose profile \
                        Hardened, or set serverTLSBootstrap: true in spec.kubelet.config (check FlagCombinations)";
        assert_eq!(found, [expected]);
        let own = json!({"tlsCertFile": "/srv/own.crt", "tlsPrivateKeyFile": "/srv/own.key"});
        let patch = json!({"target": "kubeletconfiguration", "patch": "serverTLSBootstrap: true"});
        for spec in [
            json!({"profile": "Hardened"}),
            json!({"kubelet": {"config": {"serverTLSBootstrap": true}}}),
            json!({"kubelet": {"config": own}}),
            json!({"kubelet": {"extraArgs": args("rotate-server-certificates", "true")}}),
            json!({"patches": [patch]}),
            // A kubelet uses what it finds there.
            json!({"machineConfig": {"preCommands": ["sign /var/lib/kubelet/pki/kubelet.crt"]}}),
            json!({"machineConfig": {"files": [{"path": "/srv/sign", "content": "sign kubelet.crt"}]}}),
        ] {
            assert_eq!(with(spec.clone()), [""; 0], "{spec}");
        }
    }

    #[test]
    fn kube_proxy_needs_privileged_pods() {
        let api_server = json!({"extraArgs": args("allow-privileged", "false")});
        let found = problems(&json!({"apiServer": api_server}));
        let expected = "spec.apiServer.extraArgs: allow-privileged is false, with which API servers refuse kube-proxy; remove \
                        it, or set spec.kubeProxy.disabled (check FlagCombinations)";
        assert_eq!(found, [expected]);
        let without = json!({"apiServer": api_server, "kubeProxy": {"disabled": true}});
        assert_eq!(problems(&without), [""; 0]);
    }

    /// The file replaces the cluster CA, and people expect it to add to that.
    #[test]
    fn api_servers_trust_the_cluster_ca() {
        let own = "/etc/kubernetes/pki/clients.pem";
        let with = |file: &str, config: Value| {
            let api_server = json!({"extraArgs": args("client-ca-file", file)});
            problems(&json!({"apiServer": api_server, "machineConfig": config}))
        };
        let holding = |count: usize| {
            let content = "-----BEGIN CERTIFICATE-----\n".repeat(count);
            json!({"files": [{"path": own, "content": content}]})
        };
        for (file, config) in [(own, json!({})), (own, holding(1)), ("", json!({}))] {
            let found = with(file, config);
            let start = format!("spec.apiServer.extraArgs: client-ca-file is {file:?}, ");
            assert!(
                found.len() == 1 && found[0].starts_with(&start),
                "{found:?}"
            );
        }
        let append = format!("cat /etc/kubernetes/pki/ca.crt >> {own}");
        assert_eq!(with(own, json!({"preCommands": [append]})), [""; 0]);
        assert_eq!(with(own, holding(2)), [""; 0]);
        assert_eq!(with("/etc/kubernetes/pki/ca.crt", json!({})), [""; 0]);
    }
}
