//! `seedbed render --downloads`: all that a mirror has to have.

use std::collections::BTreeSet;

use seedbed_core::machine::programs::checksums_url;
use seedbed_core::machine_config::script::Needs;
use seedbed_core::versions;
use seedbed_core::workload::addon;

use crate::deliver::REPOSITORY;
use crate::ops::manifest::{Manifest, UNKNOWN_IMAGE};
use crate::ops::objects::Objects;
use crate::ops::{Result, machines};

/// Lines `image NAME` and `file URL SHA256`. A file without a checksum has one beside it, which is listed too.
pub(super) fn list(manifest: &Manifest, objects: Objects) -> Result<String> {
    let (mut images, mut files) = (BTreeSet::new(), BTreeSet::new());
    for control_plane in &objects.control_planes {
        images.extend(versions::images(control_plane)?);
    }
    for (name, content) in manifest.addons() {
        let objects =
            addon::objects(&content).map_err(|error| format!("spec.addons[{name}] {error}"))?;
        images.extend(objects.iter().flat_map(addon::images));
    }
    for (_, contents) in machines::without_keys(objects)?
        .iter()
        .flat_map(|object| &object.machines)
    {
        let needs = Needs::of(contents);
        images.extend(
            needs
                .images
                .iter()
                .map(|image| versions::image_with_etcdutl(image)),
        );
        images.extend(needs.images);
        for download in needs.downloads {
            for architecture in ["amd64", "arm64"] {
                let url = download.url.replace("{architecture}", architecture);
                match download.sha256.get(architecture) {
                    Some(sum) => files.extend([format!("{url} {sum}")]),
                    None if download.sha256.is_empty() => {
                        files.extend([checksums_url(&download.program, &url), url])
                    }
                    None => {}
                }
            }
        }
    }
    images.retain(|image| image != UNKNOWN_IMAGE && !image.starts_with(REPOSITORY));
    let lines = images.iter().map(|image| format!("image {image}\n"));
    Ok(lines
        .chain(files.iter().map(|file| format!("file {file}\n")))
        .collect())
}
