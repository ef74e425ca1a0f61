//! What `up` and `plan -f` show before a manifest is applied, and what they keep from happening.

use std::time::Duration;

use serde_json::Value;

use crate::golden::check_text;
use crate::user::{Answers, SERVERS, UP, User, VERSION, assert_says, with_cluster, with_user};

fn generation(user: &User) -> Value {
    user.world().seed.get("ControlPlane", "prod").unwrap()["metadata"]["generation"].clone()
}

fn server_of_kubeconfig(user: &User) -> String {
    let kubeconfig =
        kube::config::Kubeconfig::read_from(user.file("STATE").join("kubeconfig")).unwrap();
    let default = kubeconfig.clusters.into_iter().find(|it| it.name == "prod");
    default.unwrap().cluster.unwrap().server.unwrap()
}

#[test]
fn a_script_cannot_move_a_cluster_onto_other_servers() {
    with_cluster(async |user| {
        let before = generation(user);
        for (old, new) in [(1, 5), (2, 6), (3, 7)] {
            user.edit(&format!("name: cp-{old}"), &format!("name: cp-{new}"));
            user.edit(
                &format!("address: 198.18.0.1{old}"),
                &format!("address: 198.18.0.1{new}"),
            );
        }
        for (line, answers) in [
            (UP.to_owned(), Answers::Nobody),
            (format!("{UP} --yes"), Answers::Yes),
        ] {
            let (has_worked, output) = user.tries(&line, answers).await;
            assert!(!has_worked && generation(user) == before, "{output}");
            assert_says(&output, &["keeps none of the servers of prod"]);
        }
        let (_, output) = user.tries(UP, Answers::No).await;
        assert_says(&output, &["question: Apply this"]);
    });
}

#[test]
fn a_colleagues_stale_file_is_shown_and_needs_a_yes() {
    with_cluster(async |user| {
        const THEIRS: &str = "up -f OLD --state OTHER";
        user.copies("FILE", "OLD");
        let before = generation(user);
        user.succeeds("kubeconfig -f OLD --state OTHER").await;
        assert!(user.file("OTHER").join("keys.age").exists() && generation(user) == before);
        assert_eq!(
            user.succeeds(&format!("{THEIRS} --check")).await,
            "The manifest changes nothing in the cluster.\nAll checks have passed. Nothing was changed.\n"
        );

        user.adds_an_argument();
        user.edit(VERSION, "v1.37.2");
        let (has_worked, said) = user.tries(UP, Answers::No).await;
        assert!(has_worked, "nothing is marked, so nobody is asked: {said}");
        user.waits(300).await;

        // A new kubeconfig is no look at what has changed.
        let (_, said) = user
            .tries("kubeconfig -f OLD --state OTHER", Answers::Yes)
            .await;
        assert_says(&said, &["the manifest differs from the cluster"]);
        let before = generation(user);
        let shown = user.succeeds(&format!("{THEIRS} --check")).await;
        check_text("days/review", &shown);
        let (review, _) = shown.split_once("\n\n").unwrap();
        let (has_worked, said) = user.tries(THEIRS, Answers::No).await;
        assert!(!has_worked && generation(user) == before, "{said}");
        assert_says(&said, &[review, "question: Apply this to prod"]);

        let planned: Value = user.succeeds("plan -f OLD -o json").await.parse().unwrap();
        let changes = &planned["review"]["changes"];
        assert!(
            changes[0]["marks"][0] == "Removal" && changes[1]["marks"][0] == "Downgrade",
            "{planned:#}"
        );

        let (has_worked, said) = user.tries(THEIRS, Answers::Nobody).await;
        assert!(!has_worked && generation(user) == before, "{said}");
        assert_says(&said, &[review, "no terminal to ask", "add --yes"]);

        let (has_worked, output) = user
            .tries(&format!("{THEIRS} --yes"), Answers::Nobody)
            .await;
        assert!(has_worked && generation(user) != before, "{output}");
    });
}

#[test]
fn slips_in_the_file_are_questioned_or_refused() {
    with_cluster(async |user| {
        let right = user.edit("name: cp-4", "name: cp-5");
        user.edit("address: 198.18.0.14", "address: 198.18.0.15");
        let (has_worked, said) = user.tries(UP, Answers::No).await;
        assert!(!has_worked, "{said}");
        assert_says(&said, &["remove cp-4 from prod?", "nothing was done"]);
        assert_says(&said, &["  - spec.machines[cp-4]\n    ! a removal\n  + "]);

        user.save(&right);
        let (has_worked, said) = user.tries(UP, Answers::No).await;
        assert!(has_worked && !said.contains("protect NodePool"), "{said}");
        let (_, said) = user
            .tries("deliver prod-workers --yes --binary /bin/true", Answers::No)
            .await;
        assert!(
            said.contains("is set up") && !said.contains("joining"),
            "{said}"
        );
    });
}

#[test]
fn the_virtual_ip_only_goes_on_purpose() {
    with_cluster(async |user| {
        const WAY: &str = "seedbed.dev/accept-endpoint=198.18.0.10:6443";
        user.edit("virtualIP: {}", "nodeLocal: {}");
        let before = generation(user);
        for line in [&format!("{UP} --check"), &format!("{UP} --yes")] {
            assert_says(&user.runs(line).await.unwrap_err(), &[WAY]);
        }
        assert_says(&user.succeeds("plan -f FILE").await, &[WAY]);
        assert_eq!(generation(user), before);

        // The file need not show an annotation that is left from an earlier change.
        user.script(&[&format!("annotate ControlPlane prod {WAY}")])
            .await;
        let said = user.succeeds(&format!("{UP} --check")).await;
        assert_says(&said, &["! No server will answer at 198.18.0.10:6443"]);
        user.script(&["annotate ControlPlane prod seedbed.dev/accept-endpoint=other:6443"])
            .await;

        user.script(&["unset ControlPlane prod spec.endpoint.virtualIP"])
            .await;
        user.waits(120).await;
        assert!(user.world().has_endpoint());
        assert_says(&user.succeeds("status").await, &[WAY]);
        user.script(&[&format!("annotate ControlPlane prod {WAY}")])
            .await;
        user.waits(120).await;
        assert!(!user.world().has_endpoint(), "{}", user.said());
    });
}

#[test]
fn the_kubeconfig_outlives_its_server() {
    with_user(async |user| {
        let init = format!("init {SERVERS} --kubernetes-version {VERSION} --recipient KEY");
        let manifest = user.succeeds(&init).await;
        user.save(&manifest);
        user.succeeds(UP).await;
        assert_says(&user.said(), &["--context prod-cp-2"]);
        assert_eq!(server_of_kubeconfig(user), "https://198.18.0.11:6443");
        user.script(&["machine cp-1 loses power"]).await;
        user.waits(120).await;
        let replaced = manifest
            .replace("cp-1", "cp-4")
            .replace("198.18.0.11", "198.18.0.14");
        user.save(&replaced.replace("host: 198.18.0.14", "host: 198.18.0.11"));
        user.succeeds(UP).await;
        assert_ne!(server_of_kubeconfig(user), "https://198.18.0.11:6443");
        let printed = user.succeeds("kubeconfig").await;
        assert!(!printed.contains("198.18.0.11"));
    });
}

#[test]
fn status_warns_a_month_before_the_kubeconfig_expires() {
    with_cluster(async |user| {
        for (days, warns) in [(330, false), (6, true)] {
            user.world().clock.advance(Duration::from_hours(days * 24));
            user.waits(300).await;
            let reasons = user.finds().await;
            assert_eq!(
                reasons.iter().any(|it| it == "KubeconfigExpiring"),
                warns,
                "{reasons:?}"
            );
        }
        user.follows_advice().await;
        assert_eq!(user.finds().await, [""; 0]);
    });
}
