//! Adds defaults to a spec, and remembers them so that they can be taken out again.

use serde::Serialize;
use serde_json::{Value, json};

/// What a preset has added to a spec, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Supplied(Vec<Addition>);

/// Each has a JSON pointer and a value.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Addition {
    /// An empty object or list, to hold later additions.
    Parent(String, Value),
    Field(String, Value),
    /// The pointer is that of the list.
    Item(String, Value),
}

impl Supplied {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The fields by their paths, such as `rollout.strategy`, and the entries of lists by their names, such as `addons[network]`.
    pub fn fields(&self) -> impl Iterator<Item = (String, &Value)> {
        let path = |pointer: &str| pointer[1..].replace('/', ".");
        self.0.iter().filter_map(move |addition| match addition {
            Addition::Parent(..) => None,
            Addition::Field(pointer, value) => Some((path(pointer), value)),
            Addition::Item(pointer, item) => {
                let name = item["name"].as_str()?;
                Some((format!("{}[{name}]", path(pointer)), item))
            }
        })
    }

    /// What somebody has changed since stays.
    pub(super) fn remove_from(&self, spec: &mut Value) {
        for addition in self.0.iter().rev() {
            match addition {
                Addition::Parent(pointer, value) | Addition::Field(pointer, value) => {
                    if spec.pointer(pointer) == Some(value)
                        && let Some((parent, name)) = pointer.rsplit_once('/')
                        && let Some(Value::Object(fields)) = spec.pointer_mut(parent)
                    {
                        fields.remove(name);
                    }
                }
                Addition::Item(pointer, item) => {
                    if let Some(Value::Array(items)) = spec.pointer_mut(pointer) {
                        items.retain(|other| other != item);
                    }
                }
            }
        }
    }
}

/// A spec as JSON, while a preset is applied to it.
pub(super) struct Expansion {
    spec: Value,
    supplied: Supplied,
}

impl Expansion {
    pub(super) fn of(spec: Value) -> Self {
        let supplied = Supplied::default();
        Self { spec, supplied }
    }

    pub(super) fn finish(self) -> (Value, Supplied) {
        (self.spec, self.supplied)
    }

    /// Null if the field is absent.
    pub(super) fn get(&self, pointer: &str) -> &Value {
        self.spec.pointer(pointer).unwrap_or(&Value::Null)
    }

    pub(super) fn has(&self, pointer: &str) -> bool {
        self.spec.pointer(pointer).is_some()
    }

    pub(super) fn items(&self, pointer: &str) -> &[Value] {
        self.get(pointer).as_array().map_or(&[], Vec::as_slice)
    }

    /// Sets a field, unless the spec has it.
    pub(super) fn supply(&mut self, pointer: &str, value: impl Serialize) {
        self.insert(pointer, json!(value), Addition::Field);
    }

    /// Adds an entry before those of the user, unless one of them has the same value in its field `key`.
    pub(super) fn supply_item(&mut self, pointer: &str, key: &str, item: Value) {
        if (self.items(pointer).iter()).any(|other| other[key] == item[key]) {
            return;
        }
        self.insert(pointer, json!([]), Addition::Parent);
        let is_before =
            |addition: &&Addition| matches!(addition, Addition::Item(list, _) if list == pointer);
        let index = self.supplied.0.iter().filter(is_before).count();
        if let Some(Value::Array(items)) = self.spec.pointer_mut(pointer) {
            items.insert(index, item.clone());
            let addition = Addition::Item(pointer.to_owned(), item);
            self.supplied.0.push(addition);
        }
    }

    fn insert(&mut self, pointer: &str, value: Value, addition: fn(String, Value) -> Addition) {
        let Some((parent, name)) = pointer.rsplit_once('/').filter(|_| !self.has(pointer)) else {
            return;
        };
        self.insert(parent, json!({}), Addition::Parent);
        if let Some(Value::Object(fields)) = self.spec.pointer_mut(parent) {
            fields.insert(name.to_owned(), value.clone());
            self.supplied.0.push(addition(pointer.to_owned(), value));
        }
    }
}
