//! Backups in a store: their format, how they are written and read, and which of them stay.
//!
//! A backup is a folder `<namespace>/<name>/<backup>/` with three files. `manifest.json` is written last and deleted first:
//! without it there is no backup. When one is taken is decided in `controllers::backups`.

mod error;
mod machines;
mod manifest;
mod recipients;
pub mod retention;
mod s3;
mod seal;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod transfer;

pub use error::Error;
pub use machines::{Replica, Write};
// For the fuzz target.
pub use manifest::Manifest;
pub use manifest::{Cause, File, Name, Origin, Owner};
pub use recipients::{default_recipients, identities_in, seed_identity};
pub use s3::{Credentials, SECRET_KEYS};
pub use seal::{Identities, is_classic_recipient, new_identity, seal, unseal};
pub use store::{Folder, LATEST, Store, within};
pub use transfer::Content;
