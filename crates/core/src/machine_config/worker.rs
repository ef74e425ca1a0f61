//! Composes the machine config of a worker.

use std::path::Path;

use super::compose::PRIVATE_DIRECTORIES;
use super::{Additions, Contents, MachineConfigError, boot_drop_in};
use crate::domain::{HostPort, NodePool, Worker};
use crate::machine::{AGENT_FOLDER, BOOTSTRAP_KUBECONFIG, Folder, NodeFile};
use crate::manifests::{AgentCredentials, worker_files};
use crate::tokens::Token;

/// The desired state of `worker` and how it boots, before rendering. `token` is for a machine that has yet to join, and
/// `agent` for a pool with agents.
///
/// The revision does not cover the token, so it stays the same when a token is replaced and when the machine joins. Nor does
/// it cover the agent's certificates. No agent takes certificates of another CA, so a new CA would mean imaging every worker
/// anew.
pub fn worker_contents(
    pool: &NodePool,
    worker: &Worker,
    server: &HostPort,
    ca_pem: &str,
    token: Option<&Token>,
    agent: Option<AgentCredentials<'_>>,
) -> Result<Contents, MachineConfigError> {
    let cluster = &pool.cluster;
    let name = worker.name.as_ref().map(|name| name.as_str());
    let contents = |files, revision| {
        let additions = Additions {
            format: cluster.user_data_format,
            hostname: name.filter(|_| worker.hostname.is_none()),
            certificates_dir: &cluster.certificates_dir,
            files: &cluster.files,
            pre_commands: &cluster.pre_commands,
            post_commands: &cluster.post_commands,
            folders: PRIVATE_DIRECTORIES.map(Folder::private).to_vec(),
            joins: true,
            notes_boot: cluster.agent.is_some(),
            revision,
            ..Additions::default()
        };
        Contents::new(files, additions)
    };
    let files = worker_files(pool, worker, server, ca_pem, token, agent)?;
    let is_lasting = |file: &&NodeFile| {
        let path = Path::new(&file.path);
        file.path != BOOTSTRAP_KUBECONFIG && !path.starts_with(AGENT_FOLDER)
    };
    let lasting: Vec<NodeFile> = files.iter().filter(is_lasting).cloned().collect();
    let settled = contents(lasting, None)?.machine.revision;
    Ok(Contents {
        boot_drop_in: boot_drop_in::text(None, None, name),
        ..contents(files, Some(settled))?
    })
}
