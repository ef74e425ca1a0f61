//! Limits on answers from API servers and machines whose content others control.
//!
//! kube buffers a whole body before it returns. The owner of many machines can let them all send answers without an end,
//! or stop in the middle. And whoever may create Secrets can fill lists of them.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{LengthLimitError, Limited};
use kube::client::Body;
use seedbed_core::bounds::Bound;
use tower::{BoxError, Layer, Service};

use super::answer_budget::{ANSWERS, SEED_ANSWERS, Share, Shares, Taken};

/// For machines: fails a call when its answer exceeds [`Bound::AnswerBytes`], or [`Bound::ErrorAnswerBytes`] if it
/// reports an error. All answers that are being read for one namespace of the seed share [`Bound::AnswersBytes`].
#[derive(Clone, Debug)]
pub struct AnswerLimitLayer(Share);

impl AnswerLimitLayer {
    /// For the machines of this namespace.
    pub fn new(namespace: &str) -> Self {
        Self(Share::new(namespace, &ANSWERS))
    }
}

impl<S> Layer<S> for AnswerLimitLayer {
    type Service = AnswerLimit<S>;

    fn layer(&self, inner: S) -> AnswerLimit<S> {
        AnswerLimit {
            inner,
            limits: of_a_stranger,
            shares: Some(Shares::Of(self.0.clone())),
        }
    }
}

/// For the seed's API server: ends a list of Secrets, or of their metadata, at [`Bound::SecretsBytes`]. Anybody's may
/// carry Seedbed's labels.
#[derive(Clone, Copy, Debug)]
pub struct SecretsLimitLayer {
    /// Answers that are being read for one namespace share [`Bound::SeedAnswersBytes`]: an operator that starts lists
    /// everything at once.
    pub shares_memory: bool,
}

impl<S> Layer<S> for SecretsLimitLayer {
    type Service = AnswerLimit<S>;

    fn layer(&self, inner: S) -> AnswerLimit<S> {
        AnswerLimit {
            inner,
            limits: of_the_seed,
            shares: self.shares_memory.then_some(Shares::ByPath(&SEED_ANSWERS)),
        }
    }
}

/// How much of an answer is read.
struct Limits {
    bytes: usize,
    /// For an answer that reports an error.
    error_bytes: usize,
    values: Option<Bound>,
}

fn of_a_stranger(request: &Request<Body>) -> Limits {
    let path = request.uri().path();
    // kube copies the text of an error several times.
    let error_bytes = Bound::ErrorAnswerBytes.limit();
    Limits {
        // The answer about readiness is short.
        bytes: if path == "/readyz" {
            error_bytes
        } else {
            Bound::AnswerBytes.limit()
        },
        error_bytes,
        // Metrics are not JSON, and are only split into lines.
        values: (path != "/metrics").then_some(Bound::AnswerValues),
    }
}

fn is_watch(request: &Request<Body>) -> bool {
    let query = request.uri().query().unwrap_or_default();
    query.contains("watch=true")
}

fn of_the_seed(request: &Request<Body>) -> Limits {
    // A watch brings them one by one.
    let are_many = request.uri().path().ends_with("/secrets") && !is_watch(request);
    let bytes = if are_many {
        Bound::SecretsBytes.limit()
    } else {
        usize::MAX
    };
    Limits {
        bytes,
        error_bytes: bytes,
        values: are_many.then_some(Bound::SecretsValues),
    }
}

/// The body of an answer, which fails beyond its limits.
///
/// JSON values are counted, too, by the characters that open or separate them: a megabyte of `{}` becomes a hundred
/// megabytes of objects.
pub struct Bounded<B> {
    body: Pin<Box<Limited<B>>>,
    /// `None`: values are not counted.
    most_values: Option<Bound>,
    values: usize,
    /// Its first bytes.
    head: Vec<u8>,
    /// `None`: it shares no budget with other answers.
    taken: Option<Taken>,
}

/// How many bytes of an answer's beginning are kept. They contain the metadata of a list.
const HEAD: usize = 2048;

/// An answer exceeds its limit of bytes or values.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct TooMuch {
    why: BoxError,
    /// For a list, the token of the next page; empty on the last page.
    pub next: Option<String>,
    /// For a list, the name of its first object.
    pub first: Option<String>,
}

impl TooMuch {
    /// Finds this error among the causes of another.
    pub fn of(error: &kube::Error) -> Option<&Self> {
        let mut cause: Option<&(dyn Error + 'static)> = Some(error);
        while let Some(error) = cause {
            if let Some(found) = error.downcast_ref() {
                return Some(found);
            }
            cause = error.source();
        }
        None
    }
}

impl<B> Bounded<B> {
    fn too_much(&self, why: BoxError) -> BoxError {
        let (next, first) = (next_of_list(&self.head), first_of_list(&self.head));
        TooMuch { why, next, first }.into()
    }
}

/// The token of the next page. Kubernetes writes the metadata of a list before its items.
fn next_of_list(head: &[u8]) -> Option<String> {
    let head = String::from_utf8_lossy(head);
    let (metadata, _) = head.split_once("\"items\":")?;
    let next = metadata.split_once("\"continue\":\"");
    let next = next.and_then(|(_, next)| next.split('"').next());
    Some(next.unwrap_or_default().to_owned())
}

/// The name of the first object. Kubernetes writes it before everything else that others decide.
fn first_of_list(head: &[u8]) -> Option<String> {
    let head = String::from_utf8_lossy(head);
    let (_, items) = head.split_once("\"items\":")?;
    let (_, name) = items.split_once("\"metadata\":{\"name\":\"")?;
    let (name, _) = name.split_once('"')?;
    Some(name.to_owned())
}

/// An answer has too many JSON values.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("more than {} values of JSON", .0.limit())]
pub struct TooManyValues(Bound);

impl<B> http_body::Body for Bounded<B>
where
    B: http_body::Body<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = match ready!(self.body.as_mut().poll_frame(cx)) {
            Some(Ok(frame)) => frame,
            Some(Err(error)) if error.is::<LengthLimitError>() => {
                return Poll::Ready(Some(Err(self.too_much(error))));
            }
            other => return Poll::Ready(other),
        };
        let bytes: &[u8] = frame.data_ref().map(AsRef::as_ref).unwrap_or_default();
        if let Some(taken) = &mut self.taken
            && let Err(error) = taken.more(bytes.len())
        {
            return Poll::Ready(Some(Err(error.into())));
        }
        let room = bytes.len().min(HEAD - self.head.len());
        self.head.extend_from_slice(&bytes[..room]);
        if let Some(most) = self.most_values {
            let more: usize = memchr::memchr3_iter(b',', b'{', b'[', bytes).count();
            self.values = self.values.saturating_add(more);
            if self.values > most.limit() {
                return Poll::Ready(Some(Err(self.too_much(TooManyValues(most).into()))));
            }
        }
        Poll::Ready(Some(Ok(frame)))
    }
}

/// A client's service behind an [`AnswerLimitLayer`] or a [`SecretsLimitLayer`].
#[derive(Clone)]
pub struct AnswerLimit<S> {
    inner: S,
    limits: fn(&Request<Body>) -> Limits,
    /// `None`: it shares no budget with others.
    shares: Option<Shares>,
}

impl<S, B> Service<Request<Body>> for AnswerLimit<S>
where
    S: Service<Request<Body>, Response = Response<B>>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: 'static,
{
    type Response = Response<Bounded<B>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Bounded<B>>, BoxError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let limits = (self.limits)(&request);
        // A watch goes on for as long as it is needed.
        let shares = self.shares.as_ref().filter(|_| !is_watch(&request));
        let share = shares.and_then(|shares| shares.of(request.uri().path()));
        let taken = share.map(Taken::from);
        let answer = self.inner.call(request);
        Box::pin(async move {
            let answer = answer.await.map_err(Into::into)?;
            let bytes = if answer.status().is_success() {
                limits.bytes
            } else {
                limits.error_bytes
            };
            Ok(answer.map(|body| Bounded {
                body: Box::pin(Limited::new(body, bytes)),
                most_values: limits.values,
                values: 0,
                head: Vec::new(),
                taken,
            }))
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::convert::Infallible;
    use std::sync::Mutex;

    use futures::{StreamExt as _, stream};
    use http_body_util::StreamBody;
    use kube::Client;

    use super::*;
    use crate::kube_ext::answer_budget::Budget;
    use crate::kube_ext::answer_budget::tests::{budget, taken};

    const MEGABYTE: usize = 1 << 20;

    /// Whether an answer with this many bytes is read, for the table of bounds.
    pub fn is_read(bytes: usize) -> bool {
        answer(200, vec![b'x'; bytes]).is_ok()
    }

    /// The same for a list of Secrets.
    pub fn secrets_are_read(bytes: Vec<u8>) -> bool {
        let list = "/api/v1/namespaces/a/secrets?labelSelector=a";
        answer_of(of_the_seed, list, 200, bytes).is_ok()
    }

    /// The same for an answer that reports an error.
    pub fn error_is_read(bytes: usize) -> bool {
        matches!(answer(500, vec![b'x'; bytes]), Err(kube::Error::Api(_)))
    }

    /// The same for an answer with this many values.
    pub fn values_are_read(values: usize) -> bool {
        answer(200, vec![b','; values]).is_ok()
    }

    fn answer(status: u16, body: Vec<u8>) -> kube::Result<String> {
        answer_of(of_a_stranger, "/api/v1/nodes", status, body)
    }

    fn answer_of(
        limits: fn(&Request<Body>) -> Limits,
        path: &str,
        status: u16,
        body: Vec<u8>,
    ) -> kube::Result<String> {
        let inner = tower::service_fn(move |_: Request<Body>| {
            let mut answer = Response::new(Body::from(body.clone()));
            *answer.status_mut() = http::StatusCode::from_u16(status).unwrap();
            async move { Ok::<_, Infallible>(answer) }
        });
        let executor = tokio::runtime::Builder::new_current_thread();
        let executor = { executor }.enable_all().build().unwrap();
        executor.block_on(async {
            let limited = AnswerLimit {
                inner,
                limits,
                shares: None,
            };
            let client = Client::new(limited, "default");
            let request = Request::get(path).body(Vec::new()).unwrap();
            client.request_text(request).await
        })
    }

    #[test]
    fn of_a_readiness_only_a_little_is_read() {
        let read = |bytes| answer_of(of_a_stranger, "/readyz", 200, vec![b'x'; bytes]);
        let limit = Bound::ErrorAnswerBytes.limit();
        assert!(read(limit).is_ok());
        assert!(read(limit + 1).is_err());
    }

    /// Reads so many answers of 7 MiB at the same time that pause before their end, until the first one fails: the others would
    /// wait for ever. Why it has, and how much is taken of the budget then.
    async fn read_at_once(
        count: usize,
        path: &'static str,
        shares: Shares,
        budget: &Mutex<Budget>,
    ) -> (String, usize) {
        let inner = tower::service_fn(|_: Request<Body>| async {
            let frame = Frame::data(Bytes::from(vec![b'x'; 7 * MEGABYTE]));
            let frames = stream::iter([Ok::<_, Infallible>(frame)]);
            let body = StreamBody::new(frames.chain(stream::pending()));
            Ok::<_, Infallible>(Response::new(body))
        });
        let limited = AnswerLimit {
            inner,
            limits: of_a_stranger,
            shares: Some(shares),
        };
        let client = Client::new(limited, "default");
        let read = |client: Client| async move {
            let request = Request::get(path).body(Vec::new()).unwrap();
            client.request_text(request).await.unwrap_err()
        };
        let answers = (0..count).map(|_| Box::pin(read(client.clone())));
        let (error, _, others) = futures::future::select_all(answers).await;
        let held = taken(budget);
        drop(others);
        assert_eq!(taken(budget), 0);
        (format!("{error:?}"), held)
    }

    /// Machines that send almost everything at once and then pause.
    #[tokio::test]
    async fn answers_that_pause_take_no_room_without_end() {
        let all = budget(Bound::AnswersBytes);
        let shares = Shares::Of(Share::new("hostile", all));
        let (error, held) = read_at_once(4, "/api/v1/nodes", shares, all).await;
        assert!(error.contains("BudgetSpent"), "{error}");
        assert_eq!(held, 21 * MEGABYTE);
    }

    /// An operator that starts lists every kind at once, and whoever may create objects decides how large they are.
    #[tokio::test]
    async fn lists_of_one_namespace_take_no_room_without_end() {
        let all = budget(Bound::SeedAnswersBytes);
        let pools = "/apis/seedbed.dev/v1alpha1/namespaces/hostile/nodepools?limit=8";
        let (error, held) = read_at_once(3, pools, Shares::ByPath(all), all).await;
        assert!(error.contains("BudgetSpent"), "{error}");
        assert_eq!(held, 14 * MEGABYTE);
    }
}
