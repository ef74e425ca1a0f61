//! Debian 13 as debootstrap makes it, with nothing of the testbed's in it: to build Seedbed there, and to boot it as a server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::super::{cache, checkout, packages, progress};
use super::{cached, stamp};

const SCRIPT: &str = include_str!("../../assets/build-stock.sh");

/// Runs a line in a root, with this computer's Rust and crates, the checkout, and a folder for the build. The mounts end with it.
const IN_ROOT: &str = r#"
root=$1 line=$2
shift 2
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
for place in rustup cargo seedbed target; do
    mkdir -p "$root/$place"
    mount --bind "$1" "$root/$place"
    shift
done
exec chroot "$root" env -i PATH=/cargo/bin:/usr/bin CARGO_HOME=/cargo RUSTUP_HOME=/rustup CARGO_TARGET_DIR=/target \
    CARGO_NET_OFFLINE=true sh -c "cd /seedbed && $line"
"#;

/// The root as it comes.
pub fn plain() -> Result<PathBuf> {
    packages::ensure(&packages::MACHINES)?;
    cached("debian-13", &["ca-certificates"], |folder| {
        let mut debootstrap = Command::new("debootstrap");
        debootstrap
            .args(["--include=ca-certificates", "trixie"])
            .arg(folder);
        progress::run(
            "installing Debian 13",
            &debootstrap,
            &folder.with_extension("log"),
        )
    })
}

/// With a kernel, SSH, an account and a network.
pub fn server() -> Result<PathBuf> {
    with("server")
}

fn with(part: &str) -> Result<PathBuf> {
    let plain = plain()?;
    cached(
        &format!("debian-13-{part}"),
        &[SCRIPT, &stamp(&plain.join("usr/lib/os-release"))?],
        |folder| {
            let mut build = Command::new("unshare");
            build.args(["--mount", "bash", "-c", SCRIPT, "build-stock.sh", part]);
            build.args([&plain, folder]);
            progress::run(
                &format!("making Debian 13 a {part}"),
                &build,
                &folder.with_extension("log"),
            )
        },
    )
}

/// A command that runs a line of shell in the checkout, as seen from inside `root`.
pub fn inside(root: &Path, line: &str) -> Result<Command> {
    let home = |variable, folder| {
        let given = std::env::var_os(variable).map(PathBuf::from);
        given
            .or_else(|| Some(std::env::home_dir()?.join(folder)))
            .context("there is no home directory")
    };
    let mut unshare = Command::new("unshare");
    unshare
        .args(["--mount", "sh", "-euc", IN_ROOT, "sh"])
        .arg(root)
        .arg(line);
    unshare.args([
        home("RUSTUP_HOME", ".rustup")?,
        home("CARGO_HOME", ".cargo")?,
    ]);
    unshare.arg(checkout()).arg(target()?);
    Ok(unshare)
}

fn target() -> Result<PathBuf> {
    let folder = cache::cache_dir()?.join("debian-13-target");
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// The binary that `make build` makes of the checkout on Debian 13.
pub fn program() -> Result<PathBuf> {
    // The root has no way to download these.
    let platform = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let in_checkout = |program: &str, arguments: &[&str]| {
        progress::output(
            Command::new(program)
                .args(arguments)
                .current_dir(checkout()),
        )
    };
    in_checkout("rustup", &["target", "add", &platform])?;
    in_checkout("cargo", &["fetch", "--locked"])?;
    let make = inside(&with("builder")?, "make build")?;
    progress::run(
        "make build on Debian 13",
        &make,
        &target()?.with_extension("log"),
    )?;
    Ok(target()?.join("release/seedbed"))
}
