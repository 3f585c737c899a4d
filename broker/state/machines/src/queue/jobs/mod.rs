//! Jobs, which move or delete the messages of a queue that match a filter.
//!
//! A job is part of its queue's replicated state. A machine has no message contents, so the queue's leader searches
//! them, and tells the machine which messages to *take* out of the line. A match that a consumer holds is *marked*,
//! and taken when it returns.
//!
//! Taken messages go to their targets in *rounds*, one at a time. A round ends only when each target has *closed* it,
//! and has said how many of its messages it has stored. A closed round stores nothing more. So a new leader resends
//! nothing: it closes the open round, and begins the next with what is left. See docs/internals/decisions.md, "Jobs".
//!
//! | file | holds |
//! |---|---|
//! | `summary` | what a job is to do, for whom, and how far it is |
//! | `command` | the commands of users and leaders |
//! | `source` | applies them to the job's own queue |
//! | `receipts` | stores the messages of rounds in a target |
//! | `scan` | lists all messages of a queue for a search |

mod command;
mod receipts;
mod scan;
mod source;
mod summary;

pub use command::{JobCommand, JobReply, JobStep, Pick, RoundId, RoundPart};
pub use scan::{MessageScan, ScannedMessage};
pub use source::Job;
pub use summary::{
    JobAction, JobCounts, JobGrant, JobId, JobSpec, JobState, JobSummary, JobTarget, PauseReason, PermissionCheck,
};

use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use super::{DeliveryRate, QueueEffect, QueueReply};
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::ids::{MessageRef, QueueId};

/// All that a queue keeps of jobs. Most queues never have any.
#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    unfinished: Option<Job>,
    /// The newest last.
    ended: Vec<JobSummary>,
    receipts: receipts::Receipts,
}

codec_struct! {
    Jobs { unfinished, ended, receipts }
}

impl Queue {
    #[inline]
    pub(super) fn job(&self) -> Option<&Job> {
        self.jobs.as_ref()?.unfinished.as_ref()
    }

    /// The messages that its job has taken, and that no target is known to have.
    pub(super) fn taken_by_job(&self) -> impl Iterator<Item = MessageRecord> {
        self.job().into_iter().flat_map(|job| job.taken.iter())
    }

    pub(super) fn job_memory_bytes(&self) -> usize {
        self.jobs.as_ref().map_or(0, |jobs| {
            let summaries = jobs.ended.iter().chain(jobs.unfinished.as_ref().map(Job::summary));
            summaries.map(JobSummary::memory_bytes).sum::<usize>()
                + jobs.unfinished.as_ref().map_or(0, Job::memory_bytes)
                + jobs.receipts.memory_bytes()
        })
    }
}

impl QueueMachine {
    /// A queue has at most one unfinished job.
    pub fn job(&self, queue: QueueId) -> Option<&Job> {
        self.queues.get(&queue)?.job()
    }

    /// The unfinished job and the last ones that have ended, the newest first.
    pub fn job_summaries(&self, queue: QueueId) -> impl Iterator<Item = &JobSummary> {
        let jobs = self.queues.get(&queue).and_then(|queue| queue.jobs.as_deref());
        jobs.into_iter().flat_map(|jobs| jobs.unfinished.iter().map(Job::summary).chain(jobs.ended.iter().rev()))
    }

    pub(super) fn apply_for_job(
        &mut self,
        at: MessageRef,
        id: QueueId,
        command: JobCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        let now_ms = self.time_ms;
        let is_request = !matches!(command, JobCommand::Advance { .. });
        let Some(queue) = self.touch(id) else { return is_request.then_some(QueueReply::NoSuchQueue) };
        let reply = match command {
            JobCommand::Start { job, spec, grant } => queue.start_job(JobSummary::new(job, spec, grant, now_ms), at),
            JobCommand::Resume { job, action, grant } => queue.resume_job(job, &action, grant),
            JobCommand::Cancel { job } => queue.cancel_job(job),
            JobCommand::CloseRound { round } => return Some(self.close_round(id, round, effects)),
            JobCommand::Advance { job, step } => {
                let mut gone = Vec::new();
                queue.apply_step(job, step, &mut gone);
                self.release(&gone);
                return None;
            }
        };
        self.renew_lease_of(id);
        Some(QueueReply::Job { reply: Box::new(reply) })
    }

    /// For a group that may disagree with others, as after a forced recovery. Its jobs end without asking their targets.
    pub fn abort_jobs(&mut self) {
        let now_ms = self.time_ms;
        for id in Vec::from_iter(self.queues.values().filter(|queue| queue.job().is_some()).map(|queue| queue.id)) {
            self.queues.entry(id).and_modify(|queue| queue.end_job(JobState::Aborted, now_ms));
            self.renew_lease_of(id);
        }
    }

    pub(super) fn queues_with_jobs_or_rate(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values().map(Box::as_ref).filter(|queue| queue.jobs.is_some() || queue.rate.is_some())
    }

    pub(super) fn encode_jobs_and_rates(&self, out: &mut Writer) {
        out.varint(self.queues_with_jobs_or_rate().count() as u64);
        for queue in self.queues_with_jobs_or_rate() {
            (queue.id, queue.rate).encode(out);
            queue.jobs.encode(out);
        }
    }

    pub(super) fn decode_jobs_and_rates(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..input.length()? {
            let (id, rate): (QueueId, Option<DeliveryRate>) = Codec::decode(input)?;
            let queue = self.queues.get_mut(&id).ok_or(DecodeError::Invalid("a job or rate belongs to no queue"))?;
            (queue.rate, queue.jobs) = (rate, Codec::decode(input)?);
            for message in Vec::from_iter(queue.taken_by_job()) {
                queue.ready.hold_back_group_of(&message);
            }
            self.update_deadline(id);
        }
        Ok(())
    }
}
