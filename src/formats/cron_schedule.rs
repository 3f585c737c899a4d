//! Computes from a cron schedule when backups are due, and when they are overdue.

use croner::{
    Cron,
    parser::{CronParser, Seconds, Year},
};
use jiff::{Timestamp, civil::Date, tz::TimeZone};

use crate::api::v1alpha1::{MessageQueueBackupSchedule, MessageQueueBackupScheduleSpec};

mod wrapping_ranges;

#[derive(Clone, Debug)]
pub struct CronSchedule {
    cron: Cron,
    zone: TimeZone,
}

/// The field of a schedule's spec that is wrong.
#[derive(Debug, thiserror::Error)]
pub enum CronScheduleError {
    #[error(
        "schedule: '{schedule}' is not understood: {error}; five fields are needed, such as '0 3 * * *' (minute, hour, \
         day of month, month, day of week)"
    )]
    Schedule { schedule: String, error: croner::errors::CronError },
    #[error("timeZone: '{0}' is not in the time zone database: use an IANA name such as 'Europe/Berlin' or 'Etc/UTC'")]
    TimeZone(String),
}

impl CronSchedule {
    /// # Errors
    ///
    /// Says which field is wrong, and gives a valid example.
    pub fn of(spec: &MessageQueueBackupScheduleSpec) -> Result<Self, CronScheduleError> {
        Self::new(&spec.schedule, &spec.time_zone)
    }

    pub fn new(schedule: &str, time_zone: &str) -> Result<Self, CronScheduleError> {
        let parser =
            CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).sloppy_ranges(true).build();
        let cron = parser
            .parse(&wrapping_ranges::expand(schedule))
            .map_err(|error| CronScheduleError::Schedule { schedule: schedule.to_owned(), error })?;
        let zone = TimeZone::get(time_zone).map_err(|_| CronScheduleError::TimeZone(time_zone.to_owned()))?;
        Ok(Self { cron, zone })
    }

    /// The last due time after `since` and up to `now`. Earlier due times are skipped.
    pub fn due(&self, since: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let last = self.cron.find_previous_occurrence(&now.to_zoned(self.zone.clone()), true).ok()?.timestamp();
        (last > since).then_some(last)
    }

    /// The first due time after `now`; None if the day never comes (30 February).
    pub fn next(&self, now: Timestamp) -> Option<Timestamp> {
        Some(self.cron.find_next_occurrence(&now.to_zoned(self.zone.clone()), false).ok()?.timestamp())
    }

    /// The day, in the schedule's zone.
    pub fn day(&self, at: Timestamp) -> Date {
        at.to_zoned(self.zone.clone()).date()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextBackup {
    /// The first due time after the last good backup, or after the schedule's creation.
    pub due: Timestamp,
    /// The backup is overdue after this time: `deadlineSeconds` after `due`, or after the end of a later suspension or
    /// hibernation.
    pub deadline: Timestamp,
}

impl NextBackup {
    /// None while no backups are made: the schedule is suspended or invalid, or the cluster is hibernated.
    pub fn of(schedule: &MessageQueueBackupSchedule) -> Option<Self> {
        if schedule.spec.suspend || schedule.is_idle() {
            return None;
        }
        let status = schedule.status.as_ref();
        let last = status.and_then(|status| status.last_completed.as_ref()?.at.parse().ok());
        let created = schedule.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let due = CronSchedule::of(&schedule.spec).ok()?.next(last.or(created)?)?;
        let resumed = status.and_then(|status| status.resumed_at.as_ref()?.parse().ok());
        let deadline = due.max(resumed.unwrap_or(due)).checked_add(schedule.spec.backup.deadline()).ok()?;
        Some(Self { due, deadline })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::formats::cron_schedule::*;

    fn calendar(schedule: &str, zone: &str) -> Result<CronSchedule, CronScheduleError> {
        let spec = json!({ "cluster": { "name": "demo" }, "schedule": schedule, "timeZone": zone });
        CronSchedule::of(&serde_json::from_value(spec).expect("a spec"))
    }

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    #[test]
    fn only_the_last_missed_time_is_due() {
        let daily = calendar("0 3 * * *", "Etc/UTC").expect("a calendar");
        let now = at("2026-11-23T12:00:00Z");
        assert_eq!(daily.due(at("2026-11-01T03:00:00Z"), now), Some(at("2026-11-23T03:00:00Z")));
        assert_eq!(daily.due(at("2026-11-23T03:00:00Z"), now), None);
        assert_eq!(daily.due(at("2026-11-22T03:00:00Z"), at("2026-11-23T03:00:00Z")), Some(at("2026-11-23T03:00:00Z")));
        assert_eq!(daily.next(now), Some(at("2026-11-24T03:00:00Z")));
    }

    #[test]
    fn clock_changes_neither_skip_nor_repeat_a_nightly_backup() {
        let nightly = calendar("30 2 * * *", "Europe/Berlin").expect("a calendar");
        // On 29 March 2026, clocks go from 2:00 to 3:00.
        assert_eq!(nightly.next(at("2026-03-28T12:00:00Z")), Some(at("2026-03-29T01:00:00Z")));
        assert_eq!(nightly.next(at("2026-03-29T01:00:00Z")), Some(at("2026-03-30T00:30:00Z")));
        // On 25 October 2026, 2:30 comes twice, at 0:30 and at 1:30 UTC.
        assert_eq!(nightly.next(at("2026-10-24T12:00:00Z")), Some(at("2026-10-25T00:30:00Z")));
        assert_eq!(nightly.next(at("2026-10-25T00:30:00Z")), Some(at("2026-10-26T01:30:00Z")));
        // At the second 2:30, no backup is due.
        assert_eq!(nightly.due(at("2026-10-25T00:30:00Z"), at("2026-10-25T12:00:00Z")), None);
    }

    #[test]
    fn ranges_wrap_around_and_steps_need_no_end() {
        let table = [
            ("0 22-2 * * *", "0 22,23,0,1,2 * * *"),
            ("58-1 12,21-4/2 * * *", "58,59,0,1 12,21,23,1,3 * * *"),
            ("0 3 30-2 nov-FEB *", "0 3 30,31,1,2 11,12,1,2 *"),
            ("0 3 * * Fri-Mon", "0 3 * * 5,6,0,1"),
            ("0 3 * * MON-SUN/2", "0 3 * * 1,3,5,0"),
            ("0 3 1-7 * +7-1", "0 3 1-7 * +0,1"),
            ("5/20 * * * *", "5,25,45 * * * *"),
        ];
        let times = |schedule| {
            let calendar = calendar(schedule, "Etc/UTC").expect(schedule);
            Vec::from_iter(std::iter::successors(Some(at("2026-01-01T00:00:00Z")), |it| calendar.next(*it)).take(30))
        };
        for (schedule, listed) in table {
            assert_eq!(times(schedule), times(listed), "{schedule}");
        }
    }

    #[test]
    fn invalid_schedules_are_refused_with_a_valid_example() {
        let told = |schedule, zone| calendar(schedule, zone).expect_err("not understood").to_string();
        assert!(told("61 3 * * *", "Etc/UTC").contains("such as '0 3 * * *'"));
        assert!(told("0 0 3 * * *", "Etc/UTC").contains("five fields"), "seconds are no field here");
        for invalid in ["0 24-2 * * *", "0 22-2/0 * * *", "0 3 5-0 * *", "0 22-2 * * * *"] {
            assert!(told(invalid, "Etc/UTC").contains(invalid));
        }
        assert!(told("0 3 * * *", "Mars/Olympus").contains("Europe/Berlin"));
        assert_eq!(calendar("0 3 30 2 *", "Etc/UTC").expect("fields are fine").next(at("2026-01-01T00:00:00Z")), None);
    }
}
