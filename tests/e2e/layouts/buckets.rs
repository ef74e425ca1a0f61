//! Backups as companies have them: through a proxy into a bucket with Object Lock, and to a Service. The cluster has the etcd
//! of Kubernetes 1.34.0, whose image lacks `etcdutl`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::build::{self, Component};
use testbed::rootfs::{self, Software};
use testbed::s3::{self, S3};
use testbed::servers::Servers;
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::{Base, Edit};
use crate::site::{Site, UP_AGREED};
use crate::stage::MACHINES_LIMIT;

pub fn locked_bucket_and_service(site: &Site) -> Result<()> {
    let Servers { jump, servers, .. } = &site.servers;
    let start = |at: &str| S3::start(site.state, Some(jump.namespace()), at.parse()?);
    let (outside, inside) = (start("198.18.0.3:9000")?, start("10.0.0.3:9001")?);
    Servers::install_packages(jump, "tinyproxy")?;
    jump.shell_output(
        r"printf 'Allow 10.0.0.0/24\nBasicAuth me made-up-pw\n' >>/etc/tinyproxy/tinyproxy.conf && systemctl restart tinyproxy",
    )?;
    servers[0].shell_output("ip route add unreachable 198.18.0.3")?;
    give_older_etcd(site)?;
    site.run("seedbed init ubuntu@10.0.0.11 --proxy me:made-up-pw@10.0.0.3:8888 >first.yaml && fit-to-testbed first.yaml")?;

    let mut locked = outside.spec();
    (locked["bucket"], locked["checksum"]) = ("locked".into(), true.into());
    let s3 = make_locked_bucket(site, &outside)?;
    backs_up(site, &outside, &locked)?;
    let readable = site.run(
        "cat cluster.yaml prod.seedbed/values.yaml && kubectl get deployments,controlplanes.seedbed.dev -A -o yaml",
    )?;
    ensure!(
        !readable.contains("made-up-pw"),
        "the proxy's password is readable"
    );
    let newest = site.run("kubectl create configmap saved >/dev/null && seedbed backup now 2>/dev/null | cut -d' ' -f2")?;
    let file = format!("{s3}/clusters/prod/{newest}/capsule.age");
    let said = site.fails(&format!(
        r"{file}?versionId=$({file} --head | sed -n 's/^x-amz-version-id: //p' | tr -d '\r') -X DELETE"
    ))?;
    ensure!(said.contains("protected by object lock"), "{said}");
    site.run("kubectl delete configmap saved && seedbed restore -f cluster.yaml --backup latest --yes && kubectl get configmap saved")?;

    let port = json!([{"name": "https", "port": 9001}]);
    let service = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s3"}, "spec": {"ports": port}},
        {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": port,
            "metadata": {"name": "s3", "labels": {"kubernetes.io/service-name": "s3"}}, "endpoints": [{"addresses": ["10.0.0.3"]}]}]});
    site.run(&format!("kubectl apply -f - <<<'{service}'"))?;
    let mut by_name = inside.spec();
    by_name["endpoint"] = format!("https://{}:9001", s3::SERVICE).into();
    backs_up(site, &inside, &by_name)?;
    ensure!(inside.folder.join("clusters/prod").exists());
    Ok(())
}

/// The images of etcd for Kubernetes 1.34.0 and 1.34.2.
fn give_older_etcd(site: &Site) -> Result<()> {
    let mut software = Software::built()?;
    software.images.etcd = build::program(Component::Etcd36, "etcd")?;
    for (tag, etcdutl) in [
        ("3.6.4-0", "/bin/false".into()),
        ("3.6.5-0", build::program(Component::Etcd36, "etcdutl")?),
    ] {
        (software.tags.etcd, software.images.etcdutl) = (tag.to_owned(), etcdutl);
        let archive = site.servers.servers[0].file(&format!("/srv/{tag}.tar"));
        rootfs::write_images(&software, &archive)?;
    }
    Ok(())
}

/// Returns a command that calls it.
fn make_locked_bucket(site: &Site, server: &S3) -> Result<String> {
    let S3 {
        key_id,
        key,
        endpoint,
        ..
    } = server;
    let s3 = format!(
        "curl -sk --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u {key_id}:{key} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' {endpoint}/locked"
    );
    let rule = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode>\
                <Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    site.run(&format!(
        "{s3} -X PUT -H 'x-amz-bucket-object-lock-enabled: true' && rule='{rule}' && {s3}?object-lock= -X PUT -d \"$rule\" \
         -H \"Content-MD5: $(printf %s \"$rule\" | openssl md5 -binary | base64)\""
    ))?;
    Ok(s3)
}

/// Has `up` give the cluster this bucket, and waits for a backup in it.
fn backs_up(site: &Site, server: &S3, bucket: &Value) -> Result<()> {
    site.run("cp first.yaml cluster.yaml")?;
    site.change(&bucket_and_older_etcd(bucket).with_object(server.secret()))?;
    site.run(UP_AGREED)?;
    block_until("a backup", MACHINES_LIMIT, || {
        site.run("seedbed backup now").map(drop)
    })
}

fn bucket_and_older_etcd(bucket: &Value) -> Edit {
    Edit::of(Base::Init)
        .after(edits::version("v1.34.0"))
        .and(edits::bucket(bucket))
        .spec(json!({"etcd": {"imageTag": "3.6.4-0"}}))
}

validate![bucket_and_older_etcd(&edits::example_bucket())];
