//! Pauses the confirms and deliveries of the Raft groups that this member leads, so that a backup can record a
//! consistent position in each group's log.
//!
//! Confirms and deliveries are *effects*, and are held back while this *effect barrier* is closed.
//!
//! A point of the archive closes the effect barrier too, for a short *pause*. Pauses and backups know nothing of each
//! other: the effect barrier is open while neither closes it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_machines::queue::QueueEffect;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, impossible, invariant, planted_bug};

use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cx::Cx;
use crate::peer_protocol::backup_barrier::{LedRaftGroupPlace, RaftGroupCut, ReplicaTerm};

/// The effect barrier opens by itself after this time, in case the coordinator has failed. The coordinator gives up a
/// little earlier.
const CLOSED_FOR: Duration = Duration::from_secs(4);
/// Other barriers are refused until the present coordinator has been silent for this long.
const ENGAGED_FOR: Duration = Duration::from_secs(10);
/// The number of finished attempts that are remembered, so that late messages about them are ignored.
const OVER: usize = 16;

struct Closed {
    until: Instant,
    /// The place in each group's log, recorded once the leadership is proven or the group is idle.
    places: BTreeMap<RaftGroupId, RaftGroupCut>,
    /// The groups in the metadata at the recorded place in group 0's log.
    groups: Vec<RaftGroupId>,
}

/// The effect barrier is closed for an attempt at a point, until a round calls [`EffectBarrier::end_pause`] at or after
/// `until`.
struct Pause {
    attempt: u64,
    asked: Vec<MemberId>,
    since: Instant,
    until: Instant,
    kept: Vec<(MemberId, PeerMessage)>,
}

/// A pause that has ended.
pub(crate) struct EndedPause {
    pub took: Duration,
    /// The messages that have waited for it, in order, with their senders.
    pub kept: Vec<(MemberId, PeerMessage)>,
}

/// This member's part in barriers, whichever member coordinates them.
#[derive(Default)]
pub(crate) struct EffectBarrier {
    /// The attempt in which this member takes part: its coordinator, its number, and when it expires.
    engaged: Option<(MemberId, u64, Instant)>,
    closed: Option<Closed>,
    over: VecDeque<u64>,
    pause: Option<Pause>,
    /// The effects that are held back, in order, each with the index of its log entry.
    held: BTreeMap<RaftGroupId, VecDeque<(u64, QueueEffect)>>,
}

impl EffectBarrier {
    pub fn is_closed(&self, now: Instant) -> bool {
        self.is_paused() || self.closed.as_ref().is_some_and(|closed| now < closed.until)
    }

    pub fn is_paused(&self) -> bool {
        planted_bug!(GateIgnored => return false);
        self.pause.is_some()
    }

    /// Closes the effect barrier for a point, for at most `limit`. Returns false if it is closed for another point.
    pub fn pause(&mut self, attempt: u64, asked: Vec<MemberId>, limit: Duration, now: Instant) -> bool {
        let is_free = self.pause.is_none();
        self.pause.get_or_insert(Pause { attempt, asked, since: now, until: now + limit, kept: Vec::new() });
        is_free
    }

    /// Lets the attempt's pause end with this round. Returns false if it has ended already.
    pub fn cut_pause_short(&mut self, attempt: u64, now: Instant) -> bool {
        let pause = self.pause.as_mut().filter(|pause| pause.attempt == attempt);
        pause.map(|pause| pause.until = now).is_some()
    }

    pub fn paused_until(&self) -> Option<Instant> {
        self.pause.as_ref().map(|pause| pause.until)
    }

    pub fn end_pause(&mut self, now: Instant) -> Option<EndedPause> {
        let Pause { since, kept, .. } = self.pause.take_if(|pause| pause.until <= now)?;
        Some(EndedPause { took: now.since(since), kept })
    }

    /// Tells whether a member's envelopes must wait for the end of a pause. A member that was not asked has no closed
    /// effect barrier, so it must not commit anything with the help of this one.
    pub fn leaves_unread(&self, from: MemberId) -> bool {
        self.pause.as_ref().is_some_and(|pause| !pause.asked.contains(&from))
    }

    /// Keeps a message until the pause ends. A gateway would repeat its request only after half a second, and there is
    /// a pause each second.
    pub fn keep(&mut self, from: MemberId, message: PeerMessage) {
        invariant!(self.pause.is_some(), "messages are kept only during a pause");
        if let Some(pause) = &mut self.pause {
            pause.kept.push((from, message));
        }
    }

    pub fn is_engaged(&self, now: Instant) -> bool {
        self.engaged.is_some_and(|(.., until)| now < until)
    }

    /// Tells whether an effect of this group must be held back. After the effect barrier has opened, an effect must
    /// still wait for earlier ones of its group.
    pub fn holds_back(&self, group: RaftGroupId, now: Instant) -> bool {
        self.is_closed(now) || (!self.held.is_empty() && self.held.contains_key(&group))
    }

    pub fn hold_back(&mut self, group: RaftGroupId, index: u64, effect: QueueEffect) {
        self.held.entry(group).or_default().push_back((index, effect));
    }

    pub fn waiting(&self) -> Vec<RaftGroupId> {
        self.held.keys().copied().collect()
    }

    pub fn has_waiting(&self) -> bool {
        !self.held.is_empty()
    }

    pub fn take_held(&mut self, group: RaftGroupId) -> VecDeque<(u64, QueueEffect)> {
        self.held.remove(&group).unwrap_or_default()
    }

    /// Drops the held effects of a group that has a new leader or term. The leader sends them again from the group's
    /// state.
    pub fn forget(&mut self, group: RaftGroupId) {
        self.held.remove(&group);
    }

    /// Takes part in an attempt, unless it is over or another coordinator's attempt is under way. A new attempt
    /// replaces an earlier one of the same coordinator.
    pub fn engage(&mut self, from: MemberId, barrier: u64, now: Instant) -> Engagement {
        if self.over.contains(&barrier) {
            return Engagement::Over;
        }
        if self.engaged.is_some_and(|(other, _, until)| other != from && now < until) {
            return Engagement::Busy;
        }
        if self.engaged.is_none_or(|(_, other, _)| other != barrier) {
            self.closed = None;
        }
        self.engaged = Some((from, barrier, now + ENGAGED_FOR));
        Engagement::Taken
    }

    /// Closes the effect barrier for the present attempt. Returns false if the effect barrier has opened again after
    /// [`CLOSED_FOR`].
    pub fn close(&mut self, now: Instant) -> bool {
        invariant!(self.is_engaged(now), "only an attempt in which this member takes part holds effects back");
        let closed = self.closed.get_or_insert_with(|| Closed {
            until: now + CLOSED_FOR,
            places: BTreeMap::new(),
            groups: Vec::new(),
        });
        now < closed.until
    }

    /// Returns true if this member took part in the attempt.
    pub fn end(&mut self, barrier: u64) -> bool {
        if !self.over.contains(&barrier) {
            self.over.push_back(barrier);
            if self.over.len() > OVER {
                self.over.pop_front();
            }
        }
        let engaged = self.engaged.is_some_and(|(_, engaged, _)| engaged == barrier);
        if engaged {
            (self.engaged, self.closed) = (None, None);
        }
        engaged
    }

    /// The terms of the queues' replicas here, ascending by group. While the effect barrier is closed, the place of an
    /// idle leader is recorded.
    pub(crate) fn replica_terms(&mut self, replicas: &Replicas) -> Vec<ReplicaTerm> {
        let is_understood = replicas.metadata().is_some_and(|meta| meta.version() >= MachineVersion::IDLE_BARRIERS);
        let Some(hosts) = replicas.hosts().filter(|_| is_understood) else { return Vec::new() };
        let awake: BTreeSet<RaftGroupId> = hosts.awake_groups().collect();
        let terms = hosts.groups().filter(|group| *group != RaftGroupId::META).filter_map(|group| {
            let position = hosts.replica_position(group)?;
            let (incarnation, term) = (position.incarnation, position.term);
            let mut place = RaftGroupCut { group, incarnation, term, index: hosts.commit(group) };
            let voters = match position.leads.as_slice() {
                [voters] if !awake.contains(&group) && hosts.is_leading(group) => voters.clone(),
                _ => Vec::new(),
            };
            if let Some(closed) = self.closed.as_mut().filter(|_| !voters.is_empty()) {
                let kept =
                    closed.places.get(&group).filter(|kept| (kept.incarnation, kept.term) == (incarnation, term));
                place = kept.copied().unwrap_or(place);
                closed.places.insert(group, place);
            }
            Some(ReplicaTerm { place, generation: position.generation, voters })
        });
        terms.collect()
    }

    /// As [`places_now`], while the effect barrier is closed. A group's place is recorded once its leadership is
    /// proven, and stays the same for the rest of the term. The second result lists the groups at group 0's recorded
    /// place, if this member leads group 0.
    pub(crate) fn recorded_places(
        &mut self,
        replicas: &Replicas,
        leaders: &KnownLeaders,
        terms: &[ReplicaTerm],
        cx: &Cx,
    ) -> (Vec<LedRaftGroupPlace>, Vec<RaftGroupId>) {
        let mut led = places_now(replicas, leaders, terms, cx);
        let shown: Vec<RaftGroupId> = match replicas.metadata() {
            Some(meta) => meta.groups().map(|(group, _)| group).filter(|group| *group != RaftGroupId::META).collect(),
            None => Vec::new(),
        };
        let Some(closed) = self.closed.as_mut() else {
            impossible!("places are recorded only while effects are held back");
            return (led, Vec::new());
        };
        for one in &mut led {
            let group = one.place.group;
            match closed.places.get(&group) {
                Some(kept) if kept.term == one.place.term && kept.incarnation == one.place.incarnation => {
                    one.place = *kept;
                    // Only the leadership must be proven again. The metadata were already applied up to this place when
                    // it was recorded.
                    one.proven = has_lease(group, replicas, terms, cx);
                }
                _ if one.proven => {
                    closed.places.insert(group, one.place);
                    if group == RaftGroupId::META {
                        closed.groups.clone_from(&shown);
                    }
                }
                _ => {}
            }
        }
        let leads_metadata = led.iter().any(|one| one.place.group == RaftGroupId::META);
        let groups = if leads_metadata { closed.groups.clone() } else { Vec::new() };
        (led, groups)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Engagement {
    Taken,
    /// Another coordinator's barrier is under way.
    Busy,
    Over,
}

/// Wakes a group that has none, unless `terms` has it as idle: the coordinator then proves its leadership.
fn has_lease(group: RaftGroupId, replicas: &Replicas, terms: &[ReplicaTerm], cx: &Cx) -> bool {
    let is_idle = terms.binary_search_by_key(&group, |it| it.place.group).is_ok_and(|at| !terms[at].voters.is_empty());
    !is_idle && replicas.hosts().is_some_and(|hosts| hosts.may_emit(group, cx.now))
}

/// A new group's leader creates the queue after its first entry. A backup in between would lack a declared queue.
fn awaits_its_queue(group: RaftGroupId, replicas: &Replicas) -> bool {
    let machine = replicas.hosts().and_then(|hosts| hosts.machine(group)?.queue());
    machine.is_some_and(|machine| machine.queues().next().is_none())
        && replicas.metadata().and_then(|meta| meta.group(group)).is_some_and(|info| !info.queues.is_empty())
}

/// The present place in the log of each group led here, and whether the leadership is proven.
pub(crate) fn places_now(
    replicas: &Replicas,
    leaders: &KnownLeaders,
    terms: &[ReplicaTerm],
    cx: &Cx,
) -> Vec<LedRaftGroupPlace> {
    let Some(host) = replicas.hosts() else { return Vec::new() };
    let led = leaders.own_terms().filter_map(|(group, term)| {
        let key = host.key(*group)?;
        let (counter, nonce) = (key.incarnation.counter, key.incarnation.nonce);
        let incarnation = Incarnation { counter, nonce };
        let place = RaftGroupCut { group: *group, incarnation, term: *term, index: host.commit(*group) };
        // The barrier also needs the list of groups at group 0's place. This member has that list only if it has
        // applied group 0 up to the commit index.
        let is_whole = match *group == RaftGroupId::META {
            true => host.applied(*group) == place.index,
            false => !awaits_its_queue(*group, replicas),
        };
        Some(LedRaftGroupPlace { place, proven: is_whole && has_lease(*group, replicas, terms, cx) })
    });
    led.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_barrier_nor_a_point_opens_the_effect_barrier_for_the_other() {
        let (mut effects, now, limit) = (EffectBarrier::default(), Instant(0), Duration::from_millis(25));
        assert!(effects.pause(1, Vec::new(), limit, now) && !effects.pause(2, Vec::new(), limit, now));
        assert_eq!(effects.engage(MemberId(2), 7, now), Engagement::Taken);
        assert!(effects.is_closed(now) && effects.close(now) && effects.end(7) && effects.is_closed(now));
        assert_eq!(effects.engage(MemberId(2), 8, now), Engagement::Taken);
        assert!(effects.close(now) && effects.end_pause(now + limit).is_some() && effects.is_closed(now + limit));
        assert!(!effects.cut_pause_short(1, now + limit), "it had ended by itself");
        assert!(effects.end(8) && !effects.is_closed(now + limit));
    }
}
