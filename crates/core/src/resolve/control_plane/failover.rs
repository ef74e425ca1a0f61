//! `fastFailover`: a file that tells the agents of servers to watch for dead machines.

use crate::crd::ControlPlaneSpec;
use crate::domain::{ControlPlane, UserFile};
use crate::machine::FAST_FAILOVER;
use crate::resolve::fields::Checker;

pub(super) fn complete(
    checker: &mut Checker,
    spec: &ControlPlaneSpec,
    control_plane: &mut ControlPlane,
) {
    if spec
        .fast_failover
        .as_ref()
        .and_then(|failover| failover.enabled)
        != Some(true)
    {
        return;
    }
    if !spec.has_agent() {
        checker.invalid(
            "spec.fastFailover.enabled",
            "is true, which needs an agent on each server; set agent.enabled, too",
        );
    }
    control_plane
        .files
        .push(UserFile::derived(FAST_FAILOVER, "{}".to_owned()));
}
