//! A seed without some prerequisites, a restart of its API server, and objects that it should have refused.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::rbac::v1::Role;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use testbed::wait::until;

use crate::operator::{DEBUG, Operator};
use crate::operator_objects::{Constancy, control_plane, publish};
use crate::operator_scan::no_secret_is_told;
use crate::seed_stage::{PERMISSIONS_ROLE, SeedStage, Space, install, role};

/// Leases that outlast a restart of the API server. Other tests cover the loss of one.
const LEASE: [&str; 4] = ["--lease-duration", "100s", "--lease-renew-deadline", "90s"];

#[test]
fn the_operator_outlives_what_its_seed_lacks() {
    SeedStage::bare("faults-seed")
        .expect("a seed")
        .run_here(async |stage| {
            let space = Space::new(stage, "clusters").await?;
            let operator = waits_for_its_prerequisites(&space).await?;
            one_bad_object_stops_no_other(&space, &operator).await?;
            the_api_server_restarts(&space, &operator).await?;
            no_secret_is_told(&space, &[&operator]).await?;
            operator.stop().await
        });
}

/// The operator names each missing kind and verb, and goes on by itself once they exist.
async fn waits_for_its_prerequisites(space: &Space<'_>) -> Result<Operator> {
    let mut less = role(PERMISSIONS_ROLE);
    for rule in less.rules.iter_mut().flatten() {
        let resources = rule.resources.clone().unwrap_or_default();
        match resources.first().map(String::as_str) {
            Some("secrets") => rule
                .verbs
                .retain(|verb| verb != "create" && verb != "watch"),
            Some("leases") => rule.verbs.retain(|verb| verb != "update"),
            _ => {}
        }
    }
    let roles = space.api::<Role>();
    let replace = async |role: &Role| {
        roles
            .patch(
                PERMISSIONS_ROLE,
                &PatchParams::default(),
                &Patch::Merge(role),
            )
            .await
    };
    replace(&less).await?;
    let operator = Operator::start(space, "one", &[&LEASE[..], &DEBUG].concat()).await?;
    let named = async |texts: &[&str]| {
        until("what is missing to be named", async || {
            let log = operator.log()?;
            let missing: Vec<_> = texts.iter().filter(|text| !log.contains(**text)).collect();
            ensure!(missing.is_empty(), "no {missing:?} in the log:\n{log}");
            Ok(())
        })
        .await
    };
    named(&[
        "CustomResourceDefinition controlplanes.seedbed.dev is not installed",
        "CustomResourceDefinition etcdclusters.seedbed.dev is not installed",
        "CustomResourceDefinition nodepools.seedbed.dev is not installed",
        "RBAC does not allow watch, create on secrets in namespace clusters",
        "RBAC does not allow update on leases.coordination.k8s.io in namespace clusters",
    ])
    .await?;
    let (code, body) = operator.get("/readyz").await?;
    ensure!(
        code == 503 && body.contains("start-up check"),
        "{code} {body}"
    );
    assert_eq!(operator.get("/healthz").await?.0, 200);

    let pid = operator.process().pid();
    install(&space.client).await?;
    assert_eq!(operator.get("/readyz").await?.0, 503);
    replace(&role(PERMISSIONS_ROLE)).await?;
    operator.ready().await?;
    assert_eq!(operator.process().pid(), pid);
    Ok(operator)
}

/// Two of ten ControlPlanes are bad in different ways, and so is an EtcdCluster. They report it and keep their status, and the
/// others are published.
async fn one_bad_object_stops_no_other(space: &Space<'_>, operator: &Operator) -> Result<()> {
    let named = |n: &str| format!("cp-{n}");
    publish(space, &[named("broken"), named("broken-etcd")]).await?;
    let founding = space.founding("cp-broken-etcd").await?;
    let before = space.raw_control_plane("cp-broken").await?;
    relax(space, "controlplanes.seedbed.dev").await?;
    relax(space, "etcdclusters.seedbed.dev").await?;
    // The API server applies a changed schema with a delay.
    let broken = json!({"spec": {"version": 7}});
    let taken = async |kind: &str, name: &str| {
        until("the relaxed schema", async || {
            space.raw_patch(kind, name, &broken).await
        })
        .await
    };
    taken("ControlPlane", "cp-broken").await?;
    taken("EtcdCluster", "cp-broken-etcd").await?;
    let mut gated = control_plane("cp-gated");
    gated["spec"]["featureGates"] = json!([{"name": "RootlessControlPlane", "enabled": true}]);
    space.control_plane(gated).await?;
    let good: Vec<String> = (1..=7).map(|n| named(&n.to_string())).collect();
    publish(space, &good).await?;

    space
        .condition("cp-gated", "Stalled", "True", "InvalidSpec")
        .await?;
    let message = space
        .condition("cp-broken", "Stalled", "True", "InvalidObject")
        .await?;
    ensure!(message.contains("integer `7`"), "{message}");
    let after = space.raw_control_plane("cp-broken").await?;
    ensure!(
        before["status"]["machines"] == after["status"]["machines"],
        "rows were dropped"
    );
    space
        .event("ControlPlane", "cp-broken", "InvalidObject")
        .await?;
    space
        .etcd_condition("cp-broken-etcd", "Stalled", "True", "InvalidObject")
        .await?;
    let etcd = space.raw("EtcdCluster", "cp-broken-etcd").await?;
    let kept = &etcd["status"]["ledger"]["founding"];
    ensure!(
        *kept == serde_json::to_value(&founding)?,
        "the ledger is gone: {etcd:#}"
    );
    let metric = operator.metric("seedbed_leader").await?;
    assert_eq!(metric, 1.0, "it still leads");

    // Reported once: further reconciles write nothing.
    let versions = async || -> Result<[Value; 2]> {
        let one = space.raw("ControlPlane", "cp-broken").await?;
        let other = space.raw("EtcdCluster", "cp-broken-etcd").await?;
        Ok([one, other].map(|object| object["metadata"]["resourceVersion"].clone()))
    };
    let told = versions().await?;
    let touch = json!({"metadata": {"annotations": {"example.net/touched": "1"}}});
    space
        .patch::<k8s_openapi::api::core::v1::Secret>("cp-broken-sa", &touch)
        .await?;
    let planes = operator.reconciles("ControlPlane").await?;
    until("more reconciles", async || {
        ensure!(operator.reconciles("ControlPlane").await? > planes + 2.0);
        Ok(())
    })
    .await?;
    ensure!(told == versions().await?, "written again");

    // Repair both by hand.
    space
        .raw_patch(
            "ControlPlane",
            "cp-broken",
            &json!({"spec": {"version": "v1.37.1"}}),
        )
        .await?;
    space
        .raw_patch(
            "EtcdCluster",
            "cp-broken-etcd",
            &json!({"spec": {"version": "3.7.0"}}),
        )
        .await?;
    install(&space.client).await?;
    space
        .condition("cp-broken", "Stalled", "False", "NotStalled")
        .await?;
    space
        .etcd_condition("cp-broken-etcd", "Stalled", "False", "NotStalled")
        .await?;
    assert_eq!(space.founding("cp-broken-etcd").await?, founding);
    Ok(())
}

/// Makes a kind accept any spec, like an older or a foreign CRD.
async fn relax(space: &Space<'_>, name: &str) -> Result<()> {
    let crds: Api<CustomResourceDefinition> = Api::all(space.client.clone());
    let mut crd = serde_json::to_value(crds.get(name).await?)?;
    let schema = crd
        .pointer_mut("/spec/versions/0/schema/openAPIV3Schema")
        .context("schema")?;
    schema["properties"]["spec"] = json!({
        "type": "object", "x-kubernetes-preserve-unknown-fields": true,
    });
    schema
        .as_object_mut()
        .context("schema")?
        .remove("x-kubernetes-validations");
    let relaxed: CustomResourceDefinition = serde_json::from_value(crd)?;
    crds.replace(name, &Default::default(), &relaxed).await?;
    Ok(())
}

/// The API server crashes and restarts while several control planes are published. Requests fail, but the operator does not.
async fn the_api_server_restarts(space: &Space<'_>, operator: &Operator) -> Result<()> {
    let seed = &space.stage.seed;
    let constancy = Constancy::start(space);
    let names: Vec<String> = (1..=6).map(|n| format!("restart-{n}")).collect();
    for name in &names {
        space.control_plane(control_plane(name)).await?;
    }
    until("the first Secret", async || {
        Ok(space.api::<Secret>().get("restart-1-ca").await?)
    })
    .await?;
    seed.kill_api_server()?;
    until("a request to fail", async || {
        let failed = operator.metric("seedbed_reconcile_failures_total").await?;
        let watches = operator.metric("seedbed_watch_errors_total").await?;
        ensure!(failed + watches >= 1.0);
        Ok(())
    })
    .await?;
    seed.start_api_server().await?;
    for name in &names {
        space.published(name).await?;
        space.founding(name).await?;
    }
    operator.process().check()?;
    constancy.check()?;
    Ok(())
}
