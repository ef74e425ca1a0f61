//! Nobody else can read what `render` writes of Secrets, and Git does not take it.

use std::process::Command;

use super::{example, rendered, tree};

#[test]
fn a_file_from_a_secret_is_for_its_owner_alone() {
    let folder = tempfile::tempdir().expect("a folder");
    let output = folder.path().join("out");
    rendered(&example("files.yaml"), &output, None);
    let files = tree(&output.join("edge-1/etc"));
    let of_secret = "containerd/certs.d/registry.example.net/hosts.toml";
    assert_eq!(files[of_secret].0, 0o600);
    assert_eq!(files["sysctl.d/60-inotify.conf"].0, 0o644);
}

#[test]
fn git_takes_no_key() {
    let repository = tempfile::tempdir().expect("a folder");
    let root = repository.path();
    let git = |arguments: &[&str]| {
        let done = Command::new("git")
            .current_dir(root)
            .args(arguments)
            .output();
        let done = done.expect("git runs");
        assert!(done.status.success(), "{done:?}");
        String::from_utf8(done.stdout).expect("text")
    };
    git(&["init", "--quiet"]);
    std::fs::write(root.join("prod-notes.txt"), "").expect("written");
    rendered(&example("ha.yaml"), &root.join("out"), None);
    rendered(&example("ha.yaml"), &root.join("other"), Some(root));
    let staged = git(&["add", "--all", "--dry-run"]);
    assert_eq!(
        staged,
        "add '.gitignore'\nadd 'prod-founding.json'\nadd 'prod-notes.txt'\n"
    );
}
