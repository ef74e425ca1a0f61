//! A store on several machines, each of which has every file. It works while one of them answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, UploadPart,
};
use seedbed_core::machine::backups::{Listing, PIECE_BYTES};

use super::{Error, File, Manifest, Store};

/// A change of a file.
#[derive(Clone)]
pub enum Write {
    /// Bytes at an offset.
    Piece(u64, Bytes),
    /// It is complete at this size.
    End(u64),
    Delete,
}

/// The backups on one machine. Paths are `<backup>/<file>`, and errors are for people.
#[async_trait]
pub trait Replica: Send + Sync {
    fn machine(&self) -> &str;
    async fn list(&self) -> Result<Listing, String>;
    fn read(self: Arc<Self>, path: String) -> BoxStream<'static, Result<Bytes, String>>;
    async fn write(&self, path: &str, write: Write) -> Result<(), String>;
}

/// Clones share what they know of failures.
#[derive(Clone)]
pub(super) struct Machines {
    replicas: Arc<[Arc<dyn Replica>]>,
    /// Why machines have failed. They are left out from then on, so that none gets the manifest of a backup with a hole.
    failures: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Machines {
    pub(super) fn new(replicas: Vec<Arc<dyn Replica>>) -> Self {
        Self {
            replicas: replicas.into(),
            failures: Arc::default(),
        }
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Which machines have failed, and why.
    fn said(&self) -> Option<String> {
        let failures = self.failures();
        let lines: Vec<String> = failures
            .iter()
            .map(|(machine, why)| format!("{machine}: {why}"))
            .collect();
        (!lines.is_empty()).then(|| lines.join("; "))
    }

    /// Asks all machines that have not failed. Returns the answers, of which there is at least one.
    async fn on_all<T, F: Future<Output = Result<T, String>>>(
        &self,
        ask: impl Fn(Arc<dyn Replica>) -> F,
    ) -> object_store::Result<Vec<(Arc<dyn Replica>, T)>> {
        let mut working = self.replicas.to_vec();
        working.retain(|one| !self.failures().contains_key(one.machine()));
        let answers = join_all(working.iter().cloned().map(ask)).await;
        let mut all = Vec::new();
        for (replica, answer) in working.into_iter().zip(answers) {
            match answer {
                Ok(answer) => all.push((replica, answer)),
                Err(why) => drop(self.failures().insert(replica.machine().to_owned(), why)),
            }
        }
        match all.is_empty() {
            true => Err(failed(
                self.said()
                    .unwrap_or_else(|| "no machine answers".to_owned()),
            )),
            false => Ok(all),
        }
    }

    async fn listings(&self) -> object_store::Result<Vec<(Arc<dyn Replica>, Listing)>> {
        self.on_all(|one| async move { one.list().await }).await
    }

    async fn write(&self, path: &str, write: Write) -> object_store::Result<()> {
        let write = &write;
        let written = self.on_all(|one| async move { one.write(path, write.clone()).await });
        written.await.map(drop)
    }

    /// Writes `bytes` at an offset, in pieces.
    async fn write_at(
        &self,
        path: &str,
        mut offset: u64,
        mut bytes: Bytes,
    ) -> object_store::Result<()> {
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES));
            let next = offset + piece.len() as u64;
            self.write(path, Write::Piece(offset, piece)).await?;
            offset = next;
        }
        Ok(())
    }

    /// Copies a backup from `store` to the machines that lack it. Returns which ones still do, and why.
    pub(super) async fn spread(
        &self,
        store: &Store,
        manifest: &Manifest,
    ) -> Result<Option<String>, Error> {
        let failed = |error| store.failed(&error);
        let path = |file| store.path(manifest.name, file).to_string();
        let mut listings = self.listings().await.map_err(failed)?;
        listings.retain(|(_, files)| !files.contains_key(&path(File::Manifest)));
        if !listings.is_empty() {
            let lacking = listings.into_iter().map(|(replica, _)| replica);
            self.only(lacking).copy(store, manifest).await?;
        }
        Ok(self.said())
    }

    /// Copies to `machine` the backups of `store` that it lacks: the safeguards, and then the newest first. After each, it ends
    /// unless it `may_go_on`. Returns whether the machine has all that it has room for.
    pub(super) async fn catch_up(
        &self,
        store: &Store,
        machine: &str,
        may_go_on: impl Fn() -> bool,
    ) -> Result<bool, Error> {
        let found = self.replicas.iter().filter(|one| one.machine() == machine);
        let target = self.only(found.cloned());
        let held = || async {
            let listings = target.listings().await;
            let files = listings.map_err(|error| store.failed(&error))?.remove(0).1;
            Ok::<BTreeSet<String>, Error>(files.into_keys().collect())
        };
        let (mut has, mut folders) = (held().await?, store.folders().await?);
        folders.retain(|one| one.is_whole() && store.is_own(one.name));
        let mut lacking = folders.clone();
        lacking.retain(|one| !has.contains(store.path(one.name, File::Manifest).as_ref()));
        if !lacking.is_empty() {
            let safeguards = store.safeguards(&folders).await?;
            lacking.sort_by_key(|one| !safeguards.contains(&one.name));
        }
        for folder in lacking {
            let copied = async { target.copy(store, &store.manifest(&folder).await?).await };
            match copied.await {
                Err(Error::Damaged(..)) => continue,
                copied => copied?,
            }
            let before = std::mem::replace(&mut has, held().await?);
            // Its agent has made room, so each further one would take the place of a newer one.
            if !before.is_subset(&has) {
                break;
            } else if !may_go_on() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn only(&self, replicas: impl Iterator<Item = Arc<dyn Replica>>) -> Self {
        Self {
            replicas: replicas.collect(),
            failures: Arc::clone(&self.failures),
        }
    }

    /// Writes a backup of `store` to these machines. Their failures are only noted.
    async fn copy(&self, store: &Store, manifest: &Manifest) -> Result<(), Error> {
        for file in [File::Capsule, File::Snapshot, File::Manifest] {
            let path = store.path(manifest.name, file).to_string();
            let (mut content, mut offset) = (store.sealed(manifest, file), 0);
            while let Some(part) = content.try_next().await? {
                let next = offset + part.len() as u64;
                if self.write_at(&path, offset, part).await.is_err() {
                    return Ok(());
                }
                offset = next;
            }
            let _ = self.write(&path, Write::End(offset)).await;
        }
        Ok(())
    }

    /// One for each machine.
    pub(super) fn each(&self) -> impl Iterator<Item = Self> {
        self.replicas
            .iter()
            .map(|one| Self::new(vec![Arc::clone(one)]))
    }
}

fn failed(why: String) -> object_store::Error {
    object_store::Error::Generic {
        store: "machines",
        source: why.into(),
    }
}

fn described(path: &str, size: u64) -> ObjectMeta {
    ObjectMeta {
        location: path.into(),
        last_modified: std::time::UNIX_EPOCH.into(),
        size,
        e_tag: None,
        version: None,
    }
}

impl fmt::Display for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.replicas.iter().map(|one| one.machine()).collect();
        write!(f, "the store on {}", names.join(", "))
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[async_trait]
impl ObjectStore for Machines {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        _: PutOptions,
    ) -> object_store::Result<PutResult> {
        let mut upload = self
            .put_multipart_opts(location, PutMultipartOptions::default())
            .await?;
        upload.put_part(payload).await?;
        upload.complete().await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        _: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        Ok(Box::new(Upload {
            machines: self.clone(),
            path: location.to_string(),
            size: 0,
        }))
    }

    async fn get_opts(&self, location: &Path, _: GetOptions) -> object_store::Result<GetResult> {
        let (path, mut listings) = (location.to_string(), self.listings().await?.into_iter());
        let found = listings.find_map(|(replica, files)| Some((replica, *files.get(&path)?)));
        let (replica, size) = found.ok_or_else(|| object_store::Error::NotFound {
            path: path.clone(),
            source: format!("no machine has {path}").into(),
        })?;
        Ok(GetResult {
            meta: described(&path, size),
            payload: GetResultPayload::Stream(replica.read(path).map_err(failed).boxed()),
            range: 0..size,
            attributes: object_store::Attributes::default(),
            extensions: http::Extensions::default(),
        })
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        let machines = self.clone();
        let delete = move |path: Path| {
            let machines = machines.clone();
            async move {
                machines
                    .write(path.as_ref(), Write::Delete)
                    .await
                    .map(|()| path)
            }
        };
        locations.and_then(delete).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        let machines = self.clone();
        let all = async move {
            // As in `get_opts`, the first machine counts.
            let listings = machines.listings().await?.into_iter().rev();
            let files: Listing = listings.flat_map(|(_, files)| files).collect();
            Ok::<_, object_store::Error>(
                stream::iter(files).map(|(path, size)| Ok(described(&path, size))),
            )
        };
        stream::once(all).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> object_store::Result<ListResult> {
        Err(failed("machines list no folders".to_owned()))
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> object_store::Result<()> {
        Err(failed("machines copy no files".to_owned()))
    }
}

#[derive(Debug)]
struct Upload {
    machines: Machines,
    path: String,
    size: u64,
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let (machines, path, offset) = (self.machines.clone(), self.path.clone(), self.size);
        self.size += data.content_length() as u64;
        async move { machines.write_at(&path, offset, data.into()).await }.boxed()
    }

    async fn complete(&mut self) -> object_store::Result<PutResult> {
        self.machines
            .write(&self.path, Write::End(self.size))
            .await?;
        Ok(PutResult {
            e_tag: None,
            version: None,
            extensions: http::Extensions::default(),
        })
    }

    async fn abort(&mut self) -> object_store::Result<()> {
        self.machines.write(&self.path, Write::Delete).await
    }
}
