//! Certificates expire, and files on the laptop get lost.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};
use seedbed::pki::issue::extend;
use seedbed::pki::{KeyPair, certificates_in_der, is_issued_by};
use testbed::machine::Machine;

use crate::manual::commands_of_the_rescue;
use crate::rescue::{interrupted, is_whole, with_only_ssh};
use crate::site::{Site, UP};
use crate::stage::MACHINES_LIMIT;

/// All of them expire while the cluster is off. `restore -f` renews them, and leaves etcd as it is.
pub fn expired_certificates(site: &Site) -> Result<()> {
    let [status, restore] = commands_of_the_rescue()?;
    let id =
        "kubectl -n clusters get etcdclusters.seedbed.dev prod -o jsonpath={.status.clusterID}";
    let (before, servers) = (site.run(id)?, &site.servers.servers[..4]);
    let cas = authorities(site)?;
    for server in servers {
        let files = server.shell_output(
            "readlink -e /etc/kubernetes/*.conf /var/lib/kubelet/pki/*-current.pem $(find /etc/kubernetes /etc/seedbed -name '*.pem' -o -name '*.crt' ! -name '*ca.crt' ! -name 'ca-*'); true",
        )?;
        server.power_off()?;
        files
            .lines()
            .try_for_each(|file| expire(&server.file(file), &cas))?;
    }
    expire(
        &site.servers.laptop.file("/root/prod.seedbed/kubeconfig"),
        &cas,
    )?;
    servers.iter().try_for_each(Machine::boot)?;
    servers
        .iter()
        .try_for_each(|server| server.wait_booted(MACHINES_LIMIT))?;

    with_only_ssh(site, || {
        site.refuses(
            &status,
            &["certificates have expired on server-1, server-2, server-3, server-4"],
        )?;
        let findings = site.json(&format!("{status} -o json"))?["findings"].take();
        ensure!(findings[0]["reason"] == "Expired", "{findings}");
        interrupted(site, &format!("{restore} --yes"), |_| Ok(()))
    })?;
    ensure!(site.run(id)? == before, "etcd was restored");
    is_whole(site, &status)
}

/// `up` brings back whatever the state directory lacks, for everybody who can open its keys.
pub fn lost_state(site: &Site) -> Result<()> {
    let opens = "age -d -i .config/seedbed/identity.txt prod.seedbed/keys.age >/dev/null";
    site.run(&format!("age-keygen -o ada 2>/dev/null && {UP} --recipient $(age-keygen -y ada) && XDG_CONFIG_HOME=/root/b {UP}"))?;
    site.run(&format!(
        "{opens} && age -d -i ada prod.seedbed/keys.age >/dev/null"
    ))?;
    expire(
        &site.servers.laptop.file("/root/prod.seedbed/kubeconfig"),
        &authorities(site)?,
    )?;
    site.fails("kubectl get nodes")?;
    for loss in [
        "true",
        "rm prod.seedbed/kubeconfig",
        "rm prod.seedbed/keys.age",
        "rm -r prod.seedbed",
    ] {
        site.run(&format!("{loss} && {UP} && kubectl get nodes && {opens}"))?;
    }
    let said = site.fails(&format!("XDG_CONFIG_HOME=/root/b {UP} --state empty"))?;
    ensure!(
        said.contains("--state") && !said.contains("reset"),
        "{said}"
    );
    ensure!(
        !site.servers.laptop.file("/root/empty/pki").exists(),
        "new keys were made"
    );
    Ok(())
}

fn authorities(site: &Site) -> Result<Vec<KeyPair>> {
    let mut cas = Vec::new();
    for name in ["ca", "etcd", "proxy"] {
        let get = format!("kubectl -n clusters get secret prod-{name} -o");
        let read = |end| {
            site.run(&format!(
                r"{get} 'jsonpath={{.data.tls\.{end}}}' | base64 -d"
            ))
        };
        cas.push(KeyPair {
            certificate_pem: read("crt")?,
            key_pem: read("key")?.into(),
        });
    }
    Ok(cas)
}

/// Has the first certificate in a file end a minute ago, if one of `cas` has issued it.
fn expire(path: &std::path::Path, cas: &[KeyPair]) -> Result<()> {
    let text = fs::read_to_string(path)?;
    let embedded = text
        .split_once("client-certificate-data: ")
        .and_then(|(_, rest)| rest.lines().next());
    let pem = match embedded {
        Some(encoded) => String::from_utf8(STANDARD.decode(encoded)?)?,
        None => text
            .split_inclusive("-----END CERTIFICATE-----\n")
            .next()
            .unwrap_or_default()
            .to_owned(),
    };
    let der = certificates_in_der(&pem)?
        .into_iter()
        .next()
        .unwrap_or_default();
    let Some(ca) = cas
        .iter()
        .find(|ca| is_issued_by(&der, ca.certificate_pem.as_bytes()))
    else {
        return Ok(());
    };
    let expired = extend(
        ca,
        &der,
        Duration::from_secs(60),
        Timestamp::now() - SignedDuration::from_mins(2),
    )?;
    Ok(fs::write(
        path,
        match embedded {
            Some(encoded) => text.replace(encoded, &STANDARD.encode(expired)),
            None => text.replace(&pem, &expired),
        },
    )?)
}
