//! Renders an Ignition config of specification 3.1, the lowest version that can carry a compressed config.
//!
//! Ignition writes files and units before the operating system starts, on the first boot only, and stops the machine if it
//! cannot. It runs no commands, so a systemd unit runs them as a script. The script begins only once: a machine that is
//! switched off meanwhile stays down, as with cloud-init. Until the script enables the kubelet, a preset disables that of the
//! image, and a drop-in holds one that starts nevertheless.
//! `tests/oracles/machine_config_formats.rs` has Ignition itself apply the result.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use libdeflater::CompressionLvl;

use super::boot::{
    Command, FIRST_BOOT_FOLDER, FIRST_BOOT_UNIT, HOLD, SPECIAL_BITS, in_order, waiting_place,
};
use super::stored::{Stored, gzip, stored};
use crate::machine::NodeFile;

const VERSION: &str = "3.1.0";

/// The file from which systemd takes the hostname.
const HOSTNAME: &str = "/etc/hostname";

/// Content of the drop-in [`HOLD`]. No preset helps if a target has `Upholds=kubelet.service`, as with Flatcar's extension for
/// Kubernetes.
const WAIT: &str = "[Service]\nExecStartPre=/bin/sleep infinity\nTimeoutStartSec=infinity\n";

/// Renders the document in ASCII. Contents that stay mostly readable are percent-encoded, because base64 would hide what
/// files have in common from the compression. `name` is the hostname to set.
pub(super) fn document(files: &[&NodeFile], name: Option<&str>, commands: &[Command]) -> String {
    let path = format!("{FIRST_BOOT_FOLDER}/run.sh");
    let script = NodeFile::new(path, 0o700, script(commands));
    let mut text =
        format!("{{\n\"ignition\": {{\"version\": \"{VERSION}\"}},\n\"storage\": {{\"files\": [");
    let hostname = name.map(|name| NodeFile::new(HOSTNAME, 0o644, format!("{name}\n")));
    let hostname = hostname.filter(|_| files.iter().all(|file| file.path != HOSTNAME));
    let all = in_order(files)
        .into_iter()
        .chain(&hostname)
        .chain([&script]);
    for (index, file) in all.enumerate() {
        text.push_str(if index == 0 { "\n" } else { ",\n" });
        write_file(&mut text, file);
    }
    text.push_str("\n]},\n\"systemd\": {\"units\": [\n");
    text.push_str("{\"name\": \"kubelet.service\", \"enabled\": false, \"dropins\": [");
    let _ = write!(text, "{{\"name\": \"{HOLD}\", \"contents\": ");
    quoted(&mut text, WAIT);
    text.push_str("}]},\n");
    let _ = write!(
        text,
        "{{\"name\": \"{FIRST_BOOT_UNIT}\", \"enabled\": true, \"contents\": "
    );
    quoted(&mut text, &unit());
    text.push_str("}\n]}\n}\n");
    text
}

/// Stores a config, inside another one if it has to be compressed.
pub(super) fn store(document: String, budget_bytes: usize) -> Stored {
    stored(document, budget_bytes, false, compressed)
}

/// A config that tells Ignition to replace it with the compressed one inside.
fn compressed(document: &str, level: CompressionLvl) -> String {
    let packed = gzip(document.as_bytes(), level);
    let head = format!(
        "{{\"ignition\": {{\"version\": \"{VERSION}\", \"config\": {{\"replace\": \
         {{\"compression\": \"gzip\", \"source\": \"data:;base64,"
    );
    let tail = "\"}}}}\n";
    head + &STANDARD.encode(packed) + tail
}

fn write_file(text: &mut String, file: &NodeFile) {
    text.push_str("{\"path\": ");
    quoted(text, waiting_place(file).as_ref().unwrap_or(&file.path));
    let (user, group) = file.owner.split_once(':').unwrap_or((&file.owner, "root"));
    text.push_str(", \"user\": {\"name\": ");
    quoted(text, user);
    text.push_str("}, \"group\": {\"name\": ");
    quoted(text, group);
    // The mode is a decimal number. `overwrite` replaces a file that came with the image.
    let _ = write!(
        text,
        "}}, \"mode\": {}, \"overwrite\": true, \"contents\": {{\"source\": \"",
        file.mode & !SPECIAL_BITS
    );
    data_url(text, &file.content);
    text.push_str("\"}}");
}

/// Writes a `data:` URL (RFC 2397). Only bytes that need no escape in a URL path or in JSON stay as they are.
fn data_url(text: &mut String, content: &[u8]) {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.!~*()/:;=+,@&".contains(&byte);
    let escaped = content.iter().filter(|byte| !plain(**byte)).count();
    if escaped * 2 > content.len() {
        text.push_str("data:;base64,");
        STANDARD.encode_string(content, text);
        return;
    }
    text.push_str("data:,");
    for byte in content {
        if plain(*byte) {
            text.push(char::from(*byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
}

/// The first-boot script. It first creates a file that keeps the unit from running it again, even if it fails.
fn script(commands: &[Command]) -> String {
    let mut text = format!("#!/bin/sh\n: > {FIRST_BOOT_FOLDER}/begun && sync || exit 1\n");
    for command in commands {
        match command {
            Command::Line(line) => {
                text.push_str(line);
                text.push('\n');
            }
            Command::Program(words) => program(&mut text, words),
        }
    }
    text
}

/// Writes a command with every word in single quotes.
fn program(text: &mut String, words: &[String]) {
    for (index, word) in words.iter().enumerate() {
        text.push_str(if index == 0 { "'" } else { " '" });
        for (number, part) in word.split('\'').enumerate() {
            text.push_str(if number == 0 { "" } else { "'\\''" });
            text.push_str(part);
        }
        text.push('\'');
    }
    text.push('\n');
}

/// The unit that runs the script once the network is up, as for cloud-init's `runcmd`. It must not be ordered before the
/// kubelet, which the script starts.
fn unit() -> String {
    format!(
        "[Unit]\n\
         Description=First boot of a machine that Seedbed describes\n\
         Wants=network-online.target\n\
         After=network-online.target\n\
         ConditionPathExists=!{FIRST_BOOT_FOLDER}/begun\n\
         \n\
         [Service]\n\
         Type=oneshot\n\
         RemainAfterExit=yes\n\
         ExecStart=/bin/sh {FIRST_BOOT_FOLDER}/run.sh\n\
         StandardOutput=journal+console\n\
         StandardError=journal+console\n\
         \n\
         [Install]\n\
         WantedBy=multi-user.target\n"
    )
}

/// Writes a JSON string in ASCII.
fn quoted(text: &mut String, value: &str) {
    text.push('"');
    for unit in value.encode_utf16() {
        let _ = match u8::try_from(unit) {
            Ok(b'\n') => text.write_str("\\n"),
            Ok(byte @ (b'"' | b'\\')) => write!(text, "\\{}", char::from(byte)),
            Ok(byte @ b' '..=b'~') => text.write_char(char::from(byte)),
            _ => write!(text, "\\u{unit:04x}"),
        };
    }
    text.push('"');
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::boot::{self, HOLD_FILE};
    use super::super::{Additions, Contents};
    use super::*;

    /// Otherwise etcd would start before `preCommands` have mounted its disk, and also after a first boot that has failed.
    #[test]
    fn a_kubelet_that_its_image_starts_waits_for_the_end_of_the_script() {
        let contents = Contents::new(Vec::new(), Additions::default()).unwrap();
        let commands = boot::script(&contents, None, Vec::new());
        let config: Value = serde_json::from_str(&document(&[], None, &commands)).unwrap();
        let kubelet = &config["systemd"]["units"][0];
        let hold = &kubelet["dropins"][0];
        let [unit, name] = [kubelet, hold].map(|part| part["name"].as_str().unwrap());
        assert_eq!(format!("/etc/systemd/system/{unit}.d/{name}"), HOLD_FILE);
        assert_eq!(hold["contents"], WAIT);
        let text = script(&commands);
        let at = |step: &str| text.find(step).unwrap_or_else(|| panic!("{step}: {text}"));
        assert!(at(HOLD_FILE) < at("daemon-reload"));
        assert!(at("daemon-reload") < at("'restart' 'kubelet'"));
    }
}
