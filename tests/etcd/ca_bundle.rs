//! Replaces the CA of three real members: first a bundle of both CAs, then new leaves, then only the new CA. etcd reads leaves
//! at each handshake, and CAs only when it starts.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use testbed::process::Spawn;
use testbed::wait::{LIMIT, block_until};
use testbed::{Component, Process, StateDir, build, progress};

const MEMBERS: [usize; 3] = [1, 2, 3];
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// Each CA has its certificate in `<name>.crt`, and a leaf with its key in `<name>.pem`.
const OLD: &str = "old";
const NEW: &str = "new";

#[test]
fn etcd_3_6_trusts_a_bundle_after_a_restart() -> Result<()> {
    replace_ca(Component::Etcd36, 202)
}

#[test]
fn etcd_3_7_trusts_a_bundle_after_a_restart() -> Result<()> {
    replace_ca(Component::Etcd, 203)
}

fn replace_ca(etcd: Component, place: u8) -> Result<()> {
    let mut cluster = Cluster::found(etcd, place)?;

    for member in MEMBERS {
        cluster.copy("both.crt", &format!("m{member}.crt"))?;
    }
    for member in MEMBERS {
        cluster.check(member, OLD, &[OLD])?;
        cluster.restart(member, OLD)?;
        cluster.check(member, OLD, &[OLD, NEW])?;
    }

    for member in MEMBERS {
        cluster.copy("new.pem", &format!("m{member}.pem"))?;
        cluster.check(member, NEW, &[OLD, NEW])?;
        // Peers keep their connections. Only a restart shows that those with leaves of different CAs accept each other.
        cluster.restart(member, NEW)?;
    }

    for member in MEMBERS {
        cluster.copy("new.crt", &format!("m{member}.crt"))?;
    }
    for member in MEMBERS {
        cluster.check(member, NEW, &[OLD, NEW])?;
        cluster.restart(member, NEW)?;
        cluster.check(member, NEW, &[NEW])?;
    }
    Ok(())
}

/// Members that use TLS with clients and peers. Each trusts the CAs in `m<member>.crt`, and presents `m<member>.pem`.
struct Cluster {
    processes: [Option<Process>; 3],
    state: StateDir,
    programs: PathBuf,
    /// The first three numbers of the members' addresses.
    network: String,
}

impl Cluster {
    /// Starts all members with the old CA. `place` selects their network, as in `etcd_model`.
    fn found(etcd: Component, place: u8) -> Result<Self> {
        let mut cluster = Self {
            processes: Default::default(),
            state: StateDir::for_test("etcd-bundle")?,
            programs: build::ensure(etcd)?,
            network: format!("127.{}.{place}", 64 + std::process::id() % 128),
        };
        let both = [cluster.create_ca(OLD)?, cluster.create_ca(NEW)?].concat();
        std::fs::write(cluster.state.join("both.crt"), both)?;
        for member in MEMBERS {
            cluster.copy("old.crt", &format!("m{member}.crt"))?;
            cluster.copy("old.pem", &format!("m{member}.pem"))?;
            cluster.start(member)?;
        }
        for member in MEMBERS {
            cluster.write(member, OLD)?;
        }
        Ok(cluster)
    }

    /// Writes a CA and its leaf, and returns the CA's certificate.
    fn create_ca(&self, name: &str) -> Result<String> {
        let (ca_pem, issuer) = crate::authority::create()?;
        std::fs::write(self.state.join(format!("{name}.crt")), &ca_pem)?;

        let mut addresses = MEMBERS.map(|member| self.address(member)).to_vec();
        // etcd also checks the address that a peer connects from.
        addresses.push("127.0.0.1".to_owned());
        let mut leaf = CertificateParams::new(addresses)?;
        leaf.distinguished_name.push(DnType::CommonName, "etcd");
        leaf.use_authority_key_identifier_extension = true;
        leaf.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = KeyPair::generate()?;
        let pair = [leaf.signed_by(&key, &issuer)?.pem(), key.serialize_pem()];
        std::fs::write(self.state.join(format!("{name}.pem")), pair.concat())?;
        Ok(ca_pem)
    }

    fn copy(&self, from: &str, to: &str) -> Result<()> {
        std::fs::copy(self.state.join(from), self.state.join(to))?;
        Ok(())
    }

    fn address(&self, member: usize) -> String {
        format!("{}.{member}", self.network)
    }

    fn url(&self, member: usize, port: u16) -> String {
        format!("https://{}:{port}", self.address(member))
    }

    fn start(&mut self, member: usize) -> Result<()> {
        let name = format!("m{member}");
        let (client, peer) = (self.url(member, CLIENT_PORT), self.url(member, PEER_PORT));
        let initial = MEMBERS.map(|other| format!("m{other}={}", self.url(other, PEER_PORT)));
        let mut command = Command::new(self.programs.join("etcd"));
        command
            .current_dir(self.state.path())
            .env("GOMAXPROCS", "1")
            .args(["--heartbeat-interval=50", "--election-timeout=500"])
            .args(["--log-level=warn", "--unsafe-no-fsync"])
            .arg(format!("--name={name}"))
            .arg(format!("--listen-peer-urls={peer}"))
            .arg(format!("--initial-advertise-peer-urls={peer}"))
            .arg(format!("--listen-client-urls={client}"))
            .arg(format!("--advertise-client-urls={client}"))
            .arg(format!("--initial-cluster={}", initial.join(",")));
        for side in ["", "peer-"] {
            command
                .arg(format!("--{side}client-cert-auth"))
                .arg(format!("--{side}trusted-ca-file={name}.crt"))
                .arg(format!("--{side}cert-file={name}.pem"))
                .arg(format!("--{side}key-file={name}.pem"));
        }
        let process = Process::spawn(&self.state, &name, &command, &Spawn::default())?;
        self.processes[member - 1] = Some(process);
        Ok(())
    }

    /// Restarts a member. A client of this CA writes through the others while it is away, and then through it.
    fn restart(&mut self, member: usize, client: &str) -> Result<()> {
        if let Some(process) = self.processes[member - 1].take() {
            process.kill()?;
        }
        for other in MEMBERS.into_iter().filter(|other| *other != member) {
            self.write(other, client)?;
        }
        self.start(member)?;
        self.write(member, client)
    }

    /// Repeats a write until it succeeds, because the members may be electing a leader.
    fn write(&self, member: usize, client: &str) -> Result<()> {
        let mut put = Command::new(self.programs.join("etcdctl"));
        put.current_dir(self.state.path())
            .arg(format!("--endpoints={}", self.url(member, CLIENT_PORT)))
            .arg(format!("--cert={client}.pem"))
            .arg(format!("--key={client}.pem"))
            .args(["--cacert=both.crt", "--command-timeout=1s", "put", "a", "b"]);
        block_until(&format!("a write through m{member}"), LIMIT, || {
            for process in self.processes.iter().flatten() {
                process.check()?;
            }
            progress::output(&mut put).map(drop)
        })
    }

    /// Checks on both ports that a member presents a leaf of one CA, and accepts the leaves of these CAs and no others.
    fn check(&self, member: usize, presents: &str, accepts: &[&str]) -> Result<()> {
        for port in [CLIENT_PORT, PEER_PORT] {
            for client in [OLD, NEW] {
                let mut curl = Command::new("curl");
                // The peer port offers HTTP/2, but does not answer it.
                curl.current_dir(self.state.path())
                    .args(["--http1.1", "--silent", "--show-error", "--fail"])
                    .args(["--noproxy", "*", "--max-time", "60"])
                    .args(["--cacert", &format!("{presents}.crt")])
                    .args(["--cert", &format!("{client}.pem")])
                    .arg(format!("{}/version", self.url(member, port)));
                let answer = progress::output(&mut curl);
                ensure!(
                    answer.is_ok() == accepts.contains(&client),
                    "port {port} of m{member} should accept {accepts:?}, but a leaf of the {client} CA gets {answer:?}"
                );
            }
        }
        Ok(())
    }
}
