//! CAs and service-account keys of the user.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use base64::Engine as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use seedbed::crd::ControlPlane;
use serde_json::json;
use sha2::{Digest, Sha256};
use testbed::wait::until;

use crate::operator::Operator;
use crate::operator_objects::{control_plane, secret_names};
use crate::seed_stage::{SeedStage, Space, lacking};
use crate::user_data;

#[test]
fn cas_that_the_user_brought_are_used_and_never_touched() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "user-cas").await?;
        let tls = Some("kubernetes.io/tls");
        let brought = [
            secret("prod-ca", tls, &bundle()),
            secret("prod-etcd", None, &ca("my-etcd-ca")),
            secret("prod-proxy", None, &ca("my-proxy-ca")),
            secret("prod-sa", None, &service_account()),
        ];
        let mut before = Vec::new();
        for secret in &brought {
            before.push(space.create(secret).await?);
        }
        let operator = Operator::start(&space, "one", &[]).await?;
        space.control_plane(control_plane("prod")).await?;
        space.published("prod").await?;
        let secrets = space.secrets().await?;
        let names: Vec<&String> = secrets.keys().collect();
        assert_eq!(names, secret_names("prod").iter().collect::<Vec<_>>());
        for secret in before {
            let name = secret.name_any();
            ensure!(secrets[&name] == secret, "{name} was changed");
        }
        adoption_is_announced(&space, &secrets).await?;
        // Machines get these CAs and keys.
        let config = secrets["prod-m-1"]
            .data
            .as_ref()
            .map(|data| user_data::parse(&data["value"].0));
        let config = config.ok_or_else(|| crate::seed_stage::lacking("value"))?;
        for (path, secret) in [
            ("/etc/kubernetes/pki/ca.crt", "prod-ca"),
            ("/etc/kubernetes/pki/etcd/ca.crt", "prod-etcd"),
            ("/etc/kubernetes/pki/front-proxy-ca.crt", "prod-proxy"),
            ("/etc/kubernetes/pki/sa.pub", "prod-sa"),
        ] {
            let file = config.write_files.iter().find(|file| file.path == path);
            let stored = secrets[secret]
                .data
                .as_ref()
                .map(|data| data["tls.crt"].0.clone());
            ensure!(
                file.map(user_data::Entry::bytes) == stored,
                "{path} is not that of {secret}"
            );
        }
        operator.stop().await
    });
}

#[test]
fn a_broken_ca_is_named_and_nothing_is_published_until_it_is_whole() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "broken-ca").await?;
        let good = ca("my-ca");
        let other = ca("my-ca");
        let halves = [good[0].clone(), other[1].clone()];
        space.create(&secret("prod-ca", None, &halves)).await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        space.control_plane(control_plane("prod")).await?;
        let message = space
            .condition("prod", "Stalled", "True", "MissingInput")
            .await?;
        for word in ["prod-ca", "tls.crt", "tls.key"] {
            ensure!(message.contains(word), "no {word} in: {message}");
        }
        space
            .condition("prod", "MachineConfigsPublished", "False", "MissingInput")
            .await?;
        let note = space.event("ControlPlane", "prod", "MissingInput").await?;
        ensure!(note.contains("prod-ca"), "{note}");
        let made: Vec<String> = space.secrets().await?.into_keys().collect();
        ensure!(!made.iter().any(|name| name.contains("-m-")), "{made:?}");

        let key = json!({"data": {"tls.key": ByteString(good[1].1.clone().into_bytes())}});
        let repaired: Secret = space.patch("prod-ca", &key).await?;
        space.published("prod").await?;
        space
            .condition("prod", "Stalled", "False", "NotStalled")
            .await?;
        let now = space.api::<Secret>().get("prod-ca").await?;
        ensure!(now == repaired, "the user's CA was changed");
        operator.stop().await
    });
}

#[test]
fn a_ca_that_cannot_sign_stalls_with_the_reason() {
    SeedStage::run("operator", async |stage| {
        let [mut expired, mut leaf, mut root] = ["my-ca", "my-ca", "my-root"].map(params);
        expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
        leaf.is_ca = IsCa::NoCa;
        root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        for (name, pair, words) in [
            (
                "expired-ca",
                self_signed(&expired),
                "expired at 2020-01-01T00:00:00Z; store one that is valid",
            ),
            ("leaf-as-ca", self_signed(&leaf), "is not a CA's"),
            (
                "long-path",
                bundle_below(root),
                "certificate 2 has a path length constraint",
            ),
        ] {
            let space = Space::new(stage, name).await?;
            space.create(&secret("prod-ca", None, &pair)).await?;
            let operator = Operator::start(&space, "one", &[]).await?;
            space.control_plane(control_plane("prod")).await?;
            let message = space
                .condition("prod", "Stalled", "True", "MissingInput")
                .await?;
            for part in ["Secret prod-ca, key tls.crt", words] {
                ensure!(message.contains(part), "no {part} in: {message}");
            }
            let made: Vec<String> = space.secrets().await?.into_keys().collect();
            ensure!(!made.iter().any(|name| name.contains("-m-")), "{made:?}");
            operator.stop().await?;
        }
        Ok(())
    });
}

#[test]
fn a_file_that_is_not_there_yet_is_waited_for() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "contents").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        let mut object = control_plane("prod");
        object["spec"]["machineConfig"] = json!({"files": [{
            "path": "/etc/motd",
            "contentFrom": {"secretKeyRef": {"name": "texts", "key": "motd"}},
        }]});
        space.control_plane(object).await?;
        let message = space
            .condition("prod", "Stalled", "True", "MissingInput")
            .await?;
        ensure!(
            message.contains("texts") && message.contains("motd"),
            "{message}"
        );
        let text = ("motd", "be welcome\n".to_owned());
        space.create(&secret("texts", None, &[text])).await?;
        space.published("prod").await?;
        let file = until("the file", async || {
            let secret = space.api::<Secret>().get("prod-m-1").await?;
            let config = secret.data.map(|data| user_data::parse(&data["value"].0));
            let files = config.map(|config| config.write_files).unwrap_or_default();
            let found = files.into_iter().find(|file| file.path == "/etc/motd");
            found.ok_or_else(|| lacking("/etc/motd"))
        })
        .await?;
        assert_eq!(file.bytes(), b"be welcome\n");
        operator.stop().await
    });
}

/// Checks that the status lists the adopted Secrets with the fingerprints that openssl prints, and that one event announces
/// them.
async fn adoption_is_announced(
    space: &Space<'_>,
    secrets: &BTreeMap<String, Secret>,
) -> Result<()> {
    let names = ["prod-ca", "prod-etcd", "prod-proxy", "prod-sa"];
    let object = space.api::<ControlPlane>().get("prod").await?;
    let certificates = object.status.unwrap_or_default().certificates;
    let adopted = certificates.unwrap_or_default().adopted;
    let told: Vec<&str> = adopted.iter().map(|one| &*one.secret_name).collect();
    assert_eq!(told, names);
    for one in &adopted {
        let data = secrets[&one.secret_name].data.as_ref();
        let pem = &data.ok_or_else(|| lacking("data"))?["tls.crt"].0;
        let text = std::str::from_utf8(pem)?;
        let lines = text
            .lines()
            .skip(1)
            .take_while(|line| !line.starts_with("-----"));
        let der = base64::prelude::BASE64_STANDARD.decode(lines.collect::<String>())?;
        let hash = Sha256::digest(der);
        let hash: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            one.fingerprint,
            Some(format!("sha256:{hash}")),
            "{}",
            one.secret_name
        );
    }
    let note = space.event("ControlPlane", "prod", "KeysAdopted").await?;
    for one in &adopted {
        let fingerprint = one.fingerprint.as_deref().unwrap_or_default();
        let text = format!("{} ({fingerprint})", one.secret_name);
        ensure!(note.contains(&text), "{text} is not in: {note}");
    }
    let events = space.events().await?;
    let told = events
        .iter()
        .filter(|event| event.reason.as_deref() == Some("KeysAdopted"));
    let series: Vec<bool> = told.map(|event| event.series.is_some()).collect();
    assert_eq!(series, [false], "it is announced once");
    Ok(())
}

type Pair = [(&'static str, String); 2];

pub(super) fn secret(name: &str, kind: Option<&str>, data: &[(&'static str, String)]) -> Secret {
    let data = data
        .iter()
        .map(|(key, text)| ((*key).to_owned(), ByteString(text.clone().into_bytes())));
    let mut secret = Secret {
        data: Some(data.collect::<BTreeMap<_, _>>()),
        type_: kind.map(str::to_owned),
        ..Secret::default()
    };
    secret.metadata.name = Some(name.to_owned());
    secret
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).expect("parameters");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::DigitalSignature,
    ];
    params
}

/// A self-signed CA with a PKCS#8 key.
pub(super) fn ca(name: &str) -> Pair {
    self_signed(&params(name))
}

fn self_signed(params: &CertificateParams) -> Pair {
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate");
    let key = key.serialize_pem();
    assert!(key.starts_with("-----BEGIN PRIVATE KEY-----"), "PKCS#8");
    [("tls.crt", certificate.pem()), ("tls.key", key)]
}

/// An intermediate CA, followed by the root that signed it.
pub(super) fn bundle() -> Pair {
    bundle_below(params("my-root"))
}

fn bundle_below(root_params: CertificateParams) -> Pair {
    let root_key = KeyPair::generate().expect("a key");
    let root = root_params.self_signed(&root_key).expect("a certificate");
    let issuer = Issuer::new(root_params, root_key);
    let key = KeyPair::generate().expect("a key");
    let own = params("my-ca")
        .signed_by(&key, &issuer)
        .expect("a certificate");
    [
        ("tls.crt", format!("{}{}", own.pem(), root.pem())),
        ("tls.key", key.serialize_pem()),
    ]
}

fn service_account() -> Pair {
    let key = KeyPair::generate().expect("a key");
    [
        ("tls.crt", key.public_key_pem()),
        ("tls.key", key.serialize_pem()),
    ]
}
