//! Names the commit that is built, for `seedbed --version` and so that `seedbed up` can tell an older build from a newer one.

use std::process::Command;

/// `HASH YYYY-MM-DDTHH:MM:SSZ`, for a build without the repository.
const GIVEN: &str = "SEEDBED_COMMIT";

fn git(arguments: &[&str]) -> Option<String> {
    let done = Command::new("git")
        .args(arguments)
        .env("TZ", "UTC")
        .output()
        .ok()?;
    let said = String::from_utf8(done.stdout).ok()?;
    done.status.success().then(|| said.trim().to_owned())
}

fn of_repository() -> Option<String> {
    // The log of HEAD changes with every commit and checkout.
    let log = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if std::path::Path::new(&log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&[
        "log",
        "-1",
        "--no-show-signature",
        "--abbrev=8",
        "--date=format-local:%Y-%m-%dT%H:%M:%SZ",
        "--format=%h %cd",
    ])
}

fn main() {
    println!("cargo::rerun-if-env-changed={GIVEN}");
    let commit = std::env::var(GIVEN)
        .ok()
        .filter(|given| !given.is_empty())
        .or_else(of_repository);
    println!(
        "cargo::rustc-env={GIVEN}={}",
        commit.as_deref().unwrap_or("unknown")
    );
}
