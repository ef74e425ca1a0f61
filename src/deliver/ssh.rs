//! The connections of one command. `openssh` makes them, and tests simulate that.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use kube::Client;

use super::Host;
use crate::controllers::{Dialer, Server};
use crate::domain::HostPort;
use crate::pki::KeyPair;
use crate::reporter::show_if_slow;
use crate::workload::ClientError;

/// How long one script may take, with what it waits for.
pub(super) const LONGEST: Duration = Duration::from_secs(30 * 60);
/// Most lines that are kept.
const LINES: usize = 4096;

/// Why a script has not succeeded.
#[derive(Debug, thiserror::Error)]
pub enum SshError {
    #[error(
        "ssh.destination {0} is not [user@]host or an alias of your SSH configuration; correct it"
    )]
    Destination(String),
    #[error("cannot run ssh; install OpenSSH's client")]
    Start(#[from] io::Error),
    #[error("`ssh {0}` failed: {1}")]
    Connect(String, String),
    /// A login would work with a password, or once the user trusts the host.
    #[error("ssh needs an answer from the user")]
    Prompt,
    #[error("the connection is lost: {0}")]
    Lost(String),
    #[error("sudo is missing or asks for a password; add --ask-sudo-password, or log in as root")]
    NoRoot,
    #[error("sudo refuses the password, or this user; check both, or log in as root")]
    WrongPassword,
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

    /// The way to such addresses, and to machines without SSH.
    fn dialer(&self) -> &dyn Dialer;
}

pub(crate) struct Ssh {
    transport: Arc<dyn Transport>,
    /// By destination. A machine that could not be reached is not tried again, and has the reason.
    logins: RefCell<BTreeMap<String, Result<(), String>>>,
}

/// A connection to one machine.
#[derive(Clone)]
pub(crate) struct Session {
    transport: Arc<dyn Transport>,
    destination: String,
}

impl Ssh {
    pub(crate) fn new(transport: Arc<dyn Transport>) -> Self {
        Self {
            transport,
            logins: RefCell::default(),
        }
    }

    /// Connects, unless that has been tried. Only here may `ssh` ask for a password, or whether to trust a host.
    pub(crate) async fn connect(&self, destination: &str) -> Result<Session, SshError> {
        if !self.has_tried(destination) {
            self.log_in(destination, true).await?;
        }
        let login = self.logins.borrow()[destination].clone();
        login.map_err(|why| SshError::Connect(destination.to_owned(), why))?;
        Ok(self.session(destination))
    }

    /// Connects to several machines at once, so that those which are off cost one timeout together. Those that need an answer
    /// from the user come afterwards, in turn.
    pub(crate) async fn connect_all<'a>(&self, hosts: impl Iterator<Item = &'a Host>) {
        let new = hosts.filter(|host| !self.has_tried(&host.destination));
        let names: BTreeMap<&str, &str> = new.map(|it| (&*it.destination, &*it.name)).collect();
        let logins = names.iter().map(async |(destination, name)| {
            show_if_slow(name, "waiting for SSH", self.log_in(destination, false)).await
        });
        join_all(logins).await;
        for destination in names.keys() {
            // Whoever needs this machine gets the error again.
            let _ = self.connect(destination).await;
        }
    }

    async fn log_in(&self, destination: &str, may_prompt: bool) -> Result<(), SshError> {
        let login = match self.transport.connect(destination, may_prompt).await {
            Ok(()) => Ok(()),
            Err(SshError::Connect(_, why)) => Err(why),
            Err(other) => return Err(other),
        };
        self.logins
            .borrow_mut()
            .insert(destination.to_owned(), login);
        Ok(())
    }

    fn session(&self, destination: &str) -> Session {
        Session {
            transport: Arc::clone(&self.transport),
            destination: destination.to_owned(),
        }
    }

    /// Does not try to reach a machine, for this reason.
    pub(crate) fn give_up(&self, destination: &str, why: &str) {
        self.logins
            .borrow_mut()
            .insert(destination.to_owned(), Err(why.to_owned()));
    }

    pub(crate) fn has_tried(&self, destination: &str) -> bool {
        self.logins.borrow().contains_key(destination)
    }

    /// The connection to a machine, if there is one.
    pub(crate) fn connected(&self, destination: &str) -> Option<Session> {
        let is_connected = self.logins.borrow().get(destination)?.is_ok();
        is_connected.then(|| self.session(destination))
    }

    pub(crate) fn dialer(&self) -> &dyn Dialer {
        self.transport.dialer()
    }

    /// A client for the API server or agent `at` an address, whose certificate has this `name`.
    pub(crate) fn client(
        &self,
        at: &HostPort,
        name: &str,
        ca_pem: &str,
        identity: &KeyPair,
    ) -> Result<Client, ClientError> {
        let server = Server {
            at,
            name: Some(name),
            ca_pem,
            identity,
            namespace: "",
        };
        self.dialer().client(&server, Arc::new(|| true))
    }
}

impl Session {
    /// Runs a script as root, with `input`. Returns the lines that it prints. Neither script nor arguments are secret.
    pub(crate) async fn run(
        &self,
        text: &str,
        arguments: &[&str],
        input: &[u8],
    ) -> Result<Vec<String>, SshError> {
        let mut lines = Vec::new();
        let keep = |line| lines.extend((lines.len() < LINES).then_some(line));
        self.follow(
            Script {
                text,
                arguments,
                input,
            },
            keep,
        )
        .await?;
        Ok(lines)
    }

    /// The same, but hands over each line as it comes.
    pub(crate) async fn follow(
        &self,
        script: Script<'_>,
        mut take: impl FnMut(String) + Send,
    ) -> Result<(), SshError> {
        self.transport
            .run(&self.destination, script, &mut take)
            .await
    }

    /// See [`Transport::read`].
    pub(crate) fn read(&self, path: &str) -> BoxStream<'static, io::Result<Bytes>> {
        self.transport.read(&self.destination, path)
    }

    /// See [`Transport::tunnel`].
    pub(crate) async fn tunnel(&self, to: &HostPort) -> io::Result<HostPort> {
        self.transport.tunnel(&self.destination, to).await
    }
}
