//! The suite `operate` has a real API server. These are the cases that it cannot bring about.

use std::net::Ipv4Addr;

use axum::Router;
use axum::http::{HeaderMap, StatusCode, header};
use kube::Config;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::listen;

/// An API server that knows only the token of this `issuer`.
async fn accepting(issuer: &'static str) -> ApiServer {
    let answer = move |headers: HeaderMap| async move {
        match headers.get(header::AUTHORIZATION) {
            Some(token) if *token != format!("Bearer {issuer}") => (StatusCode::UNAUTHORIZED, "{}"),
            _ => (StatusCode::OK, r#"{"items": []}"#),
        }
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let app = Router::new().fallback(answer);
    tokio::spawn(listen::serve(listener, app, None, CancellationToken::new()));
    ApiServer::new(Config::new(url.parse().unwrap())).unwrap()
}

fn run_pod(pods: &Path, token: &str) {
    let volume = pods
        .join(token)
        .join("volumes/kubernetes.io~projected/kube-api-access-abcde");
    fs::create_dir_all(&volume).unwrap();
    fs::write(volume.join("token"), token).unwrap();
}

#[tokio::test]
async fn only_a_change_that_loses_tokens_and_gains_none_fails() {
    let folder = tempfile::tempdir().unwrap();
    let (pods, old, new) = (
        folder.path(),
        accepting("old").await,
        accepting("new").await,
    );
    run_pod(pods, "old");
    run_pod(pods, "expired");
    let before = old.baseline(pods).await;
    assert_eq!(old.judge(&before, "cp-1").await, Ok(()));
    let loss = new.accepts_tokens(&before).await.unwrap_err();
    assert!(
        loss.starts_with("refuses the tokens of 1 running pods"),
        "{loss}"
    );

    // An earlier release has rolled the new issuer out, and the user goes back.
    run_pod(pods, "new");
    assert_eq!(old.accepts_tokens(&new.baseline(pods).await).await, Ok(()));

    fs::remove_dir_all(pods.join("old")).unwrap();
    assert_eq!(
        new.accepts_tokens(&before).await,
        Ok(()),
        "the pod has gone"
    );
}
