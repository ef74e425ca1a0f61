//! `seedbed up` on servers with SSH, compared with the real kubeadm, and its virtual IP, compared with HAProxy.
//!
//! Both sides start with servers that have programs and images. Seedbed's time includes its checks and sending its own binary,
//! through a jump host. kubeadm's is `init` and two `join`s, started without SSH, with the first server as their endpoint.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::machine::{Machine, kubeadm};
use testbed::process::{Process, Spawn};
use testbed::servers::Servers;
use testbed::wait::block_until;
use testbed::{Component, StateDir, build, up};

use super::report::{Report, mebibytes, median, number, seconds};
use super::trio::LIMIT;

const HAPROXY: &str = "defaults\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h\n\
                       listen api\n bind :7443\n server a 10.0.0.11:6443\n server b 10.0.0.12:6443\n server c 10.0.0.13:6443\n";
const REQUESTS: usize = 5000;

pub fn measure(report: &mut Report) -> Result<()> {
    let by_kubeadm = on_servers(3, |_, servers| by_kubeadm(&servers.servers))?;
    let (_, bare) = on_servers(3, |_, servers| {
        by_seedbed(servers, "--without metrics-server")
    })?;
    on_servers(3, |state, servers| {
        let (serving, done) = by_seedbed(servers, "")?;
        let ratio = by_kubeadm.as_secs_f64() / serving.as_secs_f64();
        report.goal(
            "servers to three ready API servers: kubeadm's time divided by that of seedbed up",
            "≥ 3.5",
            format!(
                "{ratio:.1} (kubeadm {}, Seedbed {})",
                seconds(by_kubeadm),
                seconds(serving)
            ),
            ratio >= 3.5,
        );
        report.figure("the same, until seedbed up ends", seconds(done));
        let more = done.saturating_sub(bare);
        report.goal(
            "what metrics-server adds to that",
            "≤ 10 s",
            format!("{} ({} without it)", seconds(more), seconds(bare)),
            more.as_secs() < 10,
        );
        virtual_ip(state, servers, report)
    })
}

pub fn on_servers<T: Send>(
    count: u8,
    work: impl FnOnce(&StateDir, &Servers) -> Result<T> + Send,
) -> Result<T> {
    let (state, mut done) = (StateDir::for_test("bench")?, None);
    up::until_interrupted(&state, || {
        let servers = Servers::start(&state, count)?;
        servers
            .servers
            .iter()
            .try_for_each(Servers::install_programs)?;
        done = Some(work(&state, &servers)?);
        Ok(())
    })?;
    done.context("interrupted")
}

/// Runs a line of bash on the laptop, with the cluster's kubeconfig.
pub fn run(servers: &Servers, line: &str) -> Result<String> {
    servers.laptop.exec(&[
        "bash",
        "-c",
        &format!("cd; export KUBECONFIG=/root/prod.seedbed/kubeconfig; {line}"),
    ])
}

pub fn init(servers: &Servers, flags: &str) -> Result<String> {
    let init = "seedbed init ubuntu@10.0.0.{11,12,13} --virtual-ip 10.0.0.10";
    run(
        servers,
        &format!("{init} {flags} >cluster.yaml && fit-to-testbed cluster.yaml"),
    )
}

/// Makes the README's cluster, with further `flags` for `init`.
pub fn found(servers: &Servers, flags: &str) -> Result<()> {
    init(servers, flags)?;
    run(servers, "seedbed up -f cluster.yaml").map(drop)
}

fn by_kubeadm(servers: &[Machine]) -> Result<Duration> {
    for server in servers {
        for name in ["kubeadm", "kubectl"] {
            let program = build::program(Component::Kubernetes, name)?;
            fs::copy(program, server.file(&format!("/usr/bin/{name}")))?;
        }
    }
    let options = kubeadm::Options {
        version: format!("v{}", Component::Kubernetes.version()?),
        endpoint: format!("{}:6443", servers[0].address()),
        pod_cidr: "10.244.0.0/16".to_owned(),
        service_cidr: "10.96.0.0/12".to_owned(),
        skip_addons: false,
        etcdctl: build::program(Component::etcd()?, "etcdctl")?,
    };
    let elapsed = kubeadm::bring_up(servers, &options)?;
    Ok(elapsed.init + elapsed.joins.iter().sum::<Duration>())
}

/// The time until three API servers are ready, and until the command ends.
fn by_seedbed(servers: &Servers, flags: &str) -> Result<(Duration, Duration)> {
    let laptop = &servers.laptop;
    init(servers, flags)?;
    let began = Instant::now();
    std::thread::scope(|scope| {
        let up = scope.spawn(|| laptop.shell_output("cd && seedbed up -f cluster.yaml"));
        block_until("three API servers", LIMIT, || {
            ready(laptop, "10.0.0.{11,12,13}")
        })?;
        let serving = began.elapsed();
        up.join().ok().context("seedbed up has panicked")??;
        Ok((serving, began.elapsed()))
    })
}

fn ready(laptop: &Machine, hosts: &str) -> Result<String> {
    laptop.exec(&[
        "curl",
        "-ksf",
        "--fail-early",
        "-m",
        "1",
        &format!("https://{hosts}:6443/readyz"),
    ])
}

fn beside_haproxy(
    state: &StateDir,
    servers: &Servers,
    holder: &Machine,
    report: &mut Report,
) -> Result<()> {
    fs::write(state.join("haproxy.cfg"), HAPROXY)?;
    let mut haproxy = Command::new("haproxy");
    haproxy.args(["-db", "-f"]).arg(state.join("haproxy.cfg"));
    let how = Spawn {
        netns: Some(holder.namespace().to_owned()),
        ..Spawn::default()
    };
    let _haproxy = Process::spawn(state, "haproxy", &haproxy, &how)?;
    let rate = |port: u16| -> Result<f64> {
        let (url, began) = (
            format!("https://10.0.0.10:{port}/version?[1-{REQUESTS}]"),
            Instant::now(),
        );
        let all = [
            "curl",
            "-ksf",
            "--fail-early",
            "--http1.1",
            "--parallel",
            "--parallel-max",
            "24",
            &url,
        ];
        servers.laptop.exec(&all)?;
        Ok(number(REQUESTS) / began.elapsed().as_secs_f64())
    };
    block_until("HAProxy", LIMIT, || rate(7443))?;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        ours.push(rate(6443)?);
        theirs.push(rate(7443)?);
    }
    let (ours, theirs) = median(&ours).zip(median(&theirs)).context("no rounds")?;
    let measured = format!(
        "{:.2} ({ours:.0} and {theirs:.0} per second)",
        ours / theirs
    );
    report.goal(
        "requests through the virtual IP, divided by HAProxy's",
        "≥ 0.8",
        measured,
        ours >= 0.8 * theirs,
    );
    Ok(())
}

fn virtual_ip(state: &StateDir, servers: &Servers, report: &mut Report) -> Result<()> {
    let holds = |server: &&Machine| {
        let shown = server.exec(&["ip", "address", "show", "to", "10.0.0.10"]);
        shown.is_ok_and(|shown| !shown.trim().is_empty())
    };
    let holder = servers
        .servers
        .iter()
        .find(holds)
        .context("nobody has the address")?;
    beside_haproxy(state, servers, holder, report)?;

    let memory = "awk '/^VmRSS/ { print $2 }' /proc/$(systemctl show -p MainPID --value seedbed-virtual-ip)/status";
    let memory = mebibytes(holder.shell_output(memory)?.trim().parse()?);
    report.goal(
        "memory of the forwarder",
        "< 15 MiB",
        format!("{memory:.1} MiB"),
        memory < 15.0,
    );

    let began = Instant::now();
    holder.unplug()?;
    ensure!(
        ready(&servers.laptop, "10.0.0.10").is_err(),
        "it was not the holder"
    );
    block_until("another holder", LIMIT, || {
        ready(&servers.laptop, "10.0.0.10")
    })?;
    let away = began.elapsed();
    report.goal(
        "the API is away when the holder dies",
        "≤ 20 s",
        seconds(away),
        away.as_secs() < 20,
    );
    Ok(())
}
