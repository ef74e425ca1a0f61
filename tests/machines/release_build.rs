//! The program that a release publishes. Everything is compiled again with link-time optimization, which takes half an hour.

mod published;

use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use testbed::buildah::Buildah;

use crate::image_build::runs_in;

#[test]
fn the_release_runs_in_its_image() -> Result<()> {
    let root = tempfile::tempdir()?;
    let output = format!("--output=type=local,dest={}", root.path().display());
    Buildah::with_base_images()?.build(&[&output, "."])?;
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755))?;
    runs_in(root.path());
    Ok(())
}
