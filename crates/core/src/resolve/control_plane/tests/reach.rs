//! The virtual IP, the installation and provider IDs, and what they add to a machine.

use jiff::Timestamp;

use super::*;
use crate::domain::InitialCluster;
use crate::machine::virtual_ip::SETTINGS;
use crate::machine::{Impact, KUBELET_FLAGS, MachinePod};
use crate::machine_config::script::Needs;
use crate::machine_config::{Contents, machine_contents};
use crate::pki::issue::issue_control_plane;

fn with_agents(changes: &[(&'static str, Value)]) -> Vec<(&'static str, Value)> {
    let agent = (
        "/spec/agent",
        json!({"enabled": true, "image": "example.net/seedbed:1"}),
    );
    [&[agent], changes].concat()
}

/// The first machine of each spec, all with the same keys.
fn machines<const N: usize>(specs: [&[(&'static str, Value)]; N]) -> [Contents; N] {
    let specs = specs.map(|changes| resolved(&with_agents(changes)).control_plane);
    let (cluster, leaves) = issue_control_plane(&specs[0], Timestamp::UNIX_EPOCH).unwrap();
    specs.map(|spec| {
        let machine = &spec.machines[0];
        let (founding, leaves) = (InitialCluster::alone(machine), &leaves[&machine.name]);
        machine_contents(&spec, machine, &founding, &cluster, leaves).unwrap()
    })
}

fn text(contents: &Contents, path: &str) -> String {
    let file = contents.machine.files.iter().find(|file| file.path == path);
    String::from_utf8(file.unwrap().content.to_vec()).unwrap()
}

#[test]
fn a_virtual_ip_is_a_reloaded_file_and_no_address_of_a_node() {
    let changes = [
        (
            "/spec/endpoint/virtualIP",
            json!({"address": "198.18.0.10"}),
        ),
        ("/spec/machines/0/providerID", json!("metal:///one")),
    ];
    let [machine] = machines([&changes]);
    let servers = r#"["198.18.0.11:6443","198.18.0.12:6443","198.18.0.13:6443"]"#;
    assert_eq!(
        text(&machine, SETTINGS),
        format!(r#"{{"endpoint":"198.18.0.10:6443","servers":{servers}}}"#)
    );
    let mut files = machine.machine.files.iter();
    assert!(files.any(|file| file.path == SETTINGS && file.impact == Impact::Reload));
    assert!(
        text(&machine, &MachinePod::ApiServer.manifest()).contains("--permit-port-sharing=true")
    );
    let flags = text(&machine, KUBELET_FLAGS);
    assert!(
        flags.contains("--node-ip=198.18.0.11") && flags.contains("--provider-id=metal:///one"),
        "{flags}"
    );
    assert_eq!(
        resolved(&with_agents(&changes))
            .control_plane
            .api_server
            .cert_sans,
        ["198.18.0.10"]
    );
}

#[test]
fn an_installation_and_a_destination_outdate_no_machine() {
    let config = |value| ("/spec/machineConfig", value);
    let [prepared, installed] = machines([
        &[config(json!({"osPreparation": true}))],
        &[
            config(json!({"installation": {}, "format": "Script"})),
            ("/spec/machines/0/ssh", json!({"destination": "ubuntu@one"})),
        ],
    ]);
    assert_eq!(prepared.machine, installed.machine);
    let script = String::from_utf8(installed.assemble(1 << 20).unwrap().user_data).unwrap();
    assert!(script.contains("/v2.3.9/containerd-static-2.3.9-linux-{architecture}.tar.gz"));
    assert!(script.contains("echo nf_conntrack >/etc/modules-load.d/"));
    let needs = Needs::in_script(&script).unwrap();
    assert_eq!(needs.ports, [2381, 6443, 10257, 10259, 2379, 2380, 10250]);
    assert!(needs.installs && needs.configures_containerd && !needs.joins && !needs.allows_swap);
    assert_eq!(needs.agent_image.as_deref(), Some("example.net/seedbed:1"));
}

#[test]
fn only_a_download_that_fits_one_file_keeps_an_earlier_release() {
    let script = |containerd| {
        let config = json!({"installation": {"containerd": containerd}, "format": "Script"});
        let [machine] = machines([&[("/spec/machineConfig", config)]]);
        String::from_utf8(machine.assemble(1 << 20).unwrap().user_data).unwrap()
    };
    let mirrored = script(json!({"template": "https://mirror.example.net/{version}"}));
    assert!(mirrored.contains("https://mirror.example.net/2.3.9"));
    assert!(mirrored.contains("amd64=f4bf30"));
    let one_file = script(json!({"template": "https://mirror.example.net/containerd.tgz"}));
    assert!(one_file.contains("amd64=a1df5b"));
    let verified = script(json!({"sha256": {"amd64": "0".repeat(64)}}));
    assert!(verified.contains("/v2.2.7/"));
}

#[test]
fn a_misspelt_release_is_corrected_to_the_one_that_was_meant() {
    let config = json!({"installation": {"containerd": {"version": "v2.3.9"}}});
    let found = problems(&with_agents(&[("/spec/machineConfig", config)]));
    assert!(found[0].message.ends_with("write it as 2.3.9"), "{found:?}");
}

#[test]
fn mistakes_name_their_field() {
    let shared = |host: &str, given| ("/spec/endpoint", json!({"host": host, "virtualIP": given}));
    let right = shared("198.18.0.10", json!({}));
    let config = |value| ("/spec/machineConfig", value);
    let sharing = json!({"extraArgs": [{"name": "permit-port-sharing", "value": "false"}]});
    let (path, address) = ("spec.endpoint.virtualIP", "spec.endpoint.virtualIP.address");
    for (changes, field) in [
        (vec![shared("api.example.net", json!({}))], address),
        (
            vec![shared("api.example.net", json!({"address": "10.96.0.5"}))],
            address,
        ),
        (
            vec![shared("198.18.0.10", json!({"address": "198.18.0.9"}))],
            address,
        ),
        (vec![shared("198.18.0.11", json!({}))], path),
        (vec![shared("fd00::10", json!({}))], path),
        (vec![right.clone(), ("/spec/agent", json!({}))], path),
        (
            vec![right, ("/spec/apiServer", sharing)],
            "spec.apiServer.extraArgs",
        ),
        (
            vec![("/spec/machines/0/providerID", json!("$(id)"))],
            "spec.machines[cp-1].providerID",
        ),
        (
            vec![config(json!({"installation": {}, "osPreparation": false}))],
            "spec.machineConfig.osPreparation",
        ),
        (
            vec![config(
                json!({"installation": {"runc": {"template": "http://a"}}}),
            )],
            "spec.machineConfig.installation.runc.template",
        ),
        (
            vec![config(
                json!({"files": [{"path": SETTINGS, "content": ""}]}),
            )],
            "spec.machineConfig.files[0].path",
        ),
    ] {
        let found = problems(&with_agents(&changes));
        assert_eq!(
            found.iter().map(|one| &one.path).collect::<Vec<_>>(),
            [field]
        );
    }
}
