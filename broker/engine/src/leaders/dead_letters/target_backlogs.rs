//! Keeps dead-lettered messages waiting while their target queue is full and rejects publishes (overflow mode
//! `reject-publish`).
//!
//! Each such queue has a backlog: the numbers of the letters that wait for it, in order. Letters are offered until the
//! queue refuses one. From then on, its leader is asked for capacity ([`super::capacity_waiters`]), and only as many
//! letters are offered as fit. So nothing is written to a log while the queue stays full.
//!
//! Letters for a queue on a full disk wait in a backlog too.
//!
//! Backlogs are only in memory. A new leader finds them again when it checks the parked letters.

use std::collections::BTreeMap;

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::{DEAD_LETTER_WINDOW, QueueCapacity, Span};
use holdfast_machines::time::{Duration, Instant};

use super::number_set::NumberSet;
use super::{DeadLetterPublisher, DeadLetters, OWN_BYTES, SAY_AGAIN};
use crate::cluster::network::peer_message::PeerMessage;
use crate::io::Severity;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::dead_letters::capacity_waiters::{known_leader_of, reaches_leader_of};
use crate::leaders::disk_reads::DeferredRequest;
use crate::peer_protocol::dead_letter_backpressure::CapacityRequest;

/// The most bytes of unanswered offers to one queue, so that it leaves capacity for the letters to other queues.
const OFFERED_BYTES: usize = OWN_BYTES / 4;
/// The request for capacity is repeated at this interval, because it may be lost or the queue may have a new leader.
pub(super) const ASK_AGAIN: Duration = Duration::from_millis(900);
/// The most letters of a backlog that are read from the disk together.
const READ_TOGETHER: u64 = 256;

/// What becomes of a letter for a queue that may refuse it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OfferDecision {
    /// It is offered now. See [`holdfast_machines::queue::IfFull::Wait`] for `after`.
    Now { after: u64 },
    /// It has joined the backlog.
    Joined,
    /// It was in the backlog already.
    Waits,
}

/// The letters of one group for one target queue.
pub(super) struct Backlog {
    /// The group of the target queue.
    group: RaftGroupId,
    waiting: NumberSet,
    /// Offers without an answer, each with its size and its time.
    offered: BTreeMap<u64, (usize, Instant)>,
    offered_bytes: usize,
    last_offered: u64,
    /// What the queue is believed to take besides the offered letters.
    capacity: QueueCapacity,
    /// The size of the body of the first letter, if that was more than the capacity.
    needs_bytes: u64,
    /// When the queue's leader was asked for capacity, unless it has answered.
    asked: Option<Instant>,
    /// Whether this member has logged that the letters wait.
    is_told: bool,
    /// Whether its first letter has found no room since the backlog was last checked.
    pub(super) waits_for_disk: bool,
    /// Whether this member has logged that they wait for a disk.
    is_told_of_disk: bool,
}

impl Backlog {
    pub(super) fn new(group: RaftGroupId) -> Self {
        Self {
            group,
            waiting: NumberSet::default(),
            offered: BTreeMap::new(),
            offered_bytes: 0,
            last_offered: 0,
            capacity: QueueCapacity::UNLIMITED,
            needs_bytes: 0,
            asked: None,
            is_told: false,
            waits_for_disk: false,
            is_told_of_disk: false,
        }
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.waiting.iter().next()
    }

    fn is_open(&self) -> bool {
        self.capacity.messages > 0 && self.offered_bytes < OFFERED_BYTES
    }

    fn takes_next(&self) -> bool {
        self.is_open() && !self.waits_for_disk
    }

    /// Whether the letters wait until the queue has capacity.
    pub(super) fn waits_for_capacity(&self) -> bool {
        self.asked.is_some() || self.waits_for_disk
    }

    /// Called when a full queue is to drop the letters, which a new policy may say at any time.
    pub(super) fn stop_waiting_for_capacity(&mut self) {
        (self.capacity, self.asked) = (QueueCapacity::UNLIMITED, None);
    }

    /// Decides whether a letter is offered now. It has a body of `body_bytes`, and takes `size` bytes in all.
    pub(super) fn decide_offer(&mut self, number: u64, body_bytes: u64, size: usize, now: Instant) -> OfferDecision {
        let is_next = self.is_open() && self.first().is_none_or(|first| number <= first);
        if is_next && !self.capacity.fits(body_bytes) {
            (self.capacity, self.needs_bytes) = (QueueCapacity::NONE, body_bytes);
        }
        if !is_next || !self.is_open() {
            return self.join(number);
        }
        self.waiting.remove(number);
        self.capacity = QueueCapacity { messages: self.capacity.messages - 1, bytes: self.capacity.bytes - body_bytes };
        let after = if self.offered.contains_key(&self.last_offered) { self.last_offered } else { 0 };
        self.offered.insert(number, (size, now));
        self.offered_bytes += size;
        self.last_offered = number;
        OfferDecision::Now { after }
    }

    pub(super) fn join(&mut self, number: u64) -> OfferDecision {
        if self.waiting.insert(number) { OfferDecision::Joined } else { OfferDecision::Waits }
    }

    /// Called when a letter no longer waits for this queue.
    pub(super) fn forget(&mut self, number: u64) {
        self.waiting.remove(number);
    }

    /// Called for each answer to an offer. Returns true if further letters may follow, or if it is time to ask for
    /// capacity.
    pub(super) fn answered(&mut self, number: u64) -> bool {
        self.offered_bytes -= self.offered.remove(&number).map_or(0, |(size, _)| size);
        self.offered.is_empty()
    }

    pub(super) fn refused(&mut self, number: u64) {
        self.waiting.insert(number);
        self.capacity = QueueCapacity::NONE;
    }

    /// The letters whose offers have had no answer for a while.
    pub(super) fn slow(&self, now: Instant) -> impl Iterator<Item = u64> {
        self.offered.iter().filter(move |(_, (_, at))| now.since(*at) >= SAY_AGAIN).map(|(number, _)| *number)
    }

    /// Returns the size of the body for which capacity must be asked now. A repeated request asks for any capacity,
    /// since the letter that needed more may have gone elsewhere.
    fn ask(&mut self, now: Instant) -> Option<u64> {
        let is_due = self.asked.is_none_or(|at| now.since(at) >= ASK_AGAIN);
        (self.capacity.messages == 0 && self.offered.is_empty() && is_due).then(|| {
            self.asked = Some(now);
            std::mem::take(&mut self.needs_bytes)
        })
    }

    /// Ignores an answer that nobody waits for: it does not know of the offers since.
    fn take_capacity(&mut self, capacity: QueueCapacity) -> bool {
        let was_asked = self.asked.take().is_some();
        if was_asked {
            self.capacity = capacity;
        }
        was_asked
    }
}

impl DeadLetters {
    /// Called when the leader of a queue says that it has capacity for letters of the group.
    pub(crate) fn capacity_reported(&mut self, group: RaftGroupId, queue: QueueId, capacity: QueueCapacity) {
        if self.backlog(group, queue).is_some_and(|backlog| backlog.take_capacity(capacity)) {
            self.due.insert(group);
        }
    }

    fn backlog(&mut self, group: RaftGroupId, queue: QueueId) -> Option<&mut Backlog> {
        self.groups.get_mut(&group)?.backlogs.get_mut(&queue)
    }
}

impl DeadLetterPublisher<'_> {
    /// Offers the letters of a group's backlogs to the queues that have capacity. Returns true if there were any.
    pub(super) fn send_backlogs(&mut self, group: RaftGroupId, stored: Span) -> bool {
        let Some(letters) = self.leaders.dead_letters.groups.get(&group) else { return false };
        let mut open = Vec::new();
        for queue in Vec::from_iter(letters.backlogs.keys().copied()) {
            let waits_for_disk = self.waits_for_disk(group, queue, 1);
            let Some(backlog) = self.leaders.dead_letters.backlog(group, queue) else { continue };
            // The letters for a deleted queue are routed again.
            let is_deleted = self.cluster.metadata().is_some_and(|meta| meta.queue(queue).is_none());
            if is_deleted {
                backlog.take_capacity(QueueCapacity::UNLIMITED);
            }
            backlog.waits_for_disk = waits_for_disk;
            if waits_for_disk {
                if self.cluster.alarms.cluster.disk
                    && !std::mem::replace(&mut backlog.is_told_of_disk, true)
                    && let Some(info) = self.cluster.metadata().and_then(|meta| meta.queue(queue))
                {
                    let (name, vhost) = (&info.name, &info.vhost);
                    let text = format!("dead letters wait: a disk alarm blocks queue '{name}' in vhost '{vhost}'");
                    self.cx.event(Severity::Warning, text);
                }
            } else if backlog.is_open() && (is_deleted || reaches_leader_of(backlog.group, self.cluster)) {
                open.push(queue);
            }
        }
        open.into_iter().fold(false, |any, queue| any | self.send_backlog(group, queue, stored))
    }

    fn send_backlog(&mut self, group: RaftGroupId, queue: QueueId, stored: Span) -> bool {
        let mut any = false;
        for _ in 0..DEAD_LETTER_WINDOW {
            let Some(number) = self.next_of_backlog(group, queue) else { return any };
            let is_sent = self.leaders.dead_letters.is_complete(group, number);
            let letter = self.leaders.queue_machine(group, self.cluster).and_then(|it| it.dead_letter(number));
            match letter.filter(|_| !is_sent).map(|letter| self.send_dead_letter(group, &letter, stored)) {
                Some(Err(ContentUnavailable::OnDisk)) => {
                    self.read_backlog(group, queue);
                    return any;
                }
                Some(Err(ContentUnavailable::Lost)) => self.leaders.dead_letters.check_again(group, number),
                Some(Ok(has_changed)) => any |= has_changed,
                None => {}
            }
            // If the letter is still there although the queue has capacity, it does not go to this queue any more.
            if let Some(backlog) = self.leaders.dead_letters.backlog(group, queue).filter(|it| it.takes_next()) {
                backlog.forget(number);
            }
        }
        self.leaders.dead_letters.soon.insert(group);
        any
    }

    /// The first letter of a backlog, if it may be offered now.
    fn next_of_backlog(&self, group: RaftGroupId, queue: QueueId) -> Option<u64> {
        let letters = self.leaders.dead_letters.groups.get(&group)?;
        let first = letters.backlogs.get(&queue).filter(|backlog| backlog.takes_next())?.first()?;
        let must_wait = self.leaders.dead_letters.is_full(group) || self.waits_for_disk(group, queue, 1);
        (letters.round.has_seen(first) && !must_wait).then_some(first)
    }

    fn read_backlog(&mut self, group: RaftGroupId, queue: QueueId) {
        let backlog = self.leaders.dead_letters.groups.get(&group).and_then(|letters| letters.backlogs.get(&queue));
        let (Some(backlog), Some(machine)) = (backlog, self.leaders.queue_machine(group, self.cluster)) else {
            return;
        };
        let next = backlog.waiting.iter().take(backlog.capacity.messages.min(READ_TOGETHER) as usize);
        let next: Vec<_> = next.filter_map(|number| Some(machine.dead_letter(number)?.message)).collect();
        self.leaders.read_for(DeferredRequest::DeadLetters { group }, next.into_iter(), self.cluster, self.cx);
    }

    /// Asks the leaders of full queues for capacity, and forgets empty backlogs. Returns true if it has asked.
    pub(super) fn ask_for_capacity(&mut self, from: RaftGroupId) -> bool {
        let Some(letters) = self.leaders.dead_letters.groups.get_mut(&from) else { return false };
        letters.backlogs.retain(|_, backlog| !backlog.waiting.is_empty() || !backlog.offered.is_empty());
        let mut any = false;
        for (queue, backlog) in &mut letters.backlogs {
            let is_repeated = backlog.waits_for_capacity();
            let Some(bytes) = backlog.ask(self.cx.now) else { continue };
            if is_repeated
                && !std::mem::replace(&mut backlog.is_told, true)
                && let Some(info) = self.cluster.metadata().and_then(|meta| meta.queue(*queue))
            {
                let text = format!("dead letters wait: queue '{}' in vhost '{}' is full", info.name, info.vhost);
                self.cx.event(Severity::Warning, text);
            }
            if let Some(leader) = known_leader_of(backlog.group, &self.cluster.replicas, &self.cluster.leaders) {
                let wanted = CapacityRequest { group: backlog.group, queue: *queue, from, bytes };
                self.cluster.network.send_or_take(leader, PeerMessage::AskCapacity(wanted), self.cx);
                any = true;
            }
        }
        any
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant(0);

    #[test]
    fn after_a_refusal_only_the_letters_that_fit_are_offered_in_order() {
        let mut backlog = Backlog::new(RaftGroupId(1));
        let orders = [1, 2, 3].map(|number| backlog.decide_offer(number, 10, 100, NOW));
        assert_eq!(orders, [0, 1, 2].map(|after| OfferDecision::Now { after }));
        backlog.answered(1);
        backlog.answered(2);
        backlog.refused(2);
        assert_eq!(
            (backlog.decide_offer(4, 10, 100, NOW), backlog.ask(NOW)),
            (OfferDecision::Joined, None),
            "3 has no answer"
        );
        assert!(backlog.answered(3));
        backlog.refused(3);
        assert!(!backlog.take_capacity(QueueCapacity::UNLIMITED), "nobody has asked");
        assert_eq!([backlog.ask(NOW), backlog.ask(NOW)], [Some(0), None]);
        assert!(backlog.take_capacity(QueueCapacity { messages: 5, bytes: 15 }));
        let orders = [3, 2, 3].map(|number| backlog.decide_offer(number, 10, 100, NOW));
        assert_eq!(orders, [OfferDecision::Waits, OfferDecision::Now { after: 0 }, OfferDecision::Waits]);
        backlog.answered(2);
        assert_eq!([backlog.ask(NOW), backlog.ask(NOW + ASK_AGAIN)], [Some(10), Some(0)]);
    }
}
