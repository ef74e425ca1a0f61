//! From plain servers with SSH to a cluster that manages itself, with the README's two commands.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use testbed::wait::block_until;

use crate::manifest::Manifest;
use crate::manual::commands_of_the_readme;
use crate::site::{CONTROL_PLANE, Site, UP};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{init_with_a_worker, start_application};

/// Needs servers without a cluster. The NodePool comes once the control plane runs.
pub fn interrupted_founding(site: &Site) -> Result<()> {
    let [init, up] = commands_of_the_readme()?;
    site.run(&format!("{init} && fit-to-testbed cluster.yaml"))?;
    refuses_before_it_changes_anything(site, &up)?;
    comes_up_although_it_is_interrupted(site, &up)?;
    let file = site.home("cluster.yaml");
    let mut manifest = Manifest::read(&file)?;
    site.run(&init_with_a_worker()?)?;
    manifest
        .objects
        .push(Manifest::read(&file)?.object("NodePool")?.take());
    manifest.write(&file)?;
    site.run(&up)?;
    start_application(site)
}

fn refuses_before_it_changes_anything(site: &Site, up: &str) -> Result<()> {
    let said = site.fails(&format!(
        "sed 's/^[*]/10.0.0.11,10.0.0.12,198.18.0.3/' .ssh/known_hosts >fewer && \
         (cat .ssh/config; printf 'Host *\\n  UserKnownHostsFile /root/fewer\\n  StrictHostKeyChecking yes\\n') >strict && \
         {up} --ssh-config strict"
    ))?;
    ensure!(said.contains("Host key verification failed"), "{said}");

    let busy = &site.servers.servers[1];
    busy.shell_output("systemd-run -q --unit busy socat TCP-LISTEN:2379,fork /dev/null")?;
    let said = site.fails(up)?;
    ensure!(
        said.contains("server-2: [ports] port 2379 is in use"),
        "{said}"
    );
    for server in &site.servers.servers {
        let is_changed =
            ["/etc/kubernetes", "/var/lib/seedbed"].map(|path| server.file(path).exists());
        ensure!(is_changed == [false; 2], "{} was changed", server.name());
    }
    busy.shell_output("systemctl stop busy").map(drop)
}

/// The laptop reaches the servers only through the jump host meanwhile.
fn comes_up_although_it_is_interrupted(site: &Site, up: &str) -> Result<()> {
    site.run("ip address delete 10.0.0.4/24 dev eth0")?;
    let began = Instant::now();
    let script = format!("cd && exec {up} 2>&1 <&-");
    let mut command = site.servers.laptop.command(&["bash", "-c", &script])?;
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut said = String::new();
    for line in BufReader::new(child.stdout.take().context("no pipe")?).lines() {
        let line = line?;
        tell("servers", &line);
        if line == "server-1: installing containerd" {
            // For longer than ssh stays silent.
            site.servers.servers[0].shell_output(
                "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; \
                 add rule inet cut in tcp dport 22 reject with tcp reset' && sleep 7 && nft delete table inet cut",
            )?;
        }
        said += &line;
        if line.starts_with("seedbed: installing seedbed.invalid") {
            // nsenter has forked the command, and ends with it.
            let children = format!("/proc/{0}/task/{0}/children", child.id());
            let mut kill = std::process::Command::new("kill");
            kill.args(["-KILL", fs::read_to_string(children)?.trim()])
                .status()?;
            break;
        }
    }
    ensure!(
        !child.wait()?.success() && said.contains("seedbed: installing"),
        "{said}"
    );
    ensure!(said.contains("server-1: connection lost"), "{said}");
    let said = site.run(up)?;
    ensure!(
        said.contains("Keep a copy of") && !said.contains("writing files"),
        "{said}"
    );
    tell("servers", &format!("up after {:.0?}", began.elapsed()));
    site.run("ip address add 10.0.0.4/24 dev eth0").map(drop)
}

pub fn self_management(site: &Site) -> Result<()> {
    let nodes = site.run(
        r#"kubectl get nodes -o jsonpath='{range .items[*]}{.status.addresses[0].address}={.status.conditions[?(@.type=="Ready")].status} {end}'"#,
    )?;
    ensure!(
        nodes == "10.0.0.11=True 10.0.0.12=True 10.0.0.13=True 10.0.0.14=True",
        "{nodes}"
    );
    let holder = site.holder()?.name();
    let wanted = format!("true {holder} 4 True");
    let up_to_date = r#"{.status.conditions[?(@.type=="UpToDate")].status}"#;
    let fields = "{.status.selfHosted} {.status.virtualIP.machine} {.status.addons[0].objects}";
    site.awaits(&format!("{fields} {up_to_date}"), &wanted)?;
    // Through Flannel, from a machine to the pods of all others.
    site.run("kubectl -n kube-system rollout status deployment coredns --timeout=3m")?;
    // A pod that was evicted to spread them is still listed for some seconds.
    block_until("the pods of CoreDNS to answer", MACHINES_LIMIT, || {
        let pods = site.run(
            "kubectl -n kube-system get pods -l k8s-app=kube-dns -o jsonpath={.items[*].status.podIP}",
        )?;
        ensure!(pods.split_whitespace().count() == 2, "{pods}");
        for server in &site.servers.servers[..3] {
            server.shell_output(&format!(
                "for pod in {pods}; do ping -c 1 -w 20 $pod || exit; done"
            ))?;
        }
        Ok(())
    })?;

    let plain = site.run("grep -rlE 'PRIVATE KEY|tls.key' prod.seedbed; ls prod.seedbed")?;
    ensure!(
        plain == "keys.age\nkubeconfig\nmanifests.txt\nrecipients.txt\nseen.json\nvalues.yaml",
        "{plain}"
    );
    let copy = "age -d -i .config/seedbed/identity.txt prod.seedbed/keys.age | sed -n 's/^ *secrets.json: //p' | base64 -d";
    site.run(&format!(
        r#"{copy} | grep -qF "$(kubectl -n clusters get secret prod-ca -o 'jsonpath={{.data.tls\.key}}')""#
    ))?;

    let who = site.run(
        "seedbed kubeconfig prod -n clusters --user ada --group dev --group 'on call' >ada && \
         kubectl --kubeconfig ada auth whoami -o 'jsonpath={.status.userInfo.username} {.status.userInfo.groups}'",
    )?;
    ensure!(
        who == r#"ada ["dev","on call","system:authenticated"]"#,
        "{who}"
    );

    let state = format!(
        "kubectl -n clusters get {CONTROL_PLANE} -o jsonpath={{.metadata.generation}}; kubectl get pods -A -o jsonpath={{.items[*].metadata.uid}}"
    );
    let before = site.run(&state)?;
    let said = site.run(&format!("{UP} && seedbed deliver prod -n clusters --yes"))?;
    ensure!(
        !said.contains("installing") && said.contains("server-3: is set up"),
        "{said}"
    );
    ensure!(
        site.run(&state)? == before,
        "a second run has changed something"
    );
    Ok(())
}
