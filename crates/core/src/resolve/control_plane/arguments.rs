//! Checks arguments and volumes of static pods against the rest of the control plane.

mod api_server;
#[cfg(test)]
mod port_tests;

use crate::crd::Check;
use crate::domain::{CaKeyPlacement, Component, ControlPlane, show};
use crate::manifests::{
    ArgOwner, CA_CERTIFICATES, control_plane_clash, missing_file, parse_go_bool, sees,
};
use crate::resolve::fields;
use crate::resolve::fields::Checker;
use crate::workload::kube_proxy_daemon_set;

/// Checks the arguments and volumes of all components, on every machine.
pub fn check(checker: &mut Checker, control_plane: &ControlPlane) {
    certificates(checker, control_plane);
    files(checker, control_plane);
    signing_key(checker, control_plane);
    api_server::check(checker, control_plane);
    listening(checker, control_plane);
    leaders(checker, control_plane);
}

/// Checks that certificates have a folder of their own. Pods would have two mounts at one path, and no kubelet starts such a pod.
fn certificates(checker: &mut Checker, control_plane: &ControlPlane) {
    if control_plane.certificates_dir == CA_CERTIFICATES {
        let message = format!(
            "{CA_CERTIFICATES} has the CAs that the machine trusts, and static pods mount it for these; choose another \
             folder, such as /etc/kubernetes/pki"
        );
        checker.invalid("spec.certificates.directory", message);
    }
    if let Some(members) = control_plane.etcd.stacked() {
        fields::apart_from_data(checker, &control_plane.certificates_dir, members);
    }
}

/// Checks that controller managers are not told to sign with a key that no machine gets.
fn signing_key(checker: &mut Checker, control_plane: &ControlPlane) {
    if control_plane.ca_keys_on_nodes != CaKeyPlacement::None {
        return;
    }
    let key = format!("{}/ca.key", control_plane.certificates_dir);
    let manager = &control_plane.controller_manager;
    let args = manager.extra_args.iter();
    let args = args.filter(|arg| arg.name.starts_with("cluster-signing-"));
    // The last argument of a name takes effect.
    let mut last = args.filter_map(|arg| manager.extra_arg(&arg.name));
    if let Some(arg) = last.find(|arg| arg.value == key)
        && !api_server::mentions(control_plane, &key)
    {
        let message = format!(
            "{} names {key}, which no machine gets with spec.certificates.caKeysOnNodes: None, so kube-controller-manager \
             does not start; remove it, and Seedbed signs for kubelets",
            arg.name
        );
        checker.fails(
            Check::FlagCombinations,
            "spec.controllerManager.extraArgs",
            message,
        );
    }
}

/// Checks that components can read the files that their arguments name.
fn files(checker: &mut Checker, control_plane: &ControlPlane) {
    let components: [(&str, ArgOwner, &Component); 3] = [
        (
            "spec.apiServer",
            ArgOwner::ApiServer,
            &control_plane.api_server.component,
        ),
        (
            "spec.controllerManager",
            ArgOwner::ControllerManager,
            &control_plane.controller_manager,
        ),
        (
            "spec.scheduler",
            ArgOwner::Scheduler,
            &control_plane.scheduler,
        ),
    ];
    let machines = control_plane.machines.iter().chain(&control_plane.spares);
    for (path, owner, component) in components {
        let instead = format!("add the file or its folder to {path}.extraVolumes");
        fields::named_files(
            checker,
            &format!("{path}.extraArgs"),
            (owner, &component.extra_args),
            |file| {
                let mut machines = machines.clone();
                machines.find(|machine| !sees(control_plane, machine, owner, file))
            },
            &instead,
        );
        // Seedbed's own volumes have all of them, unless one of the user's takes a place.
        if component.extra_volumes.is_empty() {
            continue;
        }
        let missing = |machine| missing_file(control_plane, machine, owner);
        if let Some(file) = machines.clone().find_map(missing) {
            let message = format!(
                "one of them has the name of the volume with {}, and {} does not start without that file; rename it",
                show(&file),
                owner.program()
            );
            checker.fails(Check::Mounts, format!("{path}.extraVolumes"), message);
        }
    }
    if let Some(members) = control_plane.etcd.stacked() {
        let folder = &control_plane.certificates_dir;
        fields::named_files_of_members(checker, "spec.etcd", members, folder, machines);
    }
}

/// Checks that all other components can listen where they are told to, and that no port is taken twice.
fn listening(checker: &mut Checker, control_plane: &ControlPlane) {
    let manager = &control_plane.controller_manager.extra_args;
    let mut all = vec![
        (
            "spec.controllerManager",
            ArgOwner::ControllerManager,
            manager,
        ),
        (
            "spec.scheduler",
            ArgOwner::Scheduler,
            &control_plane.scheduler.extra_args,
        ),
    ];
    let members = control_plane.etcd.stacked();
    all.extend(members.map(|members| ("spec.etcd", ArgOwner::Etcd, &members.extra_args)));
    for (path, owner, args) in all {
        let machines = control_plane.machines.iter().chain(&control_plane.spares);
        fields::listening(checker, path, (owner, args), machines, true);
    }
    if let Some((path, fault)) = control_plane_clash(control_plane, kube_proxy_daemon_set) {
        checker.fails(Check::Ports, path, fault);
    }
}

/// Checks that controller managers and schedulers elect a leader if there are several of them.
fn leaders(checker: &mut Checker, control_plane: &ControlPlane) {
    let count = control_plane.machines.len();
    for (path, component) in [
        ("spec.controllerManager", &control_plane.controller_manager),
        ("spec.scheduler", &control_plane.scheduler),
    ] {
        let elects = component.extra_arg("leader-elect");
        let elects = elects.and_then(|arg| parse_go_bool(&arg.value));
        if elects == Some(false) && count > 1 {
            let message = format!(
                "leader-elect is false, with which all {count} of them work at the same time and against each other; \
                 remove it"
            );
            checker.fails(
                Check::FlagCombinations,
                format!("{path}.extraArgs"),
                message,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::resolve::control_plane::{Inputs, resolve};
    use crate::resolve::etcd_cluster;
    use crate::resolve::fields::ReferencedData;
    use crate::{crd, minimal};

    pub fn problems(spec: &Value) -> Vec<String> {
        let object: crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
        let problems = resolve(&object, &Inputs::default()).err();
        let problems = problems.unwrap_or_default().into_iter();
        problems.map(|problem| problem.to_string()).collect()
    }

    pub fn args(name: &str, value: &str) -> Value {
        json!([{"name": name, "value": value}])
    }

    /// The most common mistake when enabling the audit log.
    #[test]
    fn a_file_that_nobody_mounts_is_named() {
        let policy = args("audit-policy-file", "/etc/kubernetes/audit/policy.yaml");
        let found = problems(&json!({"apiServer": {"extraArgs": policy}}));
        let expected = "spec.apiServer.extraArgs: audit-policy-file names \"/etc/kubernetes/audit/policy.yaml\", which \
                        kube-apiserver cannot read on cp-1, because its pod does not mount it; add the file or its folder \
                        to spec.apiServer.extraVolumes (check Mounts)";
        assert_eq!(found, [expected]);
        let config = args("config", "/etc/kubernetes/scheduler-config.yaml");
        let found = problems(&json!({"scheduler": {"extraArgs": config}}));
        assert!(found.len() == 1 && found[0].contains("spec.scheduler.extraVolumes"));
        let pair = args(
            "tls-sni-cert-key",
            "/etc/ssl/certs/a.crt,/srv/a.key:example.net",
        );
        let found = problems(&json!({"apiServer": {"extraArgs": pair}}));
        assert!(
            found.len() == 1 && found[0].contains(" names \"/srv/a.key\", "),
            "{found:?}"
        );
        // Machines can have different CA directories.
        let folders = |address: u8| json!({"name": format!("m-{address}"), "address": format!("198.18.0.{address}"), "caDirectories": ["/srv/cas"]});
        let mut machines = [folders(1), folders(2), folders(3)];
        machines[2]["caDirectories"] = json!([]);
        let ca = args("root-ca-file", "/srv/cas/own.crt");
        let found =
            problems(&json!({"machines": machines, "controllerManager": {"extraArgs": ca}}));
        assert!(
            found.len() == 1 && found[0].contains(" on m-3, "),
            "{found:?}"
        );
    }

    /// Their names do not end like those of other arguments with a file.
    #[test]
    fn files_for_connections_to_kubelets_have_to_be_mounted() {
        for name in [
            "kubelet-certificate-authority",
            "kubelet-client-certificate",
            "kubelet-client-key",
        ] {
            let given = |file: &str| {
                let kubelet = json!({"config": {"serverTLSBootstrap": true}});
                json!({"apiServer": {"extraArgs": args(name, file)}, "kubelet": kubelet})
            };
            let found = problems(&given("/srv/a.pem"));
            assert!(
                found.len() == 1 && found[0].contains(" names \"/srv/a.pem\", "),
                "{name}: {found:?}"
            );
            assert_eq!(problems(&given("/etc/kubernetes/pki/a.pem")), [""; 0]);
        }
    }

    /// etcd has no `extraVolumes`.
    #[test]
    fn etcd_finds_the_files_that_its_arguments_name() {
        let etcd = |name: &str, value: &str| json!({"extraArgs": args(name, value)});
        let found = problems(&json!({"etcd": etcd("client-crl-file", "/srv/revoked.pem")}));
        let expected = "spec.etcd.extraArgs: client-crl-file names \"/srv/revoked.pem\", which etcd cannot read on cp-1, \
                        because its pod does not mount it; put it into /etc/kubernetes/pki/etcd, which is mounted, or mount \
                        its folder by a patch with target etcd (check Mounts)";
        assert_eq!(found, [expected]);
        let token = |folder: &str| format!("jwt,pub-key={folder}/a.pub,sign-method=RS256");
        let found = problems(&json!({"etcd": etcd("auth-token", &token("/srv"))}));
        assert!(
            found.len() == 1 && found[0].contains(" names \"/srv/a.pub\", "),
            "{found:?}"
        );
        // Clients and other members would not trust another certificate.
        let found = problems(&json!({"etcd": etcd("cert-file", "/srv/own.crt")}));
        assert!(
            found.len() == 1 && found[0].contains("must not be set"),
            "{found:?}"
        );
        let crl = etcd("client-crl-file", "/srv/revoked.pem");
        let patch = "spec: {volumes: [{name: crl, hostPath: {path: /srv}}], \
                     containers: [{name: etcd, volumeMounts: [{name: crl, mountPath: /srv}]}]}";
        for spec in [
            json!({"etcd": etcd("auth-token", &token("/etc/kubernetes/pki/etcd"))}),
            json!({"etcd": crl, "patches": [{"target": "etcd", "patch": patch}]}),
        ] {
            assert_eq!(problems(&spec), [""; 0], "{spec}");
        }
    }

    #[test]
    fn what_is_mounted_may_be_named() {
        let path = "/etc/kubernetes/audit/policy.yaml";
        let policy = args("audit-policy-file", path);
        let volume =
            |mount: &str| json!([{"name": "audit", "hostPath": mount, "mountPath": mount}]);
        let patch = "spec: {volumes: [{name: audit, hostPath: {path: /srv}}], containers: [{name: kube-apiserver, \
                     volumeMounts: [{name: audit, mountPath: /etc/kubernetes/audit}]}]}";
        for spec in [
            json!({"apiServer": {"extraArgs": policy, "extraVolumes": volume(path)}}),
            json!({"apiServer": {"extraArgs": policy, "extraVolumes": volume("/etc/kubernetes/audit")}}),
            json!({"apiServer": {"extraArgs": policy, "extraVolumes": volume("/etc/kubernetes/audit/")}}),
            json!({"apiServer": {"extraArgs": policy}, "patches": [{"target": "kube-apiserver", "patch": patch}]}),
            json!({"apiServer": {"extraArgs": args("token-auth-file", "/etc/ssl/certs/own.csv")}}),
            json!({"controllerManager": {"extraArgs": args("root-ca-file", "/etc/kubernetes/pki/ca.crt")}}),
            // The API server creates the log, which may be lost with the pod.
            json!({"apiServer": {"extraArgs": args("audit-log-path", "/var/log/audit.log")}}),
            json!({"profile": "Hardened"}),
        ] {
            assert_eq!(problems(&spec), [""; 0], "{spec}");
        }
    }

    /// The one of the same name gives way, as with kubeadm.
    #[test]
    fn a_volume_that_takes_needed_files_away_is_refused() {
        let own = |name: &str, path: &str| json!({"extraVolumes": [{"name": name, "hostPath": "/srv/own", "mountPath": path}]});
        for (component, name, file) in [
            ("apiServer", "k8s-certs", "/etc/kubernetes/pki/ca.crt"),
            (
                "controllerManager",
                "kubeconfig",
                "/etc/kubernetes/controller-manager.conf",
            ),
            ("scheduler", "kubeconfig", "/etc/kubernetes/scheduler.conf"),
        ] {
            let found = problems(&json!({component: own(name, "/srv/own")}));
            let is_said = found.len() == 1 && found[0].contains(&format!("volume with {file:?}, "));
            assert!(is_said, "{found:?}");
            assert_eq!(
                problems(&json!({component: own(name, "/etc/kubernetes")})),
                [""; 0]
            );
        }
    }

    #[test]
    fn certificates_have_a_folder_of_their_own() {
        let folder = json!({"certificates": {"directory": "/etc/ssl/certs/"}});
        let found = problems(&folder);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].ends_with("such as /etc/kubernetes/pki"));
        let other = json!({"certificates": {"directory": "/etc/ssl/kubernetes"}});
        assert_eq!(problems(&other), [""; 0]);
        // Members of etcd on machines of their own mount only a folder below it.
        let object = minimal::etcd_cluster(json!({"spec": folder}));
        assert!(etcd_cluster::resolve(&object, &ReferencedData::default()).is_ok());
    }

    #[test]
    fn only_who_is_alone_needs_no_election() {
        let settings = json!({"extraArgs": args("leader-elect", "false")});
        for component in ["controllerManager", "scheduler"] {
            let found = problems(&json!({component: settings}));
            assert!(
                found.len() == 1 && found[0].contains("all 3 of them"),
                "{found:?}"
            );
            assert_eq!(
                problems(&json!({component: settings, "replicas": 1})),
                [""; 0]
            );
        }
    }

    #[test]
    fn controller_managers_sign_only_with_a_key_that_they_get() {
        let key = "/etc/kubernetes/pki/ca.key";
        let with = |keys: &str, config: Value| {
            problems(&json!({
                "controllerManager": {"extraArgs": args("cluster-signing-key-file", key)},
                "certificates": {"caKeysOnNodes": keys},
                "machineConfig": config,
            }))
        };
        let found = with("None", json!({}));
        let is_said = found.len() == 1 && found[0].contains("ca.key, which no machine gets ");
        assert!(is_said, "{found:?}");
        assert_eq!(with("ClusterCA", json!({})), [""; 0]);
        let fetched = json!({"preCommands": [format!("fetch {key}")]});
        assert_eq!(with("None", fetched), [""; 0]);
    }

    #[test]
    fn certificates_and_data_last_and_are_apart() {
        let with = |certificates: &str, data: &str| {
            let etcd = json!({"dataDir": data});
            problems(&json!({"certificates": {"directory": certificates}, "etcd": etcd}))
        };
        for (certificates, data, words) in [
            ("/run/pki", "/srv/etcd", "directory: /run/pki does not last"),
            ("/srv/pki", "/tmp", "dataDir: /tmp does not last"),
            ("/srv/pki", "/var/log", "because of /var/log/pods"),
            ("/srv/etcd/pki", "/srv/etcd", "overlaps /srv/etcd, "),
            ("/srv/pki", "/srv/pki/etcd", "overlaps /srv/pki/etcd, "),
        ] {
            let found = with(certificates, data);
            assert!(found.len() == 1 && found[0].contains(words), "{found:?}");
        }
        assert_eq!(with("/srv/etcd-pki", "/srv/etcd"), [""; 0]);
        let inside = json!({"certificates": {"directory": "/var/lib/etcd/pki"}});
        let object = minimal::etcd_cluster(json!({"spec": inside}));
        assert!(etcd_cluster::resolve(&object, &ReferencedData::default()).is_err());
    }
}
