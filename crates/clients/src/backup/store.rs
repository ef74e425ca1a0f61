//! The directory with the backups of one cluster, in a bucket, on a disk or on its machines.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::show;
use seedbed_core::resolve::backup::Bucket;

use super::error::Damage;
use super::machines::{Machines, Replica};
use super::{Cause, Credentials, Error, File, Manifest, Name, Owner, s3};

/// Stands for the newest backup.
pub const LATEST: &str = "latest";

/// Where the backups of one cluster are. Clones share the connections.
#[derive(Clone)]
pub struct Store {
    pub(super) objects: Arc<dyn ObjectStore>,
    directory: Path,
    place: Arc<Place>,
    /// What is known of the cluster. A backup that says otherwise is foreign.
    namespace: Option<String>,
    cluster: String,
    pub(super) owner: Option<Owner>,
}

enum Place {
    Bucket(Bucket),
    Disk(PathBuf),
    Machines(Machines),
}

/// What a list shows of a backup, or of the remains of one.
#[derive(Clone, Debug)]
pub struct Folder {
    pub name: Name,
    pub(super) sizes: BTreeMap<File, u64>,
}

impl Folder {
    pub fn has_manifest(&self) -> bool {
        self.sizes.contains_key(&File::Manifest)
    }

    pub fn is_whole(&self) -> bool {
        self.sizes.len() == File::ALL.len()
    }
}

/// Fails if `work` takes longer than `bound` allows.
pub async fn within<T>(
    bound: Bound,
    what: &'static str,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let seconds = bound.time().as_secs();
    let done = tokio::time::timeout(bound.time(), work).await;
    done.unwrap_or(Err(Error::Slow { what, seconds }))
}

impl Store {
    /// The directory of a cluster in a bucket. Does not connect yet.
    pub fn bucket(
        bucket: &Bucket,
        credentials: &Credentials,
        namespace: &str,
        cluster: &str,
    ) -> Result<Self, Error> {
        Ok(Self {
            objects: Arc::new(s3::client(bucket, credentials)?),
            directory: Path::from(bucket.prefix.as_str())
                .join(namespace)
                .join(cluster),
            place: Arc::new(Place::Bucket(bucket.clone())),
            namespace: Some(namespace.to_owned()),
            cluster: cluster.to_owned(),
            owner: None,
        })
    }

    /// A directory that exists, with the folders of backups in it.
    pub fn directory(path: PathBuf, namespace: Option<&str>, cluster: &str) -> Result<Self, Error> {
        let disk = LocalFileSystem::new_with_prefix(&path).map_err(|error| {
            Error::Store(format!(
                "cannot open {}: {}",
                path.display(),
                s3::innermost(&error)
            ))
        })?;
        Ok(Self {
            objects: Arc::new(disk.with_fsync(true)),
            directory: Path::default(),
            place: Arc::new(Place::Disk(path)),
            namespace: namespace.map(str::to_owned),
            cluster: cluster.to_owned(),
            owner: None,
        })
    }

    /// The backups on these machines.
    pub fn machines(replicas: Vec<Arc<dyn Replica>>, cluster: &str) -> Self {
        let machines = Machines::new(replicas);
        Self {
            objects: Arc::new(machines.clone()),
            directory: Path::default(),
            place: Arc::new(Place::Machines(machines)),
            // They follow a cluster that moves to another namespace.
            namespace: None,
            cluster: cluster.to_owned(),
            owner: None,
        }
    }

    /// The stores that each have a copy of their own: one for each machine, or else just this one.
    pub fn copies(&self) -> Vec<Self> {
        let Place::Machines(machines) = &*self.place else {
            return vec![self.clone()];
        };
        let alone = |one: Machines| Self {
            objects: Arc::new(one.clone()),
            place: Arc::new(Place::Machines(one)),
            ..self.clone()
        };
        machines.each().map(alone).collect()
    }

    /// Copies a backup to the machines that lack it. Returns which ones still do, and why.
    pub async fn spread(&self, manifest: &Manifest) -> Result<Option<String>, Error> {
        match &*self.place {
            Place::Machines(machines) => machines.spread(self, manifest).await,
            _ => Ok(None),
        }
    }

    /// Copies earlier backups to a machine while it `may_go_on`. Returns whether the machine has all that it has room for.
    pub async fn catch_up(
        &self,
        machine: &str,
        may_go_on: impl Fn() -> bool,
    ) -> Result<bool, Error> {
        match &*self.place {
            Place::Machines(machines) => machines.catch_up(self, machine, may_go_on).await,
            _ => Ok(true),
        }
    }

    /// The same store, in which backups of earlier or later clusters with this name are foreign.
    pub fn of(self, owner: Option<Owner>) -> Self {
        Self { owner, ..self }
    }

    /// Where it is, for people.
    pub fn location(&self) -> String {
        match &*self.place {
            Place::Bucket(bucket) => format!("s3://{}/{}", bucket.name, self.directory),
            Place::Disk(path) => path.display().to_string(),
            Place::Machines(machines) => machines.to_string(),
        }
    }

    pub(super) fn path(&self, name: Name, file: File) -> Path {
        self.directory
            .clone()
            .join(name.to_string())
            .join(file.name())
    }

    pub(super) fn failed(&self, error: &object_store::Error) -> Error {
        Error::Store(match &*self.place {
            Place::Bucket(bucket) => s3::explained(error, bucket),
            Place::Disk(path) => format!("{}: {}", path.display(), s3::innermost(error)),
            Place::Machines(_) => s3::innermost(error),
        })
    }

    /// Whether a backup is of this cluster, as far as its name tells.
    pub fn is_own(&self, name: Name) -> bool {
        self.owner.is_none_or(|owner| owner == name.owner)
    }

    /// Every folder with the name of a backup, newest first.
    pub async fn folders(&self) -> Result<Vec<Folder>, Error> {
        let mut folders = BTreeMap::<Name, BTreeMap<File, u64>>::new();
        let mut files = self.objects.list(Some(&self.directory)).enumerate();
        let read = async {
            while let Some((index, found)) = files.next().await {
                let found = found.map_err(|error| self.failed(&error))?;
                let (limit, location) = (Bound::StoredFiles.limit(), self.location());
                if index >= limit {
                    return Err(Error::Store(format!(
                        "{location} has more than {limit} files; move away those that are no backups of this cluster"
                    )));
                }
                let name = found.location.parts().rev().nth(1);
                let Some(name) = name.and_then(|name| name.as_ref().parse().ok()) else {
                    continue;
                };
                let mut known = File::ALL.into_iter();
                if let Some(file) = known.find(|file| self.path(name, *file) == found.location) {
                    folders.entry(name).or_default().insert(file, found.size);
                }
            }
            Ok(())
        };
        within(Bound::StoreMilliseconds, "listing the backups", read).await?;
        let folders = folders.into_iter().rev();
        Ok(folders
            .map(|(name, sizes)| Folder { name, sizes })
            .collect())
    }

    /// The manifest of a backup that is of this cluster, and has all its files in their sizes.
    pub async fn manifest(&self, folder: &Folder) -> Result<Manifest, Error> {
        let name = folder.name;
        let size = folder.sizes.get(&File::Manifest);
        if size.is_some_and(|size| *size > Bound::BackupManifestBytes.limit() as u64) {
            return Err(Error::Damaged(name, Damage::Unreadable));
        }
        let read = async {
            let found = self.objects.get(&self.path(name, File::Manifest)).await?;
            // Not `bytes`, which reserves as much memory as the server announces.
            found.into_stream().map_ok(Vec::from).try_concat().await
        };
        let read = async {
            match read.await {
                // Retention has deleted it since the list.
                Err(error) if s3::is_absent(&error) => {
                    Err(Error::Damaged(name, Damage::Missing(File::Manifest)))
                }
                read => read.map_err(|error| self.failed(&error)),
            }
        };
        let json = within(Bound::StoreMilliseconds, "reading a manifest", read).await?;
        let manifest = Manifest::parse(&json).ok_or(Damage::Unreadable);
        let checked =
            manifest.and_then(|manifest| self.check(&manifest, folder).map(|()| manifest));
        checked.map_err(|damage| Error::Damaged(name, damage))
    }

    fn check(&self, manifest: &Manifest, folder: &Folder) -> Result<(), Damage> {
        let of = &manifest.origin;
        if of.cluster != self.cluster || self.namespace.iter().any(|own| *own != of.namespace) {
            return Err(Damage::OfAnother(format!(
                "{}/{}",
                of.namespace, of.cluster
            )));
        } else if !self.is_own(manifest.name) {
            return Err(Damage::OfNamesake);
        } else if manifest.name != folder.name {
            return Err(Damage::Renamed(manifest.name));
        }
        for (file, digest) in [
            (File::Snapshot, &manifest.snapshot),
            (File::Capsule, &manifest.capsule),
        ] {
            let found = *folder.sizes.get(&file).ok_or(Damage::Missing(file))?;
            has_size(file, found, digest.bytes)?;
        }
        Ok(())
    }

    /// Every backup, newest first: its manifest, or why it cannot be trusted.
    pub async fn entries(&self) -> Result<Vec<(Name, Result<Manifest, Damage>)>, Error> {
        let mut folders = self.folders().await?;
        folders.retain(Folder::has_manifest);
        self.described(folders).await
    }

    /// The same for some of the folders.
    pub async fn described(
        &self,
        folders: Vec<Folder>,
    ) -> Result<Vec<(Name, Result<Manifest, Damage>)>, Error> {
        let read = stream::iter(folders).map(|folder| async move {
            match self.manifest(&folder).await {
                Err(Error::Damaged(name, damage)) => Ok((name, Err(damage))),
                read => Ok((folder.name, Ok(read?))),
            }
        });
        read.buffered(8).try_collect().await
    }

    /// The backup of this name, or the [`LATEST`] that was not taken for a restore. If that one is damaged, it is an error:
    /// nobody gets older data without having asked for it.
    pub async fn find(&self, wanted: &str) -> Result<Manifest, Error> {
        let mut folders = self.folders().await?;
        folders.retain(Folder::has_manifest);
        if wanted != LATEST {
            let found = folders
                .iter()
                .find(|folder| wanted.parse() == Ok(folder.name));
            let found = found.ok_or_else(|| Error::NoSuchBackup {
                name: show(wanted),
                location: self.location(),
            })?;
            return self.manifest(found).await;
        }
        for folder in folders.iter().filter(|folder| self.is_own(folder.name)) {
            let manifest = self.manifest(folder).await?;
            if manifest.origin.cause != Cause::Restore {
                return Ok(manifest);
            }
        }
        Err(Error::Empty(self.location()))
    }

    /// The newest backup from before an upgrade, and the newest from before a restore. `folders` are newest first.
    pub async fn safeguards(&self, folders: &[Folder]) -> Result<Vec<Name>, Error> {
        let whole = folders.iter().filter(|one| one.is_whole()).cloned();
        let entries = self.described(whole.collect()).await?;
        let manifests = || entries.iter().filter_map(|(_, entry)| entry.as_ref().ok());
        let newest = |cause| manifests().find(|one| one.origin.cause == cause);
        let found = [Cause::Upgrade, Cause::Restore]
            .into_iter()
            .filter_map(newest);
        Ok(found.map(|one| one.name).collect())
    }

    /// Deletes a backup, or what there is of it.
    pub async fn delete(&self, name: Name) -> Result<(), Error> {
        for file in File::ALL {
            match self.objects.delete(&self.path(name, file)).await {
                Err(error) if !s3::is_absent(&error) => return Err(self.failed(&error)),
                _ => {}
            }
        }
        if let Place::Disk(path) = &*self.place {
            // With the file that a killed operator was writing, which no list shows.
            let _ = tokio::fs::remove_dir_all(path.join(name.to_string())).await;
        }
        Ok(())
    }
}

pub(super) fn has_size(file: File, found: u64, expected: u64) -> Result<(), Damage> {
    match found {
        _ if found < expected => Err(Damage::Truncated {
            file,
            found,
            expected,
        }),
        _ if found > expected => Err(Damage::Altered(file)),
        _ => Ok(()),
    }
}
