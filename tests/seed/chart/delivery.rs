//! What the chart refuses and renders of a delivery. The journey `gitops` runs it.

use anyhow::{Result, ensure};

use super::render;

const DELIVERY: &str = "delivery[0].namespace=clusters,delivery[0].sshSecretName=clusters-ssh";

#[test]
fn no_delivery_is_rendered_whose_key_the_operator_could_read_or_that_has_no_work() {
    let again = "delivery[1].namespace=clusters,delivery[1].sshSecretName=other";
    for (values, refusal) in [
        (
            "watchNamespaces={clusters,seedbed-system}".to_owned(),
            "could read the SSH keys",
        ),
        ("replicas=2".to_owned(), "could read the SSH keys"),
        ("watchNamespaces={others}".to_owned(), "does not watch"),
        (format!("{again},watchNamespaces={{clusters}}"), "twice"),
    ] {
        let error = format!(
            "{:#}",
            render(&["--set", DELIVERY, "--set", &values]).unwrap_err()
        );
        assert!(error.contains(refusal), "{error}");
    }
}

#[test]
fn only_the_delivery_has_the_key_and_nothing_of_the_operator_selects_its_pod() -> Result<()> {
    let objects = render(&["--set", DELIVERY, "--set", "watchNamespaces={clusters}"])?;
    let with_key = Vec::from_iter(
        objects
            .iter()
            .filter(|object| object.to_string().contains("clusters-ssh")),
    );
    let [delivery] = with_key[..] else {
        panic!("{with_key:?}")
    };
    assert_eq!(delivery["metadata"]["namespace"], "seedbed-system");
    let pod = &delivery["spec"]["template"];
    assert_eq!(
        pod["metadata"]["labels"]["app.kubernetes.io/name"],
        "seedbed-delivery"
    );
    let image = concat!(
        "registry.example.net/seedbed-delivery:",
        env!("CARGO_PKG_VERSION")
    );
    assert_eq!(pod["spec"]["containers"][0]["image"], image);
    let beside_the_key = objects
        .iter()
        .filter(|it| it["kind"] == "Role" && it["metadata"]["namespace"] == "seedbed-system");
    for role in beside_the_key {
        ensure!(!role["rules"].to_string().contains("secrets"), "{role}");
    }
    Ok(())
}
