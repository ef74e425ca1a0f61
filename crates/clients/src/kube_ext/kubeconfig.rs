//! Turns a kubeconfig into the configuration of a client, with the proxy that kubectl would use. Clients of machines are not
//! made from a kubeconfig, and never use a proxy.
//!
//! kube's own loader will not do: it matches `NO_PROXY` against the proxy instead of the server, lets it override
//! `proxy-url`, and fails for entries that Go skips, such as the empty one after a trailing comma.

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use ipnet::IpNet;
use kube::Config;
use kube::config::{Cluster, InferConfigError, Kubeconfig, NamedCluster};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::client::server_url;

static CHOSEN: OnceLock<Config> = OnceLock::new();

/// Makes this the answer of [`infer`], for an operator that is given `--kubeconfig` or `--context`.
pub fn choose(chosen: Config) {
    CHOSEN.get_or_init(|| chosen);
}

/// The configuration that was chosen, or that of the current kubeconfig, or else that of the pod.
pub async fn infer() -> Result<Config, InferConfigError> {
    match CHOSEN.get().cloned().or_else(|| config(&read().ok()?)) {
        Some(config) => Ok(config),
        // kube tries the pod's service account, and says what is wrong with both.
        None => Config::infer().await,
    }
}

/// The configuration of the current context, and the names and URLs of the servers that Seedbed has listed beside it.
pub fn with_others(kubeconfig: &Kubeconfig) -> Option<(Config, Vec<(String, Uri)>)> {
    let current = kubeconfig
        .contexts
        .iter()
        .find(|it| Some(&it.name) == kubeconfig.current_context.as_ref())?;
    let (config, prefix) = (
        config(kubeconfig)?,
        format!("{}-", current.context.as_ref()?.cluster),
    );
    let other = |named: &NamedCluster| {
        let cluster = named.cluster.as_ref()?;
        let name = named.name.strip_prefix(&prefix)?.to_owned();
        let url = cluster.server.as_ref()?.parse().ok()?;
        (certificate_authorities(cluster)? == *config.root_cert.as_ref()?).then_some((name, url))
    };
    let others = kubeconfig.clusters.iter().filter_map(other).collect();
    Some((config, others))
}

/// The files of `$KUBECONFIG` merged as kubectl does, which skips those that are missing and takes an empty context for none.
pub fn read() -> Result<Kubeconfig, kube::config::KubeconfigError> {
    let list = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let files: Vec<_> = std::env::split_paths(&list)
        .filter(|path| path.exists())
        .collect();
    if files.is_empty() {
        return Kubeconfig::read();
    }
    files.iter().try_fold(Kubeconfig::default(), |all, path| {
        let mut next = Kubeconfig::read_from(path)?;
        next.current_context.take_if(|name| name.is_empty());
        all.merge(next)
    })
}

/// Whether this process is a pod of the cluster that has this CA.
pub fn is_of_own_cluster(ca_pem: &str) -> bool {
    const OF_PODS: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
    // A rotation changes both bundles, one after the other, and they always have a key in common.
    std::fs::read_to_string(OF_PODS).is_ok_and(|own| seedbed_core::pki::share_a_key(&own, ca_pem))
}

/// The configuration of the current context. `None`: it is incomplete, or has a URL or CA that cannot be read.
pub fn config(kubeconfig: &Kubeconfig) -> Option<Config> {
    let current = kubeconfig.current_context.as_ref()?;
    let mut contexts = kubeconfig.contexts.iter();
    let context = contexts.find(|named| named.name == *current)?;
    let context = context.context.as_ref()?;
    let mut clusters = kubeconfig.clusters.iter();
    let cluster = clusters.find(|named| named.name == context.cluster)?;
    let cluster = cluster.cluster.as_ref()?;
    let mut users = kubeconfig.auth_infos.iter();
    let user = users.find(|named| Some(&named.name) == context.user.as_ref());

    let mut config = Config::new(cluster.server.as_ref()?.parse().ok()?);
    if let Some(namespace) = &context.namespace {
        config.default_namespace.clone_from(namespace);
    }
    if cluster.certificate_authority_data.is_some() || cluster.certificate_authority.is_some() {
        config.root_cert = Some(certificate_authorities(cluster)?);
    }
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify == Some(true);
    config.disable_compression = cluster.disable_compression == Some(true);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.auth_info = user
        .and_then(|named| named.auth_info.clone())
        .unwrap_or_default();
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        exec.cluster = Some(cluster.try_into().ok()?);
    }
    config.proxy_url = match cluster.proxy_url.as_deref() {
        None | Some("") => {
            proxy_of_environment(&server_url(&config), |name| std::env::var(name).ok())
        }
        Some(given) => Some(proxy_url(given)?),
    };
    Some(config)
}

fn certificate_authorities(cluster: &Cluster) -> Option<Vec<Vec<u8>>> {
    let pem = match &cluster.certificate_authority_data {
        Some(data) => STANDARD.decode(data).ok()?,
        None => std::fs::read(cluster.certificate_authority.as_ref()?).ok()?,
    };
    let certificates = CertificateDer::pem_slice_iter(&pem);
    certificates.map(|der| Some(der.ok()?.to_vec())).collect()
}

/// The proxy for a server by the rules of Go's `http.ProxyFromEnvironment`.
fn proxy_of_environment(server: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<Uri> {
    let either = |name: &str| {
        let set = |name: &str| variable(name).filter(|value| !value.is_empty());
        set(name).or_else(|| set(&name.to_lowercase()))
    };
    let (proxy, default_port) = match server.scheme_str()? {
        "https" => (either("HTTPS_PROXY")?, 443),
        _ => (either("HTTP_PROXY")?, 80),
    };
    let host = server.host()?.trim_matches(['[', ']']).to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let no_proxy = either("NO_PROXY").unwrap_or_default().to_lowercase();
    let mut entries = no_proxy.split(',');
    if is_local || entries.any(|entry| covers(entry.trim(), &host, port)) {
        return None;
    }
    proxy_url(&proxy)
}

/// Whether an entry of `NO_PROXY` covers a server.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    if let Ok(ip) = host.parse::<IpAddr>() {
        return entry.parse() == Ok(ip)
            || entry.parse() == Ok(SocketAddr::new(ip, port))
            || entry.parse().is_ok_and(|net: IpNet| net.contains(&ip));
    }
    let name = entry.strip_suffix(&format!(":{port}")).unwrap_or(entry);
    match name.strip_prefix("*.").or(name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

/// The URL of a proxy as kube takes it.
fn proxy_url(given: &str) -> Option<Uri> {
    let (scheme, rest) = given.split_once("://").unwrap_or(("http", given));
    let url: Uri = format!("{scheme}://{rest}").parse().ok()?;
    let (authority, host) = (url.authority()?, url.host()?);
    let usable = match url.scheme_str()? {
        "http" | "https" => return Some(url),
        // With both, the proxy resolves the name of the server.
        "socks5" | "socks5h" => format!("socks5://{host}:{}", authority.port_u16().unwrap_or(1080)),
        // kube refuses it with a message that has the URL, so that must not have a password.
        other => format!("{other}://{host}"),
    };
    usable.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn proxy(server: &str, proxy: &str, no_proxy: &str) -> Option<String> {
        let found = proxy_of_environment(&server.parse().unwrap(), |name| match name {
            "https_proxy" => Some(proxy.to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        });
        found.map(|url| url.to_string())
    }

    #[test]
    fn a_password_stays_only_where_it_is_used() {
        for (given, used) in [
            ("me:secret@proxy:3128", "http://me:secret@proxy:3128/"),
            ("socks5h://proxy", "socks5://proxy:1080/"),
            ("ftp://me:secret@proxy", "ftp://proxy/"),
        ] {
            assert_eq!(proxy("https://seed", given, "").as_deref(), Some(used));
        }
    }

    proptest! {
        #[test]
        fn no_other_entry_keeps_a_server_from_being_exempt(given in "\\PC*", other in "\\PC*") {
            let _ = proxy("https://[fd00::1]:6443", &given, &other);
            prop_assert_eq!(proxy("https://seed", "proxy", &format!("{other},seed,{other}")), None);
        }
    }
}
