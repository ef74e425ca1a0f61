//! Streams a snapshot into a store and out of it. Memory does not grow with its size, and nothing touches a disk on the way.
//!
//! zstd and age block, so each direction has a thread for them between two short queues. When a queue is dropped, it ends.

use std::io::{self, Read, Write};
use std::mem;

use bytes::{Buf, Bytes};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::{MultipartUpload, ObjectStoreExt};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::hex;
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::{JoinSet, spawn_blocking};
use tokio_util::task::AbortOnDropHandle;
use zeroize::Zeroizing;

use super::error::Damage;
use super::manifest::Digest;
use super::seal::sealing;
use super::store::{has_size, within};
use super::{Error, File, Identities, Manifest, Name, Origin, Store, seal, unseal};
use crate::etcd::{EtcdError, Verifier};
use crate::runtime::lease::Fence;

/// The smallest part that S3 takes. Its 10,000 parts hold more than [`Bound::BackupBytes`].
const PART_BYTES: usize = 5 << 20;
/// Parts that are uploaded at the same time. Two more are in memory.
const UPLOADS: usize = 2;
/// What is handed from one thread to another at a time.
const PIECE_BYTES: usize = 256 << 10;
/// The SHA-256 that etcd appends to its database.
const TRAILER_BYTES: u64 = 32;

/// Bytes that count only if the stream ends without an error.
pub type Content = BoxStream<'static, Result<Bytes, Error>>;

impl Store {
    /// Writes a backup. `snapshot` is polled only once the store has taken the capsule. `may_write` is asked before the backup
    /// comes into being.
    pub async fn write(
        &self,
        (name, origin): (Name, Origin),
        capsule: &[u8],
        snapshot: BoxStream<'_, Result<Bytes, EtcdError>>,
        may_write: &Fence,
    ) -> Result<Manifest, Error> {
        let capsule = seal(capsule, &origin.recipients)?;
        let mut manifest = Manifest::begun(name, origin, Digest::of(&capsule));
        self.put(name, File::Capsule, capsule).await?;
        let write = async {
            (manifest.database, manifest.snapshot) = self.upload(&manifest, snapshot).await?;
            let json = manifest.to_json();
            if Manifest::parse(&json).is_none() {
                let fault = "the backup could not be read again, as it is beyond the limits in docs/bounds.md";
                return Err(Error::Cluster(fault.to_owned()));
            } else if !may_write() {
                return Err(EtcdError::NotLeading.into());
            }
            self.put(name, File::Manifest, json).await
        };
        let written = write.await;
        if written.is_err() {
            // If this fails too, retention removes the rest.
            let _ = within(Bound::StoreMilliseconds, "deleting", self.delete(name)).await;
        }
        written.map(|()| manifest)
    }

    async fn put(&self, name: Name, file: File, content: Vec<u8>) -> Result<(), Error> {
        let put = async {
            let put = self
                .objects
                .put(&self.path(name, file), content.into())
                .await;
            put.map(drop).map_err(|error| self.failed(&error))
        };
        within(Bound::StoreMilliseconds, "writing a file", put).await
    }

    /// Returns the digests of the database and of the file.
    async fn upload(
        &self,
        manifest: &Manifest,
        mut snapshot: BoxStream<'_, Result<Bytes, EtcdError>>,
    ) -> Result<(Digest, Digest), Error> {
        let failed = |error| self.failed(&error);
        let path = self.path(manifest.name, File::Snapshot);
        let mut upload = Upload(Some(
            self.objects.put_multipart(&path).await.map_err(failed)?,
        ));
        let ((plain, pieces), (sealed, mut parts)) = (mpsc::channel(4), mpsc::channel(1));
        let begun = manifest.clone();
        let packing = spawn_blocking(move || pack(pieces, sealed, &begun));
        let read = async move {
            let mut piece = Vec::new();
            while let Some(blob) = snapshot.try_next().await? {
                piece.extend_from_slice(&blob);
                if piece.len() >= PIECE_BYTES && plain.send(mem::take(&mut piece)).await.is_err() {
                    break;
                }
            }
            // If nobody receives it, `packing` says why.
            let _ = plain.send(piece).await;
            Ok::<_, Error>(())
        };
        let send = async {
            let mut sending = JoinSet::new();
            while let Some((part, upload)) = parts.recv().await.zip(upload.0.as_mut()) {
                sending.spawn(upload.put_part(part.into()));
                if sending.len() >= UPLOADS
                    && let Some(sent) = sending.join_next().await
                {
                    sent.map_err(io::Error::other)?.map_err(failed)?;
                }
            }
            while let Some(sent) = sending.join_next().await {
                sent.map_err(io::Error::other)?.map_err(failed)?;
            }
            Ok(())
        };
        futures::try_join!(read, send)?;
        let digests = packing.await.map_err(io::Error::other)??;
        if let Some(upload) = &mut upload.0 {
            upload.complete().await.map_err(failed)?;
        }
        upload.0 = None;
        Ok(digests)
    }

    /// A file as it is stored, checked against the manifest.
    pub fn sealed(&self, manifest: &Manifest, file: File) -> Content {
        let (store, name) = (self.clone(), manifest.name);
        let expected = match file {
            File::Capsule => manifest.capsule.clone(),
            File::Snapshot => manifest.snapshot.clone(),
            File::Manifest => return stream::iter([Ok(manifest.to_json().into())]).boxed(),
        };
        produced(move |out| async move {
            let damaged = |damage| Error::Damaged(name, damage);
            let found = store.objects.get(&store.path(name, file)).await;
            let mut parts = found.map_err(|error| store.failed(&error))?.into_stream();
            let mut seen = Hashed::default();
            while let Some(part) = parts
                .try_next()
                .await
                .map_err(|error| store.failed(&error))?
            {
                seen.update(&part);
                if seen.bytes > expected.bytes || out.send(part).await.is_err() {
                    break;
                }
            }
            has_size(file, seen.bytes, expected.bytes).map_err(damaged)?;
            match seen.finish() == expected {
                true => Ok(()),
                false => Err(damaged(Damage::Altered(file))),
            }
        })
    }

    /// The snapshot as etcd has sent it, and as `etcdutl` reads it.
    pub fn snapshot(&self, manifest: &Manifest, identities: &Identities) -> Content {
        let mut sealed = self.sealed(manifest, File::Snapshot);
        let (manifest, identities) = (manifest.clone(), identities.clone());
        produced(move |out| async move {
            let (parts, queue) = mpsc::channel(4);
            let queue = Queue(queue, Bytes::new());
            let unpacking = spawn_blocking(move || unpack(queue, &out, &manifest, &identities));
            while let Some(part) = sealed.try_next().await? {
                if parts.send(part).await.is_err() {
                    break;
                }
            }
            drop(parts);
            unpacking.await.map_err(io::Error::other)?
        })
    }

    /// The keys, specs and ledger.
    pub async fn capsule(
        &self,
        manifest: &Manifest,
        identities: &Identities,
    ) -> Result<Zeroizing<Vec<u8>>, Error> {
        let sealed = self.sealed(manifest, File::Capsule).map_ok(Vec::from);
        let opened = unseal(&sealed.try_concat().await?, identities);
        opened.map_err(|error| of_file(error, manifest.name, File::Capsule))
    }
}

/// What a task sends, followed by its error. The task begins with the first poll, and ends when the stream is dropped.
fn produced<F>(task: impl FnOnce(Sender<Bytes>) -> F + Send + 'static) -> Content
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let begin = async move {
        let (out, mut queue) = mpsc::channel(4);
        let task = within(Bound::BackupMilliseconds, "the download", task(out));
        let task = AbortOnDropHandle::new(tokio::spawn(task));
        let end = stream::once(async { task.await.map_err(io::Error::other)? });
        let failure =
            end.filter_map(|end: Result<(), Error>| std::future::ready(end.err().map(Err)));
        stream::poll_fn(move |context| queue.poll_recv(context))
            .map(Ok)
            .chain(failure)
    };
    stream::once(begin).flatten().boxed()
}

/// An upload that is aborted unless it was completed: its parts would cost money, and no list shows them.
struct Upload(Option<Box<dyn MultipartUpload>>);

impl Drop for Upload {
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(executor)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            let limit = Bound::StoreMilliseconds.time();
            executor.spawn(async move { tokio::time::timeout(limit, upload.abort()).await });
        }
    }
}

#[derive(Default)]
struct Hashed {
    hash: Sha256,
    bytes: u64,
}

impl Hashed {
    fn update(&mut self, bytes: &[u8]) {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
    }

    fn finish(self) -> Digest {
        Digest {
            bytes: self.bytes,
            sha256: hex(&self.hash.finalize()),
        }
    }
}

/// Cuts a file into parts of equal size, as some stores demand.
struct Parts {
    out: Sender<Vec<u8>>,
    part: Vec<u8>,
    written: Hashed,
}

impl Parts {
    fn send(&mut self) -> io::Result<()> {
        self.written.update(&self.part);
        let sent = self.out.blocking_send(mem::take(&mut self.part));
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for Parts {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == PART_BYTES {
            self.send()?;
        }
        let room = PART_BYTES - self.part.len();
        self.part.reserve_exact(room);
        self.part.write(&bytes[..bytes.len().min(room)])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn pack(
    mut pieces: Receiver<Vec<u8>>,
    out: Sender<Vec<u8>>,
    manifest: &Manifest,
) -> Result<(Digest, Digest), Error> {
    let parts = Parts {
        out,
        part: Vec::new(),
        written: Hashed::default(),
    };
    let mut sealed = sealing(parts, &manifest.origin.recipients)?;
    sealed.write_all(&manifest.label())?;
    let mut compressed = zstd::Encoder::new(sealed, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    let (mut verifier, mut left) = (Verifier::default(), Bound::BackupBytes.limit());
    while let Some(piece) = pieces.blocking_recv() {
        let too_large = || io::Error::from(io::ErrorKind::FileTooLarge);
        left = left.checked_sub(piece.len()).ok_or_else(too_large)?;
        verifier.update(&piece);
        compressed.write_all(&piece)?;
    }
    let database = database(verifier)?;
    let mut parts = compressed.finish()?.finish()?;
    parts.send()?;
    Ok((database, parts.written.finish()))
}

fn database(verifier: Verifier) -> Result<Digest, Error> {
    let verified = verifier.finish()?;
    Ok(Digest {
        bytes: verified.size_bytes,
        sha256: verified.sha256,
    })
}

/// Reads from a queue. The second field is the rest of its last item.
struct Queue(Receiver<Bytes>, Bytes);

impl Read for Queue {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty()
            && let Some(next) = self.0.blocking_recv()
        {
            self.1 = next;
        }
        (&mut self.1).reader().read(buffer)
    }
}

fn unpack(
    sealed: Queue,
    out: &Sender<Bytes>,
    manifest: &Manifest,
    identities: &Identities,
) -> Result<(), Error> {
    let altered = || Error::Damaged(manifest.name, Damage::Altered(File::Snapshot));
    let opened = identities.open(sealed);
    let mut compressed = opened.map_err(|error| of_file(error, manifest.name, File::Snapshot))?;
    let label = manifest.label();
    let mut found = vec![0; label.len()];
    compressed.read_exact(&mut found).map_err(|_| altered())?;
    if found != label {
        return Err(Error::Damaged(manifest.name, Damage::Relabelled));
    }
    let mut plain = zstd::Decoder::new(compressed)?;
    // 8 MiB. A file could ask for 128.
    plain.window_log_max(23)?;
    // One byte more than there should be fails the check below.
    let mut plain = plain.take(manifest.database.bytes + TRAILER_BYTES + 1);
    let mut verifier = Verifier::default();
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let read = plain
            .by_ref()
            .take(PIECE_BYTES as u64)
            .read_to_end(&mut piece);
        read.map_err(|_| altered())?;
        verifier.update(&piece);
        if piece.is_empty() || out.blocking_send(piece.into()).is_err() {
            break;
        }
    }
    match database(verifier) {
        Ok(found) if found == manifest.database => Ok(()),
        _ => Err(altered()),
    }
}

fn of_file(error: Error, name: Name, file: File) -> Error {
    match error {
        Error::NotSealed => Error::Damaged(name, Damage::Altered(file)),
        Error::WrongIdentity => Error::OtherRecipients(name),
        other => other,
    }
}
