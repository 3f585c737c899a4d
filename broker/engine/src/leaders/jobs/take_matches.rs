//! Searches a queue for its job, and tells the machine which messages to take.
//!
//! The search stays only a little ahead of the rounds. So few messages are out of the line at a time.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{DeliveryRate, JobAction, JobStep, JobSummary};
use holdfast_machines::time::Instant;

use super::round_size::Amount;
use super::search::Search;
use super::targets::Routes;
use super::turn::{ALL_HELD_BYTES, LedJob, PROPOSE_AGAIN, size_of};
use super::{JobRunner, QueueTask, Task};
use crate::amqp::routing_headers::{OVERHEAD_BYTES, detached};
use crate::leaders::assignments::SearchedQueue;

/// One round is under way while the next is collected.
const AHEAD_ROUNDS: usize = 2;
/// The search waits while consumers hold this many matches.
const MAX_MARKED: usize = 100_000;
/// Without a match, progress is recorded after this many messages.
const RECORD_AFTER: u64 = 20_000;

/// A [`JobStep::Take`] that the machine has not applied yet.
struct ProposedTake {
    from: MessageRef,
    messages: Vec<MessageRef>,
    bytes: usize,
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
                take.bytes += size_of(&found.message);
                led.contents.insert(found.scanned.at, detached(found.message));
            }
            rate.iter_mut().for_each(DeliveryRate::spend);
            picks.push(found.scanned.pick);
            take.messages.push(found.scanned.at);
            let has_room = picks.len() < allowance.messages && take.bytes < allowance.bytes;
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

    /// How much the search may take now. It waits until there is room for half a round, since each take is a log entry.
    fn allowance(&self, of: SearchedQueue, led: &LedJob) -> Option<Amount> {
        let (job, search) = (self.job(of)?, led.search.as_ref()?);
        let is_deletion = job.summary().spec.action == JobAction::Delete;
        let round = if is_deletion { Amount::MAX_ROUND } else { self.round_limit(led) };
        let proposed: usize = search.proposed.iter().map(|take| take.messages.len()).sum();
        let (taken, leaving) = (job.taken_count() as usize, led.round.leaving(job).unwrap_or_default());
        let proposed_bytes: usize = search.proposed.iter().map(|take| take.bytes).sum();
        let ahead_bytes = job.taken_bytes() as usize + taken * OVERHEAD_BYTES + proposed_bytes;
        let room = Amount {
            messages: (AHEAD_ROUNDS * round.messages + leaving.messages).saturating_sub(taken + proposed),
            bytes: (AHEAD_ROUNDS * round.bytes + leaving.bytes).saturating_sub(ahead_bytes),
        };
        // Messages that have waited for a full target must not arrive faster than the rate afterwards.
        let by_rate = search.rate.map_or(usize::MAX, |rate| {
            (rate.per_second as usize).saturating_sub(taken + proposed).min(rate.allowance() as usize)
        });
        let messages =
            room.messages.min(MAX_MARKED.saturating_sub(job.marked_count() as usize + proposed)).min(by_rate);
        let left = if is_deletion { usize::MAX } else { ALL_HELD_BYTES.saturating_sub(self.leaders.jobs.held_bytes) };
        let has_room = 2 * room.messages >= round.messages && 2 * room.bytes >= round.bytes;
        (has_room && messages > 0 && left > 0).then_some(Amount { messages, bytes: room.bytes.min(left) })
    }
}
