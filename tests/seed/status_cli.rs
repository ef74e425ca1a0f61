//! `seedbed status` against a real API server. Also what shows the same objects: `dashboard` and `report`.

mod browser;
mod dashboard;
mod flags;
mod fleet;
mod program;
mod report;

use crate::status_states::{NOW, State, condition};
