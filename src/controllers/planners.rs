//! What commands decide in the same way as the controllers, so that both come to the same result. Pure.

pub use crate::backups::why_idle;
pub use crate::etcd_cluster::operation_in_words;
pub use crate::etcd_cluster::plan::inputs::machines_in;
pub use crate::etcd_cluster::status::SMALL_DB_BYTES;
pub use crate::etcd_cluster::wording::{decision_in_words, plain_reason};

/// Which release the machines of a control plane get next.
pub mod upgrade {
    pub use crate::control_plane::plan::upgrade::record_of;
}

/// The machines of an EtcdCluster, as a rollout sees them.
pub mod etcd_rollout {
    pub use crate::etcd_cluster::plan::rollout::{group_of, oldest_release};
}

/// The plan and the steps of a restore, and the records that it leaves.
pub mod restore {
    pub use crate::etcd_cluster::plan::inputs::last_generation;
    pub use crate::etcd_cluster::plan::restored::{SKIPPED_GENERATIONS, refounded};
    pub use crate::etcd_restore::{DEADLINE, plan, status, steps};
}
