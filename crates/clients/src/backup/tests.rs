//! The format, retention and the client of S3. `tests/seed/backups.rs` has the real servers.

use std::collections::BTreeSet;
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use object_store::ObjectStoreExt;
use proptest::prelude::*;
use seedbed_core::bounds::Bound;
use seedbed_core::resolve::backup::{Retention, resolve};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::manifest::Digest;
use super::*;
use crate::runtime::lease::Fence;

const OURS: Owner = Owner(1);

fn name(minutes: i64, owner: Owner) -> Name {
    let start: Timestamp = "2026-12-20T00:00:00Z".parse().unwrap();
    Name::new(start + SignedDuration::from_mins(minutes), owner)
}

fn origin(cause: Cause, recipient: &str) -> Origin {
    Origin {
        cause,
        namespace: "clusters".to_owned(),
        cluster: "prod".to_owned(),
        cluster_id: "1a".to_owned(),
        etcd_version: "3.7.0".to_owned(),
        revision: 7,
        recipients: vec![recipient.to_owned()],
    }
}

pub async fn answer_is_read(size: usize) -> bool {
    s3::bounded(vec![0; size].into()).bytes().await.is_ok()
}

pub async fn files_are_listed(count: usize) -> bool {
    let mut store = Store::directory("/".into(), None, "prod").unwrap();
    store.objects = Arc::new(object_store::memory::InMemory::new());
    for number in 0..count {
        store
            .objects
            .put(&number.to_string().into(), "".into())
            .await
            .unwrap();
    }
    store.folders().await.is_ok()
}

pub fn manifest_is_read(bound: Bound, size: usize) -> bool {
    let mut manifest = Manifest::begun(
        name(0, OURS),
        origin(Cause::Schedule, "age1"),
        Digest::default(),
    );
    if bound == Bound::BackupBytes {
        manifest.database.bytes = size as u64;
    }
    let mut json = manifest.to_json();
    if bound == Bound::BackupManifestBytes {
        json.resize(size, b' ');
    }
    Manifest::parse(&json).is_some()
}

/// Has the form of a snapshot, and does not compress.
fn snapshot(sectors: usize) -> Vec<u8> {
    let mut bytes = vec![0; sectors * 512];
    aws_lc_rs::rand::fill(&mut bytes).unwrap();
    bytes[16..20].copy_from_slice(&0xED0C_DAED_u32.to_le_bytes());
    let hash = Sha256::digest(&bytes);
    [&bytes[..], &hash[..]].concat()
}

struct Disk {
    folder: tempfile::TempDir,
    store: Store,
    recipient: String,
    identities: Identities,
}

impl Disk {
    fn new() -> Self {
        let (folder, key) = (tempfile::tempdir().unwrap(), age::pq::Identity::generate());
        let store = Store::directory(folder.path().into(), Some("clusters"), "prod").unwrap();
        let text = format!("# a comment\n{}\n", key.to_string().expose_secret());
        Self {
            folder,
            store: store.of(Some(OURS)),
            recipient: key.to_public().to_string(),
            identities: Identities::parse(&text).unwrap(),
        }
    }

    async fn write(
        &self,
        name: Name,
        cause: Cause,
        snapshot: &[u8],
        leads: bool,
    ) -> Result<Manifest, Error> {
        let blobs: Vec<Bytes> = snapshot
            .chunks(32 << 10)
            .map(Bytes::copy_from_slice)
            .collect();
        let (about, fence): (_, Fence) = (
            (name, origin(cause, &self.recipient)),
            Arc::new(move || leads),
        );
        self.store
            .write(about, b"keys", stream::iter(blobs).map(Ok).boxed(), &fence)
            .await
    }

    async fn read(&self, wanted: &str) -> Result<Vec<u8>, Error> {
        let manifest = self.store.find(wanted).await?;
        assert_eq!(
            *self.store.capsule(&manifest, &self.identities).await?,
            b"keys"
        );
        let plain = self.store.snapshot(&manifest, &self.identities);
        plain.map_ok(Vec::from).try_concat().await
    }

    fn path(&self, name: Name, file: File) -> std::path::PathBuf {
        self.folder.path().join(name.to_string()).join(file.name())
    }
}

#[tokio::test]
async fn the_latest_is_the_newest_of_this_cluster_that_no_restore_has_taken() {
    // Several parts.
    let (disk, large, small) = (Disk::new(), snapshot(21_000), snapshot(2));
    for (name, cause, content) in [
        (name(0, OURS), Cause::Request, &small),
        (name(1, OURS), Cause::Schedule, &large),
        (name(2, OURS), Cause::Restore, &small),
        (name(3, Owner(2)), Cause::Schedule, &small),
    ] {
        disk.write(name, cause, content, true).await.unwrap();
    }
    assert!(disk.read(LATEST).await.unwrap() == large);
    assert_eq!(disk.read(&name(2, OURS).to_string()).await.unwrap(), small);
    let foreign = disk.read(&name(3, Owner(2)).to_string()).await.unwrap_err();
    assert!(foreign.to_string().contains("is foreign"), "{foreign}");
    let stranger = Disk {
        identities: Disk::new().identities,
        ..disk
    };
    assert!(matches!(
        stranger.read(LATEST).await,
        Err(Error::OtherRecipients(_))
    ));
}

#[tokio::test]
async fn the_newest_backups_from_before_an_upgrade_and_a_restore_are_safeguards() {
    let disk = Disk::new();
    let causes = [
        Cause::Upgrade,
        Cause::Restore,
        Cause::Upgrade,
        Cause::Schedule,
    ];
    for (minutes, cause) in (0..).zip(causes) {
        disk.write(name(minutes, OURS), cause, &snapshot(2), true)
            .await
            .unwrap();
    }
    let folders = disk.store.folders().await.unwrap();
    assert_eq!(
        disk.store.safeguards(&folders).await.unwrap(),
        [name(2, OURS), name(1, OURS)]
    );
}

/// A machine that deletes its oldest other backup once it has more than `room`.
struct Holder {
    name: &'static str,
    room: usize,
    files: std::sync::Mutex<std::collections::BTreeMap<String, Vec<u8>>>,
}

#[async_trait::async_trait]
impl Replica for Holder {
    fn machine(&self) -> &str {
        self.name
    }

    async fn list(&self) -> Result<seedbed_core::machine::backups::Listing, String> {
        let files = self.files.lock().unwrap();
        Ok(files
            .iter()
            .map(|(path, bytes)| (path.clone(), bytes.len() as u64))
            .collect())
    }

    fn read(self: Arc<Self>, path: String) -> stream::BoxStream<'static, Result<Bytes, String>> {
        stream::iter([Ok(self.files.lock().unwrap()[&path].clone().into())]).boxed()
    }

    async fn write(&self, path: &str, write: Write) -> Result<(), String> {
        let mut files = self.files.lock().unwrap();
        if let Write::Piece(_, piece) = write {
            files.entry(path.to_owned()).or_default().extend(piece);
        }
        if files.len() > self.room * File::ALL.len() {
            let backup = |path: &str| path.split_once('/').unwrap().0.to_owned();
            let oldest = files
                .keys()
                .map(|it| backup(it))
                .find(|it| *it != backup(path));
            files.retain(|path, _| Some(backup(path)) != oldest);
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_new_machine_gets_the_safeguards_first_and_no_more_than_it_has_room_for() {
    let [old, large, small] = [("old", 9), ("large", 9), ("small", 3)].map(|(name, room)| {
        Arc::new(Holder {
            name,
            room,
            files: std::sync::Mutex::default(),
        })
    });
    let disk = Disk {
        store: Store::machines(vec![old.clone()], "prod"),
        ..Disk::new()
    };
    for minutes in 0..7 {
        let cause = if minutes == 1 {
            Cause::Upgrade
        } else {
            Cause::Schedule
        };
        disk.write(name(minutes, OURS), cause, &snapshot(2), true)
            .await
            .unwrap();
    }
    let held = async |holder: &Arc<Holder>| {
        let mut folders = Store::machines(vec![holder.clone()], "prod")
            .folders()
            .await
            .unwrap();
        folders.retain(Folder::is_whole);
        Vec::from_iter(
            folders
                .iter()
                .map(|one| one.name.time.as_second() / 60 % 60),
        )
    };
    let damaged = format!("{}/capsule.age", name(2, OURS));
    old.files.lock().unwrap().get_mut(&damaged).unwrap()[0] ^= 1;
    let store = Store::machines(vec![old, large.clone(), small.clone()], "prod");
    assert!(!store.catch_up("large", || false).await.unwrap());
    assert_eq!(held(&large).await, [1]);
    assert!(store.catch_up("large", || true).await.unwrap());
    assert_eq!(held(&large).await, [6, 5, 4, 3, 1, 0]);
    assert!(store.catch_up("small", || true).await.unwrap());
    assert_eq!(held(&small).await, [6, 5, 4]);
}

#[test]
fn backups_stay_those_of_a_cluster_whose_ca_gets_another_key() {
    let ca = |annotations: serde_json::Value| {
        let (algorithm, day) = (
            seedbed_core::crd::KeyAlgorithm::EcdsaP256,
            std::time::Duration::from_hours(24),
        );
        let pair = seedbed_core::pki::issue::issue_ca(
            seedbed_core::pki::Ca::Etcd,
            algorithm,
            day,
            name(0, OURS).time,
        )
        .unwrap();
        let pem = k8s_openapi::ByteString(pair.certificate_pem.into());
        serde_json::from_value(
            json!({"metadata": {"annotations": annotations}, "data": {"tls.crt": pem}}),
        )
        .unwrap()
    };
    let first = ca(json!({}));
    let identity = seedbed_core::objects::kept::identity(&first).unwrap();
    assert_eq!(
        Owner::of(&ca(json!({"seedbed.dev/identity": identity}))),
        Owner::of(&first)
    );
    assert_ne!(Owner::of(&ca(json!({}))), Owner::of(&first));
}

#[tokio::test]
async fn a_failed_backup_leaves_nothing() {
    let (disk, whole) = (Disk::new(), snapshot(12_000));
    for (content, leads) in [
        (&whole[..whole.len() - 512], true),
        (&[][..], true),
        (&whole[..], false),
    ] {
        disk.write(name(0, OURS), Cause::Schedule, content, leads)
            .await
            .unwrap_err();
        assert_eq!(std::fs::read_dir(disk.folder.path()).unwrap().count(), 0);
    }
}

#[tokio::test]
async fn no_damage_goes_unnoticed() {
    let (old, new) = (name(0, OURS), name(1, OURS));
    for (damage, expected) in [
        ("cut", "is truncated"),
        ("flip", "is altered"),
        ("flip and rehash", "is altered"),
        ("swap all", "its manifest is that of backup"),
        ("swap and rename", "was taken for another manifest"),
        ("other cluster", "was taken of clusters/test"),
        ("lose", "capsule.age is missing"),
    ] {
        let disk = Disk::new();
        let earlier = disk
            .write(old, Cause::Schedule, &snapshot(400), true)
            .await
            .unwrap();
        let mut manifest = disk
            .write(new, Cause::Schedule, &snapshot(400), true)
            .await
            .unwrap();
        let path = disk.path(new, File::Snapshot);
        let mut sealed = std::fs::read(&path).unwrap();
        match damage {
            "cut" => sealed.truncate(1000),
            "flip" | "flip and rehash" => sealed[100_000] ^= 1,
            "other cluster" => manifest.origin.cluster = "test".to_owned(),
            "lose" => std::fs::remove_file(disk.path(new, File::Capsule)).unwrap(),
            _ => {
                sealed = std::fs::read(disk.path(old, File::Snapshot)).unwrap();
                std::fs::copy(disk.path(old, File::Capsule), disk.path(new, File::Capsule))
                    .unwrap();
                manifest = earlier;
            }
        }
        if damage.contains(" and ") {
            (manifest.name, manifest.snapshot) = (new, Digest::of(&sealed));
        }
        std::fs::write(path, sealed).unwrap();
        std::fs::write(disk.path(new, File::Manifest), manifest.to_json()).unwrap();
        let error = disk.read(LATEST).await.map(drop).unwrap_err().to_string();
        assert!(error.contains(expected), "{damage}: {error}");
    }
}

proptest! {
    #[test]
    fn retention_keeps_what_it_promises_and_no_more(
        found in prop::collection::btree_map((0..60_000_i64, 1..3_u32), prop::bool::weighted(0.9), 0..80),
        at in 0..70_000_i64,
        (last, daily, weekly) in (1..6_usize, 0..6_usize, 0..4_usize),
    ) {
        let new = name(at, OURS);
        let folder = |name, is_whole: bool| Folder {
            name,
            sizes: File::ALL[usize::from(!is_whole)..].iter().map(|file| (*file, 1)).collect(),
        };
        let others = found.iter().map(|((minutes, owner), whole)| folder(name(*minutes, Owner(*owner)), *whole));
        let mut folders: Vec<Folder> = others.filter(|one| one.name != new).chain([folder(new, true)]).collect();
        let expired = |all: &[Folder]| retention::expired(all, new, Retention { last, daily, weekly }, &TimeZone::UTC);
        let gone = expired(&folders);
        prop_assert!(gone.iter().all(|name| name.owner == OURS && *name < new));
        let own = folders.iter().filter(|one| one.is_whole() && one.name.owner == OURS && one.name <= new);
        let own: BTreeSet<Name> = own.map(|one| one.name).collect();
        for name in &own {
            // 1970 began on a Thursday.
            let periods: [fn(&Name) -> i64; 3] = [
                |name| name.time.as_second(),
                |name| name.time.as_second() / 86_400,
                |name| (name.time.as_second() / 86_400 + 3) / 7,
            ];
            let is_kept = periods.iter().zip([last, daily, weekly]).any(|(period, count)| {
                let later: BTreeSet<i64> = own.iter().filter(|other| *other > name).map(period).collect();
                !later.contains(&period(name)) && later.len() < count
            });
            prop_assert_eq!(gone.contains(name), !is_kept, "{}", name);
        }
        folders.retain(|one| !gone.contains(&one.name));
        prop_assert_eq!(expired(&folders), []);
    }
}

fn bucket_at(endpoint: &str, key_id: &str) -> Result<Store, Error> {
    let spec = json!({"s3": {"endpoint": endpoint, "bucket": "b"}, "recipients": [format!("age1{}", "q".repeat(58))]});
    let bucket = resolve(&serde_json::from_value(spec).unwrap())?
        .bucket
        .unwrap();
    let data = [
        ("AWS_ACCESS_KEY_ID", key_id),
        ("AWS_SECRET_ACCESS_KEY", "HUSH\n"),
    ];
    let data = data.map(|(key, value)| (key.to_owned(), k8s_openapi::ByteString(value.into())));
    let secret = k8s_openapi::api::core::v1::Secret {
        data: Some(data.into()),
        ..Default::default()
    };
    Store::bucket(
        &bucket,
        &Credentials::of_secret(&secret)?,
        "clusters",
        "prod",
    )
}

/// The release aborts at a panic, with every tenant's work.
#[tokio::test]
async fn what_the_client_would_panic_on_is_refused() {
    for (endpoint, key_id) in [
        ("http://127.0.0.1:99999", "id"),
        ("http://127.0.0.256", "id"),
        ("http://127.0.0.1:1", "HU\nSH"),
        ("http://127.0.0.1:1", ""),
    ] {
        let error = bucket_at(endpoint, key_id).err().unwrap();
        assert!(
            matches!(&error, Error::Setup(text) if !text.contains("HU")),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_server_is_never_quoted_and_never_read_without_end() {
    for (head, code, is_endless, expected) in [
        (
            "403 Forbidden\r\nDate: Sun, 27 Dec 2026 10:00:00 GMT",
            "RequestTimeTooSkewed",
            false,
            "which shows 2026-12-27T10:00:00Z",
        ),
        ("403 Forbidden", "AccessDenied", false, "denies access"),
        ("404 Not Found", "HUSH 1", false, "not like an S3 server"),
        ("403 Forbidden", "", true, "status 403"),
        ("200 OK", "", true, "too long"),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let store = bucket_at(&format!("http://{}", listener.local_addr().unwrap()), "id").unwrap();
        let server = tokio::spawn(async move {
            let (mut peer, _) = listener.accept().await.unwrap();
            assert!(peer.read(&mut [0; 8192]).await.unwrap() > 0);
            let answer = format!(
                "HTTP/1.1 {head}\r\nConnection: close\r\n\r\n<Error><Code>{code}</Code><Message>HUSH</Message></Error>"
            );
            peer.write_all(answer.as_bytes()).await.unwrap();
            while is_endless && peer.write_all(&vec![b' '; 65_536]).await.is_ok() {}
        });
        let error = store.folders().await.unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains("HUSH"),
            "{error}"
        );
        server.abort();
    }
}
