//! Sends one dead-lettered message to its target queues, skipping those that already have it or cannot accept it now.

use holdfast_machines::DiskEffect;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::{DeadLetter, IfFull, QueueCommand, Span};

use super::in_flight::Attempt;
use super::target_backlogs::{Backlog, OfferDecision};
use super::{DeadLetterPublisher, Route, RouteOutcome, Target};
use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::io::Severity;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::dead_letters::capacity_waiters::reaches_leader_of;

/// Stands for the clients that await a letter as a direct reply. No queue has this number.
const REPLIES: QueueId = QueueId(0);

/// A dead letter that is being sent.
struct OutgoingDeadLetter {
    from: RaftGroupId,
    number: u64,
    is_parked: bool,
    /// See [`Route::drops_refused`].
    drops_refused: bool,
    /// See [`QueueCommand::TakeDeadLetter`].
    stored: Span,
    message: Message,
    size: usize,
    attempts: Vec<Attempt>,
    /// Whether no target queue has to get the letter later.
    is_complete: bool,
    has_joined_backlog: bool,
}

impl OutgoingDeadLetter {
    fn command(&self, queue: QueueId, if_full: Option<IfFull>) -> QueueCommand {
        let (from, number, stored, message) = (self.from, self.number, self.stored, self.message.clone());
        match if_full {
            Some(if_full) => QueueCommand::OfferDeadLetter { queue, from, number, stored, if_full, message },
            None => QueueCommand::TakeDeadLetter { queue, from, number, stored, message },
        }
    }
}

impl DeadLetterPublisher<'_> {
    /// Routes a letter by the present metadata. Returns true if the letter has come any further. It may be called for
    /// the same letter any number of times.
    pub(super) fn send_dead_letter(
        &mut self,
        group: RaftGroupId,
        letter: &DeadLetter,
        stored: Span,
    ) -> Result<bool, ContentUnavailable> {
        let (number, metadata) = (letter.own_number(), self.cluster.freshness.applied());
        let is_parked = letter.number != number;
        let Route { message, targets, replies, drops_refused, passes_limits } =
            match self.leaders.route_outcome_of(group, letter, self.cluster, self.cx)? {
                RouteOutcome::To(route) => route,
                RouteOutcome::AwaitsQueue => {
                    if !is_parked {
                        self.leaders.dead_letters.groups.entry(group).or_default().stuck.insert(number, metadata);
                    }
                    return Ok(false);
                }
                RouteOutcome::Unroutable(why) => {
                    if !is_parked {
                        self.record_stuck(group, number, &why);
                    }
                    return Ok(false);
                }
            };
        let letters = self.leaders.dead_letters.groups.entry(group).or_default();
        let has_waited = is_parked || letters.stuck.contains_key(&number) || letters.moving.contains(&number);
        if has_waited && targets.is_empty() && replies.is_empty() && !drops_refused {
            // Only parking tells the next leader that the letter has waited.
            if !is_parked {
                if letters.moving.insert(number) {
                    letters.told_to_park = None;
                }
                letters.stuck.insert(number, metadata);
            }
            if !std::mem::replace(&mut letters.told_lost_way, true) {
                let source = self.cluster.metadata().and_then(|meta| meta.queue(letter.queue));
                let (name, vhost) = source.map_or(("", ""), |info| (info.name.as_str(), info.vhost.as_str()));
                let text =
                    format!("dead letters wait: those of queue '{name}' in vhost '{vhost}' have no target any more");
                self.cx.event(Severity::Warning, text);
            }
            return Ok(false);
        }
        let letters = &self.leaders.dead_letters.groups[&group];
        let lacks = |queue: QueueId| !letters.in_flight.reaches(number, queue);
        // Until a new leader has seen all parked letters, any queue may have a backlog from a disk alarm.
        let may_follow_parked = !letters.round.has_seen(number)
            && self.cluster.reports_volumes()
            && group != self.cluster.local.transient_group();
        let size = message.body.len() + message.properties.len() + OVERHEAD_BYTES;
        // If its copies do not fit together, they are sent one by one.
        let all_bytes = DiskEffect::bytes_of(&message) * targets.len() as u64;
        let may_wait = |to: &Target| {
            // A queue that has lost its limit, or whose disk alarm has ended, still gets its letters in order.
            let follows_others = may_follow_parked || letters.backlogs.contains_key(&to.queue);
            self.waits_for_disk(group, to.queue, all_bytes)
                || !passes_limits && (follows_others || to.max_capacity.is_some() && !drops_refused)
        };
        let (in_order, at_once): (Vec<_>, Vec<_>) =
            targets.into_iter().filter(|to| lacks(to.queue)).partition(may_wait);
        let has_replies = !replies.is_empty() && lacks(REPLIES);
        let mut sending = OutgoingDeadLetter {
            from: group,
            number,
            is_parked,
            drops_refused,
            stored,
            message,
            size,
            attempts: Vec::new(),
            is_complete: true,
            has_joined_backlog: false,
        };
        if group != self.cluster.local.transient_group() {
            at_once.iter().for_each(|target| self.send_at_once(&mut sending, target));
        } else if !self.hand_over_at_once(&mut sending, at_once, (!passes_limits).then_some(IfFull::GiveUp)) {
            return Ok(false);
        }
        in_order.iter().for_each(|target| self.offer_or_enqueue(&mut sending, target));
        if has_replies {
            for address in replies {
                self.gateway.send_as_reply(address, sending.message.clone(), self.cluster, self.cx);
            }
            sending.attempts.push(Attempt::ended(REPLIES));
        }
        let OutgoingDeadLetter { attempts, is_complete, has_joined_backlog, .. } = sending;
        let is_sent = is_complete || !attempts.is_empty();
        let is_due = self.cluster.metadata().is_some_and(|meta| meta.delayed_exchange(letter.queue).is_some());
        self.leaders.dead_letters.change(group, |letters| {
            letters.refused.remove(&number);
            match is_complete || is_parked {
                true => letters.stuck.remove(&number),
                false => letters.stuck.insert(number, metadata),
            };
            if is_sent {
                letters.in_flight.add(number, attempts, is_complete, (!is_due).then_some(letter.reason));
            }
        });
        Ok(is_sent || has_joined_backlog)
    }

    /// Sends a letter to a queue for which it does not wait. A parked letter is not sent to a queue without a leader,
    /// because it would hold up others.
    fn send_at_once(&mut self, sending: &mut OutgoingDeadLetter, target: &Target) {
        if sending.is_parked && !reaches_leader_of(target.group, self.cluster) {
            sending.is_complete = false;
            return self.leaders.dead_letters.check_again(sending.from, sending.number);
        }
        self.attempt(sending, target, target.max_capacity.map(|_| IfFull::GiveUp));
    }

    /// As [`DeadLetterPublisher::send_at_once`], for a letter of a transient queue. Returns false if it must wait.
    fn hand_over_at_once(
        &mut self,
        sending: &mut OutgoingDeadLetter,
        targets: Vec<Target>,
        if_full: Option<IfFull>,
    ) -> bool {
        let ended: Vec<Attempt> = targets.iter().map(|target| Attempt::ended(target.queue)).collect();
        let Some(there) = self.leaders.with_capacity(targets, self.cluster, self.cx) else {
            if sending.is_parked {
                self.leaders.dead_letters.check_again(sending.from, sending.number);
            }
            return false;
        };
        for Target { queue, group, max_capacity: max, .. } in there {
            let command = match max {
                Some(_) => sending.command(queue, if_full),
                None => QueueCommand::Publish { queue, message: sending.message.clone() },
            };
            self.hand_over_dead_letter(group, command, sending.size);
        }
        sending.attempts.extend(ended);
        true
    }

    /// Offers a letter to a queue that may refuse it, or adds it to the queue's backlog.
    fn offer_or_enqueue(&mut self, sending: &mut OutgoingDeadLetter, target: &Target) {
        let (number, body_bytes) = (sending.number, sending.message.body.len() as u64);
        let waits_for_disk = self.waits_for_disk(sending.from, target.queue, DiskEffect::bytes_of(&sending.message));
        if !waits_for_disk && !sending.drops_refused && target.max_capacity.is_some_and(|max| body_bytes > max.bytes) {
            // The letter waits until the limit is raised. In the backlog, it would hold up all later ones.
            sending.is_complete = false;
            if !sending.is_parked {
                let name = self.cluster.metadata().and_then(|meta| meta.queue(target.queue)).map(|it| it.name.as_str());
                let why = format!("one is larger than the max-length-bytes of queue '{}'", name.unwrap_or_default());
                self.record_stuck(sending.from, number, &why);
            }
            return;
        }
        let letters = self.leaders.dead_letters.groups.entry(sending.from).or_default();
        let backlog = letters.backlogs.entry(target.queue).or_insert_with(|| Backlog::new(target.group));
        backlog.waits_for_disk |= waits_for_disk;
        if sending.drops_refused {
            backlog.stop_waiting_for_capacity();
        }
        let order =
            match !waits_for_disk && letters.round.has_seen(number) && reaches_leader_of(target.group, self.cluster) {
                true => backlog.decide_offer(number, body_bytes, sending.size, self.cx.now),
                false => backlog.join(number),
            };
        match order {
            OfferDecision::Now { .. } if sending.drops_refused => self.attempt(sending, target, Some(IfFull::GiveUp)),
            OfferDecision::Now { after } => self.attempt(sending, target, Some(IfFull::Wait { after })),
            OfferDecision::Joined => (sending.is_complete, sending.has_joined_backlog) = (false, true),
            OfferDecision::Waits => sending.is_complete = false,
        }
    }

    fn attempt(&mut self, sending: &mut OutgoingDeadLetter, target: &Target, if_full: Option<IfFull>) {
        self.leaders.dead_letters.attempts += 1;
        let (group, number, attempt) = (sending.from, sending.number, self.leaders.dead_letters.attempts);
        let awaited = TrackedRequest {
            tracked: Tracked::DeadLetter { group, number, attempt },
            waiter: Waiter::DeadLetter { group, number, attempt },
        };
        let command = sending.command(target.queue, if_full);
        self.gateway.track_request(target.group, command, sending.size, awaited, target.copies, self.cluster);
        sending.attempts.push(Attempt::new(
            attempt,
            target.group,
            target.queue,
            sending.size,
            self.cluster.freshness.applied(),
        ));
    }

    /// Records that a letter cannot be sent at this metadata index, and logs the reason for the first such letter.
    fn record_stuck(&mut self, group: RaftGroupId, number: u64, why: &str) {
        let letters = self.leaders.dead_letters.groups.entry(group).or_default();
        letters.stuck.insert(number, self.cluster.freshness.applied());
        if !std::mem::replace(&mut letters.told_stuck, true) {
            self.cx.event(Severity::Warning, format!("dead letters wait: {why}"));
        }
    }
}
