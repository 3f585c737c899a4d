//! Decides what a job does in its turn.

use std::collections::BTreeMap;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{Job, JobAction, JobCommand, JobState, JobStep, JobSummary, PauseReason, QueueCommand};
use holdfast_machines::time::{Duration, Instant};

use super::rounds::Rounds;
use super::take_matches::JobSearch;
use super::targets::{job_target, risk_of};
use super::{JobRunner, permissions};
use crate::cluster::network::peer_message::PeerMessage;
use crate::io::Severity;
use crate::leaders::assignments::SearchedQueue;
use crate::stats::JobWait;

/// A step that is not applied after this time is decided again.
pub(super) const PROPOSE_AGAIN: Duration = Duration::from_secs(5);
const CLOSE_CONSUMERS_EVERY: Duration = Duration::from_secs(1);
/// The most contents that all jobs of a member hold, besides one message each.
pub(super) const ALL_HELD_BYTES: usize = 16 << 20;

/// Copies of matches, so that they need not be read again for their round.
#[derive(Default)]
pub(super) struct Contents {
    messages: BTreeMap<MessageRef, Message>,
    bytes: usize,
}

pub(super) fn size_of(message: &Message) -> usize {
    message.properties.len() + message.body.len() + crate::amqp::routing_headers::OVERHEAD_BYTES
}

impl Contents {
    pub(super) fn insert(&mut self, at: MessageRef, message: Message) {
        self.bytes += size_of(&message);
        self.bytes -= self.messages.insert(at, message).as_ref().map_or(0, size_of);
    }

    pub(super) fn remove(&mut self, at: &MessageRef) -> Option<Message> {
        self.messages.remove(at).inspect(|message| self.bytes -= size_of(message))
    }
}

/// What the leader keeps for the job of a queue.
#[derive(Default)]
pub(super) struct LedJob {
    /// The job as it was in the last turn.
    seen: Option<JobSummary>,
    resumes: u64,
    pub(super) search: Option<JobSearch>,
    pub(super) contents: Contents,
    pub(super) round: Rounds,
    pub(super) wait: Option<JobWait>,
    /// When the job may be told again to stop, and consumers be closed again.
    next_stop: Instant,
    next_closing: Instant,
}

impl LedJob {
    pub(super) fn held_bytes(&self) -> usize {
        self.contents.bytes + self.round.held_bytes()
    }

    fn stop_searching(&mut self) {
        (self.search, self.contents, self.wait) = Default::default();
    }
}

impl JobRunner<'_> {
    pub(super) fn job(&self, of: SearchedQueue) -> Option<&Job> {
        self.leaders.queue_machine(of.group, self.cluster)?.job(of.queue)
    }

    pub(super) fn propose(&mut self, of: SearchedQueue, step: JobStep) {
        let Some(job) = self.job(of).map(|job| job.summary().id) else { return };
        let command = QueueCommand::Job { queue: of.queue, command: Box::new(JobCommand::Advance { job, step }) };
        self.leaders.notify_machine(of.group, command, self.cluster, self.cx);
    }

    pub(super) fn run_job(&mut self, of: SearchedQueue) {
        let mut led = self.leaders.jobs.led.remove(&of).unwrap_or_default();
        self.leaders.jobs.held_bytes -= led.held_bytes();
        let job = self.job(of).map(|job| (job.summary().clone(), job.resumes()));
        if let Some(ended) = led.seen.take_if(|seen| job.as_ref().is_none_or(|(job, _)| job.id != seen.id)) {
            self.log_end(of, &ended);
            led = LedJob::default();
        }
        let is_led = of.group == self.cluster.local.transient_group() || self.leaders.leaderships.is_adopted(of.group);
        let Some((job, resumes)) = job.filter(|_| is_led) else { return };
        if std::mem::replace(&mut led.resumes, resumes) != resumes || job.state != JobState::Running {
            led.stop_searching();
        }
        if self.may_act(of) {
            self.take_turn(of, &job, &mut led);
        }
        let is_paused = matches!(job.state, JobState::Paused { .. });
        // A paused job needs no tick. Its next command wakes it.
        if !is_paused || self.job(of).is_some_and(|job| job.open_round().is_some()) {
            self.leaders.jobs.held_bytes += led.held_bytes();
            self.leaders.jobs.led.insert(of, LedJob { seen: Some(job), ..led });
        }
    }

    /// Old metadata may lack a target or a revoked permission. A backup must not have a round in its target and not in
    /// its source, and a cluster that is handed over leaves its jobs to the successor.
    fn may_act(&self, SearchedQueue { group, .. }: SearchedQueue) -> bool {
        self.cluster.takes_requests(self.cx)
            && self.cluster.freshness.lease_fresh_for(group, self.cx)
            && !self.cluster.effect_barrier.holds_back(group, self.cx.now)
            && !self.cluster.is_frozen(self.cx)
    }

    fn take_turn(&mut self, of: SearchedQueue, job: &JobSummary, led: &mut LedJob) {
        self.advance_round(of, led);
        if job.state != JobState::Running {
            return;
        }
        if let Some(step) = self.why_stop(of, job, led.resumes) {
            return self.stop(of, step, led);
        }
        if job.spec.closes_consumers && self.cx.now >= led.next_closing {
            led.next_closing = self.cx.now + CLOSE_CONSUMERS_EVERY;
            self.close_holders(of, job);
        }
        if job.spec.action != JobAction::Delete && self.begin_round(of, job, led).is_break() {
            return;
        }
        self.take_matches(of, job, led);
    }

    fn why_stop(&self, of: SearchedQueue, job: &JobSummary, resumes: u64) -> Option<JobStep> {
        let meta = self.cluster.metadata()?;
        let now_ms = self.leaders.time_of(of.group, self.cluster, self.cx);
        let pause = |reason| JobStep::Pause { reason, resumes };
        if let Some(reason) = permissions::objection(job, meta.queue(of.queue)?, meta, now_ms) {
            return Some(pause(reason));
        }
        let target = job.grant.target?;
        match job_target(target.queue, meta) {
            None => Some(pause(PauseReason::TargetGone)),
            Some(present) if present != target => Some(JobStep::Abort),
            Some(_) if job.grant.accepts_unsafe_target => None,
            Some(_) => risk_of(target.queue, meta).map(|_| pause(PauseReason::TargetUnsafe)),
        }
    }

    pub(super) fn stop(&mut self, of: SearchedQueue, step: JobStep, led: &mut LedJob) {
        if self.cx.now < led.next_stop {
            return;
        }
        led.next_stop = self.cx.now + PROPOSE_AGAIN;
        if let (JobStep::Pause { reason, .. }, Some(job)) = (&step, self.job(of)) {
            let text = format!("{} is paused: {}", self.title(of, job.summary()), reason.text());
            self.cx.event(Severity::Warning, text);
        }
        self.propose(of, step);
    }

    pub(super) fn pause_for(&mut self, of: SearchedQueue, reason: PauseReason, led: &mut LedJob) {
        self.stop(of, JobStep::Pause { reason, resumes: led.resumes }, led);
    }

    fn close_holders(&mut self, of: SearchedQueue, job: &JobSummary) {
        let machine = self.leaders.queue_machine(of.group, self.cluster);
        let has_marks = self.job(of).is_some_and(|job| job.marked_count() > 0);
        for session in machine.filter(|_| has_marks).map(|it| it.holders_of_marked(of.queue)).unwrap_or_default() {
            let Some(member) = self.cluster.member_of_boot(session.boot) else { continue };
            let reason = format!("it holds a message that job {} is to {}", job.id, job.spec.action.name());
            self.cluster.network.send_or_take(member, PeerMessage::CloseClient { conn: session.conn, reason }, self.cx);
        }
    }

    fn title(&self, of: SearchedQueue, job: &JobSummary) -> String {
        let names = self.leaders.queue_machine(of.group, self.cluster).and_then(|it| it.queue_name(of.queue));
        let place = names.map(|(vhost, name)| format!(" on queue '{name}' in vhost '{vhost}'")).unwrap_or_default();
        format!("job {} ({}) of user '{}'{place}", job.id, job.spec.action.name(), job.grant.user)
    }

    fn log_end(&mut self, of: SearchedQueue, seen: &JobSummary) {
        let machine = self.leaders.queue_machine(of.group, self.cluster);
        let text = match machine.and_then(|it| it.job_summaries(of.queue).find(|job| job.id == seen.id)) {
            Some(job) => format!("{} is {}, after {} messages", self.title(of, job), job.state.name(), job.counts.done),
            None => format!("{} has ended with its queue", self.title(of, seen)),
        };
        self.cx.event(Severity::Info, text);
    }
}
