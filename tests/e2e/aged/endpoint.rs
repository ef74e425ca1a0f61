//! A cluster grows from one server, and its endpoint changes under an application.

use anyhow::Result;
use serde_json::{Value, json};
use testbed::clients::{Changes, SOME};

use crate::endpoints::{
    PUBLISHED, add_servers, virtual_ip_ends, with_endpoint, worker_reaches_the_api,
};
use crate::site::{POOL, Site, UP_AGREED};
use crate::stage::tell;
use crate::workloads::{application_works, without_failed_calls};

/// One `up` upgrades Seedbed, and adds two servers and a virtual IP.
pub fn growth(site: &Site) -> Result<()> {
    site.run(&add_servers([2, 3]))?;
    without_failed_calls(site, || {
        let up = with_endpoint("{host: 10.0.0.10, virtualIP: {}}");
        site.run(&up).map(|said| tell("aged", &said))
    })?;
    site.run("grep 10.0.0.10 prod.seedbed/kubeconfig && grep 10.0.0.10 prod.seedbed/values.yaml")?;
    // `status` asks for this in a manifest of that age.
    site.run(&format!(
        "kubectl -n clusters annotate {POOL} seedbed.dev/protected=true"
    ))
    .map(drop)
}

/// Nothing depends on the first server's address any more.
pub fn dead_founder(site: &Site) -> Result<()> {
    site.server(1).power_off()?;
    site.awaits("{.status.readyMachines}", "2/3")?;
    worker_reaches_the_api(site)?;
    // Kubernetes would wait five minutes.
    site.run("kubectl delete pods --field-selector spec.nodeName=server-1 --force")?;
    application_works(site)?;
    site.server(1).boot()
}

/// Nothing answers at the new address, so clients keep the old one.
pub fn wrong_endpoint(site: &Site) -> Result<()> {
    let load = site.load(&SOME)?;
    without_failed_calls(site, || {
        set_endpoint(site, &json!({"host": "10.0.0.99", "virtualIP": null}))?;
        site.refuses(
            UP_AGREED,
            &["keep 10.0.0.10:6443", "no connection at 10.0.0.99:6443"],
        )?;
        site.awaits(PUBLISHED, "10.0.0.10 true")?;
        set_endpoint(site, &json!({"host": "10.0.0.10", "virtualIP": {}}))?;
        site.run(UP_AGREED)
    })?;
    load.end()?.check_nothing_failed(Changes::rollouts(0))
}

pub fn node_local_endpoint(site: &Site) -> Result<()> {
    let endpoint = json!({"host": "10.0.0.12", "virtualIP": null, "nodeLocal": {}});
    without_failed_calls(site, || {
        set_endpoint(site, &endpoint)?;
        tell("aged", &site.run(UP_AGREED)?);
        virtual_ip_ends(site, "10.0.0.12")?;
        site.server(4)
            .shell_output("grep 'server: https://127.0.0.1:7445' /etc/kubernetes/kubelet.conf")?;
        worker_reaches_the_api(site)
    })
}

fn set_endpoint(site: &Site, endpoint: &Value) -> Result<()> {
    let patch = json!({"spec": {"endpoint": endpoint}});
    site.write_manifest("cluster.yaml", &[("ControlPlane", &patch)])
}
