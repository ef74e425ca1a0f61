//! Converts `kubeadm.k8s.io/v1beta3` to v1beta4.

use serde_json::{Value, json};

/// Arguments, which are a mapping in v1beta3. kubeadm sorts them by name (`convertToArgs`).
const ARGUMENTS: [&str; 5] = [
    "/apiServer/extraArgs",
    "/controllerManager/extraArgs",
    "/scheduler/extraArgs",
    "/etcd/local/extraArgs",
    "/nodeRegistration/kubeletExtraArgs",
];

/// Fields that v1beta4 added, as the pointer to their parent and their name.
const LATER: [(&str, &str); 10] = [
    ("", "encryptionAlgorithm"),
    ("", "certificateValidityPeriod"),
    ("", "caCertificateValidityPeriod"),
    ("", "proxy"),
    ("/dns", "disabled"),
    ("/apiServer", "extraEnvs"),
    ("/controllerManager", "extraEnvs"),
    ("/scheduler", "extraEnvs"),
    ("/etcd/local", "extraEnvs"),
    ("/etcd/external", "httpEndpoints"),
];

/// Turns each mapping of arguments into a list.
pub(super) fn list_arguments(document: &mut Value) {
    for pointer in ARGUMENTS {
        if let Some(arguments) = document.pointer_mut(pointer)
            && let Some(by_name) = arguments.as_object()
        {
            let argument = |(name, value): (&String, &Value)| json!({"name": name, "value": value});
            *arguments = by_name.iter().map(argument).collect();
        }
    }
}

/// Converts a document to v1beta4. Returns the fields that kubeadm ignores in v1beta3.
pub(super) fn convert(document: &mut Value) -> Vec<String> {
    list_arguments(document);
    let mut ignored = Vec::new();
    for (pointer, name) in LATER {
        let parent = document.pointer_mut(pointer).and_then(Value::as_object_mut);
        if parent.is_some_and(|parent| parent.remove(name).is_some()) {
            let path = format!("{pointer}/{name}").replace('/', ".");
            ignored.push(path.trim_start_matches('.').to_owned());
        }
    }
    ignored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_become_a_list_and_later_fields_are_ignored() {
        let mut document = json!({
            "apiServer": {"extraArgs": {"v": "3", "audit-log-path": ""}, "extraEnvs": []},
            "encryptionAlgorithm": "ECDSA-P256",
            "etcd": {"local": {"extraArgs": {"v": 3}}, "external": {"httpEndpoints": []}},
            "scheduler": {},
        });
        let ignored = convert(&mut document);
        assert_eq!(
            ignored,
            [
                "encryptionAlgorithm",
                "apiServer.extraEnvs",
                "etcd.external.httpEndpoints"
            ]
        );
        let expected = json!({
            "apiServer": {"extraArgs": [
                {"name": "audit-log-path", "value": ""}, {"name": "v", "value": "3"},
            ]},
            "etcd": {"local": {"extraArgs": [{"name": "v", "value": 3}]}, "external": {}},
            "scheduler": {},
        });
        assert_eq!(document, expected);
    }
}
