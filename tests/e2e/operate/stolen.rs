//! What an intruder has copied, and what that still opens.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::site::Site;

pub const PKI: &str = "/etc/kubernetes/pki";

/// Copies the state directory, a token, and the credentials of the first server.
pub fn steal(site: &Site) -> Result<()> {
    site.run(
        "cp -r prod.seedbed stolen && kubectl create token default --duration 2h >stolen/token",
    )?;
    site.servers.servers[0].shell_output(&format!(
        "cp -r {PKI} /root/stolen && cp /etc/seedbed/agent/ca.crt /root/stolen/agent.crt"
    ))?;
    ensure!(opened(site)? == [true; 6], "{:?}", opened(site));
    Ok(())
}

/// Whether the kubeconfig, the token, etcd's client, the front proxy, aggregated APIs and the agent accept what was stolen.
fn opened(site: &Site) -> Result<[bool; 6]> {
    let on_server = |line: &str| {
        site.servers.servers[0]
            .shell_output(&format!("cd /root/stolen && {line}"))
            .is_ok()
    };
    let client = |name: &str| format!("curl -fksm 10 --cert {name}.crt --key {name}.key");
    let old = site.servers.servers[0]
        .shell_output("tail -qn 3 /root/stolen/front-proxy-ca.crt | head -n 1")?;
    let told = site
        .run("kubectl -n kube-system get configmap extension-apiserver-authentication -o yaml")?;
    Ok([
        site.run("kubectl --kubeconfig stolen/kubeconfig get nodes")
            .is_ok(),
        site.run(&use_token("$(cat stolen/token)")).is_ok(),
        on_server(&format!(
            "{} https://10.0.0.11:2379/version",
            client("apiserver-etcd-client")
        )),
        on_server(&format!(
            "{} -H 'X-Remote-User: thief' https://10.0.0.11:6443/api",
            client("front-proxy-client")
        )),
        told.contains(old.trim()),
        on_server("grep -F \"$(tail -n 3 agent.crt | head -n 1)\" /etc/seedbed/agent/ca.crt"),
    ])
}

pub fn use_token(token: &str) -> String {
    format!(
        "kubectl --kubeconfig /dev/null -s https://10.0.0.11:6443 --insecure-skip-tls-verify --token {token} auth whoami"
    )
}

/// Clients that have read the first CA once still accept the API servers, with Go and with OpenSSL.
pub fn is_locked_out(site: &Site) -> Result<()> {
    ensure!(opened(site)? == [false; 6], "{:?}", opened(site));
    site.servers.servers[0]
        .shell_output("curl -fsm 10 --cacert /root/stolen/ca.crt https://10.0.0.11:6443/livez")?;
    site.run("grep -m1 -oP 'authority-data: \"?\\K[^\"]*' stolen/kubeconfig | base64 -d >old.crt && kubectl --certificate-authority old.crt get nodes")?;
    Ok(())
}

/// Checks that this key has encrypted all objects in etcd whose paths begin with `prefix`, such as `secrets/`.
pub fn are_encrypted(site: &Site, prefix: &str, key: &str) -> Result<()> {
    let [first, end] = ["", "~"].map(|end| STANDARD.encode(format!("/registry/{prefix}{end}")));
    let range = json!({"key": first, "range_end": end});
    let answer = site.servers.servers[0].shell_output(&format!(
        "cd {PKI} && curl -fsm 20 --cacert etcd/ca.crt --cert apiserver-etcd-client.crt --key apiserver-etcd-client.key https://10.0.0.11:2379/v3/kv/range -d '{range}'"
    ))?;
    let answer: Value = serde_json::from_str(&answer)?;
    for stored in answer["kvs"].as_array().context("no objects")? {
        let [name, value] =
            ["key", "value"].map(|part| STANDARD.decode(stored[part].as_str().unwrap_or_default()));
        let prefix = format!("k8s:enc:secretbox:v1:{key}:");
        ensure!(
            value?.starts_with(prefix.as_bytes()),
            "{} lacks {key}",
            String::from_utf8(name?)?
        );
    }
    Ok(())
}
