//! Seedbed's binary, from which machines make its image where there is no registry.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use jiff::Timestamp;
use object::LittleEndian;
use object::elf::{EM_AARCH64, EM_X86_64, FileHeader64, VER_FLG_WEAK};
use object::read::elf::FileHeader;
use seedbed_core::domain::{sha256_hex, show};

use super::facts::Release;
use super::output::Value;

/// No registry can have this name, so no machine pulls somebody else's image for it.
pub(crate) const REPOSITORY: &str = "seedbed.invalid/seedbed";

/// As `--version` shows it. Another binary is searched for the same text, since it may not run here.
pub(crate) const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (commit ",
    env!("SEEDBED_COMMIT"),
    ")"
);
/// A build with all symbols takes some hundred megabytes.
const MOST_BYTES: u64 = 1 << 30;

pub(crate) struct Program {
    pub(super) bytes: Vec<u8>,
    pub(super) sha256: String,
    /// As `uname -m` says it.
    pub(super) architecture: &'static str,
    /// The oldest glibc that it starts with. `None`: it is static, as `make build` links it.
    pub(super) glibc: Option<(u32, u32)>,
    /// With a tag that differs between builds, so that agents follow each.
    pub image: String,
    /// The time of its commit, if it knows that.
    pub committed: Option<Timestamp>,
}

impl Program {
    /// Reads the binary at `path`; `None`: this one.
    pub(crate) fn read(path: Option<&Path>) -> Result<Self, String> {
        let path = path.map_or_else(std::env::current_exe, |path| Ok(path.to_owned()));
        let path =
            path.map_err(|error| format!("cannot find this program: {error}; give --binary"))?;
        // Growing would take twice the memory, and the delivery has a limit.
        let size = path.metadata().map_or(0, |file| file.len().min(MOST_BYTES));
        let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or_default());
        let read = File::open(&path).and_then(|file| file.take(MOST_BYTES).read_to_end(&mut bytes));
        read.map_err(|error| format!("--binary {} cannot be read: {error}", path.display()))?;
        let Some((architecture, glibc)) = needs(&bytes) else {
            return Err(format!(
                "{} is no Linux program for amd64 or arm64; give Seedbed's binary for the machines with --binary",
                path.display()
            ));
        };
        let sha256 = sha256_hex(&bytes);
        Ok(Self {
            image: format!("{REPOSITORY}:{}-{sha256:.12}", env!("CARGO_PKG_VERSION")),
            committed: committed(&bytes),
            bytes,
            sha256,
            architecture,
            glibc,
        })
    }

    /// Makes it the binary of an `image` in a registry. containerd can import neither a digest, nor a name that it would expand.
    pub(crate) fn stand_in_for(&mut self, image: String) {
        let registry = image.split_once('/').map_or("", |(registry, _)| registry);
        if registry.contains(['.', ':']) && !image.contains('@') && !image.starts_with(REPOSITORY) {
            self.image = image;
        }
    }

    /// Why a machine cannot make the image, and the fix. `has_ctr` also holds for one that is about to install containerd.
    pub(crate) fn unfit_for(
        &self,
        architecture: &str,
        glibc: &str,
        has_ctr: bool,
    ) -> Option<String> {
        Some(if self.architecture != architecture {
            format!(
                "is {}, and the binary is for {}; give --binary for that. A cluster of both needs an image in a registry",
                show(architecture),
                self.architecture
            )
        } else if !has_ctr {
            "has no ctr to import Seedbed's image; use containerd, or set agent.image to an image in a registry".to_owned()
        } else if let Some((major, minor)) = self.glibc
            && Release::parse(glibc) < Some(Release(major, minor))
        {
            format!(
                "has glibc {}, and the binary needs {major}.{minor}; build a static one with make build",
                show(glibc)
            )
        } else {
            return None;
        })
    }
}

/// The time in the [`VERSION`] of a binary.
fn committed(file: &[u8]) -> Option<Timestamp> {
    memchr::memmem::find_iter(file, " (commit ").find_map(|at| {
        let words = file[at..].split(|byte| *byte == b')').next()?;
        str::from_utf8(words).ok()?.split(' ').nth(3)?.parse().ok()
    })
}

/// The architecture of an ELF file, and the newest release of glibc that it has symbols of. `None`: no machine could run it.
fn needs(file: &[u8]) -> Option<(&'static str, Option<(u32, u32)>)> {
    let header = FileHeader64::<LittleEndian>::parse(file).ok()?;
    let order = header.endian().ok()?;
    let architecture = match header.e_machine(order) {
        EM_X86_64 => "x86_64",
        EM_AARCH64 => "aarch64",
        _ => return None,
    };
    let sections = header.sections(order, file).ok()?;
    let mut glibc = None;
    if let Some((mut libraries, names)) = sections.gnu_verneed(order, file).ok()? {
        let names = sections.strings(order, file, names).ok()?;
        while let Some((_, mut versions)) = libraries.next().ok()? {
            while let Some(version) = versions.next().ok()? {
                if version.vna_flags.get(order) & VER_FLG_WEAK == 0 {
                    glibc = glibc.max(glibc_release(version.name(order, names).ok()?));
                }
            }
        }
    }
    Some((architecture, glibc))
}

/// The release that has introduced a version of symbols, such as `GLIBC_2.39`.
fn glibc_release(version: &[u8]) -> Option<(u32, u32)> {
    match str::from_utf8(version).ok()?.strip_prefix("GLIBC_")? {
        "ABI_DT_RELR" => Some((2, 36)),
        numbers => {
            let mut numbers = numbers.split('.');
            Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The program is linked to a library that has this version, so that the C library of this computer plays no part.
    fn linked_to(version: &str) -> Program {
        let link = r#"echo "$0 { global: f; };" >versions
            echo 'void f(void) {}' | cc -nostdlib -shared -fPIC -Wl,--version-script=versions -o libf.so -xc -
            echo 'void f(void); void _start(void) { f(); }' | cc -nostdlib -o program -xc - -L. -lf"#;
        let folder = tempfile::tempdir().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", link, version]).current_dir(&folder);
        assert!(shell.status().unwrap().success());
        Program::read(Some(&folder.path().join("program"))).unwrap()
    }

    #[test]
    fn a_binary_names_the_time_of_its_commit() {
        let found = committed(b"x (commit  y) 0.1.0 (commit cbf5d2f2 2026-12-20T08:00:00Z) z");
        assert_eq!(found, "2026-12-20T08:00:00Z".parse().ok());
        assert_eq!(committed(b"0.1.0 (commit unknown)"), None);
    }

    #[test]
    fn a_machine_needs_the_glibc_that_the_binary_was_linked_to() {
        for (version, machine, is_fit) in [
            ("GLIBC_2.2.5", "2.34", true),
            ("GLIBC_2.4", "2.34", true),
            ("GLIBC_2.39", "2.39", true),
            ("GLIBC_2.39", "2.36", false),
            ("GLIBC_2.100", "2.41", false),
            ("GLIBC_ABI_DT_RELR", "2.35", false),
            ("GLIBC_2.34", "", false),
            ("OTHER_9.9", "", true),
        ] {
            let program = linked_to(version);
            let unfit = program.unfit_for(program.architecture, machine, true);
            assert_eq!(unfit.is_none(), is_fit, "{version} on {machine}: {unfit:?}");
        }
    }
}
