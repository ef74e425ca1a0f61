//! What a manifest changes in a running cluster. `up`, `plan -f` and `restore` all show this one review.
//!
//! `fields` compares two versions of an object, `marks` finds the changes that deserve a question, and `values` writes them without
//! secrets. `machines` has those that come and go, and `departures` what leaving means for them.
//! Only [`Change::read`] asks a cluster.

mod departures;
mod fields;
mod machines;
mod marks;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::Timestamp;
use kube::Client;
use seedbed_core::crd::AddonPolicy;
use serde_json::{Value, json};

use self::fields::Field;
pub(crate) use self::fields::Seen;
pub(crate) use self::machines::Machines;
pub(crate) use self::marks::Mark;
use super::apply::{self, Unnoted};
use super::compare::stored;
use super::manifest::Manifest;
use super::{Result, plan, printable, told};

/// A cluster's objects before and after an apply, with those that depend on them.
pub(crate) struct Change {
    pub old: Manifest,
    pub new: Manifest,
    /// The titles of Seedbed's objects in the manifest.
    pub given: Vec<String>,
}

impl Change {
    pub(crate) async fn read(client: &Client, given: &Manifest, unnoted: Unnoted) -> Result<Self> {
        let mut new = given.clone();
        let mut old = stored::read(client, &mut new).await?;
        stored::add_unreferenced(client, &mut old, &mut new).await?;
        Ok(Self::of(old, given, new, unnoted))
    }

    /// The same for `old` objects that are not in a cluster.
    pub(crate) fn offline(old: Manifest, given: &Manifest) -> Self {
        let mut new = given.clone();
        stored::complete(&mut new, &old);
        Self::of(old, given, new, Unnoted::Stay)
    }

    fn of(mut old: Manifest, given: &Manifest, mut new: Manifest, unnoted: Unnoted) -> Self {
        apply::simulate(given, &old, &mut new, unnoted);
        old.default_agent_images();
        new.default_agent_images();
        Self {
            old,
            new,
            given: given.names(),
        }
    }

    /// For an old side from a capsule, which has only the Secrets and ConfigMaps that the objects refer to.
    pub(crate) fn drop_unreferenced(&mut self) {
        let names = BTreeSet::from_iter(self.new.references().into_iter().map(|it| it.name));
        self.new.secrets.retain(|name, _| names.contains(name));
        self.new.config_maps.retain(|name, _| names.contains(name));
    }

    pub(crate) fn rollouts(&self, name: Option<&str>, now: Timestamp) -> Result<Vec<plan::View>> {
        plan::predict([&self.old, &self.new], &self.given, name, now)
    }

    /// Marks whatever undoes a change since `seen`.
    pub(crate) fn review(&self, seen: &Seen) -> Review {
        let mut old = BTreeMap::from_iter(fields::trees(&self.old));
        let machines = Machines::of(&self.old, &self.new);
        let mut objects = Vec::new();
        for (title, new) in fields::trees(&self.new) {
            let old = old.remove(&title);
            let has_shrunk = machines.departures.shrunk.contains(&title);
            let marked = |field: Field| {
                let marks = marks::of(&title, &field, seen, has_shrunk);
                (field, marks)
            };
            let changed = fields::changed(old.as_ref().unwrap_or(&Value::Null), &new);
            let fields = Vec::from_iter(changed.into_iter().map(marked));
            if !fields.is_empty() {
                objects.push(Object {
                    is_new: old.is_none(),
                    title,
                    fields,
                });
            }
        }
        Review {
            objects,
            machines,
            held: machines::held(&self.old, &self.new),
            rollouts: String::new(),
        }
    }

    /// A line for each addon that the cluster has with other content.
    pub(crate) fn addons(&self) -> impl Iterator<Item = String> {
        let specs = self.old.control_planes.iter().map(|it| &it.spec);
        let mut known = Vec::from_iter(specs.flat_map(|it| it.enabled_addons()));
        known.retain(|it| it.policy != Some(AddonPolicy::Once));
        let old = BTreeMap::from_iter(self.old.addons());
        let specs = self.new.control_planes.iter().map(|object| &object.spec);
        let kept = Vec::from_iter(specs.flat_map(|spec| spec.enabled_addons()));
        let dropped = known
            .iter()
            .filter(|addon| kept.iter().all(|other| other.name != addon.name));
        let dropped = Vec::from_iter(dropped.map(|addon| {
            format!(
                "Addon {} is no longer kept up. What it has installed stays until you delete it.\n",
                addon.name
            )
        }));
        let applied = self.new.addons().filter_map(move |(name, content)| {
            let changes = known.iter().any(|it| it.name == name) && old.get(name) != Some(&content);
            changes.then(|| format!("Addon {name} is applied again, which may restart its pods.\n"))
        });
        applied.chain(dropped)
    }

    /// [`Self::review`] with what restarts. A stored spec that is wrong must not keep a manifest from correcting it.
    pub(crate) fn review_with_rollouts(&self, seen: &Seen, now: Timestamp) -> Review {
        let mut review = self.review(seen);
        if !review.is_empty() && review.held.is_none() && !self.old.control_planes.is_empty() {
            review.rollouts = match self.rollouts(None, now) {
                Ok(mut views) => {
                    views.retain(|view| plan::exit_code(view) != 0);
                    let text = String::from_iter(views.iter().map(plan::text).chain(self.addons()));
                    if !text.is_empty() {
                        text
                    } else if review.machines.departures.has_drain {
                        "Nothing restarts on the machines that stay.\n".to_owned()
                    } else {
                        "Nothing restarts.\n".to_owned()
                    }
                }
                Err(error) => format!("What restarts is not known: {}\n", told(&*error)),
            };
        }
        review
    }
}

#[derive(Default)]
pub(crate) struct Review {
    /// Those that change.
    objects: Vec<Object>,
    pub machines: Machines,
    /// Why the change must not be made, with the way to make it on purpose.
    pub held: Option<String>,
    rollouts: String,
}

struct Object {
    title: String,
    is_new: bool,
    fields: Vec<(Field, BTreeSet<Mark>)>,
}

impl Review {
    pub(crate) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    pub(crate) fn marks(&self) -> impl Iterator<Item = Mark> {
        let fields = self.objects.iter().flat_map(|object| &object.fields);
        fields.flat_map(|(_, marks)| marks).copied()
    }

    /// What to ask before the change is made. `None`: nothing is marked.
    pub(crate) fn question(&self, cluster: &str) -> Option<String> {
        let mut fields = self.objects.iter().flat_map(|object| &object.fields);
        let names = Vec::from_iter(self.machines.removed.iter().cloned()).join(", ");
        match names.is_empty() {
            true => fields
                .any(|(_, marks)| !marks.is_empty())
                .then(|| format!("Apply this to {cluster}, including what is marked with \"!\"?")),
            false => Some(format!(
                "Apply this, including what is marked with \"!\", and remove {names} from {cluster}?"
            )),
        }
    }

    /// The same as the text, for programs.
    pub(crate) fn data(&self) -> Value {
        let changes = self.objects.iter().flat_map(|object| {
            object.fields.iter().map(|(field, marks)| {
                let [old, new] = values::of(&object.title, field);
                json!({"object": object.title, "field": field.path, "old": old, "new": new, "marks": marks})
            })
        });
        json!({
            "changes": changes.collect::<Value>(),
            "addedMachines": self.machines.added,
            "removedMachines": self.machines.removed,
            "held": self.held,
        })
    }
}

impl fmt::Display for Review {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |object: &Object| object.text(&self.machines.removed).to_string();
        let objects = self.objects.iter().map(text);
        let parts = objects.chain([self.machines.to_string(), self.rollouts.clone()]);
        for part in parts.filter(|part| !part.is_empty()) {
            writeln!(f, "{}", printable(&part))?;
        }
        Ok(())
    }
}

impl Object {
    /// Each of the `removed` machines gets one line for all its fields.
    fn text(&self, removed: &BTreeSet<String>) -> impl fmt::Display {
        let machine_of = |field: &Field| {
            let (name, _) = field.path.strip_prefix("spec.machines[")?.split_once(']')?;
            removed.get(name)
        };
        fmt::from_fn(move |f| {
            let state = if self.is_new { " (new)" } else { "" };
            writeln!(f, "{}{state}", self.title)?;
            let groups = self.fields.chunk_by(|(field, _), (next, _)| {
                machine_of(field).is_some_and(|name| Some(name) == machine_of(next))
            });
            for group in groups {
                let (field, _) = &group[0];
                match machine_of(field) {
                    Some(name) => writeln!(f, "  - spec.machines[{name}]")?,
                    None => self.write_field(f, field)?,
                }
                let marks = BTreeSet::from_iter(group.iter().flat_map(|(_, marks)| marks));
                if !marks.is_empty() {
                    let marks = Vec::from_iter(marks.iter().map(|mark| mark.as_str()));
                    writeln!(f, "    ! {}", marks.join("; "))?;
                }
            }
            Ok(())
        })
    }

    fn write_field(&self, f: &mut fmt::Formatter<'_>, field: &Field) -> fmt::Result {
        let (sign, values) = match values::of(&self.title, field) {
            [Some(old), Some(new)] => ('~', format!("{old} -> {new}")),
            [Some(old), None] => ('-', old),
            [None, new] => ('+', new.unwrap_or_default()),
        };
        writeln!(f, "  {sign} {}: {values}", field.path)?;
        for line in values::changed_lines(&self.title, field) {
            writeln!(f, "      {line}")?;
        }
        Ok(())
    }
}

/// What a seed lacks of a manifest whose objects it has taken over.
pub(crate) async fn unapplied(client: &Client, given: &Manifest) -> Result<Review> {
    let mut change = Change::read(client, given, Unnoted::Stay).await?;
    change.drop_unreferenced();
    Ok(change.review(&Seen::default()))
}

#[cfg(test)]
mod tests;
