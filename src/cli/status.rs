//! `seedbed status`: the state of a control plane, what happens next and what a person has to do.
//!
//! This file reads objects, `crate::report` decides what they mean, and `overview` adds rollouts, backups and workers.
//! `render` and `table` lay that out for terminals, and the dashboard for browsers.

mod concerns;
mod operator;
pub(super) mod overview;
pub(super) mod render;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use self::operator::{Operator, lease_of};
use self::overview::{Cluster, Fleet};
use super::args::SiteArgs;
use super::explain::Explained;
use super::output::{Answer, Output, Text, Tone};
use super::{plan, seed};
use crate::conditions::READY;
use crate::crd::{ControlPlane, EtcdCluster, NodePool};
use crate::kube_ext::guarded::Guarded;
use crate::kube_ext::owner;
use crate::objects::{kept, names};
use crate::ops::rescue::diagnosis::Finding;
use crate::ops::site::Site;
use crate::ops::{argument, rescue};
use crate::report::Outcome;
use crate::runtime::clock::Clock;

pub use crate::report::control_plane::{View, expected_secrets, summary as verdict};
pub use crate::report::{Phase, Summary as Verdict};
pub use render::{headline, render};

/// Show the state of control planes, what happens next and what you have to do.
///
/// With NAME, prints a tree of the control plane, its etcd, machines, workers, DNS and network, with details of
/// everything unusual. Without NAME, lists the fleet: on a terminal as a table, with those that need you on top, or as that tree if there is only one; and otherwise as one
/// line per control plane.
///
/// Exit code: 0 when everything is ready; 1 while Seedbed is working or waits for machines; 2 when you have to act (a
/// wrong spec, a rollout that has failed or waits for you, paused, etcd has lost quorum, no operator runs), when there is no control
/// plane, or when it cannot be read. A plan that no change of the spec has asked for does not count.
#[derive(Args)]
pub(super) struct Status {
    /// Name of a ControlPlane, or else of a NodePool or an EtcdCluster.
    #[arg(conflicts_with = "all_namespaces")]
    name: Option<String>,

    #[command(flatten)]
    scope: seed::Scope,

    /// Manifest of a cluster that manages itself, in place of a kubeconfig. If its API is down, this asks the machines over SSH,
    /// and says what to do. Can be given several times.
    #[arg(short, long = "file", value_name = "FILE", conflicts_with_all = ["name", "namespace", "all_namespaces"])]
    files: Vec<PathBuf>,

    /// With --file: the identity that opens the keys. Default: ~/.config/seedbed/identity.txt.
    #[arg(long, value_name = "FILE", requires = "files")]
    identity: Option<PathBuf>,

    #[command(flatten)]
    site: SiteArgs,

    /// Keep running, and show each change and the progress of rollouts.
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    output: Output,
}

/// Why there is nothing to show.
#[derive(Debug, thiserror::Error)]
pub(super) enum StatusError {
    #[error("cannot read {what}: {why}")]
    Read { what: String, why: String },
    #[error("there is no ControlPlane {name:?} in namespace {namespace:?}; {fix}")]
    NotFound {
        name: String,
        namespace: String,
        fix: &'static str,
    },
    #[error(
        "ControlPlane {name:?} in namespace {namespace:?} was deleted, and its keys are kept in Secret {}; apply its \
         manifest again to take back a cluster that still runs, or remove the keys for good: kubectl -n {namespace} \
         delete secret -l {}",
        copies.join(", "),
        kept::selector::<ControlPlane>(name)
    )]
    Deleted {
        name: String,
        namespace: String,
        copies: Vec<String>,
    },
}

const ANYWHERE: &str = "`seedbed status -A` lists those of every namespace";

/// Prints the state of one control plane or of several. The exit code is that of the worst one.
pub(super) async fn status(args: Status, out: &mut impl Write) -> Result<ExitCode, Box<dyn Error>> {
    if !args.files.is_empty() {
        let site = args.site.open(&args.files, args.identity)?;
        let read = async || Box::pin(of_site(&site, &args.files)).await;
        return args.output.show(args.watch, read, out).await;
    }
    let (client, namespace) = args.scope.connect(args.name.as_deref()).await?;
    let (reader, namespace) = (Reader::new(client), namespace.as_deref());
    let is_for_a_person = args.output.is_text() && io::stdout().is_terminal();
    let is_final_text = !args.watch && args.output.is_text();
    let read = async || match args.name.as_deref().zip(namespace) {
        Some((name, namespace)) => Box::pin(named(&reader, name, namespace)).await,
        None => {
            let fleet = reader.fleet(namespace).await?;
            if let ([only], Some(namespace), true) =
                (&fleet.clusters[..], namespace, is_for_a_person)
                && fleet.unreadable.is_empty()
            {
                return Box::pin(named(
                    &reader,
                    &only.view.control_plane.name_any(),
                    namespace,
                ))
                .await;
            }
            match fleet.is_empty() && is_final_text {
                true => Err(nothing_in(namespace).into()),
                false => Ok(listed(&fleet, namespace, is_final_text)),
            }
        }
    };
    args.output.show(args.watch, read, out).await
}

/// The usual tree, or why the API is down.
async fn of_site(site: &Site, files: &[PathBuf]) -> Result<Answer, Box<dyn Error>> {
    let (access, cluster) = site.connect().await?;
    if let Ok(client) = cluster.ready().await
        && !rescue::is_under_way(site)
    {
        let answer = Box::pin(named(&Reader::new(client), site.name(), site.namespace())).await;
        // An API server still says that it is ready for some seconds after etcd has lost its quorum.
        if answer.is_ok() || cluster.ready().await.is_ok() {
            return answer;
        }
    }
    let files = files.iter().map(|file| format!(" -f {}", argument(file)));
    let command = format!("seedbed restore{}", files.collect::<String>());
    let diagnosis = rescue::diagnose(site, &cluster, &access.ca_pem)
        .await?
        .naming(&command);
    let state = match diagnosis.finding {
        Finding::Restoring => "is not back yet",
        _ => "needs you",
    };
    let mut text = Text::default();
    text.push_headed(
        Tone::Critical,
        &format!("{} {state}: {diagnosis}\n", site.name()),
    );
    Ok(Answer::new(
        text,
        json!(diagnosis),
        Outcome::ActionNeeded.exit_code(),
    ))
}

pub(super) fn nothing_in(namespace: Option<&str>) -> String {
    match namespace {
        Some(namespace) => {
            format!("there are no ControlPlanes in namespace {namespace:?}; {ANYWHERE}")
        }
        None => "there are no ControlPlanes in any namespace; check that --context names the seed"
            .to_owned(),
    }
}

fn listed(fleet: &Fleet, namespace: Option<&str>, is_final_text: bool) -> Answer {
    let overviews = fleet.overviews();
    let mut text = Text::default();
    if fleet.is_empty() {
        text.push(&(nothing_in(namespace) + "\n"));
    } else if io::stdout().is_terminal() {
        text = table::table(&overviews);
    } else {
        // By name, so that two runs can be compared line by line.
        let mut by_name: Vec<_> = overviews.iter().collect();
        by_name.sort_by_key(|one| (&one.title.namespace, &one.title.name));
        for overview in by_name {
            text.push(&overview.headline());
            if overview.actions().next().is_some() {
                let details = overview.cluster.view.see("status");
                text.push(&format!(" For details, {details}."));
            }
            text.push("\n");
        }
    }
    for error in &fleet.unreadable {
        text.push_headed(Tone::Critical, &format!("{error}\n"));
    }
    let worst = overviews.iter().map(|one| one.exit_code).max();
    let worst = worst.filter(|_| fleet.unreadable.is_empty());
    let code = worst.unwrap_or(Outcome::ActionNeeded.exit_code());
    let mut answer = Answer::new(text, Value::Null, code);
    // The rest would not be printed, and takes long for a large fleet.
    if is_final_text {
        return answer;
    }
    answer.data = json!({"items": overviews, "unreadable": fleet.unreadable});
    if !io::stdout().is_terminal() {
        answer.progress = fleet.clusters.iter().map(Cluster::progress_lines).collect();
    }
    answer
}

async fn named(reader: &Reader, name: &str, namespace: &str) -> Result<Answer, Box<dyn Error>> {
    let mut cluster = match reader.one(name, namespace).await? {
        Some(cluster) => cluster,
        None => match reader.absent(name.to_owned(), namespace.to_owned()).await {
            deleted @ StatusError::Deleted { .. } => return Err(deleted.into()),
            absent => {
                return Ok(of_another_kind(&reader.client, name, namespace)
                    .await?
                    .ok_or(absent)?);
            }
        },
    };
    cluster.view.secrets = reader.secrets(&cluster.view.control_plane, namespace).await;
    let overview = cluster.overview();
    let whole = overview.render();
    let state = whole.find(". ").into_iter().chain(whole.find(".\n")).min();
    let (state, rest) = whole.split_at(state.map_or(0, |end| end + 1));
    let mut text = Text::default();
    text.push_toned(overview.health, state);
    text.push(rest);
    Ok(Answer {
        text,
        code: overview.exit_code,
        data: json!(overview),
        progress: cluster.progress_lines(),
    })
}

/// A NodePool, or an EtcdCluster on machines of its own.
async fn of_another_kind(
    client: &Client,
    name: &str,
    namespace: &str,
) -> Result<Option<Answer>, Box<dyn Error>> {
    let (mut explained, plan, conditions, lease) =
        match seed::find::<NodePool>(client, namespace, name).await? {
            Some(pool) => {
                let conditions = pool.status.as_ref().map(|status| status.conditions.clone());
                (
                    Explained::node_pool(&pool),
                    plan::View::from(&*pool),
                    conditions,
                    seed::find(client, namespace, &pool.spec.control_plane_ref.name)
                        .await
                        .ok()
                        .flatten()
                        .and_then(|it| lease_of(&it)),
                )
            }
            None => {
                let found = seed::find::<EtcdCluster>(client, namespace, name).await?;
                let Some(etcd) =
                    found.filter(|found| owner::controller_of(&found.metadata).is_none())
                else {
                    return Ok(None);
                };
                let conditions = etcd.status.as_ref().map(|status| status.conditions.clone());
                (
                    Explained::etcd_cluster(&etcd, None),
                    plan::View::from(&*etcd),
                    conditions,
                    etcd.status
                        .as_ref()
                        .and_then(|status| status.operator_lease.clone()),
                )
            }
        };
    let operator = Operator::of(client, lease.as_deref()).await;
    let mut text = Text::default();
    if let Some(doubt) = explained
        .summary
        .as_ref()
        .and_then(|it| operator.doubt(it, Clock::system().now()))
    {
        text.push_toned(Tone::Critical, &format!("This is {}.\n", doubt.is));
        (explained.summary, explained.outcome) = (Some(doubt), Outcome::ActionNeeded);
    }
    explained.data["operator"] = json!(operator);
    let code = explained.outcome.exit_code();
    let (head, details) = explained.text.split_once('\n').unwrap_or_default();
    text.push_toned(Tone::of_exit_code(code), &format!("{head}."));
    if let Some(Verdict { next, act, .. }) = &explained.summary {
        text.push(&format!(" Next: {next}. Action needed: {act}.\n"));
    }
    let mut conditions = conditions.iter().flatten();
    if let Some(ready) = conditions.find(|one| one.type_ == READY && one.status == "False") {
        text.push(&format!(
            "\nNot ready ({}): {}\n",
            ready.reason, ready.message
        ));
    }
    text.push(details);
    Ok(Some(Answer {
        text,
        code,
        data: explained.data,
        progress: plan.progress_line(),
    }))
}

/// Reads control planes with their etcd and workers, and no Secret unless it is asked to.
#[derive(Clone)]
pub(super) struct Reader {
    client: Client,
    clock: Clock,
}

impl Reader {
    pub(super) fn new(client: Client) -> Self {
        let clock = Clock::system();
        Self { client, clock }
    }

    pub(super) async fn one(
        &self,
        name: &str,
        namespace: &str,
    ) -> Result<Option<Cluster>, StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> =
            Api::namespaced(self.client.clone(), namespace);
        let etcd: Api<Guarded<EtcdCluster>> = Api::namespaced(self.client.clone(), namespace);
        let found = control_planes.get_opt(name).await;
        let found = found.map_err(read(format!("ControlPlane {namespace}/{name}")))?;
        let Some(found) = found else {
            return Ok(None);
        };
        let control_plane = parsed(found)?;
        let etcd = match control_plane.spec.etcd_cluster(name) {
            None => Ok(None),
            Some(name) => {
                let found = etcd.get_opt(name).await;
                let found = found.map_err(read(format!("EtcdCluster {namespace}/{name}")))?;
                found.map(readable).transpose()
            }
        };
        let mut pools = self.pools(Some(namespace)).await;
        let operator = Operator::of(&self.client, lease_of(&control_plane).as_deref()).await;
        Ok(Some(self.cluster(
            control_plane,
            etcd,
            &mut pools,
            operator,
        )))
    }

    /// What to say about a ControlPlane that does not exist. Who may not list Secrets learns nothing of copies.
    async fn absent(&self, name: String, namespace: String) -> StatusError {
        let api: Api<Guarded<PartialObjectMeta<Secret>>> =
            seed::api(&self.client, Some(&namespace));
        let params = ListParams::default().labels(&kept::selector::<ControlPlane>(&name));
        let listed = api.list(&params).await.into_iter().flatten();
        let copies = listed.filter(kept::is_sealed).map(|copy| copy.name_any());
        let copies: Vec<String> = copies.collect();
        if copies.is_empty() {
            let fix = ANYWHERE;
            return StatusError::NotFound {
                name,
                namespace,
                fix,
            };
        }
        StatusError::Deleted {
            name,
            namespace,
            copies,
        }
    }

    /// Names of the Secrets. Their contents are not requested.
    async fn secrets(
        &self,
        control_plane: &ControlPlane,
        namespace: &str,
    ) -> Result<BTreeSet<String>, String> {
        let api: Api<Guarded<PartialObjectMeta<Secret>>> =
            Api::namespaced(self.client.clone(), namespace);
        let name = control_plane.name_any();
        let labelled = format!("{}={name}", names::LABEL_CONTROL_PLANE);
        let params = ListParams::default().labels(&labelled);
        let list = api.list(&params).await;
        let list = list.map_err(|error| super::reason(&error))?;
        let mut found: BTreeSet<String> = list.items.iter().map(ResourceExt::name_any).collect();
        // CAs that the user brought carry no label.
        for absent in expected_secrets(control_plane) {
            if !found.contains(&absent) {
                let secret = api.get_opt(&absent).await;
                if secret.map_err(|error| super::reason(&error))?.is_some() {
                    found.insert(absent);
                }
            }
        }
        Ok(found)
    }

    /// Fails as [`Self::fleet`] would, without reading it all.
    pub(super) async fn check(&self, namespace: Option<&str>) -> Result<(), StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> = seed::api(&self.client, namespace);
        let etcd: Api<Guarded<EtcdCluster>> = seed::api(&self.client, namespace);
        let one = ListParams::default().limit(1);
        control_planes
            .list(&one)
            .await
            .map_err(read("the ControlPlanes"))?;
        etcd.list(&one).await.map_err(read("the EtcdClusters"))?;
        Ok(())
    }

    /// The control planes of one namespace or of all, with one request for each kind.
    pub(super) async fn fleet(&self, namespace: Option<&str>) -> Result<Fleet, StatusError> {
        let control_planes: Api<Guarded<ControlPlane>> = seed::api(&self.client, namespace);
        let etcd: Api<Guarded<EtcdCluster>> = seed::api(&self.client, namespace);
        let params = ListParams::default();
        let (control_planes, etcd, pools) = futures::join!(
            control_planes.list(&params),
            etcd.list(&params),
            self.pools(namespace)
        );
        let control_planes = control_planes.map_err(read("the ControlPlanes"))?;
        let etcd = etcd.map_err(read("the EtcdClusters"))?;
        let named = |found: Guarded<EtcdCluster>| {
            let key = (found.namespace(), found.name_any());
            (key, readable(found))
        };
        let etcd: BTreeMap<_, _> = etcd.items.into_iter().map(named).collect();
        let (mut fleet, mut pools) = (Fleet::default(), pools);
        let mut operators = BTreeMap::new();
        for found in control_planes.items {
            let control_plane = match parsed(found) {
                Ok(control_plane) => control_plane,
                Err(error) => {
                    fleet.unreadable.push(error.to_string());
                    continue;
                }
            };
            let name = control_plane.name_any();
            let name = control_plane.spec.etcd_cluster(&name);
            // Several control planes may share one.
            let etcd = name.and_then(|name| {
                let key = (control_plane.namespace(), name.to_owned());
                etcd.get(&key).cloned()
            });
            let lease = lease_of(&control_plane);
            if !operators.contains_key(&lease) {
                operators.insert(
                    lease.clone(),
                    Operator::of(&self.client, lease.as_deref()).await,
                );
            }
            let cluster = self.cluster(
                control_plane,
                etcd.transpose(),
                &mut pools,
                operators[&lease].clone(),
            );
            fleet.clusters.push(cluster);
        }
        Ok(fleet)
    }

    /// Those that can be read. Who may not list them still sees the control planes.
    async fn pools(&self, namespace: Option<&str>) -> Pools {
        let api: Api<Guarded<NodePool>> = seed::api(&self.client, namespace);
        let listed = api.list(&ListParams::default()).await;
        let listed = listed.map_err(|error| super::reason(&error))?;
        let mut pools: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pool in listed.into_iter().flat_map(Guarded::into_object) {
            let key = (pool.namespace(), pool.spec.control_plane_ref.name.clone());
            pools.entry(key).or_default().push(pool);
        }
        Ok(pools)
    }

    fn cluster(
        &self,
        control_plane: ControlPlane,
        etcd: Result<Option<EtcdCluster>, String>,
        pools: &mut Pools,
        operator: Operator,
    ) -> Cluster {
        let key = (control_plane.namespace(), control_plane.name_any());
        Cluster {
            operator,
            pools: match pools {
                Ok(pools) => Ok(pools.remove(&key).unwrap_or_default()),
                Err(why) => Err(why.clone()),
            },
            view: View {
                control_plane,
                etcd,
                secrets: Err("not requested".to_owned()),
                now: self.clock.now(),
            },
        }
    }
}

/// NodePools by namespace and ControlPlane, or why they cannot be listed.
type Pools = Result<BTreeMap<(Option<String>, String), Vec<NodePool>>, String>;

/// The EtcdCluster, or why it cannot be read.
fn readable(found: Guarded<EtcdCluster>) -> Result<EtcdCluster, String> {
    found.into_object().map_err(|invalid| invalid.error)
}

fn parsed(found: Guarded<ControlPlane>) -> Result<ControlPlane, StatusError> {
    found.into_object().map_err(|invalid| StatusError::Read {
        what: format!(
            "ControlPlane {}/{}",
            invalid.metadata.namespace.unwrap_or_default(),
            invalid.metadata.name.unwrap_or_default()
        ),
        why: invalid.error,
    })
}

fn read(what: impl Into<String>) -> impl FnOnce(kube::Error) -> StatusError {
    move |error| StatusError::Read {
        what: what.into(),
        why: super::reason(&error),
    }
}
