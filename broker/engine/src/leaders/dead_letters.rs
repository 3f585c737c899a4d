//! Publishes the dead letters of queues whose leader is this member.
//!
//! A queue's machine keeps each dead letter on disk until its target queues have stored it
//! ([`holdfast_machines::queue::DeadLetter`]). The leader publishes the letter as a gateway would, and then tells the
//! machine to drop it. Only the letters that are under way are recorded here, in memory. A new leader publishes all
//! letters again, and target queues accept a letter only once.
//!
//! | file | holds |
//! |---|---|
//! | `sender`, `in_flight` | sends one letter; which target queues have it |
//! | `target_backlogs`, `capacity_waiters`, `number_set` | letters that wait for a full queue to report capacity |
//! | `disk_space` | letters that wait for a full disk |
//! | `park_undeliverable` | sets waiting letters aside, so that they hold up no others, and checks them again |
//! | `transient_queues`, `exclusive_queue_flush` | letters of transient queues; those of a connection that is closed |
//! | `x_death_headers`, `delayed_messages` | the headers of a dead letter, and of a delayed message |
//! | `default_queue` | `ActiveMQ.DLQ` |

mod capacity_waiters;
mod default_queue;
mod delayed_messages;
mod disk_space;
mod exclusive_queue_flush;
mod in_flight;
mod number_set;
mod park_undeliverable;
mod routing_budget;
mod sender;
mod target_backlogs;
mod transient_queues;
mod x_death_headers;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, Properties};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{DEFAULT_DLQ, DeadLetterTarget, MetaMachine, SCHEDULED_QUEUE};
use holdfast_machines::queue::{DeadLetter, DeathReason, QueueCapacity, QueueCommand, QueueMachine, QueueReply, Span};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Candidate, Effort, Machine, MachineVersion, Publication};
use in_flight::{InFlightDeadLetters, StoredDeadLetter};
use target_backlogs::Backlog;
use x_death_headers::Death;

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::reply_address::{MAX_REPLY_NAMES, ReplyAddress};
use crate::amqp::routing_headers::{CcRoutingKeys, property_of};
use crate::cluster::Cluster;
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use crate::peer_protocol::raft_group_ids::group_of;

/// All waiting dead letters are checked again at this interval, including unreadable ones.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The machine is told at this interval that a letter is stored, until it has dropped the letter.
const SAY_AGAIN: Duration = Duration::from_secs(2);
/// The most bytes of dead letters under way, for all groups together. One group may use [`OWN_BYTES`]. A target queue
/// without a leader then does not stop the letters of other groups. At the limit, each group may still publish one
/// letter at a time.
const IN_FLIGHT_BYTES: usize = 8 << 20;
const OWN_BYTES: usize = IN_FLIGHT_BYTES / 2;

#[derive(Default)]
struct RaftGroupDeadLetters {
    in_flight: InFlightDeadLetters,
    backlogs: BTreeMap<QueueId, Backlog>,
    /// Letters that are unroutable or wait for a full queue, each with the metadata index at which this was found. They
    /// are tried again at a later index.
    stuck: BTreeMap<u64, u64>,
    /// Letters that a deleted queue has refused, each with the metadata index at which the queue was still listed. They
    /// are routed again at a later index.
    refused: BTreeMap<u64, u64>,
    /// Whether this member has already logged a warning that letters are unroutable.
    told_stuck: bool,
    /// The same for letters that have lost their target while they waited.
    told_lost_way: bool,
    /// Letters that the machine was told to park, so that they do not hold up others.
    moving: BTreeSet<u64>,
    /// When the machine was last told to park letters.
    told_to_park: Option<Instant>,
    round: park_undeliverable::ParkedScan,
    /// How often the letters were checked.
    passes: u64,
}

/// Tells whether a letter is among those in line, which are sorted by number.
fn is_in(line: &[DeadLetter], number: u64) -> bool {
    line.binary_search_by_key(&number, |letter| letter.number).is_ok()
}

impl RaftGroupDeadLetters {
    /// Forgets the letters that the machine has dropped, and what only concerns letters that have left the line.
    fn catch_up(&mut self, dropped: &[u64], line: &[DeadLetter], metadata: u64) {
        self.in_flight.release(dropped);
        for backlog in self.backlogs.values_mut() {
            dropped.iter().for_each(|number| backlog.forget(*number));
        }
        let parked = self.moving.extract_if(.., |number| !is_in(line, *number));
        if parked.filter(|number| self.stuck.get(number) != Some(&metadata)).count() > 0 {
            // Check all parked letters again. A queue may have been bound for the new ones shortly before they were
            // parked.
            self.round.begin_again();
        }
        self.stuck.retain(|number, _| is_in(line, *number));
        self.refused.retain(|number, _| is_in(line, *number));
        self.told_stuck &= !self.stuck.is_empty();
        self.passes += 1;
    }

    /// A range of stored letters, which target queues need not remember. While letters are parked, two ranges grow: the
    /// one behind them, and the one in front of those that leave. They are named in turn.
    fn stored_range(&self, machine: &QueueMachine) -> Span {
        let oldest = self.backlogs.values().filter_map(Backlog::first).chain(self.in_flight.first()).min();
        match oldest.filter(|_| self.passes.is_multiple_of(2) && machine.parked_dead_letters(0).next().is_some()) {
            Some(oldest) => machine.stored_dead_letters_below(oldest),
            None => machine.stored_dead_letters(),
        }
    }
}

/// The dead letters of the groups led here and of the transient queues. `handed` counts the letters of transient queues
/// that are under way.
#[derive(Default)]
pub(crate) struct DeadLetters {
    groups: BTreeMap<RaftGroupId, RaftGroupDeadLetters>,
    /// Groups whose dead letters must be checked.
    due: BTreeSet<RaftGroupId>,
    /// Groups that are due at the next tick. They have more to do than one round may take.
    soon: BTreeSet<RaftGroupId>,
    pub(crate) capacity_waiters: capacity_waiters::CapacityWaiters,
    bytes: usize,
    handed: transient_queues::HandedOver,
    closing: Vec<exclusive_queue_flush::ClosingSession>,
    next_look: Instant,
    attempts: u64,
    missing_queues: default_queue::MissingQueues,
    routing: routing_budget::RoutingBudget,
}

impl DeadLetters {
    pub(super) fn end_round(&mut self) {
        if !self.routing.is_unused() {
            self.due.extend(self.routing.end_round());
        }
    }

    /// The past, if letters wait only for the next round.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.routing.wants_round().then(Instant::default)
    }

    /// Makes this member check the dead letters of a group soon.
    pub(crate) fn schedule_check(&mut self, group: RaftGroupId) {
        self.groups.entry(group).or_default();
        self.due.insert(group);
    }

    /// Forgets the letters of a group. Returns true if some were under way.
    fn forget(&mut self, group: RaftGroupId) -> bool {
        self.due.remove(&group);
        let Some(letters) = self.groups.remove(&group) else { return false };
        self.bytes -= letters.in_flight.bytes();
        letters.in_flight.first().is_some()
    }

    /// Makes all letters due again. Called when the cluster has declared this member's boot ended, although the process
    /// still runs: letters that the old boot sent may be lost.
    pub(crate) fn begin_again(&mut self) {
        (self.bytes, self.handed) = (0, Default::default());
        self.closing.clear();
        self.groups.values_mut().for_each(|letters| *letters = RaftGroupDeadLetters::default());
        self.due.extend(self.groups.keys());
    }

    /// Changes the record of a group, and keeps the sum of the bytes under way right.
    fn change<R>(&mut self, group: RaftGroupId, change: impl FnOnce(&mut RaftGroupDeadLetters) -> R) -> Option<R> {
        let letters = self.groups.get_mut(&group)?;
        let before = letters.in_flight.bytes();
        let result = change(letters);
        self.bytes = self.bytes - before + letters.in_flight.bytes();
        Some(result)
    }

    /// Called when a target queue has accepted the letter, and again when the letter is durable there.
    fn stored(&mut self, group: RaftGroupId, number: u64, attempt: u64) {
        let Some(letters) = self.groups.get_mut(&group) else { return };
        let Some((queue, is_answered)) = letters.in_flight.answered(number, attempt) else { return };
        if letters.backlogs.get_mut(&queue).is_some_and(|backlog| backlog.answered(number)) || is_answered {
            self.due.insert(group);
        }
    }

    /// Called with a target queue's reply to a letter.
    pub(crate) fn replied(&mut self, group: RaftGroupId, number: u64, attempt: u64, reply: &QueueReply) {
        if !matches!(reply, QueueReply::Full | QueueReply::NoSuchQueue) {
            return self.stored(group, number, attempt);
        }
        let Some(failed) = self.take_back(group, number, attempt) else { return };
        let Some(letters) = self.groups.get_mut(&group) else { return };
        if *reply == QueueReply::Full {
            letters.backlogs.entry(failed.queue).or_insert_with(|| Backlog::new(failed.group)).refused(number);
            letters.stuck.insert(number, failed.metadata);
        } else {
            // The deleted queue may still be in this member's metadata.
            letters.refused.insert(number, failed.metadata);
            self.check_again(group, number);
        }
    }

    /// Called when the group of a target queue is gone.
    pub(crate) fn send_again(&mut self, group: RaftGroupId, number: u64, attempt: u64) {
        if self.take_back(group, number, attempt).is_some() {
            self.check_again(group, number);
        }
    }

    fn take_back(&mut self, group: RaftGroupId, number: u64, attempt: u64) -> Option<in_flight::Attempt> {
        let failed = self.change(group, |letters| {
            let failed = letters.in_flight.failed(number, attempt)?;
            if let Some(backlog) = letters.backlogs.get_mut(&failed.queue) {
                backlog.answered(number);
            }
            Some(failed)
        })??;
        self.due.insert(group);
        Some(failed)
    }

    /// Makes sure that a letter is routed again even if the metadata do not change, whether or not it is parked.
    fn check_again(&mut self, group: RaftGroupId, number: u64) {
        if let Some(letters) = self.groups.get_mut(&group) {
            letters.stuck.remove(&number);
            letters.round.begin_again();
        }
    }

    fn is_complete(&self, group: RaftGroupId, number: u64) -> bool {
        self.groups.get(&group).is_some_and(|letters| letters.in_flight.is_complete(number))
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.groups.keys().copied()
    }

    fn is_full(&self, group: RaftGroupId) -> bool {
        let own = self.groups.get(&group).map_or(0, |letters| letters.in_flight.bytes());
        own >= OWN_BYTES || (own > 0 && self.bytes >= IN_FLIGHT_BYTES) || self.routing.is_used_up(group)
    }

    /// Tells whether a letter must be published now. It must not if it is under way, about to be parked, or
    /// undeliverable at this metadata index.
    fn is_open(&self, group: RaftGroupId, number: u64, metadata: u64) -> bool {
        let Some(letters) = self.groups.get(&group) else { return true };
        let waits = |by: &BTreeMap<u64, u64>| by.get(&number) == Some(&metadata);
        !letters.in_flight.is_complete(number)
            && !waits(&letters.stuck)
            && !waits(&letters.refused)
            && !letters.moving.contains(&number)
    }

    /// Returns the latest metadata index at which all waiting letters of a group were unroutable, or 0 if there is
    /// none. `in_line` are the letters that are not parked.
    fn unroutable_at(&self, group: RaftGroupId, in_line: impl Iterator<Item = DeadLetter>, any_parked: bool) -> u64 {
        let rests = |it: &&RaftGroupDeadLetters| {
            it.moving.is_empty() && it.backlogs.is_empty() && it.in_flight.first().is_none()
        };
        let Some(letters) = self.groups.get(&group).filter(rests) else { return 0 };
        let parked = any_parked.then(|| letters.round.unroutable_at());
        let in_line = in_line.map(|letter| letters.stuck.get(&letter.number).copied().unwrap_or_default());
        in_line.chain(parked).min().unwrap_or_default()
    }

    /// Makes the next check of the group's dead letters due as soon as possible, because a request waits for it.
    fn hurry(&mut self, group: RaftGroupId, now: Instant) {
        let Some(letters) = self.groups.get_mut(&group) else { return };
        if letters.round.hurry(now) {
            self.due.insert(group);
        }
    }
}

struct Target {
    queue: QueueId,
    group: RaftGroupId,
    /// This many disks must have the letter before it counts as stored; 0 means a majority.
    copies: u8,
    /// The most that the queue holds, if it refuses dead letters while it is full.
    max_capacity: Option<QueueCapacity>,
}

/// Where a dead letter goes. If that is nowhere, it is dropped, unless it has been waiting.
#[derive(Default)]
struct Route {
    message: Message,
    targets: Vec<Target>,
    /// Clients that get the message as a direct reply.
    replies: Vec<ReplyAddress>,
    /// Whether the letter does not wait for a full queue.
    drops_refused: bool,
    /// Whether a full queue takes the letter, because its source is about to end.
    passes_limits: bool,
}

enum RouteOutcome {
    To(Route),
    /// The letter waits until it has a target queue. The text says why it has none.
    Unroutable(String),
    /// The letter waits until its target queue has been created.
    AwaitsQueue,
}

impl Leaders {
    /// Gives a command of the leader to a group, or to the transient queues.
    pub(super) fn notify_machine(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match group == cluster.local.transient_group() {
            true => self.transient_command(command),
            false => self.propose_own(group, vec![command], cluster, cx),
        }
    }

    /// Tells the machine to drop the letters that all their target queues have. Returns true if there were any.
    fn report_stored(&mut self, group: RaftGroupId, line: &[DeadLetter], cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let Some(letters) = self.dead_letters.groups.get_mut(&group) else { return false };
        let mut spans = Vec::new();
        for StoredDeadLetter { number, counts_as } in letters.in_flight.take_stored(cx.now) {
            spans.push(Span::one(number));
            if !is_in(line, number) || letters.moving.contains(&number) {
                spans.push(Span::one(DeadLetter::parked_number(number)));
            }
            match counts_as {
                None => {}
                Some(DeathReason::Rejected) => cx.metrics.dead_lettered_rejected += 1,
                Some(DeathReason::DeliveryLimit) => cx.metrics.dead_lettered_delivery_limit += 1,
                Some(DeathReason::Expired) => cx.metrics.dead_lettered_expired += 1,
                Some(DeathReason::MaxLength) => cx.metrics.dead_lettered_maxlen += 1,
            }
        }
        let any = !spans.is_empty();
        if any {
            self.notify_machine(group, QueueCommand::DeadLettersStored { spans }, cluster, cx);
        }
        any
    }

    fn route_outcome_of(
        &mut self,
        group: RaftGroupId,
        letter: &DeadLetter,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<RouteOutcome, ContentUnavailable> {
        let message = self.content(group, letter.message, cluster, cx)?;
        let effort = &Effort::new(usize::MAX, None);
        let attempt = RoutingAttempt { draw: letter.own_number(), effort };
        let meta = cluster.metadata().ok_or(ContentUnavailable::Lost)?;
        let Some(info) = meta.queue(letter.queue) else {
            return Ok(RouteOutcome::Unroutable(format!("their queue ({}) is being deleted", letter.queue)));
        };
        // Timers run during a restore that began before `MachineVersion::PAUSED_TIMERS`.
        if meta.awaits_routes(letter.queue) {
            return Ok(RouteOutcome::Unroutable(format!(
                "the restore into vhost '{}' is not complete yet",
                info.vhost
            )));
        }
        if let Some(exchange) = meta.delayed_exchange(letter.queue) {
            let (message, found) = match info.name == SCHEDULED_QUEUE {
                true => delayed_messages::scheduled(meta, &info.vhost, message, attempt),
                false => delayed_messages::routed(meta, &info.vhost, exchange, message, attempt),
            };
            self.dead_letters.routing.spend(group, effort);
            return Ok(RouteOutcome::To(Route { message, targets: targets_of(meta, found), ..Route::default() }));
        }
        let of = || format!("queue '{}' in vhost '{}'", info.name, info.vhost);
        let Some(DeadLetterTarget { exchange, routing_key, keeps_unroutable, drops_refused, is_default }) =
            meta.dead_letter_target(letter.queue)
        else {
            if !meta.is_undeclared(letter.queue) {
                return Ok(RouteOutcome::To(Route::default())); // The policy that named the exchange is gone.
            }
            // The queue's arguments were lost: a forced recovery found the queue on a disk, but not in the metadata.
            return Ok(RouteOutcome::Unroutable(format!("{} has lost the name of its dead-letter exchange", of())));
        };
        if is_default && !default_queue::takes(&message, letter.reason) {
            return Ok(RouteOutcome::To(Route { drops_refused: true, ..Route::default() }));
        }
        if is_default && meta.vhost(&info.vhost).is_some_and(|vhost| !vhost.queues.contains_key(DEFAULT_DLQ)) {
            if meta.vhost_limits(&info.vhost).queues.is_some_and(|max| meta.counted_queues(&info.vhost) >= max) {
                let why = format!("{} needs the queue '{DEFAULT_DLQ}': raise the limit max-queues", of());
                return Ok(RouteOutcome::Unroutable(why));
            }
            self.dead_letters.missing_queues.vhosts.insert(info.vhost.clone());
            return Ok(RouteOutcome::AwaitsQueue);
        }
        let death = Death { queue: &info.name, reason: letter.reason, at_s: letter.died_ms / 1000 };
        let dead = death.dead_letter(message, exchange, routing_key);
        let copies = if dead.has_new_key {
            CcRoutingKeys::default()
        } else {
            CcRoutingKeys::of(&dead.headers).unwrap_or_default()
        };
        let mut found = routes_of(meta, &info.vhost, exchange, &dead.message, &dead.headers, &copies, attempt);
        self.dead_letters.routing.spend(group, effort);
        found.retain(|queue| {
            let goes_round = |name: &str| letter.reason != DeathReason::Rejected && dead.is_cycle(name);
            meta.queue(*queue).is_some_and(|target| !goes_round(&target.name))
        });
        // With RabbitMQ's strategy "at-least-once", an unroutable letter is kept until it is routable. Otherwise, it is
        // dropped.
        let mut replies = ReplyAddress::among(exchange.as_bytes(), &dead.message.routing_key, &copies.keys);
        replies.retain(|address| address.is_in(&info.vhost, meta.version()));
        replies.truncate(MAX_REPLY_NAMES);
        if found.is_empty() && replies.is_empty() && keeps_unroutable {
            let key = String::from_utf8_lossy(&dead.message.routing_key).into_owned();
            return Ok(RouteOutcome::Unroutable(format!(
                "{} sends them to exchange '{exchange}', which routes the key '{key}' to no queue",
                of()
            )));
        }
        let is_ending = info.exclusive.is_some_and(|session| self.dead_letters.is_closing(session));
        let (message, targets) = (dead.message, targets_of(meta, found));
        Ok(RouteOutcome::To(Route {
            message,
            targets,
            replies,
            drops_refused,
            passes_limits: is_ending && !drops_refused,
        }))
    }

    /// Tells how many dead letters of a group are not stored yet, and the latest metadata index at which all of them
    /// were unroutable. A delete of their queue waits for the letters, but not for letters that are still unroutable.
    ///
    /// Both numbers are fields of a message, because older builds ignore a message in this answer. Its exchange is not
    /// empty if letters wait for capacity.
    pub(crate) fn pending_dead_letters(&mut self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> Option<Message> {
        let machine = self.queue_machine(group, cluster).filter(|machine| machine.dead_letter_count() > 0)?;
        let waiting = machine.dead_letter_count();
        let any_parked = machine.parked_dead_letters(0).next().is_some();
        let unroutable_at = match machine.has_more_dead_letters() {
            true => 0,
            false => self.dead_letters.unroutable_at(group, machine.dead_letters(), any_parked),
        };
        if unroutable_at < cluster.freshness.applied() {
            self.dead_letters.hurry(group, cx.now);
        }
        let bytes = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
        let mut backlogs = self.dead_letters.groups.get(&group).into_iter().flat_map(|it| it.backlogs.values());
        let exchange =
            if backlogs.any(Backlog::waits_for_capacity) { Bytes::from_static(b"full") } else { Bytes::new() };
        Some(Message { exchange, routing_key: bytes(unroutable_at), body: bytes(waiting), ..Message::default() })
    }

    /// Makes all dead letters due at regular intervals.
    pub(crate) fn tick_dead_letters(&mut self, cx: &Cx) {
        let letters = &mut self.dead_letters;
        letters.due.append(&mut letters.soon);
        letters.capacity_waiters.mark_all_changed();
        if cx.now >= letters.next_look {
            letters.capacity_waiters.forget_old(cx.now);
            letters.next_look = cx.now + LOOK_EVERY;
            letters.due.extend(letters.groups.keys());
        }
    }

    pub(crate) fn dead_letters_waiting(&self, cluster: &Cluster) -> u64 {
        let machines = self.dead_letters.groups().filter_map(|group| self.queue_machine(group, cluster));
        machines.map(|machine| machine.dead_letter_count()).sum()
    }

    pub(crate) fn dead_letter_stored(&mut self, tracked: Tracked, cluster: &Cluster, cx: &Cx) {
        match tracked {
            Tracked::DeadLetter { group, number, attempt } => self.dead_letters.stored(group, number, attempt),
            Tracked::HandedOver { to, size } => self.handed_over(to, size, cluster, cx),
            _ => {}
        }
    }
}

/// The leaders of this member as publishers: they send dead letters through its gateway.
pub(crate) struct DeadLetterPublisher<'a> {
    pub(crate) leaders: &'a mut Leaders,
    pub(crate) gateway: &'a mut dyn Gateway,
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) cx: &'a mut Cx,
}

impl DeadLetterPublisher<'_> {
    /// Publishes dead letters, and tells the machines which ones are stored. Returns true if there was anything to do.
    pub(crate) fn send_dead_letters(&mut self) -> bool {
        let mut any = self.notify_capacity();
        self.leaders.dead_letters.missing_queues.declare(self.cluster, self.cx);
        // Wait for fresh metadata. Old metadata could send a letter to a queue that is no longer bound, or drop it
        // although a queue is bound.
        if self.leaders.dead_letters.due.is_empty()
            || self.cluster.effect_barrier.is_closed(self.cx.now)
            || !self.cluster.lease_fresh(self.cx)
            || !self.cluster.registered()
        {
            return any;
        }
        // A successor sends the letters of replicated queues. It does not get those of transient ones.
        let is_at_rest = self.cluster.is_frozen(self.cx);
        for group in std::mem::take(&mut self.leaders.dead_letters.due) {
            if self.cluster.freshness.lease_fresh_for(group, self.cx)
                && (!is_at_rest || group == self.cluster.local.transient_group())
            {
                any |= self.send_dead_letters_of(group);
            } else {
                self.leaders.dead_letters.due.insert(group);
            }
        }
        any
    }

    /// Called when another member leads the group. That member publishes the dead letters, perhaps to other queues.
    /// Letters that still wait here for a target queue's leader are withdrawn, because they must not arrive later.
    pub(crate) fn stop_sending_dead_letters(&mut self, group: RaftGroupId) {
        if self.leaders.dead_letters.forget(group) {
            self.gateway.withdraw_dead_letters(group);
        }
    }

    fn send_dead_letters_of(&mut self, group: RaftGroupId) -> bool {
        let serves = group == self.cluster.local.transient_group() || self.cluster.leaders.leads(group);
        let Some(machine) =
            self.leaders.queue_machine(group, self.cluster).filter(|machine| serves && machine.dead_letter_count() > 0)
        else {
            self.leaders.dead_letters.forget(group);
            return false;
        };
        // Restored letters have no routes before their restore is complete.
        if group != self.cluster.local.transient_group() && machine.paused_queues().next().is_some() {
            return false;
        }
        let Some(letters) = self.leaders.dead_letters.groups.get(&group) else { return false };
        let line: Vec<DeadLetter> = machine.dead_letters().collect();
        let is_dropped = |number: &u64| !is_in(&line, *number) && machine.dead_letter(*number).is_none();
        let dropped: Vec<u64> = letters.in_flight.reported().filter(is_dropped).collect();
        let stored = letters.stored_range(machine);
        self.leaders
            .dead_letters
            .change(group, |letters| letters.catch_up(&dropped, &line, self.cluster.freshness.applied()));
        // The oldest letters go first.
        let mut any = self.scan_parked(group, stored);
        any |= self.send_backlogs(group, stored);
        any |= self.send_unparked(group, &line, stored);
        any |= self.ask_for_capacity(group);
        any |= self.leaders.report_stored(group, &line, self.cluster, self.cx);
        any | self.park_dead_letters(group, &line)
    }

    /// Sends the letters that are not parked. Returns true if any has come further.
    fn send_unparked(&mut self, group: RaftGroupId, line: &[DeadLetter], stored: Span) -> bool {
        let mut any = false;
        for (at, letter) in line.iter().enumerate() {
            if self.leaders.dead_letters.is_full(group) {
                break;
            }
            if !self.leaders.dead_letters.is_open(group, letter.number, self.cluster.freshness.applied()) {
                continue;
            }
            match self.send_dead_letter(group, letter, stored) {
                Ok(has_changed) => any |= has_changed,
                Err(ContentUnavailable::Lost) => {}
                Err(ContentUnavailable::OnDisk) => {
                    // Read this letter and the later ones from the disk. Later letters must not overtake this one.
                    let is_open = |letter: &&DeadLetter| {
                        self.leaders.dead_letters.is_open(group, letter.number, self.cluster.freshness.applied())
                    };
                    let rest: Vec<_> = line[at..].iter().filter(is_open).map(|letter| letter.message).collect();
                    self.leaders.read_for(
                        DeferredRequest::DeadLetters { group },
                        rest.into_iter(),
                        self.cluster,
                        self.cx,
                    );
                    break;
                }
            }
        }
        any
    }
}

#[derive(Clone, Copy)]
struct RoutingAttempt<'a> {
    /// See [`Publication::draw`].
    draw: u64,
    effort: &'a Effort,
}

/// The queues to which an exchange routes the message; none if there is no such exchange.
fn routes_of(
    meta: &MetaMachine,
    vhost: &str,
    exchange: &str,
    message: &Message,
    headers: &FieldTable,
    copies: &CcRoutingKeys,
    RoutingAttempt { draw, effort }: RoutingAttempt<'_>,
) -> Vec<QueueId> {
    let mut keys: Vec<&[u8]> = vec![&message.routing_key];
    keys.extend(copies.keys.iter().map(|key| key.as_ref()));
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let publication = Publication {
        vhost,
        exchange,
        routing_keys: &keys,
        headers: &|| arguments_of(headers),
        property: &|name| property_of(&properties, name),
        candidate: Candidate { effort: Some(effort), ..Candidate::of(&properties) },
        draw,
        by_broker: true,
    };
    let mut found = Vec::new();
    match meta.route(&publication, &mut found) {
        Ok(()) => found,
        Err(_) => Vec::new(),
    }
}

fn targets_of(meta: &MetaMachine, queues: Vec<QueueId>) -> Vec<Target> {
    let target = |queue| {
        let copies = u8::try_from(meta.copies_to_confirm(queue)).unwrap_or(u8::MAX);
        let refuses = meta.version() >= MachineVersion::WAITING_DEAD_LETTERS && meta.refuses_publishes(queue);
        let max_capacity =
            refuses.then(|| meta.settings_of(queue)).flatten().map(|(_, limits)| QueueCapacity::within(&limits));
        Some(Target { queue, group: group_of(meta, queue)?, copies, max_capacity })
    };
    queues.into_iter().filter_map(target).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letters_for_unavailable_groups_take_limited_memory() {
        const SIZE: usize = 1_000;
        let mut letters = DeadLetters::default();
        let groups = || (1..=1_000).map(RaftGroupId);
        // Group 1 comes first, and takes as much as one group may.
        for group in std::iter::repeat_n(RaftGroupId(1), IN_FLIGHT_BYTES / SIZE).chain((0..20).flat_map(|_| groups())) {
            if !letters.is_full(group) {
                letters.attempts += 1;
                let number = letters.attempts;
                let attempt = in_flight::Attempt::new(number, RaftGroupId(0), QueueId(1), SIZE, 1);
                letters.schedule_check(group);
                letters.change(group, |letters| letters.in_flight.add(number, vec![attempt], true, None));
            }
        }
        assert!(letters.bytes <= IN_FLIGHT_BYTES + 1_000 * SIZE, "{}", letters.bytes);
        assert!(letters.groups[&RaftGroupId(1)].in_flight.bytes() < OWN_BYTES + SIZE);
        assert!(groups().all(|group| letters.groups.get(&group).is_some_and(|own| own.in_flight.bytes() > 0)));
    }
}
