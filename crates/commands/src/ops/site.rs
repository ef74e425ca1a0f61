//! A cluster that manages itself, as its owner has it: a manifest, a state directory, an identity, and SSH.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use kube::ResourceExt;
use seedbed_clients::backup::{Identities, LATEST, Store};
use seedbed_core::crd;
use seedbed_core::domain::ControlPlane;
use seedbed_core::machine::keys::{self, Steps};
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::is_valid_at;
use seedbed_diagnosis::Flags;
use serde::de::DeserializeOwned;

use super::access::Access;
use super::apply::Unnoted;
use super::cluster::{Cluster, NoApi};
use super::inventory::Inventory;
use super::keys::Keys;
use super::manifest::Manifest;
use super::review::{Change, Review, Seen};
use super::source::Source;
use super::state::{KEYS, KUBECONFIG, State};
use super::wait::Wait;
use super::{Result, backups, identity, network, objects, stored};
use crate::context::Context;
use crate::deliver::{Host, Network, Ssh};

pub(crate) struct Site {
    pub context: Context,
    /// Has one ControlPlane, and every object has its namespace.
    pub manifest: Manifest,
    /// Its agents have the default image.
    pub control_plane: ControlPlane,
    /// The machines of the control plane, and then the workers.
    pub hosts: Vec<Host>,
    pub network: Rc<Network>,
    pub state: State,
    pub ssh: Ssh,
    /// Names of the machines that this command had work for, and goes on without.
    left_out: RefCell<BTreeSet<String>>,
    pub flags: Flags,
    /// Standard input can be read only once.
    identities: OnceCell<Identities>,
}

impl Site {
    /// Connects to nothing.
    pub(crate) fn new(mut manifest: Manifest, mut flags: Flags, ssh: Ssh) -> Result<Self> {
        let ([object], []) = (&manifest.control_planes[..], &manifest.etcd_clusters[..]) else {
            return Err("give one ControlPlane and no EtcdCluster; apply others to this cluster once it runs".into());
        };
        let state = State::at(flags.state.clone(), &object.name_any());
        flags.kubeconfig = Some(state.file(KUBECONFIG));
        state.add_proxy_to(&mut manifest)?;
        manifest.set_namespace(&manifest.namespace().unwrap_or_else(|| "default".to_owned()));
        let mut hosts = Inventory::of_control_plane(&manifest.control_planes[0]).hosts;
        hosts.extend(
            manifest
                .node_pools
                .iter()
                .flat_map(|pool| Inventory::of_pool(pool, None).hosts),
        );
        let mut with_images = manifest.clone();
        with_images.default_agent_images();
        let control_plane = objects::resolve(&with_images)?.control_planes.remove(0);
        Ok(Self {
            context: ssh.context.clone(),
            network: network::of(
                &manifest,
                control_plane.agent.as_ref().map(|agent| agent.port),
            ),
            control_plane,
            identities: OnceCell::new(),
            left_out: RefCell::default(),
            manifest,
            hosts,
            state,
            ssh,
            flags,
        })
    }

    /// The ControlPlane as it is written.
    pub(crate) fn object(&self) -> &crd::ControlPlane {
        &self.manifest.control_planes[0]
    }

    pub(crate) fn name(&self) -> &str {
        &self.control_plane.name
    }

    pub(crate) fn namespace(&self) -> &str {
        &self.control_plane.namespace
    }

    /// The hosts of the control plane.
    pub(crate) fn servers(&self) -> &[Host] {
        &self.hosts[..self.object().spec.machines.len()]
    }

    pub(crate) fn hosts_with_agents(&self) -> Vec<Host> {
        let pools = self
            .manifest
            .node_pools
            .iter()
            .filter(|pool| pool.spec.has_agent());
        let workers = pools.flat_map(|pool| Inventory::of_pool(pool, None).hosts);
        self.servers().iter().cloned().chain(workers).collect()
    }

    /// Whether this command has tried to reach a machine in vain.
    pub(crate) fn is_away(&self, host: &Host) -> bool {
        let at = &host.destination;
        self.ssh.has_tried(at) && self.ssh.connected(at).is_none()
    }

    /// Whether a server is away, and the cluster has lost it, too. Its Node stays Ready for the first minute.
    pub(crate) fn is_dead(&self, host: &Host, stored: &crd::ControlPlane) -> bool {
        let mut rows = stored.status.iter().flat_map(|status| &status.machines);
        self.is_away(host)
            && rows.any(|row| {
                row.name == host.name && [row.node_ready, row.api_server_ready] != [Some(true); 2]
            })
    }

    pub(crate) fn leave_out(&self, host: &Host) {
        self.left_out.borrow_mut().insert(host.name.clone());
    }

    pub(crate) fn is_left_out(&self, host: &Host) -> bool {
        self.left_out.borrow().contains(&host.name)
    }

    /// Connects to the machines of these items, and leaves out those that are away.
    pub(crate) async fn keep_reachable<T>(&self, items: &mut Vec<T>, host: impl Fn(&T) -> &Host) {
        self.ssh.connect_all(items.iter().map(&host)).await;
        for item in items.extract_if(.., |item| self.is_away(host(item))) {
            self.leave_out(host(&item));
        }
    }

    pub(crate) fn identities(&self) -> Result<&Identities> {
        if let Some(read) = self.identities.get() {
            return Ok(read);
        }
        let read = identity::read(&self.context, self.flags.identity.as_deref())?;
        Ok(self.identities.get_or_init(|| read))
    }

    /// Where `spec.backup` keeps the backups.
    pub(crate) async fn backups(&self) -> Result<Store> {
        backups::of_manifest(&self.manifest, self.name(), None, &self.ssh).await
    }

    pub(crate) async fn keys(&self) -> Result<Keys> {
        self.present(self.saved_keys().await?).await
    }

    /// The keys that the machines have now. A copy from before a rotation needs the newest backup for that.
    pub(crate) async fn present(&self, mut keys: Keys) -> Result<Keys> {
        let mut steps = self.steps(self.servers()).await;
        if steps.is_empty() && keys.is_rotating() {
            steps = self.steps(&self.hosts).await;
        }
        if keys.advance(&steps)? {
            return Ok(keys);
        }
        let why = match Source::open(self, Some(&keys), None, LATEST).await {
            Ok(newest) => {
                keys.take_newer(&newest.keys(self));
                "so is the newest backup".to_owned()
            }
            Err(error) => format!("there is no backup with them: {error}"),
        };
        keys.is_behind = !keys.advance(&steps)?;
        if keys.is_behind && !keys.are_accepted(&steps) {
            return Err(format!(
                "{} is older than the cluster's keys, and {why}; give a state directory that was refreshed after the rotation as --state",
                keys.source
            )
            .into());
        }
        Ok(keys)
    }

    /// The highest step of each key on those of the `hosts` that answer.
    pub(crate) async fn steps(&self, hosts: &[Host]) -> Steps {
        self.ssh.connect_all(hosts.iter()).await;
        let found = self.read_on::<keys::Keys>(hosts, keys::PATH).await;
        let mut all = Vec::from_iter(found.into_iter().flat_map(|it| it.steps));
        all.sort();
        all.into_iter().collect()
    }

    /// What a file of JSON has on those of the `hosts` that are connected, and have it.
    pub(crate) async fn read_on<T: DeserializeOwned>(&self, hosts: &[Host], path: &str) -> Vec<T> {
        let read = async |host: &Host| {
            let (session, script) = (
                self.ssh.connected(&host.destination)?,
                r#"[ ! -e "$1" ] || { cat "$1"; echo; }"#,
            );
            serde_json::from_str(&session.run(script, &[path], &[]).await.ok()?.concat()).ok()
        };
        let found = futures::future::join_all(hosts.iter().map(read)).await;
        found.into_iter().flatten().collect()
    }

    /// The keys in the state directory, or else in the newest backup.
    async fn saved_keys(&self) -> Result<Keys> {
        let (name, path) = (self.name(), self.state.file(KEYS));
        if path.exists() {
            let kept = stored::keys(self.state.path(), name, self.identities()?)?;
            let secrets = self.manifest.secrets.values().cloned().chain(kept.secrets);
            return Ok(Keys::new(
                path.display().to_string(),
                name,
                secrets,
                kept.ledger,
            ));
        }
        let of_backup =
            async { Result::<_>::Ok(Source::open(self, None, None, LATEST).await?.keys(self)) };
        of_backup.await.map_err(|error| {
            let (path, kubeconfig) = (path.display(), self.state.file(KUBECONFIG));
            format!(
                "there is no {path}, and no backup to take the keys from: {error}. Give the cluster's directory as --state, or \
                 save an administrator's kubeconfig as {} and run seedbed up",
                kubeconfig.display()
            )
            .into()
        })
    }

    /// That of the kubeconfig. If that is lost or has expired, a new one from the keys.
    pub(crate) async fn access(&self) -> Result<Access> {
        let soon = self.context.clock.now() + super::cluster::TIMEOUT;
        match self
            .state
            .kubeconfig()
            .filter(|it| is_valid_at(&it.identity.certificate_pem, soon))
        {
            Some(access) => Ok(access),
            None => self
                .keys()
                .await?
                .client(OperatorIdentity::WorkloadAdmin, self.context.clock.now()),
        }
    }

    /// The ways to its API with that, or with a new one if a rotation has revoked it.
    pub(crate) async fn connect(&self) -> Result<(Access, Cluster<'_>)> {
        let mut access = self.access().await?;
        let mut cluster = self.cluster(&access).await?;
        if matches!(cluster.ready().await, Err(NoApi::Revoked)) {
            access = self
                .keys()
                .await?
                .client(OperatorIdentity::WorkloadAdmin, self.context.clock.now())?;
            cluster = self.cluster(&access).await?;
        }
        Ok((access, cluster))
    }

    /// What applying this `manifest` would change.
    pub(crate) async fn change(
        &self,
        cluster: &Cluster<'_>,
        manifest: &Manifest,
    ) -> Result<Change> {
        let read = async |client| {
            let read = Box::pin(Change::read(&client, manifest, Unnoted::Stay)).await;
            read.map_err(|error| Wait::Because(error.to_string()))
        };
        Ok(cluster.wait(self.name(), read).await?)
    }

    /// The same for people. It marks what undoes a change since the last apply from this directory.
    pub(crate) fn review(&self, change: &Change) -> Review {
        let seen = self.state.seen();
        let seen = seen.unwrap_or_else(|| Seen::last_applied(&change.old));
        change.review_with_rollouts(&seen, self.context.clock.now())
    }

    /// Applies a `manifest`, and notes what the cluster has then.
    pub(crate) async fn apply(&self, cluster: &Cluster<'_>, manifest: &Manifest) -> Result<()> {
        cluster.apply_manifest(manifest).await?;
        self.state
            .note_seen(&Seen::of(&self.change(cluster, manifest).await?.new))
    }

    /// Brings the state directory up to date, or makes it. The manifest is not applied, so it counts as no look at the cluster.
    pub(crate) async fn refresh(&self) -> Result<()> {
        let (_, cluster) = self.connect().await?;
        let change = self.change(&cluster, &self.manifest).await?;
        let stored = change.old.control_planes.first();
        let stored = stored.ok_or_else(|| {
            format!(
                "the cluster has no ControlPlane {}; run seedbed up",
                self.name()
            )
        })?;
        self.state.lock()?;
        self.state.note_flags(&self.flags)?;
        self.state.add_recipients(&self.context, &[], &change.old)?;
        self.state.show_recipients(&self.context, stored)?;
        if self.state.seen().is_none() {
            // Wherever the cluster differs from this manifest, somebody else has changed it.
            self.state.note_seen(&Seen::of(&change.new))?;
        }
        if !change.review(&Seen::default()).is_empty() {
            let text =
                "warning: the manifest differs from the cluster; seedbed up --check shows how";
            self.context.say(self.name(), text);
        }
        self.save(&cluster).await
    }

    /// Refreshes the kubeconfig and `keys.age`.
    pub(crate) async fn save(&self, cluster: &Cluster<'_>) -> Result<()> {
        let (name, namespace) = (self.name(), self.namespace());
        let save = async |client| {
            self.state
                .refresh(&self.context, &client, name, namespace)
                .await
        };
        Ok(cluster.wait(name, save).await?)
    }

    /// The ways to its API, whether or not that is up.
    pub(crate) async fn cluster(&self, access: &Access) -> Result<Cluster<'_>> {
        let mut cluster = Cluster::new(&self.control_plane, access, &self.ssh, &self.hosts).await?;
        cluster.flags = self.flags.clone();
        Ok(cluster)
    }
}
