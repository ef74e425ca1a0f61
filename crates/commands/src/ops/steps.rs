//! A command as a list of steps. One loop skips them, previews them in a dry run, and times them.

use std::error::Error;

use futures::future::LocalBoxFuture;

use super::Result;
use super::seed::Run;
use crate::context::Context;

type Work<'a> = LocalBoxFuture<'a, Result<()>>;

/// Nothing of a step happens before its turn, because futures are lazy.
pub(super) struct Step<'a> {
    name: &'static str,
    work: Work<'a>,
    /// What a dry run does in its place.
    preview: Option<Work<'a>>,
    is_due: bool,
}

impl<'a> Step<'a> {
    pub(super) fn new<E: Into<Box<dyn Error>>>(
        name: &'static str,
        work: impl Future<Output = Result<(), E>> + 'a,
    ) -> Self {
        let work = Box::pin(work);
        Self {
            name,
            work: Box::pin(async { work.await.map_err(Into::into) }),
            preview: None,
            is_due: true,
        }
    }

    pub(super) fn preview(self, preview: impl Future<Output = Result<()>> + 'a) -> Self {
        Self {
            preview: Some(Box::pin(preview)),
            ..self
        }
    }

    pub(super) fn only_if(self, is_due: bool) -> Self {
        Self { is_due, ..self }
    }
}

pub(super) async fn run(context: &Context, run: Run, steps: Vec<Step<'_>>) -> Result<()> {
    for step in steps.into_iter().filter(|step| step.is_due) {
        match (run, step.preview) {
            (Run::Real, _) => context.step(step.name, step.work).await?,
            (Run::Dry, Some(preview)) => preview.await?,
            (Run::Dry, None) => {}
        }
    }
    Ok(())
}
