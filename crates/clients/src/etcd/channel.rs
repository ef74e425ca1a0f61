//! The transport to an etcd member, with a size limit on each answer. A compromised machine could send a megabyte of empty
//! members, each of which takes a hundred times as much memory.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use etcd_client::Channel;
use futures::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::Limited;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use seedbed_core::bounds::Bound;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::body::Body;
use tonic::transport::{self, Endpoint};
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Service, service_fn};

use super::credentials::CONNECT_TIMEOUT;

/// Has no size limit: a snapshot is as large as the database, and is read in parts.
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";

/// A channel that connects with its first call, and limits each answer to [`Bound::MemberAnswerBytes`]. The answer has to begin
/// within `deadline`.
///
/// etcd-client's own channel balances even a single endpoint, with queues that take more memory than the connection.
pub(super) fn open(
    url: &str,
    tls: Arc<ClientConfig>,
    deadline: Duration,
) -> Result<Channel, BoxError> {
    let origin: Uri = url.parse()?;
    let address = origin.authority().ok_or("the URL has no host")?.clone();
    let name = ServerName::try_from(address.host().trim_matches(['[', ']']).to_owned())?;
    // With `https`, tonic insists on TLS settings of its own.
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?.origin(origin);
    let connect = service_fn(move |_: Uri| {
        let (tls, address, name) = (Arc::clone(&tls), address.clone(), name.clone());
        async move {
            let connection = TcpStream::connect(address.as_str());
            let connection = timeout(CONNECT_TIMEOUT, connection).await??;
            connection.set_nodelay(true)?;
            let secured = TlsConnector::from(tls).connect(name, connection);
            Ok::<_, BoxError>(TokioIo::new(secured.await?))
        }
    });
    let channel = endpoint
        .timeout(deadline)
        .connect_with_connector_lazy(connect);
    let bounded = BoxCloneSyncService::new(BoundedAnswers(channel));
    Ok(Channel::Custom(bounded))
}

#[derive(Clone)]
struct BoundedAnswers(transport::Channel);

impl Service<Request<Body>> for BoundedAnswers {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let is_snapshot = request.uri().path() == SNAPSHOT;
        let answer = self.0.call(request);
        Box::pin(async move {
            let answer = answer.await?;
            Ok(if is_snapshot {
                answer
            } else {
                answer.map(bounded)
            })
        })
    }
}

/// Limits the body to [`Bound::MemberAnswerBytes`]. Reading beyond that fails.
pub(super) fn bounded<B>(body: B) -> Body
where
    B: http_body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    Body::new(Limited::new(body, Bound::MemberAnswerBytes.limit()))
}

#[cfg(test)]
pub(crate) mod tests {
    use http_body_util::{BodyExt as _, Full};

    /// Whether an answer of this size is read, for the trial of every bound.
    pub fn is_read(bytes: usize) -> bool {
        let body = super::bounded(Full::new(bytes::Bytes::from(vec![0; bytes])));
        futures::executor::block_on(body.collect()).is_ok()
    }
}
