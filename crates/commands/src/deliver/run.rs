//! Sends a machine its script, has systemd run it, and follows it. It goes on while the connection is lost.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::try_join;
use seedbed_core::domain::{sha256_hex, untrusted};
use tokio::time::sleep;

use super::{Program, Script, Session, SshError};
use crate::context::Progress;

/// Takes a folder and a SHA-256.
const HAS: &str = r#"[ ! -e "$1/$2" ] || echo yes"#;
/// Takes a folder and the SHA-256 of standard input, which becomes the name of the file once that is whole.
const UPLOAD: &str = r#"umask 077 && mkdir -p "$1" && trap 'rm -f "$1/$$"' EXIT && cat >"$1/$$" || exit
[ "$(sha256sum <"$1/$$" | head -c 64)" = "$2" ] || { echo "the upload is damaged" >&2; exit 1; }
mv "$1/$$" "$1/$2""#;

/// Keys stay in memory. The binary is too large for that.
const SCRIPTS: &str = "/run/seedbed-deliver/scripts";
const PROGRAMS: &str = "/var/lib/seedbed/programs";

/// How often in a row a lost connection is made again, and the pause before.
const TRIES: u32 = 24;
const PAUSE: Duration = Duration::from_secs(5);
/// Lines that an error shows.
const LAST_LINES: usize = 12;

/// How a script begins what it has to tell the user, beside its steps.
const NOTES: [&str; 3] = ["replacing ", "unmasking ", "warning: "];

/// Sends Seedbed's binary, unless an earlier run has.
pub(super) async fn send(
    session: &Session,
    progress: &Progress<'_>,
    program: &Program,
) -> Result<(), SshError> {
    let place = [PROGRAMS, &program.sha256];
    if patiently(progress, async || session.run(HAS, &place, &[]).await)
        .await?
        .is_empty()
    {
        progress.show("sending Seedbed");
        patiently(progress, async || {
            session.run(UPLOAD, &place, &program.bytes).await
        })
        .await?;
    }
    Ok(())
}

/// Runs `script` with an `argument`, and then imports the image of `program`. Returns why that has failed, for people.
pub(super) async fn run(
    session: &Session,
    name: &str,
    script: &str,
    program: Option<&Program>,
    argument: &str,
) -> Result<(), String> {
    let (hash, mut last) = (sha256_hex(script), VecDeque::new());
    let progress = session.context.progress(name);
    let upload = async {
        match program {
            Some(program) => send(session, &progress, program).await,
            None => Ok(()),
        }
    };
    let all = async {
        patiently(&progress, async || {
            session
                .run(UPLOAD, &[SCRIPTS, &hash], script.as_bytes())
                .await
        })
        .await?;
        let (script, mut seen) = (format!("{SCRIPTS}/{hash}"), 0_usize);
        let binary = program.map(|program| format!("{PROGRAMS}/{}", program.sha256));
        let image = program.map_or("", |program| &program.image);
        let follow = async || {
            let next = (seen + 1).to_string();
            let binary = binary.as_deref().unwrap_or_default();
            let arguments = [
                &next,
                include_str!("unit.sh"),
                &script,
                argument,
                binary,
                image,
            ];
            let take = |line: String| {
                let Some(line) = line.strip_prefix('|') else {
                    return;
                };
                seen += 1;
                line.strip_prefix("seedbed: ")
                    .filter(|step| *step != "this machine is set up")
                    .inspect(|step| {
                        if NOTES.iter().any(|start| step.starts_with(start)) {
                            progress.say(step);
                        } else {
                            progress.show(step);
                        }
                    });
                last.push_back(untrusted(line, 300));
                last.drain(..last.len().saturating_sub(LAST_LINES));
            };
            session
                .follow(
                    Script {
                        text: include_str!("start.sh"),
                        arguments: &arguments,
                        input: &[],
                    },
                    take,
                )
                .await
        };
        patiently(&progress, follow).await
    };
    // The binary is needed last, so the script does not wait for it.
    let done = try_join(all, upload).await;
    done.map(drop).map_err(|error| {
        let lines: String = last.iter().flat_map(|line| ["\n    ", line]).collect();
        format!("{name}: {error}{lines}")
    })
}

async fn patiently<T>(
    progress: &Progress<'_>,
    mut step: impl AsyncFnMut() -> Result<T, SshError>,
) -> Result<T, SshError> {
    for _ in 1..TRIES {
        match step().await {
            Err(SshError::Lost(why)) => {
                progress.say(&format!("connection lost, trying again. {why}"))
            }
            done => return done,
        }
        sleep(PAUSE).await;
    }
    step().await
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn only_the_newest_two_images_and_those_in_use_stay_pinned() {
        let (_, rest) = include_str!("unit.sh").split_once("unpin_old() {").unwrap();
        let (body, _) = rest.split_once("\n}\n").unwrap();
        let ctr = r#"ctr() {
            case "$3 $4" in
            "containers list") echo "0a1b own/seedbed:runs io.containerd.runc.v2" ;;
            "images label") echo "$5 $6" >&2 ;;
            *) for image in seedbed:new=50 seedbed:old=9 seedbed:before=40 seedbed:runs=1 seedbed:first pause:3; do
                case $image in *=*) time=,seedbed.dev/imported=${image#*=} ;; *) time= ;; esac
                echo "own/${image%=*} type sha256:0 9.9 MiB linux/amd64 io.cri-containerd.pinned=pinned$time"
            done ;;
            esac
        }"#;
        let script = format!("{ctr}\nunpin_old() {{{body}\n}}\nunpin_old own/seedbed:new");
        let done = Command::new("sh").args(["-euc", &script]).output().unwrap();
        assert_eq!(
            String::from_utf8_lossy(&done.stderr),
            "own/seedbed:old io.cri-containerd.pinned=\nown/seedbed:first io.cri-containerd.pinned=\n"
        );
        assert!(done.status.success());
    }
}
