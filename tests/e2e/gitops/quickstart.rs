//! `docs/quickstart.md`.

use std::fs;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use testbed::checkout;

use super::repository::Repository;
use crate::site::Site;
use crate::stage::tell;

const IMAGE: &str = concat!("registry.example.net/seedbed:", env!("CARGO_PKG_VERSION"));

/// Runs each block of the page that begins at the margin. The indented one needs Docker.
pub fn as_written(repository: &Repository<'_>) -> Result<()> {
    let site = repository.site;
    empty_the_seed(site)?;
    // One of the servers runs systemd-resolved, whose address in /etc/resolv.conf is of no use to pods.
    testbed::servers::Servers::install_packages(site.server(2), "systemd-resolved")?;
    site.server(2).shell_output(
        "mkdir -p /etc/systemd/resolved.conf.d; printf '[Resolve]\\nDNS=198.18.0.53\\n' >/etc/systemd/resolved.conf.d/dns.conf
         systemctl restart systemd-resolved && ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf",
    )?;

    let page = fs::read_to_string(checkout().join("docs/quickstart.md"))?;
    for block in page.split("\n```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').context("an empty block")?;
        let began = Instant::now();
        let output = match language {
            "yaml" => site.run(&format!(
                "cat >prod.yaml <<'END'\n{text}\nEND\nfit-to-testbed prod.yaml"
            ))?,
            _ => site.run(&format!("set -e\n{text}"))?,
        };
        tell(
            "quickstart",
            &format!("after {:.0?}:\n{output}", began.elapsed()),
        );
    }

    let kubectl = "kubectl --kubeconfig prod.kubeconfig";
    site.run(&format!("{kubectl} -n kube-system rollout status deployment/coredns deployment/metrics-server --timeout=5m"))?;
    // The servers' default route is in their other network.
    let addresses = site.run(&format!(
        "{kubectl} get nodes -o 'jsonpath={{..addresses[?(@.type==\"InternalIP\")].address}}'"
    ))?;
    ensure!(addresses == "10.0.0.11 10.0.0.12 10.0.0.13", "{addresses}");
    for (number, file) in [
        (1, "/etc/resolv.conf"),
        (2, "/run/systemd/resolve/resolv.conf"),
    ] {
        let link = site
            .server(number)
            .shell_output("readlink /run/seedbed-resolv.conf")?;
        ensure!(link.trim() == file, "{link}");
    }
    let warnings = site.run("ssh ubuntu@10.0.0.11 sudo true")?;
    ensure!(
        warnings.is_empty(),
        "after the change of its name: {warnings}"
    );
    // No server can reach that registry.
    site.run("kubectl -n clusters wait controlplanes.seedbed.dev/prod --for=condition=AgentsConnected --timeout=5m")?;
    let agents = site.run(&format!("{kubectl} -n kube-system get pod seedbed-agent-cp-1 -o jsonpath={{.spec.containers[0].image}}"))?;
    ensure!(agents == IMAGE, "{agents}");
    site.refuses(
        "kubectl -n seedbed-system get secret clusters-ssh --as system:serviceaccount:seedbed-system:seedbed",
        &["forbidden"],
    )
}

/// Removes what `up` has installed, and gives its images the names that they would have in the registry.
fn empty_the_seed(site: &Site) -> Result<()> {
    site.run(
        "set -e; kubectl -n seedbed-system delete deployment seedbed
         kubectl -n clusters annotate controlplanes.seedbed.dev seed seedbed.dev/protected-
         kubectl annotate namespace clusters seedbed.dev/protected=false
         kubectl delete validatingadmissionpolicybindings,validatingadmissionpolicies -l app.kubernetes.io/name=seedbed
         kubectl delete crds -l app.kubernetes.io/managed-by=Helm; kubectl delete namespace clusters seedbed-system",
    )?;
    let (repository, tag) = IMAGE.split_once(':').context("no tag")?;
    let tags = format!(
        "for end in '' -delivery; do
             ctr -n k8s.io images tag $(ctr -n k8s.io images list -q | grep ^seedbed.invalid/seedbed$end:) {repository}$end:{tag} || exit
         done"
    );
    site.server(4).shell_output(&tags).map(drop)
}
