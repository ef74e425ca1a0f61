//! Less common clusters of a separate seed.

mod dedicated_etcd;
mod field_cases;
mod flux;
mod hardened;
mod ip_families;
mod keyless;
mod stock_kubeadm;

use anyhow::Result;

use crate::external_etcd::STATE;
use crate::journey::{self, Step};
use crate::kills;
use crate::stage::{self, MachineStage};

pub use self::stock_kubeadm::check_reads;

type Steps = &'static [Step<fn(&MachineStage) -> Result<()>>];

const DEDICATED_ETCD: Steps = steps![
    dedicated_etcd::only_etcd,
    dedicated_etcd::new_etcd_argument,
    // The spare keeps the place of the lost machine.
    dedicated_etcd::lost_etcd_machine,
];
const HARDENED_DUAL_STACK: Steps = steps![hardened::encrypts_and_logs, ip_families::both_families];
/// These test how a cluster is founded, so they share only the seed.
const FOUNDINGS: Steps = steps![
    keyless::no_ca_keys,
    stock_kubeadm::kubeadm_joins,
    field_cases::advice_for_kube_vip,
    ip_families::only_ipv6,
];
/// It installs Flux and the admission policy in its seed.
const FLUX: Steps = steps![flux::gitops];

#[test]
fn journey() {
    journey::run(&[
        (DEDICATED_ETCD, |steps| {
            stage::on_stage(|stage| {
                kills::with_an_operator(stage, STATE, |stage| {
                    dedicated_etcd::found(stage)?;
                    steps.run(|step| step(stage))
                })
            })
        }),
        (HARDENED_DUAL_STACK, |steps| {
            with_operator(|stage| {
                let _endpoint = hardened::found(stage)?;
                steps.run(|step| step(stage))
            })
        }),
        (FOUNDINGS, |steps| {
            with_operator(|stage| steps.run(|step| step(stage).and_then(|()| stage.clear())))
        }),
        (FLUX, |steps| {
            with_operator(|stage| steps.run(|step| step(stage)))
        }),
    ]);
}

fn with_operator(test: impl FnOnce(&MachineStage) -> Result<()>) -> Result<()> {
    stage::on_stage(|stage| stage.with_operator(test))
}
