//! What a manifest has in vain: parts that `up` skips, and parts that cannot work together. No API server would object to them.

use std::collections::BTreeSet;

use ipnet::IpNet;
use regex::Regex;
use seedbed_core::builtin;
use seedbed_core::crd::BuiltinName;
use seedbed_core::domain::show;
use seedbed_core::machine::proxy;
use seedbed_core::manifests::signs_itself;
use seedbed_core::resolve::fields::{ContentKind, source_references};
use seedbed_core::workload::addon::{self, AddonObject};
use seedbed_diagnosis::is_script;

use crate::ops::machines::{self, Rendered};
use crate::ops::manifest::{Manifest, title};
use crate::ops::objects::Objects;
use crate::ops::site::Site;
use crate::ops::state::KEYS;
use crate::ops::{Result, operator, warnings};

#[derive(Default)]
struct Found {
    /// These stop a founding. A cluster that runs may have got what it needs in another way, so there they are warnings.
    faults: Vec<String>,
    warnings: Vec<String>,
}

/// Prints the warnings, and fails for the faults. Asks no machine.
pub(super) fn check(site: &Site, objects: &Objects) -> Result<()> {
    let state = &site.state;
    let has_keys = state.kubeconfig().is_some() || state.file(KEYS).exists();
    let is_new = state.is_founding() || !has_keys;
    let Found { faults, warnings } = find(&site.manifest, objects, is_new);
    // It is only read on the day when the kubeconfig is lost.
    if site
        .flags
        .identity
        .as_ref()
        .is_some_and(|path| path.as_os_str() != "-" && !path.exists())
    {
        site.context.say(
            "warning",
            "--identity names no file; correct it, or leave it out",
        );
    }
    for warning in warnings.iter().chain(faults.iter().filter(|_| !is_new)) {
        site.context.say("warning", warning);
    }
    match is_new && !faults.is_empty() {
        true => Err(faults.join("\n").into()),
        false => Ok(()),
    }
}

fn find(manifest: &Manifest, objects: &Objects, is_new: bool) -> Found {
    // The preflight says why this fails.
    let rendered = machines::without_keys(objects.clone()).unwrap_or_default();
    let mut found = Found::default();
    found.warnings.extend(manifest.skipped.iter().cloned());
    found
        .warnings
        .extend(warnings::of_objects(objects, &rendered));
    found.warnings.extend(warnings::unexpanded(manifest));
    found.sources(manifest, is_new);
    found.addons(manifest, &rendered, is_new);
    found.kubelets(manifest, objects);
    found.proxy(manifest, objects);
    if is_new {
        found.faults.extend(manifest.awaited_keys(|_| false));
        found.left_to_others(manifest);
    }
    found
}

impl Found {
    /// Addons whose content the files lack.
    fn sources(&mut self, manifest: &Manifest, is_new: bool) {
        let given: BTreeSet<&str> = manifest.addons().map(|(name, _)| name).collect();
        let addons = manifest.control_planes[0].spec.enabled_addons();
        for addon in addons.filter(|addon| !given.contains(&*addon.name)) {
            for source in addon.content_from.iter().flat_map(source_references) {
                let start = format!("spec.addons[{}] needs {source}", addon.name);
                let has_object = match source.kind {
                    ContentKind::Secret => manifest.secrets.contains_key(&source.name),
                    ContentKind::ConfigMap => manifest.config_maps.contains_key(&source.name),
                };
                if has_object {
                    self.faults.push(format!(
                        "{start}, which that lacks; correct the key, or add it"
                    ));
                } else if is_new {
                    self.warnings.push(format!(
                        "{start}, which the files lack, so up waits until you create it; add it, in the ControlPlane's namespace"
                    ));
                }
            }
        }
    }

    fn addons(&mut self, manifest: &Manifest, rendered: &[Rendered], is_new: bool) {
        let own = rendered.iter().flat_map(|one| &one.workload_objects);
        let own: BTreeSet<String> = own.map(ToString::to_string).collect();
        let network = manifest.control_planes[0].spec.network.clone();
        let pods = network.and_then(|it| it.pod_cidrs).unwrap_or_default();
        let mut all = Vec::new();
        for (name, content) in manifest.addons() {
            let (objects, hooks) = addon::objects_and_hooks(&content).unwrap_or_default();
            let at = |text: String| format!("spec.addons[{name}]: {text}");
            self.warnings
                .extend(hooks.iter().map(warnings::hook).map(at));
            self.faults.extend(flannel(&objects, &pods).map(at));
            let taken = objects.iter().filter(|one| own.contains(&one.to_string()));
            self.faults.extend(taken.map(|one| {
                at(format!("{one} is made by Seedbed; remove it and use spec.patches, or set spec.coreDNS.disabled or spec.kubeProxy.disabled"))
            }));
            all.extend(objects);
        }
        let made = [
            operator::NAMESPACE,
            &manifest.namespace().unwrap_or_default(),
        ];
        let lacking = warnings::lacking_namespaces(&all).into_iter();
        self.warnings.extend(lacking.filter(|name| is_new && !made.contains(name)).map(|name| {
            format!("spec.addons: none creates namespace {name}, so the objects in it wait; add a Namespace to their addon")
        }));
    }

    /// The built-in metrics-server verifies kubelets.
    fn kubelets(&mut self, manifest: &Manifest, objects: &Objects) {
        let resolved = &objects.control_planes[0];
        let mut machines = resolved.machines.iter();
        if machines.any(|machine| signs_itself(resolved, machine))
            && builtin::has(&manifest.control_planes[0].spec, BuiltinName::MetricsServer)
        {
            let text = "spec.addons: metrics-server refuses kubelets that sign their own certificates; set serverTLSBootstrap: true \
                        in spec.kubelet.config";
            self.warnings.push(text.to_owned());
        }
    }

    /// `init` writes the cluster's ranges into `NO_PROXY`, too.
    fn proxy(&mut self, manifest: &Manifest, objects: &Objects) {
        let mut files = objects.control_planes[0].files.iter();
        let Some(file) = files.find(|file| file.path == proxy::PATH) else {
            return;
        };
        let variables = proxy::variables(&String::from_utf8_lossy(&file.content));
        let lists = variables
            .iter()
            .filter_map(|one| one.strip_prefix("NO_PROXY="));
        let exempt = ranges(lists.flat_map(|list| list.split(',')));
        let network = manifest.control_planes[0]
            .spec
            .network
            .clone()
            .unwrap_or_default();
        let own = network
            .pod_cidrs
            .iter()
            .chain(&network.service_cidrs)
            .flatten();
        for range in ranges(own.map(String::as_str)) {
            if !exempt.iter().any(|one| one.contains(&range)) {
                self.warnings.push(format!(
                    "spec.network has {range}, which NO_PROXY in {} lacks; add it there",
                    proxy::PATH
                ));
            }
        }
    }

    /// What somebody has to do after the founding.
    fn left_to_others(&mut self, manifest: &Manifest) {
        for pool in &manifest.node_pools {
            if !is_script(pool.spec.machine_config.as_ref()) || pool.spec.machines.is_none() {
                self.warnings.push(format!(
                    "{}: up sets up none of its machines; boot them from its user data, or list them with machineConfig.format: Script",
                    title(pool)
                ));
            }
        }
        let Some(backup) = &manifest.control_planes[0].spec.backups() else {
            return;
        };
        let lacking = match backup.s3.as_ref().map(|s3| &s3.credentials_secret_name) {
            _ if backup.volume.is_some() => "volume: the operator of up has none; choose machines or s3, or give it one with Helm".to_owned(),
            Some(None) => "s3.credentialsSecretName: is not set, and the operator of up has no credentials; name a Secret".to_owned(),
            Some(Some(name)) if !manifest.secrets.contains_key(name) => {
                format!("s3.credentialsSecretName: the files lack Secret {}; add it, or create it in the cluster", show(name))
            }
            _ => return,
        };
        self.warnings
            .push(format!("backups are going to fail: spec.backup.{lacking}"));
    }
}

fn ranges<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<IpNet> {
    texts.filter_map(|text| text.trim().parse().ok()).collect()
}

/// Flannel has the range of the `pods` in its own settings, and refuses a Node whose range is outside of it.
fn flannel(objects: &[AddonObject], pods: &[String]) -> Option<String> {
    let text: String = objects.iter().map(|one| one.value.to_string()).collect();
    let setting = Regex::new(r#"\\"(?:IPv6)?Network\\": *\\"([0-9a-fA-F:./]+)"#).ok()?;
    let own = setting
        .captures_iter(&text)
        .filter_map(|found| Some(found.get(1)?.as_str()));
    let (own, pods) = (ranges(own), ranges(pods.iter().map(String::as_str)));
    let fits = |own: &&IpNet| pods.iter().any(|range| own.contains(range));
    // That of a family which pods do not have may be turned off, as long as another fits.
    let counts = |one: &&IpNet| {
        pods.iter()
            .any(|range| range.addr().is_ipv6() == one.addr().is_ipv6())
            || !own.iter().any(|it| fits(&it))
    };
    let wrong = own.iter().filter(counts).find(|own| !fits(own))?;
    (text.contains("kube-subnet-mgr") && !pods.is_empty()).then(|| {
        let pods = Vec::from_iter(pods.iter().map(ToString::to_string)).join(", ");
        format!("Flannel's network is {wrong}, but spec.network.podCIDRs has {pods}, so no Node would get Ready; write the same range in both")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn flannel_has_to_hold_each_range_of_a_family_that_it_serves() {
        let both = r#"{"Network": "10.244.0.0/16", "IPv6Network":"fd00::/56"}"#;
        let four = r#"{"Network": "10.244.0.0/16"}"#;
        for (settings, pods, fits) in [
            (both, "10.244.0.0/20", true),
            (both, "10.244.0.0/16 fd01::/56", false),
            (four, "10.244.0.0/16 fd01::/56", true),
            (four, "10.244.0.0/15", false),
            (four, "fd01::/56", false),
            ("{}", "10.42.0.0/16", true),
        ] {
            let data = json!({"net-conf.json": settings, "args": "--kube-subnet-mgr"});
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data});
            let pods = Vec::from_iter(pods.split(' ').map(str::to_owned));
            let fault = flannel(&[object.try_into().unwrap()], &pods);
            assert_eq!(fault.is_none(), fits, "{settings} {pods:?}");
        }
    }
}
