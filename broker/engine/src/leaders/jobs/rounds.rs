//! Sends the messages that a job has taken to their targets, one round at a time.
//!
//! The messages of a round are sent at most once, by the leader that has proposed it. Every other leader only closes it.
//! The end of a round and the beginning of the next usually share one log entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::{MessageRef, QueueId};
use holdfast_machines::queue::{
    Job, JobCommand, JobReply, JobState, JobStep, JobSummary, PauseReason, QueueCapacity, QueueCommand, QueueReply,
    RoundId, RoundPart,
};
use holdfast_machines::time::{Duration, Instant};

use super::round_size::{Amount, RoundSize};
use super::search::COPIED_STEP_BYTES;
use super::targets::{Routes, risk_of};
use super::turn::{ALL_HELD_BYTES, LedJob, PROPOSE_AGAIN, size_of};
use super::{JobRunner, QueueTask, Task};
use crate::amqp::routing_headers::detached;
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::leaders::assignments::SearchedQueue;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::stats::JobWait;

/// A target that has taken nothing is asked again after this time.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The request that closes a round in one target.
struct Closing {
    request: u64,
    target: QueueId,
    reply: Option<Closed>,
    is_durable: bool,
}

#[derive(Clone, Copy)]
enum Closed {
    Stored { count: u32, capacity: QueueCapacity },
    TargetGone,
}

/// A round that is being made or proposed.
#[derive(Default)]
struct Plan {
    parts: BTreeMap<QueueId, Vec<(MessageRef, Message)>>,
    kept: Vec<MessageRef>,
    bytes: usize,
}

impl Plan {
    fn amount(&self) -> Amount {
        Amount { messages: self.parts.values().map(Vec::len).sum(), bytes: self.bytes }
    }

    fn round_parts(&self) -> Vec<RoundPart> {
        let part = |(target, all): (&QueueId, &Vec<(MessageRef, Message)>)| RoundPart {
            target: *target,
            messages: all.iter().map(|(at, _)| *at).collect(),
        };
        self.parts.iter().map(part).collect()
    }
}

#[derive(Default)]
enum Stage {
    #[default]
    Idle,
    Beginning {
        number: u64,
        plan: Plan,
        at: Instant,
    },
    /// A round that has ended is closed again, to ask a full target for its capacity.
    Closing {
        number: u64,
        requests: Vec<Closing>,
        sent: Amount,
    },
    Ending {
        number: u64,
        at: Instant,
    },
}

/// A round whose targets have stored all its messages, and whose end was proposed.
#[derive(Clone, Copy)]
struct StoredRound {
    number: u64,
    amount: Amount,
}

#[derive(Default)]
pub(super) struct Rounds {
    stage: Stage,
    size: RoundSize,
    last_stored: Option<StoredRound>,
    /// What targets took when they last replied. The others are tried.
    capacities: BTreeMap<QueueId, QueueCapacity>,
    not_before: Instant,
}

impl Rounds {
    pub(super) fn held_bytes(&self) -> usize {
        match &self.stage {
            Stage::Beginning { plan, .. } => plan.bytes,
            Stage::Closing { sent, .. } => sent.bytes,
            Stage::Idle | Stage::Ending { .. } => 0,
        }
    }

    /// The messages that the machine still lists as taken, although their targets have them.
    pub(super) fn leaving(&self, job: &Job) -> Option<Amount> {
        let is_open = |round: &StoredRound| round.number == job.last_round().number && job.open_round().is_some();
        self.last_stored.filter(is_open).map(|round| round.amount)
    }

    /// Returns true if the request needs no further answer.
    pub(super) fn answered(&mut self, request: u64, reply: Option<&QueueReply>) -> bool {
        let Stage::Closing { requests, .. } = &mut self.stage else { return true };
        let Some(closing) = requests.iter_mut().find(|it| it.request == request) else { return true };
        match reply {
            None => closing.is_durable = true,
            Some(QueueReply::Job { reply }) => {
                if let JobReply::RoundClosed { stored, capacity } = **reply {
                    closing.reply = Some(Closed::Stored { count: stored, capacity });
                }
            }
            Some(_) => closing.reply = Some(Closed::TargetGone),
        }
        closing.is_durable && closing.reply.is_some()
    }
}

/// Why a round has no further message.
enum Obstacle {
    Unread(Vec<MessageRef>),
    Unsafe,
    Full(QueueId),
    Wait(JobWait),
}

impl JobRunner<'_> {
    /// Takes the open round to its end, also if the job is paused or cancelled.
    pub(super) fn advance_round(&mut self, of: SearchedQueue, led: &mut LedJob) {
        let Some(job) = self.job(of) else { return };
        let (round, open) = (job.last_round(), job.open_round().map(<[RoundPart]>::to_vec));
        let (is_running, now) = (job.summary().state == JobState::Running, self.cx.now);
        let is_awaited = |at: Instant| now.since(at) < PROPOSE_AGAIN;
        let is_answered = |it: &Closing| it.is_durable && it.reply.is_some();
        let mut sent = Amount::default();
        match std::mem::take(&mut led.round.stage) {
            stage @ Stage::Beginning { number, at, .. } if round.number < number && is_running && is_awaited(at) => {
                return led.round.stage = stage;
            }
            Stage::Beginning { number, plan, .. } => {
                if round.number == number && is_running && open == Some(plan.round_parts()) {
                    sent = plan.amount();
                    self.send(round, plan);
                }
            }
            Stage::Closing { number, requests, sent } if requests.iter().all(is_answered) => {
                return self.end_round(of, number, &requests, sent, led);
            }
            stage @ Stage::Closing { .. } => return led.round.stage = stage,
            stage @ Stage::Ending { number, at } if round.number == number && open.is_some() && is_awaited(at) => {
                return led.round.stage = stage;
            }
            Stage::Idle | Stage::Ending { .. } => {}
        }
        if let Some(parts) = open {
            let requests = parts.iter().map(|part| self.close(of, round, part.target)).collect();
            led.round.stage = Stage::Closing { number: round.number, requests, sent };
            // Targets that are gone have answered already.
            self.leaders.jobs.wake_job(of);
        }
    }

    fn send(&mut self, round: RoundId, plan: Plan) {
        for (queue, messages) in plan.parts {
            let Some(group) = self.cluster.metadata().and_then(|meta| group_of(meta, queue)) else { continue };
            for (position, (_, message)) in (0..).zip(messages) {
                let size = size_of(&message);
                let command = QueueCommand::StoreForJob { queue, round, position, message };
                self.gateway.notify_sized(group, command, size, self.cluster);
            }
        }
    }

    fn close(&mut self, of: SearchedQueue, round: RoundId, target: QueueId) -> Closing {
        let found =
            self.cluster.metadata().and_then(|meta| Some((group_of(meta, target)?, meta.copies_to_confirm(target))));
        let Some((group, copies)) = found else {
            return Closing { request: 0, target, reply: Some(Closed::TargetGone), is_durable: true };
        };
        self.leaders.jobs.last_request += 1;
        let request = self.leaders.jobs.last_request;
        self.leaders.jobs.requests.insert(request, of);
        let command = QueueCommand::Job { queue: target, command: Box::new(JobCommand::CloseRound { round }) };
        let awaited = TrackedRequest { tracked: Tracked::Job(request), waiter: Waiter::Job(request) };
        let copies = u8::try_from(copies).unwrap_or(u8::MAX);
        self.gateway.track_request(group, command, 64, awaited, copies, self.cluster);
        Closing { request, target, reply: None, is_durable: false }
    }

    fn end_round(&mut self, of: SearchedQueue, number: u64, requests: &[Closing], sent: Amount, led: &mut LedJob) {
        let mut stored = Vec::new();
        for Closing { target, reply, .. } in requests {
            let (count, capacity) = match reply {
                Some(Closed::Stored { count, capacity }) => (Some(*count), *capacity),
                _ => (None, QueueCapacity::NONE),
            };
            led.round.capacities.insert(*target, capacity);
            stored.push(count);
        }
        if !self.job(of).is_some_and(|job| job.open_round().is_some() && job.last_round().number == number) {
            return;
        }
        match stored.iter().flatten().map(|count| *count as usize).sum() {
            0 => (led.round.not_before, led.wait) = (self.cx.now + ASK_AGAIN, Some(JobWait::FullTarget)),
            all if all == sent.messages => led.round.last_stored = Some(StoredRound { number, amount: sent }),
            _ => {}
        }
        let write_time = self.cluster.replicas.hosts().map(|hosts| hosts.usual_write_time()).unwrap_or_default();
        led.round.size.adapt(write_time, self.cx.config.min_job_round_bytes);
        self.propose(of, JobStep::EndRound { number, stored });
        led.round.stage = Stage::Ending { number, at: self.cx.now };
    }

    /// Proposes the next round if there is one. Breaks if the job's turn is over.
    pub(super) fn begin_round(&mut self, of: SearchedQueue, job: &JobSummary, led: &mut LedJob) -> ControlFlow<()> {
        let has_memory = led.held_bytes() > 0 || self.leaders.jobs.held_bytes < ALL_HELD_BYTES;
        let is_ending = matches!(led.round.stage, Stage::Ending { .. });
        let is_free = match is_ending {
            true => self.job(of).is_some_and(|job| led.round.leaving(job).is_some()),
            false => matches!(led.round.stage, Stage::Idle),
        };
        let is_due = is_free && self.cx.now >= led.round.not_before && has_memory;
        let Some(round) = self.job(of).filter(|_| is_due).map(|job| job.last_round()) else {
            return if led.wait.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        };
        let mut plan = Plan::default();
        let obstacle = self.fill(of, job, led, &mut plan).err();
        self.leaders.searches.budget.spend(plan.bytes / COPIED_STEP_BYTES);
        led.wait = None;
        if !plan.parts.is_empty() || !plan.kept.is_empty() {
            let number = round.number + 1;
            self.propose(of, JobStep::BeginRound { number, parts: plan.round_parts(), kept: plan.kept.clone() });
            led.round.stage = Stage::Beginning { number, plan, at: self.cx.now };
            return ControlFlow::Continue(());
        }
        // An obstacle is met again once the last round has ended.
        match obstacle.filter(|_| !is_ending) {
            None => return ControlFlow::Continue(()),
            Some(Obstacle::Unread(messages)) => self.read_for(QueueTask { of, task: Task::Job }, messages),
            Some(Obstacle::Unsafe) => self.pause_for(of, PauseReason::TargetUnsafe, led),
            Some(Obstacle::Full(target)) => {
                let requests = vec![self.close(of, round, target)];
                led.round.stage = Stage::Closing { number: round.number, requests, sent: Amount::default() };
                (led.round.not_before, led.wait) = (self.cx.now + ASK_AGAIN, Some(JobWait::FullTarget));
            }
            Some(Obstacle::Wait(wait)) => led.wait = Some(wait),
        }
        // A job that waits leaves the memory to others.
        led.contents = Default::default();
        ControlFlow::Break(())
    }

    pub(super) fn round_limit(&self, led: &LedJob) -> Amount {
        led.round.size.limit(self.cx.config.min_job_round_bytes)
    }

    /// The first taken messages that are not in the open round.
    fn next_taken(&self, of: SearchedQueue, count: usize) -> Vec<MessageRef> {
        let Some(job) = self.job(of) else { return Vec::new() };
        let in_round = BTreeSet::from_iter(job.open_round().into_iter().flatten().flat_map(|part| &part.messages));
        job.taken().filter(|at| !in_round.contains(at)).take(count).collect()
    }

    /// Adds taken messages to the plan, in order.
    fn fill(&mut self, of: SearchedQueue, job: &JobSummary, led: &mut LedJob, plan: &mut Plan) -> Result<(), Obstacle> {
        let limit = self.round_limit(led);
        let taken = self.next_taken(of, limit.messages);
        for (place, at) in taken.iter().enumerate() {
            let read = || self.leaders.content(of.group, *at, self.cluster, self.cx).map(detached);
            let message = led.contents.remove(at).map_or_else(read, Ok).map_err(|why| match why {
                ContentUnavailable::OnDisk => Obstacle::Unread(taken[place..].to_vec()),
                ContentUnavailable::Lost => Obstacle::Wait(JobWait::Repair),
            })?;
            let Some((meta, source)) = self.cluster.metadata().and_then(|meta| Some((meta, meta.queue(of.queue)?)))
            else {
                break;
            };
            let routes = Routes { job, source, meta };
            let Some((target, info)) = routes.target_of(&message).and_then(|id| Some((id, meta.queue(id)?))) else {
                plan.kept.push(*at);
                continue;
            };
            if !plan.parts.contains_key(&target) {
                if !job.grant.accepts_unsafe_target && risk_of(target, meta).is_some() {
                    return Err(Obstacle::Unsafe);
                }
                if meta.awaits_routes(target) || self.gateway.holds_back_messages_for(target, self.cluster, self.cx) {
                    return Err(Obstacle::Wait(JobWait::ClosedTarget));
                }
            }
            if self.leaders.waits_for_disk(of.group, target, (plan.bytes + size_of(&message)) as u64, self.cluster) {
                return Err(Obstacle::Wait(JobWait::DiskSpace));
            }
            if let Some(capacity) = led.round.capacities.get_mut(&target) {
                let bytes = message.body.len() as u64;
                *capacity = match capacity.fits(bytes) {
                    true => QueueCapacity { messages: capacity.messages - 1, bytes: capacity.bytes - bytes },
                    false => return Err(Obstacle::Full(target)),
                };
            }
            plan.bytes += size_of(&message);
            plan.parts.entry(target).or_default().push((*at, routes.moved(message, info)));
            if plan.bytes >= limit.bytes {
                break;
            }
        }
        Ok(())
    }
}
