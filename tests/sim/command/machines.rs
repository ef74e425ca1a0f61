//! Commands about machines and what runs on them.

use seedbed::domain::{ClusterId, MemberId};
use seedbed::machine::member::MemberFault;
use seedbed::membership::ListedMember;

use super::Told;
use crate::agent::Agent;
use crate::machine::Machine;
use crate::world::World;

const UNKNOWN: &str = "no such command";

pub fn carry_out(world: &mut World, words: &[&str], line: &str) -> Told {
    let rest = |from: usize| words[from..].join(" ");
    match *words {
        ["machine" | "machines", ..] => {
            let (_, list) = line.split_once(' ').ok_or(UNKNOWN)?;
            let verbs = [" boot", " lose", " come", " is ", " are "];
            let at = verbs.iter().filter_map(|verb| list.find(verb)).min();
            let (names, what) = list.split_at(at.ok_or(UNKNOWN)?);
            let failed = names.split(", ").filter_map(|name| {
                let why = power_and_disk(world, name, what.trim()).err()?;
                Some(format!("{name}: {why}"))
            });
            return Ok(failed.collect());
        }
        ["agent", "on", name, what @ ("stops" | "starts")] => {
            agent(world, name)?.is_stopped = what == "stops"
        }
        [
            "agent",
            "on",
            name,
            "does",
            "not",
            "listen",
            "after",
            "its",
            "update",
        ] => agent(world, name)?.loses_next = true,
        ["kubelet", "on", name, what @ ("stops" | "starts")] => {
            machine(world, name)?.is_kubelet_stopped = what == "stops"
        }
        ["API", "server", "on", name, "ends", "at", "its", "start"] => {
            machine(world, name)?.is_api_server_down = true
        }
        ["static", "pods", "on", name, ref what @ ..] | ["kubelet", "on", name, ref what @ ..] => {
            agent(world, name)?.goes_back = match what.join(" ").as_str() {
                "do not start with new files" | "does not start with new files" => true,
                "start with new files" | "starts with new files" => false,
                _ => return Err(UNKNOWN.to_owned()),
            };
        }
        ["kubelet", version, "is", "installed", "on", name] => {
            agent(world, name)?.installed_kubelet =
                Some(version.parse().map_err(|_| "no version")?);
        }
        ["file", path, "on", name, "is", "edited"] => {
            agent(world, name)?.edited.insert(path.to_owned());
            let disk = &mut machine(world, name)?.disk;
            let mode = disk.file(path).map_or(0o600, |file| file.mode);
            let content = [disk.read(path).unwrap_or_default(), b"# edited\n".to_vec()].concat();
            disk.write(path, mode, content);
        }
        ["etcd", "on", name, ..] => member(world, name, &rest(3))?,
        ["etcd", "of", cluster, ..] => etcd(world, cluster, &words[3..])?,
        _ => workload(world, words)?,
    }
    Ok(Vec::new())
}

fn machine<'a>(world: &'a mut World, name: &str) -> Result<&'a mut Machine, &'static str> {
    world.machines.get_mut(name).ok_or("it has not booted")
}

fn agent<'a>(world: &'a mut World, name: &str) -> Result<&'a mut Agent, &'static str> {
    machine(world, name)?
        .agent
        .as_mut()
        .ok_or("it has no agent")
}

fn power_and_disk(world: &mut World, name: &str, what: &str) -> Result<(), String> {
    match what {
        _ if what.starts_with("boot") => {
            world.boot(name, what.split_once(" from ").map(|(_, secret)| secret))?
        }
        "loses power" | "lose power" => machine(world, name)?.is_on = false,
        "comes back" | "come back" => machine(world, name)?.is_on = true,
        "is patched" => agent(world, name)?.host.reboot_required = true,
        "is cut off" => machine(world, name)?.is_cut_off = true,
        "is reached again" => machine(world, name)?.is_cut_off = false,
        "is full" | "is emptied" => agent(world, name)?.disk_pressure = what == "is full",
        _ => return Err(UNKNOWN.to_owned()),
    }
    Ok(())
}

fn member(world: &mut World, name: &str, what: &str) -> Result<(), &'static str> {
    let machine = machine(world, name)?;
    match what {
        "stops" | "starts" => machine.is_etcd_stopped = what == "stops",
        "has damaged data" => machine.etcd_fault = Some(MemberFault::Damaged),
        "has damaged data again" => machine.etcd_fault = Some(MemberFault::DamagedAgain),
        "has a full disk" => machine.etcd_fault = Some(MemberFault::DiskFull),
        "answers for another cluster" => machine.other_cluster = Some(ClusterId(0xbad)),
        "is corrupt" => {
            let (founding, data_of) = machine
                .founding
                .clone()
                .zip(machine.data_of.clone())
                .ok_or("it has no member")?;
            let etcd = world.etcds.get_mut(&founding).unwrap();
            etcd.corrupt = etcd
                .members
                .iter()
                .find(|member| member.name == data_of)
                .map(|member| member.id);
        }
        _ => return Err(UNKNOWN),
    }
    Ok(())
}

fn etcd(world: &mut World, cluster: &str, what: &[&str]) -> Result<(), &'static str> {
    let cluster = world
        .seed
        .get("EtcdCluster", cluster)
        .ok_or("it is not there")?;
    let founding = cluster
        .text("/status/ledger/founding/token")
        .ok_or("it is not founded")?;
    let etcd = world
        .etcds
        .get_mut(founding)
        .ok_or("no member has started")?;
    match *what {
        ["lists", "a", "stranger"] => etcd.members.push(ListedMember {
            id: MemberId(0xa11e),
            name: "stranger".to_owned(),
            peer_urls: vec!["https://198.18.0.99:2380".to_owned()],
            client_urls: vec!["https://198.18.0.99:2379".to_owned()],
            is_learner: false,
        }),
        ["lists", "a", "learner", "that", "never", "starts"] => etcd.members.push(ListedMember {
            id: MemberId(0xa11e),
            name: String::new(),
            peer_urls: vec!["https://198.18.0.99:2380".to_owned()],
            client_urls: Vec::new(),
            is_learner: true,
        }),
        ["loses", "member", name] => etcd.members.retain(|member| member.name != name),
        ["has", "revision", number] => etcd.revision = number.parse().map_err(|_| "no number")?,
        ["is", "restored", "from", "a", "snapshot"] => etcd.restore(),
        ["refuses", "changes"] => etcd.refuses = Some("etcdserver: unhealthy cluster"),
        ["takes", "changes"] => etcd.refuses = None,
        _ => return Err(UNKNOWN),
    }
    Ok(())
}

/// Carries out a command about a workload cluster: the one it names, or else the first one.
fn workload(world: &mut World, words: &[&str]) -> Result<(), &'static str> {
    let now = world.clock.now();
    let workload = match *words {
        ["node", name, "is", "locked", "out"] => {
            return world
                .lock_out(name, true)
                .ok_or("it has no agent or no Node");
        }
        ["node", _, "of", cluster, ..] => world.workloads.get_mut(cluster),
        _ => world.workloads.values_mut().next(),
    };
    let workload = workload.ok_or("no such cluster serves")?;
    match *words {
        ["node", name, "of", _, "is", "deleted"] => {
            drop(workload.delete_node(name).ok_or("it is not there")?)
        }
        ["node", name, "of", _, "is", "declared", "gone"] => {
            workload.declare_gone(name, now).ok_or("it is not there")?
        }
        ["volume", name, "is", robustness] => workload.put_volume(name, robustness, now),
        ["node", name, "of", _, "joins", "with", version] => {
            workload.register(name, version, None, now)
        }
        ["pod", pod, "runs", "on", node] => workload.run_pod(pod, node, None, now),
        [
            "pod",
            pod,
            "runs",
            "on",
            node,
            "and",
            "may",
            "not",
            "be",
            "evicted",
        ] => {
            let budget = "the disruption budget db needs 1 healthy pods and has 1 currently";
            workload.run_pod(pod, node, Some(budget), now);
        }
        ["kube-proxy", "crashes", "on", node] => workload.crash_kube_proxy(node, now),
        ["pod", pod, "ends"] => workload.end_pod(pod),
        ["kubelet", "asks", "for", node, "with", token] => {
            drop(workload.request_certificate(node, &world.log.token_id(token), now))
        }
        _ => return Err(UNKNOWN),
    }
    Ok(())
}
