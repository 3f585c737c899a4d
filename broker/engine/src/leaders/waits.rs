//! Entries that wait for more commands, where that gains more time than it costs.
//!
//! Each entry costs all replicas a write and a round, however small it is. See docs/decisions.md, "Entries that wait".

use std::collections::BTreeSet;

use holdfast_queue::ids::GroupId;
use holdfast_queue::time::{Duration, Instant};

use crate::leaders::collected::Kinds;

/// No entry waits longer. A synchronous reply waits for the acknowledgements before it, and may be late by this much.
const LONGEST: Duration = Duration::from_millis(2);

/// What a group's next entry waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Nothing,
    /// The journal is writing the group's last entry, and could not begin with this one.
    ForTheDisk,
    /// The entry has only acknowledgements, and no message is ready. It joins the next write of any group.
    ForCompany,
    /// The last entry has answered a publisher or a consumer, whose next command is expected until this time. If that
    /// came just after this entry, it would have to wait for a whole write.
    ForTheOtherSide(Instant),
}

/// What decides whether an entry waits.
pub(super) struct Situation {
    pub(super) next: Kinds,
    pub(super) last: Kinds,
    pub(super) is_writing: bool,
    pub(super) has_ready: bool,
    /// One write's time after the last entry was applied.
    pub(super) expected_until: Instant,
}

impl Situation {
    pub(super) fn wait(&self, now: Instant) -> Wait {
        let Self { next, last, .. } = self;
        let lacks_a_side = (last.acks && !next.acks) || (last.publishes && !next.publishes);
        if self.is_writing {
            Wait::ForTheDisk
        } else if next.others {
            Wait::Nothing
        } else if !self.has_ready && !next.publishes {
            Wait::ForCompany
        } else if self.has_ready && lacks_a_side && now < self.expected_until {
            Wait::ForTheOtherSide(self.expected_until)
        } else {
            Wait::Nothing
        }
    }
}

/// The groups whose next entry waits.
#[derive(Default)]
pub(super) struct Waits {
    groups: BTreeSet<GroupId>,
    /// All that wait are proposed at this time at the latest.
    limit: Option<Instant>,
    until: Option<Instant>,
}

impl Waits {
    pub(super) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Adds groups with new commands, and returns those whose entry is to be proposed now, in ascending order.
    pub(super) fn due(&mut self, new: Vec<GroupId>, now: Instant, wait_of: impl Fn(GroupId) -> Wait) -> Vec<GroupId> {
        self.groups.extend(new);
        let limit = self.limit.unwrap_or(now + LONGEST);
        let has_company = self.groups.iter().any(|group| wait_of(*group) == Wait::Nothing);
        let mut until = limit;
        let is_due = |group: &GroupId| match wait_of(*group) {
            _ if limit <= now => true,
            Wait::ForTheDisk => false,
            Wait::ForTheOtherSide(expected) if !has_company => {
                until = until.min(expected);
                false
            }
            Wait::Nothing | Wait::ForCompany | Wait::ForTheOtherSide(_) => has_company,
        };
        let due = self.groups.extract_if(.., is_due).collect();
        (self.limit, self.until) = (!self.groups.is_empty()).then_some((limit, until)).unzip();
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_waits_for_its_reason_and_never_past_the_limit() {
        let mut waits = Waits::default();
        let mut due = |new: &[u64], at_us: u64| {
            let wait_of = |group: GroupId| {
                [Wait::Nothing, Wait::ForTheDisk, Wait::ForCompany, Wait::ForTheOtherSide(Instant(2_500))]
                    [group.0 as usize]
            };
            let due = waits.due(new.iter().copied().map(GroupId).collect(), Instant(at_us), wait_of);
            (due.iter().map(|group| group.0).collect::<Vec<_>>(), waits.until().map(|until| until.0))
        };
        assert_eq!(due(&[1, 2], 100), (vec![], Some(2_100)));
        assert_eq!(due(&[0, 0], 200), (vec![0, 2], Some(2_100)));
        assert_eq!(due(&[2], 2_099), (vec![], Some(2_100)));
        assert_eq!(due(&[], 2_100), (vec![1, 2], None));
        assert_eq!(due(&[3], 2_200), (vec![], Some(2_500)));
        assert_eq!(due(&[0], 2_300), (vec![0, 3], None));
    }

    #[test]
    fn what_an_entry_waits_for() {
        let kinds =
            |text: &str| Kinds { acks: text.contains('a'), publishes: text.contains('p'), others: text.contains('o') };
        let other_side = Wait::ForTheOtherSide(Instant(10));
        for (last, next, has_ready, at_us, expected) in [
            ("p", "a", false, 5, Wait::ForCompany),
            ("p", "ao", false, 5, Wait::Nothing),
            ("ap", "p", false, 5, Wait::Nothing),
            ("a", "a", true, 5, Wait::Nothing),
            ("p", "p", true, 5, Wait::Nothing),
            ("p", "a", true, 5, other_side),
            ("ap", "p", true, 5, other_side),
            ("ap", "p", true, 10, Wait::Nothing),
            ("ap", "ap", true, 5, Wait::Nothing),
        ] {
            let mut situation = Situation {
                last: kinds(last),
                next: kinds(next),
                has_ready,
                is_writing: false,
                expected_until: Instant(10),
            };
            assert_eq!(situation.wait(Instant(at_us)), expected, "{last} {next} {has_ready} {at_us}");
            situation.is_writing = true;
            assert_eq!(situation.wait(Instant(at_us)), Wait::ForTheDisk);
        }
    }
}
