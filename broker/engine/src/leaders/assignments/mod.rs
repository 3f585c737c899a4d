//! Searches queues for the messages that their consumers select, and proposes the results.
//!
//! [`Planner`] decides. This module reads messages for it, and paces it: all queues of a member share one budget, and
//! take turns. See docs/internals/decisions.md, "Selectors".
//!
//! `budget` holds the pace, and `property_cache` what was read.

mod budget;
mod property_cache;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_amqp_codec::Properties;
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Bookmark, MessageSource, Planner, Progress, QueueCommand, QueueEffect, QueueMachine};
use holdfast_machines::time::Instant;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use budget::{SearchBudget, TURN_STEPS};
use property_cache::PropertyCache;

/// What it costs to copy a message's properties out of its entry.
const COPY_STEPS: usize = 3;
/// Reading this much of the log costs a step.
const READ_STEP_BYTES: usize = 1 << 10;
/// The most reads from the disk that are under way for searches. Deliveries may wait behind them.
const MAX_READS: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SearchedQueue {
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
}

#[derive(Default)]
struct Search {
    planner: Planner,
    /// It is in [`Searches::due`].
    is_due: bool,
}

#[derive(Default)]
pub(crate) struct Searches {
    all: BTreeMap<SearchedQueue, Search>,
    /// In the order of their turns.
    due: VecDeque<SearchedQueue>,
    /// These could not go on, and try again at the next tick.
    stalled: BTreeSet<SearchedQueue>,
    /// These wait for the disk, with the messages that they need. The reads of the first [`MAX_READS`] have begun.
    reading: VecDeque<UnreadMessages>,
    /// See [`Searches::admit_page`].
    pages: VecDeque<QueueEffect>,
    /// Jobs share it.
    pub(super) budget: SearchBudget,
    cache: PropertyCache,
}

struct UnreadMessages {
    of: SearchedQueue,
    messages: Vec<Bookmark>,
    is_requested: bool,
}

impl Searches {
    pub(super) fn wake(&mut self, queue: SearchedQueue) {
        if !std::mem::replace(&mut self.all.entry(queue).or_default().is_due, true) {
            self.due.push_back(queue);
        }
    }

    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.all.retain(|queue, _| queue.group != group);
        self.due.retain(|queue| queue.group != group);
        self.reading.retain(|unread| unread.of.group != group);
        self.cache.forget(group);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.due.is_empty() || !self.pages.is_empty()).then(|| self.budget.refills_at())
    }

    /// Whether a browser may have its page of a transient queue now. If not, the reply is sent later. Such a queue
    /// responds at once, so a browser that selects nothing would otherwise read all of it in one round.
    pub(super) fn admit_page(&mut self, reply: &QueueEffect, now: Instant) -> bool {
        let is_admitted = self.budget.has_steps(now);
        match is_admitted {
            true => self.budget.spend(TURN_STEPS),
            false => self.pages.push_back(reply.clone()),
        }
        is_admitted
    }
}

struct GroupMessages<'a> {
    group: RaftGroupId,
    leaders: &'a mut Leaders,
    cluster: &'a mut Cluster,
    cx: &'a mut Cx,
    failure: Option<ContentUnavailable>,
}

impl MessageSource for GroupMessages<'_> {
    fn machine(&self) -> Option<&QueueMachine> {
        self.leaders.queue_machine(self.group, self.cluster)
    }

    fn properties(&mut self, message: MessageRef, steps: &mut usize) -> Option<Properties> {
        let Self { group, leaders, cluster, cx, failure } = self;
        if let Some(known) = leaders.searches.cache.get(*group, message) {
            return Some(known);
        }
        let entry = |of: &Leaders| of.leaderships.last_payload.as_ref().map(|(_, index, bytes)| (*index, bytes.len()));
        let before = entry(leaders);
        let content = leaders.content(*group, message, cluster, cx).map_err(|why| *failure = Some(why)).ok()?;
        let read_bytes = entry(leaders).filter(|now| Some(*now) != before).map_or(0, |(_, bytes)| bytes);
        *steps += COPY_STEPS + read_bytes / READ_STEP_BYTES;
        // A slice would keep the whole entry in memory.
        let properties = Properties::parse(Bytes::copy_from_slice(&content.properties)).unwrap_or_default();
        leaders.searches.cache.insert(*group, message, properties.clone(), &cx.config.budgets);
        Some(properties)
    }
}

impl Leaders {
    /// Begins the searches of a group that this member has begun to serve.
    pub(super) fn take_over_searches(&mut self, group: RaftGroupId, cluster: &Cluster) {
        planted_bug!(SearchNotTakenOver => return);
        let Some(machine) = self.queue_machine(group, cluster) else { return };
        let queues = machine.queues().map(|(queue, _)| queue).filter(|queue| machine.needs_assignments(*queue));
        for queue in Vec::from_iter(queues) {
            self.searches.wake(SearchedQueue { group, queue });
        }
    }

    /// Gives the due searches their turns, as far as the budget goes. Returns true if any had one.
    pub(crate) fn run_searches(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.searches.next_deadline().is_none() || !self.searches.budget.has_steps(cx.now) {
            return false;
        }
        if let Some(reply) = self.searches.pages.pop_front() {
            self.route_effect(cluster.local.transient_group(), 0, reply, cluster, cx);
        }
        if let Some(queue) = self.searches.due.pop_front() {
            self.searches.all.entry(queue).or_default().is_due = false;
            self.search(queue, cluster, cx);
        }
        true
    }

    fn search(&mut self, searched: SearchedQueue, cluster: &mut Cluster, cx: &mut Cx) {
        let SearchedQueue { group, queue } = searched;
        let is_transient = group == cluster.local.transient_group();
        let is_reading = self.searches.reading.iter().any(|unread| unread.of == searched);
        if is_reading || !is_transient && !self.leaderships.is_adopted(group) {
            return;
        }
        if cluster.is_frozen(cx) {
            self.searches.stalled.insert(searched);
            return;
        }
        let mut planner = std::mem::take(&mut self.searches.all.entry(searched).or_default().planner);
        let mut messages = GroupMessages { group, leaders: self, cluster, cx, failure: None };
        let (plan, failure) = (planner.plan(queue, &mut messages, TURN_STEPS), messages.failure);
        self.searches.all.entry(searched).or_default().planner = planner;
        self.searches.budget.spend(plan.steps);
        match plan.assignment.map(|assignment| QueueCommand::Assign { queue, assignment }) {
            Some(command) if is_transient => self.transient_command(command),
            command => self.propose_own(group, Vec::from_iter(command), cluster, cx),
        }
        match plan.progress {
            Progress::Done => {}
            Progress::OutOfSteps => self.searches.wake(searched),
            Progress::Unread(messages) if failure == Some(ContentUnavailable::OnDisk) => {
                self.searches.reading.push_back(UnreadMessages { of: searched, messages, is_requested: false });
                self.request_search_reads(cluster, cx);
            }
            // The replica is being repaired. Passing the message would strand it.
            Progress::Unread(_) => drop(self.searches.stalled.insert(searched)),
        }
    }

    fn request_search_reads(&mut self, cluster: &Cluster, cx: &mut Cx) {
        let mut reading = std::mem::take(&mut self.searches.reading);
        for unread in reading.iter_mut().take(MAX_READS).filter(|unread| !unread.is_requested) {
            unread.is_requested = true;
            self.read_for(DeferredRequest::Search(unread.of), unread.messages.iter().map(|it| it.at), cluster, cx);
        }
        self.searches.reading = reading;
    }

    /// Entries that were read last only for this round, so their messages' properties go into the cache now.
    pub(super) fn search_read(&mut self, searched: SearchedQueue, cluster: &mut Cluster, cx: &mut Cx) {
        let place = self.searches.reading.iter().position(|unread| unread.of == searched);
        let Some(unread) = place.and_then(|place| self.searches.reading.remove(place)) else { return };
        let (mut steps, mut left_bytes) = (0, property_cache::generation_bytes(&cx.config.budgets) / MAX_READS);
        let mut source = GroupMessages { group: searched.group, leaders: self, cluster, cx, failure: None };
        for message in unread.messages {
            if source.machine().is_some_and(|machine| machine.is_ready(searched.queue, message)) {
                let bytes = source.properties(message.at, &mut steps).map(|it| property_cache::bytes_of(&it));
                let left = bytes.and_then(|bytes| left_bytes.checked_sub(bytes));
                let Some(left) = left.filter(|_| steps < 4 * TURN_STEPS) else { break };
                left_bytes = left;
            }
        }
        self.searches.budget.spend(steps);
        self.searches.wake(searched);
        self.request_search_reads(cluster, cx);
    }

    pub(crate) fn tick_searches(&mut self, cluster: &Cluster, cx: &mut Cx) {
        let mut all = std::mem::take(&mut self.searches.all);
        all.retain(|it, _| self.queue_machine(it.group, cluster).is_some_and(|of| of.needs_assignments(it.queue)));
        self.searches.all = all;
        for queue in std::mem::take(&mut self.searches.stalled) {
            self.searches.wake(queue);
        }
        self.request_search_reads(cluster, cx);
        self.searches.cache.tick(cx.now);
    }
}
