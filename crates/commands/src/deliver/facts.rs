//! What a machine says about itself. It may say anything.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use seedbed_core::machine_config::script::{Needs, PROGRESS};

use super::{Session, SshError};

/// The answers of `facts.sh`, which names them. Most have one value.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    values: BTreeMap<String, Vec<String>>,
    /// Seconds by which its clock is at least ahead of ours, or behind.
    pub(crate) skew: i64,
}

/// A file system that the kubelet or the runtime uses. Sizes are in KiB.
pub(super) struct Disk<'a> {
    pub free: u64,
    pub size: u64,
    pub mount_point: &'a str,
}

/// Asks a machine about itself, and about what a script `needs`.
pub(super) async fn ask(session: &Session, needs: &Needs) -> Result<Facts, SshError> {
    let resolv_conf = needs.resolv_conf.as_deref().unwrap_or("/etc/resolv.conf");
    let shared = needs.virtual_ip.map(|address| address.to_string());
    let arguments = [
        &needs.identity.path,
        PROGRESS,
        resolv_conf,
        &shared.unwrap_or_default(),
    ];
    gather(session, include_str!("facts.sh"), &arguments).await
}

/// The facts that a script prints, one of which is the `time`.
pub(crate) async fn gather(
    session: &Session,
    script: &str,
    arguments: &[&str],
) -> Result<Facts, SshError> {
    let clock = &session.context.clock;
    let before = clock.now().as_second();
    let lines = session.run(script, arguments, &[]).await?;
    let mut facts = Facts::parse(lines.iter().map(String::as_str));
    let time: i64 = facts.number("time").unwrap_or_default();
    facts.skew = time.saturating_sub(time.clamp(before, before.max(clock.now().as_second())));
    Ok(facts)
}

impl Facts {
    /// Ignores other lines, such as the greeting of a login shell.
    pub fn parse<'a>(lines: impl IntoIterator<Item = &'a str>) -> Self {
        let mut facts = Self::default();
        for line in lines {
            if let Some((name, value)) = line.strip_prefix('@').and_then(|it| it.split_once(' ')) {
                let values = facts.values.entry(name.to_owned()).or_default();
                values.push(value.to_owned());
            }
        }
        facts
    }

    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.values
            .get(name)
            .into_iter()
            .flatten()
            .map(String::as_str)
    }

    pub(crate) fn one(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    pub(crate) fn is(&self, name: &str) -> bool {
        self.one(name).is_some()
    }

    pub(crate) fn has(&self, name: &str, value: &str) -> bool {
        self.all(name).any(|one| one == value)
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.one(name)?.parse().ok()
    }

    /// Major and minor number of a release such as `v2.1.4` or `1.6.20~ds1`.
    pub fn release(&self, name: &str) -> Option<(u32, u32)> {
        let mut parts = self.one(name)?.trim_start_matches('v').split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    }

    /// The addresses that others may reach it at, each with its network, and whether it is leased.
    pub fn addresses(&self) -> impl Iterator<Item = (IpNet, bool)> {
        self.all("address").filter_map(|text| {
            let (address, kind) = text.split_once(' ')?;
            // The address of a point-to-point link has no prefix.
            let alone = || address.parse::<IpAddr>().ok().map(IpNet::from);
            Some((address.parse().ok().or_else(alone)?, kind == "dynamic"))
        })
    }

    pub(super) fn disks(&self) -> impl Iterator<Item = Disk<'_>> {
        self.all("disk").filter_map(|text| {
            let mut words = text.split(' ');
            Some(Disk {
                free: words.next()?.parse().ok()?,
                size: words.next()?.parse().ok()?,
                mount_point: words.next()?,
            })
        })
    }

    /// Whether it has this address, of whatever kind.
    pub(crate) fn owns(&self, address: IpAddr) -> bool {
        self.all("own").any(|own| own.parse() == Ok(address))
    }
}
