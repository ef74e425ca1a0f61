//! Running clusters get every change of a released preset. So no `UPDATE` writes `tests/golden/presets/`: edit it only for a fix.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Each folder has a manifest, and what `seedbed render` makes of its objects.
#[test]
fn no_preset_changes_unnoticed() {
    let presets = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/presets");
    let read = |path: &Path| {
        serde_saphyr::from_str::<Value>(&std::fs::read_to_string(path).unwrap()).unwrap()
    };
    let mut compared = 0;
    for folder in std::fs::read_dir(presets)
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        let output = tempfile::tempdir().unwrap();
        let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        render
            .args(["render", "-f"])
            .arg(folder.join("manifest.yaml"))
            .arg("-o")
            .arg(output.path());
        let done = render.output().unwrap();
        assert!(
            done.status.success(),
            "{}",
            String::from_utf8_lossy(&done.stderr)
        );
        for object in std::fs::read_dir(output.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
        {
            let expanded = object.join("expanded.yaml");
            if expanded.exists() {
                let frozen = folder
                    .join(object.file_name().unwrap())
                    .with_extension("yaml");
                assert_eq!(read(&expanded), read(&frozen), "{}", frozen.display());
                compared += 1;
            }
        }
    }
    assert_eq!(compared, 4);
}
