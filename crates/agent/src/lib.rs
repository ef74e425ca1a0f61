//! `seedbed agent`: reports a machine's files to the operator, and replaces them while the machine runs.
//!
//! The operator is its only client (`tls`). `report` reads the machine's files. `changes` replaces files that are reloaded, and
//! `restart` those that static pods or the kubelet read at start. Both write through `disk` and record their progress in
//! `journal`. `steps` takes a restart from step to step, `old_pods` makes way for new pods, and `gates` waits until each step has
//! taken effect. `effects` then judges what the API server still does, and `change_end` tells the operator. `pause` has the
//! steps for an API server whose etcd member is removed. No pod can restart its own kubelet, so another process of this
//! program does that on the host (`host`). Only that process runs commands, fetches a kubelet (`program`, `image`), ends
//! static pods (`static_pods`) and notices a kubelet that does not start (`crash_loop`). `update` replaces the agent itself.
//!
//! That process also writes the files that may be anywhere (`host_files`), upgrades containerd (`runtime`), points a
//! kubelet at another endpoint (`rebind`), and reboots (`reboot`). `rejoin` starts a new etcd
//! member on an old disk, `restore` founds etcd anew, `backups` keeps encrypted backups, `last_line` says why something has
//! ended, `member` says why etcd does not start, `node` brings a deleted Node back, `leave` stops and erases a machine that
//! leaves, and `virtual_ip` starts the process for a shared address. `failover` marks the pods of dead machines, and `metadata`
//! keeps pods from a cloud's metadata service. `pod_check` is no part of the agent, but runs from its image.
//!
//! Apart from backups, the agent never reveals the content of a file and writes only files of the machine config. It connects to
//! nothing but the static pods of its machine, a new endpoint of its cluster (`reach`), and the ports of kubelets (`failover`).
//! A new verb gets its route in `server`, a file of its own, and its type in `machine`, which the
//! operator shares. The operator also uses this crate's [`clock`] and HTTP server ([`listen`]).
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::large_futures,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::too_many_lines,
        clippy::unwrap_used,
        reason = "a test fails by panicking, and reads best in one piece"
    )
)]

pub mod clock;
pub mod listen;

// The agent takes a machine as `machine` describes it, and knows nothing of how its files were rendered.
use seedbed_core::bounds;

// Only machines run the rest.
cfg_select! {
    target_os = "linux" => {
        mod api_server;
        mod backups;
        mod change_end;
        mod changes;
        mod checkpoints;
        mod crash_loop;
        mod disk;
        mod effects;
        mod failover;
        mod gates;
        mod host;
        mod host_files;
        mod image;
        mod journal;
        mod last_line;
        mod leave;
        mod member;
        mod metadata;
        mod node;
        mod old_pods;
        mod on_host;
        mod pause;
        #[doc(hidden)]
        pub mod pod_check;
        mod program;
        mod reach;
        mod rebind;
        mod reboot;
        mod rejoin;
        mod report;
        mod restart;
        mod restore;
        mod runtime;
        mod server;
        mod static_pods;
        mod steps;
        mod tls;
        mod update;
        mod virtual_ip;

        use seedbed_core::{domain, machine, pki, versions};

        // For the simulated agents of scenarios, and no part of the API.
        #[doc(hidden)]
        pub use self::changes::{check_change, read_once};
        #[cfg(test)]
        use self::server::scan;
        use self::server::{RETRY, alone};
        pub use self::server::{Agent, AgentError, Settings, restart_kubelet, routes, run};
        #[doc(hidden)]
        pub use self::server::{restore_etcd, serve};
        #[doc(hidden)]
        pub use self::update::{rolled_back, untried};
    }
    _ => {}
}
