//! Brings back a kubeadm cluster whose certificates have expired.

use std::fmt::Write;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use seedbed_core::pki::inventory::kubelet_client;
use seedbed_core::pki::issue::issue_leaf;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::{Ca, valid_until};

use super::Result;
use super::review::Review;
use super::survey::{Survey, calls};
use crate::deliver::Ssh;
use crate::ops::access::signer;
use crate::ops::wait::{Wait, Waiter};

/// How long API servers may take to come back with new certificates.
const REVIVAL: Duration = Duration::from_secs(300);

/// Replaces the certificates that have expired, and waits for the API servers.
pub(super) async fn revive(survey: &Survey, review: &Review, ssh: &Ssh) -> Result<()> {
    let (control_plane, clock) = (review.control_plane(), ssh.context.clock.clone());
    let ca = review.keys.0.get(&PkiSecret::Ca(Ca::Cluster));
    let ca = signer("ca", ca.ok_or("the cluster has no CA")?)?;
    let mut scripts = Vec::new();
    for (found, work) in survey.machines.iter().zip(&review.work) {
        let mut script = calls("replace", &work.renewed);
        if valid_until(&found.kubelet_certificate()).is_some_and(|until| until <= clock.now()) {
            let spec = kubelet_client(&found.name.parse()?);
            let pair = issue_leaf(
                &spec,
                &ca,
                control_plane.key_algorithm,
                control_plane.leaf_validity,
                clock.now(),
            )?;
            let _ = writeln!(
                script,
                "kubelet_certificate {}",
                STANDARD.encode(pair.certificate_pem + &pair.key_pem)
            );
        }
        scripts.push(work.has_expired.then(|| script + "restart\n"));
    }
    survey.write(scripts, "renewing its certificates").await?;
    let are_ready = async || match survey.workload(ssh).await {
        Ok(Some(workload)) if workload.is_whole() => Ok(()),
        Ok(_) => Err(Wait::For("its API servers".to_owned())),
        Err(error) => Err(Wait::Failed(error.to_string())),
    };
    let hint = "The certificates are new. Give every machine of the control plane, see journalctl -u kubelet there, and run the \
                same command again";
    Ok(Waiter::new(&ssh.context, &control_plane.name, REVIVAL)
        .hint(hint)
        .until(are_ready)
        .await?)
}
