//! The layer of a plain server, in place of that of a node.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::super::build;
use super::super::images::archive::{Image, Layer, write_archive};
use super::super::images::userland;
use super::super::progress;
use super::{NODE_FILES, Rootfs, Software, cached, parent_made, stamp};

const SCRIPT: &str = include_str!("../../assets/build-server.sh");
/// As `seedbed init` names it.
pub const FLANNEL: &str = "ghcr.io/flannel-io/flannel:v0.28.4";

impl Rootfs {
    /// The same system with SSH, and without cloud-init, a runtime and a kubelet. It still has the images.
    pub fn of_servers(&self, software: &Software) -> Result<Self> {
        let (downloads, flannel) = (downloads(software)?, flannel()?);
        let is_shared = |path: &str| {
            ["testbed-machine", "default/", "testbed.conf"]
                .iter()
                .any(|it| path.contains(it))
        };
        let files = NODE_FILES.into_iter().filter(|(path, ..)| is_shared(path));
        let mut key = vec![SCRIPT.to_owned(), include_str!("server.rs").to_owned()];
        key.extend(files.clone().map(|(_, content, _)| content.to_owned()));
        for path in [&downloads, &self.base, &flannel] {
            key.push(stamp(path)?);
        }
        let key: Vec<&str> = key.iter().map(String::as_str).collect();
        let node = cached("server", &key, |folder| {
            for (path, content, mode) in files {
                let file = parent_made(folder, path)?;
                fs::write(&file, content)?;
                fs::set_permissions(&file, fs::Permissions::from_mode(mode))?;
            }
            let mirror = parent_made(folder, "srv/mirror")?;
            progress::output(Command::new("cp").arg("-r").args([&downloads, &mirror]))?;
            write_flannel(&folder.join("srv/flannel.tar"))?;
            let mut build = Command::new("bash");
            build
                .args(["-c", SCRIPT, "build-server.sh"])
                .args([&self.base, folder]);
            progress::run(
                "building the servers' root filesystem",
                &build,
                &folder.with_extension("log"),
            )
        })?;
        Ok(Self {
            node,
            ..self.clone()
        })
    }
}

/// A folder with the programs that a server installs, packed as their makers do: `containerd`, `runc`, `cniPlugins`, and
/// `kubelet` with its checksum.
pub fn downloads(software: &Software) -> Result<PathBuf> {
    const PACK: &str = r#"mkdir "$0" && cd "$0"
        tar -cf - --transform 's|^|bin/|' -C "$1" containerd containerd-shim-runc-v2 ctr | gzip -1 >containerd
        tar -cf - -C "$2/usr/lib/cni" ./bridge ./host-local ./loopback ./portmap | gzip -1 >cniPlugins
        cp "$2/usr/sbin/runc" "$3" .
        sha256sum kubelet >kubelet.sha256"#;
    let (base, kubelet) = (super::base()?, build::kubelet()?);
    let key = [
        stamp(&software.containerd)?,
        stamp(&base)?,
        stamp(&kubelet)?,
    ];
    cached("downloads", &[PACK, &key.concat()], |folder| {
        let containerd = software.containerd.with_file_name("");
        let mut pack = Command::new("sh");
        pack.args(["-ec", PACK])
            .args([folder, &containerd, &base, &kubelet]);
        progress::output(&mut pack).map(drop)
    })
}

fn flannel() -> Result<PathBuf> {
    let folder = cached(
        "flannel",
        &[include_str!("../../go/flannel.sh")],
        |folder| {
            let mut build = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/go/flannel.sh"));
            progress::run(
                "build flanneld",
                build.arg(folder),
                &folder.with_extension("log"),
            )
        },
    )?;
    Ok(folder.join("flanneld"))
}

/// Writes an archive with Flannel's image. As the official one, it has busybox and iptables.
pub fn write_flannel(archive: &Path) -> Result<()> {
    let (base, flanneld) = (&super::base()?, flannel()?);
    let tools = userland::layer(base, &["/usr/bin/busybox"], &[])?;
    let link = |layer: Layer, applet| layer.symlink(&format!("usr/bin/{applet}"), "busybox");
    let tools = ["sh", "cat", "mv", "sleep"].into_iter().fold(tools, link);
    let own = tools
        .directory("tmp", 0o1777)
        .file("opt/bin/flanneld", flanneld);
    let layers = BTreeMap::from([
        (
            "packet-filter".to_owned(),
            super::content::packet_filter(base)?,
        ),
        ("flannel".to_owned(), own),
    ]);
    let image = Image {
        reference: FLANNEL.to_owned(),
        layers: vec!["packet-filter".to_owned(), "flannel".to_owned()],
        entrypoint: vec!["/opt/bin/flanneld".to_owned()],
        user: String::new(),
    };
    write_archive(archive, &layers, &[image])
}
