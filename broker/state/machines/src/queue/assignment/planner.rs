//! The search with which a queue's leader finds messages for its consumers.
//!
//! Consumers of one priority take turns, and a turn examines one message. So equal consumers share the messages, and
//! one that searches a long backlog does not hold up the others.
//!
//! Work is counted in *steps*, since there is no clock here. A step is about as much work as reading [`STEP_BYTES`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_amqp_codec::Properties;

use super::cursor::Cursor;
use super::delivery::{Assignment, Drain, Pick};
use super::group_owners::Membership;
use super::rules::DeliveryRules;
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::queue::message_record::MessageRecord;
use crate::queue::state::Queue;
use crate::queue::{Bookmark, QueueMachine};
use crate::selector::{MessageFields, Selector};
use crate::snapshot::digest;

const STEP_BYTES: usize = 256;
/// How many records are unpacked for a consumer at a time.
const LOOK_AHEAD: usize = 32;
/// The most messages in [`Progress::Unread`].
const READ_AHEAD: usize = 1024;

/// What a planner reads. The machine must not change during a call of [`Planner::plan`].
pub trait MessageSource {
    fn machine(&self) -> Option<&QueueMachine>;

    /// `None` if they cannot be read now. Adds its work to `steps`.
    fn properties(&mut self, message: MessageRef, steps: &mut usize) -> Option<Properties>;
}

#[derive(Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// There is nothing to do until the queue's next [`crate::queue::QueueEffect::AssignmentDue`].
    #[default]
    Done,
    OutOfSteps,
    /// The first of these messages could not be read, and the others are needed next.
    Unread(Vec<Bookmark>),
}

#[derive(Debug, Default)]
pub struct Plan {
    /// It must be proposed, or the planner dropped. The next one is made only after it was applied.
    pub assignment: Option<Assignment>,
    pub progress: Progress,
    pub steps: usize,
}

#[derive(Debug, Default)]
enum Filter {
    #[default]
    Unparsed,
    Everything,
    Selector(Box<Selector>),
    /// Only a newer member can read the selector.
    Nothing,
}

#[derive(Debug, Default)]
struct Seeker {
    cursor: Cursor,
    filter: Filter,
    last_turn: u64,
}

/// The state of one queue's search. A new one begins at the head of the queue, which is always correct.
#[derive(Debug, Default)]
pub struct Planner {
    /// The number of the change log to which the cursors refer.
    log: u64,
    /// That log's count of assignments once the last one is applied.
    awaited: u64,
    seekers: BTreeMap<ConsumerId, Seeker>,
    turns: u64,
}

/// A consumer with capacity, during one plan.
struct Taker {
    id: ConsumerId,
    capacity: u64,
    ahead: VecDeque<MessageRecord>,
    has_caught_up: bool,
}

/// One plan while it is made.
struct Search<'a> {
    source: &'a mut dyn MessageSource,
    queue: QueueId,
    keeps_groups: bool,
    assignment: Assignment,
    picked: BTreeSet<MessageRef>,
    new_owners: BTreeMap<u64, ConsumerId>,
    steps: usize,
}

fn queue_in(source: &dyn MessageSource, id: QueueId) -> Option<(&Queue, &DeliveryRules)> {
    let queue = source.machine()?.queues.get(&id)?;
    Some((queue, queue.rules.as_deref()?))
}

fn place_of(message: &MessageRecord) -> Bookmark {
    Bookmark { priority: message.priority, at: message.at }
}

impl Planner {
    /// Searches for about `max_steps`, but at least for one turn.
    pub fn plan(&mut self, id: QueueId, source: &mut dyn MessageSource, max_steps: usize) -> Plan {
        let Some((queue, rules)) = queue_in(source, id) else { return Plan::default() };
        let Some(log) = &queue.ready.changes else { return Plan::default() };
        if log.number != self.log {
            *self = Planner { log: log.number, ..Planner::default() };
        }
        if log.assignments < self.awaited {
            return Plan::default();
        }
        let (applied, keeps_groups, consumers) = (log.assignments, rules.keeps_groups(), queue.consumers.len());
        let classes = self.takers(queue);
        let (assignment, picked, new_owners) = Default::default();
        let mut search = Search { source, queue: id, keeps_groups, assignment, picked, new_owners, steps: 0 };
        let mut results = classes.into_values().map(|class| self.take_turns(class, &mut search, max_steps));
        let progress = results.find(|progress| *progress != Progress::Done).unwrap_or_default();
        let assignment = Some(search.assignment).filter(|it| *it != Assignment::default());
        let assignment = assignment.map(|it| Assignment { log: self.log, ..it });
        self.awaited = applied + u64::from(assignment.is_some());
        Plan { assignment, progress, steps: search.steps + consumers }
    }

    /// The consumers with capacity, by priority and in the order of their turns.
    fn takers(&mut self, queue: &Queue) -> BTreeMap<Reverse<i32>, VecDeque<Taker>> {
        self.seekers.retain(|id, _| queue.consumers.get(id).is_some_and(|consumer| !consumer.cancelled));
        let mut classes: BTreeMap<Reverse<i32>, VecDeque<Taker>> = BTreeMap::new();
        for (&id, consumer) in &queue.consumers {
            if let capacity @ 1.. = queue.capacity_of(&id) {
                let taker = Taker { id, capacity, ahead: VecDeque::new(), has_caught_up: false };
                classes.entry(Reverse(consumer.priority)).or_default().push_back(taker);
            }
        }
        for class in classes.values_mut() {
            class.make_contiguous().sort_by_cached_key(|it| self.seekers.get(&it.id).map_or(0, |it| it.last_turn));
        }
        classes
    }

    fn take_turns(&mut self, mut takers: VecDeque<Taker>, search: &mut Search, max_steps: usize) -> Progress {
        while let Some(mut taker) = takers.pop_front() {
            if search.steps > max_steps {
                return Progress::OutOfSteps;
            }
            let seeker = self.seekers.entry(taker.id).or_default();
            let Some(message) = search.next_for(&mut taker, seeker) else { continue };
            if search.examine(&message, &mut taker, seeker).is_none() {
                let ahead = queue_in(search.source, search.queue).map(|(queue, _)| seeker.cursor.ahead(&queue.ready));
                return Progress::Unread(
                    ahead.into_iter().flatten().take(READ_AHEAD).map(|it| place_of(&it)).collect(),
                );
            }
            seeker.cursor.pass(&message);
            self.turns += 1;
            seeker.last_turn = self.turns;
            takers.extend(Some(taker).filter(|taker| taker.capacity > 0));
        }
        Progress::Done
    }
}

impl Search<'_> {
    /// The next message that no other consumer gets. A consumer that has nothing new to look at costs no step, or many
    /// idle ones could use up every plan.
    fn next_for(&mut self, taker: &mut Taker, seeker: &mut Seeker) -> Option<MessageRecord> {
        loop {
            if taker.ahead.is_empty() {
                self.look_ahead(taker, seeker);
            }
            let message = taker.ahead.pop_front()?;
            self.steps += 1;
            if !self.picked.contains(&message.at) {
                return Some(message);
            }
            seeker.cursor.pass(&message);
        }
    }

    fn look_ahead(&mut self, taker: &mut Taker, seeker: &mut Seeker) {
        let Some((queue, rules)) = queue_in(self.source, self.queue) else { return };
        if let Some(log) = queue.ready.changes.as_ref().filter(|_| !taker.has_caught_up) {
            self.steps += seeker.cursor.catch_up(log, &queue.ready);
            taker.has_caught_up = true;
        }
        if let Filter::Unparsed = seeker.filter {
            seeker.filter = rules.selectors.get(&taker.id).map_or(Filter::Everything, |text| {
                self.steps += text.len() / 4;
                Selector::parse(text).map_or(Filter::Nothing, |selector| Filter::Selector(selector.into()))
            });
        }
        taker.ahead.extend(seeker.cursor.ahead(&queue.ready).take(LOOK_AHEAD));
        if let Some(Drain::Searching { ticket }) = rules.drains.get(&taker.id).filter(|_| taker.ahead.is_empty()) {
            self.assignment.exhausted.push((taker.id, *ticket));
        }
    }

    /// Picks the message if the consumer may have it. `None` if it cannot be read.
    fn examine(&mut self, message: &MessageRecord, taker: &mut Taker, seeker: &mut Seeker) -> Option<()> {
        let selector = match &seeker.filter {
            Filter::Everything => None,
            Filter::Selector(selector) => Some(selector),
            Filter::Unparsed | Filter::Nothing => return Some(()),
        };
        let mut membership = None;
        if selector.is_some() || self.keeps_groups {
            let properties = self.source.properties(message.at, &mut self.steps)?;
            let bytes = properties.as_bytes().len() + selector.map_or(0, |it| it.effort(&properties));
            self.steps += bytes.div_ceil(STEP_BYTES);
            let fields = MessageFields::of(&properties, message.times_delivered());
            if selector.is_some_and(|selector| !selector.selects(&fields)) {
                return Some(());
            }
            let name = if self.keeps_groups { fields.group() } else { None };
            membership = name.map(|name| Membership { group: digest(&name), is_last: fields.closes_group() });
        }
        if membership.is_some_and(|it| self.claim(it.group, taker.id) != taker.id) {
            seeker.cursor.withhold(message);
        } else {
            taker.capacity -= 1;
            self.picked.insert(message.at);
            self.assignment.picks.push(Pick { consumer: taker.id, message: place_of(message), membership });
        }
        Some(())
    }

    /// The group's consumer, which is `candidate` if it had none.
    fn claim(&mut self, group: u64, candidate: ConsumerId) -> ConsumerId {
        let known = queue_in(self.source, self.queue).and_then(|(_, rules)| rules.owners.of(group));
        known.unwrap_or_else(|| *self.new_owners.entry(group).or_insert(candidate))
    }
}
