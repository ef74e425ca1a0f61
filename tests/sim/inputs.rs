//! What a user gives to `init` and `up` is used, named or refused.

use crate::user::{SERVERS, UP, User, with_user};

const CHART: &str = "\
apiVersion: v1
kind: ServiceAccount
metadata: {name: manager, namespace: mesh}
---
apiVersion: batch/v1
kind: Job
metadata: {name: uninstall, namespace: mesh, annotations: {helm.sh/hook: pre-delete}}
";

/// Whether `up --check` passes after an edit, which is then undone, and what it says.
async fn checked(user: &mut User, from: &str, to: &str) -> (bool, String) {
    let (before, known) = (user.edit(from, to), user.said().len());
    let passes = user.runs(&format!("{UP} --check")).await.is_ok();
    user.save(&before);
    (passes, user.said().split_off(known))
}

/// The manifest of `init`, with the Flannel that it printed in 0.2.
async fn init_with_a_config_map(user: &mut User) {
    user.init().await;
    user.sets(
        "addons:
  - {name: network, contentFrom: {configMapKeyRef: {name: prod-network, key: flannel.yaml}}}
  - {name: policies, builtin: {name: network-policies, version: v1.2.0}}
  - {name: metrics, builtin: {name: metrics-server, version: v0.9.2}}
  network: {podCIDRs: [10.244.0.0/16]}
  encryption: {enabled: true}
  kubelet:
    config:
      serverTLSBootstrap: true",
    );
    let earlier = include_str!("../formats/4/cluster.yaml");
    let config_map = &earlier[earlier.find("---\n# The network plugin.").unwrap()..];
    user.edit("---\n", &format!("{config_map}---\n"));
}

/// An entry at the start of `spec.addons`.
fn addon(content: &str) -> String {
    format!("  addons:\n  - {{name: more, content: {content:?}}}\n")
}

#[test]
fn up_refuses_what_cannot_work() {
    with_user(async |user| {
        init_with_a_config_map(user).await;
        let dns = addon(
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: coredns, namespace: kube-system}}",
        );
        let typo = format!("recipients:\n    - age1{}\n", "q".repeat(58));
        for (from, to, expected) in [
            (
                "  addons:",
                "  kubelet: {}\n  addons:",
                "\"kubelet\" stands twice",
            ),
            (
                "podCIDRs: [10.244.",
                "podCIDRs: [10.42.",
                "Flannel's network is 10.244.0.0/16",
            ),
            (
                "key: flannel.yaml",
                "key: flannel.yml",
                "needs key \"flannel.yml\"",
            ),
            ("v0.9.2", "latest", "version must be a release"),
            ("v0.9.2", "v0.3.0", "needs metrics-server v0.9.0 or later"),
            (
                "network-policies",
                "metrics-server",
                "as another addon does",
            ),
            (
                "name: metrics,",
                "name: metrics, content: '',",
                "only one of them",
            ),
            ("  addons:\n", &dns, "coredns is made by Seedbed"),
            (
                "recipients:\n",
                &typo,
                "spec.backup.recipients[0] is no public key",
            ),
        ] {
            let (passes, said) = checked(user, from, to).await;
            assert!(!passes && said.contains(expected), "{to}: {said}");
        }
        assert_eq!(user.servers.deliveries(), [0; 4]);
    });
}

/// A cluster keeps its first CA for life.
#[test]
fn up_founds_nothing_while_a_ca_is_out_of_its_reach() {
    with_user(async |user| {
        user.init().await;
        let before = |document: &str| format!("---\n{document}\n---\n");
        for (to, source) in [
            (
                "{apiVersion: v1, kind: Secret, metadata: {name: prod-ca}, sops: {}}",
                "Secret prod-ca",
            ),
            (
                "{apiVersion: external-secrets.io/v1, kind: ExternalSecret, metadata: {name: a}, spec: {target: {name: prod-etcd}}}",
                "ExternalSecret a",
            ),
            (
                "{apiVersion: bitnami.com/v1alpha1, kind: SealedSecret, metadata: {name: prod-sa}}",
                "SealedSecret prod-sa",
            ),
            (
                "{apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: a}, spec: {secretName: prod-proxy}}",
                "Certificate a",
            ),
        ] {
            let (passes, said) = checked(user, "---\n", &before(to)).await;
            assert!(
                !passes && said.contains(&format!("{source} cannot be read here")),
                "{said}"
            );
        }
        let provided = "  certificates: {provided: [ClusterCA]}\n  backup:";
        let (passes, said) = checked(user, "  backup:", provided).await;
        assert!(
            !passes && said.contains("there is no Secret prod-ca"),
            "{said}"
        );
    });
}

#[test]
fn up_names_what_it_skips() {
    with_user(async |user| {
        init_with_a_config_map(user).await;
        let (passes, said) = checked(
            user,
            "  addons:",
            "  encryption: {enabled: true}\n  addons:",
        )
        .await;
        assert!(passes && !said.contains("warning"), "{said}");
        let start = "# The network plugin.\n";
        let before = |document: &str| format!("{document}\n---\n");
        for (from, to, expected) in [
            (
                start,
                before("{apiVersion: a.example/v1, kind: Class, metadata: {name: a}}"),
                "Class a is skipped; put it into spec.addons",
            ),
            (
                start,
                before("{apiVersion: v1, kind: Secret, metadata: {name: a}, sops: {}}"),
                "Secret a is skipped; SOPS",
            ),
            (
                start,
                before("{apiVersion: v1, kind: Secret, metadata: {name: a}, stringdata: {}}"),
                "\"stringdata\" is skipped",
            ),
            (
                start,
                before("{apiVersion: v1, kind: ConfigMap, metadata: {name: prod-network}}"),
                "prod-network stands twice",
            ),
            (
                "prod-network\n  namespace: clusters",
                "prod-network\n  namespace: a".to_owned(),
                "which the files lack",
            ),
            (
                "  annotations:",
                "  lables: {}\n  annotations:".to_owned(),
                "\"metadata.lables\" is skipped",
            ),
            (
                "serverTLSBootstrap: true",
                "serverTLSBootstrap: false".to_owned(),
                "metrics-server refuses kubelets",
            ),
            (
                "    config:\n",
                "    config:\n      maxpods: 9\n".to_owned(),
                "write maxPods instead",
            ),
            (
                "  addons:\n",
                addon(CHART),
                "Job mesh/uninstall is left out",
            ),
            ("  addons:\n", addon(CHART), "none creates namespace mesh"),
            (
                "  backup:",
                "  backup:\n    volume: {}".to_owned(),
                "backups are going to fail",
            ),
        ] {
            let (passes, said) = checked(user, from, &to).await;
            assert!(passes && said.contains(expected), "{to}: {said}");
        }
    });
}

#[test]
fn init_completes_a_chart_and_repeats_no_wrong_recipient() {
    with_user(async |user| {
        user.save(CHART);
        let manifest = user
            .succeeds(&format!("init {SERVERS} --cni FILE --recipient KEY"))
            .await;
        assert!(manifest.contains("kind: Namespace"), "{manifest}");
        assert!(user.said().contains("Job mesh/uninstall is left out"));
        let wrong = user
            .runs(&format!("init {SERVERS} --recipient AGE-SECRET-KEY-1X"))
            .await;
        let error = wrong.unwrap_err();
        assert!(
            error.contains("age-keygen") && !error.contains("SECRET"),
            "{error}"
        );
    });
}
