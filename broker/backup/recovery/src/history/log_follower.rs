//! Runs one queue's machine over its archived entries, and notes where entries are missing.

use bytes::Bytes;
use holdfast_archive::{Head, LogPosition, Page, TOLERANCE_MS};
use holdfast_machines::codec::entry_time_ms;
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::queue::{Fate, MessageEvent, QueueMachine};
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};
use holdfast_replica::ReplicaPosition;

use super::holes::{Hole, HoleCause};
use super::lifetimes::Lifetime;
use super::past_message::PastMessage;
use super::query::{Matcher, RangeOf, Verdict};
use super::queue_messages::QueueMessages;
use super::spool::{Row, Rows, Runs, Scratch, Spool};
use super::state_payloads::{Publish, StatePayloads};
use super::stream_messages::StreamMessages;
use super::{FateCounts, HistoryError};
use crate::restore::Applied;

/// What all queues share.
pub(super) struct Context<'a, S> {
    pub(super) matcher: &'a Matcher,
    pub(super) spool: &'a mut Spool<S>,
    pub(super) payloads: &'a mut StatePayloads<S>,
    pub(super) memory_left: &'a mut isize,
    pub(super) head: &'a Head,
    pub(super) holes: &'a mut Vec<Hole>,
}

impl<S> Context<'_, S> {
    /// Leaves out a hole that cannot change the result.
    fn report(&mut self, hole: Hole) {
        let query = &self.matcher.query;
        // Without a start, the range begins with the archive.
        let is_in_range = query.overlaps(hole.from_ms, hole.to_ms) && (hole.from_ms > 0 || query.since_ms.is_some());
        if is_in_range || hole.returned > 0 || (hole.ended > 0 && query.range_of == RangeOf::Arrival) {
            self.holes.push(hole);
        }
    }
}

/// What a hole has done to the known messages.
#[derive(Clone, Copy, Default)]
pub(super) struct Affected {
    pub(super) ended: u64,
    /// They had ended before a forced recovery.
    pub(super) returned: u64,
}

impl Affected {
    fn ended(ended: u64) -> Self {
        Self { ended, returned: 0 }
    }
}

/// Whether a state continues the log that was read before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Continuity {
    SameLog,
    OtherLog,
}

/// Where a promoted standby has taken a queue over.
#[derive(Clone, Copy)]
pub(super) struct Handover {
    pub(super) time_ms: u64,
    pub(super) index: u64,
}

/// One queue or stream. Only one of `queue` and `stream` gets messages.
pub(super) struct Follower {
    pub(super) lifetime: Lifetime,
    machine: Option<(Incarnation, Applied)>,
    /// Up to this time, none of its entries is missing.
    complete_ms: u64,
    /// The cluster's epoch when its last state came. Points of a later one say nothing about its machine.
    epoch: Option<u64>,
    /// The messages up to this index belong to a successor's history.
    inherited_index: Option<u64>,
    /// It lasts until a point has the queue's new incarnation.
    recovery: Option<Hole>,
    is_done: bool,
    queue: QueueMessages,
    stream: StreamMessages,
}

fn queue_machine(applied: &mut Applied) -> Option<&mut QueueMachine> {
    match &mut applied.machine {
        AnyMachine::Queue(machine) => Some(machine),
        AnyMachine::Meta(_) => None,
    }
}

impl Follower {
    pub(super) fn new(lifetime: Lifetime) -> Self {
        let (complete_ms, queue, stream) = (lifetime.earliest_ms, Default::default(), Default::default());
        Self {
            lifetime,
            machine: None,
            complete_ms,
            epoch: None,
            inherited_index: None,
            recovery: None,
            is_done: false,
            queue,
            stream,
        }
    }

    pub(super) fn written(&self) -> &Runs {
        if self.lifetime.is_stream { &self.stream.written } else { &self.queue.written }
    }

    pub(super) fn rows(&self) -> Rows<'_> {
        self.written().rows()
    }

    pub(super) fn left_out_early(&self) -> FateCounts {
        self.queue.left_out.clone()
    }

    /// Passes the selected messages of one of its rows to `see`.
    pub(super) fn expand<E: From<HistoryError>>(
        &self,
        row: Row,
        matcher: &Matcher,
        left_out: &mut FateCounts,
        mut see: impl FnMut(&PastMessage<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut judge = |past: &PastMessage<'_>| {
            match matcher.judge(past) {
                Verdict::Selected => see(past)?,
                Verdict::LeftOut => *left_out.entry(past.fate()).or_default() += 1,
                Verdict::Outside => {}
            }
            Ok(())
        };
        match self.lifetime.is_stream {
            true => self.stream.expand(&self.lifetime.name, &row, judge),
            false => judge(&row.in_queue(&self.lifetime.name, &row.message()?)),
        }
    }

    /// Ends all messages that have not ended, and returns their number.
    fn close(
        &mut self,
        fate: Fate,
        at_ms: Option<u64>,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<u64, HistoryError> {
        Ok(self.queue.close(fate, at_ms, cx)? + self.stream.end_below(u64::MAX, fate, at_ms))
    }

    /// Called when no more entries will be read.
    fn finish(
        &mut self,
        fate: Fate,
        at_ms: Option<u64>,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<u64, HistoryError> {
        let last = self.machine.take();
        if let Some(stream) = last.as_ref().and_then(|(_, it)| it.machine.queue()?.stream(self.lifetime.id)) {
            self.stream.leave(stream);
        }
        self.is_done = true;
        self.end_recovery(0, cx);
        self.close(fate, at_ms, cx)
    }

    /// A time in the hole up to `to_ms`, within the range if possible.
    fn time_in_hole(&self, to_ms: u64, matcher: &Matcher) -> u64 {
        to_ms.min(matcher.query.until_ms).max(self.complete_ms)
    }

    fn hole(&self, cause: HoleCause, to_ms: u64, Affected { ended, returned }: Affected) -> Hole {
        Hole { queue: self.lifetime.name.clone(), from_ms: self.complete_ms.min(to_ms), to_ms, cause, ended, returned }
    }

    /// The entries that a forced recovery has lost may be later than all that it has kept.
    fn end_recovery(&mut self, time_ms: u64, cx: &mut Context<'_, impl Scratch>) {
        if let Some(hole) = self.recovery.take() {
            cx.report(Hole { to_ms: hole.to_ms.max(time_ms), ..hole });
        }
    }

    /// A successor has taken over the messages that the queue has now. What the former primary does with them afterwards
    /// has no effect there.
    pub(super) fn hand_over(&mut self, index: u64, cx: &mut Context<'_, impl Scratch>) -> Result<(), HistoryError> {
        if self.inherited_index.is_none() {
            self.inherited_index = Some(index);
            self.close(Fate::Waiting, None, cx)?;
        }
        Ok(())
    }

    pub(super) fn take_state(
        &mut self,
        incarnation: Incarnation,
        mut applied: Applied,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        let (id, index) = (self.lifetime.id, applied.at.index);
        let Some(machine) = queue_machine(&mut applied) else { return Ok(()) };
        if self.machine.is_none() && !self.lifetime.may_begin_in(incarnation) {
            return Ok(());
        }
        let before = self.machine.take();
        let (continuity, cause) = match &before {
            Some((of, _)) if *of == incarnation => (Continuity::SameLog, Some(HoleCause::NotArchived)),
            Some(_) => (Continuity::OtherLog, Some(HoleCause::ForcedRecovery)),
            None if index == ReplicaPosition::INITIAL && machine.queue_name(id).is_none() => {
                (Continuity::SameLog, None)
            }
            // It may have been idle since the end of an earlier archive.
            None if self.lifetime.is_older_than_base => {
                (Continuity::SameLog, (machine.time_ms() >= self.complete_ms).then_some(HoleCause::BeforeArchive))
            }
            None => (Continuity::SameLog, Some(HoleCause::NotArchived)),
        };
        if let Some(stream) = before.as_ref().and_then(|(_, it)| it.machine.queue()?.stream(id)) {
            self.stream.interrupt(stream);
        }
        let to_ms = machine.time_ms().max(if before.is_some() { self.complete_ms } else { 0 });
        let at_ms = self.time_in_hole(to_ms, cx.matcher);
        let affected = match machine.stream(id) {
            _ if !self.is_own(machine) => Affected::ended(self.close(Fate::Unknown, Some(at_ms), cx)?),
            Some(stream) => Affected::ended(self.stream.continue_with(stream, continuity, at_ms, cx)?),
            None if before.is_none() && cx.payloads.is_empty() => Affected::default(),
            None if self.lifetime.is_stream => Affected::ended(self.close(Fate::Unknown, Some(at_ms), cx)?),
            None => {
                let mut held = machine.held_messages(id);
                held.retain(|it| self.inherited_index.is_none_or(|inherited| it.at.index > inherited));
                self.queue.continue_with(&held, machine, continuity, at_ms, cx)?
            }
        };
        self.end_recovery(to_ms, cx);
        match cause.map(|cause| self.hole(cause, to_ms, affected)) {
            Some(hole) if continuity == Continuity::OtherLog => self.recovery = Some(hole),
            hole => hole.into_iter().for_each(|hole| cx.report(hole)),
        }
        self.queue.may_see_again =
            cx.head.places.get(&self.lifetime.group).is_none_or(|it| it.incarnation != incarnation);
        self.complete_ms = self.complete_ms.max(to_ms);
        machine.record_events();
        (self.machine, self.epoch) = (Some((incarnation, applied)), None);
        Ok(())
    }

    /// After a forced recovery of the cluster, another queue may have the same numbers.
    fn is_own(&self, machine: &QueueMachine) -> bool {
        machine.queue_name(self.lifetime.id).is_none_or(|(_, name)| name == self.lifetime.name)
    }

    pub(super) fn take_entry(
        &mut self,
        at: ApplyMeta,
        payload: &Bytes,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        let Some((_, applied)) = &mut self.machine else { return Ok(()) };
        applied.apply(self.lifetime.group.0, at, payload)?;
        let Some(machine) = queue_machine(applied) else { return Ok(()) };
        machine.take_dead();
        let (events, now_ms) = (machine.take_events(self.lifetime.id), machine.time_ms());
        if machine.queue_name(self.lifetime.id).is_some_and(|(_, name)| name != self.lifetime.name) {
            return Ok(());
        }
        self.complete_ms = self.complete_ms.max(now_ms);
        // A state tells a message's arrival by this time too.
        let arrived_ms = entry_time_ms(payload).unwrap_or(now_ms);
        for event in events {
            match event {
                MessageEvent::Arrived(held, message) => self.queue.arrive(held, Publish { arrived_ms, message }, cx)?,
                MessageEvent::Delivered(at) => self.queue.delivered(at),
                MessageEvent::Ended(at, fate) => self.queue.end(at, fate, now_ms, cx)?,
                MessageEvent::Purged(all) => {
                    all.into_iter().try_for_each(|at| self.queue.end(at, Fate::Purged, now_ms, cx))?
                }
                MessageEvent::Appended(one) => self.stream.append(one, cx)?,
                MessageEvent::RemovedBelow(offset, fate) => drop(self.stream.end_below(offset, fate, Some(now_ms))),
                MessageEvent::Aborted(batches) => self.stream.abort(batches),
                MessageEvent::Compacted(survivors) => self.stream.compacted(&survivors, now_ms)?,
                MessageEvent::QueueDeleted => drop(self.finish(Fate::QueueDeleted, Some(now_ms), cx)?),
            }
        }
        Ok(())
    }

    /// The group is gone at `to_ms`, and the archive lacks its last entries.
    fn vanish(&mut self, to_ms: u64, cx: &mut Context<'_, impl Scratch>) -> Result<(), HistoryError> {
        let to_ms = self.lifetime.deleted_ms.unwrap_or(to_ms).max(self.complete_ms);
        let (fate, at_ms) = match to_ms - self.complete_ms <= TOLERANCE_MS {
            true => (Fate::QueueDeleted, to_ms),
            false => (Fate::Unknown, self.time_in_hole(to_ms, cx.matcher)),
        };
        let ended = self.finish(fate, Some(at_ms), cx)?;
        cx.report(self.hole(HoleCause::Deletion, to_ms, Affected::ended(ended)));
        Ok(())
    }

    /// Later entries can change nothing, unless a forced recovery brings a message back.
    fn is_settled(&self, matcher: &Matcher, head: &Head) -> bool {
        let is_last_log = |(of, _): &(Incarnation, Applied)| {
            head.places.get(&self.lifetime.group).is_none_or(|place| place.incarnation == *of)
        };
        let has_open = self.queue.has_open() || self.stream.has_open();
        self.complete_ms > matcher.query.until_ms
            && self.recovery.is_none()
            && (!has_open || matcher.query.range_of == RangeOf::End)
            && self.machine.as_ref().is_some_and(is_last_log)
    }

    /// Takes the points of a page, after its entries.
    pub(super) fn pass(
        &mut self,
        page: &Page,
        handover: Option<Handover>,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        let group = self.lifetime.group;
        let is_current = *self.epoch.get_or_insert(page.author.epoch) == page.author.epoch;
        for point in &page.points {
            if point.deleted.contains(&group) && point.time_ms >= self.lifetime.earliest_ms {
                if let Some(handover) = handover.filter(|it| it.time_ms <= point.time_ms) {
                    self.hand_over(handover.index, cx)?;
                }
                return self.vanish(point.time_ms, cx);
            }
            if self.machine.is_some() && is_current && !point.behind.contains(&group) {
                self.complete_ms = self.complete_ms.max(point.time_ms);
                let is_moved = |(of, place): &(RaftGroupId, LogPosition)| {
                    *of == group && self.machine.as_ref().is_some_and(|it| it.0 == place.incarnation)
                };
                if self.recovery.is_some() && point.moved.iter().any(is_moved) {
                    self.end_recovery(point.time_ms, cx);
                }
            }
        }
        if self.is_settled(cx.matcher, cx.head) {
            self.finish(Fate::Waiting, None, cx)?;
        }
        Ok(())
    }

    /// The archive has no more entries. It should have had all up to `end_ms`.
    pub(super) fn end_with_archive(
        &mut self,
        end_ms: u64,
        cx: &mut Context<'_, impl Scratch>,
    ) -> Result<(), HistoryError> {
        let (head, group) = (cx.head, self.lifetime.group);
        let exists = head.places.contains_key(&group) || head.behind.contains(&group);
        if !exists && (self.lifetime.deleted_ms.is_some() || self.machine.is_some()) {
            return self.vanish(head.newest.map_or(0, |point| point.time_ms), cx);
        }
        if self.complete_ms < end_ms.min(cx.matcher.query.until_ms) {
            cx.report(self.hole(HoleCause::AfterArchive, end_ms, Affected::default()));
        }
        self.finish(Fate::Waiting, None, cx).map(drop)
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }
}
