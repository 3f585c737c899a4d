//! Reads the messages of a queue and applies a filter, a turn at a time.
//!
//! It shares the budget of the searches for consumers' selectors, and counts work in the same steps.

use std::ops::{ControlFlow, Range};

use holdfast_machines::codec::{Message, entry_time_ms};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{MessageScan, ScannedMessage};
use holdfast_machines::selector::{MessageFilter, QueuedMessage, Selection};

use super::{JobRunner, QueueTask};
use crate::cluster::Cluster;
use crate::leaders::assignments::SearchedQueue;
use crate::leaders::attach_message_contents::ContentUnavailable;

pub(super) const IDLE_TURN_STEPS: usize = 10;
/// Enough for all messages of one read from the disk, if they are small.
const TURN_STEPS: usize = 4_000;
const READ_AHEAD: usize = 512;
const MESSAGE_STEPS: usize = 3;
const FILTERED_STEP_BYTES: usize = 256;
pub(super) const COPIED_STEP_BYTES: usize = 1 << 10;

pub(super) struct Search {
    scan: MessageScan,
    filter: MessageFilter,
    /// The group time from which ages count.
    as_of_ms: u64,
    pub(super) examined: u64,
}

pub(super) struct Match {
    pub(super) scanned: ScannedMessage,
    /// It shares memory with its log entry.
    pub(super) message: Message,
    pub(super) age_ms: Option<u64>,
}

impl Search {
    /// The place of the next message to examine; `None` at the end.
    pub(super) fn position(&mut self) -> Option<MessageRef> {
        self.scan.peek().map(|next| next.at)
    }
}

impl JobRunner<'_> {
    /// `None` if the queue is gone, or only a newer member can read the selector.
    pub(super) fn begin_search(
        &mut self,
        of: SearchedQueue,
        range: Range<MessageRef>,
        selection: &Selection,
        as_of_ms: u64,
    ) -> Option<Search> {
        let machine = self.leaders.queue_machine(of.group, self.cluster)?;
        let (scan, unacked) = (machine.scan(of.queue, range)?, machine.stats(of.queue)?.unacked);
        self.leaders.searches.budget.spend(selection.bytes() / 4 + unacked as usize / 4);
        Some(Search { scan, filter: MessageFilter::new(selection).ok()?, as_of_ms, examined: 0 })
    }

    /// Passes matches to `found`, until that breaks or the turn is over. Unless `found` or the end of the queue has
    /// stopped it, the task gets another turn.
    pub(super) fn search(
        &mut self,
        task: QueueTask,
        search: &mut Search,
        mut found: impl FnMut(Match, &Cluster) -> ControlFlow<()>,
    ) {
        let (group, mut steps) = (task.of.group, 0);
        while let Some(scanned) = search.scan.peek() {
            if steps >= TURN_STEPS {
                self.leaders.jobs.wake(task);
                break;
            }
            steps += MESSAGE_STEPS;
            let message = match self.scanned_content(task.of, scanned.at, &mut steps) {
                Ok(message) => message,
                Err(ContentUnavailable::OnDisk) => {
                    let machine = self.leaders.queue_machine(group, self.cluster);
                    let is_kept = |at: &MessageRef| machine.is_some_and(|it| it.keeps_content_of(*at));
                    let next = search.scan.upcoming(READ_AHEAD).map(|it| it.at).filter(is_kept).collect();
                    self.read_for(task, next);
                    break;
                }
                // The replica is being repaired. The next tick tries again.
                Err(ContentUnavailable::Lost) => break,
            };
            search.scan.pass();
            search.examined += 1;
            let Some(message) = message else { continue };
            steps += search.filter.effort(&message) / FILTERED_STEP_BYTES;
            let age_ms = self.arrival_ms(task.of, scanned.at).map(|at_ms| search.as_of_ms.saturating_sub(at_ms));
            let queued =
                QueuedMessage { at: scanned.at, message: &message, delivery_count: scanned.delivery_count, age_ms };
            if search.filter.matches(queued) && found(Match { scanned, message, age_ms }, self.cluster).is_break() {
                break;
            }
        }
        self.leaders.searches.budget.spend(steps);
    }

    /// `None` if the message has left the queue since the scan began.
    fn scanned_content(
        &mut self,
        SearchedQueue { group, .. }: SearchedQueue,
        at: MessageRef,
        steps: &mut usize,
    ) -> Result<Option<Message>, ContentUnavailable> {
        if !self.leaders.queue_machine(group, self.cluster).is_some_and(|machine| machine.keeps_content_of(at)) {
            return Ok(None);
        }
        if group == self.cluster.local.transient_group() {
            return Ok(self.leaders.transient_message(at));
        }
        let message = self.leaders.content(group, at, self.cluster, self.cx)?;
        *steps += message.body.len() / COPIED_STEP_BYTES;
        Ok(Some(message))
    }

    /// Call it just after the message was read.
    fn arrival_ms(&self, SearchedQueue { group, .. }: SearchedQueue, at: MessageRef) -> Option<u64> {
        let entry = match &self.leaders.leaderships.last_payload {
            Some((of, index, payload)) if (*of, *index) == (group, at.index) => Some(payload.clone()),
            _ if group == self.cluster.local.transient_group() => self.leaders.transient_payload(at.index),
            _ => None,
        };
        let machine = self.leaders.queue_machine(group, self.cluster)?;
        let exact_ms = entry.and_then(|payload| entry_time_ms(&payload)).or(machine.time_of_repacked_ms(at.index));
        exact_ms.or_else(|| machine.applied_ms(at.index))
    }
}
