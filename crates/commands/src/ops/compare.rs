//! The two sides of a change: the objects as they are `stored`, and as they would be.
//!
//! Both are rendered by the operator's functions, with `stand_ins` for certificates and keys. So new keys cause no differences,
//! and there is no key to show.

pub(crate) mod stand_ins;
pub(crate) mod stored;

use std::error::Error;

use self::stand_ins::{Secrets, StandIns};
use super::machines::{self, Rendered};
use super::manifest::Manifest;
use super::objects;

#[derive(Debug, thiserror::Error)]
#[error("{side}")]
pub(crate) struct SideError {
    side: &'static str,
    #[source]
    source: Box<dyn Error>,
}

/// Renders what machines get from each of the two manifests.
pub(crate) fn sides(old: &Manifest, new: &Manifest) -> Result<[Vec<Rendered>; 2], SideError> {
    let secrets = Secrets::of([old, new]);
    let side =
        |side, manifest| rendered(manifest, &secrets).map_err(|source| SideError { side, source });
    Ok([side("the old objects", old)?, side("the new objects", new)?])
}

fn rendered(manifest: &Manifest, secrets: &Secrets) -> Result<Vec<Rendered>, Box<dyn Error>> {
    let mut objects = objects::resolve(manifest)?;
    secrets.mask(&mut objects);
    machines::render(&objects, |_| Ok::<_, std::fmt::Error>(StandIns), None)
}
