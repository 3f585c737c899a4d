//! Publishes the dead letters of transient (in-memory, unreplicated) queues.
//!
//! A dead letter leaves its queue as soon as it is in the sequence of commands to its target's Raft group. Only one
//! that may have to wait for a full queue is sent as those of durable queues are.
//!
//! The sequence delivers it exactly once, unless this member's boot ends. The transient queues then end too. No record
//! of these letters is therefore needed, and they may arrive in any order. All transient queues of a member share one
//! machine, so a target queue that accepts nothing must not stop the letters to other queues.

use std::collections::BTreeMap;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::{Duration, Instant};

use super::{DeadLetterPublisher, IN_FLIGHT_BYTES, OWN_BYTES, Target};
use crate::cluster::Cluster;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;

/// A group that has accepted no letter for this long is away. Letters for other targets no longer wait for it.
const AWAY_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct TargetInFlight {
    bytes: usize,
    /// When the group last accepted a letter, or got its first one.
    heard: Instant,
    /// Whether this member has logged a warning that it drops letters, since the group last accepted one.
    told: bool,
}

/// Letters that were handed over and are not confirmed yet, by target group.
#[derive(Default)]
pub(super) struct HandedOver {
    groups: BTreeMap<RaftGroupId, TargetInFlight>,
    bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TargetCapacity {
    Enough,
    /// There is no capacity until the group has accepted some letters.
    Later,
    None,
}

impl HandedOver {
    fn capacity(&self, to: RaftGroupId, now: Instant) -> TargetCapacity {
        match self.groups.get(&to) {
            Some(own) if own.bytes >= OWN_BYTES || self.bytes >= IN_FLIGHT_BYTES => {
                if now.since(own.heard) >= AWAY_AFTER { TargetCapacity::None } else { TargetCapacity::Later }
            }
            _ => TargetCapacity::Enough,
        }
    }

    fn add(&mut self, to: RaftGroupId, size: usize, now: Instant) {
        let own = self.groups.entry(to).or_insert(TargetInFlight { bytes: 0, heard: now, told: false });
        own.bytes += size;
        self.bytes += size;
    }

    /// The group has accepted a letter. Returns true if the letters that wait for capacity must be checked again.
    fn taken(&mut self, to: RaftGroupId, size: usize, now: Instant) -> bool {
        let Some(own) = self.groups.get_mut(&to) else { return false };
        own.bytes = own.bytes.saturating_sub(size);
        (own.heard, own.told) = (now, false);
        self.bytes = self.bytes.saturating_sub(size);
        let left = own.bytes;
        if left == 0 {
            self.groups.remove(&to);
        }
        // Each check visits all waiting letters, so wait until there is capacity for many.
        left <= OWN_BYTES / 2
    }
}

impl Leaders {
    /// Returns the target queues that can get a letter now, or `None` if the letter must wait. If a target is away, the
    /// letter waits for it only as long as no other letters are held up.
    pub(super) fn with_capacity(
        &mut self,
        targets: Vec<Target>,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> Option<Vec<Target>> {
        let now = cx.now;
        let handed = &self.dead_letters.handed;
        let capacity = |target: &Target| handed.capacity(target.group, now);
        if targets.iter().any(|target| capacity(target) == TargetCapacity::Later) {
            return None;
        }
        let (away, there): (Vec<_>, Vec<_>) = targets.into_iter().partition(|it| capacity(it) == TargetCapacity::None);
        let is_in_the_way = cluster.alarms.transient_full || self.transient_machine().has_more_dead_letters();
        if !away.is_empty() && !is_in_the_way {
            return None;
        }
        away.iter().for_each(|target| self.log_dropped(target, cluster, cx));
        Some(there)
    }

    fn log_dropped(&mut self, target: &Target, cluster: &Cluster, cx: &mut Cx) {
        let handed = self.dead_letters.handed.groups.get_mut(&target.group);
        if handed.is_none_or(|own| std::mem::replace(&mut own.told, true)) {
            return;
        }
        let Some(info) = cluster.metadata().and_then(|meta| meta.queue(target.queue)) else { return };
        let text = format!(
            "queue '{}' in vhost '{}' has accepted no dead letters of transient queues for {} s: further ones are \
             dropped",
            info.name,
            info.vhost,
            AWAY_AFTER.as_millis() / 1000
        );
        cx.event(Severity::Warning, text);
    }

    /// Called when a target group has accepted a letter, or is gone.
    pub(crate) fn handed_over(&mut self, to: RaftGroupId, size: usize, cluster: &Cluster, cx: &Cx) {
        let own = cluster.local.transient_group();
        if self.dead_letters.handed.taken(to, size, cx.now) && self.dead_letters.groups.contains_key(&own) {
            self.dead_letters.due.insert(own);
        }
    }
}

impl DeadLetterPublisher<'_> {
    /// Sends a letter of about `size` bytes to the group of a target queue.
    pub(super) fn hand_over_dead_letter(&mut self, to: RaftGroupId, command: QueueCommand, size: usize) {
        self.leaders.dead_letters.handed.add(to, size, self.cx.now);
        self.gateway.track(to, command, size, Tracked::HandedOver { to, size }, 0, self.cluster);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_accepts_no_dead_letters_is_skipped_after_a_while() {
        let (away, other) = (RaftGroupId(1), RaftGroupId(2));
        let at = |seconds| Instant(0) + Duration::from_secs(seconds);
        let mut handed = HandedOver::default();
        handed.add(away, OWN_BYTES - 1, at(0));
        assert_eq!(handed.capacity(away, at(60)), TargetCapacity::Enough, "nothing has to give way to it yet");
        handed.add(away, 1, at(60));
        assert_eq!(
            [1, 9, 10].map(|second| handed.capacity(away, at(second))),
            [TargetCapacity::Later, TargetCapacity::Later, TargetCapacity::None]
        );
        assert_eq!(handed.capacity(other, at(60)), TargetCapacity::Enough);
        assert!(!handed.taken(away, 1, at(70)));
        handed.add(away, 1, at(70));
        assert_eq!(handed.capacity(away, at(71)), TargetCapacity::Later);
        assert!(handed.taken(away, OWN_BYTES, at(72)));
        assert_eq!((handed.bytes, handed.groups.len()), (0, 0));
    }

    #[test]
    fn every_unavailable_group_still_gets_some_dead_letters() {
        let mut handed = HandedOver::default();
        for group in 1..=100 {
            while handed.capacity(RaftGroupId(group), Instant(0)) == TargetCapacity::Enough {
                handed.add(RaftGroupId(group), 1_000, Instant(0));
            }
        }
        assert_eq!(handed.groups.len(), 100);
        assert!(handed.bytes <= IN_FLIGHT_BYTES + 100 * 1_000, "{}", handed.bytes);
    }
}
