//! Sets aside (*parks*) dead-lettered messages that cannot be routed or whose target queue is full, so that they do not
//! block later ones.
//!
//! When the metadata change, parked letters are checked again. They are sent from where they are, so they never hold up
//! others again.

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::{DeadLetter, QueueCommand, Span};
use holdfast_machines::time::{Duration, Instant};

use super::{DeadLetterPublisher, LOOK_EVERY, RaftGroupDeadLetters, SAY_AGAIN, is_in};
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;

/// The most parked letters that are checked together. Each must be read from the journal.
const LOOK_AT: usize = 256;
/// This many letters that wait for a full queue are parked even if they hold up none. Each time that the queue takes a
/// letter, the whole line is checked.
const PARK_TOGETHER: usize = 32;
/// As [`LOOK_EVERY`], while a request waits for the result.
const HURRY_EVERY: Duration = Duration::from_millis(50);

/// A round of checks through the parked letters of a group.
#[derive(Default)]
pub(super) struct ParkedScan {
    /// The number of the next letter; 0 between rounds.
    from: u64,
    /// The metadata index at which the round began.
    metadata: u64,
    /// Whether another round must follow even if the metadata do not change.
    again: bool,
    /// The metadata index at which all parked letters were unroutable; 0 if some may be routable.
    unroutable_at: u64,
    /// The next check is not earlier than this.
    next_look: Instant,
    /// The next check is not earlier than this if a request waits for the result.
    next_hurry: Instant,
    /// Whether this leader has checked each parked letter once. Until then, its backlogs lack some.
    has_ended_once: bool,
}

impl ParkedScan {
    /// Returns the number of the next letter, if a check is due.
    fn go_on(&mut self, metadata: u64, now: Instant) -> Option<u64> {
        if now < self.next_look || (self.from == 0 && self.metadata == metadata && !self.again) {
            return None;
        }
        if self.from == 0 {
            (self.metadata, self.again) = (metadata, false);
        }
        Some(self.from)
    }

    /// Tells whether this leader has checked all parked letters up to this one, which has its own number.
    pub(super) fn has_seen(&self, number: u64) -> bool {
        self.has_ended_once || DeadLetter::parked_number(number) < self.from
    }

    /// Makes another round follow, because some parked letters must be checked although the metadata have not changed.
    pub(super) fn begin_again(&mut self) {
        (self.again, self.unroutable_at) = (true, 0);
    }

    /// Called when the next letter must first be read from the disk, or too many are under way.
    fn not_yet(&mut self) {
        // The round has checked no letter yet, so it must stay due.
        self.again |= self.from == 0;
    }

    /// Called when the letters up to `through` were checked, or all if it is `None`. `found` tells whether to continue
    /// at once. The first round always does.
    fn looked(&mut self, through: Option<u64>, found: bool, now: Instant) {
        self.from = through.map_or(0, |through| through + 1);
        self.has_ended_once |= self.from == 0;
        let found = found || !self.has_ended_once;
        if self.from == 0 && !self.again {
            self.unroutable_at = self.metadata;
        }
        self.next_look = if found { now } else { now + LOOK_EVERY };
        self.next_hurry = now + HURRY_EVERY;
    }

    pub(super) fn unroutable_at(&self) -> u64 {
        self.unroutable_at
    }

    /// Continues the round at once, because a request waits for its end. Returns false if the last check was too
    /// recent.
    pub(super) fn hurry(&mut self, now: Instant) -> bool {
        let may = now >= self.next_hurry;
        if may {
            (self.next_look, self.next_hurry) = (now, now + HURRY_EVERY);
        }
        may
    }
}

impl RaftGroupDeadLetters {
    /// Returns the letters that the group must be told to park. With `all`, these include all letters that are stuck at
    /// this metadata index, or whose offers have no answer. A proposal may be lost, so letters that are still not
    /// parked are returned again after a while.
    fn take_stuck(&mut self, all: bool, line: &[DeadLetter], metadata: u64, now: Instant) -> Vec<u64> {
        let mut taken = Vec::new();
        if all || (self.stuck.len() >= PARK_TOGETHER && !self.backlogs.is_empty()) {
            let stuck = self.stuck.iter().filter(|(_, by)| **by == metadata).map(|(number, _)| *number);
            let slow = self.backlogs.values().flat_map(|backlog| backlog.slow(now)).filter(|it| is_in(line, *it));
            taken.extend(stuck.chain(slow).filter(|number| !self.moving.contains(number)));
        }
        if self.told_to_park.is_none_or(|at| now.since(at) >= SAY_AGAIN) {
            taken.extend(&self.moving);
        }
        if !taken.is_empty() {
            self.told_to_park = Some(now);
            self.moving.extend(&taken);
        }
        taken
    }
}

impl DeadLetterPublisher<'_> {
    /// Parks letters that hold up others. Returns true if there were any.
    pub(super) fn park_dead_letters(&mut self, group: RaftGroupId, line: &[DeadLetter]) -> bool {
        let (now, metadata) = (self.cx.now, self.cluster.freshness.applied());
        let has_more =
            self.leaders.queue_machine(group, self.cluster).is_some_and(|machine| machine.has_more_dead_letters());
        let letters = self.leaders.dead_letters.groups.entry(group).or_default();
        let moved = letters.take_stuck(has_more, line, metadata, now);
        if moved.is_empty() {
            return false;
        }
        let command = QueueCommand::MoveDeadLetters { spans: moved.into_iter().map(Span::one).collect() };
        self.leaders.notify_machine(group, command, self.cluster, self.cx);
        true
    }

    /// Checks the next parked letters, and sends those that can be published now. Returns true if any has come further.
    pub(super) fn scan_parked(&mut self, group: RaftGroupId, stored: Span) -> bool {
        if self.leaders.reads.is_reading_dead_letters_of(group) {
            return false;
        }
        let (now, metadata) = (self.cx.now, self.cluster.freshness.applied());
        let round = self.leaders.dead_letters.groups.get_mut(&group).map(|letters| &mut letters.round);
        let Some(from) = round.and_then(|round| round.go_on(metadata, now)) else { return false };
        let parked: Vec<_> = match self.leaders.queue_machine(group, self.cluster) {
            Some(machine) => machine.parked_dead_letters(from).take(LOOK_AT).collect(),
            None => return false,
        };
        let (mut found, mut stopped_at) = (false, None);
        for (at, letter) in parked.iter().enumerate() {
            if self.leaders.dead_letters.is_complete(group, letter.own_number()) {
                continue;
            }
            if self.leaders.dead_letters.is_full(group) {
                stopped_at = Some(at);
                break;
            }
            match self.send_dead_letter(group, letter, stored) {
                Ok(has_changed) => found |= has_changed,
                Err(ContentUnavailable::Lost) => self.leaders.dead_letters.check_again(group, letter.own_number()),
                Err(ContentUnavailable::OnDisk) => {
                    let rest = parked[at..].iter().map(|letter| letter.message);
                    self.leaders.read_for(DeferredRequest::DeadLetters { group }, rest, self.cluster, self.cx);
                    stopped_at = Some(at);
                    break;
                }
            }
        }
        let letters = &mut self.leaders.dead_letters;
        let Some(round) = letters.groups.get_mut(&group).map(|letters| &mut letters.round) else { return found };
        match stopped_at {
            Some(0) => round.not_yet(),
            Some(at) => round.looked(Some(parked[at - 1].number), true, now),
            None => round.looked(parked.get(LOOK_AT - 1).map(|last| last.number), found, now),
        }
        if stopped_at.is_none() && round.from > 0 && round.next_look <= now {
            letters.soon.insert(group);
        }
        found
    }
}
