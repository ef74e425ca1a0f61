//! What Seedbed closes, against a real kernel. All hosts are network namespaces of the test, with no route to any other.

use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use seedbed_clients::runtime::health::{OnNode, Readiness};
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_core::machine::metadata::{self, MetadataReport};
use seedbed_core::workload::firewall::{READINESS, SCRIPT};
use testbed::{netns, progress};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::sync::CancellationToken;

const PATIENCE: Duration = Duration::from_millis(500);

struct Host(String);

impl Host {
    fn new() -> Result<Self> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("seedbed-firewall-{}-{number}", std::process::id());
        progress::output(Command::new("ip").args(["netns", "add", &name]))?;
        let host = Self(name);
        host.run(
            "ip link set lo up
             sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0 net.ipv6.conf.default.accept_dad=0",
        )?;
        Ok(host)
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = netns::command(Some(&self.0), "sh");
        shell.args(["-c", script]);
        shell
    }

    fn run(&self, script: &str) -> Result<String> {
        progress::output(&mut self.shell(&format!("set -e; {script}")))
    }

    /// A new host at the other end of `interface`. This one has address 1 of both prefixes, and the new one address 2.
    fn neighbour(&self, interface: &str, ipv4: &str, ipv6: &str) -> Result<Self> {
        let other = Self::new()?;
        self.run(&format!(
            "ip link add {interface} type veth peer name {interface} netns {}",
            other.0
        ))?;
        for (host, last) in [(self, 1), (&other, 2)] {
            host.run(&format!(
                "ip address add {ipv4}.{last}/24 dev {interface}; ip address add {ipv6}::{last}/64 dev {interface}
                 ip link set {interface} up"
            ))?;
        }
        other.run(&format!(
            "ip route add default via {ipv4}.1; ip route add default via {ipv6}::1"
        ))?;
        Ok(other)
    }

    fn connects(&self, to: SocketAddr) -> Result<bool> {
        netns::inside(&self.0, || {
            Ok(TcpStream::connect_timeout(&to, 6 * PATIENCE).is_ok())
        })
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = Command::new("ip")
            .args(["netns", "delete", &self.0])
            .status();
    }
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn eventually(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    for _ in 0..40 {
        if holds()? {
            return Ok(());
        }
        std::thread::sleep(PATIENCE);
    }
    bail!("it never came about that {what}")
}

/// A Node with Flannel's devices, a peer on its private network, and a stranger on its public one.
struct Overlay {
    node: Host,
    peer: Host,
    stranger: Host,
    pod: UdpSocket,
}

impl Overlay {
    fn new() -> Result<Self> {
        let node = Host::new()?;
        let peer = node.neighbour("private", "10.9.0", "fd00:9")?;
        let stranger = node.neighbour("public", "192.0.2", "2001:db8")?;
        for (device, own, pod) in [
            ("flannel.1", "10.9.0.1", 1),
            ("flannel-v6.1", "fd00:9::1", 2),
        ] {
            node.run(&format!(
                "ip link add {device} address 02:00:00:00:00:01 type vxlan id 1 dstport 8472 local {own} dev private nolearning
                 ip address add 10.244.0.{pod}/16 dev {device}; ip link set {device} up"
            ))?;
        }
        let pod = netns::inside(&node.0, || Ok(UdpSocket::bind("10.244.0.1:9999")?))?;
        pod.set_read_timeout(Some(PATIENCE))?;
        Ok(Self {
            node,
            peer,
            stranger,
            pod,
        })
    }

    /// Whether a packet that the `sender` wraps, with these outer addresses, gets into the pod network.
    fn admits(&self, sender: &Host, from: &str, to: &str) -> Result<bool> {
        sender.run(&format!(
            "ip link delete tunnel 2>/dev/null || true; ip link add tunnel type vxlan id 1 dstport 8472 local {from} remote {to}
             ip address add 10.244.9.1/16 dev tunnel; ip link set tunnel up
             ip neighbour add 10.244.0.1 lladdr 02:00:00:00:00:01 dev tunnel"
        ))?;
        let socket = netns::inside(&sender.0, || Ok(UdpSocket::bind("10.244.9.1:0")?))?;
        socket.send_to(b"?", "10.244.0.1:9999")?;
        let sent_from = socket.local_addr()?;
        // An earlier packet may have waited for a neighbour's address.
        while let Ok((_, source)) = self.pod.recv_from(&mut [0; 8]) {
            if source == sent_from {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Does what Flannel does when the peer's Node comes or goes.
    fn change_peer(&self, verb: &str) -> Result<()> {
        for (device, address) in [("flannel.1", "10.9.0.2"), ("flannel-v6.1", "fd00:9::2")] {
            self.node.run(&format!(
                "bridge fdb {verb} 02:00:00:00:00:02 dev {device} dst {address}"
            ))?;
        }
        Ok(())
    }

    fn is_ready(&self) -> Result<bool> {
        Ok(self.node.shell(READINESS).output()?.status.success())
    }

    fn admits_stranger(&self) -> Result<bool> {
        self.admits(&self.stranger, "192.0.2.2", "192.0.2.1")
    }
}

#[test]
fn only_nodes_get_into_the_pod_network() -> Result<()> {
    let overlay = Overlay::new()?;
    let Overlay {
        node,
        peer,
        stranger,
        ..
    } = &overlay;
    stranger.run("ip address add 10.9.0.2/32 dev lo")?;
    peer.run("ip address add 10.9.0.3/24 dev private")?;
    let intruders = [
        (stranger, "192.0.2.2", "192.0.2.1"),
        (stranger, "2001:db8::2", "2001:db8::1"),
        (peer, "10.9.0.3", "10.9.0.1"),
        // With the peer's address.
        (stranger, "10.9.0.2", "192.0.2.1"),
        (stranger, "10.9.0.2", "10.9.0.1"),
    ];
    for (sender, from, to) in intruders {
        eventually(&format!("{from} reaches {to} without the filter"), || {
            overlay.admits(sender, from, to)
        })?;
    }
    ensure!(!overlay.is_ready()?);

    let _filter = Running(node.shell(SCRIPT).spawn()?);
    eventually("the pod is ready", || overlay.is_ready())?;
    ensure!(!overlay.admits(peer, "10.9.0.2", "10.9.0.1")?);
    overlay.change_peer("add")?;
    eventually("a new Node is admitted", || {
        overlay.admits(peer, "10.9.0.2", "10.9.0.1")
    })?;
    eventually("that goes for IPv6", || {
        overlay.admits(peer, "fd00:9::2", "fd00:9::1")
    })?;
    for (sender, from, to) in intruders {
        ensure!(!overlay.admits(sender, from, to)?, "{from} reaches {to}");
    }

    for reload in ["nft flush ruleset", "nft flush table inet seedbed"] {
        node.run(reload)?;
        eventually("the rules are back", || Ok(!overlay.admits_stranger()?))?;
    }
    overlay.change_peer("delete")?;
    eventually("a deleted Node is shut out", || {
        Ok(!overlay.admits(peer, "10.9.0.2", "10.9.0.1")?)
    })
}

#[test]
fn a_filter_that_nobody_keeps_lapses() -> Result<()> {
    let overlay = Overlay::new()?;
    let script = SCRIPT.replace("renewal=30", "renewal=3");
    let filter = Running(overlay.node.shell(&script).spawn()?);
    eventually("the pod is ready", || overlay.is_ready())?;
    drop(filter);
    ensure!(!overlay.admits_stranger()?, "it does not outlast a restart");
    eventually("it lapses", || overlay.admits_stranger())?;
    ensure!(!overlay.is_ready()?);
    Ok(())
}

#[test]
fn a_filter_that_cannot_tell_the_nodes_shuts_nobody_out_and_is_not_ready() -> Result<()> {
    let overlay = Overlay::new()?;
    let _filter = Running(overlay.node.shell(SCRIPT).spawn()?);
    eventually("the pod is ready", || overlay.is_ready())?;
    overlay.node.run(
        "ip link delete flannel-v6.1; ip link add flannel-v6.1 type vxlan id 2 dstport 8472",
    )?;
    eventually("the pod is not ready", || Ok(!overlay.is_ready()?))?;
    eventually("the peer is admitted", || {
        overlay.admits(&overlay.peer, "10.9.0.2", "10.9.0.1")
    })
}

/// The service is a mock at an address of the test's own. Nothing is sent to a real one.
#[test]
fn pods_do_not_reach_the_metadata_service_and_their_server_does() -> Result<()> {
    const MOCK: [&str; 2] = ["10.9.7.2", "fd00:7::2"];
    let server = Host::new()?;
    let pod = server.neighbour("pods", "10.244.0", "fd00:244")?;
    let cloud = server.neighbour("cloud", "10.9.7", "fd00:7")?;
    server.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.all.rp_filter=1")?;
    let _mocks = netns::inside(&cloud.0, || {
        Ok([TcpListener::bind("[::]:80")?, TcpListener::bind("[::]:53")?])
    })?;
    let reaches = |host: &Host, port: u16| -> Result<Vec<bool>> {
        let tries = MOCK
            .iter()
            .map(|address| host.connects((address.parse::<IpAddr>()?, port).into()));
        tries.collect()
    };
    let folder = tempfile::tempdir()?;
    // This computer's systemd is no part of the test.
    let systemctl = folder.path().join("systemctl");
    std::fs::write(&systemctl, "#!/bin/sh\n")?;
    std::fs::set_permissions(&systemctl, std::fs::Permissions::from_mode(0o755))?;
    let drop_in = folder.path().join("drop-in.conf");
    let order = |addresses: &[&str]| -> Result<Option<String>> {
        let command = metadata::command(addresses, &drop_in.to_string_lossy());
        let output = server.run(&format!(
            "PATH={}:$PATH; echo $({command})",
            folder.path().display()
        ))?;
        Ok(MetadataReport::of(Some(&output)).failure)
    };
    eventually("the pod reaches the mock", || {
        Ok(reaches(&pod, 80)? == [true; 2])
    })?;

    for _ in 0..2 {
        ensure!(order(&MOCK)?.is_none());
        ensure!(reaches(&pod, 80)? == [false; 2]);
        // Google's metadata address is the name server, too.
        ensure!(reaches(&server, 80)? == [true; 2] && reaches(&pod, 53)? == [true; 2]);
    }
    let unit = std::fs::read_to_string(&drop_in)?;
    ensure!(unit == metadata::drop_in(&MOCK));
    ensure!(order(&[])?.is_none() && !drop_in.exists());
    ensure!(reaches(&pod, 80)? == [true; 2]);

    // As systemd reads the line at the next boot.
    let (_, line) = unit.split_once("ExecStartPre=-").unwrap();
    ensure!(!line.contains('%') && line.matches('\'').count() == 2);
    server.run(&line.replace("\\n", "\n").replace("$$", "$"))?;
    ensure!(reaches(&pod, 80)? == [false; 2]);
    ensure!(order(&["nonsense"])?.is_some_and(|failure| failure.contains("nonsense")));
    Ok(())
}

#[test]
fn the_metrics_of_an_operator_on_a_node_are_not_public() -> Result<()> {
    let node = Host::new()?;
    let peer = node.neighbour("private", "10.9.0", "fd00:9")?;
    let stranger = node.neighbour("public", "192.0.2", "2001:db8")?;
    let scrapes = |host: &Host, address: &str| {
        netns::run(Some(&host.0), async || {
            let scrape = async {
                let mut stream = tokio::net::TcpStream::connect(address).await?;
                stream
                    .write_all(b"GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n")
                    .await?;
                stream.read_u8().await
            };
            Ok(scrape.await.is_ok())
        })
    };
    for (own, port) in [([10, 9, 0, 1], 10271), ([192, 0, 2, 1], 10272)] {
        let own = IpAddr::from(own);
        let stop = CancellationToken::new();
        let (bound, is_bound) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let _stops = stop.drop_guard_ref();
            scope.spawn(|| {
                netns::run(Some(&node.0), async || {
                    let endpoints = OnNode::bind(own, port).await?;
                    bound.send(())?;
                    Ok(endpoints
                        .serve(Readiness::default(), Metrics::default(), stop.clone())
                        .await?)
                })
            });
            is_bound.recv_timeout(60 * PATIENCE)?;
            let address = format!("{own}:{port}");
            ensure!(scrapes(&node, &address)? && scrapes(&node, &format!("127.0.0.1:{port}"))?);
            ensure!(scrapes(&peer, &address)? && !scrapes(&stranger, &address)?);
            Ok(())
        })?;
    }
    let _endpoints = netns::run(Some(&node.0), async || {
        Ok(OnNode::bind([10, 9, 0, 1].into(), 10273).await?)
    })?;
    ensure!(!stranger.connects(([192, 0, 2, 1], 10273).into())?);
    Ok(())
}
