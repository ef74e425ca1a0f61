//! Writes the output folder.
//!
//! Everything is rendered before the first byte is written. Each machine's folder is created beside
//! its place and then renamed, so that a reader never sees half of one. A record in the folder names
//! the rendered objects and the written paths. Without that record, existing files are not touched.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use seedbed_core::machine::MachineSpec;
use seedbed_core::machine_config::MachineConfig;
use serde::{Deserialize, Serialize};

use super::change;
use crate::ops::files::{
    FileError, context, hide_from_git, make_folder, private_folder, remove, remove_folder,
    replace_folder, set_mode, write_file,
};

/// Name of the record.
const RECORD: &str = ".seedbed-render.json";
/// Name of the folder with certificates and keys, unless it is elsewhere.
pub(super) const PKI: &str = "pki";
/// Name of the file with objects for the workload cluster.
const WORKLOAD_OBJECTS: &str = "workload-objects.yaml";
/// Name of the file with the object itself, and all that its preset supplies.
const EXPANDED: &str = "expanded.yaml";
/// Suffixes of a machine's files, which are beside its folder.
const JSON: &str = ".json";
const USER_DATA: &str = ".user-data";
const SPECIAL_MODES: &str = ".special-modes";

#[derive(Debug, thiserror::Error)]
pub(super) enum OutputError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{0} is not empty and was not written by render; give -o an empty or new folder")]
    Foreign(PathBuf),
    #[error("{path} was rendered from {found}, not {wanted}; give -o another folder")]
    Other {
        path: PathBuf,
        found: String,
        wanted: String,
    },
    #[error(
        "{0}: the record {RECORD} is damaged; give -o another folder, and --pki the certificates of this one"
    )]
    Record(PathBuf),
    #[error(
        "machine {machine}: {path} would make a Git repository of the output, whose configuration can run commands \
         here; remove it from spec.machineConfig.files"
    )]
    Repository { machine: String, path: String },
}

/// What machines of one object boot from, ready to be written.
pub(super) struct RenderedObject {
    /// Folder of the object in the output; empty for the output itself.
    pub(super) folder: String,
    pub(super) machines: Vec<RenderedMachine>,
    /// YAML documents with its objects for the workload cluster, if there are any.
    pub(super) workload_objects: Option<String>,
    /// The object as YAML, if a preset supplies fields of it.
    pub(super) expanded: Option<String>,
}

/// One machine, or all machines of an open pool.
pub(super) struct RenderedMachine {
    pub(super) name: String,
    pub(super) spec: MachineSpec,
    pub(super) config: MachineConfig,
}

impl RenderedObject {
    fn path(&self, name: &str) -> String {
        match self.folder.as_str() {
            "" => name.to_owned(),
            folder => format!("{folder}/{name}"),
        }
    }

    /// Folder of a machine, and the prefix of its other files. If the name would clash with another
    /// file, it gets an underscore, which no machine's name has.
    pub(super) fn path_of(&self, machine: &RenderedMachine) -> String {
        let name = &machine.name;
        let taken = [PKI, WORKLOAD_OBJECTS, EXPANDED].contains(&name.as_str())
            || [JSON, USER_DATA, SPECIAL_MODES]
                .iter()
                .any(|end| name.ends_with(end));
        self.path(&if taken {
            format!("{name}_")
        } else {
            name.clone()
        })
    }

    /// All paths that are written.
    fn paths(&self) -> impl Iterator<Item = String> {
        let machines = self.machines.iter().flat_map(|machine| {
            let path = self.path_of(machine);
            let special = special_modes(&machine.spec).map(|_| SPECIAL_MODES);
            let ends = ["", JSON, USER_DATA].into_iter().chain(special);
            let paths: Vec<_> = ends.map(|end| format!("{path}{end}")).collect();
            paths
        });
        machines.chain(self.documents().map(|(path, _)| path))
    }

    /// The paths and texts of the files that belong to no machine.
    fn documents(&self) -> impl Iterator<Item = (String, &String)> {
        let all = [
            (WORKLOAD_OBJECTS, &self.workload_objects),
            (EXPANDED, &self.expanded),
        ];
        all.into_iter()
            .filter_map(|(name, text)| Some((self.path(name), text.as_ref()?)))
    }

    pub(super) fn expanded_path(&self) -> Option<String> {
        self.expanded.as_ref().map(|_| self.path(EXPANDED))
    }
}

/// Which objects were rendered into the folder, and what was written.
#[derive(Deserialize, Serialize)]
#[serde(from = "StoredRecord")]
struct Record {
    /// `ControlPlane clusters/prod`.
    objects: BTreeSet<String>,
    /// Files and folders, as paths from this folder.
    paths: BTreeSet<String>,
}

/// A record as it was stored.
#[derive(Deserialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum StoredRecord {
    Objects {
        objects: BTreeSet<String>,
        paths: BTreeSet<String>,
    },
    /// From earlier releases, which had one ControlPlane per folder.
    Machines {
        control_plane: String,
        machines: BTreeSet<String>,
    },
}

impl From<StoredRecord> for Record {
    fn from(stored: StoredRecord) -> Self {
        match stored {
            StoredRecord::Objects { objects, paths } => Self { objects, paths },
            StoredRecord::Machines {
                control_plane,
                machines,
            } => {
                let ends = ["", JSON, USER_DATA, SPECIAL_MODES];
                let paths = |machine: String| ends.map(|end| format!("{machine}{end}"));
                Self {
                    objects: BTreeSet::from([format!("ControlPlane {control_plane}")]),
                    paths: machines.into_iter().flat_map(paths).collect(),
                }
            }
        }
    }
}

impl Record {
    /// Whether render can have written all paths. It removes some of them, so a damaged record would be dangerous.
    fn is_sound(&self) -> bool {
        let is_name = |part: Component<'_>| match part {
            Component::Normal(name) => !name.as_encoded_bytes().starts_with(b"."),
            _ => false,
        };
        let mut paths = self.paths.iter().map(Path::new);
        paths.all(|path| path != Path::new(PKI) && path.components().all(is_name))
    }
}

/// A folder that may be written to.
pub(super) struct Output {
    folder: PathBuf,
    record: Record,
    objects: BTreeSet<String>,
}

impl Output {
    /// Creates the folder, or uses one that is empty or was written for one of the same `objects`.
    pub(super) fn open(folder: &Path, objects: BTreeSet<String>) -> Result<Self, OutputError> {
        private_folder(folder)?;
        let record = match fs::read(folder.join(RECORD)) {
            Ok(bytes) => serde_json::from_slice::<Record>(&bytes)
                .map_err(|_| OutputError::Record(folder.to_owned()))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let mut entries = context("list", folder, fs::read_dir(folder))?;
                if entries.next().is_some() {
                    return Err(OutputError::Foreign(folder.to_owned()));
                }
                Record {
                    objects: objects.clone(),
                    paths: BTreeSet::new(),
                }
            }
            Err(error) => return Ok(context("read", &folder.join(RECORD), Err(error))?),
        };
        if record.objects.is_disjoint(&objects) {
            let list = |of: BTreeSet<String>| of.into_iter().collect::<Vec<_>>().join(", ");
            return Err(OutputError::Other {
                path: folder.to_owned(),
                found: list(record.objects),
                wanted: list(objects),
            });
        }
        if !record.is_sound() {
            return Err(OutputError::Record(folder.to_owned()));
        }
        // The folder was written by render, or empty.
        set_mode(folder, 0o700)?;
        let output = Self {
            folder: folder.to_owned(),
            record,
            objects,
        };
        output.write_record(&output.record.paths)?;
        hide_from_git(folder, &["*"])?;
        Ok(output)
    }

    /// What has changed on a machine since the last run, in lines for a person.
    pub(super) fn change(
        &self,
        object: &RenderedObject,
        machine: &RenderedMachine,
    ) -> Result<String, OutputError> {
        let path = self.folder.join(object.path_of(machine) + JSON);
        let last = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
            last => context("read", &path, last)?,
        };
        Ok(change::since(MachineSpec::from_json(&last), &machine.spec))
    }

    /// Writes everything, and removes what only an earlier run has written.
    pub(super) fn write(&self, objects: &[RenderedObject]) -> Result<(), OutputError> {
        let mut machines = objects.iter().flat_map(|object| &object.machines);
        machines.try_for_each(refuse_repositories)?;
        let now: BTreeSet<String> = objects.iter().flat_map(RenderedObject::paths).collect();
        self.write_record(&self.record.paths.union(&now).cloned().collect())?;
        for gone in self.record.paths.difference(&now) {
            let path = self.folder.join(gone);
            remove(&path)?;
            if let Some(folder) = path.parent().filter(|folder| *folder != self.folder) {
                // Succeeds only if nothing is left in it.
                let _ = fs::remove_dir(folder);
            }
        }
        for object in objects {
            private_folder(&self.folder.join(&object.folder))?;
            for machine in &object.machines {
                self.write_machine(&object.path_of(machine), machine)?;
            }
            for (path, text) in object.documents() {
                write_file(&self.folder.join(path), 0o600, text.as_bytes())?;
            }
        }
        self.write_record(&now)
    }

    fn write_machine(&self, path: &str, machine: &RenderedMachine) -> Result<(), FileError> {
        let folder = self.folder.join(path);
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let staged = folder.with_file_name(format!(".new-{name}"));
        remove_folder(&staged)?;
        write_tree(&staged, &machine.spec)?;
        replace_folder(&staged, &folder)?;
        let file = |end: &str, content: &[u8]| {
            write_file(&self.folder.join(format!("{path}{end}")), 0o600, content)
        };
        file(JSON, &machine.spec.to_json())?;
        file(USER_DATA, &machine.config.user_data)?;
        match special_modes(&machine.spec) {
            Some(text) => file(SPECIAL_MODES, text.as_bytes()),
            None => Ok(()),
        }
    }

    fn write_record(&self, paths: &BTreeSet<String>) -> Result<(), OutputError> {
        let record = Record {
            objects: self.objects.clone(),
            paths: paths.clone(),
        };
        let path = self.folder.join(RECORD);
        let json = serde_json::to_vec(&record).map_err(io::Error::from);
        Ok(write_file(&path, 0o600, &context("write", &path, json)?)?)
    }
}

/// `git status`, and many a prompt of a shell, runs commands that the configuration of a repository names. Whoever wrote
/// the manifest could have one rendered. Each repository has a file `HEAD`.
fn refuse_repositories(machine: &RenderedMachine) -> Result<(), OutputError> {
    let mut files = machine.spec.files.iter();
    match files.find(|file| file.path.ends_with("/HEAD")) {
        Some(file) => Err(OutputError::Repository {
            machine: machine.name.clone(),
            path: file.path.clone(),
        }),
        None => Ok(()),
    }
}

/// Modes that files have on the machine but not in the folder, one line per file.
fn special_modes(machine: &MachineSpec) -> Option<String> {
    let files = machine.files.iter();
    let special = files.filter(|file| file.mode & 0o7000 != 0);
    let lines = special.map(|file| format!("{:04o} {} {}\n", file.mode, file.owner, file.path));
    let text: String = lines.collect();
    (!text.is_empty()).then_some(text)
}

/// Writes the machine's files below `root`. Folders have mode 0755, as cloud-init creates them,
/// except for those with a mode of their own.
fn write_tree(root: &Path, machine: &MachineSpec) -> Result<(), FileError> {
    let below = |path: &str| root.join(path.trim_start_matches('/'));
    make_folder(root)?;
    for file in &machine.files {
        let path = below(&file.path);
        make_folder(path.parent().unwrap_or(root))?;
        // Special bits such as set-user-ID are only for the machine: see `special_modes`.
        write_file(&path, file.mode & 0o777, &file.content)?;
    }
    for folder in &machine.folders {
        let path = below(&folder.path);
        make_folder(&path)?;
        set_mode(&path, folder.mode)?;
    }
    Ok(())
}
