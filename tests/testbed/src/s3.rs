//! A real S3 server, versitygw, which keeps each object as a file.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use super::process::{Process, Spawn};
use super::wait::block_until;
use super::{Component, StateDir, build, netns};

/// The bucket that every server has.
pub const BUCKET: &str = "backups";
/// The Secret that [`S3::spec`] names.
pub const SECRET: &str = "backup-credentials";
/// A name that its certificate has beside its address.
pub const SERVICE: &str = "s3.default.svc";

/// A running server with TLS. Dropping it kills it.
pub struct S3 {
    pub process: Process,
    pub endpoint: String,
    pub ca_pem: String,
    pub key_id: String,
    pub key: String,
    /// The objects of [`BUCKET`].
    pub folder: PathBuf,
}

impl S3 {
    /// Starts one, and waits until it answers. Its first build needs the network: call [`build::ensure`] with
    /// [`Component::S3`] before entering a namespace.
    pub fn start(state: &StateDir, netns: Option<&str>, address: SocketAddr) -> Result<Self> {
        let name = format!(
            "s3-{}",
            address.to_string().replace(['.', ':', '[', ']'], "-")
        );
        let (home, endpoint) = (state.join(&name), format!("https://{address}"));
        let folder = home.join("buckets").join(BUCKET);
        std::fs::create_dir_all(&folder)?;
        std::fs::create_dir_all(home.join("versions"))?;
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(DnType::CommonName, &name);
        let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate()?)?;
        let own = KeyPair::generate()?;
        let names = [address.ip().to_string(), SERVICE.to_owned()];
        let certificate = CertificateParams::new(names)?.signed_by(&own, &ca)?;
        std::fs::write(home.join("tls.crt"), certificate.pem())?;
        std::fs::write(home.join("tls.key"), own.serialize_pem())?;
        let [key_id, key] = [(); 2].map(|()| format!("{:032x}", rand::random::<u128>()));
        let mut server = Command::new(build::program(Component::S3, "versitygw")?);
        server
            .envs([("ROOT_ACCESS_KEY", &key_id), ("ROOT_SECRET_KEY", &key)])
            .args(["--port", &address.to_string()])
            .args(["--cert".into(), home.join("tls.crt")])
            .args(["--key".into(), home.join("tls.key")])
            .args(["posix", "--versioning-dir"])
            .arg(home.join("versions"))
            .arg(home.join("buckets"));
        let how = Spawn {
            netns: netns.map(str::to_owned),
            ..Spawn::default()
        };
        let process = Process::spawn(state, &name, &server, &how)?;
        block_until("the S3 server", Duration::from_secs(60), || {
            process.check()?;
            let mut connect = netns::command(netns, "bash");
            connect.args([
                "-c",
                &format!(": </dev/tcp/{}/{}", address.ip(), address.port()),
            ]);
            ensure!(connect.output()?.status.success(), "{}", process.log_tail());
            Ok(())
        })?;
        let ca_pem = ca.pem();
        Ok(Self {
            process,
            endpoint,
            ca_pem,
            key_id,
            key,
            folder,
        })
    }

    /// `spec.backup.s3`.
    pub fn spec(&self) -> Value {
        json!({"endpoint": self.endpoint, "bucket": BUCKET, "caBundle": self.ca_pem, "credentialsSecretName": SECRET})
    }

    /// The Secret with its key.
    pub fn secret(&self) -> Value {
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET},
            "stringData": {"AWS_ACCESS_KEY_ID": self.key_id, "AWS_SECRET_ACCESS_KEY": self.key}})
    }
}
