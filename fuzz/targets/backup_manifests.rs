//! The manifest of a backup, which whoever can write to the store decides. One that is accepted is written as it was read.

use seedbed::backup::Manifest;

pub fn run(data: &[u8]) {
    if let Some(manifest) = Manifest::parse(data) {
        let json = manifest.to_json();
        // Indentation may take it beyond the bound.
        if json.len() <= seedbed::bounds::Bound::BackupManifestBytes.limit() {
            assert_eq!(Manifest::parse(&json), Some(manifest));
        }
    }
}
