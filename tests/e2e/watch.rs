//! Records every version of all objects of one kind.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use kube::core::{ApiResource, DynamicObject};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource};
use serde_json::Value;
use testbed::netns::Background;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;
use tokio_util::sync::CancellationToken;

use crate::stage::{MachineStage, SEED_LIMIT};

/// A watch in its own thread, which ends when this is dropped.
pub struct Watch {
    versions: Arc<Mutex<Vec<Value>>>,
    _watching: Background,
}

impl Watch {
    /// Starts a watch in the seed of a stage. Returns once it is established.
    pub fn begin<K: Resource<DynamicType = ()>>(stage: &MachineStage) -> Result<Self> {
        let netns = stage.seed.netns().context("the seed has no netns")?;
        Self::through::<K>(netns, stage.seed.admin_kubeconfig())
    }

    /// The same in any cluster.
    pub fn through<K: Resource<DynamicType = ()>>(
        netns: &str,
        kubeconfig: PathBuf,
    ) -> Result<Self> {
        let (resource, kind) = (ApiResource::erase::<K>(&()), K::kind(&()));
        let versions = Arc::<Mutex<Vec<Value>>>::default();
        let standing = CancellationToken::new();
        let (noted, up) = (Arc::clone(&versions), standing.clone());
        let watching = Background::start(
            netns,
            async move || {
                let client = testbed::seed_access::client(&kubeconfig).await?;
                let api: Api<DynamicObject> = Api::namespaced_with(client, NAMESPACE, &resource);
                let mut events =
                    std::pin::pin!(watcher(api, watcher::Config::default()).default_backoff());
                while let Some(event) = events.next().await {
                    match event {
                        Ok(watcher::Event::InitDone) => up.cancel(),
                        Ok(watcher::Event::Apply(object) | watcher::Event::InitApply(object)) => {
                            noted
                                .lock()
                                .unwrap_or_else(PoisonError::into_inner)
                                .push(serde_json::to_value(object)?)
                        }
                        // The watcher restarts by itself.
                        Ok(_) | Err(_) => {}
                    }
                }
                Ok(())
            },
            |error| testbed::progress::say(&format!("a watch ended: {error:#}")),
        );
        let watch = Self {
            versions,
            _watching: watching,
        };
        block_until(&format!("a watch of {kind}"), SEED_LIMIT, || {
            ensure!(standing.is_cancelled());
            Ok(())
        })?;
        Ok(watch)
    }

    /// The newest version of an object.
    pub fn newest(&self, name: &str) -> Option<Value> {
        let all = self.versions.lock().unwrap_or_else(PoisonError::into_inner);
        let mut found = all.iter().rev();
        found
            .find(|object| object["metadata"]["name"] == name)
            .cloned()
    }

    /// All versions of an object, each of them once.
    pub fn versions_of(&self, name: &str) -> Vec<Value> {
        let all = self.versions.lock().unwrap_or_else(PoisonError::into_inner);
        let mut found: Vec<Value> = Vec::new();
        for version in all
            .iter()
            .filter(|object| object["metadata"]["name"] == name)
        {
            // After an interruption, the watch repeats the present version.
            let number = &version["metadata"]["resourceVersion"];
            if !found
                .iter()
                .any(|seen| &seen["metadata"]["resourceVersion"] == number)
            {
                found.push(version.clone());
            }
        }
        found
    }
}
