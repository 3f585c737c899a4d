//! Searches a queue for its job, and tells the machine which messages to take.
//!
//! The search stays only a little ahead of the rounds. So few messages are out of the line at a time.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{DeliveryRate, JobAction, JobStep, JobSummary};
use holdfast_machines::time::Instant;

use super::rounds::{ROUND_BYTES, ROUND_MESSAGES};
use super::search::Search;
use super::targets::Routes;
use super::turn::{ALL_HELD_BYTES, LedJob, PROPOSE_AGAIN, size_of};
use super::{JobRunner, QueueTask, Task};
use crate::amqp::routing_headers::detached;
use crate::leaders::assignments::SearchedQueue;

/// One round is under way while the next is collected.
const AHEAD_MESSAGES: u64 = 2 * ROUND_MESSAGES as u64;
const AHEAD_BYTES: u64 = 2 * ROUND_BYTES as u64;
/// The search waits while consumers hold this many matches.
const MAX_MARKED: u64 = 100_000;
/// Without a match, progress is recorded after this many messages.
const RECORD_AFTER: u64 = 20_000;

/// A [`JobStep::Take`] that the machine has not applied yet.
struct ProposedTake {
    from: MessageRef,
    messages: Vec<MessageRef>,
    bytes: u64,
    at: Instant,
}

pub(super) struct JobSearch {
    search: Search,
    /// Where the next [`JobStep::Take`] begins; `None` after the last.
    from: Option<MessageRef>,
    /// Matches since then that have no target.
    kept: u64,
    proposed: VecDeque<ProposedTake>,
    rate: Option<DeliveryRate>,
}

/// How much a search may take now.
struct Allowance {
    messages: u64,
    bytes: u64,
}

impl JobRunner<'_> {
    pub(super) fn take_matches(&mut self, of: SearchedQueue, summary: &JobSummary, led: &mut LedJob) {
        self.follow_takes(of, led);
        let Some(range) = self.job(of).and_then(|job| job.unsearched()) else { return led.search = None };
        let now_ms = self.leaders.time_of(of.group, self.cluster, self.cx);
        if led.search.is_none() {
            let (from, rate) = (Some(range.start), summary.spec.per_second.map(|it| DeliveryRate::new(it, now_ms)));
            let search = self.begin_search(of, range, &summary.spec.selection, summary.started_ms);
            led.search = search.map(|search| JobSearch { search, from, kept: 0, proposed: VecDeque::new(), rate });
        }
        led.search.iter_mut().flat_map(|it| &mut it.rate).for_each(|rate| rate.refill(now_ms));
        let Some(allowance) = self.allowance(of, led) else { return };
        let Some(JobSearch { search, from: next_from, kept, proposed, rate }) = &mut led.search else { return };
        let Some(from) = *next_from else { return };
        let (is_deletion, mut picks) = (summary.spec.action == JobAction::Delete, Vec::new());
        let mut take = ProposedTake { from, messages: Vec::new(), bytes: 0, at: self.cx.now };
        self.search(QueueTask { of, task: Task::Job }, search, |found, cluster| {
            if !is_deletion {
                let routes = cluster
                    .metadata()
                    .and_then(|meta| Some(Routes { job: summary, source: meta.queue(of.queue)?, meta }));
                if routes.and_then(|routes| routes.target_of(&found.message)).is_none() {
                    *kept += 1;
                    return ControlFlow::Continue(());
                }
                take.bytes += size_of(&found.message) as u64;
                led.contents.insert(found.scanned.at, detached(found.message));
            }
            rate.iter_mut().for_each(DeliveryRate::spend);
            picks.push(found.scanned.pick);
            take.messages.push(found.scanned.at);
            let has_room = (picks.len() as u64) < allowance.messages && take.bytes < allowance.bytes;
            if has_room { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        let to = search.position();
        if !picks.is_empty() || to.is_none() || search.examined >= RECORD_AFTER {
            let (examined, kept) = (std::mem::take(&mut search.examined), std::mem::take(kept));
            *next_from = to;
            proposed.push_back(take);
            self.propose(of, JobStep::Take { from, to, examined, kept, picks });
        }
    }

    /// Forgets the steps that the machine has applied. If one seems lost, the search begins again at the job's cursor.
    fn follow_takes(&self, of: SearchedQueue, led: &mut LedJob) {
        let (Some(job), Some(search)) = (self.job(of), &mut led.search) else { return };
        let is_applied = |take: &mut ProposedTake| job.unsearched().is_none_or(|rest| rest.start > take.from);
        while let Some(take) = search.proposed.pop_front_if(is_applied) {
            take.messages.iter().filter(|at| !job.has_taken(at)).for_each(|at| drop(led.contents.remove(at)));
        }
        if search.proposed.front().is_some_and(|take| self.cx.now.since(take.at) >= PROPOSE_AGAIN) {
            (led.search, led.contents) = Default::default();
        }
    }

    fn allowance(&self, of: SearchedQueue, led: &LedJob) -> Option<Allowance> {
        let (job, search) = (self.job(of)?, led.search.as_ref()?);
        let proposed = search.proposed.iter().map(|take| take.messages.len() as u64).sum::<u64>();
        let ahead_bytes = job.taken_bytes() + search.proposed.iter().map(|take| take.bytes).sum::<u64>();
        // Messages that have waited for a full target must not arrive faster than the rate afterwards.
        let max_ahead = search.rate.map_or(AHEAD_MESSAGES, |rate| AHEAD_MESSAGES.min(rate.per_second.into()));
        let messages = (max_ahead.saturating_sub(job.taken_count() + proposed))
            .min(MAX_MARKED.saturating_sub(job.marked_count() + proposed))
            .min(search.rate.map_or(u64::MAX, |rate| rate.allowance()));
        let is_deletion = job.summary().spec.action == JobAction::Delete;
        let left = if is_deletion { usize::MAX } else { ALL_HELD_BYTES.saturating_sub(self.leaders.jobs.held_bytes) };
        let bytes = AHEAD_BYTES.saturating_sub(ahead_bytes).min(left as u64);
        (messages > 0 && bytes > 0).then_some(Allowance { messages, bytes })
    }
}
