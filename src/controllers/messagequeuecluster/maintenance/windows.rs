//! Computes whether a maintenance window is open, and when the next one opens.

use jiff::{SignedDuration, Timestamp};

use crate::{
    api::v1alpha1::MaintenanceSpec,
    formats::cron_schedule::{CronSchedule, CronScheduleError},
    reconciler::conditions::whole_seconds,
};

#[derive(Debug, thiserror::Error)]
pub enum InvalidWindow {
    #[error(transparent)]
    Calendar(#[from] CronScheduleError),
    #[error("schedule: '{0}' names a day that never comes")]
    Never(String),
    #[error("duration: '{0}' is not understood: write hours and minutes, such as 4h or 1h30m")]
    Duration(String),
    #[error("windows is empty: add a window")]
    Missing,
}

/// When the first window opens that has not ended. That is not after `now` if one is open.
pub fn opening(spec: &MaintenanceSpec, now: Timestamp) -> Result<Timestamp, InvalidWindow> {
    let mut openings = Vec::new();
    for window in &spec.windows {
        let since = window.duration.parse::<SignedDuration>().and_then(|length| whole_seconds(now).checked_sub(length));
        let since = since.map_err(|_| InvalidWindow::Duration(window.duration.clone()))?;
        let next = CronSchedule::new(&window.schedule, &spec.time_zone)?.next(since);
        openings.push(next.ok_or_else(|| InvalidWindow::Never(window.schedule.clone()))?);
    }
    openings.into_iter().min().ok_or(InvalidWindow::Missing)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_window_lasts_for_its_duration_across_midnight_and_clock_changes() {
        let windows = json!([{ "schedule": "0 23 * * WED", "duration": "1h30m" }, { "schedule": "30 2 * * SUN", "duration": "45m" }]);
        let spec = serde_json::from_value(json!({ "timeZone": "Europe/Berlin", "windows": windows })).expect("a spec");
        let table = [
            // now, and the opening, in UTC
            ("03-25T21:59:59.5", "03-25T22:00:00"),
            ("03-25T22:00:00", "03-25T22:00:00"),
            ("03-25T23:29:59.9", "03-25T22:00:00"),
            // On 29 March, 2:30 is skipped.
            ("03-25T23:30:00", "03-29T01:00:00"),
            ("03-29T01:44:00", "03-29T01:00:00"),
            ("03-29T01:45:00", "04-01T21:00:00"),
            // On 25 October, it comes twice.
            ("10-25T01:14:00", "10-25T00:30:00"),
            ("10-25T01:31:00", "10-28T22:00:00"),
            ("10-25T02:00:00", "10-28T22:00:00"),
        ];
        let at = |time: &str| format!("2026-{time}Z").parse::<Timestamp>().expect("a time");
        for (now, expected) in table {
            assert_eq!(opening(&spec, at(now)).expect("valid"), at(expected), "{now}");
        }
    }
}
