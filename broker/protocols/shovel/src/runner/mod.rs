//! Runs one shovel or federation link: consumes messages from its source, and publishes them to its destination.
//!
//! [`Runner::handle`] only takes note of what has happened. [`Runner::poll`] then does all that follows from it, so that
//! many messages share one write and one acknowledgement.
//!
//! - `events_and_actions`: events and actions
//! - `connection_state`, `connection_handling`: the two connections, and what is done on both alike
//! - `source`, `delete_after`: the consumer, and how much it is to take
//! - `message_buffer`: the messages in between
//! - `destination`: the publisher
//! - `graceful_shutdown`: the orderly end
//! - `error_messages`: causes and advice
//! - `planted_bugs`: deliberate bugs that the simulator must find

mod connection_handling;
mod connection_state;
mod delete_after;
mod destination;
mod error_messages;
mod events_and_actions;
mod graceful_shutdown;
mod message_buffer;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod source;

use std::collections::VecDeque;

use self::connection_state::{Connection, Endpoint};
use self::delete_after::Quota;
use self::destination::Destination;
pub use self::events_and_actions::{Action, Event, RunnerContext};
use self::graceful_shutdown::Shutdown;
use self::message_buffer::MessageBuffer;
use self::source::Source;
use crate::declare_and_rewrite::ShovelRoute;
use crate::deduplication::Deduplicator;
use crate::federation;
use crate::link_behavior::{Consumer, Route, StopReason};
use crate::link_config::{LinkKind, Plan, Transfer};
use crate::status::{Counts, Problem, Side, State, Status};
use crate::uri::Uri;

const SIDES: [Side; 2] = [Side::Destination, Side::Source];
/// The same problem is not logged again within this time.
const QUIET_US: u64 = 60_000_000;

pub struct Runner {
    context: RunnerContext,
    transfer: Transfer,
    route: Box<dyn Route>,
    /// What the route has last wanted to consume, and on which side it must be asked for calls.
    wanted: Option<Consumer>,
    may_have_calls: [bool; 2],
    /// By `Side`.
    ends: [Endpoint; 2],
    source: Source,
    quota: Quota,
    held: MessageBuffer,
    deduplicator: Deduplicator,
    destination: Destination,
    is_over_budget: bool,
    ending: Option<Shutdown>,
    /// What the route is told once the last message has left.
    last_word: Option<StopReason>,
    counts: Counts,
    last_problem: Option<Problem>,
    logged_us: u64,
    /// Whether the log's last line about this link is a problem.
    must_log_recovery: bool,
    now_us: u64,
    wall_ms: u64,
    /// Whether an event has come since the last look at everything.
    has_new_events: bool,
    actions: VecDeque<Action>,
}

impl Runner {
    pub fn new(plan: Plan, context: RunnerContext, now_us: u64) -> Self {
        let actions = plan.warnings().into_iter().map(|text| Action::Log { is_warning: true, text }).collect();
        let (route, transfer, uris, quota): (Box<dyn Route>, _, _, _) = match plan {
            Plan::Shovel(shovel) => {
                let (transfer, uris) =
                    (shovel.transfer, [shovel.source.uris.clone().into(), shovel.destination.uris.clone().into()]);
                let quota = Quota::new(shovel.delete_after, shovel.delete_after_duration);
                (Box::new(ShovelRoute::new(*shovel, &context.name, &context.cluster_name)), transfer, uris, quota)
            }
            Plan::Federation(upstream) => {
                let here = Uri { vhost: Some(context.name.vhost.clone()), ..Uri::default() };
                let route = federation::route(&context.name, &upstream, &context.cluster_name);
                (route, upstream.transfer, [upstream.uris, [here].into()], Quota::default())
            }
        };
        let [sources, destinations] = uris;
        Self {
            ends: [
                Endpoint::new(Side::Source, sources, context.seed),
                Endpoint::new(Side::Destination, destinations, context.seed),
            ],
            deduplicator: Deduplicator::new(&context.name, transfer.ack_mode),
            context,
            transfer,
            route,
            wanted: None,
            may_have_calls: [false; 2],
            source: Source::default(),
            quota,
            held: MessageBuffer::default(),
            destination: Destination::default(),
            is_over_budget: false,
            ending: None,
            last_word: None,
            counts: Counts::default(),
            last_problem: None,
            logged_us: 0,
            must_log_recovery: false,
            now_us,
            wall_ms: 0,
            has_new_events: true,
            actions,
        }
    }

    pub fn handle(&mut self, now_us: u64, wall_ms: u64, event: Event) {
        (self.now_us, self.wall_ms, self.has_new_events) = (now_us, wall_ms, true);
        match event {
            Event::Connected { side, password } => self.ends[side as usize].connected(now_us, password, &self.context),
            Event::Bytes { side, bytes } => self.read(side, bytes),
            Event::Written { side, total } => {
                self.end(side).session.written = total;
                if side == Side::Destination {
                    self.destination_written();
                }
            }
            Event::Closed { side, problem } => self.closed(side, problem),
            Event::Local(local) => {
                self.route.local(local);
                self.route_changed();
            }
            Event::OverBudget(is_over_budget) => self.is_over_budget = is_over_budget,
            Event::Stop(reason) => self.stop(reason),
        }
    }

    /// The next action. This also does what is due.
    pub fn poll(&mut self, now_us: u64) -> Option<Action> {
        if self.actions.is_empty() && (self.has_new_events || self.next_deadline().is_some_and(|at_us| at_us <= now_us))
        {
            (self.now_us, self.has_new_events) = (now_us, false);
            self.advance();
        }
        self.actions.pop_front()
    }

    fn advance(&mut self) {
        SIDES.into_iter().for_each(|side| self.watch_time(side));
        if !self.is_closing() {
            SIDES.into_iter().for_each(|side| self.make_calls(side));
            self.publish();
            self.acknowledge(self.ending.is_some());
            self.watch_quota();
            self.reconcile_consumer();
            // The route may have been checked.
            self.make_calls(Side::Source);
        }
        self.apply_backpressure();
        self.advance_shutdown();
        for side in SIDES {
            if self.may_dial(side) {
                self.ends[side as usize].dial_if_due(self.now_us, &mut self.actions);
            }
            self.ends[side as usize].flush(self.now_us, &mut self.actions);
        }
        if self.must_log_recovery && self.ending.is_none() && self.state() == State::Running {
            self.must_log_recovery = false;
            self.actions.push_back(Action::Log { is_warning: false, text: "runs".to_owned() });
        }
    }

    /// The source is not connected while there is no place for its messages.
    fn may_dial(&self, side: Side) -> bool {
        self.ending.is_none() && (side == Side::Destination || self.is_destination_ready() || self.route.collects())
    }

    /// When [`Runner::poll`] has something to do without an event. An idle link between local ends has no such time.
    pub fn next_deadline(&self) -> Option<u64> {
        if self.has_new_events || !self.actions.is_empty() {
            return Some(self.now_us);
        }
        let of_ends = SIDES.into_iter().flat_map(|side| {
            let end = &self.ends[side as usize];
            let own = match &end.connection {
                Connection::None { until_us } => self.may_dial(side).then_some(*until_us),
                Connection::Dialling => None,
                Connection::Made(client) => client.next_deadline(),
            };
            [own, end.late_at_us()]
        });
        // A link that ends does not count its queue any more, although it may still get messages.
        let count_at_us = self.quota.count_at_us.filter(|_| self.ending.is_none());
        let of_work = [
            self.destination.next_deadline(),
            self.source.check_at_us,
            self.source.overflows_at_us,
            count_at_us,
            self.quota.ends_at_us,
        ];
        let of_work = of_work.into_iter().filter(|_| !self.is_closing());
        of_ends.chain(of_work).chain(self.ending.map(|farewell| farewell.next_deadline())).flatten().min()
    }

    pub fn state(&self) -> State {
        if self.ending.is_some_and(|farewell| farewell.has_ended()) {
            State::Ended
        } else if self.ends.iter().any(|end| end.problem.is_some()) {
            State::Down
        } else if self.blocker().is_some() {
            State::Blocked
        } else if self.ends.iter().all(|end| end.session.works_since_us.is_some()) {
            State::Running
        } else {
            State::Starting
        }
    }

    /// Whether the link has prepared its source, and consumes there or is about to.
    pub fn consumes(&self) -> bool {
        self.wanted.is_some()
    }

    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// The memory of messages that are held, arriving, or not written yet.
    pub fn held_bytes(&self) -> u64 {
        self.held.bytes() + self.ends.iter().map(|end| end.input_bytes() + end.unwritten_bytes()).sum::<u64>()
    }

    pub fn status(&self) -> Status {
        let [source, destination] = &self.ends;
        let present = destination.problem.as_ref().or(source.problem.as_ref()).or(self.blocker());
        let state = self.state();
        Status {
            state,
            problem: present.filter(|_| state != State::Ended).or(self.last_problem.as_ref()).cloned(),
            source_uri: source.uri().to_string(),
            destination_uri: destination.uri().to_string(),
            counts: self.counts,
            pending: (self.held.len() + self.source.unacknowledged()) as u64,
            backlog: self.quota.backlog,
            remaining: self.quota.remaining,
            // After a cut, the upstream's own consumers get the messages that a queue's link could not acknowledge.
            repeats_nothing: self.deduplicator.is_duplicate_free()
                && !matches!(self.context.name.kind, LinkKind::Queue { .. }),
        }
    }

    fn end(&mut self, side: Side) -> &mut Endpoint {
        &mut self.ends[side as usize]
    }

    /// Keeps a problem for the status, and logs it unless it is the same as shortly before.
    fn report(&mut self, problem: Problem) {
        let is_repeated = self.last_problem.as_ref() == Some(&problem) && self.now_us < self.logged_us + QUIET_US;
        // A peer can cause many problems with the bytes of one read.
        if !is_repeated && self.actions.len() < 16 {
            (self.logged_us, self.must_log_recovery) = (self.now_us, true);
            let text = format!("{}; {}", problem.cause, problem.advice);
            self.actions.push_back(Action::Log { is_warning: true, text });
        }
        self.last_problem = Some(problem);
    }
}
