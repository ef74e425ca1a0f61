//! How a command reaches machines. `deliver::openssh` is the real way.

use std::io;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use seedbed_core::domain::HostPort;
use zeroize::Zeroizing;

/// How long one script may take, with what it waits for.
pub(crate) const LONGEST: Duration = Duration::from_secs(30 * 60);

pub struct SshOptions<'a> {
    /// Replaces the user's configuration file.
    pub config: Option<&'a Path>,
    pub sudo_password: Option<Zeroizing<String>>,
    /// How long a machine may take to accept a connection.
    pub connect_timeout: Duration,
}

/// Why a script has not succeeded.
#[derive(Debug, thiserror::Error)]
pub enum SshError {
    #[error(
        "ssh.destination {0} is not [user@]host or an alias of your SSH configuration; correct it"
    )]
    Destination(String),
    #[error("cannot run ssh: {0}; check that OpenSSH's client is installed")]
    Start(#[from] io::Error),
    #[error("`ssh {0}` failed: {1}")]
    Connect(String, String),
    /// A login would work with a password, or once the user trusts the host.
    #[error("ssh needs an answer from the user")]
    Prompt,
    #[error("the connection is lost: {0}")]
    Lost(String),
    #[error(
        "cannot become root: {0}; add --ask-sudo-password if sudo wants a password, or log in as root"
    )]
    NoRoot(String),
    #[error("cannot become root: {0}; check the password and the user, or log in as root")]
    WrongPassword(String),
    #[error("timed out after {} minutes", LONGEST.as_secs() / 60)]
    Slow,
    #[error("{0}")]
    Failed(String),
}

/// A shell script for root. Only its `input` may be secret.
#[derive(Clone, Copy)]
pub struct Script<'a> {
    pub text: &'a str,
    pub arguments: &'a [&'a str],
    pub input: &'a [u8],
}

/// The way from a command to machines. A connection that breaks is made again.
#[async_trait]
pub trait Transport: Send + Sync {
    /// Logs in. Unless it `may_prompt`, it fails with [`SshError::Prompt`] where the user would have to answer.
    async fn connect(&self, destination: &str, may_prompt: bool) -> Result<(), SshError>;

    /// Runs a script, and hands over each line of its output as it comes.
    async fn run(
        &self,
        destination: &str,
        script: Script<'_>,
        take: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), SshError>;

    /// The content of a file. It ends early if the file cannot be read, so the caller has to check its size.
    fn read(&self, destination: &str, path: &str) -> BoxStream<'static, io::Result<Bytes>>;

    /// An address that leads to `to` as the machine reaches it.
    async fn tunnel(&self, destination: &str, to: &HostPort) -> io::Result<HostPort>;
}
