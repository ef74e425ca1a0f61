//! Names the commit that is built, for `seedbed --version` and so that `seedbed up` can tell an older build from a newer one.

use std::process::Command;

/// `HASH YYYY-MM-DDTHH:MM:SSZ`, for a build without the repository.
const GIVEN: &str = "SEEDBED_COMMIT";

fn of_repository() -> Option<String> {
    // Watching Git instead would compile everything again after each commit, also of docs. So a development build that is older
    // than its commit names the one before; build/optimized.sh always passes the right one.
    for source in ["Cargo.lock", "crates", "src"] {
        println!("cargo::rerun-if-changed=../../{source}");
    }
    let output = Command::new("../../build/commit.sh").output().ok()?;
    let commit = String::from_utf8(output.stdout).ok()?.trim().to_owned();
    (output.status.success() && !commit.is_empty()).then_some(commit)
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
