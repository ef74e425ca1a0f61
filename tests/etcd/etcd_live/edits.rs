//! Changes that people make in a trial: to the ControlPlane's spec, and to annotations of machine configs.

use anyhow::Result;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use seedbed::crd::ControlPlane;
use serde_json::{Value, json};

use super::{NAME, Trial};

const MACHINE_LOST: &str = "seedbed.dev/machine-lost";

impl Trial<'_> {
    /// Merges into the ControlPlane's spec.
    pub async fn spec(&self, patch: &Value) -> Result<()> {
        self.sight.fault(format!("spec: {patch}"));
        let patch = json!({"spec": patch});
        self.space
            .patch::<ControlPlane>(NAME, &patch)
            .await
            .map(drop)
    }

    /// `kubectl scale`.
    pub async fn scale(&self, replicas: usize) -> Result<()> {
        self.sight.fault(format!("scale to {replicas}"));
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        let objects = self.space.api::<ControlPlane>();
        let parameters = PatchParams::default();
        objects.patch_scale(NAME, &parameters, &patch).await?;
        Ok(())
    }

    /// Sets the inventory to the machines of these numbers.
    pub async fn inventory(&self, numbers: &[u8]) -> Result<()> {
        self.spec(&json!({"machines": self.machines(numbers)}))
            .await
    }

    /// Confirms that a machine is lost, as a person would.
    pub async fn confirm_lost(&self, machine: &str) -> Result<()> {
        self.sight.fault(format!("{machine}: {MACHINE_LOST}"));
        self.annotate_lost(machine, Some("powered off")).await
    }

    /// Takes that back, so that the machine can be a member again.
    pub async fn withdraw_loss(&self, machine: &str) -> Result<()> {
        self.sight.fault(format!("{machine}: {MACHINE_LOST}-"));
        self.annotate_lost(machine, None).await
    }

    /// `None` removes the annotation from the machine-config Secret.
    async fn annotate_lost(&self, machine: &str, reason: Option<&str>) -> Result<()> {
        let patch = json!({"metadata": {"annotations": {MACHINE_LOST: reason}}});
        let name = format!("{NAME}-{machine}");
        self.space.patch::<Secret>(&name, &patch).await.map(drop)
    }
}
