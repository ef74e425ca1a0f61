//! Planned changes, which no call of the application may notice.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::progress::say;

use super::cluster::Cluster;
use crate::manifest::{Base, Edit};
use crate::workloads::without_failed_calls;

/// Calls the API through its Service, as pods do, until a file is removed. No forwarder protects that way.
const CALL_THE_SERVICE: &str = "touch calling; (while [ -e calling ] && [ $((n += 1)) -le 9000 ]; do \
    curl -ks -m 10 -o /dev/null -w '%{http_code}\\n' https://10.96.0.1/livez/ping; sleep 0.1; done >calls) >/dev/null 2>&1 &";

pub fn new_argument(cluster: &Cluster) -> Result<()> {
    cluster.on(4, CALL_THE_SERVICE)?;
    cluster.change(&event_ttl(rand::random_range(61..=600)))?;
    without_failed_calls(cluster, || cluster.up())?;
    let answers = cluster.on(4, "rm calling; sort calls | uniq -c")?;
    say(&format!("answers of the Service: {answers}"));
    ensure!(
        answers.lines().count() == 1 && !answers.ends_with(" 000"),
        "{answers}"
    );
    let running =
        cluster.run("kubectl -n kube-system get pods -l component=kube-apiserver -o yaml")?;
    ensure!(
        running.matches("--event-ttl=").count() == 3,
        "not all have it"
    );
    Ok(())
}

pub fn new_keys(cluster: &Cluster) -> Result<()> {
    let rotate = "cp $KUBECONFIG stolen && time seedbed rotate -f cluster.yaml --yes";
    without_failed_calls(cluster, || cluster.run(rotate).map(|said| say(&said)))?;
    cluster
        .fails("kubectl --kubeconfig stolen get nodes")
        .map(drop)
}

fn event_ttl(minutes: u32) -> Edit {
    Edit::of(Base::Init).spec(json!({"apiServer": {"extraArgs": [{"name": "event-ttl", "value": format!("{minutes}m")}]}}))
}

validate![event_ttl(61)];
