//! What an application notices of reboots, dead servers, a power cut and slips, on the README's cluster with a worker.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use testbed::application::{self, Since};
use testbed::machine::Machine;
use testbed::wait::{Hopeless, block_until};

use crate::servers::{Site, UP, commands_of_the_readme, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};

#[test]
fn an_application_outlives_reboots_dead_servers_and_a_power_cut() {
    on_servers(4, "10.0.0.10", |site| {
        found(site)?;
        reboots(site)?;
        for server in &site.servers.servers[..3] {
            dies(site, server)?;
        }
        let all = || site.servers.servers.iter();
        all().try_for_each(Machine::power_off)?;
        all().try_for_each(Machine::boot)?;
        is_healthy(site)
    });
}

#[test]
fn slips_harm_no_worker() {
    on_servers(4, "10.0.0.10", |site| {
        found(site)?;
        let since = Since::now();
        let said = site.fails("kubectl delete --dry-run=server -f cluster.yaml")?;
        ensure!(
            said.matches("is protected").count() == 2 && said.contains("seedbed.dev/protected-"),
            "{said}"
        );
        a_plugin_cannot_relabel_a_node(site)?;
        files_and_kubectl_agree(site)?;
        an_older_build_replaces_nothing(site)?;
        a_dead_operator_is_noticed(site)?;
        since.calls(&site.servers.servers)?.check_none_failed()?;
        its_agent_lets_a_worker_in_again(site)
    });
}

#[test]
fn workers_join_again_and_one_that_is_off_holds_up_no_other() {
    on_servers(3, "", |site| {
        site.run(&format!("seedbed init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.12 >cluster.yaml && fit-to-testbed cluster.yaml && {UP}"))?;
        let (worker, deliver) = (
            &site.servers.servers[1],
            "seedbed deliver prod-workers --yes",
        );
        let said = site.run(deliver)?;
        ensure!(
            said.contains("is set up") && !said.contains("joining"),
            "{said}"
        );
        let lose = |script: &str| {
            worker.shell_output(script)?;
            site.run("kubectl delete node server-2")?;
            block_until("the advice", MACHINES_LIMIT, || {
                let (_, said) = site.attempt("seedbed status prod")?;
                said.find(UP).context(said)
            })
        };
        lose("rm /var/lib/kubelet/pki/kubelet-client-* && systemctl stop kubelet")?;
        let said = site.run(deliver)?;
        ensure!(said.contains("server-2: has joined"), "{said}");
        lose("true")?;
        site.run(&format!(
            "{UP} && kubectl wait node server-2 --for condition=Ready --timeout 0"
        ))?;

        worker.power_off()?;
        let new =
            r"  - {name: server-3, address: 10.0.0.13, ssh: {destination: ubuntu@10.0.0.13}}\n";
        site.run("kubectl wait node server-2 --for condition=Ready=Unknown --timeout 5m")?;
        let said = site.fails(&format!(
            "sed -i 's/^  - name: server-2/{new}&/' cluster.yaml && {UP}"
        ))?;
        ensure!(
            said.contains("these workers were left out:\n  server-2: "),
            "{said}"
        );
        site.run("kubectl wait node server-3 --for condition=Ready --timeout 0")
            .map(drop)
    });
}

/// The README's cluster with a worker, and the application.
pub fn found(site: &Site) -> Result<()> {
    let [init, up] = commands_of_the_readme()?;
    let init = init.replace(" >", " --worker ubuntu@10.0.0.14 >");
    tell(
        "workloads",
        &site.run(&format!(
            "{init} && fit-to-testbed cluster.yaml && time {up}"
        ))?,
    );
    is_spread(site)?;
    start_application(site)
}

pub fn start_application(site: &Site) -> Result<()> {
    site.run(&format!(
        "kubectl apply -f - <<'END'\n{}\nEND",
        application::objects()
    ))?;
    application_works(site)?;
    // A call that began before the Service had its pods hangs until its timeout, and would count against what comes next.
    block_until("both clients to get through", MACHINES_LIMIT, || {
        let (since, mut working) = (Since::now(), 0);
        std::thread::sleep(Duration::from_secs(3));
        for server in &site.servers.servers {
            let calls = since.calls([server])?;
            working += usize::from(calls.count > calls.failed.len());
        }
        ensure!(working == 2, "{working} of 2");
        Ok(())
    })
}

/// Waits until all of its pods are ready, and all calls succeed for some seconds.
pub fn application_works(site: &Site) -> Result<()> {
    block_until("the application", MACHINES_LIMIT, || {
        let ready = site.run("kubectl get deployments web client --request-timeout=5s -o jsonpath={.items[*].status.readyReplicas}")?;
        ensure!(ready == "2 2", "ready: {ready}");
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(5));
        since.calls(&site.servers.servers)?.check_none_failed()
    })
}

/// CoreDNS and the operator each run on two machines.
fn is_spread(site: &Site) -> Result<()> {
    for pods in ["kube-system -l k8s-app=kube-dns", "seedbed-system"] {
        let nodes = site.run(&format!("kubectl get pods -n {pods} -o jsonpath={{.items[*].spec.nodeName}} | xargs -n 1 | sort -u"))?;
        ensure!(nodes.lines().count() > 1, "{pods} is only on {nodes}");
    }
    Ok(())
}

pub fn is_healthy(site: &Site) -> Result<()> {
    block_until("a healthy cluster", MACHINES_LIMIT, || {
        let said = site.run("seedbed status prod -n clusters")?;
        ensure!(said.contains("prod is healthy"), "{said}");
        is_spread(site)
    })?;
    application_works(site)
}

/// A machine of the testbed stays off after a reboot, so this switches it on as its firmware would.
fn reboots(site: &Site) -> Result<()> {
    let (since, servers, mut count) = (Since::now(), &site.servers.servers, 0);
    for (object, wanted) in [("prod", 3), ("prod-workers", 4)] {
        site.run(&format!("seedbed reboot {object} -n clusters"))?;
        block_until("the reboots", 2 * MACHINES_LIMIT, || {
            let off: Vec<_> = servers.iter().filter(|server| !server.is_on()).collect();
            ensure!(off.len() < 2, Hopeless("two machines are off".to_owned()));
            for server in off {
                server.power_off().and_then(|()| server.boot())?;
                tell("workloads", &format!("{} reboots", server.name()));
                count += 1;
            }
            ensure!(count == wanted, "{count} have rebooted");
            Ok(())
        })?;
        is_healthy(site)?;
    }
    let calls = since.calls(servers)?;
    tell("workloads", &format!("reboots: {calls:?}"));
    calls.check_none_failed()
}

/// Until its Node counts as lost, some calls go to its pods. Lookups have a second try, and another server.
fn dies(site: &Site, server: &Machine) -> Result<()> {
    let since = Since::now();
    server.unplug().and_then(|()| server.power_off())?;
    let ready = format!(
        r#"kubectl get node {} --request-timeout=5s -o 'jsonpath={{.status.conditions[?(@.type=="Ready")].status}}'"#,
        server.name()
    );
    let others = || {
        site.servers
            .servers
            .iter()
            .filter(|other| other.name() != server.name())
    };
    block_until("the others to do without it", MACHINES_LIMIT, || {
        ensure!(site.run(&ready)? == "Unknown", "its Node is Ready");
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(8));
        since.calls(others())?.check_none_failed()
    })?;
    let calls = since.calls(others())?;
    tell(
        "workloads",
        &format!("death of {}: {calls:?}", server.name()),
    );
    // Pods are only moved after five minutes.
    ensure!(calls.failing_for < Duration::from_secs(240), "{calls:?}");
    let (is_fine, said) = site.attempt("seedbed status prod -n clusters")?;
    ensure!(
        !said.contains("is healthy") && said.contains(server.name()),
        "{is_fine}: {said}"
    );
    server.boot()?;
    is_healthy(site)
}

fn a_plugin_cannot_relabel_a_node(site: &Site) -> Result<()> {
    let token = site.servers.servers[3].shell_output(
        "cat /proc/$(pidof flanneld)/root/var/run/secrets/kubernetes.io/serviceaccount/token",
    )?;
    let patch = |metadata: &str| {
        let curl = format!(
            "curl -sk --fail-with-body -X PATCH -H 'Content-Type: application/merge-patch+json' --oauth2-bearer {}",
            token.trim()
        );
        site.attempt(&format!(r#"{curl} -d '{{"metadata": {metadata}}}' https://10.0.0.10:6443/api/v1/nodes/server-4/status"#))
    };
    for label in [
        "node-role.kubernetes.io/control-plane",
        "node-restriction.kubernetes.io/founder",
    ] {
        let (has_worked, said) = patch(&format!(r#"{{"labels": {{"{label}": ""}}}}"#))?;
        ensure!(
            !has_worked && said.contains("a service account may not"),
            "{said}"
        );
    }
    let (has_worked, said) =
        patch(r#"{"annotations": {"flannel.alpha.coreos.com/note": "its own"}}"#)?;
    ensure!(has_worked, "{said}");
    Ok(())
}

fn files_and_kubectl_agree(site: &Site) -> Result<()> {
    let limit = "kubectl -n clusters get controlplanes.seedbed.dev,nodepools -o jsonpath={.items[*].spec.rollout.onDrainTimeout}";
    let said =
        site.run("grep -v onDrainTimeout cluster.yaml | tee fewer.yaml | kubectl apply -f -")?;
    ensure!(
        !said.contains("Warning") && site.run(limit)?.is_empty(),
        "{said}"
    );
    let said = site.run(&format!("{UP} --check"))?;
    ensure!(
        said.contains("NodePool prod-workers\n  + spec.rollout.onDrainTimeout")
            && !said.contains("ConfigMap")
            && site.run(limit)?.is_empty(),
        "{said}"
    );

    site.run("sed 's/server-4/server-5/; s/10.0.0.14/10.0.0.15/' cluster.yaml >slip.yaml")?;
    let said = site.fails("echo n | script -qec 'seedbed up -f slip.yaml' /dev/null")?;
    ensure!(
        said.contains("remove server-4 from prod?") && site.run(limit)?.is_empty(),
        "{said}"
    );
    let said = site
        .fails("sed 's/podCIDRs: .*/podCIDRs: [10.9.0.0\\/16]/' cluster.yaml | seedbed up -f -")?;
    ensure!(
        said.contains("nothing was changed") && said.contains("podCIDRs"),
        "{said}"
    );

    site.run("kubectl -n clusters annotate nodepool prod-workers seedbed.dev/protected- && grep -v protected: cluster.yaml >bare.yaml")?;
    let said =
        site.run("kubectl apply set-last-applied -f bare.yaml && seedbed up -f bare.yaml")?;
    ensure!(said.contains("protect NodePool prod-workers"), "{said}");
    let said = site.run(UP)?;
    ensure!(
        !said.contains("protect NodePool") && site.run(limit)? == "Wait Wait",
        "{said}"
    );
    Ok(())
}

fn an_older_build_replaces_nothing(site: &Site) -> Result<()> {
    let older = r"sed -E 's/(\(commit [0-9a-f]+ )2[0-9]{3}-/\12001-/g' /usr/local/bin/seedbed >older && chmod +x older";
    let said = site.run(&format!(
        "{older} && ./older --version && ./older up -f cluster.yaml"
    ))?;
    ensure!(
        said.contains("keeps its build of") && !said.contains("installing"),
        "{said}"
    );
    Ok(())
}

fn a_dead_operator_is_noticed(site: &Site) -> Result<()> {
    site.run("kubectl -n seedbed-system scale deployment seedbed --replicas 0")?;
    block_until("a stale status", MACHINES_LIMIT, || {
        let said = site.fails("seedbed status prod -n clusters")?;
        said.find("operator").context(said)
    })?;
    site.run(UP)?;
    is_healthy(site)
}

/// Its kubelet gives up after five minutes, and then finds the new credentials.
fn its_agent_lets_a_worker_in_again(site: &Site) -> Result<()> {
    let worker = &site.servers.servers[3];
    let certificate = "/var/lib/kubelet/pki/kubelet-client-current.pem";
    worker.shell_output(&format!("rm {certificate} && systemctl restart kubelet"))?;
    block_until("its agent to let it in", MACHINES_LIMIT, || {
        worker.shell_output(&format!("test -e {certificate}"))
    })?;
    is_healthy(site)
}
