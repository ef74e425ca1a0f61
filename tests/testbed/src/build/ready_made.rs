//! Takes Kubernetes and Helm ready-made, which saves the demo and `make test` most of their compiling.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use sha2::{Digest, Sha256, Sha512};

use super::super::images::archive::hex;
use super::super::{cache, progress};
use super::{Component, UNFINISHED, remove_interrupted_builds};

/// Where programs come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Source {
    /// The makers' release files, downloaded with curl.
    Makers,
    /// conda-forge's packages, downloaded with micromamba.
    CondaForge,
    /// Compiled here.
    Go,
}

/// The programs of a component as a source has them.
#[derive(Clone, Copy, Debug)]
pub struct Offer<'a> {
    pub component: Component,
    /// As Rust names it.
    pub architecture: &'a str,
    pub source: Source,
    pub version: &'a str,
    /// URL of a tarball, or file name of a conda package, each with its SHA-256 or SHA-512.
    pub files: &'a [(&'a str, &'a str)],
    /// The folder in each file that has the programs.
    pub folder: &'a str,
}

/// The better source first.
const OFFERS: [Offer<'static>; 6] = [
    Offer {
        component: Component::Kubernetes,
        architecture: "x86_64",
        source: Source::Makers,
        version: "1.37.0",
        files: &[(
            "https://dl.k8s.io/v1.37.0/kubernetes-server-linux-amd64.tar.gz",
            "f537143ccadab75bce7cfa97ae29999ec4fa5e09405ad65cb9b1dcd3b132a0ee\
             fde4fcc8653e0059113b1ffb163255df26cd4a725b07601a261c94e17cbcfc6e",
        )],
        folder: "kubernetes/server/bin",
    },
    Offer {
        component: Component::Kubernetes,
        architecture: "aarch64",
        source: Source::Makers,
        version: "1.37.0",
        files: &[(
            "https://dl.k8s.io/v1.37.0/kubernetes-server-linux-arm64.tar.gz",
            "09d9be33f71a93704da6684e0c88872d3140e55c4ad9ae87a92045ac0423ce37\
             70b282b6d5f13fbdb5e49dd817385d0e261ba5f22637eb14712f5301d39f8795",
        )],
        folder: "kubernetes/server/bin",
    },
    Offer {
        component: Component::Kubernetes,
        architecture: "x86_64",
        source: Source::CondaForge,
        version: "1.34.3",
        files: &[
            (
                "kubernetes-server-1.34.3-h6950dcc_0",
                "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
            ),
            (
                "kubernetes-node-1.34.3-h6950dcc_0",
                "d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16",
            ),
            (
                "kubernetes-client-1.34.3-h6950dcc_0",
                "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
            ),
        ],
        folder: "bin",
    },
    Offer {
        component: Component::Helm,
        architecture: "x86_64",
        source: Source::Makers,
        version: "4.2.0",
        files: &[(
            "https://get.helm.sh/helm-v4.2.0-linux-amd64.tar.gz",
            "97dbeb971be4ac4b27e3839976d9564c0fb35c6f3b1da89dd1e292d236af4096",
        )],
        folder: "linux-amd64",
    },
    Offer {
        component: Component::Helm,
        architecture: "aarch64",
        source: Source::Makers,
        version: "4.2.0",
        files: &[(
            "https://get.helm.sh/helm-v4.2.0-linux-arm64.tar.gz",
            "1f8de130dfbd04de64978e7b852a7a547be1404956a366608276d2520b678670",
        )],
        folder: "linux-arm64",
    },
    Offer {
        component: Component::Helm,
        architecture: "x86_64",
        source: Source::CondaForge,
        version: "4.2.0",
        files: &[(
            "kubernetes-helm-4.2.0-h519d9b9_0",
            "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
        )],
        folder: "bin",
    },
];

/// What this process has chosen for a component: its version and folder, or `None` for a build.
type Choice = Option<(&'static str, PathBuf)>;

static CHOSEN: Mutex<Vec<(Component, Choice)>> = Mutex::new(Vec::new());

/// The version and folder of a component that is taken ready-made. Tests do that for those that `SEEDBED_READY_MADE` names,
/// whatever the cache has, so that a run does not depend on earlier ones.
pub(super) fn taken(component: Component) -> Result<Choice> {
    let mut chosen = CHOSEN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, choice)) = chosen.iter().find(|(of, _)| *of == component) {
        return Ok(choice.clone());
    }
    let named = std::env::var("SEEDBED_READY_MADE").unwrap_or_default();
    if !named.split(' ').any(|name| name == component.name()) {
        return Ok(None);
    }
    let choice = choose(component, None)?;
    chosen.push((component, choice.clone()));
    Ok(choice)
}

/// Makes this process use ready-made programs of a component, if it is not built yet and a source can be reached. With `only`, no
/// other source is asked.
pub fn prefer_ready_made(component: Component, only: Option<Source>) -> Result<()> {
    let is_built = only.is_none() && component.folder()?.is_dir();
    let choice = choose(component, only.or(is_built.then_some(Source::Go)))?;
    let mut chosen = CHOSEN.lock().unwrap_or_else(PoisonError::into_inner);
    chosen.push((component, choice));
    Ok(())
}

fn choose(component: Component, only: Option<Source>) -> Result<Choice> {
    let offers = OFFERS.into_iter().filter(|offer| {
        let is_allowed = only.is_none_or(|only| only == offer.source);
        offer.component == component && offer.architecture == std::env::consts::ARCH && is_allowed
    });
    let offers: Vec<Offer<'static>> = offers.collect();
    let found = first_available(&offers, &cache::cache_dir()?.join("bin/ready-made"))?;
    let name = component.name();
    progress::say(&match &found {
        Some((offer, _)) => format!("{name} {}: from {}", offer.version, offer.source.name()),
        None => format!("{name}: built with Go"),
    });
    Ok(found.map(|(offer, folder)| (offer.version, folder)))
}

/// An offer whose programs are below `parent` already, or else the first that can be downloaded. Returns its folder, too.
///
/// # Errors
/// A wrong checksum. It is no reason to try the next source: somebody may have tampered with this computer's downloads.
pub fn first_available<'a>(
    offers: &[Offer<'a>],
    parent: &Path,
) -> Result<Option<(Offer<'a>, PathBuf)>> {
    fs::create_dir_all(parent)?;
    let _lock = cache::lock(&parent.join("lock"), "download programs")?;
    remove_interrupted_builds(parent)?;
    let places = offers.iter().map(|offer| (*offer, offer.place(parent)));
    if let Some(cached) = places.clone().find(|(_, place)| place.is_dir()) {
        return Ok(Some(cached));
    }
    for (offer, place) in places {
        let scratch = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .tempdir_in(parent)?;
        let log = parent.join("download.log");
        match offer.download(scratch.path(), &log) {
            Ok(files) => {
                fs::rename(offer.unpack(&files, scratch.path())?, &place)?;
                return Ok(Some((offer, place)));
            }
            Err(error) => {
                let error = format!("{error:#}");
                let why = error.lines().last().unwrap_or_default();
                progress::say(&format!("not from {}: {why}", offer.source.name()));
            }
        }
    }
    Ok(None)
}

impl Source {
    fn name(self) -> &'static str {
        match self {
            Self::Makers => "its makers",
            Self::CondaForge => "conda-forge",
            Self::Go => "Go",
        }
    }
}

impl Offer<'_> {
    fn place(&self, parent: &Path) -> PathBuf {
        let key = hex(&Sha256::digest(format!("{:?}", self.files))[..6]);
        parent.join(format!("{}-{}-{key}", self.component.name(), self.version))
    }

    /// Returns the paths of the files, in their order.
    fn download(&self, scratch: &Path, log: &Path) -> Result<Vec<PathBuf>> {
        let names = self.files.iter().map(|(name, _)| *name);
        let (name, source) = (self.component.name(), self.source.name());
        let label = format!("download {name} {} from {source}", self.version);
        if self.source == Source::CondaForge {
            let mut mamba = Command::new("micromamba");
            // Only downloads, so that no script of a package runs before its checksum is compared.
            mamba
                .args(["create", "--yes", "--no-deps", "--download-only"])
                .args(["--override-channels", "--channel=conda-forge", "--prefix"])
                .arg(scratch.join("unused"))
                .args(names.clone().map(conda_spec))
                .env("MAMBA_ROOT_PREFIX", scratch)
                .env("CONDA_PKGS_DIRS", scratch.join("packages"));
            progress::run(&label, &mamba, log)?;
            let found = |name| {
                let mut find = Command::new("find");
                find.arg(scratch).args(["-name", &format!("{name}.conda")]);
                Ok(PathBuf::from(progress::output(&mut find)?.trim()))
            };
            return names.map(found).collect();
        }
        let get = |(number, url): (usize, &str)| {
            let file = scratch.join(format!("{number}.tar.gz"));
            let mut curl = Command::new("curl");
            curl.args(["--silent", "--show-error", "--fail", "--location"])
                .args(["--connect-timeout", "10", "--speed-time", "60", "--output"])
                .arg(&file)
                .arg(url);
            progress::run(&label, &curl, log).map(|()| file)
        };
        names.enumerate().map(get).collect()
    }

    /// Checks the files, and returns a new folder with the programs.
    fn unpack(&self, files: &[PathBuf], scratch: &Path) -> Result<PathBuf> {
        let mut folders = Vec::new();
        for (file, (name, pinned)) in files.iter().zip(self.files) {
            let content = fs::read(file).with_context(|| format!("{name} has not arrived"))?;
            let found = match pinned.len() {
                64 => hex(&Sha256::digest(&content)),
                _ => hex(&Sha512::digest(&content)),
            };
            ensure!(
                found == *pinned,
                "{name} has the checksum {found}, not {pinned}; check your proxy or mirror, or compile it: make demo ARGS=--from=go"
            );
            // micromamba has unpacked its package here.
            let unpacked = file.with_extension("");
            if self.source == Source::Makers {
                fs::create_dir(&unpacked)?;
                let mut tar = Command::new("tar");
                tar.args(["--no-same-owner", "-xzf"]).arg(file);
                progress::output(tar.arg("-C").arg(&unpacked))?;
            }
            folders.push(unpacked.join(self.folder));
        }
        let programs = scratch.join("programs");
        fs::create_dir(&programs)?;
        fs::set_permissions(&programs, fs::Permissions::from_mode(0o755))?;
        for name in self.component.programs() {
            let mut paths = folders.iter().map(|folder| folder.join(name));
            let path = paths.find(|path| path.exists());
            let path = path.with_context(|| format!("{:?} lacks {name}", self.files))?;
            fs::rename(path, programs.join(name))?;
        }
        Ok(programs)
    }
}

/// `name=version=build` for `name-version-build`.
fn conda_spec(file: &str) -> String {
    let mut parts: Vec<&str> = file.rsplitn(3, '-').collect();
    parts.reverse();
    parts.join("=")
}
