//! Requests that must be denied, each with a reason in its condition and in an event.

use std::time::Duration;

use anyhow::{Result, ensure};
use rcgen::{DnType, SanType};
use serde_json::json;
use testbed::wait::until;

use super::cluster::{Cluster, id, run};
use super::requests::{Answer, Ask, answer, is_unauthorized, join};

const GROUPS: [&str; 3] = [
    "system:bootstrappers",
    "system:bootstrappers:seedbed:node-pool",
    "system:authenticated",
];

/// A request that must be denied: who sends it, what it asks for, and the reason of the denial.
struct Case {
    who: Who,
    ask: Ask,
    reason: &'static str,
}

enum Who {
    /// The holder of this token.
    Token(String),
    /// The user of this token ID, impersonated in these groups.
    Clothes(String, Vec<&'static str>),
}

#[test]
fn whoever_may_not_join_is_refused_in_words() {
    run("refusals", async |cluster| {
        let machines = json!([{"name": "w-1"}, {"name": "w-2"}, {"name": "w-3"}]);
        cluster
            .pool("listed", json!({"machines": machines}))
            .await?;
        cluster
            .pool("other", json!({"machines": [{"name": "o-1"}]}))
            .await?;
        // The many malformed requests have a pool of their own, because the events about one object are limited.
        cluster
            .pool("forms", json!({"machines": [{"name": "f-1"}]}))
            .await?;
        cluster.pool("open", json!({"maxNodes": 2})).await?;
        let (first, second) = (
            cluster.token_of("w-1").await?,
            cluster.token_of("w-2").await?,
        );
        let (other, open) = (
            cluster.token_of("o-1").await?,
            cluster.token_of("open").await?,
        );

        // Kubernetes accepts any name for a request. This one comes first in every list, and no URL can have it.
        let odd = Ask {
            name: Some("! ?"),
            ..Ask::kubelet("w-1")
        };
        odd.send(&cluster.client_with(&first).await?).await?;

        let mut cases = forms(&cluster.token_of("f-1").await?);
        cases.extend(identities(&first));
        cases.extend(names(&first, &other, &open));
        refused(cluster, cases).await?;

        // The token of w-1 still works for one request, and then for no other.
        let client = cluster.client_with(&first).await?;
        let granted = Ask::kubelet("w-1").send(&client).await?;
        ensure!(answer(cluster, &granted).await? == Answer::Issued);
        refused(
            cluster,
            vec![case(
                Who::Token(first.clone()),
                Ask::kubelet("w-1"),
                "SecondUse",
            )],
        )
        .await?;
        cluster.register("w-1").await?;
        gone(cluster, &first, "w-1").await?;

        // The open pool accepts two Nodes, and no more.
        join(cluster, "n-1", &open).await?;
        join(cluster, "n-2", &open).await?;
        cluster
            .condition("open", "NodesReady", "True", "AsDesired")
            .await?;
        let full = vec![
            case(Who::Token(open.clone()), Ask::kubelet("n-3"), "PoolFull"),
            case(Who::Token(open), Ask::kubelet("n-1"), "NodeExists"),
        ];
        refused(cluster, full).await?;
        // A machine that is removed from its pool while its request is pending.
        let client = cluster.client_with(&second).await?;
        cluster.operator().freeze()?;
        let late = Ask::kubelet("w-2").send(&client).await?;
        let shorter = json!({"spec": {"machines": [{"name": "w-1"}, {"name": "w-3"}]}});
        cluster
            .space
            .patch::<seedbed::crd::NodePool>("listed", &shorter)
            .await?;
        // It may see the request before its watch reports the new spec.
        cluster.operator().thaw()?;
        let Answer::Denied { reason, .. } = answer(cluster, &late).await? else {
            anyhow::bail!("a machine that was taken out has joined");
        };
        ensure!(
            ["NotWanted", "UnknownToken"].contains(&reason.as_str()),
            "{reason}"
        );
        Ok(())
    });
}

fn case(who: Who, ask: Ask, reason: &'static str) -> Case {
    Case { who, ask, reason }
}

/// Sends all requests, and checks each denial and its event in the seed.
async fn refused(cluster: &Cluster<'_>, cases: Vec<Case>) -> Result<()> {
    let mut sent = Vec::new();
    for case in cases {
        let client = match &case.who {
            Who::Token(token) => cluster.client_with(token).await?,
            Who::Clothes(id, groups) => {
                let user = format!("system:bootstrap:{id}");
                cluster.client_as(&user, groups).await?
            }
        };
        sent.push((case.ask.send(&client).await?, case.reason));
    }
    told(cluster, &sent).await
}

/// Checks that each request is denied for its reason, and has an event in the seed.
pub async fn told(cluster: &Cluster<'_>, sent: &[(String, &str)]) -> Result<()> {
    for (name, wanted) in sent {
        let Answer::Denied { reason, message } = answer(cluster, name).await? else {
            anyhow::bail!("{name} was granted and should be refused for {wanted}");
        };
        ensure!(
            reason == *wanted,
            "{name}: {reason} ({message}) instead of {wanted}"
        );
        ensure!(message.len() > 20, "{name}: {message}");
    }
    let events = until("events of all refusals", async || {
        let events = cluster.events().await?;
        let told = |name: &String, reason: &str| {
            let words = format!("CertificateSigningRequest {name}: {reason}: ");
            events
                .iter()
                .any(|(kind, note)| kind == "JoinRefused" && note.starts_with(&words))
        };
        for (name, reason) in sent {
            ensure!(told(name, reason), "none of {name}: {reason}");
        }
        Ok(events.len())
    })
    .await?;
    println!(
        "{} requests refused, each with a reason and an event ({events} events)",
        sent.len()
    );
    Ok(())
}

/// Right token, wrong request.
fn forms(token: &str) -> Vec<Case> {
    let good = Ask::kubelet("w-1");
    let with = |reason, change: &dyn Fn(&mut Ask)| {
        let mut ask = good.clone();
        change(&mut ask);
        case(Who::Token(token.to_owned()), ask, reason)
    };
    let dns = |name: &str| SanType::DnsName(name.try_into().unwrap());
    let (o, cn) = (DnType::OrganizationName, DnType::CommonName);
    let subject = |organization: &str, name: &str| {
        vec![
            (o.clone(), organization.to_owned()),
            (cn.clone(), name.to_owned()),
        ]
    };
    let mut cases = vec![
        with("WrongSigner", &|a| {
            a.signer = "kubernetes.io/kube-apiserver-client".to_owned()
        }),
        with("WrongSigner", &|a| {
            a.signer = "example.net/other".to_owned()
        }),
        with("WrongSigner", &|a| {
            a.signer = "kubernetes.io/kubelet-serving".to_owned();
            a.usages = vec!["digital signature", "server auth"];
        }),
        with("AlternativeNames", &|a| a.names = vec![dns("w-1")]),
        with("AlternativeNames", &|a| {
            a.names = vec![dns("kubernetes.default.svc")]
        }),
        with("AlternativeNames", &|a| {
            a.names = vec![SanType::IpAddress([10, 0, 0, 1].into())]
        }),
        with("AlternativeNames", &|a| {
            a.names = vec![SanType::URI("spiffe://cluster/admin".try_into().unwrap())];
        }),
        with("AlternativeNames", &|a| {
            a.names = vec![SanType::Rfc822Name("a@example.net".try_into().unwrap())];
        }),
    ];
    for usages in [
        vec!["client auth"],
        vec!["digital signature"],
        vec!["digital signature", "server auth"],
        vec!["digital signature", "client auth", "server auth"],
        vec!["digital signature", "client auth", "cert sign"],
        vec!["digital signature", "client auth", "code signing"],
    ] {
        cases.push(with("WrongUsages", &|a| a.usages = usages.clone()));
    }
    for (organization, name) in [
        ("system:masters", "system:node:w-1"),
        ("system:nodes", "kubernetes-admin"),
        ("system:nodes", "w-1"),
        ("system:nodes", "system:node:"),
        ("system:nodes", "system:node:W-1"),
        ("system:nodes", "system:node:w-1/../w-2"),
        ("kubeadm:cluster-admins", "kubernetes-admin"),
    ] {
        cases.push(with("WrongSubject", &|a| {
            a.subject = subject(organization, name)
        }));
    }
    cases.push(with("WrongSubject", &|a| a.subject.remove(0).1.clear()));
    cases.push(with("WrongSubject", &|a| {
        a.subject
            .push((DnType::OrganizationalUnitName, "admins".to_owned()));
    }));
    cases
}

/// Valid requests from users whose groups are not those of a machine's token.
fn identities(token: &str) -> Vec<Case> {
    let clothes = |groups: &[&'static str]| Who::Clothes(id(token).to_owned(), groups.to_vec());
    let plus = |group: &'static str| [&GROUPS[..], &[group]].concat();
    // Kubernetes' own approver grants well-formed requests to groups that have the permission, such as these. It ignores what
    // does not look like a kubelet's request, so that only Seedbed answers.
    let mut odd = Ask::kubelet("w-1");
    odd.usages = vec!["client auth"];
    let good = || Ask::kubelet("w-1");
    vec![
        case(clothes(&plus("system:masters")), odd.clone(), "WrongGroups"),
        case(
            clothes(&plus("system:bootstrappers:kubeadm:default-node-token")),
            odd,
            "WrongGroups",
        ),
        case(clothes(&plus("system:nodes")), good(), "WrongGroups"),
        case(
            Who::Clothes("zzzzzz".to_owned(), GROUPS.to_vec()),
            good(),
            "UnknownToken",
        ),
    ]
}

/// Well-formed requests for a name that the token does not allow.
fn names(listed: &str, other: &str, open: &str) -> Vec<Case> {
    let token = |token: &str| Who::Token(token.to_owned());
    vec![
        case(token(listed), Ask::kubelet("w-2"), "OtherMachine"),
        case(token(listed), Ask::kubelet("cp-1"), "OtherMachine"),
        case(token(listed), Ask::kubelet("unheard-of"), "OtherMachine"),
        case(token(other), Ask::kubelet("w-1"), "OtherMachine"),
        case(token(open), Ask::kubelet("cp-1"), "NameTaken"),
        case(token(open), Ask::kubelet("w-2"), "NameTaken"),
        case(token(open), Ask::kubelet("o-1"), "NameTaken"),
    ]
}

/// Waits until a used token is gone from the cluster and from user data, and does not work any more.
async fn gone(cluster: &Cluster<'_>, token: &str, machine: &str) -> Result<()> {
    until("the token to go", async || {
        let live = cluster.tokens().await?.contains_key(id(token));
        ensure!(!live, "it is there");
        Ok(())
    })
    .await?;
    ensure!(
        cluster.published_token(machine).await?.is_none(),
        "user data keeps a token"
    );
    // The API server caches authenticated tokens for a few seconds.
    until("a used token to be refused", async || {
        // Each accepted request makes work for the operator.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let refused = is_unauthorized(cluster, token).await?;
        ensure!(refused, "it still works");
        Ok(())
    })
    .await
}
