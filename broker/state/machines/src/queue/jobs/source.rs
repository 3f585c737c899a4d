//! The state of an unfinished job, and what its commands do to its queue.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::command::{JobReply, JobStep, Pick, RoundId, RoundPart};
use super::summary::{JobAction, JobGrant, JobId, JobState, JobSummary, PauseReason};
use crate::codec::codec_struct;
use crate::ids::{MessageRef, QueueId, SessionId};
use crate::packed_map::PackedMap;
use crate::planted_bug;
use crate::queue::message_groups::Taker;
use crate::queue::message_record::MessageRecord;
use crate::queue::replicated_clock::TimeJump;
use crate::queue::state::Queue;
use crate::queue::{Fate, MessageEvent, QueueEffect, QueueMachine};

/// How many jobs that have ended a queue remembers.
const ENDED_KEPT: usize = 5;

#[derive(Clone, Debug)]
pub struct Job {
    summary: JobSummary,
    /// The search goes on here; `None` once it is over.
    cursor: Option<MessageRef>,
    /// The place of the command that has started the job.
    end: MessageRef,
    resumes: u64,
    /// Matches that consumers hold.
    marked: BTreeSet<MessageRef>,
    /// Messages that have left the line. They hold their message groups back.
    pub(super) taken: PackedMap<MessageRecord>,
    /// The size of their contents.
    taken_bytes: u64,
    /// The number of the last round that has begun.
    rounds: u64,
    /// The parts of that round, until it ends. Their messages are among the taken ones.
    open_round: Option<Vec<RoundPart>>,
}

codec_struct! {
    Job { summary, cursor, end, resumes, marked, taken, taken_bytes, rounds, open_round }
}

impl Job {
    pub fn summary(&self) -> &JobSummary {
        &self.summary
    }

    /// Where matches may still be.
    pub fn unsearched(&self) -> Option<Range<MessageRef>> {
        Some(self.cursor?..self.end)
    }

    /// How often the job was resumed.
    pub fn resumes(&self) -> u64 {
        self.resumes
    }

    pub fn marked_count(&self) -> u64 {
        self.marked.len() as u64
    }

    /// In the order of publishing.
    pub fn taken(&self) -> impl Iterator<Item = MessageRef> {
        self.taken.iter().map(|message| message.at)
    }

    pub fn has_taken(&self, at: &MessageRef) -> bool {
        self.taken.get(at).is_some()
    }

    pub fn taken_count(&self) -> u64 {
        self.taken.len() as u64
    }

    pub fn taken_bytes(&self) -> u64 {
        self.taken_bytes
    }

    /// Its number is 0 before the first.
    pub fn last_round(&self) -> RoundId {
        RoundId { job: self.summary.id, number: self.rounds }
    }

    pub fn open_round(&self) -> Option<&[RoundPart]> {
        self.open_round.as_deref()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let in_round: usize = self.open_round.iter().flatten().map(|part| part.messages.len()).sum();
        self.taken.memory_bytes() + (2 * self.marked.len() + in_round) * size_of::<MessageRef>()
    }

    fn is_running(&self) -> bool {
        self.summary.state == JobState::Running
    }

    fn add(&mut self, message: MessageRecord) {
        self.taken_bytes += u64::from(message.size);
        self.taken.insert(message);
    }

    fn remove(&mut self, at: &MessageRef) -> Option<MessageRecord> {
        let message = self.taken.remove(at)?;
        self.taken_bytes -= u64::from(message.size);
        Some(message)
    }

    /// A target may have these messages, and nobody can tell.
    fn mark_as_redelivered(&mut self, messages: &[MessageRef]) {
        for message in Vec::from_iter(messages.iter().filter_map(|at| self.taken.get(at))) {
            self.taken.insert(MessageRecord { redelivered: true, ..message });
        }
    }

    fn has_enough(&self) -> bool {
        self.summary.spec.max_messages.is_some_and(|max| self.summary.counts.matched >= max)
    }

    /// Returns false if the round does not follow the last one, or has a message that is not taken.
    fn begin_round(&mut self, number: u64, parts: Vec<RoundPart>) -> bool {
        let is_next = self.is_running() && self.open_round.is_none() && number == self.rounds + 1;
        // A round usually has the first taken messages, and looking one up may unpack a whole block.
        let first = Vec::from_iter(self.taken().take(parts.iter().map(|part| part.messages.len()).sum()));
        let is_taken = |at: &MessageRef| first.binary_search(at).is_ok() || self.has_taken(at);
        let is_valid = is_next && parts.iter().flat_map(|part| &part.messages).all(is_taken);
        if is_valid {
            (self.rounds, self.open_round) = (number, Some(parts).filter(|parts| !parts.is_empty()));
        }
        is_valid
    }
}

impl Queue {
    fn job_mut(&mut self) -> Option<&mut Job> {
        self.jobs.as_mut()?.unfinished.as_mut()
    }

    fn job_named(&mut self, id: JobId) -> Option<&mut Job> {
        self.job_mut().filter(|job| job.summary.id == id)
    }

    pub(super) fn start_job(&mut self, mut summary: JobSummary, end: MessageRef) -> JobReply {
        if let Some(other) = self.job() {
            return JobReply::Busy { job: other.summary.id };
        }
        let job = summary.id;
        summary.counts.total = self.ready.len() as u64 + self.unacked;
        let (marked, taken, cursor) = (BTreeSet::new(), PackedMap::default(), Some(MessageRef::default()));
        self.jobs.get_or_insert_default().unfinished =
            Some(Job { summary, cursor, end, resumes: 0, marked, taken, taken_bytes: 0, rounds: 0, open_round: None });
        JobReply::Accepted { job }
    }

    pub(super) fn resume_job(&mut self, id: JobId, action: &JobAction, grant: JobGrant) -> JobReply {
        let is_meant = |job: &&mut Job| job.summary.spec.action == *action && job.summary.state != JobState::Cancelling;
        let Some(job) = self.job_named(id).filter(is_meant) else { return JobReply::NoSuchJob };
        (job.summary.state, job.summary.grant) = (JobState::Running, grant);
        job.resumes += 1;
        JobReply::Accepted { job: id }
    }

    pub(super) fn cancel_job(&mut self, id: JobId) -> JobReply {
        let Some(job) = self.job_named(id) else { return JobReply::NoSuchJob };
        job.summary.state = JobState::Cancelling;
        JobReply::Accepted { job: id }
    }

    /// For a queue that continues in another cluster.
    pub(in crate::queue) fn pause_restored_job(&mut self) {
        if let Some(job) = self.job_mut().filter(|job| job.is_running()) {
            job.summary.state = JobState::Paused { reason: PauseReason::Restored };
        }
    }

    /// Adds the index of the log entry of each message that leaves the queue to `gone`.
    pub(super) fn apply_step(&mut self, id: JobId, step: JobStep, gone: &mut Vec<u64>) {
        let Some(job) = self.job_named(id) else { return };
        match step {
            JobStep::Take { from, to, examined, kept, picks } if job.is_running() && job.cursor == Some(from) => {
                job.cursor = to;
                job.summary.counts.examined += examined;
                job.summary.counts.kept += kept;
                self.take_for_job(&picks);
            }
            JobStep::BeginRound { number, parts, kept } => {
                if job.begin_round(number, parts) {
                    let messages = Vec::from_iter(kept.iter().filter_map(|at| job.remove(at)));
                    job.summary.counts.kept += messages.len() as u64;
                    messages.into_iter().for_each(|message| self.ready.give_back(message));
                }
            }
            JobStep::EndRound { number, stored } if number == job.rounds => {
                let parts = job.open_round.take_if(|parts| parts.len() == stored.len());
                let mut moved = Vec::new();
                for (RoundPart { messages, .. }, stored) in parts.into_iter().flatten().zip(stored) {
                    planted_bug!(UnstoredMessagesRemoved => let stored = stored.map(|_| u32::MAX));
                    match stored {
                        Some(count) => moved.extend(messages.into_iter().take(count as usize)),
                        None => job.mark_as_redelivered(&messages),
                    }
                }
                self.remove_for_job(&moved, gone);
            }
            JobStep::Pause { reason, resumes } if job.is_running() && resumes == job.resumes => {
                job.summary.state = JobState::Paused { reason };
            }
            JobStep::Abort => job.summary.state = JobState::Aborted,
            JobStep::Take { .. } | JobStep::EndRound { .. } | JobStep::Pause { .. } => {}
        }
    }

    fn take_for_job(&mut self, picks: &[Pick]) {
        let Some(job) = self.jobs.as_mut().and_then(|jobs| jobs.unfinished.as_mut()) else { return };
        // Only made if a message has moved since the leader saw it, because that visits all that are not in a line.
        let (mut unacked, mut delayed) = (None, None);
        for &Pick { at, priority, ready_ms } in picks {
            if job.has_enough() {
                break;
            }
            let message = self.ready.take_out(at, priority, ready_ms).or_else(|| {
                let times = || self.ready.delayed().map(|it| (it.at, it.ready_ms)).collect();
                let delayed: &BTreeMap<_, _> = delayed.get_or_insert_with(times);
                self.ready.take_out(at, priority, *delayed.get(&at)?)
            });
            let held = || self.consumers.values().flat_map(|it| it.unacked.iter().map(|one| one.message.at));
            match message {
                Some(message) => job.add(message),
                None if unacked.get_or_insert_with(|| BTreeSet::from_iter(held())).contains(&at) => {
                    job.marked.insert(at);
                }
                None => continue,
            }
            job.summary.counts.matched += 1;
        }
        if job.has_enough() {
            job.cursor = None;
        }
    }

    /// Called when a consumer has settled a message for good.
    #[inline]
    pub(in crate::queue) fn unmark(&mut self, at: &MessageRef) {
        if let Some(job) = self.job_mut() {
            job.summary.counts.consumed += u64::from(job.marked.remove(at));
        }
    }

    /// Called when a message returns from a consumer. True if it was marked, and so does not go back to its place.
    #[inline]
    pub(in crate::queue) fn take_if_marked(&mut self, message: &MessageRecord) -> bool {
        let Some(job) = self.job_mut() else { return false };
        let was_marked = job.marked.remove(&message.at);
        planted_bug!(MarkedMessageReturns => return false);
        if was_marked {
            job.add(MessageRecord { redelivered: true, ..*message });
            self.ready.hold_back_group_of(message);
        }
        was_marked
    }

    fn remove_for_job(&mut self, messages: &[MessageRef], gone: &mut Vec<u64>) {
        let Some(job) = self.jobs.as_mut().and_then(|jobs| jobs.unfinished.as_mut()) else { return };
        let fate = if job.summary.spec.action == JobAction::Delete { Fate::Deleted } else { Fate::Moved };
        planted_bug!(MovedCalledAcknowledged => let fate = Fate::Acknowledged);
        let removed = Vec::from_iter(messages.iter().filter_map(|at| job.remove(at)));
        job.summary.counts.done += removed.len() as u64;
        for message in removed {
            self.deduplication_index.forget(&message.at);
            self.ready.settled(&message, Taker::Mover);
            self.record(|_| MessageEvent::Ended(message.at, fate));
            gone.push(message.at.index);
        }
        messages.iter().for_each(|at| self.forget_returns_of(*at));
    }

    /// Returns the taken messages to their places.
    pub(super) fn end_job(&mut self, state: JobState, now_ms: u64) {
        let Some(jobs) = &mut self.jobs else { return };
        let Some(mut job) = jobs.unfinished.take() else { return };
        job.open_round.take().into_iter().flatten().for_each(|part| job.mark_as_redelivered(&part.messages));
        job.taken.iter().for_each(|message| self.ready.give_back(message));
        jobs.ended.push(JobSummary { state, ended_ms: Some(now_ms), ..job.summary });
        jobs.ended.drain(..jobs.ended.len().saturating_sub(ENDED_KEPT));
    }

    /// The taken messages, for a copy of the queue without its job. Those of the open round count as delivered.
    pub(in crate::queue) fn copy_of_taken(&self) -> Vec<MessageRecord> {
        let Some(mut job) = self.job().cloned() else { return Vec::new() };
        job.open_round.take().into_iter().flatten().for_each(|part| job.mark_as_redelivered(&part.messages));
        job.taken.iter().collect()
    }

    pub(in crate::queue) fn postpone_taken(&mut self, jump: TimeJump) {
        if let Some(job) = self.job_mut() {
            job.taken = job.taken.iter().map(|message| jump.applied_to(message)).collect();
        }
    }

    pub(in crate::queue) fn job_agrees_with_messages(&self) -> bool {
        let Some(job) = self.job() else { return true };
        let unacked = self.consumers.values().flat_map(|consumer| consumer.unacked.iter());
        let mut in_round = job.open_round.iter().flatten().flat_map(|part| &part.messages);
        unacked.filter(|one| job.marked.contains(&one.message.at)).count() == job.marked.len()
            && in_round.all(|at| job.has_taken(at))
            && job.taken.iter().map(|message| u64::from(message.size)).sum::<u64>() == job.taken_bytes
    }
}

impl QueueMachine {
    /// The connections that hold the marked messages of a queue's job.
    pub fn holders_of_marked(&self, queue: QueueId) -> BTreeSet<SessionId> {
        let Some((queue, job)) = self.queues.get(&queue).and_then(|it| Some((it, it.job()?))) else {
            return BTreeSet::new();
        };
        let holders =
            queue.consumers.iter().filter(|(_, it)| it.unacked.iter().any(|one| job.marked.contains(&one.message.at)));
        holders.map(|(id, _)| id.channel.session).collect()
    }

    /// Called before each dispatch. Does what needs no leader: deletes taken messages, and ends the job.
    pub(in crate::queue) fn follow_job(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        let (now_ms, mut gone) = (self.time_ms, Vec::new());
        let Some(queue) = self.queues.get_mut(&id) else { return };
        if let Some(job) = queue.job().filter(|job| job.is_running() && job.summary.spec.action == JobAction::Delete) {
            queue.remove_for_job(&Vec::from_iter(job.taken()), &mut gone);
        }
        let Some(job) = queue.job() else { return };
        let is_complete = job.cursor.is_none() && job.marked.is_empty() && job.taken.is_empty();
        let end = match job.summary.state {
            JobState::Aborted => Some(JobState::Aborted),
            JobState::Cancelling => {
                planted_bug!(CancelledWithOpenRound => return queue.end_job(JobState::Cancelled, now_ms));
                job.open_round.is_none().then_some(JobState::Cancelled)
            }
            _ => is_complete.then_some(JobState::Done),
        };
        if let Some(state) = end {
            queue.end_job(state, now_ms);
            queue.renew_lease(now_ms);
        }
        self.release(&gone);
        effects.push(QueueEffect::JobDue { queue: id });
    }
}
