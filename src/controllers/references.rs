//! Reads what a spec refers to: keys of Secrets and ConfigMaps in its namespace.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::bounds::Bound;
use seedbed_core::objects::referenced::{Found, by_object, of_config_map, of_secret, take};
use seedbed_core::resolve::fields::{Content, ContentKind, ContentRef, ReferencedData};
use sha2::{Digest, Sha256};

use super::context::{Context, ObjectContext};
use super::error::Error;

/// Reads the contents of `references`, without those that do not exist: resolving reports these. Reads each object once,
/// however many of its keys are referred to.
pub async fn contents<M>(
    object: &impl ResourceExt,
    references: BTreeSet<ContentRef>,
    context: &ObjectContext<'_, M>,
) -> Result<ReferencedData, Error> {
    let mut contents = ReferencedData::default();
    let mut left = Bound::ReferencedBytes.limit();
    for ((kind, name), references) in by_object(references) {
        let Some(found) = read(object, kind, &name, context).await? else {
            continue;
        };
        let before = left;
        take(found, references, &mut left, &mut contents);
        context.hold(object, before - left)?;
    }
    Ok(contents)
}

/// SHA-256 of references and contents.
pub fn digest(contents: &ReferencedData) -> [u8; 32] {
    let mut hash = Sha256::new();
    for (reference, content) in contents {
        hash.update(reference.to_string());
        match content {
            Content::Found(bytes) => hash.update(Sha256::digest(bytes)),
            Content::Refused(refusal) => hash.update(format!("{refusal:?}")),
        }
    }
    hash.finalize().into()
}

async fn read(
    object: &impl ResourceExt,
    kind: ContentKind,
    name: &str,
    context: &Context,
) -> Result<Option<Found>, Error> {
    // Objects are read whole, and others determine their size: few at a time.
    let _large = context.load.read(object).await;
    match kind {
        ContentKind::Secret => {
            let api: Api<Secret> = context.api(object);
            let found = get_opt(&api, name).await;
            let found = found.map_err(Error::api("reading a Secret that the spec refers to"))?;
            Ok(found.map(of_secret))
        }
        ContentKind::ConfigMap => {
            let api: Api<ConfigMap> = context.api(object);
            let found = get_opt(&api, name).await;
            let found = found.map_err(Error::api("reading a ConfigMap that the spec refers to"))?;
            Ok(found.map(of_config_map))
        }
    }
}
