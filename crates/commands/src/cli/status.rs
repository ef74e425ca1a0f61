//! `seedbed status`: the state of a control plane, what happens next and what a person has to do.
//!
//! `ops::observe` gathers facts, `seedbed_diagnosis` diagnoses them, and `overview` adds rollouts, backups and workers. `render` and
//! `table` lay that out for terminals, and the dashboard for browsers.

pub(super) mod overview;
pub(super) mod render;
mod table;

use std::error::Error;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kube::ResourceExt;
pub use render::{headline, render};
use seedbed_clients::kube_ext::owner;
use seedbed_core::crd::{EtcdCluster, MAX_FINDINGS};
use seedbed_core::pki::{valid_since, valid_until};
use seedbed_diagnosis::Outcome;
pub use seedbed_diagnosis::control_plane::summary as verdict;
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::probes::{Local, Operator};
pub use seedbed_diagnosis::view::{View, expected_secrets};
use seedbed_diagnosis::{Cause, Finding, Shell, of_api_servers, of_restore};
pub use seedbed_diagnosis::{Phase, Summary as Verdict};
use seedbed_diagnosis::{etcd_cluster, node_pool};
use serde_json::{Value, json};

use super::args::SiteArgs;
use super::explain::Explained;
use super::output::{Answer, Output, Text, Tone};
use super::seed;
use crate::context::Context;
use crate::ops::cluster::{Cluster, NoApi};
use crate::ops::observe::operator;
use crate::ops::observe::{ANYWHERE, Fleet, Observed, Reader, StatusError};
use crate::ops::plan;
use crate::ops::rescue::{self, outage::Rows};
use crate::ops::site::Site;
use crate::ops::state::State;

/// How long a machine has to accept SSH. Somebody is waiting for the answer, and nothing is decided by it.
const SSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Show the state of control planes, the cause of each problem, and what to do about it.
///
/// With NAME, or if there is only one cluster, prints a verdict, the findings, and a tree of the control plane, its etcd, machines,
/// workers, DNS and network. Otherwise lists the fleet: on a terminal as a table, with those that need you on top, and in a pipe as
/// one line per control plane.
///
/// Exit code: 0 when everything is ready; 1 while Seedbed is working or waits for machines; 2 when you have to act (a
/// wrong spec, a rollout that has failed or waits for you, paused, etcd has lost quorum, the endpoint or writes fail, no operator runs), when there is no control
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

/// Prints the state of one control plane or of several. The exit code is that of the worst one.
pub(super) async fn status(
    context: &Context,
    mut args: Status,
    out: &mut impl Write,
) -> Result<ExitCode, Box<dyn Error>> {
    if args.files.is_empty() {
        let read = async || Box::pin(of_kubeconfig(context, &args)).await;
        return args.output.show(args.watch, read, out).await;
    }
    args.site.ssh.connect_timeout = SSH_TIMEOUT;
    let site = args.site.open(context, &args.files, args.identity)?;
    let read = async || Box::pin(of_site(&site)).await;
    args.output.show(args.watch, read, out).await
}

/// Reads through the server that was `reached`, and advises commands for the user's `state` directory.
pub(super) fn reader(
    context: &Context,
    reached: &seed::Reached,
    state: Option<&State>,
) -> Result<Reader, seed::ConnectError> {
    let mut reader = Reader::new(context, reached.client(context)?);
    reader.tries_endpoint = reached.is_fallback;
    state.inspect(|state| state.add_to(&mut reader.flags));
    let user = &reached.config.auth_info;
    let embedded = user
        .client_certificate_data
        .as_ref()
        .and_then(|data| STANDARD.decode(data).ok());
    let certificate = embedded.or_else(|| std::fs::read(user.client_certificate.as_ref()?).ok());
    reader.local = local(&certificate.unwrap_or_default(), state);
    Ok(reader)
}

/// `certificate` is the user's, in PEM.
fn local(certificate: &[u8], state: Option<&State>) -> Local {
    let validity = valid_until(certificate).and_then(|end| {
        let last_moment = end.checked_sub(Duration::from_secs(1)).ok()?;
        Some([valid_since(certificate, last_moment)?, end])
    });
    Local {
        validity,
        has_state: state.is_some(),
        has_unused_restore: state.is_some_and(rescue::is_left_over),
    }
}

async fn of_kubeconfig(context: &Context, args: &Status) -> Result<Answer, Box<dyn Error>> {
    let reached = seed::reach(context).await?;
    let state = State::of_kubeconfig(context);
    let reader = reader(context, &reached, state.as_ref())?;
    if let Some(state) = &state {
        let shell = Shell::without_api(&reader.flags);
        let finding = rescue::under_way(state)
            .map(|it| of_restore(&it, &shell))
            .or_else(|| {
                (!reached.unready.is_empty()).then(|| of_api_servers(&reached.unready, &shell))
            });
        if let Some(finding) = finding {
            return Ok(outage(state.cluster(), &finding, &Rows::default()));
        }
    }
    let namespace = args
        .scope
        .namespace(&reader.client, args.name.as_deref())
        .await;
    let namespace = namespace.as_deref();
    if let Some((name, namespace)) = args.name.as_deref().zip(namespace) {
        return Box::pin(named(&reader, name, namespace)).await;
    }
    let mut fleet = reader.fleet(namespace).await?;
    let is_final_text = !args.watch && args.output.is_text();
    match &mut fleet.clusters[..] {
        [only] if namespace.is_some() && args.output.is_text() && fleet.unreadable.is_empty() => {
            Ok(detailed(&reader, only).await)
        }
        [] if is_final_text && fleet.unreadable.is_empty() => Err(nothing_in(namespace).into()),
        _ => Ok(listed(&fleet, namespace, is_final_text)),
    }
}

/// The usual answer with what the machines say over SSH, or why the API is down.
async fn of_site(site: &Site) -> Result<Answer, Box<dyn Error>> {
    let mut access = site.access().await?;
    let mut cluster = site.cluster(&access).await?;
    // If a server is known to be away, the others are asked at once: each timeout takes seconds.
    let is_suspect = site.servers().iter().any(|host| site.is_away(host));
    let early = async {
        if is_suspect {
            rescue::diagnose(site, &cluster, &access.ca_pem).await.ok()
        } else {
            None
        }
    };
    let (mut ready, mut early) = futures::join!(cluster.ready(), early);
    if matches!(ready, Err(NoApi::Revoked)) {
        (access, cluster) = site.connect().await?;
        (ready, early) = (cluster.ready().await, None);
    }
    if let Ok(client) = ready
        && rescue::under_way(&site.state).is_none()
    {
        let saved = site
            .state
            .kubeconfig()
            .map(|it| it.identity.certificate_pem);
        let reader = Reader {
            local: local(saved.unwrap_or_default().as_bytes(), Some(&site.state)),
            ..cluster.reader(client)
        };
        let answer = Box::pin(over_ssh(site, &cluster, &reader)).await;
        // An API server still says that it is ready for some seconds after etcd has lost its quorum.
        if answer.is_ok() || cluster.ready().await.is_ok() {
            return answer;
        }
    }
    let (finding, rows) = match early {
        Some(found) => found,
        None => rescue::diagnose(site, &cluster, &access.ca_pem).await?,
    };
    Ok(outage(
        site.name(),
        &finding.ok_or("no API server is ready")?,
        &rows,
    ))
}

async fn over_ssh(
    site: &Site,
    cluster: &Cluster<'_>,
    reader: &Reader,
) -> Result<Answer, Box<dyn Error>> {
    let Some(mut found) = reader.one(site.name(), site.namespace()).await? else {
        return Box::pin(named(reader, site.name(), site.namespace())).await;
    };
    if found.needs_a_person() {
        site.ssh.connect_all(site.hosts.iter()).await;
        found.probes.symptoms = cluster.symptoms(true).await;
    }
    Ok(detailed(reader, &mut found).await)
}

/// The answer for a cluster whose objects cannot be read.
fn outage(name: &str, finding: &Finding, rows: &Rows) -> Answer {
    let state = if finding.cause == Cause::Restoring {
        "not back yet"
    } else {
        "down"
    };
    let mut text = Text::default();
    text.push_toned(Tone::Critical, &format!("{name} is {state}."));
    text.push("\n\n");
    text.push_headed(Tone::Critical, format!("{finding}{rows}").trim_end());
    text.push("\n");
    let code = Outcome::ActionNeeded.exit_code();
    let next = Vec::from_iter(finding.advice.iter().chain(&finding.command).cloned()).join(": ");
    let data = json!({
        "health": Tone::Critical, "exitCode": code, "findings": [finding], "machines": rows,
        "finding": finding.cause, "problem": finding.message, "causes": finding.evidence, "next": next,
    });
    Answer::new(text, data, code)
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
            if overview.report.health.needs_a_person() {
                let details = overview.cluster.facts().shell.seedbed("status");
                text.push(&format!(" For details, see {details}."));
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
        answer.progress = fleet
            .clusters
            .iter()
            .map(Observed::progress_lines)
            .collect();
    }
    answer
}

async fn named(reader: &Reader, name: &str, namespace: &str) -> Result<Answer, Box<dyn Error>> {
    if let Some(mut cluster) = reader.one(name, namespace).await? {
        return Ok(detailed(reader, &mut cluster).await);
    }
    match reader.absent(name.to_owned(), namespace.to_owned()).await {
        deleted @ StatusError::Deleted { .. } => Err(deleted.into()),
        absent => Ok(Box::pin(of_another_kind(reader, name, namespace))
            .await?
            .ok_or(absent)?),
    }
}

async fn detailed(reader: &Reader, cluster: &mut Observed) -> Answer {
    let object = &cluster.view.control_plane;
    cluster.view.secrets = reader
        .secrets(object, &object.namespace().unwrap_or_default())
        .await;
    let overview = cluster.overview();
    Answer {
        text: overview.render(),
        code: overview.exit_code,
        data: json!(overview),
        progress: cluster.progress_lines(),
    }
}

/// A NodePool, or an EtcdCluster on machines of its own.
async fn of_another_kind(
    reader: &Reader,
    name: &str,
    namespace: &str,
) -> Result<Option<Answer>, Box<dyn Error>> {
    let client = &reader.client;
    if let Some(pool) = seed::find_pool(client, namespace, name).await? {
        let cluster = reader
            .one(&pool.spec.control_plane_ref.name, namespace)
            .await
            .ok()
            .flatten();
        let verdict = node_pool::verdict(&pool, cluster.as_ref().map(Observed::facts).as_ref());
        let operator = cluster
            .map(|cluster| cluster.probes.operator)
            .unwrap_or_default();
        let explained = Explained::node_pool(&pool, &verdict);
        return Ok(Some(with_verdict(
            explained,
            &verdict,
            &operator,
            &plan::View::from(&pool),
        )));
    }
    let found = seed::find::<EtcdCluster>(client, namespace, name).await?;
    let Some(etcd) = found.filter(|found| owner::controller_of(&found.metadata).is_none()) else {
        return Ok(None);
    };
    let lease = etcd
        .status
        .as_ref()
        .and_then(|status| status.operator_lease.as_deref());
    let probes = Probes {
        operator: operator::read(client, lease).await,
        ..Probes::default()
    };
    let verdict = etcd_cluster::verdict(&etcd, &probes, &reader.flags, reader.context.clock.now());
    let explained = Explained::etcd_cluster(&etcd, None, &verdict);
    Ok(Some(with_verdict(
        explained,
        &verdict,
        &probes.operator,
        &plan::View::from(&*etcd),
    )))
}

/// The verdict and the findings, above what `seedbed explain` says.
fn with_verdict(
    explained: Explained,
    verdict: &seedbed_diagnosis::Verdict,
    operator: &Operator,
    plan: &plan::View,
) -> Answer {
    let Explained {
        text: explanation,
        mut data,
        mut outcome,
    } = explained;
    let (head, details) = explanation.split_once('\n').unwrap_or_default();
    let mut text = Text::default();
    if verdict
        .findings
        .first()
        .is_some_and(|worst| worst.cause == Cause::OperatorDown)
    {
        text.push_toned(Tone::Critical, "This is stale, because no operator runs.\n");
        outcome = Outcome::ActionNeeded;
    }
    data["operator"] = json!(operator);
    let Verdict { next, act, .. } = &verdict.summary;
    text.push_toned(verdict.health, &format!("{head}."));
    text.push(&format!(" Next: {next}. Action needed: {act}.\n"));
    for finding in verdict.findings.iter().take(MAX_FINDINGS) {
        text.push("\n");
        text.push_headed(finding.severity, &finding.to_string());
    }
    text.push(details);
    Answer {
        text,
        data,
        code: outcome.exit_code(),
        progress: plan.progress_line(),
    }
}
