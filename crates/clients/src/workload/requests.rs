//! Reads and answers certificate signing requests in the workload cluster, and stores their certificates.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ListParams, Patch};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::pki::valid_since;
use seedbed_core::tokens::request::Request;
use seedbed_core::tokens::signing::Approved;
use seedbed_core::tokens::{Approval, Refusal, serving};
use serde_json::json;

use super::client::{CALL_DEADLINE, patch_params};
use super::pages::is_too_large;
use crate::kube_ext::call::{CallError, is_outdated, send, within};
use crate::kube_ext::delete::delete;
use crate::kube_ext::read::{get_opt, list};

/// Reason of the `Approved` condition.
pub const APPROVED: &str = "NodePoolMachine";

/// Requests per page.
const PAGE: u32 = 64;

/// How long a temporary refusal lasts. A kubelet that starts again resumes its old request, even a denied one, which Kubernetes
/// deletes only after one to two hours.
const REFUSAL: SignedDuration = SignedDuration::from_mins(5);

/// A kubelet has fetched its certificate this long after the beginning of its validity. Signers backdate that by five minutes,
/// and kubelets look for it again within one.
const FETCHED: SignedDuration = SignedDuration::from_mins(10);

/// Where to resume lists of requests that were too long for one pass.
#[derive(Clone, Debug, Default)]
pub struct Resume {
    /// Index in [`LISTS`] of the list that is read next.
    list: usize,
    /// Continue tokens of lists that were not read to the end, by index.
    tokens: BTreeMap<usize, String>,
}

impl Resume {
    /// The last pass has reached the end of every list.
    pub fn is_at_the_beginning(&self) -> bool {
        self.list == 0 && self.tokens.is_empty()
    }

    /// Records where the present list continues, and returns whether it does.
    fn goes_on_at(&mut self, token: Option<String>) -> bool {
        // Bounded, because it is kept until the next pass.
        let is_short = |token: &String| token.len() <= Bound::ContinueTokenBytes.limit();
        match token.filter(is_short) {
            Some(token) => self.tokens.insert(self.list, token),
            None => self.tokens.remove(&self.list),
        };
        self.tokens.contains_key(&self.list)
    }
}

/// The requests that a node pool answers: for client certificates of machines that join, for serving certificates of kubelets,
/// and those that no token may make. Each kind has its own list, so that none hides another.
const LISTS: [&str; 3] = [
    "spec.signerName=kubernetes.io/kube-apiserver-client-kubelet",
    "spec.signerName=kubernetes.io/kubelet-serving",
    "spec.signerName!=kubernetes.io/kube-apiserver-client-kubelet,\
     spec.signerName!=kubernetes.io/kubelet-serving",
];

/// Undecided requests that a pool may have to answer, and those whose refusal is over.
pub async fn undecided_requests(
    client: &Client,
    resume: &mut Resume,
    now: Timestamp,
) -> Result<Vec<Request>, CallError> {
    let undecided = |found: CertificateSigningRequest| {
        let is_over = is_refusal_over(&found, now);
        let request = Request::from(found);
        let is_open = !request.decided || is_over;
        (is_open && may_concern(&request)).then_some(request)
    };
    requests(client, resume, &LISTS, undecided).await
}

fn is_refusal_over(found: &CertificateSigningRequest, now: Timestamp) -> bool {
    let status = found.status.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    let denied = conditions.find(|condition| condition.type_ == "Denied");
    denied.is_some_and(|denied| {
        let since = denied.last_update_time.as_ref();
        let is_old = since.is_some_and(|since| now.duration_since(since.0) >= REFUSAL);
        is_old && denied.reason.as_deref().is_some_and(Refusal::may_pass)
    })
}

/// Approved requests of kubelets that wait for a certificate. A kubelet waits for one at a time, so further requests are left
/// out, and hold up nobody else.
pub async fn approved_requests(
    client: &Client,
    resume: &mut Resume,
) -> Result<Vec<Approved>, CallError> {
    let mut asking = BTreeSet::new();
    let approved = |found| {
        let approved = Approved::of(found)?;
        let Request {
            signer, username, ..
        } = &approved.request;
        let is_first = approved.request.token_id().is_some()
            || asking.insert((signer.clone(), username.clone()));
        is_first.then_some(approved)
    };
    requests(client, resume, &LISTS[..2], approved).await
}

/// A request by its name, if it is approved and waits for a certificate.
pub async fn approved_request(client: &Client, name: &str) -> Result<Option<Approved>, CallError> {
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let found = within(CALL_DEADLINE, get_opt(&api, name)).await?;
    Ok(found.and_then(Approved::of))
}

/// Whether the kubelet of a granted request may still wait for its certificate: it is not signed, or was only a moment ago.
pub async fn awaits_certificate(
    client: &Client,
    granted: &Approval,
    now: Timestamp,
) -> Result<bool, CallError> {
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let found = match within(CALL_DEADLINE, get_opt(&api, &granted.request)).await {
        // Whoever holds its token may have made it so large, and must not keep other machines from joining.
        Err(error) if is_too_large(&error) => return Ok(false),
        found => found?,
    };
    let found = found.filter(|found| found.metadata.uid.as_ref() == Some(&granted.uid));
    let Some(found) = found else {
        return Ok(false);
    };
    let status = found.status.unwrap_or_default();
    let mut conditions = status.conditions.iter().flatten();
    let is_refused = conditions.any(|one| ["Denied", "Failed"].contains(&one.type_.as_str()));
    let is_new = |certificate: &ByteString| {
        let since = valid_since(&certificate.0, now);
        since.is_some_and(|since| now.duration_since(since) < FETCHED)
    };
    let certificate = status.certificate.as_ref();
    let certificate = certificate.filter(|certificate| !certificate.0.is_empty());
    Ok(!is_refused && certificate.is_none_or(is_new))
}

/// Returns what `keep` makes of the requests in `lists`: up to [`Bound::UndecidedRequests`], from up to [`Bound::RequestPages`]
/// pages. The next pass resumes longer lists where this one stopped, after the others, so that every request is reached.
async fn requests<T>(
    client: &Client,
    resume: &mut Resume,
    lists: &[&str],
    mut keep: impl FnMut(CertificateSigningRequest) -> Option<T>,
) -> Result<Vec<T>, CallError> {
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let most = Bound::UndecidedRequests.limit();
    let pages = Bound::RequestPages.limit();
    let (mut kept, mut unread) = (Vec::new(), lists.len());
    for page in 1..=pages {
        let which = lists.get(resume.list).copied().unwrap_or(LISTS[0]);
        // Ask for no more than there is room for, so that none is skipped.
        let size = u32::try_from(most - kept.len()).unwrap_or(PAGE).min(PAGE);
        let mut params = ListParams::default().fields(which).limit(size);
        params.continue_token = resume.tokens.get(&resume.list).cloned();
        let is_later = params.continue_token.is_some();
        let found = match within(CALL_DEADLINE, list(&api, &params)).await {
            Err(CallError::Api(error)) if is_later && has_expired(&error) => {
                resume.goes_on_at(renewed(&error));
                continue;
            }
            found => found?,
        };
        kept.extend(found.items.into_iter().filter_map(&mut keep));
        let is_over = page == pages || kept.len() >= most;
        if !resume.goes_on_at(found.next) || is_over {
            resume.list = (resume.list + 1) % lists.len();
            unread -= 1;
        }
        if is_over || unread == 0 {
            break;
        }
    }
    if unread == 0 && resume.tokens.is_empty() {
        resume.list = 0;
    }
    // A server may return more than it was asked for.
    kept.truncate(most);
    Ok(kept)
}

fn has_expired(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 410)
}

/// The new continue token that the API server sends when the old one has expired. `None`: the list starts from its beginning.
fn renewed(error: &kube::Error) -> Option<String> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    let token = status.metadata.as_ref()?.continue_.clone();
    token.filter(|token| !token.is_empty())
}

/// Whether a pool may have to answer the request: it comes with a bootstrap token, or is for the serving certificate of a Node.
/// Others would only take space.
fn may_concern(request: &Request) -> bool {
    let asks = request.token_id().is_some() || serving::asking_node(request).is_some();
    asks && request.is_concise()
}

/// Approves a request (`Ok`, with a sentence for people) or denies it, unless it has changed since it was read.
pub async fn answer_request(
    client: &Client,
    request: &Request,
    answer: Result<&str, Refusal>,
) -> Result<(), CallError> {
    let (kind, reason, message) = match answer {
        Ok(text) => ("Approved", APPROVED, text),
        Err(refusal) => ("Denied", refusal.as_str(), refusal.text()),
    };
    let patch = json!({
        "metadata": {"resourceVersion": request.resource_version, "uid": request.uid},
        "status": {"conditions": [{
            "type": kind, "status": "True", "reason": reason, "message": message,
        }]},
    });
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let (name, params, patch) = (&request.name, patch_params(), Patch::Merge(patch));
    let answered = send(&api, |to| {
        to.patch_subresource("approval", name, &params, &patch)
    });
    within(CALL_DEADLINE, answered).await
}

/// Deletes exactly the request that was read. Its kubelet then makes another one.
pub async fn delete_request(client: &Client, request: &Request) -> Result<(), CallError> {
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let read = CertificateSigningRequest {
        metadata: ObjectMeta {
            name: Some(request.name.clone()),
            uid: Some(request.uid.clone()),
            ..ObjectMeta::default()
        },
        ..CertificateSigningRequest::default()
    };
    delete(&api, &read, CALL_DEADLINE).await.map(drop)
}

/// Stores the certificate of an approved request, unless that has changed since it was read. Also succeeds if the request is
/// gone, or if somebody else has signed it meanwhile.
pub async fn put_certificate(
    client: &Client,
    request: &Request,
    certificate_pem: String,
) -> Result<(), CallError> {
    let patch = json!({
        "metadata": {"resourceVersion": request.resource_version, "uid": request.uid},
        "status": {"certificate": ByteString(certificate_pem.into_bytes())},
    });
    let api: Api<CertificateSigningRequest> = Api::all(client.clone());
    let (name, params, patch) = (&request.name, patch_params(), Patch::Merge(patch));
    let signed = send(&api, |to| {
        to.patch_subresource("status", name, &params, &patch)
    });
    match within(CALL_DEADLINE, signed).await {
        Err(CallError::Api(error)) if is_outdated(&error) => Ok(()),
        signed => signed,
    }
}
