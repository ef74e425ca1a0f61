//! What people and providers say about machines, in annotations of machine-config Secrets. Pure.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use crate::bounds::Bound;
use crate::domain::{NodeName, untrusted};
use crate::objects::names;
use crate::pki::secret_names;

/// What the annotations of a machine-config Secret say about its machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// Why it is confirmed gone.
    pub lost: Option<String>,
    /// Why it is to be taken away or reinstalled.
    pub release_requested: Option<String>,
    /// What a window is requested for.
    pub window_requested: Option<String>,
    /// The member that it starts by its published config.
    pub member: Option<String>,
    /// The member that its published config does not start on an empty disk.
    pub keeps_data_of: Option<String>,
}

impl Mark {
    fn of(annotations: &BTreeMap<String, String>) -> Self {
        // They are kept of every machine, and have to fit into the status, with which one of them is compared.
        let said = |key: &str| {
            let text = annotations.get(key)?;
            Some(untrusted(text, Bound::RowMessage.limit()))
        };
        Self {
            lost: said(names::ANNOTATION_MACHINE_LOST),
            release_requested: said(names::ANNOTATION_RELEASE_REQUESTED),
            window_requested: said(names::ANNOTATION_WINDOW_REQUESTED),
            member: said(names::ANNOTATION_MEMBER),
            keeps_data_of: said(names::ANNOTATION_KEEPS_DATA_OF),
        }
    }

    /// Bytes of its texts.
    pub fn size(&self) -> usize {
        let texts = [
            &self.lost,
            &self.release_requested,
            &self.window_requested,
            &self.member,
            &self.keeps_data_of,
        ];
        texts.into_iter().flatten().map(String::len).sum()
    }
}

/// The machine of a machine-config Secret, and its marks. `None` if somebody created the Secret by hand under another name.
pub fn marked(cluster: &str, secret: &impl ResourceExt) -> Option<(String, Mark)> {
    let machine: NodeName = secret.labels().get(names::LABEL_MACHINE)?.parse().ok()?;
    let is_config = secret.name_any() == secret_names::machine_config(cluster, &machine);
    is_config.then(|| (machine.to_string(), Mark::of(secret.annotations())))
}

/// A rollout's request for a window, as the annotation and the EtcdCluster's pending operation store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct RolloutWindow<'a> {
    /// Hash of the plan.
    pub plan: &'a str,
    /// Whether the kubelet restarts, and not static pods.
    pub is_for_kubelet: bool,
    /// When this attempt began, RFC 3339.
    pub since: &'a str,
}

impl<'a> RolloutWindow<'a> {
    /// `None` for a person's request, which may mention a plan, too, but not a time in this form.
    pub fn parse(request: &'a str) -> Option<Self> {
        let request = request.strip_prefix(names::ROLLOUT_WINDOW)?;
        let (change, since) = request.split_once(" since ")?;
        let kubelet = change.strip_suffix(names::KUBELET_WINDOW);
        since.parse::<Timestamp>().is_ok().then_some(Self {
            plan: kubelet.unwrap_or(change),
            is_for_kubelet: kubelet.is_some(),
            since,
        })
    }
}

impl fmt::Display for RolloutWindow<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", names::ROLLOUT_WINDOW, self.plan)?;
        if self.is_for_kubelet {
            f.write_str(names::KUBELET_WINDOW)?;
        }
        write!(f, " since {}", self.since)
    }
}

/// Whether a rollout requested this window.
pub fn is_of_rollout(window: &str) -> bool {
    RolloutWindow::parse(window).is_some()
}

/// Sets a rollout's request for a window on a machine-config Secret, or removes it. `None` if nothing changes, or if
/// somebody else has requested a window.
pub fn with_window(mut config: Secret, window: Option<&str>) -> Option<Secret> {
    let (annotations, key) = (config.annotations_mut(), names::ANNOTATION_WINDOW_REQUESTED);
    let asked = annotations.get(key).map(String::as_str);
    let is_anothers = asked.is_some_and(|asked| !is_of_rollout(asked));
    if is_anothers || asked == window {
        return None;
    }
    match window {
        Some(window) => annotations.insert(key.to_owned(), window.to_owned()),
        None => annotations.remove(key),
    };
    Some(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An annotation may have 256 KiB, and there may be hundreds of machines.
    #[test]
    fn of_a_long_reason_only_the_beginning_is_kept() {
        let (most, key) = (Bound::RowMessage.limit(), names::ANNOTATION_MACHINE_LOST);
        let annotations = [(key.to_owned(), "x".repeat(100_000))].into();
        let mark = Mark::of(&annotations);
        assert_eq!(mark.lost.unwrap().chars().count(), most);
    }

    #[test]
    fn a_rollouts_window_comes_back_from_its_stored_text() {
        for (is_for_kubelet, stored) in [
            (false, "plan 0123abcd since 2027-01-01T00:00:00Z"),
            (true, "plan 0123abcd, kubelet, since 2027-01-01T00:00:00Z"),
        ] {
            let window = RolloutWindow {
                plan: "0123abcd",
                is_for_kubelet,
                since: "2027-01-01T00:00:00Z",
            };
            assert_eq!(window.to_string(), stored);
            assert_eq!(RolloutWindow::parse(stored), Some(window));
        }
        assert_eq!(RolloutWindow::parse("plan b since Tuesday"), None);
    }

    #[test]
    fn a_rollout_leaves_the_windows_of_others_alone() {
        let asks = |config: &Secret| {
            let asked = config.annotations().get(names::ANNOTATION_WINDOW_REQUESTED);
            asked.cloned().unwrap_or_default()
        };
        let [a, b] = ["a", "b"].map(|plan| format!("plan {plan} since 2027-01-01T00:00:00Z"));
        let first = with_window(Secret::default(), Some(&a)).unwrap();
        assert_eq!(asks(&first), a);
        assert_eq!(with_window(first.clone(), Some(&a)), None);
        let second = with_window(first, Some(&b)).unwrap();
        assert_eq!(asks(&second), b);
        let closed = with_window(second, None).unwrap();
        assert_eq!(asks(&closed), "");
        assert_eq!(with_window(closed, None), None);
        for why in ["new kernel", "plan b of Tuesday"] {
            let mut theirs = Secret::default();
            let key = names::ANNOTATION_WINDOW_REQUESTED.to_owned();
            theirs.annotations_mut().insert(key, why.to_owned());
            for window in [Some(a.as_str()), None] {
                assert_eq!(with_window(theirs.clone(), window), None, "{why}");
            }
        }
    }
}
