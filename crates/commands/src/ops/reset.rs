//! Takes a machine out of its cluster, and erases Kubernetes on it.

use std::fmt::Debug;
use std::io;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, Resource};
use seedbed_core::objects::{names, release};
use seedbed_operator::planners::machines_in;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::Result;
use super::inventory::Inventory;
use super::wait::{Wait, Waiter};
use crate::context::Context;
use crate::deliver::{self, Host, Ssh};

/// Longer than a drain takes by default.
const RELEASE: Duration = Duration::from_mins(30);

pub(crate) struct Reset<'a> {
    pub inventory: &'a Inventory,
    pub machine: &'a str,
    /// Where SSH reaches a machine that has left the list.
    pub destination: Option<&'a str>,
    /// `None`: no operator is told.
    pub seed: Option<Requests>,
    /// The machine may join again afterwards.
    pub returns: bool,
    pub has_agreed: bool,
}

/// `open_ssh` may ask for a password, which comes after the question.
pub(crate) async fn reset(
    context: &Context,
    request: Reset<'_>,
    open_ssh: impl FnOnce() -> io::Result<Ssh>,
) -> Result<()> {
    let former = former_host(&request)?;
    let Reset {
        inventory,
        machine,
        seed,
        returns,
        has_agreed,
        ..
    } = request;
    let host = former
        .as_ref()
        .map_or_else(|| inventory.host(machine), Ok)?;
    let name = &host.name;
    let gives_up = returns && inventory.lacks_spare;
    if gives_up && inventory.hosts.len() == 1 {
        return Err(
            format!("{name} has etcd's only member; add a spare to spec.machines first").into(),
        );
    }
    if gives_up {
        context.say(
            name,
            "has no spare: etcd is one member short until it is back",
        );
    }
    let warning = warning(&inventory.name, host, seed.is_some());
    context.confirm_name(&warning, name, has_agreed)?;
    // Before the cluster loses the machine.
    let ssh = open_ssh()?;
    let identity = match &seed {
        Some(seed) => inventory.identity(&seed.secrets).await?,
        None => None,
    };
    let session = deliver::identified(&ssh, host, identity).await?;
    if let Some(seed) = seed.as_ref().filter(|_| former.is_some()) {
        seed.check_unclaimed(inventory, host).await?;
    } else if let Some(seed) = &seed {
        context
            .step(
                "release the machine",
                released(inventory, seed, host, gives_up),
            )
            .await?;
    }
    let folders = inventory.folders.each_ref().map(String::as_str);
    let erased = context
        .step("erase the machine", deliver::erase(&session, folders))
        .await;
    erased.map_err(|error| format!("{name}: {error}"))?;
    context.say(
        name,
        "is erased; a reboot clears its packet filter and what its network plugin has left, too",
    );
    if let Some(seed) = seed.as_ref().filter(|_| returns) {
        if gives_up {
            seed.announce(inventory, host, false).await?;
        }
        seed.request(inventory, host, None).await?;
        let object = &inventory.arguments;
        context.say(
            name,
            &format!("may join again: seedbed deliver {object} {name}"),
        );
    }
    Ok(())
}

/// What the user has to agree to.
fn warning(cluster: &str, host: &Host, tells_operator: bool) -> String {
    let Host {
        name, destination, ..
    } = host;
    let mut warning = format!(
        "This erases Kubernetes on {name} of {cluster} ({destination}), with any etcd data and backups there."
    );
    if !tells_operator {
        warning += " If etcd needs its member, quorum is lost.";
    }
    warning
}

/// The machine, if it has left the list. It is known by its hostname, because another one may have its address by now.
fn former_host(request: &Reset<'_>) -> Result<Option<Host>> {
    let inventory = request.inventory;
    let name = request.machine;
    let Some(row) = inventory.former(name) else {
        if request.destination.is_some() {
            inventory.host(name)?;
            return Err(format!(
                "{name} is listed, so its ssh.destination counts; remove --destination"
            )
            .into());
        }
        return Ok(None);
    };
    if request.returns {
        return Err(format!(
            "{name} is not listed; leave out --return, and add it to spec.machines afterwards"
        )
        .into());
    }
    if !row.stage.is_over() {
        let object = &inventory.arguments;
        return Err(format!(
            "{name} still has its Node; seedbed explain {object} says what its removal waits for"
        )
        .into());
    }
    // Its entry is gone, so the login is that of the machines that are left.
    let login = inventory
        .hosts
        .iter()
        .find_map(|host| host.destination.split_once('@'));
    let address = row.address.as_ref().unwrap_or(&row.name);
    let recorded = login.map_or_else(|| address.clone(), |(user, _)| format!("{user}@{address}"));
    Ok(Some(Host {
        name: name.to_owned(),
        destination: request.destination.map_or(recorded, str::to_owned),
        address: None,
        hostname: None,
    }))
}

/// Requests the release of a machine, and waits for it. With `gives_up`, its member goes although no other takes its place.
async fn released(
    inventory: &Inventory,
    seed: &Requests,
    host: &Host,
    gives_up: bool,
) -> Result<(), String> {
    let (object, name, api) = (&inventory.arguments, &host.name, &seed.secrets);
    match inventory.secret(api, host).await? {
        Some(secret) if release::is_released(&secret) => return Ok(()),
        // Without its Secret, nothing says that a machine does not serve.
        None => {
            return Err(format!(
                "{name} has no Secret; if it serves in no cluster, add --force -f FILE"
            ));
        }
        Some(_) if !inventory.releases => {
            return Err(format!(
                "with etcd elsewhere, Seedbed releases no machine; delete the Node {name}, and add --force -f FILE"
            ));
        }
        Some(_) => seed.request(inventory, host, Some("seedbed reset")).await?,
    }
    if gives_up {
        seed.announce(inventory, host, true).await?;
    } else if inventory.lacks_spare {
        seed.context.say(
            name,
            "keeps a healthy member until a spare has taken over: add one to spec.machines, or run this with --return",
        );
    }
    let is_released = async || match inventory.secret(api, host).await {
        Ok(Some(secret)) if release::is_released(&secret) => Ok(()),
        // The API may be away for a moment, if it is that of the same cluster.
        _ => Err(Wait::For(format!(
            "its release; seedbed explain {object} says what that waits for"
        ))),
    };
    let hint = format!(
        "It was not erased. Run this again, or remove {} from its Secret to keep it",
        names::ANNOTATION_RELEASE_REQUESTED
    );
    let client = api.clone().into_client();
    let done = Waiter::new(&seed.context, name, RELEASE)
        .diagnosing(
            &client,
            api.namespace().unwrap_or_default(),
            &inventory.name,
        )
        .hint(&hint)
        .until(is_released)
        .await;
    if done.is_err() && gives_up {
        seed.announce(inventory, host, false).await?;
    }
    done
}

/// The objects whose annotations tell the operator about a reset.
pub(crate) struct Requests {
    context: Context,
    secrets: Api<Secret>,
    owners: Api<DynamicObject>,
}

impl Requests {
    pub(crate) fn new(
        context: &Context,
        client: Client,
        namespace: &str,
        inventory: &Inventory,
    ) -> Self {
        Self {
            context: context.clone(),
            secrets: Api::namespaced(client.clone(), namespace),
            owners: Api::namespaced_with(client, namespace, &inventory.resource),
        }
    }

    /// Fails if another object of the cluster has listed a machine since it has left.
    async fn check_unclaimed(&self, inventory: &Inventory, host: &Host) -> Result<(), String> {
        let name = inventory.secret_name(host);
        let found = self.secrets.get_metadata_opt(&name).await;
        let found = found
            .map_err(|error| format!("cannot read Secret {name}: {}", super::reason(&error)))?;
        if found.is_some() && inventory.secret(&self.secrets, host).await?.is_none() {
            return Err(format!(
                "{} belongs to another object by now; reset it through that one",
                host.name
            ));
        }
        Ok(())
    }

    /// Sets the request on a machine's Secret; `None` removes it.
    async fn request(
        &self,
        inventory: &Inventory,
        host: &Host,
        why: Option<&str>,
    ) -> Result<(), String> {
        let (name, key) = (
            inventory.secret_name(host),
            names::ANNOTATION_RELEASE_REQUESTED,
        );
        let done = annotate(&self.context, &self.secrets, &name, key, |_| {
            why.map(str::to_owned)
        })
        .await;
        done.map_err(|error| format!("cannot annotate Secret {name}: {error}"))
    }

    /// Adds a machine to those that are reimaged, or takes it off. Their members go without a replacement.
    async fn announce(
        &self,
        inventory: &Inventory,
        host: &Host,
        is_reimaged: bool,
    ) -> Result<(), String> {
        let change = |named: &str| {
            let others = machines_in(named).filter(|name| *name != host.name);
            let all: Vec<_> = others.chain(is_reimaged.then_some(&*host.name)).collect();
            (!all.is_empty()).then(|| all.join(","))
        };
        let key = names::ANNOTATION_REIMAGED;
        let done = annotate(&self.context, &self.owners, &inventory.name, key, change).await;
        done.map_err(|error| format!("cannot annotate {}: {error}", inventory.title))
    }
}

/// Changes an annotation. A missing one counts as empty, and `None` removes it.
async fn annotate<K: Resource + Clone + Debug + DeserializeOwned>(
    context: &Context,
    api: &Api<K>,
    name: &str,
    key: &str,
    change: impl Fn(&str) -> Option<String>,
) -> Result<(), String> {
    let attempt = async || {
        let stored = api.get_metadata(name).await?.metadata.annotations;
        let value = change(
            stored
                .unwrap_or_default()
                .get(key)
                .map_or("", String::as_str),
        );
        let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
        api.patch_metadata(name, &PatchParams::default(), &patch)
            .await
    };
    // The machine may have had the virtual IP.
    let patiently = async || match attempt().await {
        Err(kube::Error::Api(status)) if status.code < 500 => Err(Wait::Failed(status.message)),
        done => Ok(done.map(drop)?),
    };
    Waiter::new(context, name, Duration::from_secs(60))
        .until(patiently)
        .await
}
