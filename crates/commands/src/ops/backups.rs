//! Finds the backups of a cluster from this computer, and takes one onto it.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt};
use seedbed_clients::backup::{self, Cause, Credentials, Name, Origin, Replica, Store, Write};
use seedbed_clients::capsule::Capsule;
use seedbed_clients::etcd::{EtcdApi, EtcdCredentials, MemberEndpoint};
use seedbed_core::crd::{self, EtcdCluster};
use seedbed_core::domain::HostPort;
use seedbed_core::machine::AGENT_STATE_FOLDER;
use seedbed_core::machine::backups::{FOLDER, Listing};
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::resolve::backup::resolve;
use zeroize::Zeroizing;

use super::access::Access;
use super::files::private_folder;
use super::inventory::Inventory;
use super::keys::Keys;
use super::manifest::Manifest;
use super::{Result, identity};
use crate::deliver::{Host, Session, Ssh};

/// The store of the ControlPlane or EtcdCluster `name` in a manifest. `namespace` counts instead of that in the manifest.
pub(crate) async fn of_manifest(
    manifest: &Manifest,
    name: &str,
    namespace: Option<&str>,
    ssh: &Ssh,
) -> Result<Store> {
    let planes = manifest
        .control_planes
        .iter()
        .map(|one| (Inventory::of_control_plane(one), one.spec.backups()));
    let clusters = manifest
        .etcd_clusters
        .iter()
        .map(|one| (Inventory::of_etcd_cluster(one), one.spec.backups()));
    let found = planes
        .chain(clusters)
        .find(|(inventory, _)| inventory.name == name);
    let (inventory, spec) =
        found.ok_or_else(|| format!("the manifest has no ControlPlane or EtcdCluster {name:?}"))?;
    let written = manifest.namespace();
    let namespace = namespace.or(written.as_deref()).unwrap_or("default");
    let secret = async |name: &str| Ok(manifest.secrets.get(name).cloned());
    open(
        spec.as_ref(),
        (namespace, name),
        &inventory.hosts,
        ssh,
        secret,
    )
    .await
}

/// The store of a `spec`. `secret` reads the key of a bucket.
pub(crate) async fn open(
    spec: Option<&crd::Backup>,
    (namespace, name): (&str, &str),
    hosts: &[Host],
    ssh: &Ssh,
    secret: impl AsyncFn(&str) -> Result<Option<Secret>>,
) -> Result<Store> {
    let spec = spec.ok_or_else(|| unset(namespace, name))?;
    let policy = resolve(spec).map_err(backup::Error::from)?;
    if spec.machines.is_some() {
        ssh.connect_all(hosts.iter()).await;
        let replica = |host: &Host| {
            let (machine, session) = (host.name.clone(), ssh.connected(&host.destination)?);
            Some(Arc::new(OverSsh { machine, session }) as Arc<dyn Replica>)
        };
        let replicas = Vec::from_iter(hosts.iter().filter_map(replica));
        if let (None, Some(host)) = (replicas.first(), hosts.first())
            && let Err(error) = ssh.connect(&host.destination).await
        {
            let fix = "check ssh.destination of the machines, and your own SSH configuration";
            return Err(format!("no machine answers; {}: {error}; {fix}", host.name).into());
        }
        return Ok(Store::machines(replicas, name));
    }
    let bucket = policy.bucket.ok_or_else(|| {
        format!("the backups are on the operator's volume; run this where that is mounted, with --directory MOUNT/{namespace}/{name}")
    })?;
    let secret = match &bucket.secret_name {
        Some(name) => secret(name).await?,
        None => None,
    };
    let key = secret
        .as_ref()
        .map(Credentials::of_secret)
        .or_else(Credentials::of_environment);
    let key = key.ok_or(
        "there is no key for the bucket; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    )??;
    Ok(Store::bucket(&bucket, &key, namespace, name)?)
}

pub(crate) fn unset(namespace: &str, name: &str) -> String {
    format!(
        "{namespace}/{name} has no backups: they are disabled, or it has neither agents nor a store; see docs/backups.md"
    )
}

/// Reads the backups on a machine without its agent, which would need the keys that are in them.
struct OverSsh {
    machine: String,
    session: Session,
}

#[async_trait]
impl Replica for OverSsh {
    fn machine(&self) -> &str {
        &self.machine
    }

    async fn list(&self) -> Result<Listing, String> {
        let (script, folder) = (
            r#"cd "$1" 2>/dev/null && stat -c '%n %s' -- */* 2>/dev/null; true"#,
            format!("{AGENT_STATE_FOLDER}/{FOLDER}"),
        );
        let lines = self
            .session
            .run(script, &[&folder], &[])
            .await
            .map_err(|error| error.to_string())?;
        let entry = |line: &String| {
            let (path, size) = line.split_once(' ')?;
            Some((path.to_owned(), size.parse().ok()?))
        };
        Ok(lines.iter().filter_map(entry).collect())
    }

    fn read(self: Arc<Self>, path: String) -> BoxStream<'static, Result<Bytes, String>> {
        let content = self
            .session
            .read(&format!("{AGENT_STATE_FOLDER}/{FOLDER}/{path}"));
        content.map_err(|error| error.to_string()).boxed()
    }

    async fn write(&self, _: &str, _: Write) -> Result<(), String> {
        Err("only the operator changes the backups on machines".to_owned())
    }
}

/// A client for the members of a cluster.
pub(crate) fn etcd(ssh: &Ssh, access: Access) -> Arc<dyn EtcdApi> {
    let credentials = EtcdCredentials {
        ca_pem: access.ca_pem,
        certificate_pem: access.identity.certificate_pem,
        key_pem: access.identity.key_pem,
        namespace: String::new(),
    };
    ssh.dialer().etcd(credentials, Arc::new(|| true))
}

/// The member on a machine, through SSH. Its certificate is valid for loopback, too.
pub(crate) async fn member(ssh: &Ssh, host: &Host) -> Result<MemberEndpoint> {
    let session = ssh.connect(&host.destination).await?;
    let address = host.address.map(|address| address.to_string());
    let at = HostPort {
        host: address.unwrap_or_default(),
        port: 2379,
    };
    let client_url = format!("https://{}", session.tunnel(&at).await?);
    Ok(MemberEndpoint { client_url })
}

/// Takes a backup into a directory, from the first healthy member on `hosts`. It is encrypted for the recipients in
/// `spec.backup`, or else for the user's own identity.
pub(crate) async fn take(
    (client, cluster): (&Client, &EtcdCluster),
    (ssh, hosts): (&Ssh, &[Host]),
    cause: Cause,
    folder: &Path,
) -> Result<backup::Manifest> {
    let (name, capsule) = (
        cluster.name_any(),
        Box::pin(Capsule::gather(client, cluster)).await?,
    );
    let content = Zeroizing::new(capsule.to_bytes());
    let keys = Keys::of_capsule("the seed".to_owned(), &name, capsule);
    let identity =
        owner(cluster).map_or(OperatorIdentity::EtcdRoot, |_| OperatorIdentity::EtcdClient);
    let (etcd, mut failures) = (
        etcd(ssh, keys.client(identity, ssh.context.clock.now())?),
        Vec::new(),
    );
    let recipients = match &cluster.spec.backup {
        Some(spec) if !spec.recipients.is_empty() => spec.recipients.clone(),
        _ => vec![identity::own(&ssh.context)?.to_string()],
    };
    ssh.connect_all(hosts.iter()).await;
    for host in hosts {
        let healthy = async {
            let member = member(ssh, host).await?;
            let answer = etcd.probe(&member).await?;
            answer.members.clone()?;
            Result::<_>::Ok((member, answer))
        };
        let (member, answer) = match healthy.await {
            Ok(found) => found,
            Err(error) => {
                failures.push(format!("{}: {error}", host.name));
                continue;
            }
        };
        let origin = Origin {
            cause,
            namespace: cluster.namespace().unwrap_or_default(),
            cluster: name.clone(),
            cluster_id: answer.cluster_id.to_string(),
            etcd_version: answer.version,
            revision: answer.revision,
            recipients,
        };
        let backup = Name::new(
            ssh.context.clock.now(),
            keys.owner().ok_or("the seed has no etcd CA")?,
        );
        if !folder.exists() {
            private_folder(folder)?;
        }
        let (store, may_write) = (
            Store::directory(folder.to_owned(), None, &name)?,
            Arc::new(|| true) as _,
        );
        return Ok(store
            .write(
                (backup, origin),
                &content,
                etcd.snapshot(&member),
                &may_write,
            )
            .await?);
    }
    Err(format!(
        "no member of etcd can give a snapshot:\n  {}",
        failures.join("\n  ")
    )
    .into())
}
