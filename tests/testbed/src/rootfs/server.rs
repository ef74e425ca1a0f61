//! The layer of a plain server, in place of that of a node.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::super::build;
use super::super::progress;
use super::addons::{FLANNEL, METRICS_SERVER};
use super::{NODE_FILES, Rootfs, Software, cached, parent_made, stamp};

const SCRIPT: &str = include_str!("../../assets/build-server.sh");

impl Rootfs {
    /// The same system with SSH, and without cloud-init, a runtime and a kubelet. It still has the images.
    pub fn of_servers(&self, software: &Software) -> Result<Self> {
        let downloads = downloads(software)?;
        let is_shared = |path: &str| {
            ["testbed-machine", "default/", "testbed.conf"]
                .iter()
                .any(|it| path.contains(it))
        };
        let files = NODE_FILES.into_iter().filter(|(path, ..)| is_shared(path));
        let mut key = Vec::from(
            [SCRIPT, include_str!("server.rs"), include_str!("addons.rs")].map(str::to_owned),
        );
        key.extend(files.clone().map(|(_, content, _)| content.to_owned()));
        for path in [
            &downloads,
            &self.base,
            &FLANNEL.program()?,
            &METRICS_SERVER.program()?,
        ] {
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
            FLANNEL.write(&folder.join("srv/flannel.tar"))?;
            METRICS_SERVER.write(&folder.join("srv/metrics-server.tar"))?;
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
