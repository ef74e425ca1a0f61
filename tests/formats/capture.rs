//! The part of `capture.sh` that needs an API server: the operator and the agents of an earlier commit look after clusters,
//! and what they have stored is written down.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::Client;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use seedbed::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed::domain::sha256_hex;
use seedbed::machine::FileContent;
use serde_json::{Value, json};
use testbed::stage::condition_of;
use testbed::wait::until;
use testbed::{Component, build, netns, packages, progress};

use crate::operator::Operator;
use crate::seed_stage::SeedStage;
use crate::site::{LEAVING, MACHINES, OUR_KINDS, Site, find, get, workload_objects};
use crate::{chart, minimal, saved, user_data};

const SCHEDULER: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

#[test]
#[ignore = "no test: tests/formats/capture.sh runs it"]
fn capture() -> Result<()> {
    let given = |name: &str| std::env::var(name).context("run tests/formats/capture.sh");
    let format: u8 = given("SEEDBED_CAPTURE_FORMAT")?.parse()?;
    let built = PathBuf::from(given("SEEDBED_CAPTURE_FROM")?);
    let folder = PathBuf::from(given("SEEDBED_CAPTURE_TO")?);
    let deployment = chart::deployment(&built.join("chart"), &folder.join("values.yaml"))?;
    fs::write(folder.join("deployment.yaml"), deployment)?;

    let volume = folder.join("backups");
    if format >= saved::SINCE {
        packages::ensure(&packages::BACKUPS)?;
        progress::output(
            Command::new("age-keygen")
                .arg("-o")
                .arg(folder.join("identity.txt")),
        )?;
        fs::create_dir(&volume)?;
        saved::capture_state_directory(format, &built.join("seedbed"), &folder)?;
    }

    // The stage has no network to build it.
    build::program(Component::Etcd, "etcd")?;
    let stage = SeedStage::joinable("capture", false)?;
    let mut definitions = stage.seed.kubectl()?;
    definitions.args(["apply", "--server-side", "--force-conflicts", "-f"]);
    progress::output(definitions.arg(built.join("chart/files/crds")))?;
    stage.run_here(async |stage| {
        let program = built.join("seedbed");
        let mut site = Site::new(stage, format, &program).await?;
        let (admin, mut command) = (stage.seed.admin_kubeconfig(), Command::new(&program));
        command.env("SEEDBED_BACKUP_VOLUME", &volume);
        let operator = Operator::start_as(&site.space, "earlier", &admin, &[], command)?;
        create(&site, format >= 2).await?;
        for (machine, owner, _) in MACHINES {
            boot(&mut site, machine, owner, "").await?;
        }
        until("both etcd clusters", async || site.check_settled().await).await?;
        until("a key of api-1", async || write_as_api_server(&site)).await?;
        reimage(&mut site).await?;
        let workload = site.workload().await?;
        join(&site, &workload).await?;
        take_out(&site, &workload).await?;
        if format >= saved::SINCE {
            saved::capture_backup_and_move(&site.space, &program, &folder).await?;
        }
        until("both etcd clusters", async || site.check_settled().await).await?;
        operator.stop().await?;

        let kinds = [&OUR_KINDS[..], &["Secret", "ConfigMap"]].concat();
        let write = |file: &str, value: Value| fs::write(folder.join(file), format!("{value:#}\n"));
        write("seed.json", site.objects(&kinds).await?.into())?;
        write("workload.json", workload_objects(&workload).await?.into())?;
        write("reports.json", reports(&site).await?)?;
        pack(&mut site, &folder.join("machines.tar.gz"))
    });
    Ok(())
}

/// Creates a control plane with stacked etcd and two pools, and one whose etcd has a machine of its own.
async fn create(site: &Site<'_>, has_agents: bool) -> Result<()> {
    let spec = |owner: &str, mut spec: Value| {
        let machines = MACHINES.iter().filter(|row| row.1 == owner);
        let machines =
            machines.map(|(name, ..)| json!({"name": name, "address": site.address(name)}));
        spec["machines"] = machines.collect();
        spec["certificates"] = json!({"leafValidity": "876000h", "caValidity": "876000h"});
        if has_agents {
            spec["agent"] = json!({"enabled": true, "image": "registry.example.net/seedbed:1"});
        }
        json!({"metadata": {"name": owner}, "spec": spec})
    };
    let rollout = has_agents.then(|| json!({"strategy": "InPlace"}));
    let prod = minimal::three_machines(spec("prod", json!({ "rollout": rollout })));
    site.space.control_plane(prod).await?;
    let state: EtcdCluster = minimal::etcd_cluster(spec("state", json!({"version": "3.7.1"})));
    site.space.create(&state).await?;
    let apis = spec("apis", json!({"etcd": {"clusterRef": {"name": "state"}}}));
    site.space
        .control_plane(minimal::control_plane(apis))
        .await?;

    let machines = ["w-1", "w-2", LEAVING].map(|name| json!({"name": name}));
    let listed = json!({ "machines": machines });
    for (name, mut spec) in [("listed", listed), ("open", json!({"maxNodes": 5}))] {
        spec["token"] = json!({"ttl": "24h"});
        spec["labels"] = json!({"tier": name});
        spec["taints"] = json!([{"key": "tier", "value": name, "effect": "NoSchedule"}]);
        let pool: NodePool = minimal::node_pool(json!({"metadata": {"name": name}, "spec": spec}));
        site.space.create(&pool).await?;
    }
    Ok(())
}

/// Gives a machine an empty disk with the files of its user data, once these contain `text`, and starts it.
async fn boot(site: &mut Site<'_>, machine: &str, owner: &str, text: &str) -> Result<()> {
    let files = until(&format!("the user data of {machine}"), async || {
        let user_data = site.secret(&format!("{owner}-{machine}"), "value").await?;
        let files = user_data::parse(user_data.as_bytes()).write_files;
        let has_it = |file: &user_data::Entry| file.content.contains(text);
        ensure!(files.iter().any(has_it), "it lacks {text}");
        Ok(files)
    })
    .await?;
    for file in files {
        let path = site.file(machine, &file.path);
        fs::create_dir_all(path.parent().context("no folder")?)?;
        fs::write(&path, file.bytes())?;
        fs::set_permissions(path, Permissions::from_mode(file.mode()))?;
    }
    site.start(machine)
}

/// Writes a key as the API server of api-1 would, if it ran. Keys show the operator which prefix a control plane has.
fn write_as_api_server(site: &Site<'_>) -> Result<String> {
    let command = site.command("api-1", "kube-apiserver")?.unwrap_or_default();
    let value = |flag: &str| command.iter().find_map(|part| part.strip_prefix(flag));
    let program = build::program(Component::Etcd, "etcdctl")?;
    let mut etcdctl = netns::command(site.space.stage.seed.netns(), program);
    etcdctl.arg("--endpoints").args(value("--etcd-servers="));
    for (flag, own) in [
        ("cafile", "--cacert"),
        ("certfile", "--cert"),
        ("keyfile", "--key"),
    ] {
        let path = value(&format!("--etcd-{flag}=")).context("no certificate")?;
        etcdctl.arg(own).arg(site.file("api-1", path));
    }
    let prefix = value("--etcd-prefix=").unwrap_or("/registry");
    progress::output(etcdctl.args(["put", &format!("{prefix}/namespaces/default"), "{}"]))
}

/// Reinstalls cp-2, and leaves the annotation where it is.
async fn reimage(site: &mut Site<'_>) -> Result<()> {
    let announced = json!({"metadata": {"annotations": {"seedbed.dev/reimaged": "cp-2"}}});
    site.space.patch::<ControlPlane>("prod", &announced).await?;
    site.stop("cp-2")?;
    fs::remove_dir_all(site.disks.join("cp-2"))?;
    boot(site, "cp-2", "prod", "--name=cp-2_1").await
}

/// Registers the Nodes of all machines but w-2, which keeps its token.
async fn join(site: &Site<'_>, workload: &Client) -> Result<()> {
    for name in ["cp-1", "cp-2", "cp-3", "w-1", LEAVING, "o-1", "o-2"] {
        if name.starts_with("o-") {
            ask_to_join(site, workload, name).await?;
        }
        let status = json!({
            "nodeInfo": {"kubeletVersion": minimal::VERSION},
            "conditions": [{"type": "Ready", "status": "True"}],
        });
        let node = json!({"metadata": {"name": name}, "status": status});
        post(workload, "/api/v1/nodes", &node).await?;
        until(&format!("the labels of {name}"), async || {
            let node = get(workload, &format!("/api/v1/nodes/{name}")).await?;
            ensure!(node["metadata"]["labels"].is_object());
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Requests a kubelet's certificate as the user of the open pool's token, and waits for the approval.
async fn ask_to_join(site: &Site<'_>, workload: &Client, node: &str) -> Result<()> {
    const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, "system:nodes");
    subject.push(DnType::CommonName, format!("system:node:{node}"));
    let mut params = CertificateParams::default();
    params.distinguished_name = subject;
    let pem = params.serialize_request(&KeyPair::generate()?)?.pem()?;
    let body = json!({"metadata": {"name": node}, "spec": {
        "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
        "usages": ["digital signature", "client auth"],
        "request": STANDARD.encode(pem),
    }});
    let secrets = site.objects(&["Secret"]).await?;
    let annotations = &find(&secrets, "Secret", "prod-open")?["metadata"]["annotations"];
    let id = annotations["seedbed.dev/token-id"].as_str();
    let user = format!("system:bootstrap:{}", id.context("no token")?);
    let request = http::Request::post(REQUESTS)
        .header("Content-Type", "application/json")
        .header("Impersonate-User", user)
        .header("Impersonate-Group", "system:bootstrappers")
        .header(
            "Impersonate-Group",
            "system:bootstrappers:seedbed:node-pool",
        )
        .body(body.to_string().into_bytes())?;
    workload.request_text(request).await?;
    until(&format!("the approval of {node}"), async || {
        let request = get(workload, &format!("{REQUESTS}/{node}")).await?;
        let is_approved = condition_of(&request, "Approved") == Some("True");
        ensure!(is_approved, "{:#}", request["status"]);
        Ok(())
    })
    .await
}

/// Takes a worker out of its pool. Its pod never ends, so the drain goes on.
async fn take_out(site: &Site<'_>, workload: &Client) -> Result<()> {
    let account = json!({"metadata": {"name": "default"}});
    post(
        workload,
        "/api/v1/namespaces/default/serviceaccounts",
        &account,
    )
    .await?;
    let containers = json!([{"name": "web", "image": "registry.example.net/web"}]);
    let spec = json!({"nodeName": LEAVING, "containers": containers});
    let pod = json!({"metadata": {"name": "web"}, "spec": spec});
    post(workload, "/api/v1/namespaces/default/pods", &pod).await?;
    let shorter = json!({"spec": {"machines": [{"name": "w-1"}, {"name": "w-2"}]}});
    site.space.patch::<NodePool>("listed", &shorter).await?;
    until("the status of both pools", async || {
        let pools = site.objects(&["NodePool"]).await?;
        let listed = find(&pools, "NodePool", "listed")?["status"].to_string();
        ensure!(listed.contains("default/web is ending"), "{listed}");
        let open = &find(&pools, "NodePool", "open")?["status"];
        ensure!(open["joinedReplicas"] == 2, "{open}");
        Ok(())
    })
    .await
}

/// The report of each agent, after cp-3 was edited and api-1 has begun to restart its scheduler. Only journals tell either.
async fn reports(site: &Site<'_>) -> Result<Value> {
    let mut reports = json!({});
    for (machine, ..) in MACHINES {
        if !site.has_agent(machine)? {
            continue;
        }
        let manifest = site.file(machine, SCHEDULER);
        if machine == "cp-3" {
            fs::write(&manifest, fs::read_to_string(&manifest)? + "# edited\n")?;
        } else if machine == "api-1" {
            let old = fs::read_to_string(manifest)?;
            let new = old.replace("- kube-scheduler\n", "- kube-scheduler\n    - --v=2\n");
            let file =
                json!({"from": sha256_hex(&old), "mode": "0600", "content": FileContent::new(new)});
            let change =
                json!({"machine": machine, "restart": "verbose", "files": {SCHEDULER: file}});
            post(&site.agent(machine).await?, "/v1/changes", &change).await?;
        }
        reports[machine] = site.report(machine).await?;
    }
    Ok(reports)
}

async fn post(client: &Client, path: &str, body: &Value) -> Result<()> {
    let request = http::Request::post(path).header("Content-Type", "application/json");
    let request = request.body(body.to_string().into_bytes())?;
    let answer = client.request_text(request).await;
    answer.map(drop).with_context(|| format!("POST {path}"))
}

/// Stops the machines, and packs their disks.
fn pack(site: &mut Site<'_>, archive: &Path) -> Result<()> {
    let mut tar = Command::new("tar");
    // Most of etcd's files is reserved space.
    tar.args(["--create", "--gzip", "--sparse", "--hole-detection=raw"])
        .args([
            "--numeric-owner",
            "--sort=name",
            "--exclude=*.tmp",
            "--file",
        ])
        .arg(archive)
        .current_dir(&site.disks);
    for (machine, ..) in MACHINES {
        site.stop(machine)?;
        tar.args(["etc", "var"].map(|folder| format!("{machine}/{folder}")));
    }
    progress::output(&mut tar).map(drop)
}
