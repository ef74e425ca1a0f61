//! Bad values for every field of every spec, derived from the installed schemas. The API server refuses them, or `resolve` and
//! the renderers do, and name the field and the fix.

mod examples;
mod verdict;

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use kube::Client;
use kube::api::PostParams;
use seedbed::cli::schema::violations;
use seedbed::crd::all_crds;
use serde_json::{Map, Value, json};

/// Text that fits no format.
const NONSENSE: &str = "\u{7}\u{2603} = {no";

/// Fields that may have any text, by the end of their path, and the reason.
const FREE: [(&str, &str); 7] = [
    (
        "addons[].content",
        "a bad addon holds nothing up, and its row in the status names it",
    ),
    ("extraEnvs[].value", "a variable may hold any text"),
    ("files[].content", "a file may hold any text"),
    (
        "waitFor[].in[]",
        "another resource's field may hold any text",
    ),
    (
        "waitFor[].notIn[]",
        "another resource's field may hold any text",
    ),
    (
        "preCommands[]",
        "only the machine knows what its shell takes",
    ),
    (
        "postCommands[]",
        "only the machine knows what its shell takes",
    ),
];

/// Integers at which conversions and arithmetic go wrong. The first four fit into 32 bits.
const EXTREMES: [i64; 8] = [
    0,
    -1,
    i32::MIN as i64,
    i32::MAX as i64,
    i32::MIN as i64 - 1,
    i32::MAX as i64 + 1,
    i64::MIN,
    i64::MAX,
];

/// Requests at the same time.
const AT_ONCE: usize = 16;

/// An object with one bad value.
struct Bad {
    kind: &'static str,
    /// Path in the schema, such as `spec.machines[].name`.
    field: String,
    /// Whether the schema wants an integer there.
    is_integer: bool,
    value: Value,
    object: Value,
}

impl Bad {
    /// Whether this is [`NONSENSE`] in a field that may have any text.
    fn is_free(&self) -> bool {
        self.value == NONSENSE && FREE.iter().any(|(end, _)| self.field.ends_with(end))
    }
}

/// Where a field is: the index of an example, and a JSON pointer.
type Place = (usize, String);

/// Goes through the schema of one kind, with examples that have all of its fields.
struct Walk {
    kind: &'static str,
    examples: Vec<Value>,
    found: Vec<Bad>,
}

impl Walk {
    fn field(&mut self, field: &str, schema: &Value, places: &[Place]) {
        let Some((example, pointer)) = places.first() else {
            panic!("no example of {} has {field}", self.kind);
        };
        let example = &self.examples[*example];
        let good = example.pointer(pointer).expect("it is there");
        let values = bad_values(schema, good);
        assert!(values.len() >= 3, "{field} has {values:?} only");
        for value in values {
            let mut object = example.clone();
            *object.pointer_mut(pointer).expect("it is there") = value.clone();
            self.found.push(Bad {
                kind: self.kind,
                field: field.to_owned(),
                is_integer: schema["type"] == "integer",
                value,
                object,
            });
        }
        self.below(field, schema, places);
    }

    /// Visits the fields of an object, the elements of a list and the values of a map.
    fn below(&mut self, field: &str, schema: &Value, places: &[Place]) {
        for (name, schema) in schema["properties"].as_object().into_iter().flatten() {
            let inner = self.inner(places, |key| key == name);
            self.field(&format!("{field}.{name}"), schema, &inner);
        }
        for (nested, end) in [("items", "[]"), ("additionalProperties", "{}")] {
            if schema[nested].is_object() {
                let inner = self.inner(places, |_| true);
                self.field(&format!("{field}{end}"), &schema[nested], &inner);
            }
        }
    }

    /// The places directly below these, with keys or indices that `wanted` accepts.
    fn inner(&self, places: &[Place], wanted: impl Fn(&str) -> bool) -> Vec<Place> {
        let mut found = Vec::new();
        for (example, pointer) in places {
            let keys: Vec<String> = match self.examples[*example].pointer(pointer) {
                Some(Value::Object(fields)) => fields.keys().cloned().collect(),
                Some(Value::Array(items)) => (0..items.len()).map(|n| n.to_string()).collect(),
                _ => Vec::new(),
            };
            let inner = keys.iter().filter(|key| wanted(key));
            found.extend(inner.map(|key| (*example, format!("{pointer}/{key}"))));
        }
        found
    }
}

/// Values of other types, values out of bounds, and nonsense.
fn bad_values(schema: &Value, good: &Value) -> Vec<Value> {
    let bound = |name: &str| schema[name].as_f64().map(|bound| bound as i64);
    let above = |name: &str| bound(name).and_then(|bound| usize::try_from(bound + 1).ok());
    let below = |name: &str| bound(name).filter(|bound| *bound > 0);
    let mut bad = match schema["type"].as_str().expect("every field has a type") {
        "string" => vec![json!(NONSENSE), json!(7), json!({"a": 1})],
        "integer" => vec![json!("many"), json!(1.5), json!([])],
        "boolean" => vec![json!("yes"), json!(1), json!([])],
        "array" => vec![json!("many"), json!({"a": 1}), json!([[]])],
        "object" => vec![json!("many"), json!(7), json!([])],
        other => panic!("a type of its own: {other}"),
    };
    bad.extend(above("maxLength").map(|length| json!("a".repeat(length))));
    bad.extend(below("minLength").map(|_| json!("")));
    bad.extend(bound("maximum").map(|most| json!(most + 1)));
    bad.extend(bound("minimum").map(|least| json!(least - 1)));
    if schema["type"] == "integer" {
        // An integer without bounds gets all extremes.
        let valid = bound("minimum").zip(bound("maximum"));
        let is_bad =
            |number: &i64| valid.is_none_or(|(least, most)| !(least..=most).contains(number));
        bad.extend(EXTREMES.into_iter().filter(is_bad).map(Value::from));
    }
    bad.extend(above("maxItems").map(|count| json!(vec![good[0].clone(); count])));
    bad.extend(below("minItems").map(|_| json!([])));
    if let Some(count) = above("maxProperties") {
        let many = (0..count).map(|n| (format!("k{n}"), json!("a")));
        bad.push(Value::Object(many.collect()));
        bad.push(json!({NONSENSE: "a"}));
    }
    if schema["x-kubernetes-preserve-unknown-fields"] == true {
        bad.extend(free_form(good));
    }
    bad
}

/// Configurations with wrong types inside, too many levels or too many fields.
fn free_form(good: &Value) -> Vec<Value> {
    let deep = (0..40).fold(json!(1), |inner, _| json!({"a": inner}));
    let many: Map<String, Value> = (0..3_000).map(|n| (format!("k{n}"), json!(1))).collect();
    let mut bad = vec![json!({"apiVersion": "v9"}), deep, Value::Object(many)];
    bad.extend(spoiled(good));
    bad
}

/// All variants of a value in which it, or one value inside it, has another type or is too large for its own.
fn spoiled(good: &Value) -> Vec<Value> {
    let mut all = vec![match good {
        Value::String(_) => json!(7),
        Value::Array(_) => json!({"a": 1}),
        _ => json!("many"),
    }];
    match good {
        Value::Object(fields) => {
            for (name, value) in fields {
                all.extend(spoiled(value).into_iter().map(|value| {
                    let mut fields = fields.clone();
                    fields.insert(name.clone(), value);
                    Value::Object(fields)
                }));
            }
        }
        Value::Array(items) => {
            all.extend(items.iter().flat_map(spoiled).map(|value| json!([value])));
        }
        // The numbers of the examples are in fields of 32 bits.
        Value::Number(_) => all.extend(EXTREMES[4..].iter().copied().map(Value::from)),
        _ => {}
    }
    all
}

/// Every bad value of every field.
fn all() -> Vec<Bad> {
    let mut found = Vec::new();
    for (crd, kind) in all_crds().iter().zip(examples::KINDS) {
        assert_eq!(crd.spec.names.kind, kind);
        let crd = serde_json::to_value(crd).expect("a CRD");
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let mut walk = Walk {
            kind,
            examples: examples::of(kind),
            found: Vec::new(),
        };
        let specs = (0..walk.examples.len()).map(|n| (n, "/spec".to_owned()));
        let specs: Vec<Place> = specs.collect();
        walk.below("spec", &schema["properties"]["spec"], &specs);
        found.extend(walk.found);
    }
    found
}

/// Sends each to the API server without storing it. What that accepts, `resolve` has to refuse with the field and a fix.
pub async fn are_refused(client: &Client) -> Result<()> {
    for kind in examples::KINDS {
        for example in examples::of(kind) {
            let accepted = create(client, kind, &example).await?;
            ensure!(accepted, "the API server refuses an example: {example}");
            let found = violations(kind, &example["spec"]);
            ensure!(found.is_empty(), "only offline commands refuse {found:?}");
        }
    }
    let answers = stream::iter(all()).map(move |bad| async move {
        let accepted = create(client, bad.kind, &bad.object).await;
        accepted.map(|accepted| (bad, accepted))
    });
    let mut answers = answers.buffer_unordered(AT_ONCE);
    let (mut count, mut fields) = (0, BTreeSet::new());
    let (mut free, mut taken) = (BTreeSet::new(), Vec::new());
    while let Some(answer) = answers.next().await {
        let (bad, accepted) = answer?;
        count += 1;
        fields.insert((bad.kind, bad.field.clone()));
        // Offline commands have no API server.
        let is_unseen = || {
            verdict::problems(bad.kind, &bad.object).is_empty()
                && violations(bad.kind, &bad.object["spec"]).is_empty()
        };
        if !accepted && is_unseen() {
            let value: String = bad.value.to_string().chars().take(80).collect();
            taken.push(format!(
                "{} {}: {value}\n    only the API server refuses it",
                bad.kind, bad.field
            ));
        }
        if !accepted || verdict::names(&verdict::problems(bad.kind, &bad.object), &bad.field) {
            continue;
        }
        if bad.is_free() {
            let entries = FREE.iter().filter(|(end, _)| bad.field.ends_with(end));
            free.extend(entries.map(|(end, _)| *end));
            let is_whole = bad.kind != "ControlPlane" || verdict::is_published_whole(&bad.object);
            ensure!(is_whole, "{} keeps machines from being rendered", bad.field);
            continue;
        }
        let problems = verdict::problems(bad.kind, &bad.object).join("\n    ");
        let value: String = bad.value.to_string().chars().take(80).collect();
        taken.push(format!(
            "{} {}: {value}\n    {problems}",
            bad.kind, bad.field
        ));
    }
    println!("{count} bad values of {} fields", fields.len());
    ensure!(taken.is_empty(), "not refused:\n{}", taken.join("\n"));
    ensure!(free.len() == FREE.len(), "only {free:?} accept any text");
    Ok(())
}

/// Whether the API server would store an object.
async fn create(client: &Client, kind: &str, object: &Value) -> Result<bool> {
    let dry = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let object = super::parse(object.clone())?;
    match super::api(client, kind).create(&dry, &object).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 422) => Ok(false),
        Err(error) => Err(error).with_context(|| format!("create a {kind}")),
    }
}

/// `seedbed render` has no API server that checks bounds first.
#[test]
fn resolve_names_every_integer_out_of_bounds() {
    let mut named = 0;
    for bad in all().iter().filter(|bad| bad.is_integer) {
        // Larger numbers do not get as far as `resolve`, except in fields of 64 bits.
        let number = bad.value.as_i64();
        if number.is_some_and(|number| i32::try_from(number).is_ok()) {
            let problems = verdict::problems(bad.kind, &bad.object);
            let case = format!("{} {}: {}", bad.kind, bad.field, bad.value);
            assert!(
                verdict::names(&problems, &bad.field),
                "{case}: {problems:?}"
            );
            named += 1;
        }
    }
    assert!(named > 50, "only {named}");
}

/// Objects may be older than a rule of the schema.
#[test]
fn resolve_takes_the_examples_and_panics_at_no_bad_value() {
    for kind in examples::KINDS {
        let problems = verdict::problems(kind, &examples::of(kind)[0]);
        assert!(problems.is_empty(), "{kind}: {problems:?}");
    }
    let refused = all()
        .iter()
        .filter(|bad| !verdict::problems(bad.kind, &bad.object).is_empty())
        .count();
    assert!(refused > 500, "only {refused}");
}
