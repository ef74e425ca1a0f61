//! Backups in a store: their format, how they are written and read, and which of them stay.
//!
//! A backup is a folder `<namespace>/<name>/<backup>/` with three files. `manifest.json` is written last and deleted first:
//! without it there is no backup. When one is taken is decided in `controllers::backups`.

mod error;
mod machines;
mod manifest;
pub(crate) mod retention;
mod s3;
mod seal;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod transfer;

pub(crate) use error::Error;
pub(crate) use machines::{Replica, Write};
// For the fuzz target.
pub use manifest::Manifest;
pub(crate) use manifest::{Cause, File, Name, Origin, Owner};
pub(crate) use s3::{Credentials, SECRET_KEYS};
pub(crate) use seal::{Identities, seal, unseal};
pub(crate) use store::{Folder, LATEST, Store, within};
pub(crate) use transfer::Content;
