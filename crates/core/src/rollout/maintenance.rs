//! Maintenance windows, by the operator's clock. A machine may begin only in one, and finish at any time.

use std::fmt;
use std::time::Duration;

use jiff::{Timestamp, Zoned};

use crate::domain::MaintenanceWindow;

/// No machine may begin: no maintenance window is open, or the change waits for another cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closed {
    /// When the next one opens, in its time zone. `None`: not within the range of timestamps.
    opens: Option<Zoned>,
    /// The name of that other cluster.
    leader: Option<String>,
}

impl Closed {
    /// `None`: a window is open, or there are none.
    pub fn at(windows: &[MaintenanceWindow], now: Timestamp) -> Option<Self> {
        (!is_open(windows, now)).then(|| Self {
            opens: next_open(windows, now),
            leader: None,
        })
    }

    pub(super) fn for_leader(name: &str) -> Self {
        Self {
            opens: None,
            leader: Some(name.to_owned()),
        }
    }

    pub(super) fn is_for_leader(&self) -> bool {
        self.leader.is_some()
    }

    /// Time until a machine may begin.
    pub fn lasts(&self, now: Timestamp) -> Duration {
        let left = self.opens.as_ref();
        let left = left.map(|opens| opens.timestamp().duration_since(now));
        left.map_or(Duration::MAX, |left| {
            Duration::try_from(left).unwrap_or_default()
        })
    }
}

/// For people. The text stays the same until the next window opens.
impl fmt::Display for Closed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(leader) = &self.leader {
            return write!(
                f,
                "the change waits for ControlPlane {leader}; see status.wave of the ControlPlane"
            );
        }
        f.write_str("no maintenance window is open")?;
        match &self.opens {
            Some(opens) => write!(
                f,
                "; the next one opens {} ({})",
                opens.strftime("%a %F %R %Q"),
                opens.timestamp()
            ),
            None => Ok(()),
        }
    }
}

/// Whether a window is open: it has opened, and its duration is not over. Without any windows, machines may always begin.
fn is_open(windows: &[MaintenanceWindow], now: Timestamp) -> bool {
    let is_open = |window: &MaintenanceWindow| {
        let over = now.checked_sub(window.duration);
        let opened = window
            .schedule
            .next(over.unwrap_or(Timestamp::MIN), &window.zone);
        opened.is_some_and(|opened| opened <= now)
    };
    windows.is_empty() || windows.iter().any(is_open)
}

/// When the next window opens.
fn next_open(windows: &[MaintenanceWindow], now: Timestamp) -> Option<Zoned> {
    let next = windows.iter().filter_map(|window| {
        let opens = window.schedule.next(now, &window.zone)?;
        Some(opens.to_zoned(window.zone.clone()))
    });
    next.min_by_key(Zoned::timestamp)
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;
    use jiff::tz::TimeZoneDatabase;
    use proptest::prelude::*;

    use super::*;

    fn window(schedule: &str, duration: &str, zone: &str) -> MaintenanceWindow {
        MaintenanceWindow {
            schedule: schedule.parse().unwrap(),
            duration: crate::domain::parse_go_duration(duration).unwrap(),
            zone: TimeZoneDatabase::bundled().get(zone).unwrap(),
        }
    }

    fn at(time: &str) -> Timestamp {
        time.parse().unwrap()
    }

    #[test]
    fn a_window_is_open_from_its_time_for_its_duration() {
        let nights = window("0 22 * * FRI", "6h", "Europe/Berlin");
        let hours = window("0 * * * *", "2h", "UTC");
        let sundays = window("30 2 * * SUN", "1h", "Europe/Berlin");
        for (window, time, expected) in [
            (&nights, "2027-01-01T21:59:59+01:00", false),
            (&nights, "2027-01-01T22:00:00+01:00", true),
            // Across midnight.
            (&nights, "2027-01-02T03:59:59+01:00", true),
            (&nights, "2027-01-02T04:00:00+01:00", false),
            // The duration is longer than the interval of the schedule.
            (&hours, "2027-01-01T12:34:56Z", true),
            // At 02:00, clocks are set forward to 03:00.
            (&sundays, "2027-03-28T01:59:59+01:00", false),
            (&sundays, "2027-03-28T03:00:00+02:00", true),
            (&sundays, "2027-03-28T04:00:00+02:00", false),
            // At 03:00, clocks are set back to 02:00. The window lasts for an hour of real time.
            (&sundays, "2027-10-31T02:30:00+02:00", true),
            (&sundays, "2027-10-31T02:29:59+01:00", true),
            (&sundays, "2027-10-31T02:30:00+01:00", false),
        ] {
            let windows = std::slice::from_ref(window);
            assert_eq!(is_open(windows, at(time)), expected, "{time}");
        }
    }

    #[test]
    fn without_windows_machines_may_be_begun_at_any_time() {
        assert_eq!(Closed::at(&[], Timestamp::UNIX_EPOCH), None);
    }

    #[test]
    fn the_first_of_several_windows_is_told_in_its_time_zone() {
        let windows = [
            window("0 2 * * SAT", "4h", "Europe/Berlin"),
            window("0 6 2 * *", "4h", "Asia/Tokyo"),
        ];
        let now = at("2027-01-01T12:00:00Z");
        let closed = Closed::at(&windows, now).unwrap();
        let text = "no maintenance window is open; the next one opens Sat 2027-01-02 06:00 Asia/Tokyo (2027-01-01T21:00:00Z)";
        assert_eq!(closed.to_string(), text);
        assert_eq!(closed.lasts(now), Duration::from_secs(9 * 3600));
        // The message in a status does not change with time.
        let later = Closed::at(&windows, at("2027-01-01T20:59:59.9Z"));
        assert_eq!(later, Some(closed.clone()));
        let open = at("2027-01-01T21:00:00Z");
        assert_eq!(
            (Closed::at(&windows, open), closed.lasts(open)),
            (None, Duration::ZERO)
        );
    }

    #[test]
    fn a_clock_at_the_end_of_time_opens_nothing() {
        let windows = [window("0 2 * * *", "1h", "UTC")];
        let closed = Closed::at(&windows, Timestamp::MAX).unwrap();
        assert_eq!(closed.to_string(), "no maintenance window is open");
        assert_eq!(closed.lasts(Timestamp::MAX), Duration::MAX);
        assert!(Closed::at(&windows, Timestamp::MIN).is_some());
    }

    proptest! {
        /// A window opens when `lasts` says so, and not before.
        #[test]
        fn a_window_is_open_when_it_is_said_to_open_and_not_before(
            hour in 0_u8..24,
            weekday in 0_u8..7,
            hours in 1_u64..30,
            second in 0..3 * 366 * 86_400_i64,
            part in 0.0_f64..1.0,
        ) {
            let mut window = window(&format!("30 {hour} * * {weekday}"), "1h", "America/New_York");
            window.duration = Duration::from_secs(hours * 3600);
            let windows = [window];
            let now = at("2027-01-01T00:00:00Z") + SignedDuration::from_secs(second);
            if let Some(closed) = Closed::at(&windows, now) {
                let left = closed.lasts(now);
                prop_assert!(!left.is_zero() && left <= Duration::from_secs(8 * 86_400));
                prop_assert!(is_open(&windows, now.checked_add(left).unwrap()));
                let before = now.checked_add(left.mul_f64(part)).unwrap();
                prop_assert_eq!(Closed::at(&windows, before), Some(closed));
            }
        }
    }
}
