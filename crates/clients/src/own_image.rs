//! The operator's own image, which is the default of `spec.agent.image`.
//!
//! It is a fact about the process, like its release. It is filled into a copy of an object just before that is resolved, so
//! that nothing stored has it: agents follow each upgrade of the operator.

use std::borrow::Cow;
use std::sync::OnceLock;

use seedbed_core::crd::{Agent, ControlPlane, EtcdCluster, NodePool};

/// The variable in which the chart passes it on.
pub const VARIABLE: &str = "SEEDBED_IMAGE";

static IMAGE: OnceLock<String> = OnceLock::new();

/// Sets the image of this operator. Only the first call counts.
pub fn set(image: String) {
    IMAGE.get_or_init(|| image);
}

/// The image of this operator. A command has none.
pub fn get() -> Option<String> {
    IMAGE.get().cloned()
}

/// The image that [`VARIABLE`] names.
pub fn from_environment() -> Option<String> {
    let image = std::env::var(VARIABLE).ok();
    image.filter(|image| !image.is_empty())
}

/// A kind whose machines may have agents.
pub trait HasAgent: Clone {
    fn agent(&self) -> Option<&Agent>;
    fn agent_mut(&mut self) -> Option<&mut Agent>;

    /// Whether its agents are enabled without an image.
    fn lacks_agent_image(&self) -> bool {
        let agent = self.agent();
        agent.is_some_and(|agent| agent.enabled == Some(true) && agent.image.is_none())
    }

    /// Gives its agents this image, unless the spec names one.
    fn default_agent_image(&mut self, image: &str) {
        if self.lacks_agent_image()
            && let Some(agent) = self.agent_mut()
        {
            agent.image = Some(image.to_owned());
        }
    }

    /// The object as the operator resolves it. If the operator does not know its image, `resolve` asks for one.
    fn with_own_image(&self) -> Cow<'_, Self> {
        let mut object = Cow::Borrowed(self);
        if let Some(image) = IMAGE.get().filter(|_| self.lacks_agent_image()) {
            object.to_mut().default_agent_image(image);
        }
        object
    }

    /// The same if its agents keep the `released` image of a wave.
    fn with_image(&self, released: Option<&str>) -> Cow<'_, Self> {
        let mut object = self.with_own_image();
        let is_other = |agent: &Agent| agent.image.is_some() && agent.image.as_deref() != released;
        if released.is_some()
            && object.agent().is_some_and(is_other)
            && let Some(agent) = object.to_mut().agent_mut()
        {
            agent.image = released.map(str::to_owned);
        }
        object
    }
}

macro_rules! has_agent {
    ($($kind:ty),+) => {$(
        impl HasAgent for $kind {
            fn agent(&self) -> Option<&Agent> {
                self.spec.agent.as_ref()
            }

            fn agent_mut(&mut self) -> Option<&mut Agent> {
                self.spec.agent.as_mut()
            }
        }
    )+};
}

has_agent!(ControlPlane, EtcdCluster, NodePool);
