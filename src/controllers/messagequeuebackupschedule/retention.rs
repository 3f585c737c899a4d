//! Decides which of a backup schedule's backups to keep.
//!
//! The functions are pure.

use std::collections::BTreeSet;

use jiff::{Timestamp, civil::Date};

use crate::api::v1alpha1::{LeftOut, RetentionSpec};

#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub name: &'a str,
    /// When the backup was completed.
    pub at: Timestamp,
    /// Queues that are not in the backup.
    pub left_out: &'a LeftOut,
    pub is_proven: bool,
}

/// Names of one cluster's completed backups that may be deleted. `day` gives the day of a time in the schedule's zone.
///
/// Whatever the rules say, `irreplaceable` backups are kept. So the last backups remain even if the schedule has made
/// none for a long time.
pub fn surplus<'a>(
    rules: &RetentionSpec,
    completed: &[Candidate<'a>],
    day: impl Fn(Timestamp) -> Date,
    now: Timestamp,
) -> Vec<&'a str> {
    if *rules == RetentionSpec::default() {
        return Vec::new();
    }
    let mut newest_first = completed.to_vec();
    newest_first.sort_by_key(|backup| (std::cmp::Reverse(backup.at), backup.name));
    let mut kept: BTreeSet<&str> = newest_first.iter().take(limit(rules.count)).map(|backup| backup.name).collect();
    kept.extend(irreplaceable(newest_first.iter()));
    // Verified backups are also judged by themselves, because a newer unverified backup does not replace them.
    kept.extend(irreplaceable(newest_first.iter().filter(|backup| backup.is_proven)));
    if let Some(days) = rules.days {
        let young = |at: Timestamp| now.duration_since(at).as_hours() < i64::from(days) * 24;
        kept.extend(newest_first.iter().filter(|backup| young(backup.at)).map(|backup| backup.name));
    }
    type FirstDay = fn(Date) -> Date;
    let periods: [(Option<i32>, FirstDay); 3] = [
        (rules.daily, |day| day),
        (rules.weekly, |day| {
            day.checked_sub(jiff::Span::new().days(day.weekday().to_monday_zero_offset())).unwrap_or(day)
        }),
        (rules.monthly, |day| day.first_of_month()),
    ];
    for (count, first_day) in periods {
        let mut seen = BTreeSet::new();
        // The newest backups come first, so the first of each period is the newest of that period.
        let newest_of_each = newest_first.iter().filter(|backup| seen.insert(first_day(day(backup.at))));
        kept.extend(newest_of_each.take(limit(count)).map(|backup| backup.name));
    }
    newest_first.iter().map(|backup| backup.name).filter(|name| !kept.contains(name)).collect()
}

/// The newest backup, the newest one with all queues, and each with a queue that all newer ones lack.
fn irreplaceable<'a, 'b: 'a>(newest_first: impl Iterator<Item = &'a Candidate<'b>>) -> Vec<&'b str> {
    // The queues that all backups so far lack. Backups that do not name all their missing queues are ignored, because
    // any queue may be missing. None if there are only such backups.
    let mut lacking: Option<BTreeSet<&str>> = None;
    let mut has_whole = false;
    let mut kept = Vec::new();
    for backup in newest_first {
        let is_newest_whole = backup.left_out.is_empty() && !has_whole;
        has_whole |= is_newest_whole;
        let own = (backup.left_out.unnamed() == 0)
            .then(|| backup.left_out.queues.iter().map(String::as_str).collect::<BTreeSet<_>>());
        let still_lacking = match (&lacking, own) {
            (Some(before), Some(own)) => Some(before & &own),
            (before, own) => own.or_else(|| before.clone()),
        };
        if kept.is_empty() || is_newest_whole || still_lacking != lacking {
            kept.push(backup.name);
        }
        lacking = still_lacking;
    }
    kept
}

fn limit(count: Option<i32>) -> usize {
    count.map_or(0, |count| count.max(0) as usize)
}

#[cfg(test)]
mod tests {
    use jiff::{ToSpan, tz::TimeZone};

    use super::*;

    /// One backup a day at 3:00, named by its age in days. The last one is on Monday, 23 November 2026.
    fn daily(count: i64) -> Vec<(String, Timestamp)> {
        let last: Timestamp = "2026-11-23T03:00:00Z".parse().expect("a time");
        (0..count).map(|age| (format!("{age:03}"), last.checked_sub((age * 24).hours()).expect("a time"))).collect()
    }

    fn plain(left_out: &LeftOut) -> Candidate<'_> {
        Candidate { name: "", at: Timestamp::UNIX_EPOCH, left_out, is_proven: false }
    }

    fn kept(rules: RetentionSpec, backups: &[(String, Timestamp)], zone: &TimeZone) -> Vec<String> {
        let now = "2026-11-23T12:00:00Z".parse().expect("a time");
        let whole = LeftOut::default();
        let named: Vec<Candidate<'_>> =
            backups.iter().map(|(name, at)| Candidate { name, at: *at, ..plain(&whole) }).collect();
        let gone = surplus(&rules, &named, |at| at.to_zoned(zone.clone()).date(), now);
        backups.iter().map(|(name, _)| name.clone()).filter(|name| !gone.contains(&name.as_str())).collect()
    }

    #[test]
    fn backups_are_kept_by_count_day_week_and_month() {
        let rules = RetentionSpec::default;
        let table: [(RetentionSpec, &[&str]); 7] = [
            (RetentionSpec { count: Some(3), ..rules() }, &["000", "001", "002"]),
            (RetentionSpec { days: Some(2), ..rules() }, &["000", "001"]),
            (RetentionSpec { daily: Some(2), ..rules() }, &["000", "001"]),
            // Monday itself, then the Sundays before it.
            (RetentionSpec { weekly: Some(3), ..rules() }, &["000", "001", "008"]),
            (RetentionSpec { monthly: Some(3), ..rules() }, &["000", "023", "054"]),
            (RetentionSpec { count: Some(2), monthly: Some(2), ..rules() }, &["000", "001", "023"]),
            (RetentionSpec { daily: Some(1), weekly: Some(2), days: Some(1), ..rules() }, &["000", "001"]),
        ];
        for (rules, expected) in table {
            assert_eq!(kept(rules.clone(), &daily(60), &TimeZone::UTC), expected, "{rules:?}");
        }
        assert_eq!(kept(rules(), &daily(60), &TimeZone::UTC).len(), 60, "without a rule all are kept");
    }

    #[test]
    fn the_newest_backup_is_kept_at_any_age() {
        let old: Vec<(String, Timestamp)> = daily(60).split_off(50);
        let rules = RetentionSpec { days: Some(7), ..RetentionSpec::default() };
        assert_eq!(kept(rules, &old, &TimeZone::UTC), ["050"]);
    }

    #[test]
    fn the_newest_backup_of_each_queue_is_kept() {
        let left_out = |text: &str| {
            let queues: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
            LeftOut::of(queues.iter())
        };
        let many: String = (0..25).map(|n| format!("q{n} ")).collect();
        // the missing queues of each backup, newest first; the backups that `count: 1` keeps
        let table: [(&[&str], &[&str]); 7] = [
            (&["", "", "a"], &["000"]),
            (&["a", "a", "a", "", ""], &["000", "003"]),
            (&["a", "a b", "b", "b", ""], &["000", "002", "004"]),
            (&["a b", "a b", "a", "b", ""], &["000", "002", "003", "004"]),
            (&["a b", "a", "a", "", ""], &["000", "001", "003"]),
            (&[&many, &many, "q24", "q24", ""], &["000", "002", "004"]),
            (&["q24", &many, "", ""], &["000", "002"]),
        ];
        for (lacks, expected) in table {
            let backups = daily(lacks.len() as i64);
            let lacks: Vec<LeftOut> = lacks.iter().map(|text| left_out(text)).collect();
            let candidates: Vec<Candidate<'_>> = backups
                .iter()
                .zip(&lacks)
                .map(|((name, at), left_out)| Candidate { name, at: *at, ..plain(left_out) })
                .collect();
            let rules = RetentionSpec { count: Some(1), ..RetentionSpec::default() };
            let now = "2026-11-23T12:00:00Z".parse().expect("a time");
            let gone = surplus(&rules, &candidates, |at| at.to_zoned(TimeZone::UTC).date(), now);
            let kept: Vec<&str> = candidates.iter().map(|one| one.name).filter(|name| !gone.contains(name)).collect();
            assert_eq!(kept, expected, "{lacks:?}");
        }
    }

    #[test]
    fn daily_retention_uses_the_schedules_time_zone() {
        // Two backups of the same day in UTC, and of two days in Auckland.
        let at = |text: &str| text.parse().expect("a time");
        let backups = [("old".to_owned(), at("2026-11-22T03:00:00Z")), ("new".to_owned(), at("2026-11-22T20:00:00Z"))];
        let rules = || RetentionSpec { daily: Some(5), ..RetentionSpec::default() };
        assert_eq!(kept(rules(), &backups, &TimeZone::UTC), ["new"]);
        let auckland = TimeZone::get("Pacific/Auckland").expect("a zone");
        assert_eq!(kept(rules(), &backups, &auckland), ["old", "new"]);
    }
}
