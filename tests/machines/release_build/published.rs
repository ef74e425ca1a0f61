//! What users get publishes a control plane, outside the checkout: the files of `make dist`, and `cargo install --git`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::network::Network;
use testbed::packages::{self, Program};
use testbed::release::{self, Release};
use testbed::stage::{NAMESPACE, SEED, condition_of};
use testbed::wait::{LIMIT, block_until};
use testbed::{Component, Seed, StateDir, build, example, progress, seed};

use crate::image_build::root;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const IMAGE: &str = "registry.example.net:5000/team/seedbed";

fn shell(folder: &Path, script: &str) -> Result<String> {
    let mut bash = Command::new("bash");
    progress::output(
        bash.current_dir(folder)
            .args(["-euo", "pipefail", "-c", script]),
    )
}

/// Installs the chart in a new seed, runs the program as its Deployment would, and applies a ControlPlane. Returns the
/// Deployment's image.
fn publishes(chart: &Path, program: &Path) -> Result<Value> {
    let state = StateDir::for_test("published")?;
    let network = Network::create(&state)?;
    let options = seed::Options {
        netns: Some(network.attach("seed", SEED)?),
        ..seed::Options::default()
    };
    let seed = Seed::start_blocking(&state, &options)?;
    let kubectl = |arguments: &[&str]| progress::output(seed.kubectl()?.args(arguments));
    kubectl(&["create", "namespace", NAMESPACE])?;
    let release = Release::install_from(&seed, chart, &[NAMESPACE], &[])?;
    let operator = release.start(program, "seedbed-0")?;
    let file = state.join("cluster.json").display().to_string();
    std::fs::write(&file, example::control_plane("prod")?.to_string())?;
    block_until("the definitions", LIMIT, || {
        kubectl(&["apply", "-f", &file])
    })?;
    let ours = format!("/apis/seedbed.dev/v1alpha1/namespaces/{NAMESPACE}");
    block_until("the machine configs", LIMIT, || {
        operator.process().check()?;
        let object = seed.get(&format!("{ours}/controlplanes/prod"))?;
        let published = condition_of(&object, "MachineConfigsPublished");
        ensure!(
            published == Some("True"),
            "{}",
            operator.process().log_tail()
        );
        Ok(())
    })?;
    let secret = seed.get(&format!("/api/v1/namespaces/{NAMESPACE}/secrets/prod-cp-1"))?;
    ensure!(secret["data"]["value"].is_string());
    operator.process().stop()?;
    let apps = format!("/apis/apps/v1/namespaces/{}", release::NAMESPACE);
    let mut deployment = seed.get(&format!("{apps}/deployments/seedbed"))?;
    Ok(deployment["spec"]["template"]["spec"]["containers"][0]["image"].take())
}

/// `install.sh` takes the release from a web server, and refuses one that is damaged or incomplete.
fn installs(release: &Path) -> Result<()> {
    const SCRIPT: &str = r#"
        ip link set lo up
        mkdir -p served/{right,damaged,other}
        for copy in served/*; do cp SHA256SUMS ./*.tar.gz "$copy"; done
        truncate -s -1 served/damaged/*.tar.gz
        sed -i s/-linux-/-plan9-/ served/other/SHA256SUMS
        busybox httpd -f -p 127.0.0.1:80 -h served &
        trap "kill $!" EXIT
        export no_proxy=127.0.0.1
        curl -fs --retry 20 --retry-connrefused --retry-delay 1 -o /dev/null http://127.0.0.1/right/SHA256SUMS
        for copy in damaged other missing; do sh install.sh "http://127.0.0.1/$copy" bin 2>&1 && exit 1; done
        test ! -e bin
        sh install.sh http://127.0.0.1/right/ bin
        cmp seedbed bin/kubectl-seedbed"#;
    let mut isolated = Command::new("unshare");
    isolated.args(["--net", "bash", "-euc", SCRIPT]);
    let said = progress::output(isolated.current_dir(release))?;
    for wanted in [
        "does not have the checksum",
        "has no binary for linux-",
        "cannot download",
        VERSION,
    ] {
        ensure!(said.contains(wanted), "{said}");
    }
    Ok(())
}

/// Builds the release, unless `SEEDBED_PROGRAM` names a program to pack.
#[test]
fn the_files_of_a_release_publish_a_control_plane() -> Result<()> {
    packages::ensure(&["busybox", "curl", "jq", "umoci"].map(|name| Program {
        name,
        package: name,
    }))?;
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let helm = build::ensure(Component::Helm)?;
    let path = format!("{}:{}", helm.display(), std::env::var("PATH")?);
    let mut make = Command::new("make");
    make.current_dir(root())
        .env("PATH", path)
        .env("DIST", folder);
    progress::output(make.args(["dist", &format!("IMAGE={IMAGE}")]))?;

    let checked = shell(folder, "sha256sum --check SHA256SUMS")?;
    assert_eq!(checked.lines().count(), 6, "{checked}");
    let cli = shell(folder, "tar -xf *.tar.gz && ./kubectl-seedbed --version")?;
    ensure!(cli.contains(&format!("{VERSION} (commit ")), "{cli}");

    let checkout = root().to_str().context("the path is not UTF-8")?;
    let program = std::fs::read(folder.join("seedbed"))?;
    ensure!(
        memchr::memmem::find(&program, checkout.as_bytes()).is_none(),
        "the binary contains the path of its build folder"
    );

    installs(folder)?;

    let listed = shell(folder, "jq --raw-output '.components[].purl' *.cdx.json")?;
    for wanted in ["cargo/kube@", "cargo/aws-lc-sys@", "generic/rust@"] {
        ensure!(listed.contains(&format!("pkg:{wanted}")), "{listed}");
    }
    ensure!(!listed.contains("/proptest@"), "only tests use it");

    let unpack = format!(
        "mkdir oci && tar -xf *.oci.tar -C oci && umoci unpack --image oci:{VERSION} image"
    );
    shell(folder, &unpack)?;
    let config: Value = serde_json::from_slice(&std::fs::read(folder.join("image/config.json"))?)?;
    let process = &config["process"];
    assert_eq!(
        process["args"],
        json!(["/usr/local/bin/seedbed", "operator"])
    );
    assert_eq!(process["user"]["uid"], 65532);
    let inside = "chroot --userspec=65532:65532 image/rootfs /usr/local/bin/seedbed --version";
    ensure!(shell(folder, inside)?.contains(VERSION));

    let chart = folder.join(format!("seedbed-{VERSION}.tgz"));
    let image = publishes(&chart, &folder.join("image/rootfs/usr/local/bin/seedbed"))?;
    assert_eq!(image, format!("{IMAGE}:{VERSION}"));
    Ok(())
}

/// Installs the last commit. Not optimized: the other tests do that, and this one is about what the repository holds.
#[test]
fn cargo_installs_a_program_that_publishes_a_control_plane() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (folder, clone) = (folder.path(), folder.path().join("clone"));
    progress::output(Command::new("git").arg("clone").arg(root()).arg(&clone))?;
    // Cargo reads no rust-toolchain.toml of what it installs.
    let toolchain = std::fs::read_to_string(clone.join("rust-toolchain.toml"))?;
    let toolchain = toolchain.split('"').nth(1).context("no channel")?;
    // Always the same, so that only the first run builds all dependencies.
    let target = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("install");
    let cargo = |folder: &Path| {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(folder).env("RUSTUP_TOOLCHAIN", toolchain);
        cargo.env("CARGO_TARGET_DIR", &target);
        cargo
    };
    // Cargo takes sources from Git for unchanged, and would install what it has built from an earlier commit.
    let ours = ["", "-api", "-core", "-agent"].map(|end| format!("--package=seedbed{end}"));
    progress::output(cargo(&clone).arg("clean").args(ours))?;
    let mut install = cargo(folder);
    install
        .args(["install", "--debug", "--locked", "--root", ".", "--git"])
        .args([&format!("file://{}", clone.display()), "seedbed"]);
    progress::run("cargo install", &install, &folder.join("install.log"))?;
    let chart = clone.join("charts/seedbed");
    publishes(&chart, &folder.join("bin/seedbed")).map(drop)
}
