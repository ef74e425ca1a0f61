//! A seed on one of the plain servers, for clusters on the others.

use anyhow::Result;

use crate::manual;
use crate::site::{KUBECONFIG, Site};

/// Makes a seed of one server, which kubectl reaches from then on.
pub fn make_seed(site: &Site, number: u8) -> Result<()> {
    site.run(&format!(
        "set -e; seedbed init ubuntu@10.0.0.1{number} --name seed --without metrics-server >seed.yaml; fit-to-testbed seed.yaml
         seedbed up -f seed.yaml; install -D seed.seedbed/kubeconfig {KUBECONFIG}"
    ))
    .map(drop)
}

/// Removes all that `up` has installed, which leaves an ordinary cluster.
pub fn empty_the_seed(site: &Site) -> Result<()> {
    site.run(
        "set -e; kubectl -n seedbed-system delete deployment seedbed
         kubectl -n clusters annotate controlplanes.seedbed.dev seed seedbed.dev/protected-
         kubectl annotate namespace clusters seedbed.dev/protected=false
         kubectl delete validatingadmissionpolicybindings,validatingadmissionpolicies -l app.kubernetes.io/name=seedbed
         kubectl delete crds -l app.kubernetes.io/managed-by=Helm; kubectl delete namespace clusters seedbed-system",
    )
    .map(drop)
}

/// The delivery gets the laptop's key, which opens all servers.
pub fn create_ssh_secret(site: &Site) -> Result<()> {
    site.run(
        "set -e; echo 'User ubuntu' | cat - .ssh/config >config
         kubectl -n seedbed-system create secret generic clusters-ssh --from-file=key=.ssh/id_ed25519 --from-file=.ssh/known_hosts --from-file=config",
    )
    .map(drop)
}

/// Installs the delivery in a seed from `up`, as the manual says. No registry has its image.
pub fn add_the_delivery(site: &Site) -> Result<()> {
    create_ssh_secret(site)?;
    let install = manual::ADD_DELIVERY.block()?;
    site.run(&format!(
        "set -eo pipefail\n{}",
        install.replace("prod.seedbed", "seed.seedbed")
    ))?;
    Ok(())
}
