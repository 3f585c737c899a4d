//! Tracks the publisher confirms of one channel.

use std::collections::BTreeSet;
use std::ops::Range;

use holdfast_amqp_codec::Method;

use crate::outbox::Outbox;

/// The space for results that is kept between flushes.
const KEPT_RESULTS: usize = 512;

/// The publisher confirms of one channel. The engine resolves publishes in any order. Publishes up to the first
/// unresolved one are acknowledged together, with `multiple`. Later ones are acknowledged singly, as in RabbitMQ.
#[derive(Debug)]
pub(crate) struct Confirms {
    /// Number of publishes before `confirm.select`. They have no confirm number.
    before: u64,
    /// The latest unresolved publishes. While results come in order, there are no others.
    latest: Range<u64>,
    /// The unresolved publishes before `latest`.
    earlier: BTreeSet<u64>,
    resolved: Vec<Resolved>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Resolved {
    seq: u64,
    accepted: bool,
}

impl Confirms {
    pub fn new(published_before: u64) -> Confirms {
        Confirms { before: published_before, latest: 0..0, earlier: BTreeSet::new(), resolved: Vec::new() }
    }

    pub fn published(&mut self, seq: u64) {
        if seq != self.latest.end {
            self.earlier.extend(std::mem::replace(&mut self.latest, seq..seq));
        }
        self.latest.end += 1;
    }

    /// Whether publishes are unconfirmed.
    pub fn are_owed(&self) -> bool {
        !self.latest.is_empty() || !self.earlier.is_empty()
    }

    /// Forgets this publish and all later ones. They were dropped, and get no confirm.
    pub fn forget_from(&mut self, seq: u64) {
        self.earlier.split_off(&seq);
        self.latest.end = seq.clamp(self.latest.start, self.latest.end);
    }

    /// Records the result of a publish. Returns false if the client awaits no result.
    pub fn resolve(&mut self, seq: u64, accepted: bool) -> bool {
        let is_latest = self.latest.contains(&seq);
        if is_latest {
            self.earlier.extend(self.latest.start..seq);
            self.latest.start = seq + 1;
        }
        let is_awaited = is_latest || self.earlier.remove(&seq);
        if is_awaited {
            self.resolved.push(Resolved { seq, accepted });
        }
        is_awaited
    }

    /// The number of results since the last flush.
    pub fn unsent(&self) -> usize {
        self.resolved.len()
    }

    pub fn flush(&mut self, channel: u16, out: &mut Outbox) {
        self.resolved.sort_unstable();
        let gap = self.earlier.first().copied().or(self.latest.clone().next()).unwrap_or(u64::MAX);
        let mut run_start = 0;
        for at in 0..self.resolved.len() {
            let this = self.resolved[at];
            let joins_next =
                self.resolved.get(at + 1).is_some_and(|next| next.seq < gap && next.accepted == this.accepted);
            if this.seq < gap && joins_next {
                continue;
            }
            let (delivery_tag, multiple) = (this.seq - self.before, at > run_start);
            out.method(
                channel,
                &if this.accepted {
                    Method::BasicAck { delivery_tag, multiple }
                } else {
                    Method::BasicNack { delivery_tag, multiple, requeue: false }
                },
            );
            run_start = at + 1;
        }
        self.resolved.clear();
        self.resolved.shrink_to(KEPT_RESULTS);
    }
}

#[cfg(test)]
#[path = "confirms_tests.rs"]
mod tests;
