//! The user data of machines with P-256 keys is as small as `docs/machines.md` says.

use std::path::Path;
use std::process::Command;

use super::{changed, example, manifest, rendered};
use crate::user_data;

/// Limit of EC2 in bytes, the lowest of all platforms.
const EC2: usize = 16_384;
/// Leaves room on EC2 for what a provider adds.
const SMALL: usize = 14_336;
/// For profile `Standard` with every step that a smaller budget leaves out.
const WHOLE: usize = 15_360;
/// For the smallest control-plane machine that is meant for production.
const SMALLEST: usize = 12_288;
/// For machines that are too large for EC2: kubeadm's kubeconfigs embed certificates. Other platforms take 32 KiB.
const ELSEWHERE: usize = 18_432;

const FORMATS: [&str; 2] = ["CloudConfig", "Ignition"];

/// The profile, whether machines have an agent, and the budget in each of [`FORMATS`].
const BUDGETS: [(&str, bool, [usize; 2]); 6] = [
    ("Kubeadm", false, [EC2, EC2]),
    ("Kubeadm", true, [ELSEWHERE, ELSEWHERE]),
    ("Standard", false, [SMALLEST, SMALL]),
    ("Standard", true, [SMALL, SMALL]),
    ("Hardened", false, [EC2, EC2]),
    ("Hardened", true, [EC2, EC2]),
];

/// An image with its digest, as recommended.
const AGENT_IMAGE: &str = "registry.example.net/seedbed@sha256:\
                           f7380ba3115a540ab7f5a8a201dff32e64b4c1a42340ee1a87716ed7a2123f46";

/// The user data of three machines. Calls with the same `folder` use the same certificates.
fn user_data_of(
    folder: &Path,
    version: &str,
    (profile, has_agent): (&str, bool),
    machine_config: &str,
) -> [Vec<u8>; 3] {
    let agent = format!("{{enabled: {has_agent}, image: \"{AGENT_IMAGE}\"}}");
    let spec =
        format!("spec:\n  profile: {profile}\n  agent: {agent}\n  machineConfig: {machine_config}");
    let file = changed(folder, &manifest("ha.yaml"), |text| {
        let text = text.replacen("version: v1.37.1", &format!("version: {version}"), 1);
        text.replacen("spec:", &spec, 1)
    });
    let scratch = tempfile::tempdir().expect("folder");
    let output = scratch.path().join("out");
    rendered(&file, &output, Some(&folder.join("pki")));
    ["cp-1", "cp-2", "cp-3"].map(|machine| {
        std::fs::read(output.join(format!("{machine}.user-data"))).expect("user data")
    })
}

#[test]
fn a_p256_machine_fits_the_promised_size() {
    for minor in seedbed::versions::supported_minors() {
        let version = format!("v1.{minor}.1");
        for (profile, has_agent, budgets) in BUDGETS {
            let folder = tempfile::tempdir().expect("folder");
            for (format, budget) in FORMATS.into_iter().zip(budgets) {
                // Printed first: `render` fails if a machine is over its budget.
                println!("{version} {profile} {format}, agent {has_agent}, budget {budget}");
                let config = format!("{{format: {format}, sizeBudgetBytes: {budget}}}");
                let machines = user_data_of(folder.path(), &version, (profile, has_agent), &config);
                let sizes = machines.each_ref().map(Vec::len);
                println!("  {sizes:?} bytes");
                assert!(sizes.iter().all(|size| *size <= budget));
                assert_eq!(machines[0].starts_with(b"{"), format == "Ignition");
            }
        }
    }
}

#[test]
fn the_manual_has_two_ways_to_fit_the_preset_into_ec2() {
    let folder = tempfile::tempdir().expect("folder");
    let first_machine = |name: &str, settings: &str| {
        let spec = format!(
            "spec:\n  agent: {{image: \"{AGENT_IMAGE}\"}}\n  machineConfig: {{format: CloudConfig, {settings}}}"
        );
        let file = changed(folder.path(), &example("ha.yaml"), |text| {
            text.replacen("spec:", &spec, 1)
        });
        let output = folder.path().join(name);
        rendered(&file, &output, None);
        output
    };
    // `render` fails if a machine is over its budget.
    first_machine("without", "osPreparation: false, sizeBudgetBytes: 16384");

    let output = first_machine("whole", "sizeBudgetBytes: 21800");
    let mut quotes = include_str!("../../../docs/machines.md").split('`');
    let unwrap = quotes.find(|quote| quote.contains("user-data.gz"));
    let script = format!(
        "cp cp-1.user-data user-data; {}; gunzip <user-data.gz",
        unwrap.expect("a command")
    );
    let mut shell = Command::new("sh");
    let unpacked = shell.args(["-ec", &script]).current_dir(&output).output();
    assert!(unpacked.expect("sh").stdout.starts_with(b"#cloud-config\n"));
    let packed = std::fs::read(output.join("user-data.gz")).expect("the file");
    assert!(packed.len() <= EC2, "{}", packed.len());
}

#[test]
fn workers_and_machines_of_etcd_are_small() {
    let folder = tempfile::tempdir().expect("folder");
    for minor in seedbed::versions::supported_minors() {
        for (profile, ..) in BUDGETS.into_iter().filter(|(_, has_agent, _)| *has_agent) {
            for format in FORMATS {
                let file = changed(folder.path(), &manifest("all-kinds.yaml"), |text| {
                    let text = text.replace("v1.37.1", &format!("v1.{minor}.0"));
                    let text = text.replace("Standard", profile);
                    text.replace("CloudConfig", format)
                });
                let output = folder.path().join(format!("{minor}-{profile}-{format}"));
                rendered(&file, &output, None);
                for machine in ["etcdcluster-state/etcd-1", "nodepool-workers/w-1"] {
                    let path = output.join(format!("{machine}.user-data"));
                    let stored = std::fs::read(&path).expect("user data");
                    assert!(stored.len() <= SMALL, "{}", path.display());
                    assert_eq!(stored.starts_with(b"{"), format == "Ignition");
                }
            }
        }
    }
}

#[test]
fn a_budget_changes_how_user_data_is_stored_and_nothing_in_it() {
    for minor in seedbed::versions::supported_minors() {
        let version = format!("v1.{minor}.1");
        is_only_compressed(&version, ("Kubeadm", false), EC2);
        is_only_compressed(&version, ("Standard", true), WHOLE);
        is_only_compressed(&version, ("Hardened", true), EC2);
    }
}

fn is_only_compressed(version: &str, machines: (&str, bool), budget: usize) {
    let folder = tempfile::tempdir().expect("folder");
    let with = |config: &str| user_data_of(folder.path(), version, machines, config);
    let unlimited = with("{}");
    let small = with(&format!("{{sizeBudgetBytes: {budget}}}"));
    for (stored, compressed) in unlimited.iter().zip(&small) {
        let document = user_data::document(stored);
        // Stored as readable text as long as every platform but EC2 takes it.
        let plain = stored.starts_with(b"#cloud-config\n");
        assert_eq!(plain, document.len() <= 32_768);
        assert!(plain || stored.len() <= EC2);
        assert!(compressed.starts_with(b"MIME-Version: 1.0\n"));
        assert_eq!(user_data::document(compressed), document);
    }
}
