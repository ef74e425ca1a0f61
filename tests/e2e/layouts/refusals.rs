//! Servers with firewalls, a proxy, a sudo that asks, and a past. The last step follows the advice of each refusal.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::machine::Machine;
use testbed::rootfs::Software;
use testbed::rootfs::addons::FLANNEL;
use testbed::servers::Servers;
use testbed::wait::{Hopeless, block_until};

use crate::edits;
use crate::manifest::{Base, Edit};
use crate::site::Site;
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads;

const PASSWORD: &str = "it's $ecret";
const INIT: &str = "init ubuntu@10.0.0.{11,12,13} --worker ubuntu@10.0.0.14 --virtual-ip 10.0.0.10";
/// `kubeadm reset` leaves Flannel's device, which keeps its port.
const ADD_OLD_DEVICE: &str = "ip link add flannel.1 up type vxlan id 1 dstport 8472 dev eth0";

pub fn firewalls_and_a_proxy(site: &Site) -> Result<()> {
    make_awkward(site)?;
    let servers = &site.servers.servers;
    site.refuses(
        &format!("seedbed {INIT}"),
        &["10.0.0.14: cannot become root: sudo: a password is required"],
    )?;
    site.run(&format!(
        "{} >cluster.yaml && fit-to-testbed cluster.yaml",
        with_password(INIT)
    ))?;
    let said = site.fails(&format!("time {}", with_password("up -f cluster.yaml")))?;
    tell("used servers", &said);
    for cause in [
        "server-1: [firewall]",
        "server-2: [firewall]",
        "server-4: [downloads]",
        "server-1, server-2, server-3, server-4: [images] cannot reach https://ghcr.io",
    ] {
        ensure!(said.contains(cause), "{cause}");
    }
    ensure!(
        servers
            .iter()
            .all(|server| !server.file("/var/lib/seedbed").exists()),
        "a server was changed"
    );
    for server in &servers[..2] {
        let (_, advice) = said
            .split_once(&format!("{}: [firewall]", server.name()))
            .context("no advice")?;
        server.shell_output(advice.lines().nth(1).context("no commands")?)?;
    }

    let flags = "--proxy 10.0.0.3:8888 --registry-mirror registry.k8s.io=http://10.0.0.3:5000";
    site.run(&format!(
        "{} >cluster.yaml && fit-to-testbed cluster.yaml",
        with_password(&format!("{INIT} {flags}"))
    ))?;
    let listed = site.run("seedbed render --downloads -f cluster.yaml")?;
    ensure!(
        listed.contains(&format!("image {}", FLANNEL.reference()))
            && listed.contains("file https://198.18.0.3/kubelet.sha256"),
        "{listed}"
    );
    let said = fails_once(site)? + &site.run(&with_password("up -f cluster.yaml"))?;
    tell("used servers", &said);
    for step in [
        "server-3: unmasking",
        "server-3: replacing /etc/containerd/config.toml",
        "moving /etc/cni/net.d/05-old.conflist",
        "server-2: starting over",
    ] {
        ensure!(said.contains(step), "{step}");
    }
    workloads::start_application(site)?;
    servers[0].shell_output("ufw status | grep -x 'Status: active'")?;
    servers[1].shell_output("firewall-cmd --state")?;
    servers[2].shell_output(
        "grep -x 'disabled_plugins = .*' /var/lib/seedbed-replaced/etc/containerd/config.toml",
    )?;
    servers[3].shell_output("! journalctl -q | grep ecret$ && ! grep -rs ecret$ /run/seedbed* /var/lib/seedbed /tmp /home")?;
    site.run("kubectl -n seedbed-system get deployment seedbed -o yaml | grep 10.0.0.3:8888")?;
    joins_another_cluster(site)
}

/// After a cluster has been erased, its servers remember who had the virtual IP.
pub fn released_virtual_ip(site: &Site) -> Result<()> {
    site.run("seedbed init ubuntu@10.0.0.11 --virtual-ip 10.0.0.10 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    site.servers.servers[0].shell_output(
        r"ip neighbour replace 10.0.0.10 lladdr 02:00:00:00:00:01 nud reachable dev $(ip route get 10.0.0.10 | sed -n 's/.* dev \([^ ]*\).*/\1/p')",
    )?;
    site.run("seedbed up -f cluster.yaml --check")?;
    site.refuses(
        "seedbed reset prod server-1 --force -f cluster.yaml </dev/null",
        &["backups", "quorum"],
    )
}

/// A port that is in use does not mislead the check of the network.
pub fn port_in_use(site: &Site) -> Result<()> {
    let (used, check) = (
        &site.servers.servers[1],
        "seedbed up -f cluster.yaml --check",
    );
    site.run("seedbed init ubuntu@10.0.0.{11,12,13} --virtual-ip 10.0.0.10 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    used.shell_output(ADD_OLD_DEVICE)?;
    site.run(check)?;

    used.shell_output(
        "ip link delete flannel.1 && systemd-run -q --unit busy socat TCP-LISTEN:2379,fork /dev/null && \
         nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; \
         add rule inet wall in tcp dport 2380 reject with tcp reset; add rule inet wall in udp dport 8472 drop'",
    )?;
    site.refuses(
        check,
        &["server-2: [network] server-1, server-3 cannot reach it at port 2380, 8472/udp;"],
    )?;
    used.shell_output("systemctl stop busy && nft delete table inet wall")
        .map(drop)
}

/// Follows the end of each refusal, which is a line or a command.
pub fn stopped_k3s_and_requiretty(site: &Site) -> Result<()> {
    let (used, check) = (site.server(1), "seedbed up -f cluster.yaml --check");
    site.run("seedbed init ubuntu@10.0.0.11 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    used.shell_output(
        r"printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/k3s.service &&
          systemctl enable -q k3s && echo 'Defaults requiretty' >/etc/sudoers.d/tty",
    )?;
    let advice = |start: &str| {
        let said = site.fails(check)?;
        let line = said.lines().find_map(|line| line.split_once(start));
        line.map(|(_, end)| end.to_owned()).context(said.clone())
    };
    used.shell_output(&format!(
        "echo '{}' >>/etc/sudoers.d/tty",
        advice("visudo: ")?
    ))?;
    used.shell_output(&advice("or run: ")?)?;
    site.run(check).map(drop)
}

/// Kubernetes' registry answers some providers' addresses with 403.
pub fn refusing_registry(site: &Site) -> Result<()> {
    let (registry, check) = (&site.servers.jump, "seedbed up -f cluster.yaml --check");
    site.run("seedbed init ubuntu@10.0.0.11 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    registry.shell_output("sed -i '1i D:*' /srv/mirror.conf && systemctl restart mirror")?;
    block_until("the refusal", MACHINES_LIMIT, || {
        site.refuses(
            check,
            &[
                "[images] cannot reach https://ghcr.io/v2/",
                " more: it answers 403",
            ],
        )
    })?;
    registry.shell_output("sed -i 1d /srv/mirror.conf && systemctl restart mirror")?;
    block_until("the checks to pass", MACHINES_LIMIT, || site.run(check)).map(drop)
}

/// They get through a jump host with sshd's default limits. All are one server, so `init` refuses them once each has answered.
pub fn hundred_logins(site: &Site) -> Result<()> {
    site.run(r"printf 'Host w-*\n  HostName 10.0.0.11\n  User ubuntu\n  ProxyJump ubuntu@198.18.0.3\n' >>.ssh/config")?;
    site.refuses(
        "seedbed init w-0 $(seq -f --worker=w-%g 100)",
        &["w-0 has no usable address"],
    )
}

fn with_password(arguments: &str) -> String {
    format!("seedbed {arguments} --ask-sudo-password <password")
}

fn make_awkward(site: &Site) -> Result<()> {
    let Servers {
        jump,
        laptop,
        servers,
        ..
    } = &site.servers;
    serve_registry_and_proxy(jump)?;
    Servers::install_packages(&servers[0], "ufw")?;
    servers[0].shell_output("ufw allow ssh && ufw logging off && ufw --force enable")?;
    Servers::install_packages(&servers[1], "firewalld")?;
    servers[1].shell_output("systemctl start dbus firewalld")?;
    // What is left once Docker and an earlier cluster have been removed.
    servers[2].shell_output(
        r#"systemctl mask containerd && echo 'disabled_plugins = ["cri"]' >/etc/containerd/config.toml && mkdir -p /etc/cni/net.d &&
           echo '{"cniVersion": "1.0.0", "name": "old", "plugins": [{"type": "calico"}]}' >/etc/cni/net.d/05-old.conflist"#,
    )?;
    servers[2].shell_output(ADD_OLD_DEVICE)?;
    fs::write(laptop.file("/root/password"), format!("{PASSWORD}\n"))?;
    fs::write(
        servers[3].file("/root/password"),
        format!("ubuntu:{PASSWORD}\n"),
    )?;
    servers[3]
        .shell_output("chpasswd </root/password && sed -i s/NOPASSWD:// /etc/sudoers.d/ubuntu")?;
    let forget = format!(
        "ExecStartPost=-/usr/local/bin/ctr -n k8s.io images rm {}",
        Software::built()?.tags.pause_reference()
    );
    for server in servers {
        fs::write(
            server.file("/etc/systemd/system/containerd.service.d/without.conf"),
            format!("[Service]\n{forget}\n"),
        )?;
        server.shell_output("rm /srv/flannel.tar && ip route add unreachable 198.18.0.3")?;
    }
    Ok(())
}

/// Only the jump host reaches `ghcr.io`, which has Flannel. It also mirrors the image of sandboxes.
fn serve_registry_and_proxy(jump: &Machine) -> Result<()> {
    Servers::install_packages(jump, "docker-registry tinyproxy")?;
    Servers::install_programs(jump)?;
    let registry = "version: 0.1\nstorage: {filesystem: {rootdirectory: /var/lib/docker-registry}}\nhttp: {addr: ':5000'}\n";
    fs::write(jump.file("/etc/docker/registry/config.yml"), registry)?;
    jump.shell_output(
        "echo 'Allow 10.0.0.0/24' >>/etc/tinyproxy/tinyproxy.conf && sed -i 's/^198.18.0.3 registry/127.0.0.1 registry/' /etc/hosts &&
         systemctl restart docker-registry tinyproxy &&
         systemd-run -q socat OPENSSL-LISTEN:443,bind=127.0.0.1,fork,verify=0,cert=/srv/mirror.pem TCP:127.0.0.1:5000",
    )?;
    for image in [
        FLANNEL.reference(),
        Software::built()?.tags.pause_reference(),
    ] {
        let (_, path) = image.split_once('/').context("no registry")?;
        let push =
            format!("ctr -n k8s.io images push --local --plain-http 127.0.0.1:5000/{path} {image}");
        block_until("the registry", MACHINES_LIMIT, || jump.shell_output(&push))?;
    }
    Ok(())
}

/// All founders are set up with an argument with which no API server starts. Returns what `up` has said.
fn fails_once(site: &Site) -> Result<String> {
    site.write_manifest("wrong.yaml", &edits::fatal_argument())?;
    site.run(&format!(
        "{} >said 2>&1 & echo $! >pid",
        with_password("up -f wrong.yaml")
    ))?;
    block_until("up to name the argument", MACHINES_LIMIT, || {
        let said = site.run("cat said")?;
        ensure!(site.run("kill -0 $(cat pid)").is_ok(), Hopeless(said));
        let has_started = |server: &Machine| server.shell_output("pidof etcd").is_ok();
        let are_set_up = site.servers.servers[..3].iter().all(has_started);
        ensure!(
            are_set_up && said.contains("max-requests-inflight"),
            "{said}"
        );
        Ok(())
    })?;
    site.run("kill $(cat pid); cat said")
}

/// The worker becomes a cluster of its own, with the first one's plugin as a file. The first one cannot erase it any more.
fn joins_another_cluster(site: &Site) -> Result<()> {
    let reset = with_password("reset prod-workers server-4 -n clusters --yes");
    site.run(&reset)?;
    site.write_manifest("flannel.yaml", &only_flannel())?;
    site.run("seedbed render -f flannel.yaml -o rendered")?;
    site.run("sed -n '/^# The names and the selector/,$p' rendered/controlplane-prod/workload-objects.yaml >plugin.yaml && yes '# A long manifest.' | head -n 99999 >>plugin.yaml")?;
    let init = with_password(
        "init ubuntu@10.0.0.14 --name other --cni plugin.yaml --network 10.0.0.0/24 --proxy 10.0.0.3:8888 --registry-mirror registry.k8s.io=http://10.0.0.3:5000",
    );
    tell(
        "used servers",
        &site.run(&format!(
            "{init} >other.yaml && fit-to-testbed other.yaml && {}",
            with_password("up -f other.yaml")
        ))?,
    );
    let address = site.run("kubectl --kubeconfig other.seedbed/kubeconfig get nodes -o jsonpath={.items[0].status.addresses[0].address}")?;
    ensure!(address == "10.0.0.14", "{address}");
    site.refuses(&reset, &["belongs to another cluster"])
}

fn only_flannel() -> Edit {
    let addons = ["policies", "metrics"].map(|name| json!({"name": name, "disabled": true}));
    Edit::of(Base::Init).spec(json!({"addons": addons}))
}

validate![only_flannel()];
