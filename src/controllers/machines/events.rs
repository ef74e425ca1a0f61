//! The messages that agents get, and the events about those that they have accepted. Pure.

use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::EventReason;
use seedbed_core::machine::Change;
use seedbed_core::machine::host::HostChange;
use seedbed_core::machine::notes::Confirmation;

/// What the operator sends to an agent.
pub enum Message {
    Change(Change),
    OnHost(HostChange),
    /// The files of the etcd member that waits for its machine.
    Rejoin(Change),
    Confirm(Confirmation),
    /// The name of its machine, whose Node is gone.
    Register(String),
}

/// What to tell people about a message.
pub fn events(message: &Message) -> Vec<EventSpec> {
    let (change, replaced) = match message {
        Message::Change(change) => (change, replaced(change)),
        Message::OnHost(change) => (&change.change, on_host(change)),
        Message::Register(name) => {
            let note =
                format!("{name} has no Node, so its agent restarts the kubelet and its pods");
            return vec![EventReason::NodeMissing.event(note)];
        }
        // The EtcdCluster tells how the member fares.
        Message::Rejoin(_) | Message::Confirm(_) => return Vec::new(),
    };
    if change.pauses_api_server {
        let name = &change.machine;
        let note = format!("the API server of {name} stops before its etcd member is removed");
        return vec![EventReason::ApiServerStopped.event(note)];
    }
    let replaced = EventReason::FilesReplaced.event(replaced);
    let overwritten = overwritten(change).map(|note| EventReason::EditsOverwritten.event(note));
    [replaced].into_iter().chain(overwritten).collect()
}

/// Describes the files that a machine got, and what restarts for them.
fn replaced(change: &Change) -> String {
    let how = match (&change.restart, &change.kubelet) {
        (None, _) => "without a restart",
        (Some(_), None) => "and restarts static pods",
        (Some(_), Some(_)) => "and restarts its kubelet",
    };
    let (name, news) = (&change.machine, news(change).join(", "));
    format!("{name} has new files, {how}: {news}")
}

/// The same for a change on the host.
fn on_host(HostChange { change, work, .. }: &HostChange) -> String {
    let removed = work.removed.iter().map(|path| format!("no more {path}"));
    let all = work.written.iter().cloned().chain(removed);
    let all: Vec<String> = all.chain(news(change)).collect();
    let (name, all) = (&change.machine, all.join(", "));
    match (work.reboots, all.is_empty()) {
        (true, true) => format!("{name} reboots"),
        (true, false) => format!("{name} has new files, and reboots: {all}"),
        (false, _) => format!("{name} has new files, and restarts what reads them: {all}"),
    }
}

fn news(change: &Change) -> Vec<String> {
    let kubelets = change.kubelet.iter();
    let new = kubelets.filter(|kubelet| kubelet.from != kubelet.to);
    let programs = new.map(|kubelet| format!("kubelet {}", kubelet.to));
    change.files.keys().cloned().chain(programs).collect()
}

/// Describes the edited files that were overwritten on a machine; `None` if there were none.
fn overwritten(change: &Change) -> Option<String> {
    let edited: Vec<&str> = change.overwrites.iter().map(String::as_str).collect();
    let (name, edited) = (&change.machine, edited.join(", "));
    (!edited.is_empty())
        .then(|| format!("{name} gets Seedbed's files again that somebody had edited: {edited}"))
}

#[cfg(test)]
mod tests {
    use seedbed_core::machine::{LackingFile, MachineSpec};

    use super::*;

    #[test]
    fn who_has_edited_a_file_is_told_that_it_was_overwritten() {
        let [mine, other] = ["/etc/a", "/etc/b"].map(LackingFile::old);
        let mine = LackingFile {
            overwrites: Some(0),
            ..mine
        };
        let told = |files: &[LackingFile]| {
            let change = Change::new("cp-1", files, &MachineSpec::default());
            overwritten(&change)
        };
        assert_eq!(told(std::slice::from_ref(&other)), None);
        let text = told(&[mine, other]).unwrap();
        assert!(text.ends_with("had edited: /etc/a"), "{text}");
    }
}
