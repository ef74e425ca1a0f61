//! Does the operator's work while none runs. A change may have stopped the operator, and only an operator could take that change back.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use seedbed_clients::dialer::Tunnelled;
use seedbed_clients::runtime::lease::Leadership;
use seedbed_clients::workload::client::config;
use seedbed_clients::workload::readyz;
use seedbed_core::domain::HostPort;
use seedbed_operator::StandIn;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::ops::Result;
use crate::ops::access::Access;
use crate::ops::cluster::Cluster;
use crate::ops::observe::operator::{NAMESPACE, RELEASE, read};
use crate::ops::operator::image_to_stand_in_for;
use crate::ops::site::Site;

const PAUSE: Duration = Duration::from_secs(5);
/// How many looks in a row have to find a ready API and no operator. One that was just installed starts in less.
const LOOKS: u32 = 5;
const PORTS: [u16; 3] = [2379, 2380, 10250];

/// Runs `work`, and the controllers beside it once no operator has led for a while. Also returns whether they have led.
pub(super) async fn beside<T>(
    site: &Site,
    cluster: &Cluster<'_>,
    access: &Access,
    work: impl Future<Output = T>,
) -> (T, bool) {
    let (stop, leadership) = (
        CancellationToken::new(),
        Leadership::none(site.context.clock.clone()),
    );
    let has_led = Cell::new(false);
    let work = async {
        let done = Box::pin(work).await;
        has_led.set(leadership.is_held());
        stop.cancel();
        done
    };
    let controllers = async {
        let Some(image) = stop.run_until_cancelled(await_absence(site, cluster)).await else {
            return;
        };
        site.context.say(
            site.name(),
            "no operator runs, so this command does its work until the manifest is rolled out",
        );
        // Each run ends when its API server restarts, and the next one takes another.
        while let Some(prepared) = stop
            .run_until_cancelled(prepare(site, cluster, access, &image, &leadership))
            .await
        {
            if let Ok(stand_in) = prepared {
                let _ = site
                    .context
                    .connector
                    .stand_in(stand_in, stop.clone())
                    .await;
            }
            stop.run_until_cancelled(sleep(PAUSE / 5)).await;
        }
    };
    let (done, ()) = tokio::join!(work, Box::pin(controllers));
    (done, has_led.get())
}

/// Returns the operator's image. Never returns if this build must not do the work of the installed one.
async fn await_absence(site: &Site, cluster: &Cluster<'_>) -> String {
    let (lease, mut absent) = (format!("{NAMESPACE}/{RELEASE}"), 0);
    loop {
        sleep(PAUSE).await;
        let Ok(client) = cluster.ready().await else {
            absent = 0;
            continue;
        };
        absent = if read(&client, Some(&lease)).await.is_stopped() {
            absent + 1
        } else {
            0
        };
        if absent < LOOKS {
            continue;
        }
        match image_to_stand_in_for(client).await {
            Ok(image) => return image,
            Err(why) if absent == LOOKS => site.context.say(
                site.name(),
                &format!("warning: no operator runs, and {why}"),
            ),
            Err(_) => {}
        }
    }
}

async fn prepare(
    site: &Site,
    cluster: &Cluster<'_>,
    access: &Access,
    image: &str,
    leadership: &Leadership,
) -> Result<StandIn> {
    let (mut tunnels, mut ready) = (BTreeMap::new(), None);
    for host in &site.hosts {
        let (Some(session), Some(address)) = (site.ssh.connected(&host.destination), host.address)
        else {
            continue;
        };
        let api = site.network.api_ports.get(&host.name).copied();
        let at = |port| HostPort {
            host: address.to_string(),
            port,
        };
        if let Some(api) = api.map(at) {
            let tunnel = session.tunnel(&api).await?;
            let is_ready =
                async |at| Result::<_>::Ok(readyz(&cluster.client_at(at)?).await.is_ready());
            if is_ready(&tunnel).await? {
                ready = Some(tunnel);
            } else if is_ready(&api).await? {
                // Its sshd forbids tunnels.
                ready = Some(api);
                continue;
            }
        }
        let of_servers = api
            .into_iter()
            .flat_map(|api| PORTS.into_iter().chain([api]));
        for at in of_servers.chain(site.network.agent_port).map(at) {
            tunnels.insert(at.to_string(), session.tunnel(&at).await?);
        }
    }
    let ready = ready.ok_or("no API server is ready")?;
    Ok(StandIn {
        config: config(&ready, Some("kubernetes"), &access.ca_pem, &access.identity)?,
        dialer: Arc::new(Tunnelled {
            tunnels: Arc::new(tunnels),
            ca_pem: access.ca_pem.clone(),
        }),
        lease: (NAMESPACE, RELEASE),
        watched_namespace: site.namespace().to_owned(),
        image: image.to_owned(),
        leadership: leadership.clone(),
    })
}
