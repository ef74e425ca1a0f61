//! Where a command finds backups without a seed, and the identities that open them.

use std::error::Error;
use std::path::{Path, PathBuf};

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use zeroize::Zeroizing;

use crate::backup::{Credentials, Identities, Store};
use crate::bounds::Bound;
use crate::cli::{input, manifest};
use crate::crd;
use crate::resolve::backup::{Bucket, resolve};

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(in crate::cli) struct StoreArgs {
    /// Find the bucket by spec.backup in this manifest, without a seed. The key comes from its Secret in the manifest, or else
    /// from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,

    /// Read the backups in this directory, without a seed: a download that was made without --identity, or NAMESPACE/NAME on
    /// the operator's volume.
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "files")]
    directory: Option<PathBuf>,
}

impl StoreArgs {
    /// The store of the ControlPlane or EtcdCluster `name`; `None` if the arguments name none. `namespace` counts instead of
    /// that in the manifest.
    pub fn open(
        &self,
        name: &str,
        namespace: Option<&str>,
    ) -> Result<Option<Store>, Box<dyn Error>> {
        if let Some(directory) = &self.directory {
            return Ok(Some(Store::directory(directory.clone(), None, name)?));
        } else if self.files.is_empty() {
            return Ok(None);
        }
        let objects = manifest::as_written(&self.files)?;
        let planes = objects.control_planes.iter();
        let planes = planes.map(|one| (one.name_any(), one.namespace(), &one.spec.backup));
        let clusters = objects.etcd_clusters.iter();
        let clusters = clusters.map(|one| (one.name_any(), one.namespace(), &one.spec.backup));
        let found = planes.chain(clusters).find(|(found, ..)| found == name);
        let (_, written, spec) = found
            .ok_or_else(|| format!("the manifest has no ControlPlane or EtcdCluster {name:?}"))?;
        let namespace = namespace.or(written.as_deref()).unwrap_or("default");
        let bucket = bucket(spec.as_ref(), namespace, name)?;
        let secret = bucket
            .secret_name
            .as_ref()
            .and_then(|name| objects.secrets.get(name));
        Ok(Some(Store::bucket(
            &bucket,
            &credentials(secret)?,
            namespace,
            name,
        )?))
    }
}

/// The bucket of a cluster. A command cannot reach the operator's volume.
pub(super) fn bucket(
    spec: Option<&crd::Backup>,
    namespace: &str,
    name: &str,
) -> Result<Bucket, Box<dyn Error>> {
    let spec = spec.ok_or_else(|| unset(namespace, name))?;
    let policy = resolve(spec).map_err(crate::backup::Error::from)?;
    Ok(policy.bucket.ok_or_else(|| {
        format!(
            "the backups are on the operator's volume; run this where that is mounted, with --directory MOUNT/{namespace}/{name}"
        )
    })?)
}

pub(super) fn unset(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name} has no spec.backup; docs/backups.md says how to set it")
}

pub(super) fn credentials(secret: Option<&Secret>) -> Result<Credentials, Box<dyn Error>> {
    let found = secret
        .map(Credentials::of_secret)
        .or_else(Credentials::of_environment);
    Ok(found.ok_or(
        "there is no key for the bucket; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    )??)
}

/// Reads a file of `age-keygen`; `-` is standard input.
pub(in crate::cli) fn identities(path: &Path) -> Result<Identities, Box<dyn Error>> {
    Ok(Identities::parse(&identity_text(path)?)?)
}

/// The text of such a file, if it has an identity.
pub(in crate::cli) fn identity_text(path: &Path) -> Result<Zeroizing<String>, Box<dyn Error>> {
    // Somebody may give the identity in place of its file.
    let name = Some(input::name(path)).filter(|name| !name.contains("AGE-SECRET-KEY-"));
    let name = name.ok_or("give the name of a file with the identity, not the identity itself")?;
    let text = input::read(path, Bound::ManifestBytes);
    let text = Zeroizing::new(text.map_err(|error| format!("{name} cannot be read: {error}"))?);
    let text = Zeroizing::new(String::from_utf8_lossy(&text).into_owned());
    Identities::parse(&text).map_err(|error| format!("{name}: {error}"))?;
    Ok(text)
}
