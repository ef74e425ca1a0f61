//! Gives expired certificates a new lifetime over SSH, so that the operator can start and replace them properly.

use std::collections::BTreeMap;

use seedbed_core::pki::issue::extend;
use seedbed_core::pki::{Ca, KeyPair, certificates_in_der, is_issued_by, is_valid_at};

use super::Rescue;
use super::agents::Tunnels;
use super::journal::Journal;
use crate::ops::Result;
use crate::ops::cluster::TIMEOUT;
use crate::ops::wait::{Wait, Waiter};

const SCRIPT: &str = include_str!("renew.sh");

pub(super) async fn renew(rescue: &Rescue<'_>, journal: &mut Journal) -> Result<()> {
    let Rescue {
        site, survey, keys, ..
    } = rescue;
    let signers: Vec<KeyPair> = Ca::ALL
        .into_iter()
        .filter_map(|ca| keys.signer(ca).ok())
        .collect();
    let mut all = Vec::new();
    for machine in &survey.machines {
        let mut renewed = BTreeMap::new();
        for (path, pem) in machine.expired(survey.now) {
            let der = certificates_in_der(&pem)?
                .into_iter()
                .next()
                .unwrap_or_default();
            let signer = signers
                .iter()
                .find(|ca| is_issued_by(&der, ca.certificate_pem.as_bytes()));
            let name = &machine.host.name;
            let signer = signer.filter(|ca| is_valid_at(&ca.certificate_pem, survey.now)).ok_or_else(|| {
                format!("{name}: {path} has expired, and no valid CA in {} has issued it; see docs/certificates.md", keys.source)
            })?;
            renewed.insert(
                path,
                extend(signer, &der, site.control_plane.leaf_validity, survey.now)?,
            );
            journal
                .renewed
                .entry(name.clone())
                .or_default()
                .insert(path.to_owned());
        }
        all.push((&machine.host, renewed));
    }
    journal.save(rescue).await?;
    for (host, renewed) in all.iter().filter(|(_, renewed)| !renewed.is_empty()) {
        rescue.site.context.say(
            &host.name,
            &format!("renewing {} certificates", renewed.len()),
        );
        let session = site.ssh.connect(&host.destination).await?;
        for (path, pem) in renewed {
            session
                .run(SCRIPT, &[path], pem.as_bytes())
                .await
                .map_err(|error| format!("{}: {error}", host.name))?;
        }
        session
            .run(SCRIPT, &[], &[])
            .await
            .map_err(|error| format!("{}: {error}", host.name))?;
    }
    Ok(())
}

/// Agents would take the new certificates for somebody's edits, and leave them alone for good.
pub(super) async fn confirm(rescue: &Rescue<'_>, journal: &Journal) -> Result<()> {
    let tunnels = Tunnels::new(rescue.site, &rescue.keys, &rescue.survey)?;
    for machine in rescue.survey.servers().filter(|one| one.own().is_some()) {
        let (name, address) = (&machine.host.name, machine.address());
        let Some(paths) = journal.renewed.get(name) else {
            continue;
        };
        let tell = async || {
            let agent = tunnels.agent(&address).await?;
            agent
                .confirm_written(name, |path| paths.contains(path))
                .await
        };
        Waiter::new(&rescue.site.context, name, TIMEOUT)
            .until(async || tell().await.map_err(|error| Wait::Because(error.into())))
            .await?;
    }
    Ok(())
}
