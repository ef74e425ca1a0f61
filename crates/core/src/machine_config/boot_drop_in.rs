//! A drop-in for the kubelet's unit that only the first boot writes. It follows from fields that cannot change, and is no part
//! of the revision: machines that booted without it are not outdated.

use std::fmt::Write;
use std::net::IpAddr;

use crate::machine::KUBELET_CONFIG;

/// systemd reads it right after `10-kubeadm.conf`, and before most drop-ins of users.
pub(super) const PATH: &str = "/etc/systemd/system/kubelet.service.d/10-seedbed-first-boot.conf";

/// The drop-in for a machine with etcd's data in `data_dir`, whose kubelet reports `node_ip` by default, and keeps `node_name`
/// if the hostname changes. `None`: it would be empty.
pub(super) fn text(
    data_dir: Option<&str>,
    node_ip: Option<IpAddr>,
    node_name: Option<&str>,
) -> Option<String> {
    let mut text = String::new();
    if let Some(data_dir) = data_dir {
        // A disk with `nofail` may be mounted after the kubelet has started, when the guard has already hidden etcd. The mount
        // is not required: without its disk, a machine still runs its API server and its agent.
        let _ = writeln!(text, "[Unit]\nAfter={}", mount_units(data_dir).join(" "));
    }
    let mut flags = String::new();
    flags.extend(node_name.map(|name| format!(" --hostname-override={name}")));
    flags.extend(node_ip.map(|address| format!(" --node-ip={address}")));
    if !flags.is_empty() {
        // This variable comes before all arguments of the user, and the last `--node-ip` wins.
        let _ = writeln!(
            text,
            "[Service]\nEnvironment=\"KUBELET_CONFIG_ARGS=--config={KUBELET_CONFIG}{flags}\""
        );
    }
    Some(text).filter(|text| !text.is_empty())
}

/// Names of the units that would mount this folder or one above it (systemd.unit(5), "String Escaping"). systemd ignores
/// those that do not exist.
fn mount_units(folder: &str) -> Vec<String> {
    let (mut name, mut units) = (String::new(), Vec::new());
    for part in folder.split('/').filter(|part| !part.is_empty()) {
        for byte in part.bytes() {
            let is_plain = byte.is_ascii_alphanumeric() || b":_.".contains(&byte);
            if is_plain && !(byte == b'.' && name.is_empty()) {
                name.push(char::from(byte));
            } else {
                let _ = write!(name, "\\x{byte:02x}");
            }
        }
        units.push(format!("{name}.mount"));
        name.push('-');
    }
    units
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As `systemd-escape --path --suffix=mount` prints them.
    #[test]
    fn folders_are_escaped_as_systemd_does() {
        for (folder, units) in [
            ("/var/lib", "var.mount var-lib.mount"),
            (
                "/etcd-data/.a_b",
                r"etcd\x2ddata.mount etcd\x2ddata-.a_b.mount",
            ),
            ("/.a b%\n", r"\x2ea\x20b\x25\x0a.mount"),
        ] {
            assert_eq!(mount_units(folder).join(" "), units);
        }
    }
}
