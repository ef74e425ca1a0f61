//! `seedbed plan` and `seedbed explain` for a NodePool, against a real API server. `UPDATE=1 cargo test --test seed plan_cli`
//! rewrites the texts.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use kube::api::{Patch, PatchParams};
use seedbed::crd::NodePool;
use serde_json::{Value, json};

use crate::golden::check_text;
use crate::minimal;
use crate::seed_stage::{SeedStage, Space};

const SINCE: &str = "2027-01-01T00:00:00Z";
const FOREIGN: &str = "/etc/kubernetes/manifests/web.yaml";

/// Exit code and output of a command.
fn seedbed(stage: &SeedStage, arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let done = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .args(arguments)
        .args(["--namespace", "plan"])
        .env("KUBECONFIG", stage.seed.admin_kubeconfig())
        .output()?;
    let text = [done.stdout, done.stderr].concat();
    let text = String::from_utf8(text).context("UTF-8")?;
    Ok((done.status.code(), text))
}

/// The first worker gets other settings. The second one has a foreign manifest, and the agent of the third one does not answer.
fn status() -> Value {
    let worker = |name: &str, agent: Value| {
        json!({"name": name, "secretName": format!("prod-{name}"), "joined": true, "nodeReady": true,
               "kubeletVersion": minimal::VERSION, "agent": agent})
    };
    let answers = json!({"version": "0.1.0"});
    let silent = json!({"version": "0.1.0", "lastSeen": SINCE});
    let mut edited = worker("w-2", answers.clone());
    edited["drift"] = json!([FOREIGN]);
    let why = format!("{FOREIGN} is not from the machine config; take that back first");
    let steps = json!(["restart kubelet"]);
    json!({
        "observedGeneration": 1,
        "machines": [
            worker("w-1", answers.clone()), edited, worker("w-3", silent), worker("w-4", answers),
        ],
        "rollout": {
            "phase": "Rolling",
            "plan": {"hash": "0123456789abcdef", "source": "1", "class": "Kubelet", "to": minimal::VERSION, "machines": [
                {"name": "w-1", "steps": steps},
                {"name": "w-2", "message": why},
                {"name": "w-3", "message": "nothing listens at 198.18.0.33:10270"},
                {"name": "w-4", "steps": steps},
            ]},
            "machines": [{"name": "w-1", "step": "Kubelet", "since": SINCE, "target": "1"}],
        },
    })
}

#[test]
fn a_node_pool_is_shown_before_and_while_it_changes() {
    SeedStage::run("plan-cli", async |stage| {
        let space = Space::new(stage, "plan").await?;
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        let control_plane = minimal::three_machines(json!({"spec": {"agent": agent}}));
        space.control_plane(control_plane).await?;
        let mut pool: Value = minimal::node_pool(json!({"spec": {
            "machines": [{"name": "w-1"}, {"name": "w-2"}, {"name": "w-3"}, {"name": "w-4"}],
            "agent": agent,
            "rollout": {"strategy": "InPlace"},
        }}));
        let (code, text) = seedbed(stage, &["plan", "workers"])?;
        ensure!(
            code == Some(2) && text.contains("nor an EtcdCluster or a NodePool"),
            "{text}"
        );
        let object: NodePool = serde_json::from_value(pool.clone())?;
        space.create(&object).await?;
        let api = space.api::<NodePool>();
        let (params, patch) = (PatchParams::default(), json!({"status": status()}));
        api.patch_status("workers", &params, &Patch::Merge(&patch))
            .await?;

        pool["spec"]["kubelet"] = json!({"config": {"maxPods": 200}});
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("new.json");
        std::fs::write(&file, pool.to_string())?;
        let file = file.to_str().context("UTF-8")?;
        for (name, arguments) in [
            ("node-pool-file", &["plan", "workers", "-f", file][..]),
            ("node-pool-file", &["plan", "-f", file][..]),
            ("node-pool", &["plan", "workers"][..]),
            ("node-pool-explained", &["explain", "workers"][..]),
        ] {
            let (code, text) = seedbed(stage, arguments)?;
            ensure!(code == Some(1), "{name}: {code:?} {text}");
            check_text(&format!("plan/{name}"), &text);
        }
        let (code, text) = seedbed(stage, &["plan", "prod"])?;
        let expected = "ControlPlane plan/prod: not reconciled yet\n";
        ensure!(code == Some(1) && text == expected, "{text}");
        Ok(())
    });
}
