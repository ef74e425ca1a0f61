//! The program that a release publishes. Everything is compiled again with link-time optimization, which takes a quarter of an
//! hour.

mod published;

use std::path::PathBuf;
use std::process::Command;

use crate::image_build::{instructions, make_context, runs_in};

/// Runs the Dockerfile's `RUN` steps that call our scripts, on exactly the files that it copies.
#[test]
fn the_release_runs_in_its_image() {
    // Always in the same folder, so that only the first run builds all dependencies.
    let place = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let (context, out) = (place.join("image-context"), place.join("release-root"));
    let fresh = tempfile::tempdir_in(&place).unwrap();
    make_context(fresh.path());
    // Cargo goes by the files' times, so a new copy of the same sources would be compiled again.
    let mut diff = Command::new("diff");
    let compared = diff.arg("-rq").arg(fresh.path()).arg(&context).output();
    if !compared.unwrap().status.success() {
        if context.exists() {
            std::fs::remove_dir_all(&context).unwrap();
        }
        std::fs::rename(fresh.keep(), &context).unwrap();
    }
    if out.exists() {
        std::fs::remove_dir_all(&out).unwrap();
    }
    let steps: Vec<_> = instructions()
        .into_iter()
        .filter_map(|line| line.strip_prefix("RUN build/").map(str::to_owned))
        .collect();
    assert_eq!(steps, ["release.sh /out"]);
    let built = Command::new(context.join("build/release.sh"))
        .arg(&out)
        .env("CARGO_TARGET_DIR", place.join("image"))
        .status()
        .unwrap();
    assert!(built.success(), "build/release.sh: {built}");

    let binary = out.join("usr/local/bin/seedbed");
    let content = std::fs::read(&binary).unwrap();
    let place = context.to_str().unwrap().as_bytes();
    assert!(
        !content.windows(place.len()).any(|window| window == place),
        "the binary contains the path of its build folder"
    );
    runs_in(&out);
}
