//! The keys of a cluster that kubeadm has made.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::by_kubeadm;

use crate::manifest::{Base, Edit};
use crate::operate::keys::ROTATE;
use crate::operate::stolen::{PKI, are_encrypted, is_locked_out, steal};
use crate::site::{CONTROL_PLANE, on_servers};
use crate::stage::{tell, version};

#[test]
fn an_adopted_cluster_gets_encryption_longer_lives_and_new_keys() -> Result<()> {
    on_servers(2, "", |site| {
        let _balancer = by_kubeadm::cluster(site.state, &site.servers, [1, 1], &version()?)?;
        site.run("seedbed adopt ubuntu@10.0.0.11 --name prod >cluster.yaml && seedbed adopt -f cluster.yaml --yes")?;
        steal(site)?;
        site.refuses(
            &format!("{ROTATE} --key encryption"),
            &["nothing was changed", "spec.encryption.enabled"],
        )?;

        site.patch(CONTROL_PLANE, &encryption_and_longer_lives())?;
        site.awaits("{.status.certificates.rotation.phase}", "Trusting")?;
        tell(
            "rotation",
            &site.run(&format!("{ROTATE} --key Encryption --yes"))?,
        );
        are_encrypted(site, "secrets/", "key1")?;

        tell("rotation", &site.run(&format!("{ROTATE} --extend --yes"))?);
        for server in &site.servers.servers {
            let ca = std::fs::read(server.file(&format!("{PKI}/ca.crt")))?;
            let end = seedbed::pki::valid_until(&ca).context("no CA")?;
            ensure!(end.to_zoned(jiff::tz::TimeZone::UTC).year() > 2045, "{end}");
        }
        site.run("kubectl --kubeconfig stolen/kubeconfig get nodes")?;

        tell("rotation", &site.run(&format!("{ROTATE} --yes"))?);
        is_locked_out(site)?;
        site.run("kubectl wait nodes --all --for condition=Ready && kubectl -n kube-system logs daemonset/kube-proxy").map(drop)
    })
}

fn encryption_and_longer_lives() -> Edit {
    Edit::of(Base::Adopted)
        .spec(json!({"encryption": {"enabled": true}, "certificates": {"caValidity": "175200h"}}))
}

validate![encryption_and_longer_lives()];
