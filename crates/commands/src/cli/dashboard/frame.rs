//! What all pages share.

use maud::{DOCTYPE, Markup, html};
pub(super) use seedbed_diagnosis::capitalized;

use crate::cli::output::{Title, Tone};
use crate::ops::plan::Progress;

/// Which seed, and which part of it, the pages show.
pub(super) struct Frame {
    pub server: String,
    /// `None`: all of them.
    pub namespace: Option<String>,
}

impl Frame {
    /// `live.js` replaces `main`, and finds the focused element again by its `id`.
    pub(super) fn page(&self, title: &str, content: &Markup) -> Markup {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (title) " · Seedbed" }
                    link rel="icon" href="/icon.svg";
                    link rel="stylesheet" href="/style.css";
                    script type="module" src="/live.js" {}
                    noscript { meta http-equiv="refresh" content="10"; }
                }
                body {
                    header {
                        a #home href="/" { img src="/icon.svg" alt="" width="26" height="26"; "Seedbed" }
                        span.seed {
                            (self.server) " · "
                            @match &self.namespace {
                                Some(namespace) => { "namespace " (namespace) }
                                None => "all namespaces",
                            }
                        }
                    }
                    p #stale role="status" {}
                    main { (content) }
                }
            }
        }
    }

    pub(super) fn notice(&self, text: &str) -> Markup {
        let content = html! {
            h1 { "Nothing to show" }
            p #notice .lead { (text) }
            p { a #back href="/" { "Back to the fleet" } }
        };
        self.page("Nothing to show", &content)
    }
}

pub(super) fn address(title: &Title) -> String {
    format!("/clusters/{}/{}", title.namespace, title.name)
}

pub(super) fn class(tone: Tone) -> &'static str {
    match tone {
        Tone::Critical => "critical",
        Tone::Warning => "warning",
        Tone::Progressing => "progressing",
        Tone::Healthy => "healthy",
    }
}

pub(super) fn badge(tone: Tone) -> Markup {
    html! { span.badge.(class(tone)) role="img" aria-label=(class(tone)) { (tone.sign()) } }
}

/// One segment for each machine.
pub(super) fn bar(progress: Progress) -> Markup {
    /// Beyond this, a segment stands for several machines.
    const MOST: usize = 24;
    let segments = progress.total.min(MOST);
    let scaled = |machines: usize| machines * segments / progress.total.max(1);
    let done = scaled(progress.updated);
    let begun = scaled(progress.updated + progress.updating).max(done + progress.updating.min(1));
    html! {
        span.bar role="progressbar" aria-label="Machines updated" aria-valuenow=(progress.updated) aria-valuemax=(progress.total) {
            @for index in 0..segments { i.done[index < done].now[(done..begun).contains(&index)] {} }
        }
    }
}
