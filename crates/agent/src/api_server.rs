//! Calls to the API server of this machine, with the credentials of its controller manager.

use std::path::Path;
use std::time::Duration;

use http::Method;
use http::header::CONTENT_TYPE;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{Settings, disk, restart};
use crate::bounds::Bound;
use crate::domain::untrusted;
use crate::machine::MachinePod;

/// Every server has it, unlike `admin.conf`. It may list everything, and get the tokens of controllers.
const KUBECONFIG: &str = "/etc/kubernetes/controller-manager.conf";
const CALL: Duration = Duration::from_secs(10);

pub(super) struct ApiServer {
    config: Config,
    pub(super) client: Client,
}

/// Why a request has failed.
#[derive(Debug)]
pub(super) struct Failure {
    /// `None`: there was no answer.
    pub(super) code: Option<u16>,
    pub(super) message: String,
}

impl Failure {
    pub(super) fn unanswered(message: impl ToString) -> Self {
        Self::new(None, &message.to_string())
    }

    fn new(code: Option<u16>, message: &str) -> Self {
        let message = untrusted(message, Bound::RowMessage.limit() / 4);
        Self { code, message }
    }

    /// Whether the API server does not know the client. A rotation may have revoked a kubeconfig that somebody has edited.
    pub(super) fn is_unauthenticated(&self) -> bool {
        self.code == Some(401)
    }
}

impl From<kube::Error> for Failure {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::new(Some(status.code), &status.message),
            other => Self::unanswered(other),
        }
    }
}

impl ApiServer {
    pub(super) async fn of_machine(settings: &Settings) -> Option<Self> {
        let at = restart::probe(MachinePod::ApiServer, settings)?.at;
        let kubeconfig = Kubeconfig::read_from(disk::place(Path::new(KUBECONFIG))).ok()?;
        let options = KubeConfigOptions::default();
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
        let mut config = config.ok()?;
        config.cluster_url = format!("https://{at}").parse().ok()?;
        config.tls_server_name = Some("kubernetes".to_owned());
        config.proxy_url = None;
        config.default_retry = false;
        Self::new(config)
    }

    pub(super) fn new(config: Config) -> Option<Self> {
        let client = Client::try_from(config.clone()).ok()?;
        Some(Self { config, client })
    }

    pub(super) fn with_token(&self, token: String) -> Option<Client> {
        let mut config = self.config.clone();
        config.auth_info = AuthInfo::default();
        config.auth_info.token = Some(token.into());
        Client::try_from(config).ok()
    }

    /// A client that acts as one of Kubernetes' controllers for ten minutes.
    pub(super) async fn as_controller(&self, name: &str) -> Result<Client, Failure> {
        let path = format!("/api/v1/namespaces/kube-system/serviceaccounts/{name}/token");
        let request = json!({"spec": {"expirationSeconds": 600}});
        let answer = call(&self.client, Method::POST, &path, Some(&request)).await?;
        let token = answer["status"]["token"].as_str().map(str::to_owned);
        let client = token.and_then(|token| self.with_token(token));
        client.ok_or_else(|| Failure::unanswered("it issues no token"))
    }
}

pub(super) async fn get(client: &Client, path: &str) -> Result<Value, Failure> {
    call(client, Method::GET, path, None).await
}

pub(super) async fn call(
    client: &Client,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<Value, Failure> {
    let content_type = match method {
        Method::PATCH => "application/strategic-merge-patch+json",
        _ => "application/json",
    };
    let body = body.map(Value::to_string).unwrap_or_default();
    let request = http::Request::builder().method(method).uri(path);
    let request = request.header(CONTENT_TYPE, content_type);
    let request = request.body(body.into_bytes());
    let answer = timeout(CALL, client.request(request.map_err(Failure::unanswered)?)).await;
    Ok(answer.map_err(|_| Failure::unanswered("no answer"))??)
}
