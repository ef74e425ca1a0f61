//! Steps change manifests as data. Each change is a function that returns an [`Edit`], and is listed in the [`validate!`] of its
//! file. So `make test` finds an edit that Seedbed no longer accepts, without a cluster.

mod base;
pub mod validation;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

pub use self::base::Base;

/// Makes the test that has Seedbed validate these edits. Those with parameters get an example.
macro_rules! validate {
    ($($edit:expr),+ $(,)?) => {
        #[test]
        fn edits_are_valid() -> anyhow::Result<()> {
            $(anyhow::Context::context($crate::manifest::validation::check(&$edit), stringify!($edit))?;)+
            Ok(())
        }
    };
}

#[derive(Clone, Default, PartialEq)]
pub struct Manifest {
    pub objects: Vec<Value>,
}

impl Manifest {
    pub fn of(object: Value) -> Self {
        Self {
            objects: vec![object],
        }
    }

    pub fn parse(text: &str) -> Result<Self> {
        Ok(Self {
            objects: serde_saphyr::from_multiple(text)?,
        })
    }

    pub fn read(file: &Path) -> Result<Self> {
        let text = fs::read_to_string(file).with_context(|| file.display().to_string())?;
        Self::parse(&text)
    }

    pub fn write(&self, file: &Path) -> Result<()> {
        let documents = self.objects.iter().map(|one| format!("---\n{one:#}\n"));
        Ok(fs::write(file, String::from_iter(documents))?)
    }

    /// The first object of this kind.
    pub fn object(&mut self, kind: &str) -> Result<&mut Value> {
        let found = self.objects.iter_mut().find(|one| one["kind"] == kind);
        found.with_context(|| format!("the manifest has no {kind}"))
    }

    pub fn edited(mut self, edit: &Edit) -> Result<Self> {
        for change in &edit.changes {
            match change {
                Change::Add(object) => self.objects.push(object.clone()),
                Change::Modify { kind, modify } => modify(self.object(kind)?),
            }
        }
        Ok(self)
    }
}

enum Change {
    Add(Value),
    Modify {
        kind: &'static str,
        modify: Box<dyn Fn(&mut Value)>,
    },
}

pub struct Edit {
    changes: Vec<Change>,
    /// Only for the validation, as are the next two fields. A step edits the manifest that its cluster has.
    base: Base,
    earlier: Vec<Edit>,
    refusal: Option<&'static str>,
}

impl Edit {
    pub fn of(base: Base) -> Self {
        Self {
            changes: Vec::new(),
            base,
            earlier: Vec::new(),
            refusal: None,
        }
    }

    /// An excerpt of a ControlPlane. The tests of the manual validate those.
    pub fn from_the_manual(excerpt: &Value) -> Self {
        Self::of(Base::Init).spec(excerpt["spec"].clone())
    }

    /// Merges a patch into the spec of the ControlPlane: lists are replaced, and null removes a field.
    pub fn spec(self, patch: Value) -> Self {
        self.spec_of("ControlPlane", patch)
    }

    pub fn spec_of(self, kind: &'static str, patch: Value) -> Self {
        self.modify_spec_of(kind, move |spec| json_patch::merge(spec, &patch))
    }

    pub fn metadata_of(self, kind: &'static str, patch: Value) -> Self {
        self.modify(kind, move |object| {
            json_patch::merge(&mut object["metadata"], &patch);
        })
    }

    /// For a change of the ControlPlane that depends on what its spec has.
    pub fn modify_spec(self, modify: impl Fn(&mut Value) + 'static) -> Self {
        self.modify_spec_of("ControlPlane", modify)
    }

    pub fn modify_spec_of(self, kind: &'static str, modify: impl Fn(&mut Value) + 'static) -> Self {
        self.modify(kind, move |object| modify(&mut object["spec"]))
    }

    pub fn modify(mut self, kind: &'static str, modify: impl Fn(&mut Value) + 'static) -> Self {
        let modify = Box::new(modify);
        self.changes.push(Change::Modify { kind, modify });
        self
    }

    /// Adds to the arguments of a component, such as `apiServer`.
    pub fn argument(self, component: &'static str, name: &str, value: &str) -> Self {
        let argument = json!({"name": name, "value": value});
        self.modify_spec(move |spec| append(&mut spec[component]["extraArgs"], argument.clone()))
    }

    pub fn with_object(mut self, object: Value) -> Self {
        self.changes.push(Change::Add(object));
        self
    }

    /// Also makes the changes of another edit.
    pub fn and(mut self, other: Self) -> Self {
        self.changes.extend(other.changes);
        self.earlier.extend(other.earlier);
        self
    }

    /// Says that the cluster has had another edit by then.
    pub fn after(mut self, earlier: Self) -> Self {
        self.earlier.push(earlier);
        self
    }

    /// Says that Seedbed has to refuse the result, with these words.
    pub fn refused_with(mut self, words: &'static str) -> Self {
        self.refusal = Some(words);
        self
    }

    /// The JSON patch that makes this edit to a stored object.
    pub fn patch_for(&self, stored: &Value) -> Result<String> {
        let edited = Manifest::of(stored.clone()).edited(self)?;
        Ok(json_patch::diff(stored, &edited.objects[0]).to_string())
    }
}

/// Adds to a list, which may be absent.
pub fn append(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}

/// Adds to a list, in place of an item with the same value of this `key`.
pub fn replace_by(list: &mut Value, key: &str, item: Value) {
    if let Value::Array(items) = list {
        items.retain(|other| other[key] != item[key]);
    }
    append(list, item);
}

pub fn items(list: &mut Value) -> &mut Vec<Value> {
    list.as_array_mut().expect("a list")
}
