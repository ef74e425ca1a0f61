//! Runs the build steps of the container image without a container, and checks the Dockerfile.

use std::collections::BTreeSet;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use testbed::wait::{Hopeless, LIMIT, block_until};

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// The instructions of the Dockerfile, one per line.
fn instructions() -> Vec<String> {
    read("Dockerfile")
        .replace("\\\n", " ")
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect()
}

/// Paths that the Dockerfile copies from the build context.
fn copied() -> Vec<String> {
    instructions()
        .iter()
        .filter_map(|line| line.strip_prefix("COPY "))
        .filter(|arguments| !arguments.starts_with("--from"))
        .flat_map(|arguments| {
            let mut words: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
            words.pop();
            words
        })
        .collect()
}

fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    } else {
        std::fs::create_dir_all(to.parent().unwrap()).unwrap();
        std::fs::copy(from, to).unwrap();
    }
}

/// Fills a folder with exactly the files that the Dockerfile copies.
fn make_context(folder: &Path) {
    for path in copied() {
        copy(&root().join(&path), &folder.join(&path));
    }
}

/// Takes a second, while the build itself is in the suites `gitops` and `dist`.
#[test]
fn cargo_reads_the_workspace_in_the_build_context() {
    let context = tempfile::tempdir().unwrap();
    make_context(context.path());
    let mut cargo = Command::new("cargo");
    cargo.current_dir(context.path());
    testbed::progress::output(cargo.args(["metadata", "--no-deps", "--format-version=1"])).unwrap();
}

/// Uses the program that the other tests run, with the files of the image around it.
#[test]
fn the_program_runs_in_its_image_and_resolves_names() {
    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("image-root");
    make_root(Path::new(env!("CARGO_BIN_EXE_seedbed")), &out);
    runs_in(&out);
}

pub fn make_root(program: &Path, out: &Path) {
    if out.exists() {
        std::fs::remove_dir_all(out).unwrap();
    }
    let mut script = Command::new(root().join("build/image-root.sh"));
    let made = script.arg(program).arg(out).status().unwrap();
    assert!(made.success(), "build/image-root.sh: {made}");
}

/// Checks that the program starts in this image, and resolves host names.
pub fn runs_in(out: &Path) {
    let output = in_image(out).arg("--version").output();
    let output = output.expect("this test needs root, to enter the image with chroot");
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success(),
        "the program needs root and its C library: {error}"
    );
    let version = String::from_utf8(output.stdout).unwrap();
    assert!(
        version.starts_with(concat!("seedbed ", env!("CARGO_PKG_VERSION"), " (commit ")),
        "{version}"
    );
    resolves_names(out);
}

/// A command that runs the program in the image, as the user of the image.
fn in_image(image: &Path) -> Command {
    let mut command = Command::new("chroot");
    command
        .arg("--userspec=65532:65532")
        .arg(image)
        .arg("/usr/local/bin/seedbed")
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    command
}

/// Checks that the operator in the image finds an API server by a name that only DNS knows.
fn resolves_names(image: &Path) {
    // resolv.conf cannot name a port, and an earlier test keeps its address until its process ends.
    let dns = (9..50).find_map(|host| UdpSocket::bind(format!("127.0.0.{host}:53")).ok());
    let dns = dns.expect("port 53 of a loopback address, as root");
    let resolver = format!("nameserver {}\n", dns.local_addr().unwrap().ip());
    std::thread::spawn(move || answer_dns(&dns));
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!(
        "http://api.seed.example:{}",
        server.local_addr().unwrap().port()
    );
    let kubeconfig = format!(
        "{{apiVersion: v1, kind: Config, current-context: x, users: [],\n\
         clusters: [{{name: x, cluster: {{server: \"{url}\"}}}}],\n\
         contexts: [{{name: x, context: {{cluster: x, user: \"\"}}}}]}}\n"
    );
    std::fs::write(image.join("etc/kubeconfig"), kubeconfig).unwrap();
    std::fs::write(image.join("etc/resolv.conf"), resolver).unwrap();
    let log = image.join("log");
    let mut operator = in_image(image)
        .env("KUBECONFIG", "/etc/kubeconfig")
        .args(["operator", "--health-address=127.0.0.1:0"])
        .stderr(std::fs::File::create(&log).unwrap())
        .spawn()
        .unwrap();
    server.set_nonblocking(true).unwrap();
    let reached = block_until("the operator to find its server", LIMIT, || {
        let Err(error) = server.accept() else {
            return Ok(());
        };
        let ended = operator.try_wait()?;
        ensure!(ended.is_none(), Hopeless("it has ended".to_owned()));
        Err(error.into())
    });
    let _ = operator.kill();
    operator.wait().unwrap();
    let log = std::fs::read_to_string(log).unwrap();
    reached.unwrap_or_else(|error| panic!("{url}: {error:#}\n{log}"));
}

/// Answers queries for A records with 127.0.0.1, and all others without a record.
fn answer_dns(socket: &UdpSocket) {
    let mut packet = [0; 512];
    while let Ok((length, from)) = socket.recv_from(&mut packet) {
        let mut answer = packet[..length].to_vec();
        let name = answer[12..].iter().position(|byte| *byte == 0);
        let Some(end) = name.map(|name| 12 + name + 5).filter(|end| *end <= length) else {
            continue;
        };
        let is_a = answer[end - 4..end] == [0, 1, 0, 1];
        answer.truncate(end);
        answer[2..12].copy_from_slice(&[0x85, 0x80, 0, 1, 0, u8::from(is_a), 0, 0, 0, 0]);
        if is_a {
            answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1]);
        }
        let _ = socket.send_to(&answer, from);
    }
}

#[test]
fn the_image_is_pinned_and_runs_as_nobody() {
    let instructions = instructions();
    let toolchain = read("rust-toolchain.toml");
    let channel = toolchain
        .lines()
        .find_map(|line| line.strip_prefix("channel = "))
        .unwrap()
        .trim_matches('"');
    let stages: Vec<_> = instructions
        .iter()
        .filter_map(|line| line.strip_prefix("FROM "))
        .collect();
    assert_eq!(
        stages[1..],
        ["debian:bookworm-slim AS delivery", "scratch"],
        "the operator's is the default"
    );
    assert!(stages[0].starts_with(&format!("rust:{channel}-slim-bookworm ")));
    let workflow = read(".github/workflows/release.yaml");
    assert!(workflow.contains(&format!("container: rust:{channel}-bookworm\n")));
    assert!(instructions.contains(&"USER 65532:65532".to_owned()));
    // The chart sets no IDs, so that clusters can assign their own instead of the image's.
    let chart = read("charts/seedbed/templates/deployment.yaml");
    assert!(chart.contains("runAsNonRoot: true"));
    for field in ["runAsUser", "runAsGroup"] {
        assert!(!chart.contains(field), "{field}");
    }
}

/// `.dockerignore` admits exactly the files that are copied, and all of them exist.
#[test]
fn the_build_context_is_what_is_copied() {
    let ignore = read(".dockerignore");
    let let_in: BTreeSet<_> = ignore
        .lines()
        .filter_map(|line| line.strip_prefix('!'))
        .collect();
    let copied = copied();
    assert_eq!(let_in, copied.iter().map(String::as_str).collect());
    for path in copied {
        assert!(root().join(&path).exists(), "{path}");
    }
}
