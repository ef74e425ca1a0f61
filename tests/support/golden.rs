//! Texts that are compared with files in `tests/golden`.

use std::path::Path;

/// Compares a text with that in `tests/golden`, or stores it there with `UPDATE=1`.
#[track_caller]
pub fn check_text(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/{name}.txt"));
    if std::env::var_os("UPDATE").is_some() {
        let folder = path.parent().expect("has a folder");
        std::fs::create_dir_all(folder).expect("can be made");
        std::fs::write(&path, text).expect("can be written");
    }
    let stored = std::fs::read_to_string(&path).expect("a golden text; run with UPDATE=1");
    assert_eq!(text, stored, "{name}; run with UPDATE=1");
}
