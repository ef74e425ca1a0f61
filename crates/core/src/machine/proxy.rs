//! A machine's way to the internet. One drop-in of containerd has it, and downloads, agents and `seedbed up` read it there.

/// Path of the drop-in.
pub const PATH: &str = "/etc/systemd/system/containerd.service.d/seedbed-proxy.conf";
const SETTING: &str = "Environment=";

/// Its content. Neither argument may have spaces or quotes.
pub fn drop_in(url: &str, exempt: &str) -> String {
    // To systemd, a single percent sign begins a placeholder.
    let url = url.replace('%', "%%");
    format!(
        "[Service]\n{SETTING}HTTP_PROXY={url}\n{SETTING}HTTPS_PROXY={url}\n{SETTING}NO_PROXY={exempt}\n"
    )
}

/// Whether the URL of a proxy names a user, and perhaps a password.
#[doc(hidden)]
pub fn has_login(url: &str) -> bool {
    url.contains('@')
}

/// The variables in it, as `NAME=value`.
pub fn variables(drop_in: &str) -> Vec<String> {
    let settings = drop_in
        .lines()
        .filter_map(|line| line.strip_prefix(SETTING));
    let is_of_proxy = |variable: &&str| {
        ["HTTP_PROXY=", "HTTPS_PROXY=", "NO_PROXY="]
            .iter()
            .any(|name| variable.starts_with(name))
    };
    settings
        .map(|variable| variable.trim_matches('"'))
        .filter(is_of_proxy)
        .map(|variable| variable.replace("%%", "%"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_with_an_escape_comes_back_as_it_was_given() {
        let found = variables(&drop_in("http://me:a%40b@proxy:3128", "10.0.0.0/24"));
        assert_eq!(
            found[1..],
            [
                "HTTPS_PROXY=http://me:a%40b@proxy:3128",
                "NO_PROXY=10.0.0.0/24"
            ]
        );
        assert!(variables("[Service]\nEnvironment=LD_PRELOAD=/x\n").is_empty());
    }
}
