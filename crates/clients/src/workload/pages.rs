//! Reads lists from the API servers of workload clusters, within bounds.

use std::collections::BinaryHeap;

use kube::api::ListParams;
use kube::core::{ApiResource, PartialObjectMeta};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::weight;
use serde::Serialize;

use super::client::CALL_DEADLINE;
use crate::kube_ext::bounded::TooMuch;
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::{Foreign, list};

/// What was read of a list.
pub struct Listed<T> {
    /// What was made of the objects.
    pub kept: Vec<T>,
    /// No object was left out because it is too large.
    is_whole: bool,
    /// The list was read to its end.
    pub has_ended: bool,
}

/// Reads a list and returns what `keep` makes of its objects, up to `most`, and whether these are all.
pub async fn pages<K, T>(
    api: &Api<K>,
    which: &ListParams,
    most: usize,
    bound: Bound,
    keep: impl Fn(K) -> Option<T>,
) -> Result<(Vec<T>, bool), CallError>
where
    K: Foreign,
    T: Serialize,
{
    let read = listed(api, which, most, bound, keep).await?;
    Ok((read.kept, read.is_whole && read.has_ended))
}

/// The same, and says why objects are missing. Stops after [`Bound::RequestPages`] pages that yield nothing. An object
/// that cannot be read counts as one of `most`. If the results weigh more than `bound`, the largest are left out.
pub async fn listed<K, T>(
    api: &Api<K>,
    which: &ListParams,
    most: usize,
    bound: Bound,
    keep: impl Fn(K) -> Option<T>,
) -> Result<Listed<T>, CallError>
where
    K: Foreign,
    T: Serialize,
{
    let mut params = which.clone();
    let mut all = Lightest::up_to(bound);
    let (mut found, mut empty, mut is_whole) = (0, 0, true);
    loop {
        let page = within(CALL_DEADLINE, list(api, &params)).await?;
        is_whole &= page.is_whole;
        let before = found;
        for kept in page.items.into_iter().filter_map(&keep) {
            found += 1;
            if found <= most {
                is_whole &= all.add(kept).is_none();
            }
        }
        if found == before {
            match page.is_whole {
                true => empty += 1,
                // As empty pages, a few large objects would hide the others. One token of an open pool is enough.
                false => found += 1,
            }
        }
        // The next object may be as large. If it is not, later pages have their size again.
        params.limit = if page.is_whole { which.limit } else { Some(1) };
        params.continue_token = page.next;
        let is_last = params.continue_token.is_none();
        if is_last || found >= most || empty >= Bound::RequestPages.limit() {
            return Ok(Listed {
                kept: all.into_vec(),
                is_whole,
                has_ended: is_last && found <= most,
            });
        }
    }
}

/// Objects that others have written, up to a total weight. Beyond it the largest go, so that whoever makes large ones hides no
/// others.
pub struct Lightest<T> {
    /// In the order in which they came. `None`: it had to go.
    all: Vec<Option<T>>,
    /// Weight and place of each that is left.
    weights: BinaryHeap<(usize, usize)>,
    total: usize,
    bound: Bound,
}

impl<T: Serialize> Lightest<T> {
    /// Nothing yet. Later, the weight may be up to `bound`.
    pub fn up_to(bound: Bound) -> Self {
        Self {
            all: Vec::new(),
            weights: BinaryHeap::new(),
            total: 0,
            bound,
        }
    }

    /// Adds an object. Returns the one that has to go for it, which may be the same.
    pub fn add(&mut self, object: T) -> Option<T> {
        let weight = weight(&object);
        self.weights.push((weight, self.all.len()));
        self.all.push(Some(object));
        self.total += weight;
        if self.total <= self.bound.limit() {
            return None;
        }
        let (largest, place) = self.weights.pop()?;
        self.total -= largest;
        self.all[place].take()
    }

    /// Those that are left, in the order in which they came.
    pub fn into_vec(self) -> Vec<T> {
        self.all.into_iter().flatten().collect()
    }
}

/// Whether a resource has any object. `false` also if the API server does not serve it.
pub async fn has_objects(
    client: &Client,
    [plural, version, group]: [&str; 3],
) -> Result<bool, CallError> {
    let resource = ApiResource {
        group: group.to_owned(),
        version: version.to_owned(),
        api_version: format!("{group}/{version}"),
        // No request contains it.
        kind: String::new(),
        plural: plural.to_owned(),
    };
    has_objects_where(
        &Api::all_with(client.clone(), &resource),
        ListParams::default(),
    )
    .await
}

/// The same for the objects that `which` selects.
pub(super) async fn has_objects_where(
    api: &Api<PartialObjectMeta>,
    which: ListParams,
) -> Result<bool, CallError> {
    let first = which.limit(1);
    let asked = async {
        match list(api, &first).await {
            Ok(page) => Ok(!page.items.is_empty() || !page.is_whole),
            // An API that is not served is no object that is missing, so the answer has no reason.
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(false),
            Err(error) => Err(error),
        }
    };
    within(CALL_DEADLINE, asked).await
}

/// The total weight of what is kept of answers.
pub struct Weighed {
    total: usize,
    bound: Bound,
}

impl Weighed {
    /// Nothing yet. Later, the weight may be up to `bound`.
    pub fn up_to(bound: Bound) -> Self {
        Self { total: 0, bound }
    }

    /// Adds the weight of an object.
    ///
    /// # Errors
    /// The total exceeds the bound.
    pub fn add(&mut self, object: &impl Serialize) -> Result<(), CallError> {
        self.total = self.total.saturating_add(weight(object));
        match self.total > self.bound.limit() {
            true => Err(CallError::TooLarge(self.bound.limit())),
            false => Ok(()),
        }
    }
}

/// Whether an answer was too large to be read.
pub fn is_too_large(error: &CallError) -> bool {
    matches!(error, CallError::Api(error) if TooMuch::of(error).is_some())
}

#[cfg(test)]
pub(crate) mod tests {
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use http::{Request, Response};
    use k8s_openapi::api::core::v1::Node;
    use kube::client::Body;
    use kube::core::PartialObjectMeta;
    use kube::{Api, Client, ResourceExt};
    use serde_json::json;
    use tower::Layer as _;

    use super::*;
    use crate::kube_ext::bounded::AnswerLimitLayer;

    type Metadata = PartialObjectMeta<Node>;

    fn query(request: &Request<Body>, name: &str) -> Option<usize> {
        let query = request.uri().query().unwrap_or_default();
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let found = pairs.find(|(key, _)| *key == name)?;
        found.1.parse().ok()
    }

    /// An API server with Nodes of this many bytes each. Records the page sizes that it was asked for.
    fn server(nodes: usize, bytes: usize) -> (Api<Metadata>, Arc<Mutex<Vec<usize>>>) {
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&asked);
        let server = tower::service_fn(move |request: Request<Body>| {
            let limit = query(&request, "limit").unwrap();
            let from = query(&request, "continue").unwrap_or(0);
            seen.lock().unwrap().push(limit);
            let to = nodes.min(from + limit);
            let padding = "x".repeat(bytes);
            let node = |n: usize| json!({"metadata": {"name": format!("n{n}"), "annotations": {"p": padding}}});
            let items: Vec<_> = (from..to).map(node).collect();
            let next = if to < nodes {
                to.to_string()
            } else {
                String::new()
            };
            let body = json!({"metadata": {"continue": next}, "items": items});
            async move { Ok::<_, Infallible>(Response::new(Body::from(body.to_string().into_bytes()))) }
        });
        let client = Client::new(AnswerLimitLayer::new("pages").layer(server), "default");
        (Api::all(client), asked)
    }

    /// The names of up to `most` Nodes, and whether these are all.
    async fn names(api: &Api<Metadata>, most: usize) -> (Vec<String>, bool) {
        let every = ListParams::default();
        let name = |node: Metadata| Some(node.name_any());
        let read = pages(api, &every, most, Bound::KeptBytes, name);
        read.await.unwrap()
    }

    async fn read(nodes: usize, bytes: usize, most: usize) -> (usize, bool, Vec<usize>) {
        let (api, asked) = server(nodes, bytes);
        let (all, are_all) = names(&api, most).await;
        let asked = asked.lock().unwrap().clone();
        (all.len(), are_all, asked)
    }

    /// Whether an object of this weight is kept, alone or in a list, for the table of bounds.
    pub fn is_kept(size: usize, bound: Bound) -> bool {
        let text = "x".repeat(size - "\"\"".len());
        let alone = Weighed::up_to(bound).add(&text).is_ok();
        alone && Lightest::up_to(bound).add(text).is_none()
    }

    #[test]
    fn whoever_makes_large_objects_hides_no_others() {
        let mut kept = Lightest::up_to(Bound::KeptBytes);
        let of = |megabytes: usize| "x".repeat(megabytes << 20);
        assert_eq!(kept.add(of(3)), None);
        assert_eq!(kept.add("small".to_owned()), None);
        assert_eq!(kept.add(of(2)), Some(of(3)));
        assert_eq!(kept.add(of(3)), Some(of(3)));
        assert_eq!(kept.add(of(1)), None);
        assert!(
            kept.into_vec()
                .into_iter()
                .eq(["small".to_owned(), of(2), of(1)])
        );
    }

    /// How many of these Nodes are read, and whether these are all, for the table of bounds.
    pub async fn read_of(nodes: usize, most: usize) -> (usize, bool) {
        let (read, are_all, _) = read(nodes, 1, most).await;
        (read, are_all)
    }

    /// Kubelets may write any annotation on their Nodes, and holders of a bootstrap token on their requests.
    #[tokio::test]
    async fn an_object_that_cannot_be_read_hides_no_other() {
        let server = tower::service_fn(|request: Request<Body>| {
            let limit = query(&request, "limit").unwrap();
            let from = query(&request, "continue").unwrap_or(0);
            let to = 150.min(from + limit);
            let node = |n: usize| {
                let note = if (20..120).contains(&n) {
                    ",".repeat(40_000)
                } else {
                    String::new()
                };
                format!(r#"{{"metadata":{{"name":"n{n}","annotations":{{"a":"{note}"}}}}}}"#)
            };
            let items: Vec<String> = (from..to).map(node).collect();
            let next = if to < 150 {
                format!(r#""continue":"{to}""#)
            } else {
                String::new()
            };
            // Kubernetes writes the fields in this order.
            let body = format!(r#"{{"metadata":{{{next}}},"items":[{}]}}"#, items.join(","));
            async move { Ok::<_, Infallible>(Response::new(Body::from(body.into_bytes()))) }
        });
        let client = Client::new(AnswerLimitLayer::new("pages").layer(server), "default");
        let (names, are_all) = names(&Api::all(client.clone()), 1_000).await;
        assert_eq!((names.len(), are_all), (150, false));
        // Of this one, there is nothing else.
        assert_eq!(names[20], "n20");
        let (api, every): (Api<Node>, _) = (Api::all(client), ListParams::default());
        let name = |node: Node| Some(node.name_any());
        let whole = listed(&api, &every, 1_000, Bound::KeptBytes, name).await;
        let whole = whole.unwrap();
        assert_eq!((whole.kept.len(), whole.has_ended), (50, true));
    }

    #[tokio::test]
    async fn a_resource_that_is_not_served_has_no_objects() {
        let has_objects = async |status: u16, answer: &'static str| {
            let server = tower::service_fn(move |request: Request<Body>| {
                let path = request.uri().path();
                assert_eq!(path, "/apis/scheduling.k8s.io/v1alpha2/workloads");
                assert_eq!(query(&request, "limit"), Some(1));
                let body = Body::from(answer.as_bytes().to_vec());
                let answer = Response::builder().status(status).body(body).unwrap();
                async move { Ok::<_, Infallible>(answer) }
            });
            let resource = ["workloads", "v1alpha2", "scheduling.k8s.io"];
            has_objects(&Client::new(server, "default"), resource).await
        };
        let one = r#"{"metadata":{"continue":"a"},"items":[{"metadata":{"name":"a"}}]}"#;
        assert!(has_objects(200, one).await.unwrap());
        let none = r#"{"metadata":{},"items":null}"#;
        assert!(!has_objects(200, none).await.unwrap());
        let not_served = "404 page not found";
        assert!(!has_objects(404, not_served).await.unwrap());
        assert!(has_objects(500, "").await.is_err(), "it is unknown");
    }

    #[tokio::test]
    async fn objects_that_are_too_large_together_are_read_in_smaller_pages() {
        assert_eq!(read(3, 10, 100).await, (3, true, vec![32]));
        assert_eq!(read(50, 10, 1_000).await, (50, true, vec![32, 32]));
        assert_eq!(read(50, 10, 20).await, (20, false, vec![32]));
        // Seven of them fit, eight do not.
        let megabyte = 1 << 20;
        assert_eq!(read(20, megabyte, 100).await.0, 20);
        assert_eq!(
            read(2, 6 * megabyte, 100).await,
            (2, true, vec![32, 8, 1, 32])
        );
        let (api, asked) = server(1, 9 * megabyte);
        let refused = within(CALL_DEADLINE, list(&api, &ListParams::default())).await;
        assert!(is_too_large(&refused.unwrap_err()));
        assert_eq!(*asked.lock().unwrap(), [32, 8, 1]);
    }
}
