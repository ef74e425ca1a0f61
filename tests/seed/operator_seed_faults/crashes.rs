//! When the operator is killed, at any moment, the next one finishes its work.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use testbed::wait::until;

use crate::operator::{DEBUG, Operator};
use crate::operator_objects::{Constancy, control_plane, secret_names};
use crate::operator_scan::no_secret_is_told;
use crate::seed_stage::{SeedStage, Space};

const KILLS: usize = 12;
/// Longest time until a kill, in milliseconds: about as long as a publication takes.
const LONGEST: u64 = 700;

#[test]
fn killed_at_random_moments_the_result_is_the_same() {
    let seed = testbed::random::seed("SEED");
    SeedStage::run("faults", async |stage| {
        let mut random = StdRng::seed_from_u64(seed);
        let space = Space::new(stage, "crashes").await?;
        let constancy = Constancy::start(&space);
        let mut names = Vec::new();
        for round in 0..KILLS {
            let operator = leading(&space).await?;
            if round % 3 != 2 {
                let name = format!("cp-{round}");
                space.control_plane(control_plane(&name)).await?;
                names.push(name);
            }
            tokio::time::sleep(Duration::from_millis(random.random_range(0..LONGEST))).await;
            operator.kill()?;
        }
        let before = space.secret_data().await?;
        println!(
            "{} Secrets of {} at the last kill",
            before.len(),
            12 * names.len()
        );
        let operator = leading(&space).await?;
        for name in &names {
            space.published(name).await?;
            space.founding(name).await?;
        }
        let after = space.secret_data().await?;
        for (name, data) in before {
            ensure!(after[&name] == data, "{name} has changed");
        }
        let mut wanted: Vec<String> = names.iter().flat_map(|name| secret_names(name)).collect();
        wanted.sort();
        ensure!(after.keys().eq(&wanted), "{:?}", after.keys());
        constancy.check()?;
        no_secret_is_told(&space, &[&operator]).await?;
        operator.stop().await
    });
}

/// Starts an operator and waits until it leads. Its predecessor is dead, so its lease need not expire first.
async fn leading(space: &Space<'_>) -> Result<Operator> {
    space.release_lease().await?;
    let operator = Operator::start(space, "one", &DEBUG).await?;
    operator.ready().await?;
    until("leadership", async || {
        ensure!(operator.metric("seedbed_leader").await? == 1.0);
        Ok(())
    })
    .await?;
    Ok(operator)
}
