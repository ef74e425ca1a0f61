//! kubectl's habits in the command line, and what it says about bad input, against a real API server.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, Issuer, KeyPair, date_time_ymd};
use serde_json::{Value, json};
use testbed::Component;

use super::fleet::{self, Done, PROGRAM, Running, command, put, word};
use crate::seed_stage::{SeedStage, Space};

const RED: &str = "\x1b[31m";

/// A kubeconfig whose current context leads nowhere. `seed` is an administrator in this namespace.
async fn write_kubeconfig(space: &Space<'_>, file: &Path) -> Result<()> {
    let read = |path: &Path| {
        anyhow::Ok(serde_saphyr::from_str::<Value>(&std::fs::read_to_string(
            path,
        )?)?)
    };
    let admin = read(&space.stage.seed.admin_kubeconfig())?;
    let tenant = read(&space.service_account("tenant").await?)?;
    let (certificate, key) = space.stage.seed.ca()?;
    let ca = Issuer::from_ca_cert_pem(&certificate, KeyPair::from_pem(&key)?)?;
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate()?);
    params.not_after = date_time_ymd(2020, 1, 1);
    let expired = json!({
        "client-certificate-data": STANDARD.encode(params.signed_by(&key, &ca)?.pem()),
        "client-key-data": STANDARD.encode(key.serialize_pem()),
    });
    let plugin = json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "false",
                                 "env": [{"name": "PASSWORD", "value": "hunter2"}]}});
    let context = |name, cluster, user| json!({"name": name, "context": {"cluster": cluster, "user": user, "namespace": space.name}});
    let config = json!({
        "current-context": "gone",
        "clusters": [
            {"name": "seed", "cluster": admin["clusters"][0]["cluster"]},
            {"name": "gone", "cluster": {"server": "http://127.0.0.1:1"}},
        ],
        "users": [
            {"name": "admin", "user": admin["users"][0]["user"]},
            {"name": "tenant", "user": tenant["users"][0]["user"]},
            {"name": "expired", "user": expired},
            {"name": "plugin", "user": plugin},
        ],
        "contexts": [
            context("gone", "gone", "tenant"), context("seed", "seed", "admin"), context("tenant", "seed", "tenant"),
            context("expired", "seed", "expired"), context("plugin", "seed", "plugin"),
        ],
    });
    Ok(std::fs::write(file, config.to_string())?)
}

/// The command on a terminal.
fn on_a_terminal(space: &Space<'_>, words: &str) -> Command {
    let mut script = Command::new("script");
    script.args(["-qefc", &format!("exec '{PROGRAM}' {words}"), "/dev/null"]);
    script.env("KUBECONFIG", space.stage.seed.admin_kubeconfig());
    script
        .env("SHELL", "/bin/sh")
        .env("TERM", "xterm")
        .env_remove("NO_COLOR");
    script
}

#[test]
fn the_seed_is_chosen_as_with_kubectl_and_bad_input_gets_a_next_step() {
    SeedStage::run("flags", async |stage| {
        let space = Space::new(stage, "flags").await?;
        put(&space, &fleet::healthy("prod", 300)).await?;
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("config");
        write_kubeconfig(&space, &file).await?;
        std::fs::write(folder.path().join("broken"), "users: hunter2")?;
        let run = |words: &str| {
            Done::of(
                command(&space, words)
                    .env("KUBECONFIG", &file)
                    .current_dir(&folder),
            )
        };

        let flag_wins = format!(
            "status prod -n flags --kubeconfig {}",
            word(&stage.seed.admin_kubeconfig())
        );
        for words in [
            "status --context seed",
            "--context=tenant -n flags status prod",
            &flag_wins,
        ] {
            let done = run(words)?;
            ensure!(
                done.code == Some(0) && done.out.starts_with("flags/prod is "),
                "{words}: {done:?}"
            );
        }
        let done = run("-A --context seed status -n default")?;
        ensure!(done.out.contains("flags/prod is "), "{done:?}");

        // Without the flag, these would not reach a seed that can tell.
        for words in [
            "plan other",
            "explain other",
            "certs other",
            "renew other",
            "reboot other",
            "kubeconfig other",
            "join-command other",
            "deliver other",
            "reset other cp-1",
            "restore other",
            "backup list other",
            "move other --to-directory saved",
        ] {
            let done = run(&format!("{words} --context seed"))?;
            let is_told = done.error.contains("\"other\"") && done.error.contains("flags");
            ensure!(done.code != Some(0) && is_told, "{words}: {done:?}");
        }

        for (words, cause, next) in [
            (
                "status",
                "cannot reach the seed at 127.0.0.1:1: Connection refused",
                "--context",
            ),
            ("restore prod", "cannot reach the seed", "seedbed status -f"),
            ("restore", "cannot reach the seed", "seedbed status -f"),
            (
                "dashboard",
                "cannot reach the seed at 127.0.0.1:1",
                "--context",
            ),
            (
                "report",
                "cannot reach the seed at 127.0.0.1:1",
                "--context",
            ),
            (
                "plan prod --watch",
                "cannot reach the seed at 127.0.0.1:1",
                "--context",
            ),
            (
                "status --context expired",
                "may have expired",
                "get a new kubeconfig",
            ),
            (
                "status --context plugin",
                "credential plugin has failed",
                "log in again",
            ),
            (
                "status -A --context tenant",
                "cannot list resource \"controlplanes\"",
                "ask for a role",
            ),
            (
                "adopt --context tenant",
                "cannot list resource \"nodes\"",
                "give the machines as HOST",
            ),
            (
                "status --context sed",
                "no context \"sed\"",
                "it has \"gone\", \"seed\"",
            ),
            (
                "status --kubeconfig absent",
                "cannot read the kubeconfig absent",
                "give another --kubeconfig",
            ),
            (
                "status --kubeconfig broken",
                "malformed",
                "give another --kubeconfig",
            ),
            (
                "status prd --context seed",
                "there is no ControlPlane \"prd\"",
                "seedbed status -A",
            ),
            (
                "status -n flag --context seed",
                "no ControlPlanes in namespace \"flag\"",
                "seedbed status -A",
            ),
            ("status -o xml", "invalid value 'xml'", "json, yaml"),
            ("completion csh", "invalid value 'csh'", "bash"),
            (
                "up -f prod.yaml --context seed",
                "needs no seed",
                "leave out",
            ),
            (
                "adopt -f prod.yaml --context seed",
                "from --seed",
                "leave out",
            ),
        ] {
            let done = run(words)?;
            let is_told = done.error.contains(cause) && done.error.contains(next);
            ensure!(
                done.code != Some(0) && is_told && done.out.is_empty(),
                "{words}: {done:?}"
            );
            ensure!(!done.error.contains("hunter2"), "{words}: {done:?}");
        }

        std::os::unix::fs::symlink(PROGRAM, folder.path().join("kubectl-seedbed"))?;
        let kubectl = |words: &str| {
            let mut kubectl =
                Command::new(testbed::build::program(Component::Kubernetes, "kubectl")?);
            Done::of(
                kubectl
                    .args(words.split(' '))
                    .env("PATH", folder.path())
                    .env("KUBECONFIG", &file),
            )
        };
        let done = kubectl("seedbed status prod --context seed")?;
        ensure!(
            done.code == Some(0) && done.out.starts_with("flags/prod is "),
            "{done:?}"
        );
        let done = kubectl("seedbed status --help")?;
        ensure!(
            done.out.contains("Usage: kubectl seedbed status"),
            "{done:?}"
        );
        Ok(())
    });
}

#[test]
fn a_fleet_is_listed_for_people_and_for_programs() {
    SeedStage::run("formats", async |stage| {
        let space = Space::new(stage, "formats").await?;
        let mut down = fleet::without_quorum("down");
        let hostile = "gone\u{1b}[2J\u{9b}\u{202e}";
        down.machine_down(3, hostile);
        for state in [
            fleet::healthy("calm", 300),
            down,
            fleet::upgrading("busy"),
            fleet::with_failed_backup("risky"),
        ] {
            put(&space, &state).await?;
        }
        fleet::put_object(&space, &fleet::pool("calm", 4)).await?;
        let run = |words: &str| Done::of(&mut command(&space, &format!("{words} -n formats")));

        for (words, code, pointer, expected) in [
            ("status", 2, "/items/0/summary/phase", json!("QuorumLost")),
            ("status calm", 0, "/nodePools/0/readyWorkers", json!(4)),
            ("status risky", 0, "/health", json!("Warning")),
            ("status calm-workers", 0, "/kind", json!("NodePool")),
            (
                "plan busy",
                1,
                "/items/0/progress",
                json!({"updated": 1, "updating": 1, "total": 3}),
            ),
            (
                "explain down",
                2,
                "/items/0/members/2/healthy",
                json!(false),
            ),
            (
                "certs calm",
                0,
                "/served/0/name",
                json!("cp-1/kube-apiserver"),
            ),
        ] {
            let [text, json, yaml] =
                ["", " -o json", " -o yaml"].map(|flag| run(&format!("{words}{flag}")));
            let (text, json, yaml) = (text?, json?, yaml?);
            for done in [&text, &json, &yaml] {
                let is_plain = !done.out.contains(['\u{1b}', '\u{9b}', '\u{202e}']);
                ensure!(done.code == Some(code) && is_plain, "{words}: {done:?}");
            }
            for data in [json.json()?, serde_saphyr::from_str(&yaml.out)?] {
                ensure!(
                    data.pointer(pointer) == Some(&expected),
                    "{words}: {data:#}"
                );
            }
        }
        let data = run("status down -o json")?.json()?;
        ensure!(data["unreadyMachines"][2]["message"] == hostile, "{data:#}");
        let empty = Done::of(&mut command(&space, "status -n nowhere -o json"))?;
        ensure!(empty.json()?["items"] == json!([]), "{empty:?}");

        let coloured = Done::of(&mut on_a_terminal(&space, "status -n formats"))?;
        ensure!(
            coloured.code == Some(2) && coloured.out.contains(RED),
            "{coloured:?}"
        );
        let table = Done::of(on_a_terminal(&space, "status -n formats").env("NO_COLOR", "1"))?.out;
        ensure!(
            !table.contains('\u{1b}') && table.contains("Action needed for 2 of 4"),
            "{table}"
        );
        let names = table
            .lines()
            .take(5)
            .filter_map(|row| row.split_whitespace().nth(1));
        ensure!(
            names.eq(["NAME", "down", "risky", "busy", "calm"]),
            "{table}"
        );
        Ok(())
    });
}

#[test]
fn a_watch_follows_a_rollout() {
    SeedStage::run("watch", async |stage| {
        let space = Space::new(stage, "watch").await?;
        let mut state = fleet::upgrading("prod");
        put(&space, &state).await?;
        let start = |name, words| Running::start(&space, name, &command(&space, words));
        let watches = [
            start("status", "status prod -n watch --watch")?,
            start("plan", "plan prod -n watch -w")?,
            Running::start(
                &space,
                "screen",
                &on_a_terminal(&space, "plan prod -n watch -w"),
            )?,
        ];
        let stream = start("json", "status -n watch -w -o json")?;
        for watch in &watches {
            watch.prints(
                "[########>>>>>>>>........] ControlPlane watch/prod: 1 of 3 machines updated",
            )?;
        }
        stream.prints("\"updated\": 1")?;

        let status = &mut state.control_plane["status"];
        status["machines"][1]["runningRevision"] = json!("4f0c");
        status["rollout"]["machine"] = json!("cp-3");
        put(&space, &state).await?;
        for watch in &watches {
            watch.prints("2 of 3 machines updated")?;
        }
        put(&space, &fleet::healthy("prod", 212)).await?;
        let printed = watches[0].prints("watch/prod is ")?;
        ensure!(
            printed.matches("1 of 3 machines updated").count() == 1,
            "only changes: {printed}"
        );
        ensure!(
            printed.matches("Machines: 3 of 3 ready").count() == 1,
            "a line that stays the same is not repeated: {printed}"
        );
        let screen = watches[2].prints("2 of 3 machines updated")?;
        ensure!(screen.matches("\x1b[H").count() > 1, "redrawn: {screen:?}");
        let printed = stream.prints("\"Healthy\"")?;
        let mut documents = serde_json::Deserializer::from_str(&printed).into_iter::<Value>();
        let first = documents.next().context("a document")??;
        ensure!(first["items"][0]["health"] == "Progressing", "{first:#}");
        Ok(())
    });
}

#[test]
fn bash_completes_commands_flags_and_values() -> Result<()> {
    for (typed, expected) in [
        ("das", "dashboard"),
        ("rest", "restore"),
        ("status --con", "--context"),
        ("plan prod -o y", "yaml"),
    ] {
        let script = format!(
            r#"source <("$0" completion bash); COMP_WORDS=(seedbed {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
               _seedbed seedbed "${{COMP_WORDS[-1]}}" "${{COMP_WORDS[-2]}}"; echo "${{COMPREPLY[@]}}""#
        );
        let done = Done::of(Command::new("bash").args(["-c", &script, PROGRAM]))?;
        ensure!(done.out.trim() == expected, "{typed}: {done:?}");
    }
    Ok(())
}
