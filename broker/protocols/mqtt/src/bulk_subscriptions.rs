//! Subscribes and unsubscribes many filters at once, for clients such as Home Assistant that have thousands.
//!
//! A channel makes one call at a time, and each binding or search for retained messages waits for a write to the disks.
//! So such a client gets further channels, called lanes, whose calls share those writes.

use std::collections::BTreeMap;
use std::ops::Range;

use holdfast_amqp_codec::Method;
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use rmqtt_codec::v5::SubscribeAckReason;

use crate::connection::{Mqtt, RETAINED_CHANNEL, Task};
use crate::subscriptions::{MAX_SUBSCRIPTIONS, Options, RequestedFilter, Subscription, bind, failure_of};
use crate::topics_to_routing_keys::{is_filter, shared};

/// A lane takes a channel's memory, so a client gets lanes only after a packet with this many filters.
const MANY_FILTERS: usize = 100;
/// The channels of shared subscriptions are below these.
pub(crate) const BINDING_LANES: Range<u16> = 1900..1964;
const SEARCH_LANES: Range<u16> = 1964..1996;

#[derive(Debug, Default)]
pub(crate) struct Lanes {
    are_used: bool,
    /// The lanes whose bindings were refused, until their filters' results are due.
    refused: BTreeMap<u16, SubscribeAckReason>,
}

impl Lanes {
    pub(crate) fn packet_has(&mut self, filters: usize) {
        self.are_used |= filters >= MANY_FILTERS;
    }

    pub(crate) fn for_searches(&self) -> Range<u16> {
        if self.are_used { SEARCH_LANES } else { RETAINED_CHANNEL..RETAINED_CHANNEL + 1 }
    }

    pub(crate) fn are_used(&self) -> bool {
        self.are_used
    }

    pub(crate) fn refuse(&mut self, lane: u16, refusal: &Refusal) {
        self.refused.insert(lane, failure_of(refusal));
    }
}

/// Tasks that make the calls in the lanes, and then wait for all of them.
pub(crate) fn tasks_in_lanes(calls: Vec<Method>) -> impl Iterator<Item = Task> {
    let used = BINDING_LANES.take(calls.len());
    let each = |(call, lane)| [Task::Await(lane), Task::Send(lane, call)];
    calls.into_iter().zip(BINDING_LANES.cycle()).flat_map(each).chain(used.map(Task::Await))
}

impl Mqtt {
    /// Whether one binding is all that the filter needs.
    pub(crate) fn fits_a_lane(&self, RequestedFilter { filter, options, .. }: &RequestedFilter) -> bool {
        let all = self.subscriptions.by_filter();
        let is_unchanged =
            |known: &Subscription| matches!(&known.bindings[..], [only] if Options::of(only) == *options);
        self.lanes.are_used
            && self.has_queue
            && is_filter(filter)
            && shared(filter).is_none()
            && all.get(filter).map_or(all.len() + BINDING_LANES.len() <= MAX_SUBSCRIPTIONS, is_unchanged)
    }

    /// Binds this filter, and those of the next tasks that fit lanes too. The HTTP back end is told one QoS for all.
    pub(crate) fn subscribe_in_lanes(&mut self, first: RequestedFilter, session: &mut Session) {
        let mut batch = vec![first];
        while batch.len() < BINDING_LANES.len()
            && let Some(Task::Subscribe(next)) = self.tasks.front()
            && self.fits_a_lane(next)
            && batch.iter().all(|it| it.options.qos == next.options.qos && it.filter != next.filter)
            && let Some(Task::Subscribe(next)) = self.tasks.pop_front()
        {
            batch.push(next);
        }
        let mut tasks = Vec::new();
        for (requested, lane) in batch.into_iter().zip(BINDING_LANES) {
            let RequestedFilter { filter, options, .. } = &requested;
            self.record_options(*options);
            let known = self.subscriptions.by_filter().get(filter).and_then(|known| known.bindings.first().cloned());
            let arguments = known.unwrap_or_else(|| options.arguments(filter));
            session.send(lane, bind(self.queue.clone(), filter, arguments.clone()));
            let subscription = Subscription::new(*options, vec![arguments]);
            tasks.extend([Task::Await(lane), Task::Bound(lane, requested, subscription)]);
        }
        self.do_first(tasks);
    }

    /// The lane's call has ended.
    pub(crate) fn bound(&mut self, lane: u16, requested: RequestedFilter, subscription: Subscription) {
        match self.lanes.refused.remove(&lane) {
            Some(failure) => self.add_result(failure),
            None => self.subscribed(requested, subscription),
        }
    }
}
