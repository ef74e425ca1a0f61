//! Plays a script. One text file has both the script and its transcript.
//!
//! Commands start at the left, `#` starts a comment, and the transcript of a command is indented below it. The lines between
//! `<<END` and `END` are input of a command. In the first line, `after <scenario>` continues with the seed and the
//! machines at the end of another scenario. What an operator remembers cannot be copied, so a new one starts, and runs
//! for [`WARM_UP`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use crate::command;
use crate::simulation::Simulation;
use crate::world::World;

const INDENT: &str = "    ";
/// That of the operator.
pub const IMAGE: &str = "registry.example.net/seedbed:of-the-operator";

/// How long the new operator runs in `after <scenario>`. It changes no etcd member until it has watched them for ten seconds.
const WARM_UP: Duration = Duration::from_secs(15);

pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios")
}

pub fn read(scenario: &str) -> String {
    let text = std::fs::read_to_string(folder().join(format!("{scenario}.txt")));
    text.unwrap_or_else(|error| panic!("{scenario}.txt: {error}"))
}

/// A script with its transcript, and the world at its end.
struct Played {
    text: String,
    world: World,
}

/// Plays a scenario of `tests/scenarios`, unless that has been done for one that continues from it.
fn played(scenario: &str) -> Arc<Played> {
    static ALL: Mutex<BTreeMap<String, Arc<OnceLock<Arc<Played>>>>> = Mutex::new(BTreeMap::new());
    let once = Arc::clone(ALL.lock().unwrap().entry(scenario.to_owned()).or_default());
    Arc::clone(once.get_or_init(|| Arc::new(play(scenario, &read(scenario)))))
}

/// Plays a scenario. Returns the text that its file should have.
pub fn run(scenario: &str) -> String {
    played(scenario).text.clone()
}

/// The world at the end of a scenario.
pub fn world(scenario: &str) -> World {
    played(scenario).world.clone()
}

/// Plays a script that has no file. Returns it with its transcript.
pub fn told(text: &str) -> String {
    play("this script", text).text
}

fn play(name: &str, text: &str) -> Played {
    seedbed::own_image::set(IMAGE.to_owned());
    let earlier = text
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("after "));
    let world = earlier.map_or_else(World::new, |earlier| played(earlier).world.clone());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.unwrap().block_on(async {
        let mut simulation = Simulation::new(world);
        let text = commands(name, text, &mut simulation).await;
        let world = simulation.world.lock().clone();
        Played { text, world }
    })
}

/// Carries out the commands of a script. Returns it with their transcripts.
async fn commands(name: &str, text: &str, simulation: &mut Simulation) -> String {
    let mut now = String::new();
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if line.starts_with(INDENT) {
            continue;
        }
        now.extend([line, "\n"]);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (words, mut input) = (line.strip_suffix(" <<END"), String::new());
        if words.is_some() {
            for (_, line) in lines.by_ref() {
                now.extend([line, "\n"]);
                if line == "END" {
                    break;
                }
                input.extend([line, "\n"]);
            }
        }
        let told = match number == 0 && line.starts_with("after ") {
            true => Ok(simulation.run(WARM_UP).await),
            false => command::carry_out(simulation, words.unwrap_or(line), &input).await,
        };
        for line in told.unwrap_or_else(|error| panic!("{name}:{}: {line}: {error}", number + 1)) {
            now.extend([INDENT, &line, "\n"]);
        }
    }
    now
}
