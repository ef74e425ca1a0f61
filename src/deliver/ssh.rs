//! Runs scripts as root with the system's `ssh`, so that the user's keys, jump hosts and known hosts apply as they are.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::Host;
use crate::domain::{HostPort, sha256_hex, shell_word, show, untrusted};

/// The only command line that a login shell gets to see. It is the same in every shell, and its argument is base64.
const AS_ROOT: &str = "sh -c 's=$(echo \"$1\" | base64 -d); [ \"$(id -u)\" = 0 ] && exec sh -c \"$s\"; \
                       sudo -n true 2>/dev/null || exit 77; exec sudo -n sh -c \"$s\"' sh";
const NO_ROOT: i32 = 77;
/// The exit code of `ssh` itself.
const BROKEN: i32 = 255;

/// One connection for all commands, and none of the user's settings for interactive sessions. None relaxes a check.
const SETTINGS: [&str; 7] = [
    "ControlMaster=auto",
    "ControlPersist=600",
    "ConnectTimeout=30",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=6",
    "RemoteCommand=none",
    "ClearAllForwardings=yes",
];

/// Connections that are opened at the same time. By default, sshd on a jump host drops logins beyond ten.
const AT_ONCE: usize = 8;

/// How long one script may take, with what it waits for.
const LONGEST: Duration = Duration::from_secs(30 * 60);
/// Most bytes that a script may print, and most of one line and of its errors.
const OUTPUT_BYTES: u64 = 64 << 20;
const LINE_BYTES: u64 = 4096;
/// How much of a file is in memory at a time.
const PIECE_BYTES: u64 = 256 << 10;
/// Most lines that are kept.
const LINES: usize = 4096;

/// Why a script has not succeeded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SshError {
    #[error(
        "ssh.destination {0} is not [user@]host or an alias of your SSH configuration; correct it"
    )]
    Destination(String),
    #[error("cannot run ssh; install OpenSSH's client")]
    Start(#[from] io::Error),
    #[error("`ssh {0}` failed: {1}")]
    Connect(String, String),
    #[error("the connection is lost: {0}")]
    Lost(String),
    #[error(
        "sudo is missing or asks for a password; log in as root, or give the user NOPASSWD in /etc/sudoers.d"
    )]
    NoRoot,
    #[error("it has not ended within {} minutes", LONGEST.as_secs() / 60)]
    Slow,
    #[error("{0}")]
    Failed(String),
}

/// The connections of one command. They end with it.
pub(crate) struct Ssh {
    config: Option<PathBuf>,
    sockets: TempDir,
    /// By destination. A machine that could not be reached is not tried again, and has the reason.
    sessions: RefCell<BTreeMap<String, Result<Session, String>>>,
    /// By destination and target.
    tunnels: RefCell<BTreeMap<(String, String), Tunnel>>,
}

/// The local end, and the task that serves it.
type Tunnel = (HostPort, AbortOnDropHandle<()>);

/// A connection to one machine. It is made again if it breaks.
#[derive(Clone)]
pub(crate) struct Session {
    config: Option<PathBuf>,
    socket: PathBuf,
    destination: String,
}

impl Ssh {
    /// `config` replaces the user's configuration file.
    pub(crate) fn new(config: Option<&Path>) -> io::Result<Self> {
        Ok(Self {
            config: config.map(Path::to_owned),
            // The path of a socket has to be short.
            sockets: TempDir::with_prefix_in("seedbed-", "/tmp")?,
            sessions: RefCell::default(),
            tunnels: RefCell::default(),
        })
    }

    /// Connects, unless that has been tried. Only here may `ssh` ask for a password, or whether to trust a host.
    pub(crate) async fn connect(&self, destination: &str) -> Result<Session, SshError> {
        if !self.has_tried(destination) {
            let session = self.session(destination)?;
            let mut ssh = Command::from(session.command(&[]));
            ssh.arg("true").stdin(Stdio::null()).stdout(Stdio::null());
            let is_connected = ssh.status().await?.success();
            let outcome = is_connected
                .then_some(session)
                .ok_or_else(|| "see ssh's error above".to_owned());
            self.sessions
                .borrow_mut()
                .insert(destination.to_owned(), outcome);
        }
        let known = self.sessions.borrow()[destination].clone();
        known.map_err(|why| SshError::Connect(destination.to_owned(), why))
    }

    /// Connects to several machines at once, so that those which are off cost one timeout together. Those that need an answer
    /// from the user come afterwards, in turn.
    pub(crate) async fn connect_all<'a>(&self, hosts: impl Iterator<Item = &'a Host>) {
        let new = hosts.filter(|host| !self.has_tried(&host.destination));
        let destinations: BTreeSet<&str> = new.map(|host| &*host.destination).collect();
        let unasked = async |destination: &&str| {
            if let Ok(Some(outcome)) = self.connect_unasked(destination).await {
                self.sessions
                    .borrow_mut()
                    .insert((*destination).to_owned(), outcome);
            }
        };
        stream::iter(&destinations)
            .for_each_concurrent(AT_ONCE, unasked)
            .await;
        for destination in destinations {
            // Whoever needs this machine gets the error again.
            let _ = self.connect(destination).await;
        }
    }

    /// `None`: it may work with a password, or once the user trusts the host.
    async fn connect_unasked(
        &self,
        destination: &str,
    ) -> Result<Option<Result<Session, String>>, SshError> {
        let session = self.session(destination)?;
        // Not a pipe: the process that keeps the connection would hold that open.
        let log = session.socket.with_extension("log");
        let mut ssh =
            Command::from(session.command(&["-o", "BatchMode=yes", "-o", "ConnectTimeout=10"]));
        ssh.arg("true").stdin(Stdio::null()).stdout(Stdio::null());
        if ssh
            .stderr(std::fs::File::create(&log)?)
            .status()
            .await?
            .success()
        {
            return Ok(Some(Ok(session)));
        }
        let said = String::from_utf8_lossy(&std::fs::read(log)?).into_owned();
        let needs_user =
            said.contains("Permission denied") || said.contains("Host key verification failed");
        let first = said.lines().next().unwrap_or_default();
        Ok((!needs_user).then(|| Err(untrusted(first, 200))))
    }

    fn session(&self, destination: &str) -> Result<Session, SshError> {
        let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
        if destination.is_empty()
            || destination.starts_with('-')
            || !destination.bytes().all(may_be)
        {
            return Err(SshError::Destination(show(destination)));
        }
        Ok(Session {
            config: self.config.clone(),
            socket: self.sockets.path().join(&sha256_hex(destination)[..16]),
            destination: destination.to_owned(),
        })
    }

    /// Does not try to reach a machine, for this reason.
    pub(crate) fn give_up(&self, destination: &str, why: &str) {
        self.sessions
            .borrow_mut()
            .insert(destination.to_owned(), Err(why.to_owned()));
    }

    pub(crate) fn has_tried(&self, destination: &str) -> bool {
        self.sessions.borrow().contains_key(destination)
    }

    /// The connection to a machine, if there is one.
    pub(crate) fn connected(&self, destination: &str) -> Option<Session> {
        self.sessions.borrow().get(destination)?.clone().ok()
    }

    /// An address on loopback that leads to `to` as a machine reaches it.
    pub(crate) async fn tunnel(&self, through: &Session, to: &HostPort) -> io::Result<HostPort> {
        let key = (through.destination.clone(), to.to_string());
        if let Some((local, _)) = self.tunnels.borrow().get(&key) {
            return Ok(local.clone());
        }
        let (local, task) = through.tunnel(to).await?;
        let (host, port) = (local.ip().to_string(), local.port());
        let local = HostPort { host, port };
        self.tunnels.borrow_mut().insert(key, (local.clone(), task));
        Ok(local)
    }
}

impl Drop for Ssh {
    fn drop(&mut self) {
        for session in self.sessions.get_mut().values().flatten() {
            // One that does not hear this ends by itself.
            let _ = session.command(&["-O", "exit"]).output();
        }
    }
}

impl Session {
    fn command(&self, options: &[&str]) -> std::process::Command {
        let mut ssh = std::process::Command::new("ssh");
        if let Some(config) = &self.config {
            ssh.arg("-F").arg(config);
        }
        // Of two values for one setting, the first counts.
        ssh.args(options);
        ssh.args(SETTINGS.iter().flat_map(|setting| ["-o", setting]));
        ssh.args(["-a", "-x", "-T", "-S"]).arg(&self.socket);
        ssh.args(["--", &self.destination]);
        ssh
    }

    /// Runs a script as root, with `input`. Returns the lines that it prints. Neither script nor arguments are secret.
    pub(crate) async fn run(
        &self,
        script: &str,
        arguments: &[&str],
        input: &[u8],
    ) -> Result<Vec<String>, SshError> {
        let mut lines = Vec::new();
        let keep = |line| lines.extend((lines.len() < LINES).then_some(line));
        self.follow(script, arguments, input, keep).await?;
        Ok(lines)
    }

    /// The same, but hands over each line as it comes.
    pub(crate) async fn follow(
        &self,
        script: &str,
        arguments: &[&str],
        input: &[u8],
        mut take: impl FnMut(String),
    ) -> Result<(), SshError> {
        let mut child = self.start(script, arguments)?;
        let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(mut stdin), Some(stdout), Some(mut stderr)) = pipes else {
            return Err(io::Error::other("ssh has no pipes").into());
        };
        // A script that ends early says why.
        let writing = async move { drop(stdin.write_all(input).await) };
        let reading = async {
            let (mut stdout, mut line) = (BufReader::new(stdout.take(OUTPUT_BYTES)), Vec::new());
            while let Ok(1..) = (&mut stdout)
                .take(LINE_BYTES)
                .read_until(b'\n', &mut line)
                .await
            {
                take(String::from_utf8_lossy(line.trim_ascii_end()).into_owned());
                line.clear();
            }
        };
        let mut said = Vec::new();
        let hearing = async {
            let _ = (&mut stderr).take(LINE_BYTES).read_to_end(&mut said).await;
            let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
        };
        let all = async { tokio::join!(writing, reading, hearing, child.wait()).3 };
        let status = timeout(LONGEST, all).await.map_err(|_| SshError::Slow)??;
        let said = untrusted(&String::from_utf8_lossy(said.trim_ascii()), 1024);
        match status.code() {
            Some(0) => Ok(()),
            Some(NO_ROOT) => Err(SshError::NoRoot),
            Some(BROKEN) | None => Err(SshError::Lost(said)),
            Some(_) => Err(SshError::Failed(said)),
        }
    }

    /// Starts a script as root, with pipes.
    fn start(&self, script: &str, arguments: &[&str]) -> io::Result<Child> {
        let words: Vec<String> = arguments.iter().map(|word| shell_word(word)).collect();
        let script = format!(
            "export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nset -- {}\n{script}",
            words.join(" ")
        );
        let mut ssh = Command::from(self.command(&["-o", "BatchMode=yes"]));
        ssh.arg(format!("{AS_ROOT} {}", STANDARD.encode(script)));
        ssh.stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        ssh.kill_on_drop(true).spawn()
    }

    /// The content of a file. It ends early if the file cannot be read, so the caller has to check its size.
    pub(crate) fn read(&self, path: &str) -> impl Stream<Item = io::Result<Bytes>> + use<> {
        let next = async |mut child: Child| {
            let mut piece = Vec::new();
            if let Some(stdout) = &mut child.stdout {
                stdout.take(PIECE_BYTES).read_to_end(&mut piece).await?;
            }
            Ok((!piece.is_empty()).then(|| (piece.into(), child)))
        };
        let started = stream::iter([self.start(r#"cat -- "$1""#, &[path])]);
        started
            .map_ok(move |child| stream::try_unfold(child, next))
            .try_flatten()
    }

    /// A port on loopback that leads to `to` as this machine reaches it, until the handle is dropped.
    pub(crate) async fn tunnel(
        &self,
        to: &HostPort,
    ) -> io::Result<(SocketAddr, AbortOnDropHandle<()>)> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (local, session, to) = (listener.local_addr()?, self.clone(), to.to_string());
        let accepting = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut ssh = Command::from(session.command(&["-o", "BatchMode=yes", "-W", &to]));
                ssh.stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::null());
                let child = ssh.kill_on_drop(true).spawn();
                tokio::spawn(async move {
                    let mut child = child.ok()?;
                    let (mut from, mut to) = (child.stdout.take()?, child.stdin.take()?);
                    let (mut reader, mut writer) = stream.split();
                    tokio::select! {
                        copied = tokio::io::copy(&mut reader, &mut to) => copied.ok(),
                        copied = tokio::io::copy(&mut from, &mut writer) => copied.ok(),
                    }
                });
            }
        });
        Ok((local, AbortOnDropHandle::new(accepting)))
    }
}
