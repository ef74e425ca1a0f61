//! What a machine of a kubeadm cluster answers to `seedbed adopt`, and the files in that answer.

use seedbed::cli::adopt::found::Found;
use seedbed::cli::adopt::meaning::difference;
use seedbed::machine::{KUBELET_FILES, MachinePod};

pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let lines: Vec<String> = text.lines().map(str::to_owned).collect();
    if let Ok(found) = Found::new("host", &lines) {
        assert!(found.inputs().iter().all(|path| path.starts_with('/')));
    }
    let pod = MachinePod::Etcd.manifest();
    for path in KUBELET_FILES.into_iter().chain([&*pod]) {
        assert_eq!(difference(path, data, data), None);
        let said = difference(path, data, b"").unwrap_or_default();
        assert!(!said.contains(char::is_control));
    }
}
