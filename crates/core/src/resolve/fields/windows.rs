//! Maintenance windows.

use std::time::Duration;

use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::{Checker, duration};
use crate::bounds::Bound;
use crate::crd::RolloutWindow;
use crate::domain::{MaintenanceWindow, Schedule, show};

/// Shortest and longest duration of a window: schedules have no seconds, and a weekly window of seven days is always open.
const OPEN: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(7 * 24 * 3600));

/// Checks `spec.rollout.windows`.
pub fn windows(checker: &mut Checker, given: Option<&[RolloutWindow]>) -> Vec<MaintenanceWindow> {
    let (path, given) = ("spec.rollout.windows", given.unwrap_or_default());
    let most = Bound::MaintenanceWindows.limit();
    if given.len() > most {
        let count = given.len();
        checker.invalid(
            path,
            format!("there are {count} windows; give at most {most}"),
        );
        return Vec::new();
    }
    let each = given.iter().enumerate();
    let each =
        each.filter_map(|(index, given)| window(checker, &format!("{path}[{index}]"), given));
    each.collect()
}

fn window(checker: &mut Checker, path: &str, given: &RolloutWindow) -> Option<MaintenanceWindow> {
    let schedule = checker.take(
        format!("{path}.schedule"),
        given.schedule.parse::<Schedule>(),
    );
    let (least, most) = OPEN;
    let duration = duration(
        checker,
        &format!("{path}.duration"),
        &given.duration,
        least,
        most,
    );
    let zone = given.time_zone.as_deref().unwrap_or("UTC");
    let zone = time_zone(checker, &format!("{path}.timeZone"), zone);
    Some(MaintenanceWindow {
        schedule: schedule?,
        duration: duration?,
        zone: zone?,
    })
}

/// The operator's image has no time-zone database, so this uses the one compiled into the program.
pub fn time_zone(checker: &mut Checker, path: &str, name: &str) -> Option<TimeZone> {
    let found = TimeZoneDatabase::bundled().get(name).ok();
    let found = found.filter(|zone| !zone.is_unknown());
    if found.is_none() {
        let message = format!(
            "{} is not a time zone; write its name in the IANA Time Zone Database, such as Europe/Berlin",
            show(name)
        );
        checker.invalid(path, message);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(schedule: &str, duration: &str, zone: Option<&str>) -> (usize, Vec<String>) {
        let given = RolloutWindow {
            schedule: schedule.to_owned(),
            duration: duration.to_owned(),
            time_zone: zone.map(str::to_owned),
        };
        let mut checker = Checker::default();
        let taken = windows(&mut checker, Some(&[given])).len();
        let (problems, _) = checker.finish();
        (taken, problems.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn windows_are_refused_by_their_place_in_the_list() {
        for (schedule, duration, zone) in [
            ("0 2 * * SAT", "4h", None),
            ("*/5 * * * *", "1m", Some("utc")),
            ("0 22 1-7 * *", "168h", Some("Europe/Berlin")),
        ] {
            assert_eq!(
                checked(schedule, duration, zone),
                (1, Vec::new()),
                "{schedule}"
            );
        }
        for (schedule, duration, zone, expected) in [
            (
                "0 2 30 2 *",
                "4h",
                None,
                "[0].schedule: \"0 2 30 2 *\" never comes",
            ),
            (
                "@daily",
                "4h",
                None,
                "[0].schedule: \"@daily\" does not have five fields",
            ),
            (
                "0 2 * * *",
                "8d",
                None,
                "[0].duration: \"8d\" is not a duration",
            ),
            (
                "0 2 * * *",
                "30s",
                None,
                "[0].duration: 30s is out of range; give a duration of 1m to 168h",
            ),
            (
                "0 2 * * *",
                "4h",
                Some("Berlin"),
                "[0].timeZone: \"Berlin\" is not a time zone; write",
            ),
            (
                "0 2 * * *",
                "4h",
                Some("Local"),
                "[0].timeZone: \"Local\" is not a time zone",
            ),
            ("0 2 * * *", "4h", Some("Etc/Unknown"), "[0].timeZone: "),
        ] {
            let (taken, problems) = checked(schedule, duration, zone);
            assert_eq!((taken, problems.len()), (0, 1), "{problems:?}");
            let expected = format!("spec.rollout.windows{expected}");
            assert!(problems[0].starts_with(&expected), "{problems:?}");
        }
        let (_, problems) = checked("", "", Some(""));
        assert_eq!(problems.len(), 3, "{problems:?}");
    }
}
