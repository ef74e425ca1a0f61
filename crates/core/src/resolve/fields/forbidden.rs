//! Refuses arguments that would break a machine, or that the program does not know.

use k8s_openapi::api::core::v1::EnvVar;

use super::Checker;
use super::known_flags::known_flag;
use crate::crd::{Arg, Check};
use crate::domain::show;
use crate::manifests::{ArgOwner, forbidden_arg, forbidden_env, kubelet_value, rival_args};

/// Checks that every argument may be set, and that the program of this release knows it.
pub fn allowed_args(checker: &mut Checker, path: &str, owner: ArgOwner, args: &[Arg]) {
    let mut received = Vec::new();
    for (index, written) in args.iter().enumerate() {
        let (at, mut arg) = (format!("{path}[{index}]"), written.clone());
        if owner == ArgOwner::Kubelet {
            let Some(value) = kubelet_value(&arg.value) else {
                let message = format!(
                    "{} has a space outside of quotes, an open quote or a last backslash, so systemd would not pass it to \
                     the kubelet as one argument; put the value in quotes, or set the field in spec.kubelet.config",
                    flag(written)
                );
                checker.invalid(at, message);
                received.push(arg);
                continue;
            };
            arg.value = value;
        }
        if let Some(entry) = forbidden_arg(owner, &arg) {
            let message = format!("{} must not be set: {}", flag(written), entry.why);
            checker.fails(entry.check(checker.shares_etcd), &at, message);
            checker.reserved.insert(at, (owner, arg.clone()));
        } else {
            known_flag(checker, &at, owner, &arg);
        }
        received.push(arg);
    }
    for (index, why) in rival_args(owner, &received) {
        let message = format!("{} {why}", args[index].name);
        checker.fails(Check::FlagCombinations, format!("{path}[{index}]"), message);
    }
}

/// Checks that no environment variable sets a forbidden argument.
pub fn allowed_envs(checker: &mut Checker, path: &str, owner: ArgOwner, envs: &[EnvVar]) {
    for (index, env) in envs.iter().enumerate() {
        if let Some(entry) = forbidden_env(owner, env) {
            let message = format!("{} must not be set: {}", show(&env.name), entry.why);
            checker.invalid(format!("{path}[{index}]"), message);
        }
    }
}

fn flag(arg: &Arg) -> String {
    show(&format!("{}={}", arg.name, arg.value))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A value with a space could set a flag that is forbidden.
    #[test]
    fn no_argument_of_the_kubelet_smuggles_in_another() {
        let check = |value: &str| {
            let mut checker = Checker::default();
            let arg = Arg {
                name: "provider-id".to_owned(),
                value: value.to_owned(),
            };
            allowed_args(
                &mut checker,
                "spec.kubelet.extraArgs",
                ArgOwner::Kubelet,
                &[arg],
            );
            let problems = checker.finish().0;
            problems.first().map(ToString::to_string)
        };
        for value in [
            "",
            "2",
            "a=b,c=d",
            "key=$HOME",
            "100%",
            "größe",
            "a;b",
            "'2'",
            "a\"b c\"",
            "a\\ b",
        ] {
            assert_eq!(check(value), None, "{value}");
        }
        for value in [
            "2 --hostname-override=other",
            "2\t--x",
            "2\n--x",
            " ",
            "\"2\" --x",
            "'2",
            "2\\",
            "2\u{a0}x",
            "2\u{2028}x",
            "2\r",
        ] {
            let message = check(value).unwrap_or_default();
            assert!(
                message.contains("[0]") && message.contains("spec.kubelet.config"),
                "{value:?}"
            );
        }
    }

    #[test]
    fn the_message_names_the_field_the_argument_and_the_fix() {
        let mut checker = Checker::default();
        let arg = |name: &str, value: &str| Arg {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let args = [
            arg("quota-backend-bytes", "1"),
            arg("strict-reconfig-check", "false"),
        ];
        allowed_args(&mut checker, "spec.etcd.extraArgs", ArgOwner::Etcd, &args);
        let envs = [EnvVar {
            name: "ETCD_NAME".to_owned(),
            value: Some("x".to_owned()),
            value_from: None,
        }];
        allowed_envs(&mut checker, "spec.etcd.extraEnvs", ArgOwner::Etcd, &envs);
        let texts: Vec<String> = checker.finish().0.iter().map(ToString::to_string).collect();
        assert_eq!(texts.len(), 2);
        assert!(texts[0].starts_with(
            "spec.etcd.extraArgs[1]: \"strict-reconfig-check=false\" must not be set: "
        ));
        assert!(texts[0].ends_with("; remove it"));
        assert!(texts[1].starts_with("spec.etcd.extraEnvs[0]: \"ETCD_NAME\" must not be set: "));
    }
}
