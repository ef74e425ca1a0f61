//! Resolves `spec.backup`. Nothing of it reaches a machine, so it is no part of a resolved cluster.

use std::net::IpAddr;

use http::Uri;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::fields::{Checker, time_zone};
use crate::crd;
use crate::domain::{Problem, Schedule, show};
use crate::pki::certificates_in_der;

/// `spec.backup` with every default applied.
#[derive(Clone, Debug)]
pub struct Policy {
    schedule: Schedule,
    /// The time of one more backup.
    requested: Option<Timestamp>,
    /// Of the schedule, and of days and weeks.
    pub zone: TimeZone,
    /// `None`: the machines, or the operator's volume.
    pub bucket: Option<Bucket>,
    /// They have the form of age's recipients. Their checksums are not checked. Empty: the default ones.
    pub recipients: Vec<String>,
    /// Which backups stay.
    pub retention: Retention,
}

/// A bucket of S3.
#[derive(Clone, Debug)]
pub struct Bucket {
    /// Its name.
    pub name: String,
    /// URL of the server.
    pub endpoint: String,
    /// URL of the bucket.
    pub url: String,
    /// Uploads have a SHA-256.
    pub sends_checksums: bool,
    /// The region in signatures.
    pub region: String,
    /// Without a slash at either end; may be empty.
    pub prefix: String,
    /// `None`: the public CAs.
    pub ca_bundle: Option<String>,
    /// `None`: the credentials of the process.
    pub secret_name: Option<String>,
}

/// How many of the newest backups stay, and of how many days and weeks the newest.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// At least 1.
    pub last: usize,
    /// Days that have a backup.
    pub daily: usize,
    /// Weeks that have a backup.
    pub weekly: usize,
}

impl Policy {
    /// When the next backup is due after one at this time.
    pub fn next(&self, after: Timestamp) -> Timestamp {
        let next = self.schedule.next(after, &self.zone);
        let requested = self.requested.filter(|requested| *requested > after);
        next.into_iter()
            .chain(requested)
            .min()
            .unwrap_or(Timestamp::MAX)
    }
}

/// Applies every default and checks every value.
///
/// # Errors
/// Every problem, never an empty list.
pub fn resolve(given: &crd::Backup) -> Result<Policy, Vec<Problem>> {
    let mut checker = Checker::default();
    let policy = policy(&mut checker, given);
    checker.conclude(policy).map(|(policy, _)| policy)
}

/// Checks `spec.backup` of an object. `has_members`: its etcd is not somewhere else.
pub(super) fn check(
    checker: &mut Checker,
    given: Option<&crd::Backup>,
    has_members: bool,
    has_agent: bool,
) {
    let given = given.filter(|given| !given.is_disabled());
    let is_on_machines = given.is_some_and(|given| given.s3.is_none() && given.volume.is_none());
    if has_members && !has_agent && is_on_machines {
        checker.invalid(
            "spec.backup.machines",
            "needs agents, which store the backups; set spec.agent.enabled, or choose s3",
        );
    }
    match given {
        Some(given) if has_members => drop(policy(checker, given)),
        Some(_) => checker.invalid(
            "spec.backup",
            "is only for stacked etcd; remove it, and back up etcd where it runs, for example with spec.backup of its \
             EtcdCluster",
        ),
        None => {}
    }
}

fn policy(checker: &mut Checker, given: &crd::Backup) -> Option<Policy> {
    let path = "spec.backup.schedule";
    let schedule = checker.or_default(path, given.schedule.as_deref(), "0 * * * *");
    let schedule = checker.take(path, schedule.parse::<Schedule>());
    let zone = given.time_zone.as_deref().unwrap_or("UTC");
    let zone = time_zone(checker, "spec.backup.timeZone", zone);
    super::fields::time(checker, "spec.backup.after", given.after.as_ref());
    let stores = [
        given.machines.is_some(),
        given.s3.is_some(),
        given.volume.is_some(),
    ];
    if stores.into_iter().filter(|is_given| *is_given).count() > 1 {
        let message = "only one of machines, s3 and volume may be given; keep one";
        checker.invalid("spec.backup", message);
    }
    let bucket = given.s3.as_ref().map(|s3| bucket(checker, s3));
    recipients(checker, &given.recipients);
    let kept = given.retention.clone().unwrap_or_default();
    let mut count = |field: &str, given: Option<i32>, least: i64, default: i32| {
        let path = format!("spec.backup.retention.{field}");
        let count = checker.or_default(&path, given, default);
        checker.within(&path, count.into(), least, 1000);
        usize::try_from(count).unwrap_or_default()
    };
    let retention = Retention {
        last: count("last", kept.last, 1, 24),
        daily: count("daily", kept.daily, 0, 7),
        weekly: count("weekly", kept.weekly, 0, 4),
    };
    Some(Policy {
        schedule: schedule?,
        requested: given.after.as_ref().and_then(|time| time.parse().ok()),
        zone: zone?,
        bucket,
        recipients: given.recipients.clone(),
        retention,
    })
}

fn recipients(checker: &mut Checker, given: &[String]) {
    let how = "age-keygen -y FILE prints that of an identity";
    if given.len() > 16 {
        let message = format!("give at most 16 public keys of age; {how}");
        checker.invalid("spec.backup.recipients", message);
    }
    for (index, recipient) in given.iter().enumerate().take(16) {
        let key = recipient.strip_prefix("age1");
        if !key.is_some_and(|key| (58..2048).contains(&key.len()) && is_word(key, "")) {
            // Not quoted: it may be the identity.
            let message = format!("is no public key of age, which begins with age1; {how}");
            checker.invalid(format!("spec.backup.recipients[{index}]"), message);
        }
    }
}

/// Whether a text has only letters, digits and these signs.
fn is_word(text: &str, signs: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || signs.contains(c);
    !text.is_empty() && text.chars().all(is_allowed) && !text.starts_with('.')
}

fn bucket(checker: &mut Checker, given: &crd::BackupS3) -> Bucket {
    let mut refuse = |field: &str, message: String| {
        checker.invalid(format!("spec.backup.s3.{field}"), message);
    };
    let name = &given.bucket;
    if !is_word(name, "-._") {
        let fix = "write only its name, and give a directory in it as prefix";
        refuse("bucket", format!("{} is no bucket; {fix}", show(name)));
    }
    let region = given.region.as_deref().unwrap_or("us-east-1");
    if !is_word(region, "-_") {
        let fix = "write it as eu-central-1";
        refuse("region", format!("{} is no region; {fix}", show(region)));
    }
    let prefix = given.prefix.as_deref().unwrap_or("").trim_matches('/');
    if !prefix.is_empty() && !prefix.split('/').all(|part| is_word(part, "-._")) {
        let fix = "write letters, digits, '-', '.' and '_' between slashes, such as seeds/berlin";
        refuse("prefix", format!("{} is no directory; {fix}", show(prefix)));
    }
    let is_pem = |pem: &String| certificates_in_der(pem).is_ok_and(|all| !all.is_empty());
    if !given.ca_bundle.iter().all(is_pem) {
        let message = "holds no certificates; paste them as PEM, not encoded with base64 again";
        refuse("caBundle", message.to_owned());
    }
    let of_aws = format!("https://s3.{region}.amazonaws.com");
    let endpoint = given.endpoint.as_deref().unwrap_or(&of_aws);
    let endpoint = endpoint.trim_end_matches('/');
    // AWS's certificates cover no host name with a further dot.
    let is_in_path = given
        .path_style
        .unwrap_or(given.endpoint.is_some() || name.contains('.'));
    if let Some(fault) = given
        .endpoint
        .as_ref()
        .and_then(|_| endpoint_fault(endpoint, is_in_path))
    {
        refuse("endpoint", fault);
    }
    Bucket {
        name: name.clone(),
        endpoint: endpoint.to_owned(),
        sends_checksums: given
            .checksum
            .unwrap_or(endpoint.ends_with(".amazonaws.com")),
        url: match is_in_path {
            true => format!("{endpoint}/{name}"),
            false => endpoint.replacen("://", &format!("://{name}."), 1),
        },
        region: region.to_owned(),
        prefix: prefix.to_owned(),
        ca_bundle: given.ca_bundle.clone(),
        secret_name: given.credentials_secret_name.clone(),
    }
}

fn endpoint_fault(text: &str, is_in_path: bool) -> Option<String> {
    if text.contains(['@', '?']) {
        // Not quoted: it may have a password.
        return Some("has a user or a query; give credentials in credentialsSecretName".to_owned());
    }
    let shown = show(text);
    let uri = text.parse::<Uri>().ok().filter(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.path() == "/"
            && !text.contains('#')
    });
    let Some(host) = uri.as_ref().and_then(Uri::host) else {
        return Some(format!(
            "{shown} is not the URL of a server; write it as https://s3.example.com, without the bucket"
        ));
    };
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok()?;
    match address.to_canonical() {
        IpAddr::V4(address) if address.is_link_local() => Some(format!(
            "{shown} is link-local, like the metadata service of a cloud; give the address of an S3 server"
        )),
        _ if !is_in_path => Some(format!(
            "{shown} has no host name to put the bucket into; set pathStyle to true"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_requested_time_adds_one_backup() {
        let recipient = format!("age1{}", "q".repeat(58));
        let given =
            json!({"volume": {}, "recipients": [recipient], "after": "2027-01-31T02:20:00Z"});
        let policy = resolve(&serde_json::from_value(given).unwrap()).unwrap();
        let time = |clock: &str| {
            format!("2027-01-31T{clock}:00Z")
                .parse::<Timestamp>()
                .unwrap()
        };
        for (newest, next) in [("01:00", "02:00"), ("02:00", "02:20"), ("02:20", "03:00")] {
            assert_eq!(policy.next(time(newest)), time(next));
        }
    }

    fn resolved(s3: Value, recipient: &str) -> Result<Policy, Vec<Problem>> {
        resolve(&serde_json::from_value(json!({"s3": s3, "recipients": [recipient]})).unwrap())
    }

    #[test]
    fn a_bucket_is_addressed_as_its_server_expects() {
        for (s3, url) in [
            (
                json!({"bucket": "b", "region": "eu-west-1"}),
                "https://b.s3.eu-west-1.amazonaws.com",
            ),
            (
                json!({"bucket": "b.example", "region": "eu-west-1"}),
                "https://s3.eu-west-1.amazonaws.com/b.example",
            ),
            (
                json!({"bucket": "b", "endpoint": "http://[::1]:9000/"}),
                "http://[::1]:9000/b",
            ),
            (
                json!({"bucket": "b", "endpoint": "https://s3.test", "pathStyle": false}),
                "https://b.s3.test",
            ),
        ] {
            let policy = resolved(s3, &format!("age1{}", "q".repeat(58))).unwrap();
            let bucket = policy.bucket.unwrap();
            assert_eq!(bucket.url, url);
            assert_eq!(bucket.sends_checksums, url.contains("amazonaws"));
        }
    }

    #[test]
    fn a_wrong_value_is_refused_by_its_field_and_no_secret_is_repeated() {
        for (field, value) in [
            ("bucket", "b/dir"),
            ("region", "eu\nwest"),
            ("prefix", "a/../other"),
            ("caBundle", "LS0tLS1CRUdJTg=="),
            ("endpoint", "s3.test"),
            ("endpoint", "https://s3.test/b"),
            ("endpoint", "https://me:SECRET@s3.test"),
            ("endpoint", "http://169.254.0.1"),
        ] {
            let mut s3 = json!({"bucket": "b"});
            s3[field] = json!(value);
            let problems = resolved(s3, "AGE-SECRET-KEY-1").unwrap_err();
            let paths: Vec<&str> = problems.iter().map(|problem| &*problem.path).collect();
            assert_eq!(
                paths,
                [
                    &format!("spec.backup.s3.{field}"),
                    "spec.backup.recipients[0]"
                ]
            );
            assert!(!format!("{problems:?}").contains("SECRET"), "{problems:?}");
        }
    }
}
