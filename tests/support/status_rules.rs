//! What pipelines may rely on in every status, whatever has happened. The rules read the object as JSON, as a pipeline does.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde_json::{Value, json};

use crate::kstatus::{Verdict, verdict};

/// What Argo CD has said about each combination of conditions, so that Lua runs once for each.
static ARGO_CD: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

fn state<'a>(object: &'a Value, kind: &str) -> Option<&'a str> {
    let mut conditions = object["status"]["conditions"].as_array()?.iter();
    conditions.find(|found| found["type"] == kind)?["status"].as_str()
}

/// The rules that an object breaks, whose status the operator has just written.
pub fn broken(object: &Value) -> Vec<&'static str> {
    let status = &object["status"];
    let [ready, reconciling, stalled, paused] = ["Ready", "Reconciling", "Stalled", "Paused"]
        .map(|kind| state(object, kind) == Some("True"));
    let (kstatus, argo_cd) = match (stalled, paused, ready) {
        (true, ..) => (Verdict::Failed, "Degraded"),
        (_, true, _) => (Verdict::InProgress, "Suspended"),
        (_, _, true) => (Verdict::Current, "Healthy"),
        _ => (Verdict::InProgress, "Progressing"),
    };
    let argo_cd = if status["health"] == "Critical" {
        "Degraded"
    } else {
        argo_cd
    };
    let findings = || status["findings"].as_array().into_iter().flatten();
    let is_told = !ready && (reconciling || stalled) && state(object, "UpToDate") == Some("False");
    let phase = status["rollout"]["phase"].as_str().filter(|_| !paused);
    let rows = || status["machines"].as_array().into_iter().flatten();
    let serves = rows().any(|row| row["apiServerReady"] == true);
    let is_available =
        object["kind"] == "ControlPlane" && state(object, "Available") == Some("True");
    let rules = [
        (
            status["observedGeneration"] == object["metadata"]["generation"],
            "the status is about the current spec",
        ),
        (
            !(ready && (reconciling || stalled || paused)),
            "Ready excludes Reconciling, Stalled and Paused",
        ),
        (
            findings()
                .next()
                .is_none_or(|first| first["severity"] == status["health"]),
            "the health is that of the first finding",
        ),
        (
            ready || status["health"] != "Healthy",
            "what is not Ready is not Healthy",
        ),
        (verdict(object) == kstatus, "kstatus agrees"),
        (health(object) == argo_cd, "the check for Argo CD agrees"),
        (
            phase != Some("Failed") || stalled,
            "a failed rollout is Stalled",
        ),
        (
            paused || !is_changing(object) || is_told,
            "a change is not Ready or UpToDate before its last machine",
        ),
        (
            phase != Some("AwaitingApproval") || !is_changing(object) || stalled,
            "a change that awaits approval is Stalled",
        ),
        (
            !is_available || serves,
            "Available needs a ready API server",
        ),
        (
            !(paused && is_available),
            "nobody knows whether a paused cluster is Available",
        ),
    ];
    let broken = rules.into_iter().filter(|(holds, _)| !holds);
    broken.map(|(_, rule)| rule).collect()
}

/// Whether Seedbed has yet to bring a change of the spec to a machine, by the plan or by the rows of the machines.
fn is_changing(object: &Value) -> bool {
    let (status, strategy) = (&object["status"], &object["spec"]["rollout"]["strategy"]);
    let rollout = &status["rollout"];
    if strategy != "InPlace" && strategy != "Reprovision" {
        return false;
    }
    let mut rows = status["machines"].as_array().into_iter().flatten();
    let is_behind = rows.any(|row| {
        let revisions = row["revision"]
            .as_str()
            .zip(row["runningRevision"].as_str());
        revisions.is_some_and(|(wanted, runs)| wanted != runs)
    });
    // A pool does not say whether its spec has changed, but nobody gets a later release without asking.
    let is_asked = match object["kind"] == "NodePool" {
        true => rollout["plan"]["from"].is_string(),
        false => rollout["settledGeneration"] != object["metadata"]["generation"],
    };
    is_asked && (is_behind || rollout["plan"].is_object())
}

/// The health of an object by the check in docs/gitops.md, which a real Lua runs.
pub fn health(object: &Value) -> String {
    let status = &object["status"];
    let conditions = status["conditions"].as_array().map(|conditions| {
        let short =
            |one: &Value| json!({"type": one["type"], "status": one["status"], "message": "why"});
        conditions.iter().map(short).collect::<Vec<_>>()
    });
    let is_current = status["observedGeneration"] == object["metadata"]["generation"];
    let short = json!({"observedGeneration": i32::from(is_current), "conditions": conditions,
 "health": status["health"], "findings": [{"message": "why"}]});
    let short = json!({"metadata": {"generation": 1}, "status": status.as_object().map(|_| short)});
    let mut known = ARGO_CD.lock().unwrap();
    let known = known.entry(lua(&short));
    known.or_insert_with_key(|table| run_check(table)).clone()
}

fn run_check(object: &str) -> String {
    let page = include_str!("../../docs/gitops.md");
    let (_, check) = page.split_once("health.lua: |\n").expect("a health check");
    let (check, _) = check.split_once("```").expect("the end of its block");
    // Argo CD embeds the same version of the language, 5.1.
    let script = format!("obj = {object}\nreturn (function()\n{check}end)().status\n");
    let status = mlua::Lua::new().load(script).eval();
    status.unwrap_or_else(|error| panic!("the check fails for {object}: {error}"))
}

/// A value as a literal of Lua. Its texts are plain ASCII.
fn lua(value: &Value) -> String {
    let items: Vec<String> = match value {
        Value::Null => return "nil".to_owned(),
        Value::Array(items) => items.iter().map(lua).collect(),
        Value::Object(fields) => {
            let field = |(name, value)| format!("[{name:?}] = {}", lua(value));
            fields.iter().map(field).collect()
        }
        scalar => return scalar.to_string(),
    };
    format!("{{{}}}", items.join(", "))
}
