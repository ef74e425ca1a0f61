//! Debian 13 with the networks, the sudo and the security modules that other distributions have by default.

use anyhow::{Context, Result};
use serde_json::json;
use testbed::progress::say;
use testbed::rootfs::stock::System;
use testbed::vm::Vm;
use testbed::wait::block_until;

use super::{LIMIT, change, comes_up, init, on_vm, run, serves};

/// Reloading a network removes addresses that its manager does not know.
const VIRTUAL_IP: &str = "--virtual-ip 198.18.7.10";

#[test]
fn netplan_resolved_and_sudo_rs() {
    const PASSWORD: &str = "--ask-sudo-password <<<testbed";
    on_vm(System::Netplan, |vm| {
        vm.on_server(
            "set -ex; sudo --version 2>&1 | grep sudo-rs; grep 127.0.0.53 /etc/resolv.conf; networkctl status eth0 | grep netplan",
        )?;
        init(vm, &format!("{VIRTUAL_IP} {PASSWORD}"))?;
        comes_up(vm, PASSWORD)?;
        outlives(vm, &["netplan apply", "systemctl restart systemd-networkd"])
    });
}

#[test]
fn network_manager_firewalld_and_selinux() {
    on_vm(System::Selinux, |vm| {
        vm.on_server(
            "systemctl is-system-running --wait
             set -ex; getenforce | grep Enforcing; firewall-cmd --state; nmcli -t device | grep ^eth0:ethernet:connected:",
        )?;
        init(vm, VIRTUAL_IP)?;
        let refusal = run(vm, "! seedbed up -f cluster.yaml 2>&1")?;
        let advice = refusal.find("for from in").context(refusal.clone())?;
        vm.on_server(refusal[advice..].lines().next().unwrap_or_default())?;
        comes_up(vm, "")?;
        loads_a_new_module(vm)?;
        outlives(vm, &["nmcli connection up eth0", "firewall-cmd --reload"])?;
        // What Debian's policy has denied without harm.
        say(&vm.on_server(
            "getenforce | grep -q Enforcing && journalctl -q -o cat --grep 'avc: +denied' |
             sed -E 's/.*denied +([{].*[}]).* (comm=[^ ]*).* (scontext.*)/\\2 \\1 \\3/' | sort | uniq -c",
        )?);
        Ok(())
    });
}

/// systemd may only read the agent's file if that has the right SELinux label.
fn loads_a_new_module(vm: &Vm) -> Result<()> {
    let file = json!({"path": "/etc/modules-load.d/dummy.conf", "content": "dummy\n"});
    change(vm, &json!({"machineConfig": {"files": [file]}}))?;
    block_until("the module", LIMIT, || {
        vm.on_server("ls -d /sys/module/dummy")
    })
    .map(drop)
}

/// The virtual IP and the pods work after each of these commands, and after a reboot.
fn outlives(vm: &Vm, reloads: &[&str]) -> Result<()> {
    for reload in reloads {
        vm.on_server(reload)?;
        serves(vm)?;
    }
    vm.reboot()?;
    serves(vm)
}
