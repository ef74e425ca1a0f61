//! Rules of backups. `resolve` checks the address of a bucket.

use kube::core::Rule;

use super::rule;

pub fn one_store() -> Rule {
    rule(
        "[has(self.machines), has(self.s3), has(self.volume)].filter(given, given).size() <= 1",
        "only one of machines, s3 and volume may be given; keep one",
    )
}

/// On the list, so that the API server does not repeat an identity that was pasted by mistake.
pub fn recipients() -> Rule {
    rule(
        "self.all(r, r.matches('^age1[02-9ac-hj-np-z]{58,}$'))",
        "recipients must be public keys of age, which begin with age1; age-keygen -y FILE prints that of an identity",
    )
}

pub fn backup_of_stacked_etcd() -> Rule {
    rule(
        "!has(self.backup) || (has(self.backup.disabled) && self.backup.disabled) || !has(self.etcd) \
         || (!has(self.etcd.external) && !has(self.etcd.clusterRef))",
        "backup is only for stacked etcd; remove it, and back up etcd where it runs, for example with spec.backup of its EtcdCluster",
    )
    .field_path(".backup")
}
