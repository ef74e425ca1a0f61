//! Parses user data as cloud-init does, to compare it with what went in.

#![allow(dead_code, reason = "each test takes its part")]

use std::io::Read;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

/// A decoded `#cloud-config`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CloudConfig {
    #[serde(default)]
    pub hostname: Option<String>,
    #[serde(default)]
    pub fqdn: Option<String>,
    pub bootcmd: Vec<Command>,
    #[serde(default)]
    pub write_files: Vec<Entry>,
    pub runcmd: Vec<Command>,
}

/// A command: a line, or a program with its arguments.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum Command {
    Line(String),
    Program(Vec<String>),
}

/// An entry of `write_files`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub path: String,
    #[serde(default = "default_permissions")]
    pub permissions: String,
    #[serde(default = "default_owner")]
    pub owner: String,
    #[serde(default)]
    pub encoding: Option<String>,
    pub content: String,
    #[serde(default)]
    pub defer: bool,
}

fn default_permissions() -> String {
    "0644".to_owned()
}

fn default_owner() -> String {
    "root:root".to_owned()
}

impl Entry {
    /// The bytes of the file on the machine.
    pub fn bytes(&self) -> Vec<u8> {
        match self.encoding.as_deref() {
            None => self.content.clone().into_bytes(),
            Some("b64") => STANDARD.decode(&self.content).expect("base64"),
            Some(other) => panic!("{}: encoding {other}", self.path),
        }
    }

    pub fn mode(&self) -> u32 {
        u32::from_str_radix(&self.permissions, 8).expect("octal permissions")
    }
}

/// The document inside user data, decompressed if need be.
pub fn document(user_data: &[u8]) -> String {
    let text = std::str::from_utf8(user_data).expect("user data is text");
    let Some(message) = text.strip_prefix("MIME-Version: 1.0\n") else {
        return text.to_owned();
    };
    let (head, body) = message.split_once("\n\n").expect("header and body");
    assert!(head.contains("Content-Type: application/gzip"), "{head}");
    let compressed = STANDARD.decode(body.replace('\n', "")).expect("base64");
    let mut document = String::new();
    flate2::read::GzDecoder::new(compressed.as_slice())
        .read_to_string(&mut document)
        .expect("gzip of text");
    document
}

/// User data, read by a YAML 1.2 parser. Its files include the kubeconfigs that `runcmd` copies.
pub fn parse(user_data: &[u8]) -> CloudConfig {
    let document = document(user_data);
    assert!(document.is_ascii());
    assert!(document.starts_with("#cloud-config\n"), "first line");
    with_copies(
        serde_saphyr::from_str(&document).unwrap_or_else(|error| panic!("{error}\n{document}")),
    )
}

/// The files that a script, or a part of one, writes.
pub fn of_script(mut script: &str) -> Vec<Entry> {
    let runcmd = script.lines().map(|line| Command::Line(line.to_owned()));
    let runcmd = runcmd
        .filter(|line| matches!(line, Command::Line(line) if line.contains("/components")))
        .collect();
    let mut write_files = Vec::new();
    while let Some((source, rest)) = script
        .split_once("\nprintf %s ")
        .and_then(|(_, rest)| rest.split_once(" | put "))
    {
        let words: Vec<&str> = rest.lines().next().unwrap_or_default().split(' ').collect();
        let encoded = source.strip_suffix(" | base64 -d");
        let text = || source[1..source.len() - 1].replace("'\\''", "'");
        write_files.push(Entry {
            path: words[2].trim_matches('\'').to_owned(),
            permissions: words[0].to_owned(),
            owner: words[1].trim_matches('\'').to_owned(),
            encoding: encoded.map(|_| "b64".to_owned()),
            content: encoded.map_or_else(text, str::to_owned),
            defer: false,
        });
        script = rest;
    }
    with_copies(CloudConfig {
        hostname: None,
        fqdn: None,
        bootcmd: Vec::new(),
        write_files,
        runcmd,
    })
    .write_files
}

fn with_copies(mut config: CloudConfig) -> CloudConfig {
    let copying = config.runcmd.iter().find_map(|command| match command {
        Command::Line(line) if line.contains("base64 -w0") => Some(line),
        _ => None,
    });
    if let Some(line) = copying {
        let files = &config.write_files;
        let copies = files.iter().filter_map(|file| copy(file, files, line));
        let copies: Vec<Entry> = copies.collect();
        config.write_files.extend(copies);
    }
    config
}

/// The copy of a component's kubeconfig, with the files embedded that it names. `None`: `command` makes none.
fn copy(original: &Entry, files: &[Entry], command: &str) -> Option<Entry> {
    let name = original.path.strip_prefix("/etc/kubernetes/components/");
    let name = name.filter(|name| command.contains(name))?;
    let embed = |line: &str| {
        let embedded = line.split_once(": ").and_then(|(key, path)| {
            let file = files.iter().find(|file| file.path == path)?;
            Some(format!("{key}-data: {}\n", STANDARD.encode(file.bytes())))
        });
        embedded.unwrap_or_else(|| format!("{line}\n"))
    };
    Some(Entry {
        path: format!("/etc/kubernetes/{name}"),
        permissions: "0600".to_owned(),
        owner: default_owner(),
        encoding: None,
        content: original.content.lines().map(embed).collect(),
        defer: false,
    })
}
