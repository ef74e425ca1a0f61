//! Renders a shell script that does what the first boot does, for machines that run already.
//!
//! The body is one function that the last line calls, so that half a script does nothing. `script.sh` has the part that is the
//! same for all machines: it decides from the disk whether the machine is blank, set up, or in use by another cluster.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::boot::{self, Command};
use super::stored::Stored;
use super::{Contents, SUCCESS_MARKER};
use crate::machine::{
    AGENT_FOLDER, AGENT_MANIFEST, BOOT_REVISION, BOOTSTRAP_KUBECONFIG, KUBELET_DROP_IN,
    KUBELET_SOURCE, NodeFile,
};

mod needs;

pub use needs::{Download, Identity, Needs};

/// Says how far the script has come on this machine: `preparing`, `begun` or `done`.
pub const PROGRESS: &str = "/var/lib/seedbed/first-boot";

/// The part of a script that installs programs, if it can run before the rest: no command of the user prepares the machine for it.
pub fn installation(contents: &Contents) -> Option<String> {
    let needs = Needs::of(contents);
    let script = contents
        .installation
        .as_ref()
        .filter(|_| needs.configures_containerd && !needs.has_commands)?;
    let proxy = needs
        .proxy
        .iter()
        .map(|variable| format!("export {}\n", word(variable.as_bytes())));
    // A kubelet from an image needs containerd with its settings.
    let lines = script
        .lines()
        .filter(|line| !line.starts_with("with_kubelet_of '"));
    Some(
        proxy
            .chain(["set -- containerd\n".to_owned()])
            .chain(lines.map(|line| format!("{line}\n")))
            .collect(),
    )
}

/// The script that installs the programs which a running machine has lost. `None`: the spec has no `installation`.
pub fn reinstallation(contents: &Contents) -> Option<String> {
    let script = contents.installation.as_ref()?;
    if !Needs::of(contents).configures_containerd {
        return Some(format!("set -- other\n{script}"));
    }
    // A first boot only looks for the daemon, and not for the other programs in its archive.
    let mut calls = script.lines();
    let rest = calls.find_map(|line| line.strip_prefix("with_containerd ")).map(|source| {
        format!("has ctr && has containerd-shim-runc-v2 || {{ download containerd {source}; unpack bin /usr/local/bin; }}\n")
    });
    Some(format!(
        "set -- containerd\n{script}\n{}",
        rest.unwrap_or_default()
    ))
}

/// Renders the script in ASCII. It is never compressed, because people read it before they run it.
pub(super) fn stored(contents: &Contents, optional: Vec<Command>, budget_bytes: usize) -> Stored {
    let needs = Needs::of(contents);
    let mut text = format!(
        "#!/bin/sh\n{}\nca={} identity={} progress={PROGRESS} success={SUCCESS_MARKER}\n{}",
        needs.comment(),
        word(needs.identity.path.as_bytes()),
        needs.identity.sha256,
        include_str!("script.sh"),
    );
    let files = &contents.machine.files;
    let (of_agent, others): (Vec<_>, Vec<_>) = files.iter().partition(|file| is_of_agent(file));
    text.push_str("\nagent_files() {\n:\n");
    // The manifest comes last, because it starts the agent, and says that the machine has one.
    let (manifest, identity): (Vec<_>, Vec<_>) = of_agent
        .into_iter()
        .partition(|file| file.path == AGENT_MANIFEST);
    for file in identity.iter().chain(&manifest) {
        put(&mut text, file);
    }
    // The Node of a machine that has booted without an agent has no label with this hash.
    text.push_str("}\n\nnote_boot() {\n");
    let revision = contents.machine.boot_revision(&contents.certificates_dir);
    put(&mut text, &NodeFile::new(BOOT_REVISION, 0o600, revision));
    text.push_str("}\n\nbootstrap_file() {\n:\n");
    let (bootstrap, others): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|file| file.path == BOOTSTRAP_KUBECONFIG);
    for file in bootstrap {
        put(&mut text, file);
    }
    text.push_str("}\n\nfirst_boot() {\n");
    if let Some(hostname) = &contents.hostname {
        let _ = writeln!(text, "set_hostname {}", word(hostname.as_bytes()));
    }
    for file in others {
        put(&mut text, file);
    }
    text.push_str("bootstrap_file\nagent_files\n");
    for command in boot::shell(
        contents,
        optional,
        "note begun; echo 'seedbed: starting Kubernetes'",
    ) {
        match command {
            Command::Line(line) => text.push_str(&line),
            Command::Program(words) => {
                let words: Vec<_> = words.iter().map(|one| word(one.as_bytes())).collect();
                text.push_str(&words.join(" "));
            }
        }
        text.push('\n');
    }
    let agent = if manifest.is_empty() {
        ""
    } else {
        AGENT_MANIFEST
    };
    let _ = write!(text, "}}\n\n{{ main '{agent}' \"$@\"; }} </dev/null\n");
    match text.len() {
        size if size > budget_bytes => Err(size),
        _ => Ok(text),
    }
}

/// Whether a running machine that lacks its agent gets this file with it.
fn is_of_agent(file: &NodeFile) -> bool {
    let is_below = |folder| crate::domain::is_below(&file.path, folder);
    [
        AGENT_FOLDER,
        AGENT_MANIFEST,
        KUBELET_DROP_IN,
        KUBELET_SOURCE,
    ]
    .into_iter()
    .any(is_below)
}

/// Writes the line that puts a file in place. `printf` is built into shells, so no list of processes shows a key.
fn put(text: &mut String, file: &NodeFile) {
    let is_text = |byte: &u8| matches!(byte, b'\n' | b'\t' | b' '..=b'~');
    let source = match file.content.iter().all(is_text) {
        true => word(&file.content),
        false => format!("{} | base64 -d", STANDARD.encode(&*file.content)),
    };
    let (owner, path) = (word(file.owner.as_bytes()), word(file.path.as_bytes()));
    let _ = writeln!(
        text,
        "printf %s {source} | put {:o} {owner} {path}",
        file.mode
    );
}

/// Quotes any bytes but NUL as one word, in ASCII.
fn word(bytes: &[u8]) -> String {
    let mut text = String::from("'");
    for byte in bytes {
        match byte {
            b'\'' => text.push_str("'\\''"),
            b'\n' | b'\t' | b' '..=b'~' => text.push(char::from(*byte)),
            _ => drop(write!(text, "'\"$(printf '\\{byte:03o}')\"'")),
        }
    }
    text + "'"
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn any_text_stays_one_word(text in "([^\0]|['\"$`\\\\\n]){0,24}") {
            let line = format!("printf '<%s>' {}", word(text.as_bytes()));
            prop_assert!(line.is_ascii());
            let said = std::process::Command::new("sh").args(["-c", &line]).output().unwrap();
            prop_assert_eq!(said.stdout, format!("<{text}>").into_bytes());
        }
    }
}
