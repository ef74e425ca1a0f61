//! Cilium's images and chart, from its source and Debian's clang.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::images::archive::{Image, Layer, write_archive};
use super::images::{content, userland};
use super::progress;
use super::rootfs::{self, cached, made_by};
use super::servers::Servers;

/// As in `cilium.sh`.
const TAG: &str = "v1.20.6";

/// The images have no Envoy and other digests, and a container lacks `CAP_SYS_RESOURCE`.
const VALUES: &str = "envoy: {enabled: false}
l7Proxy: false
image: {useDigest: false}
operator: {image: {useDigest: false}}
securityContext:
  capabilities:
    ciliumAgent: [CHOWN, KILL, NET_ADMIN, NET_RAW, IPC_LOCK, SYS_ADMIN, DAC_OVERRIDE, FOWNER, SETGID, SETUID]
    cleanCiliumState: [NET_ADMIN, SYS_ADMIN]
";

/// Cilium writes these two settings, which belong to the host. From this boot on, they are only shown.
const HIDE_SETTINGS: &str = "set -e; script=/usr/local/sbin/testbed-machine
    printf 'setting kernel/%s 1\\n' unprivileged_bpf_disabled timer_migration >>$script && $script";

const ADD_CLANG: &str = r#"cp -a "$0" "$1" && mount --bind /dev "$1/dev" && cp /etc/resolv.conf "$1/etc"
    chroot "$1" sh -ec 'apt-get update -q && apt-get install -qy --no-install-recommends clang-19 ipset'"#;

/// What the chart's scripts and the agent run, beside iptables.
const TOOLS: [&str; 12] = [
    "/usr/bin/basename",
    "/usr/bin/bash",
    "/usr/bin/clang-19",
    "/usr/bin/cp",
    "/usr/bin/find",
    "/usr/bin/grep",
    "/usr/bin/ip",
    "/usr/bin/mount",
    "/usr/bin/mv",
    "/usr/bin/nsenter",
    "/usr/bin/rm",
    "/usr/sbin/ipset",
];

/// Gives the servers the images. The laptop gets the chart as `/root/cilium`, and values for these servers as `/root/testbed.yaml`.
pub fn install(site: &Servers) -> Result<()> {
    let built = made_by("go/cilium.sh", &[])?;
    let archive = site.laptop.file("/root/cilium.tar");
    write_images(&built.join("root"), &archive)?;
    for server in &site.servers {
        fs::copy(&archive, server.file("/srv/cilium.tar"))?;
        server.shell_output(HIDE_SETTINGS)?;
    }
    fs::write(site.laptop.file("/root/testbed.yaml"), VALUES)?;
    let mut copy = Command::new("cp");
    copy.arg("-r").arg(built.join("chart"));
    progress::output(copy.arg(site.laptop.file("/root/cilium"))).map(drop)
}

fn write_images(root: &Path, archive: &Path) -> Result<()> {
    let base = rootfs::base()?;
    let debian = cached("clang", &[ADD_CLANG], |folder| {
        let mut add = Command::new("unshare");
        add.args(["--mount", "sh", "-ec", ADD_CLANG])
            .args([&base, folder]);
        progress::run("install clang", &add, &folder.with_extension("log"))
    })?;
    let tools = userland::layer(&debian, &TOOLS, &[])?
        .symlink("usr/bin/clang", "clang-19")
        .symlink("usr/bin/sh", "bash")
        .directory("run", 0o755)
        .symlink("var/run", "/run");
    let files = progress::output(
        Command::new("find")
            .arg(root)
            .args(["-type", "f", "-printf", "%P\\n"]),
    )?;
    let own = files.lines().fold(Layer::default(), |layer, file| {
        layer.file(file, root.join(file))
    });
    let layers = [
        ("debian", tools),
        ("packet-filter", content::packet_filter(&base)?),
        ("programs", own),
    ];
    let layers = BTreeMap::from(layers.map(|(name, layer)| (name.to_owned(), layer)));
    let images = ["cilium", "operator-generic"].map(|name| Image {
        reference: format!("quay.io/cilium/{name}:{TAG}"),
        layers: layers.keys().cloned().collect(),
        entrypoint: Vec::new(),
        user: String::new(),
    });
    write_archive(archive, &layers, &images)
}
