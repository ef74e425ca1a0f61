//! The steps of an adoption. Each looks first, so the command can be repeated.
//!
//! The seed gets the keys before any machine gets an agent. So the agents' CA is recorded before it is used, and the operator
//! cannot touch a machine before that has its notes.

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Api, ResourceExt};
use seedbed_core::conditions::{AGENTS_CONNECTED, READY, UP_TO_DATE, is_true};
use seedbed_core::crd::{ControlPlane, NodePool};
use seedbed_core::domain::shell_word;
use seedbed_core::machine::AGENT_MANIFEST;
use seedbed_core::objects::names::ANNOTATION_PROTECTED;

use super::api::Workload;
use super::capsule::capsule;
use super::review::{Review, Work};
use super::revive::revive;
use super::survey::{Survey, calls, inventories};
use super::{COMPARING, Request, Result, examine, marks, obstacles};
use crate::context::Context;
use crate::deliver::{self, Delivery, NodeState, Program, Ssh};
use crate::ops::access::Access;
use crate::ops::apply;
use crate::ops::cluster::{Cluster, TIMEOUT};
use crate::ops::manifest::Manifest;
use crate::ops::operator::{Installed, Operator};
use crate::ops::seed::Seed;
use crate::ops::state::State;
use crate::ops::transfer::{Origin, transfer};
use crate::ops::wait::Waiter;

/// Returns what to tell the user.
pub(crate) async fn take_over(
    args: &Request<'_>,
    mut manifest: Manifest,
    ssh: &Ssh,
) -> Result<String> {
    let context = &ssh.context;
    check(context, &mut manifest)?;
    let (name, namespace) = (
        manifest.control_planes[0].name_any(),
        manifest.namespace().unwrap_or_default(),
    );
    let outside = args
        .seed
        .map(|path| Seed::of(context, path, "--seed", &namespace))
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

    let seed = outside.unwrap_or_else(|| Seed::over(context, workload.client.clone(), &namespace));
    let mut state = None;
    if let Some(program) = &program {
        let state = state.insert(State::at(args.state.clone(), &name));
        state.lock()?;
        state.add_recipients(context, args.recipients, &manifest)?;
        context
            .step(
                "install the operator",
                install(&manifest, &review, &workload, program, state, ssh),
            )
            .await?;
        let annotations = manifest.control_planes[0].annotations_mut();
        annotations.insert(ANNOTATION_PROTECTED.to_owned(), "true".to_owned());
    }
    context
        .step("label the Nodes", marks::nodes(&workload, &review))
        .await?;
    context
        .step("mark kube-proxy", marks::kube_proxy(&workload, &review))
        .await?;
    let store = transfer(
        capsule(&manifest, &review)?,
        Origin::Stored(Some(&manifest)),
        &seed,
    );
    let said = context.step("store the keys", store).await?;
    context
        .step("read the keys back", read_back(&seed, &survey, &mut review))
        .await?;
    let agents = add_agents(args, &manifest, &survey, &review, &seed, ssh);
    context.step("add the agents", agents).await?;
    context
        .step(
            "wait for the operator",
            settled(&seed, &manifest, review.renews),
        )
        .await?;
    match state {
        Some(state) => save(&state, &seed, &name).await,
        None => Ok(said),
    }
}

fn check(context: &Context, manifest: &mut Manifest) -> Result<()> {
    for text in &manifest.skipped {
        context.say("warning", text);
    }
    obstacles::of_manifest(manifest)?;
    apply::check(manifest)?;
    apply::note(manifest);
    Ok(())
}

/// Fills the state directory. Returns what to tell the user.
async fn save(state: &State, seed: &Seed, name: &str) -> Result<String> {
    let (context, client) = (&seed.context, seed.client());
    let refresh = async || state.refresh(context, &client, name, &seed.namespace).await;
    Waiter::new(context, name, TIMEOUT).until(refresh).await?;
    Ok(state.first_advice(name))
}

/// An earlier run may have stored other leaves than this one has issued.
async fn read_back(seed: &Seed, survey: &Survey, review: &mut Review) -> Result<()> {
    let name = review.control_plane().name.clone();
    for (secret, data) in &mut review.keys.0 {
        let stored = seed.get::<Secret>(&secret.name(&name)).await?;
        *data = stored.and_then(|stored| stored.data).unwrap_or_default();
    }
    review.compare(&survey.machines, seed.context.clock.now())
}

/// Looks, and asks. A cluster with expired certificates is brought back, and looked at again. `program` is to become its image.
async fn confirmed(
    args: &Request<'_>,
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
        let workload = survey.workload(ssh).await?;
        let examined = examine(&ssh.context, manifest, &survey, workload.as_ref());
        let mut review = ssh.context.show_if_slow(&name, COMPARING, examined).await?;
        let is_known = match (outside, &workload) {
            (Some(seed), _) => seed.get::<ControlPlane>(&name).await?.is_some(),
            (None, Some(own)) if own.has_kinds().await? => {
                let seed = Seed::over(
                    &ssh.context,
                    own.client.clone(),
                    &review.control_plane().namespace,
                );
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
            if let Some(why) = program.and_then(|program| found.unfit_for(program)) {
                let text = format!("{why}. An image in a registry also needs --seed");
                review.findings.obstacle(&found.name, text);
            }
        }
        if is_confirmed {
            review.findings.notes.retain(|note| !told.contains(note));
            (review.findings).tell_after(
                &ssh.context,
                "the cluster has new certificates, but is not adopted",
            )?;
        } else {
            review.findings.tell(&ssh.context)?;
            told.clone_from(&review.findings.notes);
            let to = outside.map_or_else(
                || "the cluster itself, which gets the operator".to_owned(),
                Seed::to_string,
            );
            let count = survey.machines.len();
            ssh.context.confirm(
                &format!("Store the keys of {name} in {to}, and add agents to {count} machines?"),
                args.has_agreed,
            )?;
        }
        match workload {
            Some(workload) if !review.has_expired() => return Ok((survey, workload, review)),
            _ if is_confirmed => {
                return Err(
                    "new certificates count as expired; correct this computer's clock".into(),
                );
            }
            _ => {
                ssh.context
                    .step("renew the certificates", revive(&survey, &review, ssh))
                    .await?
            }
        }
        is_confirmed = true;
    }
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
    let operator = Operator::new(review.control_plane(), &manifest.control_planes[0], program);
    if operator.installed(&cluster).await? == Installed::Outdated {
        deliver::bring_image_if(ssh, &hosts, program, |facts| facts.has_kubernetes).await?;
        operator.prepare(&cluster, state).await?;
        operator.install(&cluster).await?;
    }
    Ok(())
}

/// Gives machines their notes and the guard, and then their agents from the scripts that the operator has published.
async fn add_agents(
    args: &Request<'_>,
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
            // An adoption restarts no kubelet.
            targets
                .push_mut(
                    inventory
                        .awaited_target(&ssh.context, &secrets, host)
                        .await?,
                )
                .node = NodeState::Fine;
        }
    }
    let delivery = Delivery::check(ssh, &targets, args.options).await?;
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
    survey.write(scripts.collect(), "noting its files").await?;
    delivery.run().await?;
    Ok(())
}

/// Waits until the operator has heard from all agents, and finds nothing to change unless it `renews` certificates.
async fn settled(seed: &Seed, manifest: &Manifest, renews: bool) -> Result<ControlPlane> {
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

/// Fails with the message of the first of the `wanted` conditions that is not true.
fn holds(conditions: &[Condition], wanted: &[&str]) -> std::result::Result<(), String> {
    let Some(lacking) = wanted.iter().find(|one| !is_true(conditions, one)) else {
        return Ok(());
    };
    let said = conditions.iter().find(|one| one.type_ == *lacking);
    let why = said
        .map(|it| it.message.clone())
        .filter(|it| !it.is_empty());
    Err(why.unwrap_or_else(|| "its operator has not reported on it yet".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_quotes_the_message_of_a_condition_and_not_its_type() {
        let conditions: Vec<Condition> = serde_json::from_value(serde_json::json!([
            {"type": READY, "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"},
            {"type": AGENTS_CONNECTED, "status": "False", "reason": "Silent", "message": "server-3 does not answer", "lastTransitionTime": "2026-01-01T00:00:00Z"},
        ]))
        .unwrap();
        let why = |wanted: &[&str]| holds(&conditions, wanted).err();
        assert_eq!(why(&[READY]), None);
        assert_eq!(
            why(&[READY, AGENTS_CONNECTED, UP_TO_DATE]).unwrap(),
            "server-3 does not answer"
        );
        assert_eq!(
            why(&[READY, UP_TO_DATE]).unwrap(),
            "its operator has not reported on it yet"
        );
    }
}
