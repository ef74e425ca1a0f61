//! Where the password of a proxy goes.

use std::fs;

use serde_json::Value;

use crate::own_seed::of_operator;
use crate::store::Id;
use crate::user::{Answers, SERVERS, UP, User, assert_says, with_user};

const PASSWORD: &str = "made-up-pw";

fn stored(user: &User, id: &Id) -> Value {
    user.world().workload().store.get(id).unwrap().json()
}

#[test]
fn the_password_of_a_proxy_is_only_in_secrets() {
    with_user(async |user| {
        let url = |password: &str| format!("http://me:{password}@proxy.example.net:3128");
        let init = format!(
            "init {SERVERS} --recipient KEY --state STATE --proxy {}",
            url(PASSWORD)
        );
        let manifest = user.succeeds(&init).await;
        user.save(&manifest);
        // Nothing of a new cluster is marked, so a script needs no --yes.
        let (has_worked, output) = user
            .tries(&format!("{UP} --recipient KEY"), Answers::Nobody)
            .await;
        assert!(has_worked, "{output}");

        let state = user.file("STATE");
        let read = |name: &str| fs::read_to_string(state.join(name)).unwrap();
        let deployment = stored(user, &of_operator("Deployment"));
        let object = user
            .world()
            .seed
            .get("ControlPlane", "prod")
            .unwrap()
            .json();
        for text in [
            manifest,
            read("values.yaml"),
            deployment.to_string(),
            object.to_string(),
            output,
        ] {
            assert!(!text.contains(PASSWORD), "{text}");
        }
        assert_says(&read(".gitignore"), &["/proxy.yaml\n", "/values.yaml\n"]);
        assert_says(&deployment.to_string(), &["seedbed-proxy"]);
        let login = |user: &User| {
            let id = Id::new("Secret", "seedbed-system", "seedbed-proxy");
            let secret = user
                .world()
                .workload()
                .store
                .get(&id)
                .unwrap()
                .data("HTTPS_PROXY");
            String::from_utf8(secret.unwrap()).unwrap()
        };
        assert_eq!(login(user), url(PASSWORD));

        // Only another password restarts the operator.
        let pods =
            |user: &User| stored(user, &of_operator("Deployment"))["spec"]["template"].take();
        let before = pods(user);
        user.succeeds(UP).await;
        assert_eq!(pods(user), before);
        fs::write(
            state.join("proxy.yaml"),
            read("proxy.yaml").replace(PASSWORD, "another"),
        )
        .unwrap();
        user.succeeds(UP).await;
        assert_eq!(login(user), url("another"));
        assert_ne!(pods(user), before);
    });
}
