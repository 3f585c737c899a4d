//! Delays a Raft proposal briefly to batch more commands into one entry, like Kafka's `linger.ms`, but only when
//! batching saves more time than the delay costs.
//!
//! Each entry costs all replicas a write and a round, however small it is. See docs/internals/decisions.md, "Entries that wait".

use std::collections::BTreeSet;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

use crate::leaders::cross_queue_batching::CrossQueueBatching;
use crate::leaders::entry_builder::CommandKinds;

/// The usual limit. A synchronous reply waits for the acknowledgements before it, and may be late by this much.
const LONGEST: Duration = Duration::from_millis(2);
/// Scattered publishes wait for the time of this many writes, within the two limits. The slower a write, the more it
/// pays to share it.
const GATHERED_WRITES: u32 = 4;
const LONGEST_GATHERED: Duration = Duration::from_millis(8);
/// An entry waits for further publishes only if it or the last one has this many.
const MANY: u32 = 32;
/// A group that has applied nothing for this long has no publisher that only waited for its confirm.
const QUIET: Duration = Duration::from_millis(10);

/// What a group's next entry waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LingerReason {
    Nothing,
    /// The journal is writing the group's last entry, and could not begin with this one.
    ForTheDisk,
    /// The entry has only acknowledgements, and no message is ready. It joins the next write of any group.
    ForCompany,
    /// More commands are expected until this time: many publishes, or the next command of a publisher or a consumer
    /// whom the last entry has answered. If they came just after this entry, they would have to wait for a whole write.
    ForMore(Instant),
    /// A few publishes for a quiet group. While there are many such groups, they share a write; see [`CrossQueueBatching`].
    ForOtherQueues,
}

/// What decides whether an entry waits.
pub(super) struct LingerInputs {
    pub(super) next: CommandKinds,
    pub(super) last: CommandKinds,
    pub(super) is_writing: bool,
    pub(super) has_ready: bool,
    /// When the last entry was applied.
    pub(super) applied_at: Instant,
    /// When the newest publish came. `None` if none came while the last entry was under way, which suggests that the
    /// publishers wait for their confirms before they send more.
    pub(super) flowing_at: Option<Instant>,
    pub(super) write_time: Duration,
}

impl LingerInputs {
    pub(super) fn wait(&self, now: Instant) -> LingerReason {
        let Self { next, last, .. } = self;
        let lacks_a_side = (last.acks && !next.acks) || (last.publishes > 0 && next.publishes == 0);
        let other_side = self.applied_at + self.write_time;
        let may_gather = last.publishes.max(next.publishes) >= MANY && !(self.has_ready && next.acks);
        let next_publish = self.flowing_at.map(|at| at + self.write_time).filter(|until| may_gather && now < *until);
        if self.is_writing {
            LingerReason::ForTheDisk
        } else if next.others {
            LingerReason::Nothing
        } else if !self.has_ready && next.publishes == 0 {
            LingerReason::ForCompany
        } else if self.has_ready && lacks_a_side && now < other_side {
            LingerReason::ForMore(other_side)
        } else if (1..MANY).contains(&next.publishes) && now.since(self.applied_at) >= QUIET && next_publish.is_none() {
            LingerReason::ForOtherQueues
        } else {
            next_publish.map_or(LingerReason::Nothing, LingerReason::ForMore)
        }
    }
}

/// The groups whose next entry waits.
#[derive(Default)]
pub(super) struct ProposalLinger {
    groups: BTreeSet<RaftGroupId>,
    /// All that wait are proposed at this time at the latest.
    limit: Option<Instant>,
    until: Option<Instant>,
    batching: CrossQueueBatching,
}

impl ProposalLinger {
    pub(super) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Adds groups with new commands, and returns those whose entry is to be proposed now, in ascending order.
    pub(super) fn due(
        &mut self,
        new: Vec<RaftGroupId>,
        now: Instant,
        write_time: Duration,
        wait_of: impl Fn(RaftGroupId) -> LingerReason,
    ) -> Vec<RaftGroupId> {
        if new.iter().any(|group| wait_of(*group) == LingerReason::ForOtherQueues) {
            self.batching.arrived(now);
        }
        self.groups.extend(new);
        let gathers = self.batching.is_gathered(now) && self.groups.len() < MANY as usize;
        let is_urgent = |wait| wait == LingerReason::Nothing || (wait == LingerReason::ForOtherQueues && !gathers);
        let longest = if gathers { (write_time * GATHERED_WRITES).clamp(LONGEST, LONGEST_GATHERED) } else { LONGEST };
        let limit = self.limit.unwrap_or(now + longest);
        let has_company = self.groups.iter().any(|group| is_urgent(wait_of(*group)));
        if has_company || limit <= now {
            self.batching.proposed();
        }
        let mut until = limit;
        let is_due = |group: &RaftGroupId| match wait_of(*group) {
            _ if limit <= now => true,
            LingerReason::ForTheDisk => false,
            LingerReason::ForMore(expected) if !has_company => {
                until = until.min(expected);
                false
            }
            LingerReason::Nothing
            | LingerReason::ForCompany
            | LingerReason::ForMore(_)
            | LingerReason::ForOtherQueues => has_company,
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
        let mut waits = ProposalLinger::default();
        let mut due = |new: &[u64], at_us: u64| {
            let wait_of = |group: RaftGroupId| {
                [
                    LingerReason::Nothing,
                    LingerReason::ForTheDisk,
                    LingerReason::ForCompany,
                    LingerReason::ForMore(Instant(2_500)),
                ][group.0 as usize]
            };
            let due = waits.due(
                new.iter().copied().map(RaftGroupId).collect(),
                Instant(at_us),
                Duration::from_millis(5),
                wait_of,
            );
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
    fn scattered_publishes_wait_longer_for_a_slower_disk() {
        for (write_us, expected_us) in [(100, 2_000), (1_000, 4_000), (50_000, 8_000)] {
            let mut waits = ProposalLinger::default();
            let mut waited = |at_us| {
                waits.due(vec![RaftGroupId(at_us)], Instant(at_us), Duration::from_micros(write_us), |_| {
                    LingerReason::ForOtherQueues
                });
                waits.until().map(|until| until.0 - at_us)
            };
            assert_eq!((1..300).filter_map(|ms| waited(ms * 1_000)).max(), Some(expected_us));
            assert_eq!([waited(900_000), waited(2_000_000)], [None; 2], "a lone publish does not wait");
        }
    }

    #[test]
    fn what_an_entry_waits_for() {
        let kinds = |text: &str| CommandKinds {
            acks: text.contains('a'),
            publishes: text.trim_matches(char::is_alphabetic).parse().unwrap_or(0),
            others: text.contains('o'),
            changes_queues: false,
        };
        let (other_side, next_publish) = (LingerReason::ForMore(Instant(10)), LingerReason::ForMore(Instant(13)));
        for (last, next, has_ready, at_us, expected) in [
            ("1", "a", false, 5, LingerReason::ForCompany),
            ("1", "ao", false, 5, LingerReason::Nothing),
            ("a1", "1", false, 5, LingerReason::Nothing),
            ("a", "1", false, 10_000, LingerReason::ForOtherQueues),
            ("a", "a", true, 5, LingerReason::Nothing),
            ("1", "1", true, 5, LingerReason::Nothing),
            ("1", "a", true, 5, other_side),
            ("a1", "1", true, 5, other_side),
            ("a1", "1", true, 10, LingerReason::Nothing),
            ("a1", "a1", true, 5, LingerReason::Nothing),
            ("31", "5", false, 5, LingerReason::Nothing),
            ("32", "5", false, 12, next_publish),
            ("32", "5", false, 13, LingerReason::Nothing),
            ("5", "32", false, 5, next_publish),
            ("32", "a40", false, 5, next_publish),
            ("32", "40", true, 5, next_publish),
            ("32", "a40", true, 5, LingerReason::Nothing),
            ("32", "o40", false, 5, LingerReason::Nothing),
        ] {
            let mut situation = LingerInputs {
                last: kinds(last),
                next: kinds(next),
                has_ready,
                is_writing: false,
                applied_at: Instant(0),
                flowing_at: Some(Instant(3)),
                write_time: Duration::from_micros(10),
            };
            assert_eq!(situation.wait(Instant(at_us)), expected, "{last} {next} {has_ready} {at_us}");
            situation.flowing_at = None;
            assert_ne!(situation.wait(Instant(at_us)), next_publish);
            situation.is_writing = true;
            assert_eq!(situation.wait(Instant(at_us)), LingerReason::ForTheDisk);
        }
    }
}
