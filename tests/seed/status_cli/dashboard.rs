//! `seedbed dashboard` against a real API server, and in Chromium. The screenshot of the manual is
//! `target/tmp/dashboard-fleet-light.png`.

use std::net::TcpStream;
use std::process::Command;

use anyhow::{Result, ensure};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::DeleteParams;
use serde_json::json;
use testbed::packages::{self, BROWSER};
use testbed::wait::{LIMIT, block_until};

use super::browser::{Browser, ENTER, TAB, http};
use super::fleet::{self, Done, Running, command, put, put_object, word};
use crate::seed_stage::{SeedStage, Space};

/// Short enough for any name. WebDriver fails while an alert is open.
const HOSTILE: &str = r#""><img src=x onerror=alert(1)>"#;

/// The dashboard for this namespace, and its port. Its user, `viewer`, would be allowed to read Secrets.
async fn start(space: &Space<'_>) -> Result<(Running, u16)> {
    let kubeconfig = space.service_account("viewer").await?;
    let words = format!(
        "dashboard -p 0 -n {} --kubeconfig {}",
        space.name,
        word(&kubeconfig)
    );
    // The role takes a moment to reach the API server's authorizer.
    block_until("the role to hold", LIMIT, || {
        let path = format!(
            "/apis/seedbed.dev/v1alpha1/namespaces/{}/controlplanes",
            space.name
        );
        space.stage.seed.get_from(&kubeconfig, &path)
    })?;
    let running = Running::start(space, "dashboard", &command(space, &words))?;
    let port = running.port_after("Serving http://127.0.0.1:")?;
    Ok((running, port))
}

#[test]
fn it_only_reads_and_only_for_this_computer() {
    SeedStage::run("dashboard", async |stage| {
        let space = Space::new(stage, "dashboard").await?;
        put(&space, &fleet::healthy("prod", 300)).await?;
        let (_running, port) = start(&space).await?;
        let (local, page) = (
            &*format!("127.0.0.1:{port}"),
            "GET /clusters/dashboard/prod",
        );
        for (host, request, code) in [
            (local, "GET /", 200),
            (local, page, 200),
            // As after `ssh -L`.
            ("localhost:8000", page, 200),
            ("example.net", "GET /", 403),
            ("localhost.example.net", page, 403),
            ("", page, 403),
            (local, "POST /", 405),
            (local, "GET /clusters/dashboard/other", 404),
            (local, "GET /clusters/default/prod", 404),
            (local, "GET /clusters/dashboard/..%2Fsecrets", 404),
        ] {
            let (head, body) = http(port, host, request, "")?;
            ensure!(
                head.starts_with(&format!("http/1.1 {code}")),
                "{host} {request}: {head}{body}"
            );
            ensure!(
                head.contains("content-security-policy: default-src 'none'"),
                "{head}"
            );
            ensure!(
                body.contains("v1.37.1") == (code == 200),
                "{host} {request}: {body}"
            );
        }
        ensure!(
            TcpStream::connect(("198.18.0.1", port)).is_err(),
            "listens beyond loopback"
        );

        let taken = Done::of(&mut command(&space, &format!("dashboard --port {port}")))?;
        ensure!(
            taken.code == Some(1) && taken.error.contains("choose another --port"),
            "{taken:?}"
        );

        let requests = block_until("the audit log", LIMIT, || {
            let mut requests = stage.audit.requests()?;
            requests.retain(|request| request.user == space.user("viewer"));
            ensure!(requests.iter().any(|request| request.name == "other"));
            Ok(requests)
        })?;
        for request in requests {
            let reads = ["get", "list"].contains(&&*request.verb);
            ensure!(reads && request.group == "seedbed.dev", "{request:?}");
        }
        Ok(())
    });
}

#[test]
fn chromium_drives_it() {
    packages::ensure(&BROWSER).unwrap();
    SeedStage::run("browser", async |stage| {
        let space = Space::new(stage, "platform").await?;
        for (state, workers) in [
            (fleet::with_failed_backup("analytics"), 12),
            (fleet::healthy("ci-runners", 288), 40),
            (fleet::healthy("edge-berlin", 341), 3),
            (fleet::without_quorum("edge-lisbon"), 0),
            (fleet::following("edge-oslo", "edge-berlin"), 3),
            (fleet::degraded("payments"), 9),
            (fleet::upgrading("production"), 64),
            (fleet::healthy("staging", 175), 8),
        ] {
            put(&space, &state).await?;
            if let Some(name) = state.control_plane["metadata"]["name"]
                .as_str()
                .filter(|_| workers > 0)
            {
                put_object(&space, &fleet::pool(name, workers)).await?;
            }
        }
        let (running, port) = start(&space).await?;
        let browser = Browser::start(&space)?;
        let open = |path: &str| browser.open(&format!("http://127.0.0.1:{port}{path}"));

        browser.resize(1200, 1180)?;
        browser.prefer("dark")?;
        open("/clusters/platform/production")?;
        for (panel, text) in [
            ("#rollout", "1 of 3 machines updated"),
            ("#machines", "rack-2"),
            ("#etcd", "cp-2 leader"),
            ("#certificates", "211 d"),
            ("#backups", "min ago"),
            ("#workers", "64/64 ready"),
            ("#decisions", "Promoting cp-3 to a voter"),
        ] {
            browser.shows(panel, text)?;
        }
        browser.keep("cluster-dark")?;
        let background = || {
            browser.value("getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0] * 1")
        };
        ensure!(background()?.as_u64() < Some(50), "dark");
        browser.prefer("light")?;
        ensure!(background()?.as_u64() > Some(200), "light");
        browser.resize(1200, 672)?;
        open("/")?;
        browser.shows("h1", "3 of 8 clusters need you")?;
        browser.keep("fleet-light")?;

        // The keyboard reaches the most urgent cluster first, and keeps its place when the page changes.
        let focused = || browser.value("document.activeElement.id");
        for expected in ["home", "platform/edge-lisbon"] {
            browser.press(TAB)?;
            ensure!(focused()? == expected, "{}", focused()?);
        }
        browser.value("window.isTheSamePage = true")?;
        put(&space, &fleet::healthy("payments", 140)).await?;
        browser.shows("h1", "2 of 8 clusters need you")?;
        ensure!(
            browser.value("window.isTheSamePage")? == true && focused()? == "platform/edge-lisbon"
        );
        browser.press(ENTER)?;
        browser.shows("#summary", "seedbed restore edge-lisbon -n platform")?;
        browser.keep("quorum-light")?;

        // It arrives by an update, and then with a page of its own.
        let mut state = fleet::without_quorum("edge-lisbon");
        state.set("UpToDate", "False", "Outdated", HOSTILE);
        state.machine_down(3, HOSTILE);
        // The evidence of the first finding, which the fleet's card shows.
        state.etcd()["conditions"][0]["message"] = json!(HOSTILE);
        let status = &mut state.control_plane["status"];
        status["machines"][2]["name"] = json!(HOSTILE);
        status["machines"][0]["servedCertificates"][0]["name"] = json!(HOSTILE);
        status["backup"]["failure"] = json!(HOSTILE);
        state.etcd()["members"][2]["machine"] = json!(HOSTILE);
        state.etcd()["decisions"] =
            json!([{"time": super::NOW, "step": HOSTILE, "because": HOSTILE}]);
        put(&space, &state).await?;
        for panel in [
            "#summary",
            "#machines",
            "#etcd",
            "#certificates",
            "#backups",
            "#decisions",
        ] {
            browser.shows(panel, HOSTILE)?;
        }
        let is_inert = "!document.querySelector('main img')";
        ensure!(browser.value(is_inert)? == true);
        open("/")?;
        browser.shows(".card", HOSTILE)?;
        ensure!(browser.value(is_inert)? == true);
        browser.resize(400, 800)?;
        ensure!(
            browser.value("document.documentElement.scrollWidth")? == 400,
            "too wide for a phone"
        );
        let complaints = browser.complaints()?;
        ensure!(complaints == json!([]), "{complaints:#}");

        // What was last seen stays, and says that it is old.
        let bindings = space.api::<RoleBinding>();
        bindings.delete("viewer", &DeleteParams::default()).await?;
        browser.shows("#stale", "ask for a role")?;
        running.process.kill()?;
        browser.shows("#stale", "seedbed dashboard does not answer")?;
        browser.shows("h1", "2 of 8 clusters need you")
    });
}

#[test]
fn the_types_of_its_script_hold() -> Result<()> {
    packages::ensure(&BROWSER)?;
    let mut tsc = Command::new("tsc");
    tsc.args(
        "--noEmit --allowJs --checkJs --strict --skipLibCheck --target es2020 --lib es2020,dom"
            .split(' '),
    );
    tsc.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/crates/commands/src/cli/dashboard/live.js"
    ));
    let done = Done::of(&mut tsc)?;
    ensure!(done.code == Some(0), "{done:?}");
    Ok(())
}
