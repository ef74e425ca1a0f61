//! `seedbed import` restores the control plane that a kubeadm configuration was written from, and knows every field that the
//! real kubeadm writes.

use std::mem::take;

use k8s_openapi::api::core::v1::EnvVar;
use seedbed::cli::import::{Translation, translate};
use seedbed::crd;
use seedbed::domain::{Component, ControlPlane, Etcd, EtcdCredentials};
use seedbed::manifests::normal_env;
use seedbed::resolve::control_plane::{Inputs, resolve};
use seedbed::workload::desired_objects;
use seedbed::yaml::to_yaml;
use serde_json::{Value, json};

use crate::kubeadm;
use crate::kubeadm_config::kubeadm_config;
use crate::sample_configs::{Sample, kubeadm_samples};

#[test]
fn what_kubeadm_was_told_comes_back() {
    for sample in kubeadm_samples() {
        let control_plane = &sample.control_plane;
        let mut documents = documents(&kubeadm_config(control_plane, &control_plane.machines[0]));
        documents.extend(joins(control_plane));
        compare(&sample, &documents);
    }
}

/// The same from the ConfigMaps of a kubeadm cluster, which have all defaults written out.
#[test]
fn what_a_running_cluster_says_comes_back() {
    for sample in kubeadm_samples() {
        let control_plane = &sample.control_plane;
        let init = documents(&kubeadm_config(control_plane, &control_plane.machines[0])).remove(0);
        let objects = desired_objects(control_plane, "ca", true)
            .unwrap()
            .into_iter();
        let config_maps: Vec<Value> = objects
            .filter(|object| {
                let names = ["kubeadm-config", "kubelet-config", "kube-proxy"];
                object.kind() == "ConfigMap" && names.contains(&object.name())
            })
            .map(|object| object.object)
            .collect();
        let has_proxy = !control_plane.kube_proxy.disabled;
        assert_eq!(config_maps.len(), 2 + usize::from(has_proxy));
        let list = json!({"apiVersion": "v1", "kind": "List", "items": config_maps});
        let documents = [vec![list, init], joins(control_plane)].concat();
        compare(&sample, &documents);
    }
}

#[test]
fn every_field_of_the_real_kubeadm_is_known() {
    let program = testbed::build::program(testbed::Component::Kubernetes, "kubeadm").unwrap();
    let init = kubeadm::defaults(&program, "init").unwrap();
    let join = kubeadm::defaults(&program, "join").unwrap();
    let translation = translate(format!("{init}---\n{join}").as_bytes(), None).unwrap();
    let notes = translation.notes.join("\n");
    // A new release may add fields.
    assert!(!notes.contains("unknown"), "{notes}");
    assert!(
        notes.contains("bootstrapTokens") && notes.contains("worker"),
        "{notes}"
    );
    let machine = &translation.control_plane.spec.machines[0];
    assert_eq!(
        (machine.name.as_str(), machine.address.as_str()),
        ("node", "1.2.3.4")
    );
    assert!(
        translation.control_plane.spec.kubelet.is_none(),
        "only defaults"
    );
    assert!(
        translation.control_plane.spec.kube_proxy.is_none(),
        "only defaults"
    );
}

/// A JoinConfiguration for each machine but the first.
fn joins(control_plane: &ControlPlane) -> Vec<Value> {
    let join = |machine| {
        let init = documents(&kubeadm_config(control_plane, machine)).remove(0);
        json!({
            "apiVersion": init["apiVersion"],
            "kind": "JoinConfiguration",
            "discovery": {"bootstrapToken": {"token": "abcdef.0123456789abcdef"}},
            "nodeRegistration": init["nodeRegistration"],
            "controlPlane": {"localAPIEndpoint": init["localAPIEndpoint"]},
        })
    };
    control_plane.machines.iter().skip(1).map(join).collect()
}

fn documents(text: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(text).unwrap()
}

fn compare(sample: &Sample, documents: &[Value]) {
    let name = &sample.name;
    let texts: Vec<String> = documents
        .iter()
        .map(|document| to_yaml(document).unwrap())
        .collect();
    let input = texts.join("---\n");
    let translation = translate(input.as_bytes(), Some(&sample.control_plane.name));
    let Translation {
        control_plane,
        notes,
        problems,
    } = translation.unwrap_or_else(|error| panic!("{name}: {error}"));
    let unknown = notes.iter().find(|note| note.contains(": unknown"));
    assert_eq!(unknown, None, "{name}");
    assert!(problems.is_empty(), "{name}: {problems:#?}");
    // As if a user had applied the manifest.
    let manifest = to_yaml(&control_plane).unwrap();
    let applied: Value = serde_saphyr::from_str(&manifest).unwrap();
    let object: crd::ControlPlane = serde_json::from_value(applied).unwrap();
    assert_eq!(object, control_plane, "{name}");
    let resolved = resolve(&object, &Inputs::default()).unwrap().control_plane;
    let [got, wanted] = [resolved, sample.control_plane.clone()].map(in_words_of_kubeadm);
    let difference = got
        .lines()
        .zip(wanted.lines())
        .find(|(got, wanted)| got != wanted);
    assert_eq!(difference, None, "{name}:\n{manifest}");
    assert_eq!(got, wanted, "{name}:\n{manifest}");
}

/// Prints a control plane without what kubeadm's configuration cannot express.
fn in_words_of_kubeadm(mut control_plane: ControlPlane) -> String {
    let shared = take(&mut control_plane.kubelet.extra_args);
    for machine in &mut control_plane.machines {
        // kubeadm detects these on the machine.
        machine.hostname = None;
        machine.ca_directories.clear();
        // kubeadm has one list for each machine, in which the machine's own arguments replace shared ones.
        let own = take(&mut machine.kubelet_extra_args);
        let shared = shared
            .iter()
            .filter(|arg| own.iter().all(|own| own.name != arg.name));
        machine.kubelet_extra_args = shared.cloned().chain(own.iter().cloned()).collect();
    }
    // kubeadm always sets this to true.
    control_plane.kubelet.config.remove("rotateCertificates");
    component(&mut control_plane.api_server.component);
    component(&mut control_plane.controller_manager);
    component(&mut control_plane.scheduler);
    match &mut control_plane.etcd {
        Etcd::Stacked(members) => members.extra_envs.iter_mut().for_each(env),
        // kubeadm knows only the paths of these files, not where they come from.
        Etcd::External(external) => external.credentials = EtcdCredentials::Given(Vec::new()),
    }
    format!("{control_plane:#?}")
}

/// Normalizes a component as kubeadm does: without false and empty values, and with the defaults of Kubernetes.
fn component(component: &mut Component) {
    component.extra_envs.iter_mut().for_each(env);
    for volume in &mut component.extra_volumes {
        volume.read_only = volume.read_only.filter(|read_only| *read_only);
    }
}

fn env(env: &mut EnvVar) {
    *env = normal_env(env);
}
