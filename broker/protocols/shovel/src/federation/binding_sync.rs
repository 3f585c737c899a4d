//! Copies a federated exchange's bindings to the upstream broker, so that the upstream forwards only the messages
//! wanted here.
//!
//! The bindings lead to the federation link's internal exchange at the upstream, the collector.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use super::hop_headers::{self, BOUND_FROM, Site};
use super::{Binding, table};

/// The most calls that are under way at once.
const BATCH: usize = 200;

/// Bindings by their key and the encoding of their arguments. Those that differ only in their destination are one.
type Bindings = BTreeMap<(ShortStr, Bytes), FieldTable>;

/// What a link adds to the bindings that it passes on.
pub(super) struct Stamp {
    pub(super) here: Site,
    pub(super) upstream: Site,
    /// The local virtual host and exchange, and the collector's letter. The letter makes the bindings of two collectors
    /// differ, which RabbitMQ needs to pass them on: it does not count equal ones.
    pub(super) exchange: String,
    pub(super) max_hops: u16,
}

impl Stamp {
    /// The arguments of a binding at the upstream. `None` if it has made all its hops, or comes from there.
    fn passed_on(&self, arguments: &FieldTable) -> Option<FieldTable> {
        let stops = hop_headers::hops(arguments, BOUND_FROM);
        let before = stops.first().and_then(|stop| hop_headers::field(stop, "hops")?.as_i64());
        let hops = before.map_or(i64::MAX, |hops| hops.saturating_sub(1)).min(i64::from(self.max_hops));
        if hops < 1 || self.upstream.is_in(&stops) {
            return None;
        }
        let hops = FieldValue::I16(i16::try_from(hops).unwrap_or(i16::MAX));
        let stop = table(self.here.entries().chain([("exchange", FieldValue::text(&self.exchange)), ("hops", hops)]));
        let arguments = hop_headers::extended(arguments, BOUND_FROM, stop, stops);
        // With `all-with-x`, a message would need the trail as a header. `all` lets more pass, and the local binding decides.
        if arguments.get("x-match") == Some(FieldValue::text("all-with-x")) {
            return Some(hop_headers::with(&arguments, "x-match", FieldValue::text("all")));
        }
        Some(arguments)
    }
}

pub(super) struct BindingSync {
    source: ShortStr,
    collector: ShortStr,
    stamp: Stamp,
    wanted: Bindings,
    given: Bindings,
    /// Where [`BindingSync::repetition`] goes on.
    repeated: usize,
}

impl BindingSync {
    pub(super) fn new(source: ShortStr, collector: ShortStr, stamp: Stamp, local: &[Binding]) -> BindingSync {
        let mut mirror =
            BindingSync { source, collector, stamp, wanted: Bindings::new(), given: Bindings::new(), repeated: 0 };
        mirror.want(local);
        mirror
    }

    pub(super) fn want(&mut self, local: &[Binding]) {
        let passed_on = |binding: &Binding| {
            let arguments = self.stamp.passed_on(&binding.arguments)?;
            Some(((binding.key.clone(), arguments.as_bytes().clone()), arguments))
        };
        self.wanted = local.iter().filter_map(passed_on).collect();
    }

    /// True if the collector has been given every binding that it should have.
    pub(super) fn is_filled(&self) -> bool {
        self.wanted.keys().all(|key| self.given.contains_key(key))
    }

    /// The next calls, which count as done. Bindings are removed only after all new ones are there, since a new one may
    /// replace an old one for the same messages.
    pub(super) fn changes(&mut self) -> Vec<Method> {
        let new = self.wanted.iter().filter(|(key, _)| !self.given.contains_key(key)).take(BATCH);
        let new: Bindings = new.map(|(key, arguments)| (key.clone(), arguments.clone())).collect();
        let mut calls: Vec<Method> = new.iter().map(|((key, _), arguments)| self.bind(key, arguments)).collect();
        self.given.extend(new);
        let stale = self.given.extract_if(.., |key, _| !self.wanted.contains_key(key)).take(BATCH - calls.len());
        calls.extend(stale.map(|((routing_key, _), arguments)| Method::ExchangeUnbind {
            destination: self.collector.clone(),
            source: self.source.clone(),
            routing_key,
            no_wait: false,
            arguments,
        }));
        calls
    }

    /// Some of the given bindings once more, each in its turn. An exchange that is deleted and declared again has lost
    /// them, and nothing tells of that.
    pub(super) fn repetition(&mut self) -> Vec<Method> {
        let from = if self.repeated < self.given.len() { self.repeated } else { 0 };
        self.repeated = from + BATCH;
        self.given.iter().skip(from).take(BATCH).map(|((key, _), arguments)| self.bind(key, arguments)).collect()
    }

    fn bind(&self, key: &ShortStr, arguments: &FieldTable) -> Method {
        Method::ExchangeBind {
            destination: self.collector.clone(),
            source: self.source.clone(),
            routing_key: key.clone(),
            no_wait: false,
            arguments: arguments.clone(),
        }
    }
}
