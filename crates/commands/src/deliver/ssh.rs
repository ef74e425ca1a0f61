//! The connections of one command. `openssh` makes them, and tests simulate that.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use kube::Client;
use seedbed_clients::dialer::{Dialer, Server};
use seedbed_clients::workload::ClientError;
use seedbed_core::domain::HostPort;
use seedbed_core::pki::KeyPair;

use super::Host;
use crate::context::Context;
use crate::context::transport::{Script, SshError, Transport};

/// Most lines that are kept.
const LINES: usize = 4096;

pub(crate) struct Ssh {
    pub context: Context,
    transport: Arc<dyn Transport>,
    /// By destination. A machine that could not be reached is not tried again, and has the reason.
    logins: RefCell<BTreeMap<String, Result<(), String>>>,
}

/// A connection to one machine.
#[derive(Clone)]
pub(crate) struct Session {
    pub context: Context,
    transport: Arc<dyn Transport>,
    destination: String,
}

impl Ssh {
    pub(crate) fn new(context: &Context, transport: Arc<dyn Transport>) -> Self {
        Self {
            context: context.clone(),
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
            self.context
                .show_if_slow(name, "waiting for SSH", self.log_in(destination, false))
                .await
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
            context: self.context.clone(),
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
        self.context.connector.dialer()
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
