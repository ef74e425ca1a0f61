//! Names an object in text and in JSON.

use std::fmt;

use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};

/// Which object something is about.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Title {
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

impl Title {
    pub fn of<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self {
            kind: K::kind(&()).into_owned(),
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
        }
    }

    /// Adds itself to a JSON object.
    pub fn with(&self, mut data: Value) -> Value {
        json_patch::merge(&mut data, &json!(self));
        data
    }
}

impl fmt::Display for Title {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}
