//! `rollout.waitFor`.

use super::Checker;
use crate::crd::WaitFor;
use crate::domain::{dns_subdomain, show};
use crate::out_of_service::wait_for::FieldPath;

/// Checks the entries. Their texts become parts of URLs.
pub(super) fn check(checker: &mut Checker, entries: &[WaitFor]) {
    for (index, entry) in entries.iter().enumerate() {
        let path = format!("spec.rollout.waitFor[{index}]");
        let is_name = |text: &str| dns_subdomain(text).is_ok();
        let has_version = match entry.api_version.split_once('/') {
            Some((group, version)) => is_name(group) && is_name(version),
            None => entry.api_version == "v1",
        };
        if !has_version {
            let message = format!(
                "{} is not a group and a version; write it like longhorn.io/v1beta2",
                show(&entry.api_version)
            );
            checker.invalid(format!("{path}.apiVersion"), message);
        }
        if !is_name(&entry.resource) || entry.resource.contains('.') {
            let message = format!(
                "{} is not the plural name of a resource; write it in lower case and without its group, like volumes",
                show(&entry.resource)
            );
            checker.invalid(format!("{path}.resource"), message);
        } else if entry.api_version == "v1" && entry.resource == "secrets" {
            let message = "values of secrets would show in the status; choose another resource";
            checker.invalid(format!("{path}.resource"), message);
        }
        if let Err(error) = FieldPath::parse(&entry.field) {
            let message = format!("{} {error}", show(&entry.field));
            checker.invalid(format!("{path}.field"), message);
        }
        if entry.one_of.is_some() == entry.none_of.is_some() {
            checker.invalid(path, "set exactly one of in and notIn");
        }
    }
}
