//! Settings that all members of an etcd cluster share, in a ControlPlane or in an EtcdCluster.

use std::time::Duration;

use super::text::lasting;
use super::{
    Checker, allowed_args, allowed_envs, args, directory, duration, env_vars, image_repository,
    image_tag, sans,
};
use crate::crd::{Arg, Check, EtcdSource, NodeLoss};
use crate::domain::{EtcdMembers, is_below, show};
use crate::manifests::{ArgOwner, election_fault};
use crate::versions::{etcd_image, etcd_minor};

/// Checks the members' settings below `base`. `tag` is the default tag of the image. Without any tag, there is no result.
pub fn etcd_members(
    checker: &mut Checker,
    base: &str,
    given: &EtcdSource,
    repository: &str,
    tag: Option<&str>,
) -> Option<EtcdMembers> {
    let at = |field: &str| format!("{base}.{field}");
    let data_dir = checker.or_default(
        &at("dataDir"),
        given.data_dir.clone(),
        "/var/lib/etcd".to_owned(),
    );
    let data_dir = directory(checker, &at("dataDir"), &data_dir);
    if lasting(checker, &at("dataDir"), &data_dir, "/var/lib/etcd") {
        of_its_own(checker, &at("dataDir"), &data_dir);
    }
    let repository = checker.or_default(
        &at("imageRepository"),
        given.image_repository.clone(),
        repository.to_owned(),
    );
    image_repository(checker, &at("imageRepository"), &repository);
    match (&given.image_tag, tag) {
        (Some(tag), _) => {
            image_tag(checker, &at("imageTag"), tag);
            // Earlier releases do not know the rendered flags, and do not start.
            if etcd_minor(tag).is_some_and(|minor| minor < 6) {
                let fix = match &given.image_repository {
                    // It may lack the default tag.
                    Some(own) => format!("choose a tag of 3.6.0 or later that {} has", show(own)),
                    None => "choose 3.6.0 or later, or remove it".to_owned(),
                };
                let message = format!(
                    "{tag} is older than etcd 3.6, and does not start with the arguments that Seedbed gives members; {fix}"
                );
                checker.invalid(at("imageTag"), message);
            }
        }
        (None, Some(tag)) => checker.note_default(&at("imageTag"), &tag),
        (None, None) => {}
    }
    node_loss(checker, &at("nodeLoss"), given.node_loss.as_ref());
    let owner = ArgOwner::Etcd;
    let extra_args = args(checker, &at("extraArgs"), owner, given.extra_args.as_ref());
    let extra_envs = env_vars(checker, &at("extraEnvs"), given.extra_envs.as_ref());
    let tag = given.image_tag.as_deref().or(tag);
    checker.expect_etcd(tag);
    allowed_args(checker, &at("extraArgs"), owner, &extra_args);
    election(checker, &at("extraArgs"), &extra_args);
    allowed_envs(checker, &at("extraEnvs"), owner, &extra_envs);
    let server = given.server_cert_sans.as_ref();
    let server_cert_sans = sans(checker, &at("serverCertSANs"), server);
    let peer = given.peer_cert_sans.as_ref();
    let peer_cert_sans = sans(checker, &at("peerCertSANs"), peer);
    Some(EtcdMembers {
        data_dir,
        image: etcd_image(&repository, tag?),
        extra_args,
        extra_envs,
        server_cert_sans,
        peer_cert_sans,
    })
}

/// Folders that belong to the system, the kubelet or Seedbed.
const TAKEN: [&str; 12] = [
    "/bin",
    "/boot",
    "/etc",
    "/home",
    "/lib",
    "/root",
    "/sbin",
    "/usr",
    "/var/lib/containerd",
    "/var/lib/kubelet",
    "/var/lib/seedbed",
    "/var/log/pods",
];

/// Checks that etcd's folder holds nothing else, because it gets mode 0700.
fn of_its_own(checker: &mut Checker, path: &str, folder: &str) {
    let taken = TAKEN
        .into_iter()
        .find(|taken| is_below(folder, taken) || is_below(taken, folder));
    if let Some(taken) = taken.filter(|_| !folder.is_empty()) {
        let message = format!(
            "{folder} is not for etcd alone, because of {taken}; choose another, such as /var/lib/etcd"
        );
        checker.invalid(path, message);
    }
}

/// Checks that neither the folder of certificates nor that of etcd's data is in the other. Other pods mount the first, and
/// whoever empties the second would delete the certificates.
pub fn apart_from_data(checker: &mut Checker, certificates_dir: &str, members: &EtcdMembers) {
    let data = members.data_dir.as_str();
    let overlaps = is_below(certificates_dir, data) || is_below(data, certificates_dir);
    // An empty one is reported elsewhere.
    if overlaps && !certificates_dir.is_empty() && !data.is_empty() {
        let message = format!(
            "{certificates_dir} overlaps {data}, which is for etcd's data alone; choose separate folders here and in dataDir"
        );
        checker.invalid("spec.certificates.directory", message);
    }
}

/// Refuses an election timeout with which etcd does not start.
fn election(checker: &mut Checker, path: &str, args: &[Arg]) {
    if let Some((index, message)) = election_fault(args) {
        checker.fails(Check::FlagCombinations, format!("{path}[{index}]"), message);
    }
}

fn node_loss(checker: &mut Checker, path: &str, given: Option<&NodeLoss>) {
    let Some(given) = given else { return };
    if let Some(timeout) = &given.timeout {
        let (least, most) = (Duration::from_secs(60), Duration::from_secs(24 * 3600));
        duration(checker, &format!("{path}.timeout"), timeout, least, most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_waits_for_five_heartbeats_before_an_election() {
        let refused = |given: &[(&str, &str)]| {
            let arg = |(name, value): &(&str, &str)| Arg {
                name: (*name).to_owned(),
                value: (*value).to_owned(),
            };
            let args: Vec<Arg> = given.iter().map(arg).collect();
            let mut checker = Checker::default();
            election(&mut checker, "f", &args);
            let problems = checker.finish().0;
            problems.first().map(|problem| problem.path.clone())
        };
        let (heartbeat, timeout) = ("heartbeat-interval", "election-timeout");
        assert_eq!(refused(&[]), None);
        assert_eq!(refused(&[(heartbeat, "200")]), None);
        assert_eq!(refused(&[(heartbeat, "250")]).as_deref(), Some("f[0]"));
        assert_eq!(refused(&[(heartbeat, "250"), (timeout, "1250")]), None);
        let short = [(heartbeat, "250"), (timeout, "1249")];
        assert_eq!(refused(&short).as_deref(), Some("f[1]"));
        assert!(refused(&[(timeout, "50001")]).is_some());
        // The last one counts.
        assert_eq!(refused(&[(heartbeat, "250"), (heartbeat, "100")]), None);
    }
}
