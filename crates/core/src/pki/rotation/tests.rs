use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::steps::{Next, StoredKeys};
use super::*;
use crate::crd::{Certificates, Rotation};
use crate::domain::ControlPlane;
use crate::pki::issue::carry_out;
use crate::pki::plan::plan;
use crate::pki::secret_names::CERTIFICATE;
use crate::pki::state::{PkiState, Secrets};
use crate::pki::{Leaf, certificates_in_der, fixture, valid_until};

const DAY: Duration = Duration::from_hours(24);

struct Seed {
    control_plane: ControlPlane,
    secrets: BTreeMap<String, SecretData>,
    spec: Certificates,
    now: Timestamp,
}

impl Seed {
    /// A day after its founding, with a request to rotate all keys.
    fn new() -> Self {
        let mut control_plane = fixture::control_plane(1);
        crate::manifests::api_server_files::encrypt(&mut control_plane);
        let mut seed = Self {
            control_plane,
            secrets: BTreeMap::new(),
            spec: Certificates::default(),
            now: "2026-01-01T00:00:00Z".parse().unwrap(),
        };
        seed.issue(false);
        seed.issue(false);
        seed.request();
        seed
    }

    fn request(&mut self) {
        self.now += DAY;
        let after = Some(self.now.to_string());
        self.spec.rotation = Some(Rotation { after, keys: None });
    }

    fn state(&self) -> PkiState {
        let read = |name: &str| Ok::<_, ()>(self.secrets.get(name).cloned());
        PkiState::read(
            "prod",
            &Secrets::of_control_plane(&self.control_plane, read).unwrap(),
        )
    }

    fn issue(&mut self, founded: bool) {
        let state = self.state();
        let plan = plan(&self.control_plane, &state, founded, self.now).unwrap();
        assert_eq!(plan.problems, []);
        for (secret, steps) in plan.next() {
            let issued = carry_out(
                &steps,
                &state.signers(),
                (&self.control_plane).into(),
                self.now,
            );
            let data = self.secrets.entry(secret.name("prod")).or_default();
            data.extend(issued.unwrap().data(&secret).unwrap_or_default());
        }
    }

    fn keys(&self) -> StoredKeys {
        let own = Secret::default();
        StoredKeys::read(&self.control_plane, &self.state(), |_| Some(&own))
    }

    fn next(&self) -> Option<Next> {
        self.keys().next(&self.spec, "1", self.now)
    }

    /// Edits one Secret, as an operator that dies after every write.
    fn write(&mut self) -> Option<Edit> {
        let Next {
            edit,
            keys,
            refusal,
        } = self.next()?;
        assert_eq!(refusal, None);
        let (key, name) = (keys[0], secret(keys[0]).name("prod"));
        let settings = ((&self.control_plane).into(), self.keys().in_use[&key].made);
        let data = edit.apply((key, &name), &self.secrets[&name], settings, self.now);
        self.secrets.insert(name, data.unwrap());
        self.issue(true);
        Some(edit)
    }

    fn finish(&mut self) -> Vec<Edit> {
        let mut edits: Vec<_> = std::iter::from_fn(|| self.write()).take(100).collect();
        edits.dedup();
        edits
    }

    fn ca(&self) -> String {
        self.state().cluster().unwrap().ca.certificate_pem
    }

    /// Whether rustls accepts the API server with these roots.
    fn is_trusted_by(&self, ca: &str) -> bool {
        let machine = &self.control_plane.machines[0].name;
        let served = self.state().machine(machine, &[Leaf::ApiServer]).unwrap();
        let der = |pem: &str| {
            certificates_in_der(pem)
                .unwrap()
                .into_iter()
                .map(CertificateDer::from)
        };
        let chain: Vec<_> = der(&served[&Leaf::ApiServer].certificate_pem).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(der(ca));
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let now = UnixTime::since_unix_epoch(self.now.as_duration().unsigned_abs());
        let name = "kubernetes".try_into().unwrap();
        let verifier = verifier.build().unwrap();
        verifier
            .verify_server_cert(&chain[0], &chain[1..], &name, &[], now)
            .is_ok()
    }
}

#[test]
fn keys_stay_together_and_a_pod_with_the_first_ca_keeps_connecting() {
    let mut seed = Seed::new();
    let (first, before) = (seed.ca(), seed.secrets.clone());
    let edits = seed.finish();
    assert_eq!(
        edits,
        [
            Edit::Trust,
            Edit::Switch,
            Edit::Retire,
            Edit::Finish("1".to_owned())
        ]
    );
    for key in seed.keys().in_use.into_keys() {
        let name = secret(key).name("prod");
        let text = |data: &SecretData| String::from_utf8(data[CERTIFICATE].0.clone()).unwrap();
        match key {
            Key::Encryption => assert_eq!(seed.secrets[&name]["key1"], before[&name]["key1"]),
            _ => assert!(
                !text(&seed.secrets[&name]).contains(&text(&before[&name])),
                "{name}"
            ),
        }
    }
    assert_eq!(
        seed.state()
            .record(Key::Encryption)
            .unwrap()
            .encrypts_with
            .as_deref(),
        Some("key2")
    );
    for is_bridged in [true, true, false] {
        assert!(seed.is_trusted_by(&seed.ca()));
        assert_eq!(seed.is_trusted_by(&first), is_bridged);
        seed.request();
        seed.finish();
    }
}

#[test]
fn a_copy_from_the_first_phase_reaches_the_last_but_no_later_rotation() {
    let mut seed = Seed::new();
    seed.write();
    let mut copy = seed.secrets["prod-ca"].clone();
    seed.finish();
    advance(Key::ClusterCa, "prod-ca", &mut copy, 4).unwrap();
    assert_eq!(Record::rank(&copy), Some((3, 0)));
    for entry in [CERTIFICATE, PRIVATE_KEY] {
        assert_eq!(copy[entry], seed.secrets["prod-ca"][entry]);
    }
    let restored = seed.keys().next(&seed.spec, "2", seed.now);
    assert_eq!(restored.unwrap().edit, Edit::CleanAgain);
}

#[test]
fn an_extended_ca_keeps_its_key_and_its_leaves() {
    let mut seed = Seed::new();
    seed.spec.extend_cas_after = seed.spec.rotation.take().unwrap().after;
    let (first, before) = (seed.ca(), seed.secrets.clone());
    assert_eq!(seed.finish(), [Edit::Extend, Edit::Finish("1".to_owned())]);
    let end = |ca: &str| valid_until(ca.as_bytes()).unwrap();
    assert_eq!(end(&seed.ca()), end(&first) + DAY);
    assert_eq!(
        seed.secrets["prod-cp-1-certs"]["apiserver.crt"],
        before["prod-cp-1-certs"]["apiserver.crt"]
    );
    assert!(seed.is_trusted_by(&first) && seed.is_trusted_by(&seed.ca()));
}

#[test]
fn a_key_that_was_swapped_by_hand_stays_held_after_a_rotation() {
    let mut seed = Seed::new();
    let old = seed.secrets["prod-ca"].clone();
    seed.finish();
    seed.secrets.get_mut("prod-ca").unwrap().extend(old);
    let plan = plan(&seed.control_plane, &seed.state(), true, seed.now).unwrap();
    assert!(!plan.problems.is_empty());
}

#[test]
fn what_is_not_ours_is_refused_before_any_key_changes() {
    let mut seed = Seed::new();
    let brought = StoredKeys::read(&seed.control_plane, &seed.state(), |_| None);
    let refusal = brought.next(&seed.spec, "1", seed.now).unwrap().refusal;
    assert!(refusal.unwrap().starts_with("Secret prod-ca is your own"));
    seed.secrets
        .get_mut("prod-proxy")
        .unwrap()
        .remove(PRIVATE_KEY);
    let refusal = seed.next().unwrap().refusal;
    assert!(
        refusal
            .unwrap()
            .starts_with("Secret prod-proxy is an external CA")
    );
    seed.now -= DAY;
    assert_eq!(seed.next(), None, "its time has not come");
}
