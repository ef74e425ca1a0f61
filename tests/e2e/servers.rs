//! From plain servers with SSH to a cluster that manages itself, with the README's two commands, and its first month.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::application::Since;
use testbed::clients::{Changes, Load, SOME};
use testbed::machine::Machine;
use testbed::rootfs::{self, Software};
use testbed::servers::Servers;
use testbed::wait::{Hopeless, block_until};
use testbed::{Component, StateDir, checkout};

use crate::stage::{MACHINES_LIMIT, tell};
use crate::{minimal, rescue, workloads};

const KUBECONFIG: &str = "/root/prod.seedbed/kubeconfig";
const CONTROL_PLANE: &str = "kubectl -n clusters get controlplanes.seedbed.dev prod";
pub const UP: &str = "seedbed up -f cluster.yaml";

#[test]
fn two_commands_make_a_cluster_that_manages_itself() {
    on_servers(4, "10.0.0.10", |site| {
        let [init, up] = commands_of_the_readme()?;
        site.run(&format!("{init} && fit-to-testbed cluster.yaml"))?;
        refuses_before_it_changes_anything(site, &up)?;
        comes_up_although_it_is_interrupted(site, &up)?;
        manages_itself(site)?;
        workloads::start_application(site)?;
        let since = Since::now();
        changes_an_argument_without_a_failed_request(site)?;
        takes_a_worker_and_lets_it_go(site)?;
        since.calls(&site.servers.servers)?.check_none_failed()?;
        has_one_holder_while_one_is_frozen(site)?;
        survives_the_loss_of_the_leader(site)
    });
}

/// Each server has a fault that the checks cannot see, or that comes after them. Once these are mended, kube-proxy crashes as it does without
/// `nf_conntrack`: a container may not size that table.
#[test]
fn up_says_why_it_waits() {
    on_servers(3, "10.0.0.10", |site| {
        let [init, up] = commands_of_the_readme()?;
        site.run(&format!(
            "{init} && fit-to-testbed cluster.yaml && grep -v -e kubeProxy: -e maxPerCore cluster.yaml >crashing.yaml"
        ))?;
        let image = format!(
            "registry.k8s.io/kube-apiserver:v{}",
            Component::Kubernetes.version()?
        );
        let ctr = "/usr/local/bin/ctr -n k8s.io images";
        let drop_in = "/etc/systemd/system/containerd.service.d/without.conf";
        let faults = [
            [
                "echo KUBELET_EXTRA_ARGS=--no-such-flag >>/etc/default/kubelet".to_owned(),
                "sed -i '$d' /etc/default/kubelet".to_owned(),
            ],
            [
                format!("printf '[Service]\\nExecStartPost=%s\\n' '{ctr} tag --force {image} kept.invalid/it:1' '{ctr} rm {image}' >{drop_in}"),
                format!("rm {drop_in} && {ctr} tag kept.invalid/it:1 {image}"),
            ],
            [
                "nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; \
                 add rule inet wall in ip saddr != 10.0.0.13 tcp dport 2380 drop; \
                 add chain inet wall out { type filter hook output priority 0; }; add rule inet wall out tcp dport 2380 drop'".to_owned(),
                "nft delete table inet wall".to_owned(),
            ],
        ];
        let on = |index: usize, step: usize| {
            site.servers.servers[index]
                .shell_output(&faults[index][step])
                .map(drop)
        };
        on(0, 0).and(on(1, 0))?;
        site.run("seedbed up -f crashing.yaml >said 2>&1 & echo $! >pid")?;
        let says = |wanted: &[&str]| {
            block_until(&format!("up to say {wanted:?}"), MACHINES_LIMIT, || {
                let said = site.run("cat said")?;
                ensure!(site.run("kill -0 $(cat pid)").is_ok(), Hopeless(said));
                ensure!(wanted.iter().all(|text| said.contains(text)), "{said}");
                Ok(())
            })
        };
        says(&["server-3: sending Seedbed"])?;
        on(2, 0)?;
        says(&[
            "kubelet keeps exiting on server-1",
            "unknown flag: --no-such-flag",
            "server-2 cannot pull an image",
            &image,
            "server-3 listens at 10.0.0.13:2380, but does not answer",
        ])?;
        (0..3).try_for_each(|index| on(index, 1))?;
        says(&["pod kube-proxy-", "nf_conntrack"])?;
        block_until("the status to name kube-proxy", MACHINES_LIMIT, || {
            let (_, status) = site.attempt("seedbed status prod -n clusters")?;
            ensure!(status.contains("logs pod/kube-proxy-"), "{status}");
            Ok(())
        })?;
        tell("servers", &site.run("kill $(cat pid); cat said")?);
        site.run(&up)?;
        site.run("kubectl -n kube-system get deployment coredns -o jsonpath={.status.readyReplicas} | grep .").map(drop)
    });
}

#[test]
fn a_cluster_with_ipv6_is_taken_over_by_helm_and_replaces_a_machine() {
    on_servers(3, "fd00:10::10", |site| {
        let init = "seedbed init ubuntu@10.0.0.{11,12,13} --virtual-ip fd00:10::10 >cluster.yaml";
        site.run(&format!("{init} && fit-to-testbed cluster.yaml && {UP}"))?;
        has_one_holder_while_one_is_frozen(site)?;
        let generation =
            "kubectl -n seedbed-system get deployment seedbed -o jsonpath={.metadata.generation}";
        let before = site.run(generation)?;
        site.run("helm upgrade --install seedbed charts/seedbed -n seedbed-system -f prod.seedbed/values.yaml")?;
        ensure!(
            site.run(generation)? == before,
            "Helm has changed the operator"
        );
        site.run("echo server-3 | seedbed reset prod server-3 -n clusters --return")?;
        site.run("seedbed deliver prod server-3 -n clusters --yes")?;
        site.awaits("{.status.readyMachines} {.status.etcdMembers}", "3/3 3/3")
    });
}

/// The laptop's files are those of the first day, and stay so.
#[test]
fn a_cluster_upgrades_itself_to_the_next_minor_release_and_is_rescued_with_it() {
    on_servers(4, "10.0.0.10", |site| {
        let older = testbed::build::OLDER_RELEASES[testbed::build::OLDER_RELEASES.len() - 1];
        let (software, images) = (Software::of_release(older)?, site.state.join("older.tar"));
        let servers = &site.servers.servers;
        rootfs::write_images(&software, &images)?;
        for server in servers {
            fs::copy(&images, server.file("/srv/older.tar"))?;
            let kubelet = testbed::build::of_release("kubelet", older)?;
            fs::copy(kubelet, server.file("/usr/bin/kubelet"))?;
        }
        let [init, _] = commands_of_the_readme()?;
        let init = init.replace(" >", " --worker ubuntu@10.0.0.14 >");
        let as_older = format!(
            "cp cluster.yaml newer.yaml && sed -i 's/^  version: .*/  version: v{older}/' cluster.yaml"
        );
        site.run(&format!(
            "{init} && fit-to-testbed cluster.yaml && {as_older} && {UP}"
        ))?;
        workloads::start_application(site)?;
        let laptop = &site.servers.laptop;
        let load = Load::begin(
            site.state,
            &laptop.file(KUBECONFIG),
            Some(laptop.namespace()),
            &SOME,
        )?;
        let since = Since::now();
        site.run("kubectl apply -f newer.yaml")?;
        let is_upgraded = || {
            let kubelets = site
                .run("kubectl get nodes -o jsonpath={.items[*].status.nodeInfo.kubeletVersion}")?;
            ensure!(kubelets == [minimal::VERSION; 4].join(" "), "{kubelets}");
            site.run("seedbed plan prod -n clusters && seedbed plan prod-workers -n clusters")?;
            let grep = format!(
                "grep kube-apiserver:{} /etc/kubernetes/manifests/*",
                minimal::VERSION
            );
            servers[..3]
                .iter()
                .try_for_each(|server| server.shell_output(&grep).map(drop))
        };
        block_until("the upgrade", 2 * MACHINES_LIMIT, is_upgraded)?;
        let (requests, calls) = (load.end()?, since.calls(servers)?);
        tell("servers", &format!("upgraded: {requests:?} {calls:?}"));

        servers[..2].iter().try_for_each(Machine::power_off)?;
        tell(
            "servers",
            &site.run("seedbed restore -f cluster.yaml --yes --lost server-1 --lost server-2")?,
        );
        rescue::turn_on_together(&servers[..2])?;
        rescue::is_whole(site, "seedbed status -f cluster.yaml")?;
        block_until(
            "the release from before the rescue",
            MACHINES_LIMIT,
            is_upgraded,
        )?;
        requests.check_nothing_failed(Changes::rollouts(1))?;
        calls.check_none_failed()
    });
}

/// The two lines that the README begins with.
pub fn commands_of_the_readme() -> Result<[String; 2]> {
    let readme = fs::read_to_string(checkout().join("README.md"))?;
    let line = |start| readme.lines().find(|line| line.starts_with(start));
    let [init, up] = ["seedbed init ", "seedbed up "].map(|start| line(start).map(str::to_owned));
    Ok([
        init.context("no seedbed init")?,
        up.context("no seedbed up")?,
    ])
}

fn refuses_before_it_changes_anything(site: &Site, up: &str) -> Result<()> {
    let said = site.fails(&format!(
        "sed 's/^[*]/10.0.0.11,10.0.0.12,198.18.0.3/' .ssh/known_hosts >fewer && \
         (cat .ssh/config; printf 'Host *\\n  UserKnownHostsFile /root/fewer\\n  StrictHostKeyChecking yes\\n') >strict && \
         {up} --ssh-config strict"
    ))?;
    ensure!(said.contains("Host key verification failed"), "{said}");

    let busy = &site.servers.servers[1];
    busy.shell_output("systemd-run -q --unit busy socat TCP-LISTEN:2379,fork /dev/null")?;
    let said = site.fails(up)?;
    ensure!(
        said.contains("server-2: [ports] port 2379 is in use"),
        "{said}"
    );
    for server in &site.servers.servers {
        let is_changed =
            ["/etc/kubernetes", "/var/lib/seedbed"].map(|path| server.file(path).exists());
        ensure!(is_changed == [false; 2], "{} was changed", server.name());
    }
    busy.shell_output("systemctl stop busy").map(drop)
}

/// The laptop reaches the servers only through the jump host meanwhile.
fn comes_up_although_it_is_interrupted(site: &Site, up: &str) -> Result<()> {
    site.run("ip address delete 10.0.0.4/24 dev eth0")?;
    let began = Instant::now();
    let script = format!("cd && exec {up} 2>&1 <&-");
    let mut command = site.servers.laptop.command(&["bash", "-c", &script])?;
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut said = String::new();
    for line in BufReader::new(child.stdout.take().context("no pipe")?).lines() {
        let line = line?;
        tell("servers", &line);
        if line == "server-1: installing containerd" {
            // For longer than ssh stays silent.
            site.servers.servers[0].shell_output(
                "nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; \
                 add rule inet cut in tcp dport 22 reject with tcp reset' && sleep 7 && nft delete table inet cut",
            )?;
        }
        said += &line;
        if line.starts_with("seedbed: installing seedbed.invalid") {
            // nsenter has forked the command, and ends with it.
            let children = format!("/proc/{0}/task/{0}/children", child.id());
            let mut kill = std::process::Command::new("kill");
            kill.args(["-KILL", fs::read_to_string(children)?.trim()])
                .status()?;
            break;
        }
    }
    ensure!(
        !child.wait()?.success() && said.contains("seedbed: installing"),
        "{said}"
    );
    ensure!(said.contains("server-1: connection lost"), "{said}");
    let said = site.run(up)?;
    ensure!(
        said.contains("prod is ready") && !said.contains("writing files"),
        "{said}"
    );
    tell("servers", &format!("up after {:.0?}", began.elapsed()));
    site.run("ip address add 10.0.0.4/24 dev eth0").map(drop)
}

fn manages_itself(site: &Site) -> Result<()> {
    let nodes = site.run(
        r#"kubectl get nodes -o jsonpath='{range .items[*]}{.status.addresses[0].address}={.status.conditions[?(@.type=="Ready")].status} {end}'"#,
    )?;
    ensure!(
        nodes == "10.0.0.11=True 10.0.0.12=True 10.0.0.13=True",
        "{nodes}"
    );
    let holder = site.holder()?.name();
    let wanted = format!("true {holder} 4 True");
    let up_to_date = r#"{.status.conditions[?(@.type=="UpToDate")].status}"#;
    let fields = "{.status.selfHosted} {.status.virtualIP.machine} {.status.addons[0].objects}";
    site.awaits(&format!("{fields} {up_to_date}"), &wanted)?;
    for object in [
        "-n clusters controlplanes.seedbed.dev prod",
        "namespace clusters",
    ] {
        let said = site.fails(&format!("kubectl delete --dry-run=server {object}"))?;
        ensure!(said.contains("is protected"), "{said}");
    }
    // Through Flannel, from a machine to the pods of all others.
    site.run("kubectl -n kube-system rollout status deployment coredns --timeout=3m")?;
    // A pod that was evicted to spread them is still listed for some seconds.
    block_until("the pods of CoreDNS to answer", MACHINES_LIMIT, || {
        let pods = site.run(
            "kubectl -n kube-system get pods -l k8s-app=kube-dns -o jsonpath={.items[*].status.podIP}",
        )?;
        ensure!(pods.split_whitespace().count() == 2, "{pods}");
        for server in &site.servers.servers[..3] {
            server.shell_output(&format!(
                "for pod in {pods}; do ping -c 1 -w 20 $pod || exit; done"
            ))?;
        }
        Ok(())
    })?;

    let plain = site.run("grep -rlE 'PRIVATE KEY|tls.key' prod.seedbed; ls prod.seedbed")?;
    ensure!(
        plain == "keys.age\nkubeconfig\nmanifests.txt\nrecipients.txt\nseen.json\nvalues.yaml",
        "{plain}"
    );
    let copy = "age -d -i .config/seedbed/identity.txt prod.seedbed/keys.age | sed -n 's/^ *secrets.json: //p' | base64 -d";
    site.run(&format!(
        r#"{copy} | grep -qF "$(kubectl -n clusters get secret prod-ca -o 'jsonpath={{.data.tls\.key}}')""#
    ))?;

    let who = site.run(
        "seedbed kubeconfig prod -n clusters --user ada --group dev --group 'on call' >ada && \
         kubectl --kubeconfig ada auth whoami -o 'jsonpath={.status.userInfo.username} {.status.userInfo.groups}'",
    )?;
    ensure!(
        who == r#"ada ["dev","on call","system:authenticated"]"#,
        "{who}"
    );

    let state = format!(
        "{CONTROL_PLANE} -o jsonpath={{.metadata.generation}}; kubectl get pods -A -o jsonpath={{.items[*].metadata.uid}}"
    );
    let before = site.run(&state)?;
    let said = site.run(&format!("{UP} && seedbed deliver prod -n clusters --yes"))?;
    ensure!(
        !said.contains("installing") && said.contains("server-3: is set up"),
        "{said}"
    );
    ensure!(
        site.run(&state)? == before,
        "a second run has changed something"
    );
    Ok(())
}

fn changes_an_argument_without_a_failed_request(site: &Site) -> Result<()> {
    let (holder, laptop) = (site.holder()?.name(), &site.servers.laptop);
    let load = Load::begin(
        site.state,
        &laptop.file(KUBECONFIG),
        Some(laptop.namespace()),
        &SOME,
    )?;
    let argument = r"\n    - {name: event-ttl, value: 2h}";
    site.run(&format!(
        "sed -i 's/^    extraArgs:$/&{argument}/' cluster.yaml && kubectl apply -f cluster.yaml"
    ))?;
    block_until("the argument on all machines", MACHINES_LIMIT, || {
        let running =
            site.run("kubectl -n kube-system get pods -l component=kube-apiserver -o yaml")?;
        ensure!(
            running.matches("--event-ttl=2h").count() == 3,
            "not all have it"
        );
        Ok(())
    })?;
    site.awaits(
        "{.status.observedGeneration} {.status.rollout.phase}",
        "2 Idle",
    )?;
    load.end()?.check_nothing_failed(Changes::rollouts(1))?;
    ensure!(site.holder()?.name() == holder, "the address has moved");
    let log = site.run("kubectl -n kube-system logs seedbed-agent-server-1")?;
    ensure!(!log.contains("ERROR"), "{log}");
    Ok(())
}

fn takes_a_worker_and_lets_it_go(site: &Site) -> Result<()> {
    site.run(&format!(
        "seedbed init ubuntu@10.0.0.{{11,12,13}} --virtual-ip 10.0.0.10 --worker ubuntu@10.0.0.14 >all.yaml && \
         fit-to-testbed all.yaml && (echo ---; sed -n '/^kind: NodePool/,/^---/p' all.yaml | sed '1i apiVersion: seedbed.dev/v1alpha1') \
         | sed 's|^    address: .*|&\\n    providerID: testbed://four|' >>cluster.yaml && {UP}"
    ))?;
    let node = site.run(
        "kubectl get node server-4 -o 'jsonpath={.spec.providerID} {.status.addresses[0].address}'",
    )?;
    ensure!(node == "testbed://four 10.0.0.14", "{node}");

    // A volume that a process keeps busy. In `pods`, the kubelet itself would empty it as an orphan.
    let (worker, volume) = (&site.servers.servers[3], "/var/lib/kubelet/plugins/a b");
    worker.shell_output(&format!(
        "mkdir -p /srv/data '{volume}' && echo precious >/srv/data/file && mount --bind /srv/data '{volume}' && \
         systemd-run -q --unit busy -p Type=exec --working-directory '{volume}' sleep 600"
    ))?;
    let reset = "echo server-4 | seedbed reset prod-workers server-4 -n clusters";
    let said = site.fails(reset)?;
    ensure!(
        said.contains(&format!("{volume} is still mounted")),
        "{said}"
    );
    worker.shell_output("test -e /etc/kubernetes/pki/ca.crt && systemctl stop busy")?;
    site.run(reset)?;
    let left = worker.shell_output(
        "cat /srv/data/file; find /etc/kubernetes /etc/seedbed /var/lib/kubelet -mindepth 1",
    )?;
    ensure!(left.trim() == "precious", "left: {left}");
    site.fails("kubectl get node server-4").map(drop)
}

fn has_one_holder_while_one_is_frozen(site: &Site) -> Result<()> {
    let frozen = site.holder()?;
    frozen.shell_output("systemctl kill -s STOP seedbed-virtual-ip")?;
    site.moves_away_from(frozen)?;
    frozen.shell_output("systemctl kill -s CONT seedbed-virtual-ip")?;
    for _ in 0..20 {
        ensure!(
            site.holder()?.name() != frozen.name(),
            "it has taken the address again"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}

fn survives_the_loss_of_the_leader(site: &Site) -> Result<()> {
    let leader = "kubectl -n seedbed-system get lease seedbed -o jsonpath={.spec.holderIdentity}";
    let node = block_until("a leader", MACHINES_LIMIT, || {
        site.run(&format!(
            r#"kubectl -n seedbed-system get pod "$({leader} | cut -d_ -f1)" -o jsonpath={{.spec.nodeName}}"#
        ))
    })?;
    let mut servers = site.servers.servers.iter();
    let lost = servers
        .find(|server| server.name() == node)
        .context("no such server")?;
    lost.unplug()?;
    site.moves_away_from(lost)?;
    site.awaits("{.status.readyMachines}", "2/3")?;
    block_until("calls without it", Duration::from_secs(200), || {
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(8));
        since
            .calls(
                site.servers
                    .servers
                    .iter()
                    .filter(|server| server.name() != lost.name()),
            )?
            .check_none_failed()
    })
}

pub struct Site<'a> {
    pub state: &'a StateDir,
    pub servers: Servers,
    virtual_ip: &'a str,
}

pub fn on_servers(count: u8, virtual_ip: &str, test: impl FnOnce(&Site) -> Result<()>) {
    let state = &StateDir::for_test("servers").unwrap();
    let servers = Servers::start(state, count).unwrap();
    let site = Site {
        state,
        servers,
        virtual_ip,
    };
    if let Err(error) = test(&site) {
        let status = site.run(&format!(
            "{CONTROL_PLANE} -o jsonpath={{.status}}; kubectl get pods -A -o wide"
        ));
        let journals = site.servers.servers.iter().flat_map(|server| {
            ["kubelet", "seedbed-virtual-ip"].map(|unit| {
                format!(
                    "--- {unit} of {}\n{}\n",
                    server.name(),
                    server.journal_tail(unit)
                )
            })
        });
        panic!("{error:#}\n{status:?}\n{}", journals.collect::<String>());
    }
}

impl Site<'_> {
    /// Runs a line of bash on the laptop. Returns all that it has printed.
    pub fn run(&self, line: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt(line)?;
        ensure!(has_succeeded, "{line}:\n{said}");
        Ok(said)
    }

    pub fn fails(&self, line: &str) -> Result<String> {
        let (has_succeeded, said) = self.attempt(line)?;
        ensure!(!has_succeeded, "{line} has succeeded:\n{said}");
        Ok(said)
    }

    pub fn attempt(&self, line: &str) -> Result<(bool, String)> {
        let script = format!("cd; export KUBECONFIG={KUBECONFIG}; exec 2>&1; {line}");
        let done = self
            .servers
            .laptop
            .command(&["bash", "-c", &script])?
            .output()?;
        let said = String::from_utf8_lossy(done.stdout.trim_ascii()).into_owned();
        Ok((done.status.success(), said))
    }

    /// Waits until these fields of the ControlPlane are as `wanted`.
    pub fn awaits(&self, fields: &str, wanted: &str) -> Result<()> {
        block_until(&format!("{fields} to be {wanted}"), MACHINES_LIMIT, || {
            let found = self.run(&format!(
                "{CONTROL_PLANE} --request-timeout=5s -o 'jsonpath={fields}'"
            ))?;
            ensure!(found == wanted, "{found}");
            Ok(())
        })
    }

    /// The machine that has the virtual IP. Two are a failure.
    fn holder(&self) -> Result<&Machine> {
        let mut holders = Vec::new();
        for server in &self.servers.servers {
            if !server
                .exec(&["ip", "address", "show", "to", self.virtual_ip])?
                .trim()
                .is_empty()
            {
                holders.push(server);
            }
        }
        ensure!(
            holders.len() < 2,
            Hopeless("two machines have the address".to_owned())
        );
        holders.pop().context("no machine has the address")
    }

    fn moves_away_from(&self, machine: &Machine) -> Result<()> {
        let began = Instant::now();
        block_until("another holder", MACHINES_LIMIT, || {
            ensure!(self.holder()?.name() != machine.name(), "it is still there");
            self.run("kubectl get --raw /readyz --request-timeout=2s")
        })?;
        tell(
            "servers",
            &format!("the API answers after {:.0?}", began.elapsed()),
        );
        Ok(())
    }
}
