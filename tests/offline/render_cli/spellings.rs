//! Files as other programs write them, which `kubectl apply` takes, too.

use serde_json::{Value, json};

use super::{example, rendered};

fn control_plane(name: &str) -> Value {
    let text = std::fs::read_to_string(example("minimal.yaml")).unwrap();
    let mut object: Value = serde_saphyr::from_str(&text).unwrap();
    object["metadata"]["name"] = json!(name);
    object
}

#[test]
fn utf_16_rows_of_json_and_typed_lists_are_read() {
    let mut one = control_plane("one");
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "other"}});
    let utf_16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        let text = format!("\u{feff}{one}");
        text.encode_utf16().flat_map(bytes).collect()
    };
    let mut files = vec![
        utf_16(u16::to_le_bytes),
        utf_16(u16::to_be_bytes),
        format!("{secret:#}\n{one:#}{secret}\n").into_bytes(),
    ];
    let fields = one.as_object_mut().unwrap();
    let (version, _) = (fields.remove("apiVersion"), fields.remove("kind"));
    let list = json!({"apiVersion": version, "kind": "ControlPlaneList", "items": [one]});
    files.push(list.to_string().into_bytes());
    for bytes in files {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("manifest");
        std::fs::write(&file, bytes).unwrap();
        let said = rendered(&file, &folder.path().join("out"), None);
        assert!(said.contains("cp-1"), "{said}");
    }
}
