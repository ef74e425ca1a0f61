//! Seedbed's binary, from which machines make its image where there is no registry.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::facts::Facts;
use crate::domain::{sha256_hex, show};

/// No registry can have this name, so no machine pulls somebody else's image for it.
pub(crate) const REPOSITORY: &str = "seedbed.invalid/seedbed";

/// A build with all symbols takes some hundred megabytes.
const MOST_BYTES: u64 = 1 << 30;

pub(crate) struct Program {
    pub(super) bytes: Vec<u8>,
    pub(super) sha256: String,
    /// As `uname -m` says it.
    pub(super) architecture: &'static str,
    /// With a tag that differs between builds, so that agents follow each.
    pub image: String,
}

impl Program {
    /// Reads the binary at `path`; `None`: this one.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, String> {
        let path = path.map_or_else(std::env::current_exe, |path| Ok(path.to_owned()));
        let path =
            path.map_err(|error| format!("cannot find this program: {error}; give --binary"))?;
        let mut bytes = Vec::new();
        let read = File::open(&path).and_then(|file| file.take(MOST_BYTES).read_to_end(&mut bytes));
        read.map_err(|error| format!("--binary {} cannot be read: {error}", path.display()))?;
        // `e_machine` of an ELF header.
        let architecture = match bytes.get(18..20).filter(|_| bytes.starts_with(b"\x7fELF")) {
            Some([0x3e, 0]) => "x86_64",
            Some([0xb7, 0]) => "aarch64",
            _ => {
                return Err(format!(
                    "{} is no Linux program for amd64 or arm64; give Seedbed's binary for the machines with --binary",
                    path.display()
                ));
            }
        };
        let sha256 = sha256_hex(&bytes);
        Ok(Self {
            image: format!("{REPOSITORY}:{}-{sha256:.12}", env!("CARGO_PKG_VERSION")),
            bytes,
            sha256,
            architecture,
        })
    }

    /// Why a machine cannot make the image, and the fix. One that `gets_ctr` is about to install containerd.
    pub(crate) fn unfit_for(&self, facts: &Facts, gets_ctr: bool) -> Option<String> {
        let architecture = facts.one("architecture").unwrap_or_default();
        Some(if self.architecture != architecture {
            format!(
                "is {}, and the binary is for {}; give --binary for that. A cluster of both needs an image in a registry",
                show(architecture),
                self.architecture
            )
        } else if !(facts.has("program", "ctr") || gets_ctr) {
            "has no ctr to import Seedbed's image; use containerd, or set agent.image to an image in a registry".to_owned()
        } else if facts.release("glibc") < Some((2, 34)) {
            "has no glibc 2.34, which Seedbed's binary needs; use Debian 12, Ubuntu 22.04, RHEL 9 or later".to_owned()
        } else {
            return None;
        })
    }
}
