//! A cluster that `init` has encrypted moves to a KMS plugin.

use std::fs::{self, File};
use std::os::fd::AsRawFd;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{HeaderMap, Request, Response};
use serde_json::{Value, json};
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Runtime;

use super::effects::{is_rolled_back, roll_out};
use crate::manifest::{Base, Edit, append};
use crate::manual;
use crate::site::Site;
use crate::workloads::without_failed_calls;

pub fn forgotten_secrets(site: &Site) -> Result<()> {
    let stored = site.get("secret/prod-encryption")?;
    let keys = stored["data"].as_object().context("no keys")?.iter();
    let keys = Vec::from_iter(keys.map(|(name, key)| json!({"name": name, "secret": key})));
    is_rolled_back(site, &only_config_maps(&keys), "kube-apiserver")
}

/// A configuration of the user that has Seedbed's keys, and so is accepted, but uses them only for ConfigMaps.
fn only_config_maps(keys: &[Value]) -> Edit {
    let path = "/etc/kubernetes/kube-apiserver/own.yaml";
    let content = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["configmaps"], "providers": [{"secretbox": {"keys": keys}}, {"identity": {}}]}],
    });
    let file = json!({"path": path, "content": content.to_string()});
    Edit::of(Base::Init)
        .argument("apiServer", "encryption-provider-config", path)
        .modify_spec(move |spec| append(&mut spec["machineConfig"]["files"], file.clone()))
}

pub fn kms_recipe(site: &Site) -> Result<()> {
    site.run("kubectl create secret generic before-kms --from-literal=key=readable")?;
    // The cluster needs them from now on.
    Box::leak(Box::new(start_plugins(site)?));
    let first = manual::KMS_FIRST_ROLLOUT.block()?;
    without_failed_calls(site, || {
        site.run(&manual::KMS_CONFIGURATIONS.block()?)?;
        roll_out(site, &first)?;
        roll_out(site, &first.replace("step-1", "step-2"))?;
        site.run(&manual::KMS_REWRITE.block()?)?;
        roll_out(site, &first.replace("step-1", "step-3"))
    })?;
    site.on(1, "! grep secretbox /etc/kubernetes/kube-apiserver/kms.yaml && grep -aq k8s:enc:kms:v2 /var/lib/etcd/member/snap/db")?;
    site.run("kubectl get secrets,configmaps -A")?;
    let value = site.run("kubectl get secret before-kms -o jsonpath={.data.key} | base64 -d")?;
    ensure!(value == "readable", "{value}");
    Ok(())
}

/// Serves version 2 of the KMS protocol on each server, until the result is dropped.
fn start_plugins(site: &Site) -> Result<Runtime> {
    let runtime = Runtime::new()?;
    for number in 1..=3 {
        let folder = site.server(number).file("/var/lib/kms");
        fs::create_dir_all(&folder)?;
        // The folder's own path may be too long for a socket.
        let (folder, _entered) = (File::open(folder)?, runtime.enter());
        let listener =
            UnixListener::bind(format!("/proc/self/fd/{}/kms.sock", folder.as_raw_fd()))?;
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream));
            }
        });
    }
    Ok(runtime)
}

async fn serve(stream: UnixStream) -> Result<()> {
    let mut connection = h2::server::handshake(stream).await?;
    while let Some(Ok((request, response))) = connection.accept().await {
        tokio::spawn(answer(request, response));
    }
    Ok(())
}

/// Each message is a few short fields of Protocol Buffers, and the first one of a request has the key to wrap or unwrap.
async fn answer(request: Request<RecvStream>, mut response: SendResponse<Bytes>) -> Result<()> {
    let (head, mut body) = request.into_parts();
    let mut received = Vec::new();
    while let Some(bytes) = body.data().await {
        received.extend(bytes?);
    }
    let inverted = || -> Result<Vec<u8>> {
        let length = usize::from(*received.get(6).context("no key")?);
        Ok(received[7..][..length].iter().map(|byte| !byte).collect())
    };
    let fields: Vec<Vec<u8>> = match head.uri.path().rsplit('/').next() {
        Some("Encrypt") => vec![inverted()?, "key-1".into()],
        Some("Decrypt") => vec![inverted()?],
        _ => vec!["v2".into(), "ok".into(), "key-1".into()],
    };
    let mut message = vec![0; 5];
    for (number, field) in (1..).zip(fields) {
        message.extend([number << 3 | 2, field.len().try_into()?]);
        message.extend(field);
    }
    message[4] = (message.len() - 5).try_into()?;
    let head = Response::builder().header("content-type", "application/grpc");
    let mut stream = response.send_response(head.body(())?, false)?;
    stream.send_data(message.into(), false)?;
    Ok(stream.send_trailers(HeaderMap::from_iter([("grpc-status".parse()?, 0.into())]))?)
}

validate![only_config_maps(&[
    json!({"name": "key1", "secret": "A".repeat(43) + "="})
])];
