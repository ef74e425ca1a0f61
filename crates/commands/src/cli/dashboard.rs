//! `seedbed dashboard`: a read-only page on loopback, from the same overviews as `seedbed status`.
//!
//! This file serves. `frame`, `fleet`, `cluster` and `drawings` are pure, and maud escapes whatever they insert.

mod cluster;
mod drawings;
mod fleet;
mod frame;

use std::error::Error;
use std::io::Write;
use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::middleware::{self, Next};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use clap::Args;
use http::header::{self, HeaderValue};
use http::uri::Authority;
use http::{HeaderName, StatusCode};
use maud::Markup;
use seedbed_core::domain::dns_subdomain;
use tokio::net::TcpListener;

use self::frame::Frame;
use super::{printable, seed};
use crate::context::Context;
use crate::ops::observe::{Reader, StatusError};
use crate::ops::state;

/// No inline script or style runs, nothing comes from elsewhere, and no other site can embed or keep the page.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
];

/// Serve a read-only web page that shows the fleet and each cluster.
///
/// Listens on 127.0.0.1 until you interrupt it. It reads with your kubeconfig, and never asks for a Secret. Every user of this
/// computer can open the page. See docs/fleet.md.
#[derive(Args)]
pub(super) struct Dashboard {
    #[command(flatten)]
    scope: seed::Scope,

    /// Port to listen on; 0 picks a free one.
    #[arg(short, long, default_value_t = 7333)]
    port: u16,
}

type Page = (StatusCode, Html<String>);

struct Site {
    reader: Reader,
    frame: Frame,
}

pub(super) async fn dashboard(
    context: &Context,
    args: Dashboard,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let reached = seed::reach(context).await?;
    let reader = super::status::reader(
        context,
        &reached,
        state::State::of_kubeconfig(context).as_ref(),
    )?;
    let namespace = args.scope.namespace(&reader.client, None).await;
    reader.check(namespace.as_deref()).await?;
    let port = args.port;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(|why| {
        format!(
            "cannot listen on 127.0.0.1:{port}: {why}; choose another --port, or 0 for a free one"
        )
    })?;
    let site = Site {
        reader,
        frame: Frame {
            server: reached.server(),
            namespace,
        },
    };
    writeln!(
        out,
        "Serving http://{}/ until you press Ctrl-C",
        listener.local_addr()?
    )?;
    out.flush()?;
    // Not the server of the operator's port, whose limits are too tight for a slow seed, and for the cookies of localhost.
    Ok(axum::serve(listener, router(site)).await?)
}

fn router(site: Site) -> Router {
    let file = |kind: &'static str, text: &'static str| {
        get(move || async move { ([(header::CONTENT_TYPE, kind)], text) })
    };
    Router::new()
        .route("/", get(of_fleet))
        .route("/clusters/{namespace}/{name}", get(of_cluster))
        .route(
            "/style.css",
            file(
                "text/css; charset=utf-8",
                include_str!("dashboard/style.css"),
            ),
        )
        .route(
            "/live.js",
            file("text/javascript", include_str!("dashboard/live.js")),
        )
        .route(
            "/icon.svg",
            file("image/svg+xml", include_str!("dashboard/icon.svg")),
        )
        .fallback(async |State(site): State<Arc<Site>>| {
            site.notice(StatusCode::NOT_FOUND, "There is no such page.")
        })
        .layer(middleware::from_fn(guard))
        .with_state(Arc::new(site))
}

/// Refuses other host names: any website can point its own at 127.0.0.1, and could then read the page. Any port will do, as
/// after `ssh -L`.
async fn guard(request: Request, next: Next) -> Response {
    let is_local = |host: &Authority| {
        let mut local = ["127.0.0.1", "localhost", "[::1]"].iter();
        !host.as_str().contains('@') && local.any(|name| host.host().eq_ignore_ascii_case(name))
    };
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let mut response =
        if host.as_ref().is_some_and(is_local) && request.uri().authority().is_none_or(is_local) {
            next.run(request).await
        } else {
            let why = "this page is served only as 127.0.0.1 or localhost\n";
            (StatusCode::FORBIDDEN, why).into_response()
        };
    let headers = HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

async fn of_fleet(State(site): State<Arc<Site>>) -> Page {
    let found = site.reader.fleet(site.frame.namespace.as_deref()).await;
    site.answer(found.map(|found| fleet::page(&site.frame, &found)))
}

async fn of_cluster(
    State(site): State<Arc<Site>>,
    Path((namespace, name)): Path<(String, String)>,
) -> Page {
    let scope = site.frame.namespace.as_ref();
    // Both become part of a path of the seed's API.
    let are_names = dns_subdomain(&namespace).is_ok() && dns_subdomain(&name).is_ok();
    let found = match are_names && scope.is_none_or(|scope| *scope == namespace) {
        true => site.reader.one(&name, &namespace).await.transpose(),
        false => None,
    };
    match found {
        Some(found) => {
            site.answer(found.map(|found| cluster::page(&site.frame, &found.overview())))
        }
        None => site.notice(
            StatusCode::NOT_FOUND,
            "There is no such ControlPlane in this fleet.",
        ),
    }
}

impl Site {
    fn answer(&self, page: Result<Markup, StatusError>) -> Page {
        match page {
            Ok(page) => (StatusCode::OK, Html(printable(&page.0))),
            Err(error) => self.notice(StatusCode::BAD_GATEWAY, &error.to_string()),
        }
    }

    fn notice(&self, code: StatusCode, text: &str) -> Page {
        (code, Html(printable(&self.frame.notice(text).0)))
    }
}
