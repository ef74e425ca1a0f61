//! Files and commands that the user adds to the machine config.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use zeroize::Zeroizing;

use super::{Checker, absolute_path};
use crate::bounds::Bound;
use crate::crd::{ContentSource, KeySelector, MachineConfig, MachineConfigFormat, MachineFileSpec};
use crate::domain::{UserFile, show};

/// Default of `sizeBudgetBytes`: what fits into a Secret (1 MiB) beside its other keys.
const DEFAULT_SIZE_BUDGET_BYTES: i64 = 786_432;

/// Kind of object that holds the content of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContentKind {
    /// `configMapKeyRef`.
    ConfigMap,
    /// `secretKeyRef`.
    Secret,
}

/// One key of a Secret or ConfigMap in the namespace of the object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContentRef {
    /// Kind of the object.
    pub kind: ContentKind,
    /// Name of the object.
    pub name: String,
    /// Key in its data.
    pub key: String,
}

impl fmt::Display for ContentRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ContentKind::ConfigMap => "ConfigMap",
            ContentKind::Secret => "Secret",
        };
        write!(f, "key {:?} of {kind} {:?}", self.key, self.name)
    }
}

/// Contents of the keys that [`content_references`] lists, without those that do not exist.
pub type ReferencedData = BTreeMap<ContentRef, Content>;

/// What was read for a reference.
#[derive(Clone)]
pub enum Content {
    /// The value, base64-decoded.
    Found(Zeroizing<Vec<u8>>),
    /// It exists, but must not get onto a machine.
    Refused(Refusal),
}

impl fmt::Debug for Content {
    /// Never shows the content.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found(bytes) => write!(f, "Found({} bytes)", bytes.len()),
            Self::Refused(refusal) => write!(f, "Refused({refusal:?})"),
        }
    }
}

/// Why existing content is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Seedbed made it: CA keys, machine configs, tokens. Permission to write an object that refers to it must not be enough
    /// to get it onto a machine.
    MadeBySeedbed,
    /// A bootstrap token or service-account token of the seed.
    Token,
    /// The contents that one object refers to would exceed their limit.
    TooLarge,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MadeBySeedbed => f.write_str(
                "holds keys or tokens of a cluster that Seedbed manages, which no reference may put onto \
                 machines; refer to a Secret or ConfigMap of your own",
            ),
            Self::Token => f.write_str(
                "is a token of the seed cluster, which no reference may put onto machines; refer to a \
                 Secret of your own",
            ),
            Self::TooLarge => write!(
                f,
                "would make more than {} bytes of content that one object refers to; let machines \
                 fetch large files themselves",
                Bound::ReferencedBytes.limit()
            ),
        }
    }
}

/// `spec.machineConfig` with its defaults applied and its contents read.
#[derive(Debug)]
pub struct MachineConfigFields {
    /// Format of the user data.
    pub format: MachineConfigFormat,
    /// The user's files with their contents.
    pub files: Vec<UserFile>,
    /// Shell commands that run before the kubelet starts, in order.
    pub pre_commands: Vec<String>,
    /// Shell commands that run after the kubelet starts, in order.
    pub post_commands: Vec<String>,
    /// Also write kernel modules, sysctls and containerd's configuration.
    pub os_preparation: bool,
    /// Largest user data that is published, in bytes as stored in the Secret.
    pub size_budget_bytes: usize,
}

/// The keys of Secrets and ConfigMaps to read before the spec can be resolved.
pub fn content_references(given: Option<&MachineConfig>) -> BTreeSet<ContentRef> {
    let files = given.and_then(|config| config.files.as_deref());
    let sources = files
        .unwrap_or_default()
        .iter()
        .filter_map(|file| file.content_from.as_ref());
    sources.flat_map(source_references).collect()
}

/// The keys that a source names: one, if it is right.
#[doc(hidden)]
pub fn source_references(source: &ContentSource) -> Vec<ContentRef> {
    let reference = |kind, selector: &Option<KeySelector>| {
        selector.as_ref().map(|selector| ContentRef {
            kind,
            name: selector.name.clone(),
            key: selector.key.clone(),
        })
    };
    [
        reference(ContentKind::Secret, &source.secret_key_ref),
        reference(ContentKind::ConfigMap, &source.config_map_key_ref),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Checks the machine config and fills in the contents.
pub fn machine_config(
    checker: &mut Checker,
    path: &str,
    given: Option<&MachineConfig>,
    contents: &ReferencedData,
) -> MachineConfigFields {
    let given = given.cloned().unwrap_or_default();
    if given.format.is_none() {
        checker.note_default(&format!("{path}.format"), &"CloudConfig");
    }
    let budget_path = format!("{path}.sizeBudgetBytes");
    let budget = checker.or_default(
        &budget_path,
        given.size_budget_bytes,
        DEFAULT_SIZE_BUDGET_BYTES,
    );
    checker.within(&budget_path, budget, 4_096, 1_048_576);
    MachineConfigFields {
        format: given.format.unwrap_or_default(),
        files: files(checker, &format!("{path}.files"), given.files, contents),
        pre_commands: commands(checker, &format!("{path}.preCommands"), given.pre_commands),
        post_commands: commands(
            checker,
            &format!("{path}.postCommands"),
            given.post_commands,
        ),
        os_preparation: checker.or_default(
            &format!("{path}.osPreparation"),
            given.os_preparation,
            given.installation.is_some(),
        ),
        size_budget_bytes: usize::try_from(budget).unwrap_or_default(),
    }
}

/// The user's files of a spec that has been checked, without those whose content is gone by now.
#[doc(hidden)]
pub fn user_files(given: Option<&MachineConfig>, contents: &ReferencedData) -> Vec<UserFile> {
    let given = given.and_then(|config| config.files.clone());
    files(&mut Checker::default(), "", given, contents)
}

fn commands(checker: &mut Checker, path: &str, given: Option<Vec<String>>) -> Vec<String> {
    let given = given.unwrap_or_default();
    for (index, command) in given.iter().enumerate() {
        if command.trim().is_empty() || command.contains('\0') {
            checker.invalid(
                format!("{path}[{index}]"),
                "is not a command; write a line of shell or remove it",
            );
        }
        if command.contains('\r') {
            let message = "has carriage returns (\\r), which a shell takes for a part of its words; end lines with \\n alone";
            checker.invalid(format!("{path}[{index}]"), message);
        }
    }
    given
}

fn files(
    checker: &mut Checker,
    path: &str,
    given: Option<Vec<MachineFileSpec>>,
    contents: &ReferencedData,
) -> Vec<UserFile> {
    let mut seen = BTreeSet::new();
    let mut files = Vec::new();
    let mut total = 0_usize;
    for (index, file) in given.unwrap_or_default().into_iter().enumerate() {
        let at = format!("{path}[{index}]");
        // Check the total before copying anything: every file may refer to the same large key.
        total += size(&file, contents);
        let limit = Bound::MachineFilesBytes.limit();
        if total > limit {
            let message = format!(
                "{} makes {total} bytes of files in all, {limit} are allowed; let machines fetch large \
                 files themselves",
                show(&file.path)
            );
            checker.invalid(at, message);
            break;
        }
        absolute_path(checker, &format!("{at}.path"), &file.path);
        if UserFile::DERIVED.contains(&file.path.as_str()) {
            let message = format!("{} is Seedbed's own; choose another path", show(&file.path));
            checker.invalid(format!("{at}.path"), message);
        }
        if !seen.insert(file.path.clone()) {
            let message = format!("{} is written twice; remove one", show(&file.path));
            checker.invalid(format!("{at}.path"), message);
        }
        let mode = permissions(checker, &at, &file);
        let owner = owner(checker, &at, file.owner.clone());
        let content = content(checker, &at, &file, contents);
        if let (Some(mode), Some(content)) = (mode, content) {
            files.push(UserFile {
                path: file.path,
                mode,
                owner,
                content,
            });
        }
    }
    files
}

/// Size of a file's content in bytes; 0 if it does not exist.
fn size(file: &MachineFileSpec, contents: &ReferencedData) -> usize {
    let inline = file.content.iter().map(String::len);
    let sources = file.content_from.iter().flat_map(source_references);
    let referred = sources.map(|reference| match contents.get(&reference) {
        Some(Content::Found(bytes)) => bytes.len(),
        Some(Content::Refused(_)) | None => 0,
    });
    inline.chain(referred).sum()
}

fn permissions(checker: &mut Checker, at: &str, file: &MachineFileSpec) -> Option<u32> {
    let mut sources = file.content_from.iter();
    let is_secret = sources.any(|source| source.secret_key_ref.is_some());
    let default = if is_secret { "0600" } else { "0644" };
    let text = file.permissions.as_deref().unwrap_or(default);
    let digits = matches!(text.len(), 3 | 4) && text.bytes().all(|b| matches!(b, b'0'..=b'7'));
    let mode = u32::from_str_radix(text, 8).ok().filter(|_| digits);
    if mode.is_none() {
        let message = format!(
            "{} is not a mode; write octal digits as \"0644\", in quotes",
            show(text)
        );
        checker.invalid(format!("{at}.permissions"), message);
    }
    mode
}

fn owner(checker: &mut Checker, at: &str, given: Option<String>) -> String {
    let text = given.unwrap_or_else(|| "root:root".to_owned());
    let name_ok = |name: &str| {
        !name.is_empty()
            && name.len() <= 32
            && name
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
            && !name.starts_with(|c: char| c == '-' || c.is_ascii_digit())
    };
    if !matches!(text.split_once(':'), Some((user, group)) if name_ok(user) && name_ok(group)) {
        let message = format!(
            "{} is not user:group by name, not by number; write it as root:root",
            show(&text)
        );
        checker.invalid(format!("{at}.owner"), message);
    }
    text
}

fn content(
    checker: &mut Checker,
    at: &str,
    file: &MachineFileSpec,
    contents: &ReferencedData,
) -> Option<Zeroizing<Vec<u8>>> {
    match (&file.content, &file.content_from) {
        (Some(text), None) => Some(Zeroizing::new(text.clone().into_bytes())),
        (None, Some(source)) => {
            let references = source_references(source);
            let [reference] = references.as_slice() else {
                checker.invalid(
                    format!("{at}.contentFrom"),
                    "must have exactly one of secretKeyRef and configMapKeyRef",
                );
                return None;
            };
            match contents.get(reference) {
                Some(Content::Found(bytes)) => Some(bytes.clone()),
                Some(Content::Refused(refusal)) => {
                    let message = format!("{reference} {refusal}");
                    checker.invalid(format!("{at}.contentFrom"), message);
                    None
                }
                None => {
                    let message = format!(
                        "{reference} does not exist in this namespace; create it or change the \
                         reference of {}",
                        show(&file.path)
                    );
                    checker.missing(format!("{at}.contentFrom"), message);
                    None
                }
            }
        }
        _ => {
            let message = format!(
                "{} must have exactly one of content and contentFrom",
                show(&file.path)
            );
            checker.invalid(at, message);
            None
        }
    }
}
