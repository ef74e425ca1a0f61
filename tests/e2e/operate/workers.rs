//! Workers join, lose their credentials, and leave.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use crate::endpoints;
use crate::manifest::{Base, Edit, items};
use crate::site::{Site, UP};
use crate::stage::{MACHINES_LIMIT, soak};
use crate::workloads::without_failed_calls;

const DELIVER: &str = "seedbed deliver prod-workers --yes";

pub fn lost_credentials(site: &Site) -> Result<()> {
    let worker = site.server(4);
    let kubelet = || worker.shell_output("pidof kubelet");
    let before = kubelet()?;
    site.run(DELIVER)?;
    ensure!(kubelet()? == before, "a worker that runs was set up again");

    worker.shell_output("rm /var/lib/kubelet/pki/kubelet-client-* && systemctl stop kubelet")?;
    site.run("kubectl delete node server-4")?;
    let advice = site.finds("AwaitingMachines", Some(worker))?;
    ensure!(advice == UP, "{advice}");
    site.run(&format!("{DELIVER} && kubectl get node server-4"))?;

    if soak() {
        // Its kubelet gives up after five minutes, and then finds what its agent has brought.
        let certificate = "/var/lib/kubelet/pki/kubelet-client-current.pem";
        worker.shell_output(&format!("rm {certificate} && systemctl restart kubelet"))?;
        block_until("its agent to let it in", MACHINES_LIMIT, || {
            worker.shell_output(&format!("test -e {certificate}"))
        })?;
    }
    Ok(())
}

/// It joins while the first one is off, and is erased again.
pub fn second_worker(site: &Site) -> Result<()> {
    site.write_manifest("both.yaml", &worker_in_front())?;
    site.server(4).power_off()?;
    // If it had booted before the pool's `reboot.after`, it would reboot once it has joined, and the testbed would leave it off.
    let spare = site.server(5);
    spare.power_off().and_then(|()| spare.boot())?;
    spare.wait_booted(MACHINES_LIMIT)?;
    site.run("kubectl wait node server-4 --for condition=Ready=Unknown --timeout 5m")?;
    let said = site.fails("seedbed up -f both.yaml --yes")?;
    ensure!(said.contains("left out:\n  server-4: "), "{said}");
    let node = site.run(
        "kubectl wait node server-5 --for condition=Ready --timeout 0 >/dev/null && \
         kubectl get node server-5 -o 'jsonpath={.spec.providerID} {.status.addresses[0].address}'",
    )?;
    ensure!(node == "testbed://five 10.0.0.15", "{node}");
    site.server(4).boot()?;
    site.run("kubectl wait node server-4 --for condition=Ready --timeout 5m")?;
    crate::workloads::application_works(site)?;

    without_failed_calls(site, || erase(site))?;
    site.run("kubectl apply -f cluster.yaml")?;
    // Until then, the pod check calls one of them, and the next step would count their end as a restart.
    block_until("its pods to be collected", MACHINES_LIMIT, || {
        let pods =
            site.run("kubectl get pods -A --field-selector spec.nodeName=server-5 -o name")?;
        ensure!(pods.is_empty(), "{pods}");
        Ok(())
    })
}

fn erase(site: &Site) -> Result<()> {
    // A volume that a process keeps busy. In `pods`, the kubelet itself would empty it as an orphan.
    let (worker, volume) = (site.server(5), "/var/lib/kubelet/plugins/a b");
    worker.shell_output(&format!(
        "mkdir -p /srv/data '{volume}' && echo precious >/srv/data/file && mount --bind /srv/data '{volume}' && \
         systemd-run -q --unit busy -p Type=exec --working-directory '{volume}' sleep 600"
    ))?;
    let reset = "echo server-5 | seedbed reset prod-workers server-5 -n clusters";
    let said = site.fails(reset)?;
    ensure!(
        said.contains(&format!("{volume} is still mounted")),
        "{said}"
    );
    worker.shell_output("test -e /etc/kubernetes/pki/ca.crt && systemctl stop busy")?;
    site.run(reset)?;
    let left = worker.shell_output(
        "cat /srv/data/file; find /etc/kubernetes /etc/seedbed /var/lib/kubelet -mindepth 1",
    )?;
    ensure!(left.trim() == "precious", "left: {left}");
    site.fails("kubectl get node server-5").map(drop)
}

fn worker_in_front() -> Edit {
    let mut worker = endpoints::server(5, "10.0.0.15");
    worker["providerID"] = json!("testbed://five");
    Edit::of(Base::Init).modify_spec_of("NodePool", move |spec| {
        items(&mut spec["machines"]).insert(0, worker.clone())
    })
}

validate![worker_in_front()];
