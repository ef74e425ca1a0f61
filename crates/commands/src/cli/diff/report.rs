//! Describes what differs between the machines and objects of two sides.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::machine::MachineSpec;
use seedbed_core::yaml::to_block_yaml;

use super::text::{Hunks, hunks};
use crate::cli::printable;
use crate::ops::machines::{Agents, Rendered};

/// Most names in a list. Further ones are only counted.
const LISTED: usize = 8;

/// A file of a machine, or what it runs at its first boot.
struct Part {
    /// Mode and owner.
    rights: String,
    content: Vec<u8>,
}

/// A part that differs.
struct Found {
    name: String,
    /// The diff as it is shown.
    text: String,
    /// The diff without context lines, which is the same for machines that change in the same way.
    changes: String,
}

/// The differences, and which machines have to boot again; empty if there are none. `leaving` is
/// how many machines each object has too many. `beside_files` says what else differs, and `refusals` why nothing would happen.
pub(super) fn report(
    [old, new]: [&[Rendered]; 2],
    leaving: &BTreeMap<String, usize>,
    beside_files: String,
    refusals: &[String],
) -> String {
    let mut text = beside_files;
    let (mut reboots, mut brought, mut added) = (Vec::new(), Vec::new(), Vec::new());
    for object in new {
        let title = object.title();
        let machines = list(&names(object));
        match counterpart(old, object) {
            None => text += &format!("{title} is new, with machines {machines}\n"),
            Some(before) => {
                let [booting, running] = machines_differ(&title, before, object, &mut text);
                objects_differ(&title, before, object, &mut text);
                formats_differ(&title, before, object, &mut text);
                if let Some(count) = leaving.get(&title) {
                    text += &format!(
                        "{title}: {count} of {machines} will leave; the operator chooses\n"
                    );
                }
                let (known, mut joining) = (names(before), names(object));
                joining.retain(|name| !known.contains(name));
                for (machines, all) in [
                    (booting, &mut reboots),
                    (running, &mut brought),
                    (joining, &mut added),
                ] {
                    if !machines.is_empty() {
                        all.push(format!("{} ({title})", machines.join(", ")));
                    }
                }
            }
        }
    }
    for object in old.iter().filter(|one| counterpart(new, one).is_none()) {
        text += &format!("{} is gone\n", object.title());
    }
    if !refusals.is_empty() {
        return printable(&format!(
            "{text}The seed refuses this, so nothing changes:\n  {}\n",
            refusals.join("\n  ")
        ));
    }
    if !brought.is_empty() {
        text += &format!(
            "Changed by their agents while they run: {}\n",
            brought.join("; ")
        );
    }
    if !text.is_empty() {
        text += &match reboots.as_slice() {
            [] if !added.is_empty() => format!("To be set up: {}\n", added.join("; ")),
            [] => "No machine has to boot again.\n".to_owned(),
            _ => format!("To boot again from new user data: {}\n", reboots.join("; ")),
        };
    }
    text
}

fn counterpart<'a>(others: &'a [Rendered], object: &Rendered) -> Option<&'a Rendered> {
    let mut others = others.iter();
    others.find(|other| (other.kind, &other.name) == (object.kind, &object.name))
}

fn names(object: &Rendered) -> Vec<String> {
    let machines = object.machines.iter();
    machines.map(|(name, _)| name.clone()).collect()
}

fn list(names: &[String]) -> String {
    match names.len().checked_sub(LISTED) {
        None | Some(0) => names.join(", "),
        Some(more) => format!("{} and {more} more", names[..LISTED].join(", ")),
    }
}

/// Adds the differences between machines to `text`. Returns the existing machines that differ:
/// those that have to boot again, and those whose agents bring everything.
fn machines_differ(
    title: &str,
    old: &Rendered,
    new: &Rendered,
    text: &mut String,
) -> [Vec<String>; 2] {
    let (before, after) = (names(old), names(new));
    let (mut booting, mut running) = (Vec::new(), Vec::new());
    // Machines without agents have to boot to get them.
    let agents = new.agents.as_ref().filter(|_| old.agents.is_some());
    let mut differences: Vec<(Found, Vec<String>)> = Vec::new();
    for (name, contents) in &new.machines {
        let mut others = old.machines.iter();
        let Some((_, other)) = others.find(|(other, _)| other == name) else {
            continue;
        };
        let found = parts_differ(&parts(&other.machine), &parts(&contents.machine));
        let brings = |agents: &Agents| agents.bring(name, &other.machine, &contents.machine);
        match agents.is_some_and(brings) {
            _ if found.is_empty() => {}
            true => running.push(name.clone()),
            false => booting.push(name.clone()),
        }
        for one in found {
            let mut known = differences.iter_mut();
            match known.find(|(known, _)| known.changes == one.changes) {
                Some((_, machines)) => machines.push(name.clone()),
                None => differences.push((one, vec![name.clone()])),
            }
        }
    }
    for (one, machines) in differences {
        *text += &format!("diff {title}: {}\n{}", list(&machines), one.text);
    }
    for (what, some, others) in [("new", &after, &before), ("gone", &before, &after)] {
        let only: Vec<String> = some
            .iter()
            .filter(|name| !others.contains(name))
            .cloned()
            .collect();
        if !only.is_empty() {
            *text += &format!("{title}: {what}: {}\n", list(&only));
        }
    }
    [booting, running]
}

/// All machines of an object have the same format. None has to boot for another one, because its files stay the same.
fn formats_differ(title: &str, old: &Rendered, new: &Rendered, text: &mut String) {
    let format_of = |of: &Rendered| of.machines.first().map(|(_, contents)| contents.format);
    if let (Some(before), Some(after)) = (format_of(old), format_of(new))
        && before != after
    {
        *text +=
            &format!("{title}: the format of the user data changes from {before:?} to {after:?}\n");
    }
}

/// Every part that differs.
fn parts_differ(old: &BTreeMap<String, Part>, new: &BTreeMap<String, Part>) -> Vec<Found> {
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let pairs = names
        .into_iter()
        .map(|name| (name, old.get(name), new.get(name)));
    pairs
        .filter_map(|(name, old, new)| part_differs(name, old, new))
        .collect()
}

fn part_differs(name: &str, old: Option<&Part>, new: Option<&Part>) -> Option<Found> {
    let mut head = match (old, new) {
        (Some(old), Some(new)) if old.rights != new.rights => {
            format!("old mode {}\nnew mode {}\n", old.rights, new.rights)
        }
        _ => String::new(),
    };
    let [before, after] = [old, new].map(|part| part.map_or(&[][..], |part| &part.content));
    let hunks = hunks(before, after);
    // A new or removed empty file has no hunk.
    if hunks.is_some() || old.is_some() != new.is_some() {
        let [old, new] = [old, new].map(|part| part.map_or("/dev/null", |_| name));
        head += &printable(&format!("--- {old}\n+++ {new}\n"));
    }
    let Hunks { text, changes } = hunks.unwrap_or_default();
    (!head.is_empty()).then(|| Found {
        name: name.to_owned(),
        text: format!("{head}{text}"),
        changes: format!("{name}\n{head}{changes}"),
    })
}

fn parts(machine: &MachineSpec) -> BTreeMap<String, Part> {
    let part = |name: &str, lines: Vec<String>| {
        let part = Part {
            rights: String::new(),
            content: lines.concat().into_bytes(),
        };
        (name.to_owned(), part)
    };
    let commands = |commands: &[String]| commands.iter().map(|one| format!("{one}\n")).collect();
    let folders = machine.folders.iter();
    let folders =
        folders.map(|folder| format!("{:04o} {} {}\n", folder.mode, folder.owner, folder.path));
    let files = machine.files.iter().map(|file| {
        let part = Part {
            rights: format!("{:04o} {}", file.mode, file.owner),
            content: file.content.to_vec(),
        };
        (file.path.clone(), part)
    });
    let others = [
        part("machineConfig.preCommands", commands(&machine.pre_commands)),
        part(
            "machineConfig.postCommands",
            commands(&machine.post_commands),
        ),
        part("folders", folders.collect()),
    ];
    files.chain(others).collect()
}

fn objects_differ(title: &str, old: &Rendered, new: &Rendered, text: &mut String) {
    for Found {
        name, text: one, ..
    } in parts_differ(&objects(old), &objects(new))
    {
        *text += &format!("diff {title}: {name} of the new cluster\n{one}");
    }
}

fn objects(of: &Rendered) -> BTreeMap<String, Part> {
    let objects = of.workload_objects.iter().map(|object| {
        let yaml = to_block_yaml(&object.object).unwrap_or_default();
        let part = Part {
            rights: String::new(),
            content: yaml.into_bytes(),
        };
        (object.to_string(), part)
    });
    objects.collect()
}
