//! The chart with the real helm: what it renders, and what it does in a real API server.

mod conventions;
mod delivery;
mod gitops;
mod monitoring;
mod optional;
mod protection;
mod release;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use seedbed::runtime::permissions::{PERMISSIONS, Place};
use seedbed::runtime::settings::Settings;
use seedbed::runtime::telemetry::LogFormat;
use serde_json::Value;
use testbed::{Component, build, progress};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn chart() -> String {
    root().join("charts/seedbed").display().to_string()
}

/// Runs helm with its files in `home`, and without those of the user.
fn helm(home: &Path, kubeconfig: Option<&Path>, args: &[&str]) -> Result<String> {
    let mut command = Command::new(build::ensure(Component::Helm)?.join("helm"));
    command.args(args);
    for (variable, folder) in [
        ("HELM_CACHE_HOME", "cache"),
        ("HELM_CONFIG_HOME", "config"),
        ("HELM_DATA_HOME", "data"),
    ] {
        command.env(variable, home.join(folder));
    }
    command.env_remove("HELM_NAMESPACE").env(
        "KUBECONFIG",
        kubeconfig.unwrap_or_else(|| Path::new("/nonexistent")),
    );
    progress::output(&mut command)
}

/// The one value that a usual release sets.
const IMAGE: [&str; 2] = ["--set", "image.repository=registry.example.net/seedbed"];

/// The objects of `helm template` in namespace `seedbed-system`.
fn render(extra: &[&str]) -> Result<Vec<Value>> {
    template(&[IMAGE.as_slice(), extra].concat())
}

/// The same without an image.
fn template(extra: &[&str]) -> Result<Vec<Value>> {
    let home = tempfile::tempdir()?;
    let chart = chart();
    let mut args = vec!["template", "sb", &chart, "--namespace", "seedbed-system"];
    args.extend(extra);
    let text = helm(home.path(), None, &args)?;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text)?;
    Ok(objects
        .into_iter()
        .filter(|object| !object.is_null())
        .collect())
}

#[test]
fn the_operator_has_a_volume_and_lends_its_credentials_only_if_the_values_say_so() -> Result<()> {
    let pod = |extra: &[&str]| -> Result<Value> {
        let found = render(extra)?
            .into_iter()
            .find(|object| object["kind"] == "Deployment");
        Ok(found.context("no Deployment")?["spec"]["template"]["spec"].take())
    };
    let plain = pod(&[])?;
    ensure!(!plain.to_string().to_lowercase().contains("backup"));
    // OpenShift assigns its own.
    ensure!(plain["securityContext"]["fsGroup"].is_null());
    let pod = pod(&[
        "--set",
        "backup.volume.claimName=store,backup.ambientCredentialNamespaces={a,b}",
    ])?;
    let container = &pod["containers"][0];
    let variable = |name: &str| {
        let mut all = container["env"].as_array()?.iter();
        Some(&all.find(|variable| variable["name"] == name)?["value"])
    };
    assert_eq!(
        variable("SEEDBED_BACKUP_VOLUME"),
        Some(&container["volumeMounts"][0]["mountPath"])
    );
    assert_eq!(
        variable("SEEDBED_BACKUP_AMBIENT_NAMESPACES"),
        Some(&"a,b".into())
    );
    assert_eq!(
        pod["volumes"][0]["persistentVolumeClaim"]["claimName"],
        "store"
    );
    assert_eq!(pod["securityContext"]["fsGroup"], 65532);
    Ok(())
}

/// `seedbed up` has no Helm, so it carries what Helm renders. `UPDATE=1` writes that file.
#[test]
fn up_installs_what_the_chart_renders() -> Result<()> {
    let (home, folder) = (tempfile::tempdir()?, root().join("crates/commands/src/ops"));
    let (chart, values) = (chart(), folder.join("values.yaml").display().to_string());
    let release = [
        "template",
        "seedbed",
        &chart,
        "--namespace",
        "seedbed-system",
    ];
    let settings = ["--values", &values, "--set", "crds.install=false"];
    let rendered = helm(home.path(), None, &[&release[..], &settings].concat())?;
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(folder.join("operator.yaml"), &rendered)?;
    }
    let carried = std::fs::read_to_string(folder.join("operator.yaml"))?;
    ensure!(
        carried == rendered,
        "operator.yaml is out of date; run this test with UPDATE=1"
    );
    Ok(())
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Vec<&'a Value> {
    objects
        .iter()
        .filter(|object| object["kind"] == kind)
        .collect()
}

fn only<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    let found = of_kind(objects, kind);
    assert_eq!(found.len(), 1, "{kind}");
    found[0]
}

/// Group, resource with subresource, verb.
type Grant = (String, String, String);

fn strings(value: &Value) -> Vec<String> {
    let list = value.as_array().map(Vec::as_slice).unwrap_or_default();
    list.iter()
        .map(|one| one.as_str().expect("a string").to_owned())
        .collect()
}

/// Every single grant of a list of RBAC rules.
fn grants(rules: &Value) -> BTreeSet<Grant> {
    let mut grants = BTreeSet::new();
    for rule in rules.as_array().expect("rules") {
        assert_eq!(rule.as_object().expect("a rule").len(), 3, "{rule}");
        for group in strings(&rule["apiGroups"]) {
            for resource in strings(&rule["resources"]) {
                for verb in strings(&rule["verbs"]) {
                    grants.insert((group.clone(), resource.clone(), verb));
                }
            }
        }
    }
    grants
}

fn needed(place: Place) -> BTreeSet<Grant> {
    let rows = PERMISSIONS.iter().filter(|row| row.place == place);
    rows.flat_map(|row| {
        let verb = |verb: &&str| (row.group.into(), row.resource.into(), (*verb).into());
        row.verbs.iter().map(verb)
    })
    .collect()
}

/// `tests/offline/crds.rs` writes the chart's copies, and checks them.
#[test]
fn the_crds_are_those_of_config_crd() -> Result<()> {
    let objects = render(&[])?;
    let crds = of_kind(&objects, "CustomResourceDefinition");
    ensure!(crds.len() == 4);
    for crd in crds {
        let annotations = &crd["metadata"]["annotations"];
        ensure!(
            annotations["helm.sh/resource-policy"] == "keep",
            "{annotations}"
        );
        let file = format!(
            "seedbed.dev_{}.yaml",
            crd["spec"]["names"]["plural"].as_str().unwrap_or("")
        );
        // Compared as typed objects, because 7 and 7.0 are the same bound.
        let text = std::fs::read_to_string(root().join("config/crd").join(&file))?;
        // Through JSON: a YAML parser just for this type would take long to compile.
        let object: Value = serde_saphyr::from_str(&text)?;
        let source: CustomResourceDefinition = serde_json::from_value(object)?;
        let crd: CustomResourceDefinition = serde_json::from_value(crd.clone())?;
        ensure!(
            crd.spec == source.spec,
            "{file} changes on its way through helm"
        );
    }
    ensure!(
        of_kind(
            &render(&["--set", "crds.install=false"])?,
            "CustomResourceDefinition"
        )
        .is_empty()
    );
    let removable = render(&["--set", "crds.keep=false"])?;
    for crd in of_kind(&removable, "CustomResourceDefinition") {
        ensure!(crd["metadata"]["annotations"]["helm.sh/resource-policy"].is_null());
    }
    Ok(())
}

#[test]
fn roles_grant_what_the_table_says_and_nothing_is_cluster_scoped() -> Result<()> {
    for (extra, namespaces) in [
        (vec![], vec!["seedbed-system"]),
        (vec!["--set", "watchNamespaces={b,a}"], vec!["a", "b"]),
    ] {
        let without_policies = ["--set", "admissionPolicy.disabled=true"];
        let mut objects = render(&[&extra[..], &without_policies].concat())?;
        // Everybody may see whether the operator lives, and nothing else.
        let liveness: Vec<_> = objects
            .extract_if(.., |one| one["metadata"]["name"] == "sb-liveness")
            .collect();
        let rule = serde_json::json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": ["sb"], "verbs": ["get"]});
        ensure!(only(&liveness, "Role")["rules"] == serde_json::json!([rule]));
        for kind in [
            "ClusterRole",
            "ClusterRoleBinding",
            "ValidatingAdmissionPolicy",
            "ValidatingAdmissionPolicyBinding",
        ] {
            ensure!(of_kind(&objects, kind).is_empty(), "{kind}");
        }
        let mut expected: BTreeMap<(&str, &str), _> = namespaces
            .iter()
            .map(|namespace| ((*namespace, "seedbed"), needed(Place::Watched)))
            .collect();
        expected.insert(("seedbed-system", "sb-lease"), needed(Place::Own));
        let place = |object: &Value| {
            let text = |field: &str| object["metadata"][field].as_str().unwrap_or("").to_owned();
            (text("namespace"), text("name"))
        };
        let roles: BTreeMap<_, _> = of_kind(&objects, "Role")
            .into_iter()
            .map(|role| (place(role), grants(&role["rules"])))
            .collect();
        let expected: BTreeMap<_, _> = expected
            .into_iter()
            .map(|((namespace, name), grants)| ((namespace.to_owned(), name.to_owned()), grants))
            .collect();
        ensure!(roles == expected, "{roles:#?}\nis not\n{expected:#?}");
        for binding in of_kind(&objects, "RoleBinding") {
            ensure!(roles.contains_key(&place(binding)));
            ensure!(binding["roleRef"]["name"] == binding["metadata"]["name"]);
            let subject = &binding["subjects"][0];
            ensure!(subject["name"] == "sb" && subject["namespace"] == "seedbed-system");
        }
        ensure!(of_kind(&objects, "RoleBinding").len() == roles.len());
    }
    Ok(())
}

#[derive(Parser)]
struct Operator {
    #[command(flatten)]
    settings: Settings,
}

#[test]
fn the_binary_understands_the_arguments_of_the_deployment() -> Result<()> {
    let objects = render(&[
        "--set",
        "watchNamespaces={b,a},log.format=text,log.filter=info\\,kube=debug",
        "--set",
        "concurrency=3,healthPort=9090",
    ])?;
    let deployment = only(&objects, "Deployment");
    ensure!(deployment["spec"]["replicas"] == 2);
    let pod = &deployment["spec"]["template"]["spec"];
    let args = strings(&pod["containers"][0]["args"]);
    let args = args.iter().map(|arg| arg.replace("$(POD_NAME)", "sb-1"));
    // The first argument is the command `operator`, which this parser takes for the name of the program.
    let Operator { settings } = Operator::try_parse_from(args)?;
    ensure!(settings.namespace == "seedbed-system");
    ensure!(settings.watched() == ["a", "b"]);
    ensure!(settings.replica_name == "sb-1");
    ensure!(settings.lease_name == "sb");
    ensure!(settings.health_address.port() == 9090);
    ensure!(settings.log_format == LogFormat::Text);
    ensure!(settings.log_filter == "info,kube=debug");
    ensure!(settings.concurrency == 3);
    settings.lease_timings()?;
    Ok(())
}

#[test]
fn the_operator_is_told_its_image_unless_nobody_may_pull_that() -> Result<()> {
    for repository in ["registry.example.net/seedbed", ""] {
        let objects = render(&["--set", &format!("image.repository={repository}")])?;
        let container = &only(&objects, "Deployment")["spec"]["template"]["spec"]["containers"][0];
        let mut variables = container["env"].as_array().into_iter().flatten();
        let told = variables.find(|variable| variable["name"] == "SEEDBED_IMAGE");
        let expected = (!repository.is_empty()).then_some(&container["image"]);
        ensure!(told.map(|variable| &variable["value"]) == expected);
    }
    Ok(())
}

#[test]
fn the_selectors_select_the_pods() -> Result<()> {
    let objects = render(&[])?;
    let deployment = only(&objects, "Deployment");
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    let spread = &deployment["spec"]["template"]["spec"]["topologySpreadConstraints"][0];
    for selector in [
        &deployment["spec"]["selector"],
        &only(&objects, "PodDisruptionBudget")["spec"]["selector"],
        &spread["labelSelector"],
    ] {
        let wanted = selector["matchLabels"].as_object().context("labels")?;
        ensure!(wanted.len() == 2, "{selector}");
        for (name, value) in wanted {
            ensure!(&labels[name] == value, "{name}");
        }
    }
    Ok(())
}

/// None is ready while a definition or a permission is missing.
#[test]
fn an_operator_that_cannot_start_keeps_no_node_of_the_seed_from_being_drained() -> Result<()> {
    let objects = render(&[])?;
    let budget = &only(&objects, "PodDisruptionBudget")["spec"];
    ensure!(
        budget["unhealthyPodEvictionPolicy"] == "AlwaysAllow",
        "{budget}"
    );
    Ok(())
}

#[test]
fn values_are_strict() {
    let refused = [
        "replica=2",
        "image.tagg=v1",
        "log.format=xml",
        "replicas=-1",
        "replicas=two",
        "watchNamespaces=a",
        "watchNamespaces={A}",
        "watchNamespaces={a,a}",
        "image.digest=sha256:12",
        "concurrency=0",
        "healthPort=80",
        "crds.keep=maybe",
        "admissionPolicy.enabled=maybe",
        "admissionPolicy.disabled=maybe",
        "monitoring.enabled=true",
        "networkPolicy.metricsFrom=prometheus",
        "aggregatedRoles.enabled=maybe",
        "resources.limit.memory=1Gi",
        "serviceAccount.create=true",
    ];
    for values in refused {
        let error = render(&["--set", values]).expect_err(values);
        let error = format!("{error:#}");
        assert!(
            error.contains("don't meet the specifications"),
            "{values}: {error}"
        );
    }
    for values in [
        "image.digest=sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
        "nodeSelector.role=seed,tolerations[0].operator=Exists",
        "resources.limits.cpu=1",
        "podDisruptionBudget.enabled=false",
    ] {
        render(&["--set", values]).expect(values);
    }
}

/// The default image is not pulled: a name in a public registry could belong to anybody, and the operator reads all Secrets.
#[test]
fn no_image_is_pulled_that_nobody_has_named() -> Result<()> {
    let policy = |objects: Vec<Value>| {
        let pod = &only(&objects, "Deployment")["spec"]["template"]["spec"];
        pod["containers"][0]["imagePullPolicy"].clone()
    };
    let always = ["--set", "image.pullPolicy=Always"];
    assert_eq!(policy(template(&always)?), "Never");
    assert_eq!(policy(render(&always)?), "Always");
    Ok(())
}

#[test]
fn helm_lints_it() -> Result<()> {
    let home = tempfile::tempdir()?;
    let [set, image] = IMAGE;
    let report = helm(
        home.path(),
        None,
        &["lint", "--strict", set, image, &chart()],
    )?;
    ensure!(report.contains("0 chart(s) failed"), "{report}");
    Ok(())
}
