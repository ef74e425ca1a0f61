//! The backups that an agent keeps on its machine.

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http::Method;
use seedbed_core::machine::backups::{Listing, ROUTE};

use super::{AgentClient, AgentError};
use crate::backup::{Replica, Write};

/// The agent of a machine, as one of the places of a store.
pub struct AgentReplica {
    pub machine: String,
    pub agent: AgentClient,
}

impl AgentReplica {
    /// Tries twice, because an agent keeps no connection for long.
    async fn call(&self, method: Method, path: &str, body: Bytes) -> Result<String, AgentError> {
        let path = format!("{ROUTE}{path}");
        let call = || self.agent.call(method.clone(), &path, body.to_vec());
        match call().await {
            Err(_) => call().await,
            answered => answered,
        }
    }
}

#[async_trait]
impl Replica for AgentReplica {
    fn machine(&self) -> &str {
        &self.machine
    }

    async fn list(&self) -> Result<Listing, String> {
        let text = self.call(Method::GET, "", Bytes::new()).await?;
        Ok(serde_json::from_str(&text).map_err(AgentError::unreadable)?)
    }

    fn read(self: Arc<Self>, path: String) -> BoxStream<'static, Result<Bytes, String>> {
        let next = move |offset: usize| {
            let (agent, path) = (Arc::clone(&self), format!("/{path}/{offset}"));
            async move {
                let text = agent.call(Method::GET, &path, Bytes::new()).await?;
                let piece = STANDARD.decode(text).map_err(AgentError::unreadable)?;
                let next = offset + piece.len();
                Ok((next > offset).then(|| (piece.into(), next)))
            }
        };
        stream::try_unfold(0, next).boxed()
    }

    async fn write(&self, path: &str, write: Write) -> Result<(), String> {
        let (method, path, body) = match write {
            Write::Piece(offset, piece) => (Method::PUT, format!("/{path}/{offset}"), piece),
            Write::End(size) => (Method::POST, format!("/{path}/{size}"), Bytes::new()),
            Write::Delete => (Method::DELETE, format!("/{path}"), Bytes::new()),
        };
        self.call(method, &path, body).await?;
        Ok(())
    }
}
