//! Machines may boot in any order, and late, because the cluster is founded before the first one boots.

use crate::user::with_user;

#[test]
fn founders_boot_in_any_order_and_late() {
    for order in ["123", "132", "213", "231", "312", "321"] {
        with_user(async |user| {
            user.world().is_own_seed = false;
            user.script(&["apply ha", "reconcile"]).await;
            // Whether the control plane is Available and Ready after each boot.
            let states = [[false, false], [true, false], [true, true]];
            for (number, expected) in order.chars().zip(states) {
                user.script(&[&format!("machine cp-{number} boots"), "run 1m"])
                    .await;
                let conditions = user.status("ControlPlane", "/conditions");
                let is_true = |name| {
                    conditions
                        .as_array()
                        .unwrap()
                        .iter()
                        .any(|it| it["type"] == name && it["status"] == "True")
                };
                assert_eq!(
                    ["Available", "Ready"].map(is_true),
                    expected,
                    "{order}: {conditions:#}"
                );
            }
            let members = user.status("EtcdCluster", "/members");
            let names = members.as_array().unwrap().iter().map(|it| &it["name"]);
            assert!(names.eq(["cp-1", "cp-2", "cp-3"]), "{order}: {members:#}");
        });
    }
}
