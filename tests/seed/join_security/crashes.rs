//! Tokens of many pools are replaced while the operator is killed again and again. User data never names a token that does not
//! exist.
//!
//! The operator replaces a token when the lifetime in the spec becomes more than twice of what is left. So every token lives
//! for minutes at least, and none expires because operators that live for seconds did not get to it. If one is missing,
//! something was created or deleted in the wrong order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ListParams;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use seedbed::crd::NodePool;
use serde_json::json;
use testbed::wait::until_within;

use super::cluster::{Cluster, run, token_in};

const POOLS: usize = 100;
/// Each is more than twice the one before.
const TTLS: [&str; 6] = ["30m", "61m", "125m", "5h", "11h", "23h"];
/// No further round begins after this time, once every token was replaced twice.
const LONG: Duration = Duration::from_secs(60);
/// Timeout of a round, which replaces every token once.
const ROUND: Duration = Duration::from_secs(600);

#[test]
fn no_user_data_names_a_token_that_is_not_there() {
    let seed = testbed::random::seed("SEED");
    run("crashes", async |cluster| {
        let mut random = StdRng::seed_from_u64(seed);
        for_all(async |name| {
            let spec = json!({"maxNodes": 1, "token": {"ttl": TTLS[0]}});
            cluster.pool(&name, spec).await.map(drop)
        })
        .await?;
        let (watch, kills) = (Watch::default(), AtomicUsize::new(0));
        let working = async {
            let began = Instant::now();
            replaced(cluster, &BTreeMap::new()).await?;
            let undisturbed = began.elapsed();
            // Killing never ends by itself.
            tokio::select! {
                rounds = replace(cluster) => rounds,
                failed = kill(cluster, &mut random, undisturbed, &kills) => failed,
            }
        };
        let rounds: usize = tokio::select! {
            rounds = working => rounds?,
            failed = watch.watch(cluster) => failed?,
        };
        // The operator may just have been killed.
        cluster.restart(Duration::ZERO).await?;
        watch.look(cluster).await?;
        let Watch { seen, looks, .. } = watch;
        let (seen, looks) = (seen.into_inner().unwrap().len(), looks.into_inner());
        println!(
            "{POOLS} pools, {rounds} replacements of all, {} kills; {seen} tokens seen in user \
             data by {looks} looks",
            kills.into_inner(),
        );
        ensure!(rounds >= 2 && seen > 2 * POOLS && looks > 20);
        Ok(())
    });
}

fn names() -> impl Iterator<Item = String> {
    (0..POOLS).map(|number| format!("p-{number}"))
}

async fn for_all(work: impl AsyncFn(String) -> Result<()>) -> Result<()> {
    let work = &work;
    let done = stream::iter(names()).map(|name| work(name));
    let done: Vec<_> = done.buffer_unordered(16).collect().await;
    done.into_iter().collect()
}

/// Makes all tokens due and waits until they are replaced, several times. Returns the number of rounds.
async fn replace(cluster: &Cluster<'_>) -> Result<usize> {
    let began = Instant::now();
    let mut rounds = 0;
    for ttl in &TTLS[1..] {
        let before = ids(cluster).await?;
        let longer = json!({"spec": {"token": {"ttl": ttl}}});
        for_all(async |name| {
            cluster
                .space
                .patch::<NodePool>(&name, &longer)
                .await
                .map(drop)
        })
        .await?;
        replaced(cluster, &before).await?;
        rounds += 1;
        println!(
            "{rounds}: all replaced, {:.0} s",
            began.elapsed().as_secs_f64()
        );
        if rounds >= 2 && began.elapsed() > LONG {
            break;
        }
    }
    Ok(rounds)
}

/// Waits until the user data of every pool names another token than before.
async fn replaced(cluster: &Cluster<'_>, before: &BTreeMap<String, String>) -> Result<()> {
    until_within("new tokens", ROUND, async || {
        // Listing all of them takes time from the operator.
        tokio::time::sleep(Duration::from_millis(150)).await;
        let now = ids(cluster).await?;
        let new = now
            .iter()
            .filter(|(secret, id)| before.get(*secret) != Some(*id));
        let new = new.count();
        ensure!(new == POOLS, "{new} of {POOLS} are new");
        Ok(())
    })
    .await
}

/// Replaces the operator again and again, for ever. None lives as long as `undisturbed`, the time in which one can replace all
/// tokens. On a busy machine, operators that live for seconds would hardly get beyond their start.
async fn kill(
    cluster: &Cluster<'_>,
    random: &mut StdRng,
    undisturbed: Duration,
    kills: &AtomicUsize,
) -> Result<usize> {
    loop {
        tokio::time::sleep(undisturbed.mul_f64(random.random_range(0.05..0.8))).await;
        cluster.restart(Duration::ZERO).await?;
        kills.fetch_add(1, Ordering::Relaxed);
    }
}

fn configs() -> ListParams {
    ListParams::default().labels("seedbed.dev/content=machine-config,seedbed.dev/node-pool")
}

/// The token ID in the annotations of each Secret.
async fn ids(cluster: &Cluster<'_>) -> Result<BTreeMap<String, String>> {
    let list = cluster
        .space
        .api::<Secret>()
        .list_metadata(&configs())
        .await?;
    let named = list.items.iter().filter_map(|secret| {
        let id = secret.annotations().get("seedbed.dev/token-id")?;
        (!id.is_empty()).then(|| (secret.name_any(), id.clone()))
    });
    Ok(named.collect())
}

/// UID and resource version of a Secret.
type Version = (Option<String>, Option<String>);

/// Compares user data with the tokens in the workload cluster all the time.
#[derive(Default)]
struct Watch {
    /// The token in the user data of each version of a Secret.
    parsed: Mutex<BTreeMap<Version, Option<String>>>,
    /// Tokens that user data named, by ID: when each was seen last, and when it expires.
    seen: Mutex<BTreeMap<String, (Instant, String)>>,
    looks: AtomicUsize,
}

impl Watch {
    async fn watch(&self, cluster: &Cluster<'_>) -> Result<usize> {
        loop {
            self.look(cluster).await?;
            // The operator needs the CPU as well.
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }

    /// Reads user data first and tokens second, because a token that user data no longer names lives on for one TTL. A missing
    /// token is a failure only if user data still names it.
    async fn look(&self, cluster: &Cluster<'_>) -> Result<()> {
        let named = self.named(cluster).await?;
        let live = cluster.tokens().await?;
        let mut missing = BTreeSet::new();
        for (secret, token) in named {
            let (id, value) = token.split_once('.').context("a token without a dot")?;
            let Some(found) = live.get(id).and_then(|found| found.data.as_ref()) else {
                missing.insert((secret, token));
                continue;
            };
            let same = found["token-secret"].0 == value.as_bytes();
            ensure!(same, "token {id} in {secret} has another value");
            let expiration = String::from_utf8(found["expiration"].0.clone())?;
            let mut seen = self.seen.lock().unwrap();
            seen.insert(id.to_owned(), (Instant::now(), expiration));
        }
        self.looks.fetch_add(1, Ordering::Relaxed);
        if missing.is_empty() {
            return Ok(());
        }
        let named = self.named(cluster).await?;
        let Some((secret, token)) = missing.intersection(&named).next() else {
            return Ok(());
        };
        let id = super::cluster::id(token);
        let known = match self.seen.lock().unwrap().get(id) {
            None => "it was never seen".to_owned(),
            Some((at, expiration)) => {
                let ago = at.elapsed().as_secs_f64();
                format!("it was there {ago:.1} s ago, to expire at {expiration}")
            }
        };
        bail!("{secret} names token {id}, which is not there; {known}")
    }

    /// The tokens in user data, with the names of the Secrets. Reads only Secrets that have changed, because all of them are
    /// megabytes.
    async fn named(&self, cluster: &Cluster<'_>) -> Result<BTreeSet<(String, String)>> {
        let secrets = cluster.space.api::<Secret>();
        let mut named = BTreeSet::new();
        for listed in secrets.list_metadata(&configs()).await?.items {
            let name = listed.name_any();
            let version = (listed.uid(), listed.resource_version());
            let parsed = self.parsed.lock().unwrap().get(&version).cloned();
            let token = match parsed {
                Some(token) => token,
                None => {
                    let Some(secret) = secrets.get_opt(&name).await? else {
                        continue;
                    };
                    let token = token_in(&secret);
                    let version = (secret.uid(), secret.resource_version());
                    self.parsed.lock().unwrap().insert(version, token.clone());
                    token
                }
            };
            named.extend(token.map(|token| (name, token)));
        }
        Ok(named)
    }
}
