//! Volumes and their mounts. `pod_spec` checks that their names fit together.

use k8s_openapi::api::core::v1::EnvVarSource;
use serde_json::Value;

use super::rule::Rule::{self, Any, Between, Needed, Object, OneOf, OrEmpty, Refused, Text};
use super::rule::{GATED, elements, entries, exactly_one, first, is_set, text, twice};
use super::texts::{DNS_LABEL, INNER_PATH, NOT_EMPTY, goes_up, is_inner_path};
use crate::domain::is_qualified_name;
use crate::manifests::env_source_faults;

pub(super) const VOLUME: Rule = Object(
    &[
        ("name", DNS_LABEL),
        ("configMap", CONFIG_MAP),
        ("downwardAPI", DOWNWARD_API),
        ("emptyDir", EMPTY_DIR),
        ("hostPath", HOST_PATH),
        ("image", GATED),
        ("persistentVolumeClaim", CLAIM),
        ("projected", PROJECTED),
        ("secret", SECRET),
        ("awsElasticBlockStore azureDisk azureFile", STORAGE),
        ("cephfs cinder csi ephemeral fc flexVolume", STORAGE),
        ("flocker gcePersistentDisk gitRepo glusterfs", STORAGE),
        ("iscsi nfs photonPersistentDisk portworxVolume", STORAGE),
        ("quobyte rbd scaleIO storageos vsphereVolume", STORAGE),
    ],
    &[],
);

pub(super) const MOUNT: Rule = Object(
    &[
        ("bindMountOptions", GATED),
        ("mountPath name readOnly", Any),
        (
            "mountPropagation",
            OneOf("None HostToContainer Bidirectional"),
        ),
        ("recursiveReadOnly", OneOf("Disabled IfPossible Enabled")),
        ("subPath subPathExpr", INNER_PATH),
    ],
    &[mount],
);

const STORAGE: Rule =
    Refused("Seedbed supports such storage only as a hostPath that the machine mounts");
const MODE: Rule = Between(0, 0o777);
const FILE_PATH: Rule = Text(
    |path| !path.is_empty() && !path.starts_with("..") && is_inner_path(path),
    "write a path within the volume, without / in front and without ..",
);

const HOST_PATH: Rule = Object(
    &[("path", Needed(&PATH)), ("type", OrEmpty(&PATH_TYPE))],
    &[],
);
const PATH: Rule = Text(
    |path| !path.is_empty() && !goes_up(path),
    "write a path without ..",
);
const PATH_TYPE: Rule =
    OneOf("DirectoryOrCreate Directory FileOrCreate File Socket CharDevice BlockDevice");
const EMPTY_DIR: Rule = Object(&[("medium sizeLimit", Any), ("mode", GATED)], &[]);
const CLAIM: Rule = Object(&[("claimName", Needed(&NOT_EMPTY)), ("readOnly", Any)], &[]);

const CONFIG_MAP: Rule = Object(
    &[
        ("defaultMode", MODE),
        ("defaultUser", GATED),
        ("items", KEY_FILE),
        ("name", Needed(&NOT_EMPTY)),
        ("optional", Any),
    ],
    &[],
);
const SECRET: Rule = Object(
    &[
        ("defaultMode", MODE),
        ("defaultUser", GATED),
        ("items", KEY_FILE),
        ("optional", Any),
        ("secretName", Needed(&NOT_EMPTY)),
    ],
    &[],
);
const KEY_FILE: Rule = Object(
    &[
        ("key", Needed(&NOT_EMPTY)),
        ("mode", MODE),
        ("path", Needed(&FILE_PATH)),
        ("user", GATED),
    ],
    &[],
);

const DOWNWARD_API: Rule = Object(
    &[
        ("defaultMode", MODE),
        ("defaultUser", GATED),
        ("items", FIELD_FILE),
    ],
    &[],
);
const FIELD_FILE: Rule = Object(
    &[
        ("fieldRef", FIELD),
        ("mode", MODE),
        ("path", Needed(&FILE_PATH)),
        ("resourceFieldRef", RESOURCE),
        ("user", GATED),
    ],
    &[field_file],
);
const FIELD: Rule = Object(
    &[
        ("apiVersion", OrEmpty(&OneOf("v1"))),
        ("fieldPath", Needed(&FIELD_PATH)),
    ],
    &[],
);
const FIELD_PATH: Rule = Text(
    is_field_path,
    "write metadata. and name, namespace, uid, labels, annotations or labels['key']",
);
const RESOURCE: Rule = Object(
    &[
        ("containerName", Needed(&NOT_EMPTY)),
        ("divisor resource", Any),
    ],
    &[],
);

const PROJECTED: Rule = Object(
    &[
        ("defaultMode", MODE),
        ("defaultUser", GATED),
        ("sources", PROJECTION),
    ],
    &[projected_paths],
);
const PROJECTION: Rule = Object(
    &[
        ("clusterTrustBundle podCertificate", GATED),
        ("configMap secret", PROJECTED_KEYS),
        ("downwardAPI", Object(&[("items", FIELD_FILE)], &[])),
        ("serviceAccountToken", TOKEN),
    ],
    &[projection],
);
const PROJECTED_KEYS: Rule = Object(
    &[
        ("items", KEY_FILE),
        ("name", Needed(&NOT_EMPTY)),
        ("optional", Any),
    ],
    &[],
);
const TOKEN: Rule = Object(
    &[
        ("audience", Any),
        ("expirationSeconds", Between(600, 1 << 32)),
        ("path", Needed(&FILE_PATH)),
        ("user", GATED),
    ],
    &[],
);

fn mount(given: &Value) -> Option<String> {
    let is_recursive = text(&given["recursiveReadOnly"]).is_some_and(|mode| mode != "Disabled");
    let propagates = text(&given["mountPropagation"]).is_some_and(|mode| mode != "None");
    first(&[
        (
            is_set(&given["subPath"]) && is_set(&given["subPathExpr"]),
            " has subPath and subPathExpr; remove one of the two",
        ),
        (
            is_recursive && (given["readOnly"] != true || propagates),
            ".recursiveReadOnly is on; remove it, or set readOnly and no mountPropagation",
        ),
    ])
}

fn is_field_path(path: &str) -> bool {
    let field = path.strip_prefix("metadata.").unwrap_or_default();
    match field
        .strip_suffix("']")
        .and_then(|start| start.split_once("['"))
    {
        Some(("labels", key)) => is_qualified_name(key),
        Some(("annotations", key)) => is_qualified_name(&key.to_ascii_lowercase()),
        _ => ["name", "namespace", "uid", "labels", "annotations"].contains(&field),
    }
}

fn field_file(file: &Value) -> Option<String> {
    exactly_one(file, "fieldRef resourceFieldRef").or_else(|| {
        // A file can hold the same resources as a variable.
        let source = EnvVarSource {
            resource_field_ref: serde_json::from_value(file.get("resourceFieldRef")?.clone()).ok(),
            ..EnvVarSource::default()
        };
        let fault = env_source_faults(&source).into_iter().next()?;
        Some(format!("{}: {fault}", fault.part))
    })
}

fn projection(source: &Value) -> Option<String> {
    exactly_one(source, "configMap downwardAPI secret serviceAccountToken")
}

fn projected_paths(volume: &Value) -> Option<String> {
    let sources = elements(&volume["sources"]).flat_map(entries);
    let files = sources.flat_map(|(_, source)| elements(&source["items"]));
    twice("path", files.filter_map(|file| text(&file["path"])))
}
