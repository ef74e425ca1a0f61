//! The backup that a rescue goes back to, or that lost keys are taken from.

use std::path::{Path, PathBuf};

use futures::TryStreamExt;
use seedbed_clients::backup::{self, File, LATEST, Store};
use seedbed_clients::capsule::Capsule;

use crate::ops::Result;
use crate::ops::keys::Keys;
use crate::ops::site::Site;

pub(crate) struct Source {
    pub store: Store,
    pub manifest: backup::Manifest,
    pub capsule: Capsule,
    /// `None`: it is in the cluster's store.
    pub directory: Option<PathBuf>,
}

impl Source {
    /// `wanted` is the name of a backup, its folder, or a directory whose newest one counts. It has to be of the cluster that has
    /// these `keys`.
    pub(crate) async fn find(site: &Site, keys: Option<&Keys>, wanted: &str) -> Result<Self> {
        let path = std::path::absolute(wanted)?;
        let (directory, name) = match path.parent().zip(path.file_name()) {
            Some((parent, name)) if path.join(File::Manifest.name()).exists() => {
                (Some(parent), name.to_string_lossy())
            }
            _ if path.is_dir() => (Some(&*path), LATEST.into()),
            _ => (None, wanted.into()),
        };
        Self::open(site, keys, directory, &name).await
    }

    pub(crate) async fn open(
        site: &Site,
        keys: Option<&Keys>,
        directory: Option<&Path>,
        name: &str,
    ) -> Result<Self> {
        let store = match directory {
            Some(directory) => Store::directory(directory.to_owned(), None, site.name())?,
            None => site.backups().await?,
        };
        let store = store.of(keys.and_then(Keys::owner));
        let manifest = store.find(name).await.map_err(|error| match error {
            backup::Error::Empty(_) => {
                format!("{error}; seedbed restore --backup also takes a directory from seedbed backup now --output")
            }
            other => other.to_string(),
        })?;
        let identities = site.identities()?;
        let mut failure = format!("no machine has backup {}", manifest.name);
        // The copy on one machine may be damaged.
        for store in store.copies() {
            let read = async {
                store
                    .snapshot(&manifest, identities)
                    .try_for_each(async |_| Ok(()))
                    .await?;
                store.capsule(&manifest, identities).await
            };
            match read.await {
                Ok(capsule) => {
                    return Ok(Self {
                        capsule: Capsule::from_bytes(&capsule)?,
                        directory: directory.map(Path::to_owned),
                        store,
                        manifest,
                    });
                }
                Err(error) => failure = error.to_string(),
            }
        }
        Err(failure.into())
    }

    /// Takes the keys that are newer in this backup, or in the newest one beside it. Returns whether there were any.
    pub(crate) async fn add_newer_keys(&self, site: &Site, keys: &mut Keys) -> bool {
        let newest = Self::open(site, Some(keys), self.directory.as_deref(), LATEST).await;
        let has_newest = newest.is_ok_and(|newest| keys.take_newer(&newest.keys(site)));
        keys.take_newer(&self.keys(site)) || has_newest
    }

    pub(crate) fn keys(&self, site: &Site) -> Keys {
        Keys::of_capsule(
            format!("backup {}", self.manifest.name),
            site.name(),
            self.capsule.clone(),
        )
    }
}
