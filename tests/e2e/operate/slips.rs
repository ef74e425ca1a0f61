//! Mistakes of users, and of programs with wide rights. The application notices none of them.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use crate::endpoints;
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site, UP_AGREED};
use crate::stage::MACHINES_LIMIT;
use crate::workloads::without_failed_calls;

pub fn protections(site: &Site) -> Result<()> {
    for (objects, count) in [("-f cluster.yaml", 2), ("namespace clusters", 1)] {
        let output = site.fails(&format!("kubectl delete --dry-run=server {objects}"))?;
        let by_policy = output.contains("seedbed.dev/protected-") || count == 1;
        ensure!(
            output.matches("is protected").count() == count && by_policy,
            "{output}"
        );
    }
    a_plugin_cannot_relabel_a_node(site)?;
    an_older_build_replaces_nothing(site)
}

/// The keys return from the kept copy, which cannot be deleted with them.
pub fn deleted_keys(site: &Site) -> Result<()> {
    let keys = "kubectl -n clusters get secrets prod-{ca,etcd,proxy,agent,sa,encryption} -o jsonpath={..data} | sha256sum";
    let before = site.run(keys)?;
    without_failed_calls(site, || {
        site.refuses(
            "kubectl -n clusters delete secrets -l 'seedbed.dev/content in (ca,encryption,kept)'",
            &["is the kept copy", "deleted"],
        )?;
        block_until("the same keys", MACHINES_LIMIT, || {
            ensure!(site.run(keys)? == before, "a key is missing, or differs");
            Ok(())
        })
    })
}

fn a_plugin_cannot_relabel_a_node(site: &Site) -> Result<()> {
    let token = site.servers.servers[3].shell_output(
        "cat /proc/$(pidof flanneld)/root/var/run/secrets/kubernetes.io/serviceaccount/token",
    )?;
    let patch = |metadata: &str| {
        let curl = format!(
            "curl -sk --fail-with-body -X PATCH -H 'Content-Type: application/merge-patch+json' --oauth2-bearer {}",
            token.trim()
        );
        site.attempt(&format!(r#"{curl} -d '{{"metadata": {metadata}}}' https://10.0.0.10:6443/api/v1/nodes/server-4/status"#))
    };
    for label in [
        "node-role.kubernetes.io/control-plane",
        "node-restriction.kubernetes.io/founder",
    ] {
        let (has_worked, output) = patch(&format!(r#"{{"labels": {{"{label}": ""}}}}"#))?;
        ensure!(
            !has_worked && output.contains("a service account may not"),
            "{output}"
        );
    }
    let (has_worked, output) =
        patch(r#"{"annotations": {"flannel.alpha.coreos.com/note": "its own"}}"#)?;
    ensure!(has_worked, "{output}");
    Ok(())
}

fn an_older_build_replaces_nothing(site: &Site) -> Result<()> {
    let image = "kubectl -n seedbed-system get deployment seedbed -o jsonpath={..image}";
    let older = r"sed -E 's/(\(commit [0-9a-f]+ )2[0-9]{3}-/\12001-/g' /usr/local/bin/seedbed >older && chmod +x older";
    let before = site.run(image)?;
    let output = site.run(&format!(
        "{older} && ./older --version && ./older up -f cluster.yaml"
    ))?;
    ensure!(
        output.contains("keeps its build of") && site.run(image)? == before,
        "{output}"
    );
    Ok(())
}

/// Each can take back what the other has written, and `up` writes nothing that it has refused or only shown.
pub fn kubectl_and_up(site: &Site) -> Result<()> {
    let limits = format!(
        "kubectl -n clusters get {CONTROL_PLANE} {POOL} -o jsonpath={{.items[*].spec.rollout.onDrainTimeout}}"
    );
    let protection =
        || anyhow::Ok(site.get(POOL)?["metadata"]["annotations"]["seedbed.dev/protected"].take());
    without_failed_calls(site, || {
        site.write_manifest("more.yaml", &forced_drains())?;
        let up_with_more = "seedbed up -f more.yaml --yes";
        site.run(up_with_more)?;
        ensure!(site.run(&limits)? == "Delete Delete");
        let output = site.run("kubectl apply -f cluster.yaml")?;
        ensure!(
            !output.contains("Warning") && site.run(&limits)?.is_empty(),
            "{output}"
        );
        let output = site.run(&format!("{up_with_more} --check"))?;
        let is_shown = output
            .matches("~ spec.rollout.onDrainTimeout: Wait -> Delete")
            .count()
            == 2;
        ensure!(is_shown && !output.contains("ConfigMap"), "{output}");

        site.write_manifest("slip.yaml", &other_worker())?;
        let output = site.fails("echo n | script -qec 'seedbed up -f slip.yaml' /dev/null")?;
        ensure!(output.contains("server-4"), "{output}");
        site.write_manifest("other.yaml", &forced_drains().and(other_pod_range()))?;
        let output = site.fails("seedbed up -f - <other.yaml")?;
        ensure!(
            output.contains("podCIDRs")
                && output.contains("nothing was changed")
                && site.run(&limits)?.is_empty(),
            "{output}"
        );

        site.write_manifest("bare.yaml", &unprotected_pool())?;
        site.run(&format!(
            "kubectl -n clusters annotate {POOL} seedbed.dev/protected-"
        ))?;
        let output = site
            .run("kubectl apply set-last-applied -f bare.yaml && seedbed up -f bare.yaml --yes")?;
        ensure!(output.contains("protect NodePool prod-workers"), "{output}");
        site.run(up_with_more)?;
        ensure!(protection()? == "true" && site.run(&limits)? == "Delete Delete");
        site.run(UP_AGREED)?;
        ensure!(site.run(&limits)?.is_empty());
        Ok(())
    })
}

pub fn stale_file(site: &Site) -> Result<()> {
    const LAST: &str = "kubectl -n clusters get controlplanes.seedbed.dev prod -o jsonpath={.spec.backup.retention.last}";
    let colleague = "mkdir -p colleague && cd colleague";
    site.run(&format!(
        "{colleague} && cp ../cluster.yaml . && seedbed kubeconfig -f cluster.yaml"
    ))?;
    site.change(&longer_retention())?;
    site.run("seedbed up")?;

    let output = site.fails(&format!(
        "{colleague} && echo n | script -qec 'seedbed up' /dev/null"
    ))?;
    ensure!(
        output.contains("undoes a change that was made elsewhere") && site.run(LAST)? == "30",
        "{output}"
    );
    let refusal = site.fails(&format!("{colleague} && seedbed up </dev/null"))?;
    ensure!(
        refusal.contains("add --yes") && site.run(LAST)? == "30",
        "{refusal}"
    );
    let output = site.run(&format!("{colleague} && seedbed up --yes </dev/null"))?;
    ensure!(
        output.contains("undoes a change") && site.run(LAST)?.is_empty(),
        "{output}"
    );
    site.run("mv colleague/cluster.yaml . && rm -r colleague")
        .map(drop)
}

pub fn stopped_operator(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        site.run("kubectl -n seedbed-system scale deployment seedbed --replicas 0")?;
        let advice = site.finds("OperatorDown", None)?;
        site.fails("seedbed status prod")?;
        site.run(&advice).map(drop)
    })
}

fn forced_drains() -> Edit {
    let spec = json!({"rollout": {"onDrainTimeout": "Delete"}});
    Edit::of(Base::Init)
        .spec(spec.clone())
        .spec_of("NodePool", spec)
}

fn other_worker() -> Edit {
    Edit::of(Base::Init).spec_of(
        "NodePool",
        json!({"machines": [endpoints::server(5, "10.0.0.15")]}),
    )
}

fn other_pod_range() -> Edit {
    Edit::of(Base::Init).spec(json!({"network": {"podCIDRs": ["10.9.0.0/16"]}}))
}

fn unprotected_pool() -> Edit {
    Edit::of(Base::Init).metadata_of("NodePool", json!({"annotations": null}))
}

fn longer_retention() -> Edit {
    Edit::of(Base::Init).spec(json!({"backup": {"retention": {"last": 30}}}))
}

validate![
    longer_retention(),
    forced_drains(),
    other_worker(),
    other_pod_range(),
    unprotected_pool()
];
