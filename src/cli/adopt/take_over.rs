//! The steps of an adoption. Each looks first, so the command can be repeated.
//!
//! The seed gets the keys before any machine gets an agent. So the agents' CA is recorded before it is used, and the operator
//! cannot touch a machine before that has its notes.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Node, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    Condition, ManagedFieldsEntry, OwnerReference,
};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::api::{CONTROL_PLANE, Workload};
use super::review::{Review, Work};
use super::survey::{AT_ONCE, Survey, inventories};
use super::{Adopt, Result, examine, obstacles};
use crate::capsule::{Capsule, Owner};
use crate::conditions::{AGENTS_CONNECTED, READY, UP_TO_DATE, is_true};
use crate::controllers::etcd_cluster::BackupRecord;
use crate::crd::{ControlPlane, Founding, FoundingMember, Ledger, MemberSlot, NodePool};
use crate::deliver::{self, Delivery, Program, Ssh};
use crate::domain::shell_word;
use crate::machine::{AGENT_MANIFEST, NodeFile};
use crate::membership::LedgerRecord;
use crate::objects::kept::Kept;
use crate::objects::names;
use crate::objects::secrets::SecretMaker;
use crate::ops::access::{Access, signer};
use crate::ops::cluster::Cluster;
use crate::ops::manifest::Manifest;
use crate::ops::operator::Operator;
use crate::ops::seed::Seed;
use crate::ops::state::State;
use crate::ops::transfer::transfer;
use crate::ops::wait::{Wait, Waiter};
use crate::pki::inventory::kubelet_client;
use crate::pki::issue::issue_leaf;
use crate::pki::secret_names::PkiSecret;
use crate::pki::{Ca, valid_until};
use crate::reporter::{confirm, say, step};
use crate::runtime::clock::Clock;
use crate::workload::{FIELD_MANAGER, NodeMarks, node_marks, running_config};

/// How long API servers may take to come back with new certificates.
const REVIVAL: Duration = Duration::from_secs(300);

/// Returns what to tell the user.
pub(super) async fn take_over(args: &Adopt, mut manifest: Manifest, ssh: &Ssh) -> Result<String> {
    let (name, namespace) = (
        manifest.control_planes[0].name_any(),
        manifest.namespace().unwrap_or_default(),
    );
    let outside = args
        .seed
        .as_ref()
        .map(|path| Seed::of(path, "--seed", &namespace))
        .transpose()?;
    let program = outside
        .is_none()
        .then(|| Program::read(args.options.binary.as_deref()))
        .transpose()?;
    let (survey, workload, mut review) = Box::pin(confirmed(
        args,
        &mut manifest,
        outside.as_ref(),
        program.as_ref(),
        ssh,
    ))
    .await?;

    let seed = outside.unwrap_or_else(|| Seed::over(workload.client.clone(), &namespace));
    let mut state = None;
    if let Some(program) = &program {
        let state = state.insert(State::at(args.state.clone(), &name));
        state.lock()?;
        state.add_recipients(&args.recipients, &manifest)?;
        step(
            "install the operator",
            install(&manifest, &review, &workload, program, state, ssh),
        )
        .await?;
        let annotations = manifest.control_planes[0].annotations_mut();
        annotations.insert("seedbed.dev/protected".to_owned(), "true".to_owned());
    }
    step("label the Nodes", mark(&workload, &review)).await?;
    step("mark kube-proxy", mark_kube_proxy(&workload, &review)).await?;
    let said = step(
        "store the keys",
        transfer(capsule(&manifest, &review)?, None, &seed),
    )
    .await?;
    step("read the keys back", read_back(&seed, &survey, &mut review)).await?;
    step(
        "add the agents",
        add_agents(args, &manifest, &survey, &review, &seed, ssh),
    )
    .await?;
    step(
        "wait for the operator",
        settled(&seed, &manifest, review.renews),
    )
    .await?;
    let Some(state) = state else {
        return Ok(said);
    };
    let save = async || state.refresh(&seed.client(), &name, &namespace).await;
    Waiter::new(&name, REVIVAL).until(save).await?;
    Ok(state.summary(&name, &namespace))
}

/// An earlier run may have stored other leaves than this one has issued.
async fn read_back(seed: &Seed, survey: &Survey, review: &mut Review) -> Result<()> {
    let name = review.control_plane().name.clone();
    for (secret, data) in &mut review.keys.0 {
        let stored = seed.get::<Secret>(&secret.name(&name)).await?;
        *data = stored.and_then(|stored| stored.data).unwrap_or_default();
    }
    review.compare(&survey.machines, Clock::system().now())
}

/// Looks, and asks. A cluster with expired certificates is brought back, and looked at again. `program` is to become its image.
async fn confirmed(
    args: &Adopt,
    manifest: &mut Manifest,
    outside: Option<&Seed>,
    program: Option<&Program>,
    ssh: &Ssh,
) -> Result<(Survey, Workload, Review)> {
    let name = manifest.control_planes[0].name_any();
    let (mut is_confirmed, mut told) = (false, Vec::new());
    loop {
        let survey = Survey::of(manifest, ssh).await?;
        obstacles::of_machines(&survey.machines)?;
        let workload = survey.workload().await?;
        let mut review = examine(manifest, &survey, workload.as_ref()).await?;
        let is_known = match (outside, &workload) {
            (Some(seed), _) => seed.get::<ControlPlane>(&name).await?.is_some(),
            (None, Some(own)) if own.has_kinds().await? => {
                let seed = Seed::over(own.client.clone(), &review.control_plane().namespace);
                seed.get::<ControlPlane>(&name).await?.is_some()
            }
            (None, _) => false,
        };
        if let Some(found) = survey
            .machines
            .iter()
            .find(|it| !is_known && it.files.contains_key(AGENT_MANIFEST))
        {
            let text = "has the agent of another seed; give that as --seed, or use seedbed move, or --undo";
            review.findings.obstacle(&found.name, text);
        }
        for found in &survey.machines {
            if let Some(why) = program.and_then(|it| it.unfit_for(&found.facts, false)) {
                let text = format!("{why}. An image in a registry also needs --seed");
                review.findings.obstacle(&found.name, text);
            }
        }
        if is_confirmed {
            review.findings.notes.retain(|note| !told.contains(note));
            (review.findings).tell_after("the cluster has new certificates, but is not adopted")?;
        } else {
            review.findings.tell()?;
            told.clone_from(&review.findings.notes);
            let to = outside.map_or_else(
                || "the cluster itself, which gets the operator".to_owned(),
                Seed::to_string,
            );
            let count = survey.machines.len();
            confirm(
                &format!("Store the keys of {name} in {to}, and add agents to {count} machines?"),
                args.yes,
            )?;
        }
        match workload {
            Some(workload) if !review.has_expired() => return Ok((survey, workload, review)),
            _ if is_confirmed => {
                return Err(
                    "new certificates count as expired; correct this computer's clock".into(),
                );
            }
            _ => revive(&survey, &review).await?,
        }
        is_confirmed = true;
    }
}

/// Replaces the certificates that have expired, and waits for the API servers.
async fn revive(survey: &Survey, review: &Review) -> Result<()> {
    let (control_plane, clock) = (review.control_plane(), Clock::system());
    let ca = review.keys.0.get(&PkiSecret::Ca(Ca::Cluster));
    let ca = signer("ca", ca.ok_or("the cluster has no CA")?)?;
    let mut scripts = Vec::new();
    for (found, work) in survey.machines.iter().zip(&review.work) {
        let mut script = calls("replace", &work.renewed);
        if valid_until(&found.kubelet_certificate()).is_some_and(|until| until <= clock.now()) {
            let spec = kubelet_client(&found.name.parse()?);
            let pair = issue_leaf(
                &spec,
                &ca,
                control_plane.key_algorithm,
                control_plane.leaf_validity,
                clock.now(),
            )?;
            let _ = writeln!(
                script,
                "kubelet_certificate {}",
                STANDARD.encode(pair.certificate_pem + &pair.key_pem)
            );
        }
        scripts.push(work.has_expired.then(|| script + "restart\n"));
    }
    run(survey, scripts, "renewing its certificates").await?;
    let are_ready = async || match survey.workload().await {
        Ok(Some(workload)) if workload.is_whole() => Ok(()),
        Ok(_) => Err(Wait::For("its API servers".to_owned())),
        Err(error) => Err(Wait::Failed(error.to_string())),
    };
    let hint = "The certificates are new. Give every machine of the control plane, see journalctl -u kubelet there, and run the \
                same command again";
    Ok(Waiter::new(&control_plane.name, REVIVAL)
        .hint(hint)
        .until(are_ready)
        .await?)
}

/// Installs the operator in the cluster itself, as `seedbed up` does.
async fn install(
    manifest: &Manifest,
    review: &Review,
    workload: &Workload,
    program: &Program,
    state: &State,
    ssh: &Ssh,
) -> Result<()> {
    let hosts: Vec<_> = inventories(manifest)
        .into_iter()
        .flat_map(|it| it.hosts)
        .collect();
    let access = Access::of(&workload.ca_pem, &workload.identity);
    let cluster = Cluster::reach(review.control_plane(), &access, ssh, &hosts).await?;
    let operator = Operator::new(review.control_plane(), program);
    if operator.is_due(&cluster).await? {
        deliver::bring_image_if(ssh, &hosts, program, "kubernetes").await?;
        operator.prepare(&cluster, state).await?;
        operator.install(&cluster).await?;
    }
    Ok(())
}

/// Labels the Nodes as if the operator had marked them before. It would take them for new ones, and bring back what people and
/// network plugins have removed: the exclusion from load balancers, and taints that evict pods.
async fn mark(workload: &Workload, review: &Review) -> Result<()> {
    let workers = review.objects.node_pools.iter().flat_map(|pool| {
        pool.listed().filter_map(|name| {
            Some(NodeMarks {
                node: name.clone(),
                labels: BTreeMap::new(),
                taints: pool.worker(name.as_str())?.taints.to_vec(),
                cri_socket: None,
            })
        })
    });
    let api = Api::<Node>::all(workload.client.clone());
    let params = PatchParams::apply(FIELD_MANAGER).force();
    for marks in node_marks(review.control_plane())
        .into_iter()
        .chain(workers)
    {
        let of_new = marks.change(&Node::default().into()).labels;
        let (name, mut labels) = (marks.node.as_str(), of_new.unwrap_or_default());
        labels.retain(|label, _| {
            label == CONTROL_PLANE || label.starts_with(names::NODE_LABEL_TAINT)
        });
        let is_ours = |it: &ManagedFieldsEntry| it.manager.as_deref() == Some(FIELD_MANAGER);
        if !labels.is_empty()
            && !api
                .get_metadata(name)
                .await?
                .managed_fields()
                .iter()
                .any(is_ours)
        {
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}});
            api.patch_metadata(name, &params, &Patch::Apply(node))
                .await?;
        }
    }
    Ok(())
}

/// Notes that kube-proxy runs with the configuration of the manifest, or the operator would restart it.
async fn mark_kube_proxy(workload: &Workload, review: &Review) -> Result<()> {
    let api = Api::<DaemonSet>::namespaced(workload.client.clone(), "kube-system");
    for desired in &review.rendered[0].workload_objects {
        if let Some(patch) = running_config(&desired.object) {
            api.patch_metadata(
                desired.name(),
                &PatchParams::default(),
                &Patch::Merge(patch),
            )
            .await?;
        }
    }
    Ok(())
}

/// What a seed would know of this cluster if it had made it.
fn capsule(manifest: &Manifest, review: &Review) -> Result<Capsule> {
    let (object, control_plane) = (&manifest.control_planes[0], review.control_plane());
    let name = &control_plane.name;
    let maker = SecretMaker {
        name,
        namespace: &control_plane.namespace,
        label: names::LABEL_CONTROL_PLANE,
        owner: &OwnerReference::default(),
    };
    let keys = review.keys.0.iter();
    let mut secrets: Vec<Secret> = keys
        .map(|(secret, data)| maker.pki_secret(secret, data.clone()))
        .collect();
    for (machine, contents) in &review.rendered[0].machines {
        let config = contents.assemble(control_plane.size_budget_bytes)?;
        secrets.push(maker.machine_config(
            names::worker_config(name, machine),
            machine,
            &config,
            None,
        ));
    }
    let secrets: BTreeMap<_, _> = secrets.into_iter().map(|it| (it.name_any(), it)).collect();
    let kept = Kept::default().following(object, &secrets, &[], ledger(review)?);

    let mut capsule = Capsule::new(Owner::ControlPlane(Box::new(object.clone())));
    (capsule.summary, capsule.ledger, capsule.secrets) = (kept.summary, kept.ledger, kept.secrets);
    capsule.summary.has_run = true;
    capsule.node_pools.clone_from(&manifest.node_pools);
    capsule.user_secrets = manifest.secrets.values().cloned().collect();
    capsule.user_config_maps = manifest.config_maps.values().cloned().collect();
    Ok(capsule)
}

/// All members are founders that have started, so no machine config ever founds etcd again.
fn ledger(review: &Review) -> serde_json::Result<Option<String>> {
    let Some((cluster, ids)) = &review.members else {
        return Ok(None);
    };
    let members = review.founding.members.iter();
    let founders = members.clone().map(|member| FoundingMember {
        name: member.name.clone(),
        peer_url: member.peer_url.clone(),
    });
    let slots = members.zip(ids).map(|(member, id)| MemberSlot {
        machine: member.machine.clone(),
        member_id: Some(id.to_string()),
        started: true,
        ..MemberSlot::default()
    });
    let founding = Founding {
        token: review.founding.token.clone(),
        members: founders.collect(),
    };
    let record = BackupRecord {
        ledger: Some(Ledger {
            founding: Some(founding.clone()),
            slots: slots.collect(),
            ..Ledger::default()
        }),
        founding: LedgerRecord {
            founding,
            cluster_id: Some(cluster.to_string()),
        },
        lost_revision: None,
    };
    serde_json::to_string(&record).map(Some)
}

/// Gives machines their notes and the guard, and then their agents from the scripts that the operator has published.
async fn add_agents(
    args: &Adopt,
    manifest: &Manifest,
    survey: &Survey,
    review: &Review,
    seed: &Seed,
    ssh: &Ssh,
) -> Result<()> {
    let mut stored = manifest.clone();
    stored.control_planes[0] = seed.until(&review.control_plane().name, |_| Ok(())).await?;
    for pool in &mut stored.node_pools {
        *pool = seed.until(&pool.name_any(), |_| Ok(())).await?;
    }
    let (secrets, mut targets) = (Api::namespaced(seed.client(), &seed.namespace), Vec::new());
    for inventory in inventories(&stored) {
        for host in &inventory.hosts {
            targets.push(inventory.awaited_target(&secrets, host).await?);
        }
    }
    let delivery = Delivery::check(ssh, &targets, &args.options).await?;
    let etcd = review.control_plane().etcd.stacked();
    let scripts =
        survey
            .machines
            .iter()
            .zip(&review.work)
            .map(|(found, Work { added, own, .. })| {
                let guard = etcd
                    .filter(|_| found.serves())
                    .map(|etcd| format!("guard {}\n", shell_word(&etcd.data_dir)));
                let script = calls("add", added) + &calls("put", own) + &guard.unwrap_or_default();
                (!found.files.contains_key(AGENT_MANIFEST)).then_some(script)
            });
    run(survey, scripts.collect(), "noting its files").await?;
    Ok(delivery.run().await?)
}

/// Waits until the operator has heard from all agents, and finds nothing to change unless it `renews` certificates.
async fn settled(seed: &Seed, manifest: &Manifest, renews: bool) -> Result<ControlPlane> {
    let holds = |conditions: &[Condition], wanted: &[&str]| {
        let Some(lacking) = wanted.iter().find(|one| !is_true(conditions, one)) else {
            return Ok(());
        };
        let said = conditions.iter().find(|one| one.type_ == *lacking);
        Err(format!(
            "{lacking} is not true yet: {}",
            said.map_or("", |it| &it.message)
        ))
    };
    for pool in &manifest.node_pools {
        let is_so = |pool: &NodePool| {
            holds(
                pool.status.as_ref().map_or(&[], |it| &it.conditions),
                &[AGENTS_CONNECTED, UP_TO_DATE],
            )
        };
        seed.until(&pool.name_any(), is_so).await?;
    }
    let wanted = &[READY, AGENTS_CONNECTED, UP_TO_DATE][..if renews { 2 } else { 3 }];
    let is_so = |object: &ControlPlane| {
        holds(
            object.status.as_ref().map_or(&[], |it| &it.conditions),
            wanted,
        )
    };
    seed.until(&manifest.control_planes[0].name_any(), is_so)
        .await
}

/// A call of this function of `write.sh` for each file.
fn calls(function: &str, files: &[NodeFile]) -> String {
    files.iter().fold(String::new(), |mut text, file| {
        let (path, content) = (shell_word(&file.path), STANDARD.encode(&*file.content));
        let _ = writeln!(text, "{function} {:o} {path} '{content}'", file.mode);
        text
    })
}

/// Runs the calls for each machine that has some. Half of them do nothing, because only the last line makes them.
async fn run(survey: &Survey, scripts: Vec<Option<String>>, what: &str) -> Result<()> {
    let all = survey
        .each()
        .zip(scripts)
        .filter_map(|((found, session), calls)| {
            let script = format!(
                "{}\nmain() {{\n:\n{}}}\nmain </dev/null\n",
                include_str!("write.sh"),
                calls?
            );
            Some(async move {
                say(&found.name, what);
                let done = session.run("exec sh", &[], script.as_bytes()).await;
                done.map(drop).map_err(|error| {
                    format!(
                        "{}: {error}\nRun the same command again once that is solved.",
                        found.name
                    )
                })
            })
        });
    Ok(stream::iter(all)
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await?)
}
