//! Why a kubeadm configuration cannot be translated.

/// Input that kubeadm would reject as well, or that contradicts itself.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The input exceeds [`seedbed_core::bounds::Bound::KubeadmConfigBytes`].
    #[error("it has more than {limit} bytes; leave out what is no configuration of kubeadm")]
    TooLarge {
        /// Maximum, in bytes.
        limit: usize,
    },
    /// A text is not YAML.
    #[error("{place} is not YAML: {message}")]
    NotYaml {
        /// The whole input, or a key of a ConfigMap.
        place: String,
        /// The parser's message.
        message: String,
    },
    /// A document lacks its apiVersion or kind.
    #[error("{place} has no apiVersion and kind; write those of kubeadm, or remove it")]
    Untyped {
        /// The document.
        place: String,
    },
    /// The version of a configuration is not supported.
    #[error("{place}: {given:?} is not supported; use {supported}")]
    Version {
        /// The document.
        place: String,
        /// Its apiVersion.
        given: String,
        /// Those that are supported.
        supported: String,
    },
    /// There are two documents of a kind that a cluster has only once.
    #[error("{second}: {first} is one, too; keep one of them")]
    Twice {
        /// The earlier document.
        first: String,
        /// The later document.
        second: String,
    },
    /// A field has a value of the wrong type.
    #[error("{place}: {field}: {message}")]
    Field {
        /// The document.
        place: String,
        /// Path of the field in the document.
        field: String,
        /// What is expected instead.
        message: String,
    },
    /// The input has no kubeadm configuration.
    #[error(
        "it has no configuration of kubeadm; give ClusterConfiguration, InitConfiguration and \
         JoinConfigurations, a KubeadmControlPlane, or ConfigMap kubeadm-config of a running cluster"
    )]
    Nothing,
}
