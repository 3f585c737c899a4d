//! Records what clients and the administrator have done and seen, and checks where each message turns up.
//!
//! Each message has a header with the number of the only job of its source that matches it, and of the job that may
//! unpark it. Publishers also use the numbers of jobs that have begun, so some matches come too late.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use holdfast_machines::queue::{Fate, JobCounts, JobState, JobSummary};

use super::queues::{Queue, Source};
use crate::Violation;
use crate::archive::{Listed, MessageHistory};
use crate::ledger::MessageId;

/// The header that jobs select by.
pub(crate) const JOB_HEADER: &str = "job";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JobKey {
    pub queue: Queue,
    pub number: u64,
}

impl JobKey {
    pub(super) fn selector(self) -> String {
        format!("{JOB_HEADER} = {}", self.number)
    }

    pub(super) fn of(queue: Queue, job: &JobSummary) -> Option<Self> {
        Some(Self { queue, number: job.spec.selection.selector.as_ref()?.rsplit(' ').next()?.parse().ok()? })
    }
}

#[derive(Clone, Debug)]
struct Job {
    /// `None` for a deletion.
    target: Option<Queue>,
    /// The matches that cannot have reached its queue after its start.
    due: BTreeSet<MessageId>,
    has_begun: bool,
    /// When it was first seen to be done.
    done_us: Option<u64>,
}

#[derive(Clone, Debug)]
struct Message {
    source: Source,
    job: u64,
    /// It was sent after its job had begun.
    is_late: bool,
    was_delivered: bool,
    confirmed_us: Option<u64>,
    /// When an acknowledgement was first sent, and when a reply proved that one is stored.
    acked_us: Option<u64>,
    consumed_us: Option<u64>,
}

pub(crate) struct Delivery {
    pub id: MessageId,
    pub queue: Queue,
    pub is_redelivered: bool,
    pub at_us: u64,
}

#[derive(Clone, Debug, Default)]
pub struct JobHistory {
    messages: BTreeMap<MessageId, Message>,
    jobs: BTreeMap<JobKey, Job>,
    /// The queue with a delivery rate, and when consumers got its messages.
    pub(crate) rated: Option<Queue>,
    pub(super) rated_deliveries_us: Vec<u64>,
    /// No consumer ends, so they see every delivery.
    pub(crate) is_calm: bool,
    /// Source and target may disagree, so messages may be lost or repeated, and jobs are cancelled.
    pub(super) is_partial: bool,
    /// Publishers stop, and consumers hurry.
    pub(crate) is_ending: bool,
}

impl Message {
    fn job_in(&self, queue: fn(Source) -> Queue) -> JobKey {
        JobKey { queue: queue(self.source), number: self.job }
    }
}

impl JobHistory {
    /// The number of the last job that was requested for the queue, or 0.
    pub(crate) fn last_job(&self, queue: Queue) -> u64 {
        self.jobs.keys().rfind(|key| key.queue == queue).map_or(0, |key| key.number)
    }

    /// The last job that parks messages of this source, unless their return was requested.
    pub(super) fn next_to_unpark(&self, source: Source) -> Option<u64> {
        let parked = Queue::Parked(source);
        let (key, _) = self.jobs.iter().rfind(|(_, job)| job.has_begun && job.target == Some(parked))?;
        (key.number > self.last_job(parked)).then_some(key.number)
    }

    pub(super) fn requested(&mut self, key: JobKey, target: Option<Queue>) {
        let is_parked = |message: &Message| self.job_that_takes(message).is_some_and(|job| job.done_us.is_some());
        let due = self.messages.iter().filter(|(_, message)| {
            message.job_in(Queue::Source) == key && message.confirmed_us.is_some()
                || message.job_in(Queue::Parked) == key && is_parked(message)
        });
        let due = due.map(|(id, _)| *id).collect();
        self.jobs.insert(key, Job { target, due, has_begun: false, done_us: None });
    }

    pub(super) fn observed(&mut self, queue: Queue, summary: &JobSummary, now_us: u64) -> Result<(), Violation> {
        let broken = |what: &str| Violation(format!("a job of {queue:?} {what}: {summary:?}"));
        let job = JobKey::of(queue, summary).and_then(|key| self.jobs.get_mut(&key));
        let job = job.ok_or_else(|| broken("was never requested"))?;
        job.has_begun = true;
        let JobCounts { matched, done, consumed, .. } = summary.counts;
        match summary.state {
            JobState::Aborted if !self.is_partial => return Err(broken("was cancelled by the broker")),
            JobState::Done if matched != done + consumed => return Err(broken("is done, and has left matches")),
            JobState::Done => job.done_us = job.done_us.or(Some(now_us)),
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn sent(&mut self, id: MessageId, source: Source, job: u64) {
        let is_late =
            self.jobs.get(&JobKey { queue: Queue::Source(source), number: job }).is_some_and(|it| it.has_begun);
        let (confirmed_us, acked_us, consumed_us) = Default::default();
        self.messages
            .insert(id, Message { source, job, is_late, was_delivered: false, confirmed_us, acked_us, consumed_us });
    }

    pub(crate) fn confirmed(&mut self, id: MessageId, now_us: u64) {
        self.messages.entry(id).and_modify(|message| message.confirmed_us = Some(now_us));
    }

    pub(crate) fn acked(&mut self, id: MessageId, now_us: u64) {
        self.messages.entry(id).and_modify(|message| message.acked_us = message.acked_us.or(Some(now_us)));
    }

    /// Called when an acknowledgement is known to be stored.
    pub(crate) fn consumed(&mut self, id: MessageId, now_us: u64) -> Result<(), Violation> {
        match self.messages.get_mut(&id).and_then(|message| message.consumed_us.replace(now_us)) {
            Some(_) if !self.is_partial => {
                Err(Violation(format!("{id:?} was consumed twice: {:?}", self.messages[&id])))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn delivered(&mut self, delivery: &Delivery) -> Result<(), Violation> {
        let Delivery { id, queue, at_us, .. } = *delivery;
        let message = self.messages.get(&id).ok_or_else(|| format!("{id:?} was never sent"))?;
        if let Some(why) = self.objection(message, delivery).filter(|_| !self.is_partial) {
            return Err(Violation(format!("{id:?} came from {queue:?} {why}: {message:?}")));
        }
        self.messages.entry(id).and_modify(|message| message.was_delivered = true);
        self.rated_deliveries_us.extend((self.rated == Some(queue)).then_some(at_us));
        Ok(())
    }

    fn job_that_takes(&self, message: &Message) -> Option<&Job> {
        self.jobs.get(&message.job_in(Queue::Source)).filter(|_| !message.is_late)
    }

    fn objection(&self, message: &Message, delivery: &Delivery) -> Option<&'static str> {
        let Delivery { id, queue, is_redelivered, at_us } = *delivery;
        let is_in_source = queue == Queue::Source(message.source);
        let may_be_there = is_in_source
            || queue == Queue::Expired && message.source == Source::Ttl
            || self.job_that_takes(message).is_some_and(|job| job.target == Some(queue));
        let may_be_back = is_in_source && self.jobs.contains_key(&message.job_in(Queue::Parked));
        let is_past = |time_us: Option<u64>| time_us.is_some_and(|time_us| time_us < at_us);
        let job = self.jobs.get(&JobKey { queue, number: message.job });
        let is_left = job.is_some_and(|job| is_past(job.done_us) && job.due.contains(&id));
        let objections = [
            (is_past(message.consumed_us), "after it was consumed"),
            (!may_be_there, "although no job may have moved it there"),
            (is_left && !may_be_back, "after its job was done"),
            (self.is_calm && is_redelivered && !message.was_delivered, "as redelivered, although nobody has had it"),
        ];
        objections.into_iter().find_map(|(applies, why)| applies.then_some(why))
    }

    /// For a cluster whose queues are empty.
    pub(super) fn judge(&self) -> Result<(), Violation> {
        let may_be_deleted = |message| self.job_that_takes(message).is_some_and(|job| job.target.is_none());
        let is_lost = |it| !may_be_deleted(it) && it.confirmed_us.is_some() && it.acked_us.is_none();
        match self.messages.iter().find(|(_, message)| !self.is_partial && is_lost(message)) {
            Some((id, message)) => Err(Violation(format!("{id:?} is lost: {message:?}"))),
            None => Ok(()),
        }
    }

    /// Checks the fates that the archive tells, in each queue that a message has passed.
    pub(super) fn check_history(&self, history: &MessageHistory) -> Result<(), Violation> {
        let mut stays: BTreeMap<MessageId, Vec<&Listed>> = BTreeMap::new();
        history
            .listed
            .iter()
            .filter_map(|it| Some((it.id?, it)))
            .for_each(|(id, it)| stays.entry(id).or_default().push(it));
        let is_whole = Queue::all().all(|queue| !history.has_hole(&queue.name(), 0..=history.end_us));
        for (id, message) in &self.messages {
            let stays = stays.remove(id).unwrap_or_default();
            let count = |fate: Fate| stays.iter().filter(|it| it.fate == fate).count();
            let job = self.job_that_takes(message);
            let passed_on = count(Fate::Moved) + count(Fate::DeadLettered);
            let objections = [
                (count(Fate::Acknowledged) > usize::from(message.acked_us.is_some()), "is acknowledged too often"),
                (count(Fate::Deleted) > usize::from(job.is_some_and(|it| it.target.is_none())), "is deleted by no job"),
                (count(Fate::Moved) > 0 && job.is_none_or(|it| it.target.is_none()), "is moved by no job"),
                (is_whole && message.confirmed_us.is_some() && stays.len() <= passed_on, "has not arrived"),
                (
                    is_whole && message.consumed_us.is_some() && count(Fate::Acknowledged) + count(Fate::Waiting) == 0,
                    "was consumed, and has another fate",
                ),
            ];
            if let Some((_, why)) = objections.into_iter().find(|(applies, _)| *applies) {
                return Err(Violation(format!("in history, {id:?} {why}: {stays:?}, {message:?}")));
            }
        }
        Ok(())
    }

    pub(super) fn consumed_count(&self) -> u64 {
        self.messages.values().filter(|message| message.consumed_us.is_some()).count() as u64
    }

    /// The history of a cluster that begins with the state of one of these `moments`, or with a partial state.
    pub(super) fn rewound(&self, moments: Option<&RangeInclusive<u64>>) -> Self {
        let (first_us, last_us) = moments.map_or((0, 0), |moments| (*moments.start(), *moments.end()));
        // Its virtual time begins anew.
        let before = |time_us: Option<u64>, limit_us: u64| time_us.filter(|time_us| *time_us < limit_us).and(Some(0));
        let mut history = Self { is_calm: false, is_partial: moments.is_none(), is_ending: true, ..self.clone() };
        history.jobs.values_mut().for_each(|job| job.done_us = before(job.done_us, first_us));
        for message in history.messages.values_mut() {
            message.confirmed_us = before(message.confirmed_us, first_us);
            message.acked_us = before(message.acked_us, last_us);
            message.consumed_us = before(message.consumed_us, first_us);
        }
        history
    }
}
