//! Tells the operator at once when a change ends, so that the next machine does not wait for a poll.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use tokio::time::{sleep, timeout};

use super::Agent;
use super::journal::Journal;

/// Shorter than the operator's deadline for a question.
const LONGEST: Duration = Duration::from_secs(2);
/// The process on the host ends some changes, so only the journal knows.
const PAUSE: Duration = Duration::from_millis(50);

/// Responds with 204 as soon as no change is under way, or with 409 after two seconds.
pub(super) async fn get(State(agent): State<Arc<Agent>>) -> StatusCode {
    let is_busy = async || {
        let read = |settings: &super::Settings| {
            Ok::<_, std::io::Error>(Journal::read(&settings.state, &[]).restarting().is_some())
        };
        Arc::clone(&agent).work(read).await.unwrap_or(true)
    };
    let end = async {
        while is_busy().await {
            sleep(PAUSE).await;
        }
    };
    match timeout(LONGEST, end).await {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::CONFLICT,
    }
}
