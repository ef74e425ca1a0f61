//! A cluster grows from one server, and its endpoint changes under an application.

use anyhow::Result;
use serde_json::json;
use testbed::clients::{Changes, SOME};

use crate::endpoints::{
    PUBLISHED, node_local, two_more_servers, virtual_ip_ends, worker_reaches_the_api,
};
use crate::manifest::{Base, Edit};
use crate::site::{Site, UP_AGREED};
use crate::stage::tell;
use crate::workloads::{application_works, without_failed_calls};

/// One `up` upgrades Seedbed, and adds two servers and a virtual IP.
pub fn growth(site: &Site) -> Result<()> {
    site.change(&two_more_servers(
        [2, 3],
        json!({"host": "10.0.0.10", "virtualIP": {}}),
    ))?;
    without_failed_calls(site, || {
        site.run(UP_AGREED).map(|output| tell("upgrade", &output))
    })?;
    site.run("grep 10.0.0.10 prod.seedbed/kubeconfig && grep 10.0.0.10 prod.seedbed/values.yaml")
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
        site.write_manifest("wrong.yaml", &silent_endpoint())?;
        site.refuses(
            "seedbed up -f wrong.yaml --yes",
            &["keep 10.0.0.10:6443", "no connection at 10.0.0.99:6443"],
        )?;
        site.awaits(PUBLISHED, "10.0.0.10 true")?;
        site.run(UP_AGREED)
    })?;
    load.end()?.check_nothing_failed(Changes::rollouts(0))
}

pub fn node_local_endpoint(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        site.change(&node_local("10.0.0.12"))?;
        tell("upgrade", &site.run(UP_AGREED)?);
        virtual_ip_ends(site, "10.0.0.12")?;
        site.server(4)
            .shell_output("grep 'server: https://127.0.0.1:7445' /etc/kubernetes/kubelet.conf")?;
        worker_reaches_the_api(site)
    })
}

fn silent_endpoint() -> Edit {
    Edit::of(Base::Init).spec(json!({"endpoint": {"host": "10.0.0.99", "virtualIP": null}}))
}

validate![silent_endpoint()];
