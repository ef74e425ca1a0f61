//! Flux's controllers for sources, Kustomize and Helm, with a Git server, beside a seed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::build::{self, Component};
use super::process::{Process, Spawn};
use super::state::StateDir;
use super::{netns, packages, progress, rootfs};

/// Of the repository, in the seed's network namespace.
pub const URL: &str = "http://127.0.0.1:9418/cgi-bin/git/.git";

/// The folder with the controllers, which are compiled unless the cache has them.
pub fn programs() -> Result<PathBuf> {
    rootfs::made_by("go/flux.sh", &[])
}

/// They stop when this is dropped.
pub struct Flux {
    repository: PathBuf,
    _processes: Vec<Process>,
}

impl Flux {
    /// Runs in the network namespace `netns`, from which the seed of `kubeconfig` is reached. The repository has a copy of `content`,
    /// which is not committed yet.
    pub fn start(
        state: &StateDir,
        kubeconfig: &Path,
        netns: Option<&str>,
        content: &Path,
    ) -> Result<Self> {
        packages::ensure(&packages::GIT_SERVER)?;
        let programs = programs()?;
        let mut install = netns::command(netns, "sh");
        install
            .args(["-ec", r#""$0" apply --server-side -f "$1"; "$0" wait --for=condition=Established crds --all"#])
            .args([build::program(Component::Kubernetes, "kubectl")?, programs.join("crds")]);
        progress::output(install.env("KUBECONFIG", kubeconfig))?;
        let [repository, served, storage] =
            ["git", "git-server", "flux-storage"].map(|name| state.join(name));
        progress::output(Command::new("cp").arg("-r").args([content, &repository]))?;
        fs::create_dir_all(served.join("cgi-bin"))?;
        fs::create_dir_all(&storage)?;
        let script = served.join("cgi-bin/git");
        fs::write(
            &script,
            format!(
                "#!/bin/sh\nGIT_HTTP_EXPORT_ALL=1 GIT_PROJECT_ROOT='{}' exec git http-backend\n",
                repository.display()
            ),
        )?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;

        let mut server = Command::new("busybox");
        server
            .args(["httpd", "-f", "-p", "127.0.0.1:9418", "-h"])
            .arg(&served);
        let controller = |name: &str| {
            let mut command = Command::new(programs.join(name));
            command
                .args(["--metrics-addr=0", "--health-addr=0"])
                .env("RUNTIME_NAMESPACE", "flux-system");
            command.env("KUBECONFIG", kubeconfig);
            command
        };
        let mut source = controller("source-controller");
        source
            .args([
                "--storage-addr=127.0.0.1:9090",
                "--storage-adv-addr=127.0.0.1:9090",
                "--storage-path",
            ])
            .arg(&storage);
        let how = Spawn {
            netns: netns.map(str::to_owned),
            ..Spawn::default()
        };
        let all = [
            ("git", server),
            ("flux-source", source),
            ("flux-kustomize", controller("kustomize-controller")),
            ("flux-helm", controller("helm-controller")),
        ];
        let processes = all
            .iter()
            .map(|(name, command)| Process::spawn(state, name, command, &how));
        Ok(Self {
            _processes: processes.collect::<Result<_>>()?,
            repository,
        })
    }

    pub fn file(&self, path: &str) -> PathBuf {
        self.repository.join(path)
    }

    /// Commits all files, and returns the revision as Flux names it.
    pub fn commit(&self) -> Result<String> {
        const COMMIT: &str = "git init -q -b main 2>/dev/null; git add -A; git -c user.name=test -c user.email=test@example.net commit -qm change; git rev-parse HEAD";
        let hash = progress::output(
            Command::new("sh")
                .args(["-ec", COMMIT])
                .current_dir(&self.repository),
        )?;
        Ok(format!("main@sha1:{}", hash.trim()))
    }
}
