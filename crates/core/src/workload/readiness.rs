//! What an API server says of itself.

/// The answer to `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// It serves.
    Ready,
    /// It answers, but is not ready yet. Names what is missing.
    NotReady(String),
    /// It belongs to another cluster: another CA has signed its certificate.
    OtherCluster,
    /// It gave no answer.
    Unreachable(String),
}

impl Readiness {
    /// Whether the API server serves.
    pub fn is_ready(&self) -> bool {
        *self == Self::Ready
    }
}
