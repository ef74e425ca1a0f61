//! Plays a script. One text file has both the script and its transcript.
//!
//! Commands start at the left, `#` starts a comment, and the transcript of a command is indented below it. The lines between
//! `<<END` and `END` are input of a command. In the first line, `after <scenario>` continues from the end of another scenario.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::command;
use super::world::World;

const INDENT: &str = "    ";

/// A scenario that has been played.
struct Played {
    /// The text that its file should have.
    text: String,
    /// The world at its end.
    world: World,
    /// Processor time of its own commands, without those of the scenario from which it continues.
    took: Duration,
}

/// Scenarios that have been played, for those that continue from them.
static PLAYED: Mutex<Option<HashMap<String, Arc<OnceLock<Played>>>>> = Mutex::new(None);

/// Plays a scenario of `tests/scenarios`, unless that has been done. Returns what `take` takes from it.
fn played<T>(scenario: &str, take: impl FnOnce(&Played) -> T) -> T {
    let mut all = PLAYED.lock().unwrap();
    let played = all.get_or_insert_default().entry(scenario.to_owned());
    let played = Arc::clone(played.or_default());
    drop(all);
    take(played.get_or_init(|| {
        let name = format!("{scenario}.txt");
        let text = std::fs::read_to_string(super::folder().join(&name));
        play(
            &name,
            &text.unwrap_or_else(|error| panic!("{name}: {error}")),
        )
    }))
}

/// Plays a scenario. Returns the text that its file should have, and the processor time of its commands.
pub fn run(scenario: &str) -> (String, Duration) {
    played(scenario, |played| (played.text.clone(), played.took))
}

/// Plays a scenario once more. Returns the processor time of its commands.
pub fn run_again(scenario: &str) -> Duration {
    play(scenario, &run(scenario).0).took
}

/// Processor time of this thread, which other processes do not add to.
fn processor_time() -> Duration {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    let seconds = u64::try_from(now.tv_sec).unwrap();
    Duration::new(seconds, u32::try_from(now.tv_nsec).unwrap())
}

/// Plays a script that has no file. Returns it with its transcript.
pub fn told(text: &str) -> String {
    play("this script", text).text
}

fn play(name: &str, text: &str) -> Played {
    let (mut world, mut began) = (World::new(), processor_time());
    let mut now = String::new();
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if line.starts_with(INDENT) {
            continue;
        }
        now.push_str(line);
        now.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(scenario) = line.strip_prefix("after ") {
            (world, began) = played(scenario, |before| {
                let began = processor_time();
                (before.world.clone(), began)
            });
            continue;
        }
        let (words, mut own) = (line.strip_suffix(" <<END"), String::new());
        if words.is_some() {
            for (_, line) in lines.by_ref() {
                now.push_str(line);
                now.push('\n');
                if line == "END" {
                    break;
                }
                own.push_str(line);
                own.push('\n');
            }
        }
        let told = command::carry_out(&mut world, words.unwrap_or(line), &own);
        let told = told.unwrap_or_else(|error| panic!("{name}:{}: {line}: {error}", number + 1));
        for line in told {
            now.push_str(&format!("{INDENT}{line}\n"));
        }
    }
    Played {
        text: now,
        world,
        took: processor_time() - began,
    }
}

/// Removed and added lines, with the lines around them.
pub fn difference(before: &str, now: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (before.lines().collect(), now.lines().collect());
    // Length of the longest common subsequence after each pair of lines.
    let mut common = vec![vec![0_usize; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            common[i][j] = if old[i] == new[j] {
                common[i + 1][j + 1] + 1
            } else {
                common[i + 1][j].max(common[i][j + 1])
            };
        }
    }
    let (mut i, mut j, mut all) = (0, 0, Vec::new());
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            all.push((' ', old[i]));
            (i, j) = (i + 1, j + 1);
        } else if i < old.len() && (j == new.len() || common[i + 1][j] >= common[i][j + 1]) {
            all.push(('-', old[i]));
            i += 1;
        } else {
            all.push(('+', new[j]));
            j += 1;
        }
    }
    let is_near = |at: usize| {
        let around = at.saturating_sub(3)..(at + 4).min(all.len());
        all[around].iter().any(|(sign, _)| *sign != ' ')
    };
    let (mut text, mut last) = (String::new(), 0);
    for (at, (sign, line)) in all.iter().enumerate().filter(|(at, _)| is_near(*at)) {
        if at > last + 1 {
            text.push_str("  ...\n");
        }
        text.push_str(&format!("{sign} {line}\n"));
        last = at;
    }
    text
}
