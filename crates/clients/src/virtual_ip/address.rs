//! Gives this machine the shared address for as long as it holds the Lease.
//!
//! The address always has a lifetime that ends with the term, so the kernel takes it away from a process that has crashed or is
//! frozen, some seconds before another machine may win.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use seedbed_core::machine::virtual_ip::{LEASE, Settings};
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::announce::{self, Interface};
use super::servers::Servers;
use super::{Machine, PERIOD};
use crate::runtime::clock::Clock;
use crate::runtime::lease::{Elector, Leadership, Timings};

/// How often the holder looks whether its term was renewed.
const GLANCE: Duration = Duration::from_millis(250);
/// So many renewals announce the address, and every such one after them. Switches and routers may miss a single announcement.
const ANNOUNCEMENTS: u32 = 5;
/// A machine that cannot take the address leaves it to the others for so long.
const ABSTAIN: Duration = Duration::from_secs(20);

/// Competes for the address until `shutdown`.
pub async fn compete(
    machine: &Machine,
    settings: &Settings,
    servers: &Arc<Servers>,
    shutdown: &CancellationToken,
) -> io::Result<()> {
    let interface = Interface::find(settings.interface.as_deref(), machine.address)?;
    let address = Address {
        shared: settings.address(),
        interface,
    };
    while !shutdown.is_cancelled() {
        let term = Leadership::none(Clock::system());
        let (client, timings) = (servers.client(), Timings::default());
        let elector = Elector::new(
            client,
            "kube-system",
            LEASE,
            &machine.name,
            timings,
            term.clone(),
        );
        let holding = || async {
            let failed = shutdown.run_until_cancelled(address.hold(&term)).await;
            // Before the Lease is released.
            address.give_up().await;
            failed
        };
        match elector.sticky().lead(shutdown, holding).await {
            Ok(Some(Some(error))) => {
                tracing::error!(%error, "cannot take the address");
                shutdown.run_until_cancelled(sleep(ABSTAIN)).await;
            }
            Ok(_) => {}
            Err(error) => {
                address.give_up().await;
                tracing::warn!(%error, "gave up the address");
            }
        }
    }
    Ok(())
}

struct Address {
    shared: IpAddr,
    interface: Interface,
}

impl Address {
    /// Extends the address' lifetime with each renewal of the `term`. Returns only if that fails.
    async fn hold(&self, term: &Leadership) -> io::Error {
        let (mut renewals, mut before) = (0_u32, Duration::ZERO);
        loop {
            let left = term.left();
            if left > before {
                if let Err(error) = self.take(left).await {
                    return error;
                }
                // This process may have been frozen since it has looked at the clock.
                if !term.is_held() {
                    self.give_up().await;
                } else if (renewals < ANNOUNCEMENTS || renewals.is_multiple_of(ANNOUNCEMENTS))
                    && let Err(error) = announce::announce(self.shared, &self.interface)
                {
                    tracing::warn!(%error, "cannot announce the address");
                }
                renewals = renewals.wrapping_add(1);
            }
            before = left;
            sleep(GLANCE).await;
        }
    }

    /// As a deprecated address of its own network, which the kernel takes as the source of no connection to others.
    async fn take(&self, lifetime: Duration) -> io::Result<()> {
        let seconds = (lifetime + PERIOD).as_secs().to_string();
        let mut settings = vec!["valid_lft", &seconds, "preferred_lft", "0"];
        settings.extend(self.shared.is_ipv6().then_some("nodad"));
        self.ip("replace", &settings).await
    }

    async fn give_up(&self) {
        if let Err(error) = self.ip("delete", &[]).await {
            tracing::info!(%error, "the address is gone, or ends by itself");
        }
    }

    async fn ip(&self, verb: &str, settings: &[&str]) -> io::Result<()> {
        let address = ipnet::IpNet::from(self.shared).to_string();
        let mut ip = Command::new("ip");
        ip.args(["address", verb, &address, "dev", &self.interface.name]);
        let done = timeout(5 * PERIOD, ip.args(settings).kill_on_drop(true).output()).await?;
        let done = done.map_err(|error| io::Error::other(format!("ip, of iproute2: {error}")))?;
        let said = || String::from_utf8_lossy(done.stderr.trim_ascii()).into_owned();
        match done.status.success() {
            true => Ok(()),
            false => Err(io::Error::other(said())),
        }
    }
}
