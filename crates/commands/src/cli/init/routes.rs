//! The values of `--proxy` and `--registry-mirror`, as files of machines. Pure.

use std::str::FromStr;

use http::Uri;
use seedbed_core::domain::show;
use seedbed_core::machine::proxy;

use super::server::Server;

/// The key of a [`File`] in its Secret.
pub(super) const SECRET_KEY: &str = "proxy.conf";

pub(super) struct File {
    pub path: String,
    pub content: String,
    /// It has a password, so it goes into a Secret outside the manifest.
    pub is_secret: bool,
}

/// A URL that can stand in a unit of systemd and in TOML as it is.
fn is_url(text: &str) -> bool {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"\"'\\`$*?".contains(&byte));
    let has_number_as_port = |url: &Uri| {
        url.port().is_some()
            || url
                .authority()
                .zip(url.host())
                .is_some_and(|(all, host)| all.as_str().ends_with(host))
    };
    is_plain
        && text.parse::<Uri>().is_ok_and(|url| {
            matches!(url.scheme_str(), Some("http" | "https")) && has_number_as_port(&url)
        })
}

/// What Seedbed always reaches without a proxy.
const LOCAL: [&str; 5] = ["localhost", "127.0.0.1", "::1", ".svc", ".cluster.local"];

/// What a server reaches without its proxy, if the cluster has one. `note` gets the settings that have no effect on it.
pub(super) fn of_server(
    server: &Server<'_>,
    proxy: Option<&str>,
    mirrors: &[Mirror],
    note: &mut impl FnMut(&str, &str),
) -> Vec<String> {
    let Server { destination, facts } = server;
    let mut warn = |text: &str| note(destination, &format!("warning: {text}"));
    let bare = |url: &str| {
        url.trim_start_matches("http://")
            .trim_end_matches('/')
            .to_owned()
    };
    let mut own = facts.proxies.iter().filter(|url| !url.is_empty());
    // Not quoted: it may have a password.
    if own.any(|url| Some(bare(url)) != proxy.map(bare)) {
        warn(match proxy {
            Some(_) => {
                "its /etc/environment has another proxy than the manifest; if it needs that one, give it as --proxy"
            }
            None => {
                "its /etc/environment has a proxy, which the manifest lacks; if it needs that, give it as --proxy"
            }
        });
    }
    let has_other_runtime = facts
        .runtime_sockets
        .first()
        .is_some_and(|it| !it.contains("containerd"));
    if has_other_runtime && (proxy.is_some() || !mirrors.is_empty()) {
        warn(
            "only containerd pulls images through the proxy and the mirrors; set them in its own container runtime",
        );
    }
    let lists = facts.no_proxy_lists.iter().filter(|_| proxy.is_some());
    let mut exempt = Vec::from_iter(lists.flat_map(|list| list.split([',', ' '])));
    exempt.retain(|entry| !entry.is_empty() && !LOCAL.contains(entry));
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte);
    let is_unfit = |entry: &mut &str| !entry.trim_start_matches("*.").bytes().all(is_plain);
    for entry in exempt.extract_if(.., is_unfit) {
        warn(&format!(
            "{} of its no_proxy is left out; write a name, a domain or a range into NO_PROXY in the manifest",
            show(entry)
        ));
    }
    exempt.into_iter().map(str::to_owned).collect()
}

/// The file for a proxy at `url`, which may have a password, so no error shows it. Machines reach all that is `exempt` directly.
pub(super) fn proxy(url: &str, exempt: &[String]) -> Result<File, String> {
    // curl and Go take one without a scheme.
    let url = if url.contains("://") {
        url.to_owned()
    } else {
        format!("http://{url}")
    };
    if !is_url(&url) {
        return Err("the proxy is no URL such as http://proxy.example.net:3128; correct --proxy, and write special characters of a password as %40".to_owned());
    }
    Ok(File {
        path: proxy::PATH.to_owned(),
        content: proxy::drop_in(&url, &format!("{},{}", LOCAL.join(","), exempt.join(","))),
        is_secret: proxy::has_login(&url),
    })
}

#[derive(Clone, Debug)]
pub(super) struct Mirror {
    registry: String,
    url: String,
}

impl FromStr for Mirror {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (registry, url) = text.split_once('=').unwrap_or_default();
        let is_host = |byte: u8| byte.is_ascii_alphanumeric() || b".-:_".contains(&byte);
        if !(registry.starts_with(|it: char| it != '.')
            && registry.bytes().all(is_host)
            && is_url(url)
            && !url.contains('@'))
        {
            return Err(format!(
                "write it as {}, without a password",
                show("registry.k8s.io=https://mirror.example.net")
            ));
        }
        Ok(Self {
            registry: registry.to_owned(),
            url: url.trim_end_matches('/').to_owned(),
        })
    }
}

/// One file for each registry. containerd tries its mirrors in this order.
pub(super) fn mirrors(all: &[Mirror]) -> Vec<File> {
    let mut files = std::collections::BTreeMap::<_, String>::new();
    for Mirror { registry, url } in all {
        // Harbor's projects come after the /v2 that containerd would append.
        let whole = if url.contains("/v2/") {
            "override_path = true\n"
        } else {
            ""
        };
        let content = files
            .entry(format!("/etc/containerd/certs.d/{registry}/hosts.toml"))
            .or_default();
        *content += &format!("[host.\"{url}\"]\ncapabilities = [\"pull\", \"resolve\"]\n{whole}");
    }
    let file = |(path, content)| File {
        path,
        content,
        is_secret: false,
    };
    files.into_iter().map(file).collect()
}
