//! Runs scripts as root with the system's `ssh`, so that the user's keys, jump hosts and known hosts apply as they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use seedbed_clients::dialer::{Dialer, Network};
use seedbed_core::domain::ssh_destination;
use seedbed_core::domain::{HostPort, sha256_hex, shell_word, show, untrusted};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use zeroize::Zeroizing;

use crate::context::Connector;
use crate::context::transport::{LONGEST, Script, SshError, SshOptions, Transport};

/// The only command line that a login shell gets to see. It is the same in every shell, and its argument is base64.
const AS_ROOT: &str = "sh -c 's=$(echo \"$1\" | base64 -d); [ \"$(id -u)\" = 0 ] && exec sh -c \"$s\"; \
                       sudo -n true || exit 77; exec sudo -n sh -c \"$s\"' sh";
/// The same with sudo's password as the first line of the input. A sudo that does not ask must not pass it on to the script, and
/// one that refuses it must not take the rest for further attempts. sudo-rs 0.2 swallows up to 8 KiB after the password, so a longer
/// blank line follows that, of which the script drops the rest.
const WITH_PASSWORD: &str = "sh -c 's=$(echo \"$1\" | base64 -d); IFS= read -r p; [ \"$(id -u)\" = 0 ] && exec sh -c \"$s\"; \
                             sudo -nk sh -c : 2>/dev/null && exec sudo -n sh -c \"$s\"; \
                             printf \"%s\\n\" \"$p\" | sudo -Sk -p \"\" sh -c : || exit 78; \
                             { printf \"%s\\n%16384s\\n\" \"$p\" \"\"; exec cat; } | sudo -Sk -p \"\" sh -c \"read -r _; $s\"' sh";
const NO_ROOT: i32 = 77;
const WRONG_PASSWORD: i32 = 78;
/// The line after which the output is the script's. A login shell may print anything before.
const BEGIN: &str = "#seedbed";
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

/// Most bytes that a script may print, and most of one line and of its errors.
const OUTPUT_BYTES: u64 = 64 << 20;
const LINE_BYTES: u64 = 4096;
/// How much of a file is in memory at a time.
const PIECE_BYTES: u64 = 256 << 10;

/// Its connections end with it.
struct OpenSsh {
    connect_timeout: Duration,
    config: Option<PathBuf>,
    sockets: TempDir,
    sudo_password: Option<Zeroizing<String>>,
    logins: Semaphore,
    connected: Mutex<BTreeSet<String>>,
    /// By destination and target.
    tunnels: tokio::sync::Mutex<BTreeMap<(String, String), Tunnel>>,
}

/// The local end, and the task that serves it.
type Tunnel = (HostPort, AbortOnDropHandle<()>);

/// What `ssh` needs to use the connection to one machine.
struct Link {
    connect_timeout: Duration,
    config: Option<PathBuf>,
    socket: PathBuf,
    destination: String,
    sudo_password: Option<Zeroizing<String>>,
}

/// The connections of this computer.
pub(crate) struct System;

impl Connector for System {
    fn ssh(&self, options: SshOptions<'_>) -> io::Result<Arc<dyn Transport>> {
        Ok(Arc::new(OpenSsh {
            connect_timeout: options.connect_timeout,
            config: options.config.map(PathBuf::from),
            // The path of a socket has to be short.
            sockets: TempDir::with_prefix_in("seedbed-", "/tmp")?,
            sudo_password: options.sudo_password,
            logins: Semaphore::new(AT_ONCE),
            connected: Mutex::default(),
            tunnels: tokio::sync::Mutex::default(),
        }))
    }

    fn client(&self, config: kube::Config) -> kube::Result<kube::Client> {
        seedbed_clients::kube_ext::client::patient(config)
    }

    fn dialer(&self) -> &dyn Dialer {
        &Network
    }
}

impl OpenSsh {
    fn link(&self, destination: &str) -> Link {
        Link {
            connect_timeout: self.connect_timeout,
            config: self.config.clone(),
            socket: self.sockets.path().join(&sha256_hex(destination)[..16]),
            destination: ssh_destination(destination),
            sudo_password: self.sudo_password.clone(),
        }
    }
}

#[async_trait]
impl Transport for OpenSsh {
    async fn connect(&self, destination: &str, may_prompt: bool) -> Result<(), SshError> {
        let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
        if destination.is_empty()
            || destination.starts_with('-')
            || !destination.bytes().all(may_be)
        {
            return Err(SshError::Destination(show(destination)));
        }
        let _turn = self.logins.acquire().await;
        self.link(destination).log_in(may_prompt).await?;
        let mut connected = self
            .connected
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        connected.insert(destination.to_owned());
        Ok(())
    }

    async fn run(
        &self,
        destination: &str,
        script: Script<'_>,
        take: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), SshError> {
        let link = self.link(destination);
        if !link.socket.exists() {
            // Many connections may have ended together.
            let _turn = self.logins.acquire().await;
            link.log_in(false)
                .await
                .map_err(|error| SshError::Lost(error.to_string()))?;
        }
        let (mut child, mut stdin, stdout) = link.start(script).await?;
        let mut stderr = child.stderr.take().ok_or_else(no_pipes)?;
        // A script that ends early says why.
        let writing = async move { drop(stdin.write_all(script.input).await) };
        let reading = async {
            let (mut stdout, mut line) = (BufReader::new(stdout.take(OUTPUT_BYTES)), Vec::new());
            let greeting = skip_greeting(&mut stdout).await;
            while let Ok(1..) = (&mut stdout)
                .take(LINE_BYTES)
                .read_until(b'\n', &mut line)
                .await
            {
                take(String::from_utf8_lossy(line.trim_ascii_end()).into_owned());
                line.clear();
            }
            greeting.err()
        };
        let mut said = Vec::new();
        let hearing = async {
            let _ = (&mut stderr).take(LINE_BYTES).read_to_end(&mut said).await;
            let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
        };
        let all = async { tokio::join!(writing, reading, hearing, child.wait()) };
        let ((), instead, (), status) = timeout(LONGEST, all).await.map_err(|_| SshError::Slow)?;
        let errors = last_words(&String::from_utf8_lossy(&said));
        let said = instead.clone().unwrap_or_default() + &String::from_utf8_lossy(&said);
        let said = untrusted(said.trim(), 1024);
        match status?.code() {
            Some(0) if instead.is_none() => Ok(()),
            Some(NO_ROOT | WRONG_PASSWORD) if errors.contains("must have a tty") => {
                Err(SshError::Failed(format!(
                    "cannot become root: {errors}; log in as root, or add this line with visudo: Defaults !requiretty"
                )))
            }
            Some(NO_ROOT) => Err(SshError::NoRoot(errors)),
            Some(WRONG_PASSWORD) => Err(SshError::WrongPassword(errors)),
            Some(BROKEN) | None => Err(SshError::Lost(said)),
            Some(code) if said.is_empty() => Err(SshError::Failed(format!(
                "the script exited with code {code}"
            ))),
            Some(_) => Err(SshError::Failed(said)),
        }
    }

    fn read(&self, destination: &str, path: &str) -> BoxStream<'static, io::Result<Bytes>> {
        let (link, path) = (self.link(destination), path.to_owned());
        let started = async move {
            let (child, _, stdout) = link
                .start(Script {
                    text: r#"cat -- "$1""#,
                    arguments: &[&path],
                    input: &[],
                })
                .await?;
            let mut stdout = BufReader::new(stdout);
            skip_greeting(&mut stdout).await.map_err(io::Error::other)?;
            let next = async |(child, mut stdout): (Child, BufReader<ChildStdout>)| {
                let mut piece = Vec::new();
                (&mut stdout)
                    .take(PIECE_BYTES)
                    .read_to_end(&mut piece)
                    .await?;
                Ok((!piece.is_empty()).then(|| (piece.into(), (child, stdout))))
            };
            io::Result::Ok(stream::try_unfold((child, stdout), next))
        };
        stream::once(started).try_flatten().boxed()
    }

    async fn tunnel(&self, destination: &str, to: &HostPort) -> io::Result<HostPort> {
        let key = (destination.to_owned(), to.to_string());
        let mut tunnels = self.tunnels.lock().await;
        if let Some((local, _)) = tunnels.get(&key) {
            return Ok(local.clone());
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let local = HostPort {
            host: Ipv4Addr::LOCALHOST.to_string(),
            port: listener.local_addr()?.port(),
        };
        let link = self.link(destination);
        let to = to.to_string();
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(forward(
                    stream,
                    link.command(&["-o", "BatchMode=yes", "-W", &to]),
                ));
            }
        });
        tunnels.insert(key, (local.clone(), AbortOnDropHandle::new(accepting)));
        Ok(local)
    }
}

impl Drop for OpenSsh {
    fn drop(&mut self) {
        let connected = self
            .connected
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        for destination in std::mem::take(connected) {
            // One that does not hear this ends by itself.
            let _ = self
                .link(&destination)
                .command(&["-O", "exit"])
                .as_std_mut()
                .output();
        }
    }
}

impl Link {
    fn command(&self, options: &[&str]) -> Command {
        let mut ssh = Command::new("ssh");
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

    async fn log_in(&self, may_prompt: bool) -> Result<(), SshError> {
        // Otherwise a second try would only fail again, and keep its reason out of the error.
        let can_prompt =
            File::open("/dev/tty").is_ok() || std::env::var_os("SSH_ASKPASS").is_some();
        let may_prompt = may_prompt && can_prompt;
        let limit = format!("ConnectTimeout={}", self.connect_timeout.as_secs());
        let quiet = ["-o", "BatchMode=yes", "-o", &limit];
        let mut ssh = self.command(if may_prompt { &[] } else { &quiet });
        // Not a pipe: the process that keeps the connection would hold that open. Cloud images answer root with a hint.
        let path = self.socket.with_extension("log");
        let log = File::create(&path)?;
        ssh.arg("true")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?);
        if !may_prompt {
            ssh.stderr(log);
        }
        if ssh.status().await?.success() {
            return Ok(());
        }
        let mut said = Vec::new();
        File::open(path)?.take(LINE_BYTES).read_to_end(&mut said)?;
        let said = String::from_utf8_lossy(&said);
        if can_prompt
            && !may_prompt
            && (said.contains("Permission denied") || said.contains("Host key verification failed"))
        {
            return Err(SshError::Prompt);
        }
        let why = Some(last_words(&said)).filter(|why| !why.is_empty());
        Err(SshError::Connect(
            self.destination.clone(),
            why.unwrap_or_else(|| "see ssh's error above".to_owned()),
        ))
    }

    /// Starts a script as root. Its input is still to be written.
    async fn start(&self, script: Script<'_>) -> io::Result<(Child, ChildStdin, ChildStdout)> {
        let words: Vec<String> = script
            .arguments
            .iter()
            .map(|word| shell_word(word))
            .collect();
        let text = format!(
            "export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nprintf '\\n{BEGIN}\\n'\nset -- {}\n{}",
            words.join(" "),
            script.text
        );
        let as_root = self
            .sudo_password
            .as_ref()
            .map_or(AS_ROOT, |_| WITH_PASSWORD);
        let mut ssh = self.command(&["-o", "BatchMode=yes"]);
        ssh.arg(format!("{as_root} {}", STANDARD.encode(text)));
        ssh.stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = ssh.kill_on_drop(true).spawn()?;
        let (mut stdin, stdout) = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .ok_or_else(no_pipes)?;
        for part in self
            .sudo_password
            .iter()
            .flat_map(|password| [password.as_bytes(), b"\n"])
        {
            // If ssh has ended, its exit code says why.
            let _ = stdin.write_all(part).await;
        }
        Ok((child, stdin, stdout))
    }
}

/// The reason why ssh or sudo has failed. Banners and warnings come before it, and a jump host adds lines after it.
fn last_words(output: &str) -> String {
    const NOISE: [&str; 4] = [
        "Warning: Permanently added",
        "stdio forwarding failed",
        "Connection closed by UNKNOWN",
        "Connection to UNKNOWN",
    ];
    let lines = output.lines().map(str::trim);
    let lines: Vec<&str> = lines
        .filter(|line| !line.is_empty() && !NOISE.iter().any(|start| line.starts_with(start)))
        .collect();
    untrusted(&lines[lines.len().saturating_sub(3)..].join("; "), 600)
}

fn no_pipes() -> io::Error {
    io::Error::other("ssh has no pipes")
}

/// Reads up to the script's own output. If that never begins, the error has the start of what came instead.
async fn skip_greeting(output: &mut (impl AsyncBufReadExt + Unpin)) -> Result<(), String> {
    let (mut output, mut greeting, mut line) =
        (output.take(OUTPUT_BYTES), String::new(), Vec::new());
    while let Ok(1..) = (&mut output)
        .take(LINE_BYTES)
        .read_until(b'\n', &mut line)
        .await
    {
        if line.trim_ascii_end() == BEGIN.as_bytes() {
            return Ok(());
        } else if greeting.len() < 1024 {
            greeting += &String::from_utf8_lossy(&line);
        }
        line.clear();
    }
    Err(greeting)
}

/// Copies between a connection and `ssh -W`, until either ends.
async fn forward(mut stream: TcpStream, mut ssh: Command) -> Option<u64> {
    ssh.stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = ssh.kill_on_drop(true).spawn().ok()?;
    let (mut from, mut to) = child.stdout.take().zip(child.stdin.take())?;
    let (mut reader, mut writer) = stream.split();
    tokio::select! {
        copied = tokio::io::copy(&mut reader, &mut to) => copied.ok(),
        copied = tokio::io::copy(&mut from, &mut writer) => copied.ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_makes_a_url_and_an_ipv6_address_does_not() {
        assert_eq!(ssh_destination("me@host:2222"), "ssh://me@host:2222");
        for same in ["me@host", "me@fd00::22", "ssh://me@host:2222"] {
            assert_eq!(ssh_destination(same), same);
        }
    }

    #[tokio::test]
    async fn what_a_login_shell_prints_is_no_output_of_the_script() {
        let mut output = &b"no line feed\n#seedbed\n@time 1\n"[..];
        assert_eq!(
            (skip_greeting(&mut output).await, output),
            (Ok(()), &b"@time 1\n"[..])
        );
        assert_eq!(
            skip_greeting(&mut &b"log in as ubuntu\n"[..]).await,
            Err("log in as ubuntu\n".to_owned())
        );
    }

    #[test]
    fn the_reason_survives_banners_and_jump_hosts() {
        let reason = "channel 0: open failed: connect failed: No route to host";
        let output = format!(
            "{}{reason}
stdio forwarding failed
Connection closed by UNKNOWN port 65535
",
            "Authorized use only
"
            .repeat(40)
        );
        assert!(super::last_words(&output).ends_with(reason));
    }
}
