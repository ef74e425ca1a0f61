//! The last results of pure functions, because most reconciles of a scenario call them with the same inputs as the one before.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use crate::controllers::etcd_cluster::scenario::LedgerBackup;
use crate::crd::{ControlPlane, NodePool};
use crate::domain::{self, NodeName, Problem};
use crate::machine::{Account, MachineReport, Wanted};
use crate::pki::state::{FoundCa, PkiState, Secrets};
use crate::resolve::control_plane::Resolved;

/// The last input of a pure function, and what it has returned.
#[derive(Clone)]
pub struct Last<I, O>(Option<(I, O)>);

impl<I, O> Default for Last<I, O> {
    fn default() -> Self {
        Self(None)
    }
}

impl<I: PartialEq, O: Clone> Last<I, O> {
    /// What `function` returns for this input. Calls it only if the last input was another one.
    pub fn result(&mut self, input: I, function: impl FnOnce(&I) -> O) -> O {
        self.result_after(input, |input, _| function(input))
    }

    /// Like [`result`](Self::result), for a function that may reuse parts of its last result.
    pub fn result_after(&mut self, input: I, function: impl FnOnce(&I, Option<&O>) -> O) -> O {
        if let Some((last, result)) = &self.0
            && *last == input
        {
            return result.clone();
        }
        let result = function(&input, self.0.as_ref().map(|(_, result)| result));
        self.0 = Some((input, result.clone()));
        result
    }
}

impl<A: Clone + PartialEq, B: Clone + PartialEq, O: Clone> Last<(A, B), O> {
    /// Like [`result`](Self::result) for two borrowed inputs, which are copied only if they are new.
    pub fn result_of(&mut self, a: &A, b: &B, function: impl FnOnce(&A, &B) -> O) -> O {
        match &self.0 {
            Some(((last_a, last_b), result)) if last_a == a && last_b == b => result.clone(),
            _ => self.result((a.clone(), b.clone()), |(a, b)| function(a, b)),
        }
    }
}

/// A ControlPlane with the digest of the contents that it refers to, resolved.
type ResolvedControlPlane = Last<(ControlPlane, [u8; 32]), Result<Resolved, Vec<Problem>>>;

/// A NodePool, its ControlPlane, and the digest of the contents that it refers to.
type PoolInputs = (Arc<NodePool>, Option<ControlPlane>, [u8; 32]);

/// A NodePool, resolved.
type ResolvedPool = Last<PoolInputs, Result<domain::NodePool, Vec<Problem>>>;

/// The Secret of a CA, and the certificate in it.
type CaCertificate = Last<Option<Secret>, FoundCa<String>>;

/// What a machine should have and what its agent reports, compared.
type Comparison = Last<(Wanted, MachineReport), Result<Account, String>>;

#[derive(Clone, Default)]
pub struct Known {
    pub accounts: BTreeMap<NodeName, Comparison>,
    /// Ledger ConfigMaps by name, each with the UID of the object that should control it.
    pub ledgers: BTreeMap<String, Last<(ConfigMap, String), LedgerBackup>>,
    /// Certificates and keys by ControlPlane. Reading them verifies every signature.
    pub pki: BTreeMap<String, Last<Secrets, PkiState>>,
    /// Cluster CAs by Secret, as NodePools read them. Reading one parses its key.
    pub cas: BTreeMap<String, CaCertificate>,
    /// ControlPlanes by name.
    pub control_planes: BTreeMap<String, ResolvedControlPlane>,
    /// NodePools by name. Resolving one resolves its ControlPlane, too.
    pub pools: BTreeMap<String, ResolvedPool>,
}

#[test]
fn nothing_is_computed_twice_in_a_row() {
    let (mut last, mut calls) = (Last::default(), 0);
    let mut double = |input: i32| {
        last.result(input, |input| {
            calls += 1;
            input * 2
        })
    };
    assert_eq!([1, 1, 2, 1].map(&mut double), [2, 2, 4, 2]);
    assert_eq!(calls, 3);
}
