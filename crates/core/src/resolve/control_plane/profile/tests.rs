use std::collections::BTreeMap;

use serde_json::Value;

use super::*;
use crate::minimal;
use crate::resolve::control_plane::{Inputs, resolve};
use crate::versions::{flag_type, supported_minors};

fn resolved(profile: &str, spec: Value) -> ControlPlane {
    let mut object = minimal::control_plane(json!({"spec": {"profile": profile}}));
    json_patch::merge(&mut object, &json!({"spec": spec}));
    let object = serde_json::from_value(object).unwrap();
    resolve(&object, &Inputs::default()).unwrap().control_plane
}

fn args(component: &Component) -> BTreeMap<&str, &str> {
    let args = component.extra_args.iter();
    args.map(|arg| (arg.name.as_str(), arg.value.as_str()))
        .collect()
}

fn api_server(given: &Value) -> ControlPlane {
    resolved("Hardened", json!({"apiServer": given}))
}

#[test]
fn each_profile_has_what_the_laxer_ones_have() {
    let names = |profile| {
        let control_plane = resolved(profile, json!({}));
        let args = args(&control_plane.api_server.component);
        args.into_keys().map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(names("Kubeadm").is_empty());
    let standard = [
        "profiling",
        "shutdown-delay-duration",
        "shutdown-send-retry-after",
        "shutdown-watch-termination-grace-period",
    ];
    assert_eq!(names("Standard"), standard);
    let hardened = names("Hardened");
    assert!(hardened.len() > 10 && hardened.contains(&"profiling".to_owned()));
    let standard = resolved("Standard", json!({}));
    assert!(standard.kubelet.config.is_empty());
    assert!(standard.api_server.component.extra_volumes.is_empty());
}

#[test]
fn the_users_settings_stand_over_the_profiles() {
    let own = json!({
        "apiServer": {
            "extraArgs": [{"name": "audit-log-maxage", "value": "7"}, {"name": "profiling", "value": "true"}],
            "extraVolumes": [{"name": "logs", "hostPath": "/srv/audit", "mountPath": "/var/log/kubernetes/audit"}],
        },
        "kubelet": {"config": {"podPidsLimit": 100, "maxPods": 9}},
    });
    let found = resolved("Hardened", own);
    let component = &found.api_server.component;
    let given = args(component);
    assert_eq!(
        (given["audit-log-maxage"], given["profiling"]),
        ("7", "true")
    );
    assert_eq!(given["audit-log-maxsize"], "100");
    assert_eq!(component.extra_args.len(), given.len(), "each once");
    let volumes = component.extra_volumes.iter();
    let volumes: Vec<&str> = volumes.map(|volume| &*volume.name).collect();
    assert_eq!(volumes, ["logs", "apiserver-config"]);
    let config = &found.kubelet.config;
    assert_eq!(
        (&config["podPidsLimit"], &config["maxPods"]),
        (&json!(100), &json!(9))
    );
    assert_eq!(config["seccompDefault"], true);
}

/// The API server refuses to start with both.
#[test]
fn what_excludes_the_users_arguments_is_left_out() {
    let with = |name: &str, value: &str| {
        api_server(&json!({"extraArgs": [{"name": name, "value": value}]}))
    };
    let oidc = json!([
        {"name": "oidc-issuer-url", "value": "https://login.example.net"},
        {"name": "oidc-client-id", "value": "kubernetes"},
        {"name": "anonymous-auth", "value": "true"},
    ]);
    for found in [
        with("anonymous-auth", "true"),
        api_server(&json!({"extraArgs": oidc})),
    ] {
        let given = args(&found.api_server.component);
        assert!(!given.contains_key("authentication-config"), "{given:?}");
    }
    let plugins = |control_plane: &ControlPlane| {
        args(&control_plane.api_server.component)["enable-admission-plugins"].to_owned()
    };
    let own = with(
        "admission-control-config-file",
        "/etc/kubernetes/pki/admission.yaml",
    );
    assert_eq!(plugins(&own), "NodeRestriction,DenyServiceExternalIPs");
    let ours = api_server(&json!({}));
    assert!(plugins(&ours).ends_with(",EventRateLimit"));
    let reload = "encryption-provider-config-automatic-reload";
    let reloads = |control_plane: &ControlPlane| {
        let args = args(&control_plane.api_server.component);
        args.get(reload).map(|value| (*value).to_owned())
    };
    assert_eq!(reloads(&ours).as_deref(), Some("true"));
    let own = with(
        "encryption-provider-config",
        "/etc/kubernetes/pki/encryption.yaml",
    );
    assert_eq!(reloads(&own), None);
    assert_eq!(reloads(&with(reload, "false")).as_deref(), Some("false"));
}

/// The API server refuses to start with a plugin that is both enabled and disabled.
#[test]
fn a_plugin_that_the_user_turns_off_is_not_turned_on() {
    let off = "EventRateLimit,DenyServiceExternalIPs";
    let off = json!([{"name": "disable-admission-plugins", "value": off}]);
    let found = api_server(&json!({"extraArgs": off}));
    let given = args(&found.api_server.component);
    assert_eq!(given["enable-admission-plugins"], "NodeRestriction");
}

#[test]
fn the_users_plugins_are_added_to_those_of_the_profile() {
    let plugins = |profile: &str, on: &str, more: &[(&str, &str)]| {
        let mut given = vec![json!({"name": PLUGINS, "value": on})];
        for (name, value) in more {
            given.push(json!({"name": name, "value": value}));
        }
        let found = resolved(profile, json!({"apiServer": {"extraArgs": given}}));
        let list = found.api_server.component.extra_arg(PLUGINS);
        list.unwrap().value.clone()
    };
    let own = "AlwaysPullImages";
    assert_eq!(plugins("Kubeadm", own, &[]), own);
    let restricted = "AlwaysPullImages,NodeRestriction";
    assert_eq!(plugins("Standard", own, &[]), restricted);
    assert_eq!(plugins("Standard", restricted, &[]), restricted);
    assert_eq!(plugins("Standard", "", &[]), "NodeRestriction");
    let off = ("disable-admission-plugins", "NodeRestriction");
    assert_eq!(plugins("Standard", own, &[off]), own);
    assert_eq!(
        plugins("Hardened", own, &[]),
        "AlwaysPullImages,NodeRestriction,DenyServiceExternalIPs,EventRateLimit"
    );
    let file = ("admission-control-config-file", "/etc/kubernetes/pki/a");
    assert_eq!(
        plugins("Hardened", own, &[off, file]),
        "AlwaysPullImages,DenyServiceExternalIPs"
    );
}

#[test]
fn arguments_that_silently_undo_profile_hardened_are_refused() {
    let oidc = json!([
        {"name": "oidc-issuer-url", "value": "https://login.example.net"},
        {"name": "oidc-client-id", "value": "kubernetes"},
    ]);
    let plain = json!([{"name": "encryption-provider-config", "value": ""}]);
    for (given, words) in [
        (oidc, "name that in authentication-config"),
        (plain, "encryption-provider-config is empty"),
    ] {
        let problems = |profile: &str| {
            let spec = json!({"profile": profile, "apiServer": {"extraArgs": given}});
            let object: crd::ControlPlane = minimal::control_plane(json!({"spec": spec}));
            let problems = resolve(&object, &Inputs::default()).err();
            problems.unwrap_or_default()
        };
        let found = problems("Hardened");
        let is_said = found.len() == 1 && found[0].message.contains(words);
        assert!(is_said, "{found:?}");
        assert!(problems("Standard").is_empty(), "{given}");
    }
}

/// A CA can be replaced only once all certificates that it has signed are renewed.
#[test]
fn kubelets_get_short_certificates_unless_the_user_says_otherwise() {
    const FLAG: &str = "cluster-signing-duration";
    let duration = |profile, spec| {
        let found = resolved(profile, spec);
        let args = args(&found.controller_manager);
        args.get(FLAG).map(|value| (*value).to_owned())
    };
    assert_eq!(duration("Kubeadm", json!({})), None);
    assert_eq!(duration("Standard", json!({})).as_deref(), Some("2160h"));
    let year = json!({"extraArgs": [{"name": FLAG, "value": "8760h"}]});
    let own = duration("Hardened", json!({"controllerManager": year}));
    assert_eq!(own.as_deref(), Some("8760h"));
}

/// A component does not start with a flag that it does not know.
#[test]
fn every_flag_exists_in_every_release() {
    let tables = [
        (ArgOwner::ApiServer, API_SERVER),
        (ArgOwner::ControllerManager, CONTROLLER_MANAGER),
        (ArgOwner::Scheduler, SCHEDULER),
    ];
    for (owner, flags) in tables {
        for minor in supported_minors() {
            for flag in flags {
                let known = flag_type(owner.program(), minor, flag.name);
                assert!(known.is_ok(), "{} in 1.{minor}: {known:?}", flag.name);
            }
        }
    }
}

#[test]
fn the_last_word_about_the_end_of_api_servers_counts() {
    let delay = |profile: &str, given: &[&str]| {
        let given = given.iter();
        let given = given.map(|value| json!({"name": "shutdown-delay-duration", "value": value}));
        let given: Vec<Value> = given.collect();
        let object: crd::ControlPlane = minimal::control_plane(
            json!({"spec": {"profile": profile, "apiServer": {"extraArgs": given}}}),
        );
        shutdown_delay(&object.spec).as_secs()
    };
    assert_eq!(delay("Kubeadm", &[]), 0);
    assert_eq!(delay("Standard", &[]), 15);
    assert_eq!(delay("Hardened", &["5s", "1m10s"]), 70);
    assert_eq!(delay("Standard", &["0s"]), 0);
}

fn kubelet_authority(version: &str, mut spec: Value) -> Option<String> {
    spec["version"] = version.into();
    let object = minimal::three_machines(json!({"spec": spec}));
    let resolved = resolve(&object, &Inputs::default()).unwrap().control_plane;
    let argument = resolved.api_server.component.extra_arg(KUBELET_CA);
    argument.map(|argument| argument.value.clone())
}

#[test]
fn api_servers_verify_the_kubelets_that_keep_serving_a_valid_certificate_of_ours() {
    let issued = json!({"config": {"serverTLSBootstrap": true}});
    let ours = kubelet_authority("v1.36.1", json!({"kubelet": issued}));
    assert_eq!(ours.as_deref(), Some("/etc/kubernetes/pki/ca.crt"));
    assert_eq!(
        kubelet_authority("v1.35.1", json!({"kubelet": issued})),
        None
    );
    let own = json!({"target": "kubeletconfiguration", "patch": "tlsCertFile: /srv/own.crt"});
    for spec in [
        json!({}),
        json!({"kubelet": issued, "profile": "Kubeadm"}),
        json!({"kubelet": issued, "patches": [own]}),
    ] {
        assert_eq!(kubelet_authority("v1.36.1", spec.clone()), None, "{spec}");
    }
    let off = json!({"extraArgs": [{"name": KUBELET_CA, "value": ""}]});
    let declined = kubelet_authority("v1.36.1", json!({"kubelet": issued, "apiServer": off}));
    assert_eq!(declined.as_deref(), Some(""));
}
