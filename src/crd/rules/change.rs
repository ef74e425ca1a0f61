//! Rules of what may change, once an object exists.

use kube::core::Rule;

use super::rule;

/// Deleting the object and creating it again changes nothing of the cluster that runs.
pub(super) const ANOTHER_CLUSTER: &str =
    "Only a new, empty cluster can differ: give it another name and other machines";

/// Whether an optional field is there: `has()` of each part of the path.
pub(super) fn given(who: &str, path: &str) -> String {
    let ends = path.match_indices('.').map(|(end, _)| end);
    let parts: Vec<String> = ends
        .chain([path.len()])
        .map(|end| format!("has({who}.{})", &path[..end]))
        .collect();
    parts.join(" && ")
}

/// A one-way field: equal to what it was, an absent one counting as its default, so that writing the
/// default out later is no change. `default` is a CEL expression.
pub(super) fn unchanged(path: &str, default: &str) -> String {
    let (new, old) = (given("self", path), given("oldSelf", path));
    format!(
        "{new} ? ({old} ? self.{path} == oldSelf.{path} : self.{path} == {default}) : !({old}) || oldSelf.{path} == {default}"
    )
}

pub fn one_way(path: &str, default: &str) -> Rule {
    rule(
        unchanged(path, default),
        format!(
            "{path} cannot be changed once the object exists; restore the old value. {ANOTHER_CLUSTER}"
        ),
    )
}

/// A one-way choice: whether the field is there or not.
pub fn one_way_presence(path: &str) -> Rule {
    rule(
        format!("({}) == ({})", given("self", path), given("oldSelf", path)),
        format!(
            "{path} cannot be added or removed once the object exists; restore the old value. {ANOTHER_CLUSTER}"
        ),
    )
}

/// API servers that booted before such a change would lack the key to read encrypted Secrets.
pub fn hardened_from_the_start() -> Rule {
    let hardened = |who: &str| format!("(has({who}.profile) && {who}.profile == 'Hardened')");
    rule(
        format!("{} == {}", hardened("self"), hardened("oldSelf")),
        format!(
            "profile Hardened cannot be turned on or off once the object exists, because it encrypts Secrets in etcd; \
             restore the old profile. {ANOTHER_CLUSTER}"
        ),
    )
}

/// Without the keys, nobody could read what is in etcd.
pub fn encryption_stays() -> Rule {
    let on = |who: &str| {
        format!(
            "(has({who}.encryption) && has({who}.encryption.enabled) ? {who}.encryption.enabled : has({who}.preset))"
        )
    };
    rule(
        format!("{} || !{}", on("self"), on("oldSelf")),
        "encryption.enabled cannot be turned off, because Secrets in etcd are encrypted; set it to true again",
    )
}

/// The API server's argument `etcd-prefix`, whose default may be written out. With `clusterRef`, `resolve` refuses the argument,
/// so users must be able to remove it.
pub fn one_way_etcd_prefix() -> Rule {
    let path = "apiServer.extraArgs";
    let is_prefix = "a.name in ['etcd-prefix', 'etcd_prefix']";
    // Which of several entries counts depends on the release, so the whole list stays, with those that name the default.
    let prefixes = |who: &str| format!("{who}.{path}.map(a, {is_prefix}, a.value)");
    let has_other = |who: &str| {
        let has = given(who, path);
        format!("{has} && {who}.{path}.exists(a, {is_prefix} && a.value != '/registry')")
    };
    let (has, had) = (given("self", path), given("oldSelf", path));
    let (new, old) = (prefixes("self"), prefixes("oldSelf"));
    let (is_other, was_other) = (has_other("self"), has_other("oldSelf"));
    let shared = given("self", "etcd.clusterRef");
    rule(
        format!(
            "({shared}) || !(({is_other}) || ({was_other})) || ({has} && {had} && {new} == {old})"
        ),
        format!(
            "etcd-prefix in apiServer.extraArgs cannot be changed once the object exists, because API servers would find an \
             empty cluster; restore the old value. {ANOTHER_CLUSTER}"
        ),
    )
}

/// `spec.clusterName`, whose default is the object's name.
pub fn one_way_cluster_name() -> Rule {
    rule(
        unchanged("spec.clusterName", "self.metadata.name"),
        format!(
            "spec.clusterName cannot be changed once the object exists; restore the old value. {ANOTHER_CLUSTER}"
        ),
    )
}

/// The operator would call the new port at once, and take a healthy API server for a failed one.
pub(crate) fn machines_keep_bind_port() -> Rule {
    let port = |who: &str| format!("(has({who}.bindPort) ? {who}.bindPort : 6443)");
    let (new, old) = (port("m"), port("o"));
    rule(
        format!("self.all(m, oldSelf.all(o, {new} == {old} || m.name != o.name))"),
        "bindPort of a listed machine cannot be changed; restore it, or replace the machine with one of another name that \
         has the new port. Set endpoint.port first, whose default is bindPort",
    )
}

pub fn immutable(field: &str) -> Rule {
    rule(
        "self == oldSelf",
        format!(
            "{field} cannot be changed once the object exists; restore the old value, or add an object with another name. Deleting this one drains its Nodes"
        ),
    )
}

/// Any patch release, but no minor release before the one that machines run: an upgrade in progress can be cancelled.
pub fn kubernetes_version_step() -> Rule {
    const EXACT: &str = r"^v1\\.[0-9]{1,3}\\.[0-9]{1,3}$";
    let exact = |version: &str| format!("{version}.matches('{EXACT}')");
    let minor = |version: &str| format!("int({version}.split('.')[1])");
    let (new, old, runs) = (
        "self.spec.version",
        "oldSelf.spec.version",
        "oldSelf.status.version",
    );
    let is_not_before = |other: &str| format!("{} >= {}", minor(new), minor(other));
    rule(
        format!(
            "!{} || !{} || {} || (has(oldSelf.status) && has({runs}) && {} && {})",
            exact(new),
            exact(old),
            is_not_before(old),
            exact(runs),
            is_not_before(runs)
        ),
        "spec.version cannot go back to a minor release that no machine runs any more; restore the old version, or choose \
         another patch release of its minor",
    )
}
