//! Strings with a syntax: paths, label values, images, durations, subject alternative names.

use std::net::IpAddr;
use std::time::Duration;

use super::Checker;
use crate::bounds::Bound;
use crate::domain::{
    dns_subdomain, dns_subdomain_or_wildcard, is_absolute_path, is_below, is_label_value,
    is_qualified_name, parse_go_duration, show,
};

/// Checks an absolute path of a Linux file system without `.`, `..` and empty parts.
pub fn absolute_path(checker: &mut Checker, path: &str, text: &str) -> bool {
    let ok = is_absolute_path(text);
    if !ok {
        let message = format!(
            "{} is not an absolute path; write it as /etc/example, without '..', '//' or a \
             trailing '/'",
            show(text)
        );
        checker.invalid(path, message);
    }
    ok
}

/// Checks a folder that files are written into and returns it without a trailing slash.
pub fn directory(checker: &mut Checker, path: &str, text: &str) -> String {
    let trimmed = text.strip_suffix('/').unwrap_or(text);
    if trimmed.is_empty() {
        let message = format!(
            "{} is not a folder of its own; name one below /",
            show(text)
        );
        checker.invalid(path, message);
    } else {
        absolute_path(checker, path, trimmed);
    }
    trimmed.to_owned()
}

/// Folders that the system empties, at a reboot or after some time.
const VOLATILE: [&str; 7] = [
    "/dev", "/proc", "/run", "/sys", "/tmp", "/var/run", "/var/tmp",
];

/// Checks that the files in a folder last.
pub fn lasting(checker: &mut Checker, path: &str, folder: &str, example: &str) -> bool {
    let volatile = VOLATILE.into_iter().find(|one| is_below(folder, one));
    if let Some(volatile) = volatile {
        let message = format!(
            "{folder} does not last, because the system empties {volatile}; choose another folder, such as {example}"
        );
        checker.invalid(path, message);
    }
    volatile.is_none()
}

/// Checks a Go duration within bounds.
pub fn duration(
    checker: &mut Checker,
    path: &str,
    text: &str,
    least: Duration,
    most: Duration,
) -> Option<Duration> {
    let value = checker.take(path, parse_go_duration(text))?;
    if value < least || value > most {
        let message = format!(
            "{text} is out of range; give a duration of {} to {}",
            spell(least),
            spell(most)
        );
        checker.invalid(path, message);
        return None;
    }
    Some(value)
}

fn spell(duration: Duration) -> String {
    match duration.as_secs() {
        seconds if seconds % 3600 == 0 => format!("{}h", seconds / 3600),
        seconds if seconds % 60 == 0 => format!("{}m", seconds / 60),
        seconds => format!("{seconds}s"),
    }
}

/// Checks the value of a label or taint (`IsValidLabelValue` of apimachinery).
pub fn label_value(checker: &mut Checker, path: &str, text: &str) -> bool {
    let ok = is_label_value(text);
    if !ok {
        let message = format!(
            "{} is not a label value; use at most 63 letters, digits, '-', '_' and '.', beginning \
             and ending with a letter or digit",
            show(text)
        );
        checker.invalid(path, message);
    }
    ok
}

/// Checks the key of a label or taint (`IsQualifiedName` of apimachinery).
pub(super) fn qualified_name(checker: &mut Checker, path: &str, text: &str) -> bool {
    let ok = is_qualified_name(text);
    if !ok {
        let message = format!(
            "{} is not a qualified name; write it as example.net/name, the name of at most 63 \
             letters, digits, '-', '_' and '.'",
            show(text)
        );
        checker.invalid(path, message);
    }
    ok
}

/// Whether a text can be a part of an image's path: letters and digits, separated by one `.`, one or two `_`, or any number
/// of `-` (`path-component` of distribution/reference).
fn is_image_path_part(part: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let mut between = part.split(plain).filter(|between| !between.is_empty());
    part.starts_with(plain)
        && part.ends_with(plain)
        && between.all(|between| {
            matches!(between, "." | "_" | "__") || between.bytes().all(|b| b == b'-')
        })
}

/// Checks the repository of an image: host, optional port and path, without tag or scheme.
pub fn image_repository(checker: &mut Checker, path: &str, text: &str) -> bool {
    let mut parts = text.split('/');
    let first = parts.next().unwrap_or_default();
    let host_ok = match first.rsplit_once(':') {
        Some((host, port)) => is_image_path_part(host) && port.parse::<u16>().is_ok(),
        None => is_image_path_part(first),
    };
    let ok = text.len() <= 255 && host_ok && parts.all(is_image_path_part);
    if !ok {
        let message = format!(
            "{} is not an image repository; write it as registry.example.net:5000/path, \
             lower-case, without scheme, tag or trailing '/'",
            show(text)
        );
        checker.invalid(path, message);
    }
    ok
}

/// Checks the tag of an image, which a digest may follow.
pub fn image_tag(checker: &mut Checker, path: &str, text: &str) -> bool {
    let word = |b: &u8| b.is_ascii_alphanumeric() || *b == b'_';
    let is_digest = |digest: &str| {
        digest.len() == 64
            && digest
                .bytes()
                .all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    };
    let pinned = text
        .split_once("@sha256:")
        .filter(|(_, digest)| is_digest(digest));
    let bytes = pinned.map_or(text, |(tag, _)| tag).as_bytes();
    let ok = bytes.len() <= 128
        && bytes.first().is_some_and(word)
        && bytes.iter().all(|b| word(b) || matches!(b, b'.' | b'-'));
    if !ok {
        let message = format!(
            "{} is not an image tag; use at most 128 letters, digits, '_', '.' and '-', not \
             beginning with '.' or '-', and optionally @sha256: and a digest",
            show(text)
        );
        checker.invalid(path, message);
    }
    ok
}

/// Checks subject alternative names: IP addresses, DNS names, or wildcards such as `*.example.net`.
pub fn sans(checker: &mut Checker, path: &str, names: Option<&Vec<String>>) -> Vec<String> {
    let names = names.cloned().unwrap_or_default();
    // The rest is for the other fields of a certificate, and for PEM.
    let (bytes, limit) = (
        names.iter().map(String::len).sum::<usize>(),
        Bound::CertificatesBytes.limit() / 2,
    );
    if bytes > limit {
        let message = format!(
            "has {bytes} bytes of names, {limit} fit into a certificate; remove some, or use wildcards"
        );
        checker.invalid(path, message);
    }
    for (index, name) in names.iter().enumerate() {
        if name.parse::<IpAddr>().is_err() && dns_subdomain_or_wildcard(name).is_err() {
            let message = format!(
                "{} is neither an IP address nor a DNS name; write api.example.net, \
                 *.example.net or 10.0.0.1",
                show(name)
            );
            checker.invalid(format!("{path}[{index}]"), message);
        }
    }
    names
}

/// Like [`sans`], after lower-casing the names, as kubeadm does for `apiServer.certSANs` (but not for etcd's).
pub fn lowercase_sans(
    checker: &mut Checker,
    path: &str,
    names: Option<&Vec<String>>,
) -> Vec<String> {
    let lowered = names.map(|names| names.iter().map(|n| n.to_ascii_lowercase()).collect());
    sans(checker, path, lowered.as_ref())
}

/// Checks the name of the object. It is used as a label value, so it may have at most 63 characters. That also keeps the
/// names of its Secrets, such as `<name>-<machine>-certs`, within 253.
pub fn object_name(checker: &mut Checker, name: Option<&str>) -> String {
    let name = name.unwrap_or_default();
    if name.is_empty() {
        checker.invalid("metadata.name", "is missing; give the object a name");
    } else if name.len() > 63 {
        let message = format!(
            "{} has {} characters; at most 63 are allowed, because the name stands in labels",
            show(name),
            name.len()
        );
        checker.invalid("metadata.name", message);
    } else {
        checker.take("metadata.name", dns_subdomain(name));
    }
    name.to_owned()
}
