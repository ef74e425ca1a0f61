//! The client of a bucket: its credentials, bounds on what the server answers, and what its refusals mean.

use std::error::Error as StdError;
use std::time::Duration;

use futures::future::BoxFuture;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use k8s_openapi::api::core::v1::Secret;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::{Certificate, ClientOptions, ObjectStoreScheme, RetryConfig};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;
use seedbed_core::resolve::backup::Bucket;
use zeroize::Zeroizing;

use super::Error;

const KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const KEY: &str = "AWS_SECRET_ACCESS_KEY";
const TOKEN: &str = "AWS_SESSION_TOKEN";
/// The keys that are read of `credentialsSecretName`.
pub const SECRET_KEYS: [&str; 3] = [KEY_ID, KEY, TOKEN];
/// How clouds hand a role to a pod. Not all of `AWS_*`: other variables would change where a tenant's backups go.
const ROLE: [&str; 7] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_METADATA_ENDPOINT",
];

/// Settings of the client, by the names of their environment variables. Without a key among them, it asks for a role, in the
/// end at the metadata service of its machine.
pub struct Credentials(Vec<(&'static str, Zeroizing<String>)>);

impl Credentials {
    /// The key in a Secret, and nothing else.
    pub fn of_secret(secret: &Secret) -> Result<Self, Error> {
        let name = secret.metadata.name.as_deref().unwrap_or_default();
        Self::key(&format!("Secret {name}"), |key| {
            let value = secret.data.as_ref()?.get(key)?;
            Some(String::from_utf8_lossy(&value.0).into_owned())
        })
    }

    /// The key in the environment of a command; `None` if there is none.
    pub fn of_environment() -> Option<Result<Self, Error>> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        variable(KEY_ID).map(|_| Self::key("the environment", variable))
    }

    /// Whatever this process can get.
    pub fn ambient() -> Result<Self, Error> {
        let variable = |name| Some((name, Zeroizing::new(std::env::var(name).ok()?)));
        let role = || Ok(Self(ROLE.into_iter().filter_map(variable).collect()));
        Self::of_environment().unwrap_or_else(role)
    }

    fn key(holder: &str, get: impl Fn(&str) -> Option<String>) -> Result<Self, Error> {
        let mut values = Vec::new();
        for name in [KEY_ID, KEY, TOKEN] {
            let value = Zeroizing::new(get(name).unwrap_or_default());
            let fault = match value.trim() {
                "" if name == TOKEN => continue,
                "" => format!("{holder} has no {name}; it needs {KEY_ID} and {KEY}"),
                // The client panics on what cannot be in a header.
                value if value.len() > 16 << 10 || !value.bytes().all(|b| b.is_ascii_graphic()) => {
                    format!("{name} in {holder} has characters that no key has; copy it again")
                }
                value => {
                    values.push((name, Zeroizing::new(value.to_owned())));
                    continue;
                }
            };
            return Err(Error::Setup(fault));
        }
        Ok(Self(values))
    }
}

pub(super) fn client(bucket: &Bucket, credentials: &Credentials) -> Result<AmazonS3, Error> {
    let wrong = |field: &str, fix: &str| Error::Setup(format!("spec.backup.s3.{field}: {fix}"));
    // The client panics on a URL that its own parser refuses, which is stricter than that of `resolve`.
    if bucket
        .url
        .parse()
        .map(|url| drop(ObjectStoreScheme::parse(&url)))
        .is_err()
    {
        let fix = format!("{} is not a URL; check its host and port", bucket.url);
        return Err(wrong("endpoint", &fix));
    }
    let unusable = |_| {
        wrong(
            "caBundle",
            "these certificates cannot be used; give those of CAs, as PEM",
        )
    };
    let mut options = ClientOptions::new()
        .with_allow_http(bucket.url.starts_with("http://"))
        // A download may take long. An upload has no answer to read until it is over, so this is its deadline.
        .with_timeout_disabled()
        .with_read_timeout(Bound::StoreMilliseconds.time());
    if let Some(pem) = &bucket.ca_bundle {
        let all = Certificate::from_pem_bundle(pem.as_bytes()).map_err(unusable)?;
        options = all
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate);
        options = options.with_no_system_certificates(true);
    }
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&bucket.name)
        .with_region(&bucket.region)
        // The client then takes the endpoint for the URL of the bucket, in whichever style that is.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(&bucket.url)
        // Not every server has it.
        .with_disable_bulk_delete(true)
        .with_client_options(options)
        .with_http_connector(Connector)
        .with_retry(RetryConfig {
            max_retries: 3,
            retry_timeout: Duration::from_secs(30),
            ..RetryConfig::default()
        });
    if bucket.sends_checksums {
        builder = builder.with_checksum_algorithm(object_store::aws::Checksum::SHA256);
    }
    for (name, value) in &credentials.0 {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            builder = builder.with_config(key, value.as_str());
        }
    }
    builder.build().map_err(|error| match bucket.ca_bundle {
        Some(_) => unusable(error),
        None => Error::Setup(format!("there is no client for S3: {}", innermost(&error))),
    })
}

#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Bounded(client)))
    }
}

/// The client reads lists and errors into memory, however long they are, and quotes errors, which repeat the request.
#[derive(Debug)]
struct Bounded(HttpClient);

impl HttpService for Bounded {
    fn call<'a, 'f>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'f, Result<HttpResponse, HttpError>>
    where
        'a: 'f,
        Self: 'f,
    {
        Box::pin(async move {
            // Whoever reads a file stops at the size that its manifest has.
            let is_file = request.method() == Method::GET
                && request.uri().path().ends_with(".age")
                && request.uri().query().is_none();
            let answer = self.0.execute(request).await?;
            match answer.status().is_success() {
                true if is_file => Ok(answer),
                true => Ok(answer.map(bounded)),
                false => Err(refusal(answer).await),
            }
        })
    }
}

pub(super) fn bounded(body: HttpResponseBody) -> HttpResponseBody {
    let body = Limited::new(body, Bound::StoreAnswerBytes.limit());
    HttpResponseBody::new(body.map_err(|error| HttpError::new_boxed(HttpErrorKind::Decode, error)))
}

/// All that is kept of an answer that is no success.
#[derive(Debug, thiserror::Error)]
#[error("status {}", .status.as_u16())]
struct Refusal {
    status: StatusCode,
    /// S3's name for it, such as `NoSuchBucket`; may be empty.
    code: String,
    /// By the server's clock.
    time: Option<jiff::Timestamp>,
}

async fn refusal(answer: HttpResponse) -> HttpError {
    let (head, body) = answer.into_parts();
    let body = bounded(body).bytes().await.unwrap_or_default();
    let body = String::from_utf8_lossy(&body);
    let code = body
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split_once("</Code>"));
    let is_name = |code: &&str| code.len() <= 48 && code.bytes().all(|b| b.is_ascii_alphabetic());
    let code = code
        .map(|(code, _)| code)
        .filter(is_name)
        .unwrap_or_default();
    let date = head
        .headers
        .get(http::header::DATE)
        .and_then(|date| date.to_str().ok());
    let time = date.and_then(|date| jiff::fmt::rfc2822::parse(date).ok());
    let status = head.status;
    // The client sends a request again after the first kind.
    let kind = match status.is_server_error() || matches!(status.as_u16(), 408 | 429) {
        true => HttpErrorKind::Request,
        false => HttpErrorKind::Unknown,
    };
    let refusal = Refusal {
        status,
        code: code.to_owned(),
        time: time.map(|time| time.timestamp()),
    };
    HttpError::new(kind, refusal)
}

fn causes<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

pub(super) fn innermost(error: &object_store::Error) -> String {
    let cause = causes(error).last().map(ToString::to_string);
    untrusted(&cause.unwrap_or_default(), Bound::UntrustedMessage.limit())
}

/// Whether the store is in order, and lacks the file.
pub(super) fn is_absent(error: &object_store::Error) -> bool {
    let mut refusals = causes(error).filter_map(|cause| cause.downcast_ref::<Refusal>());
    matches!(error, object_store::Error::NotFound { .. })
        || refusals.any(|said| said.code == "NoSuchKey")
}

/// What has failed, and what to do about it.
pub(super) fn explained(error: &object_store::Error, bucket: &Bucket) -> String {
    let (server, field) = (&bucket.endpoint, "spec.backup.s3");
    if let Some(refusal) = causes(error).find_map(|cause| cause.downcast_ref::<Refusal>()) {
        return refused(refusal, bucket);
    }
    let transport = causes(error).find_map(|cause| cause.downcast_ref::<HttpError>());
    let cause = innermost(error);
    match transport.map(HttpError::kind) {
        // rustls' error is inside an I/O error, which does not name it as its source.
        Some(_) if cause.contains("UnknownIssuer") || cause.contains("BadSignature") => format!(
            "the certificate of {server} is not from a CA that is trusted; put the certificate of its CA into {field}.caBundle"
        ),
        Some(_) if cause.contains("certificate") => format!(
            "the certificate of {server} is refused ({cause}); check {field}.endpoint, the certificate and the clocks"
        ),
        Some(HttpErrorKind::Timeout) => format!(
            "{server} does not answer in time; check {field}.endpoint, the network and the server"
        ),
        Some(HttpErrorKind::Decode) | None => format!(
            "{server} does not answer like an S3 server, or its answer is too long; check {field}.endpoint"
        ),
        Some(_) => {
            format!("cannot reach {server} ({cause}); check {field}.endpoint and the network")
        }
    }
}

fn refused(refusal: &Refusal, bucket: &Bucket) -> String {
    let (server, name, field) = (&bucket.endpoint, &bucket.name, "spec.backup.s3");
    let holder = bucket.secret_name.as_ref();
    let holder = holder.map_or_else(
        || "the credentials".to_owned(),
        |name| format!("Secret {name}"),
    );
    let status = refusal.status.as_u16();
    match (refusal.code.as_str(), status) {
        ("NoSuchBucket" | "InvalidBucketName", _) => {
            format!("{server} has no bucket {name}; create it, or correct {field}.bucket")
        }
        ("InvalidAccessKeyId" | "XAdminUserNotFound", _) => {
            format!("{server} does not know the access key; correct {KEY_ID} in {holder}")
        }
        ("SignatureDoesNotMatch", _) => {
            format!("{server} refuses the secret key; correct {KEY} in {holder}")
        }
        ("ExpiredToken" | "InvalidToken", _) => {
            format!("{server} refuses the session token; renew {TOKEN} in {holder}")
        }
        ("RequestTimeTooSkewed", _) => {
            let time = refusal.time.map(|time| format!(", which shows {time}"));
            let time = time.unwrap_or_default();
            format!("the clock here is too far from that of {server}{time}; synchronize both")
        }
        (
            "AuthorizationHeaderMalformed"
            | "PermanentRedirect"
            | "IllegalLocationConstraintException",
            _,
        ) => {
            let region = &bucket.region;
            format!("bucket {name} at {server} is not in region {region}; correct {field}.region")
        }
        ("AccessDenied", _) => format!(
            "{server} denies access to bucket {name}; let the key in {holder} list it, and get, put and delete its objects"
        ),
        ("", 300..500) => format!(
            "{server} answers with status {status}, and not like an S3 server; check {field}.endpoint and pathStyle"
        ),
        (code, _) => format!("{server} fails with status {status} {code}; see its log"),
    }
}
