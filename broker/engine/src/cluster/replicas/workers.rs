//! Divides the work on a member's replicas among several threads.
//!
//! A [`Worker`] is one [`Host`] with its queued inputs and its results. Workers share nothing, so a [`Crew`] may run
//! each on its own thread. The member waits until all have finished. Replicas thus never change while other code of the
//! member runs.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_journal::{AnyReader, Written};
use holdfast_queue::codec::Pieces;
use holdfast_queue::ids::{GroupId, MemberId};
use holdfast_queue::time::{Duration, Instant};
use holdfast_queue::{AnyEffect, AnyMachine, invariant};
use holdfast_replica::{Envelope, EnvelopeError, Host, HostOutput};

use crate::cluster::network::peer_message::ENVELOPE_FRAME;
use crate::cluster::network::peers::Lane;

/// Larger envelopes are sent in frames of their own.
const LARGE_BYTES: usize = 4096;
/// [`Worker::load`] counts this many queued bytes as the work of one group.
const BYTES_FOR_LOAD: usize = 16 << 10;

pub trait Crew {
    /// Calls [`Worker::work`] once for each worker, in parallel or in turn. Returns all workers. Their results are
    /// handled in the returned order.
    fn work(&mut self, workers: Vec<Box<Worker>>) -> Vec<Box<Worker>>;
}

/// Runs the workers one after the other, on the calling thread.
#[derive(Clone, Copy, Debug)]
pub struct InTurn;

impl Crew for InTurn {
    fn work(&mut self, mut workers: Vec<Box<Worker>>) -> Vec<Box<Worker>> {
        for worker in &mut workers {
            worker.work();
        }
        workers
    }
}

/// An input for a replica host. Inputs are handled in order.
pub(crate) enum Arrival {
    Envelope {
        from: MemberId,
        bytes: Bytes,
    },
    Written(Written),
    /// A tick. `disk_age` is the age of the member's oldest unfinished write, and `stalled` lists the other members
    /// whose disks have stalled. The other fields are this replica host's shares of the cache and of the copy rate.
    Tick {
        disk_age: Duration,
        stalled: BTreeSet<MemberId>,
        cache_bytes: usize,
        copy_bytes_per_second: u64,
    },
}

pub(crate) enum Made {
    /// An encoded envelope for another member.
    Envelope {
        to: MemberId,
        bytes: Pieces,
        shape: Shape,
    },
    Malformed {
        from: MemberId,
        error: EnvelopeError,
    },
    Output(HostOutput<AnyEffect>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// As a message in a frame with others.
    Message(Lane),
    /// As a frame of its own. The bytes already have the first byte that marks such a frame.
    Frame,
}

pub struct Worker {
    index: usize,
    host: Host<AnyMachine, AnyReader>,
    arrivals: Vec<(Instant, Arrival)>,
    arrived_bytes: usize,
    malformed: Vec<Made>,
    made: Vec<Made>,
}

impl Worker {
    pub(crate) fn new(index: usize, host: Host<AnyMachine, AnyReader>) -> Self {
        Self { index, host, arrivals: Vec::new(), arrived_bytes: 0, malformed: Vec::new(), made: Vec::new() }
    }

    /// The worker's index in the member, from 0. A crew should run a worker on the same thread each time.
    pub fn index(&self) -> usize {
        self.index
    }

    /// The estimated duration of [`Worker::work`]. The unit is the work for one group, which takes a few microseconds.
    pub fn load(&self) -> usize {
        let ticks = matches!(self.arrivals.last(), Some((_, Arrival::Tick { .. })));
        let awake = if ticks { self.host.awake_count() / 4 } else { 0 };
        self.arrivals.len() + self.arrived_bytes / BYTES_FOR_LOAD + self.host.groups_to_poll() + awake
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.arrivals.is_empty() || !self.malformed.is_empty() || self.host.wants_poll()
    }

    pub fn work(&mut self) {
        self.take_in();
        self.made.append(&mut self.malformed);
        while let Some(output) = self.host.poll() {
            self.made.push(made_of(output));
        }
    }

    pub(crate) fn take_in(&mut self) {
        self.arrived_bytes = 0;
        for (now, arrival) in self.arrivals.drain(..) {
            let host = &mut self.host;
            match arrival {
                Arrival::Envelope { from, bytes } => match Envelope::decode(bytes) {
                    Ok(envelope) => host.handle_envelope(from, envelope, now),
                    Err(error) => self.malformed.push(Made::Malformed { from, error }),
                },
                Arrival::Written(written) => host.handle_written(&written, now),
                Arrival::Tick { disk_age, stalled, cache_bytes, copy_bytes_per_second } => {
                    host.set_disk_age(disk_age);
                    host.set_stalled(stalled);
                    host.set_cache_budget(cache_bytes);
                    host.set_copy_rate(copy_bytes_per_second);
                    host.tick(now);
                }
            }
        }
    }

    pub(crate) fn arrive(&mut self, now: Instant, arrival: Arrival) {
        self.arrived_bytes += match &arrival {
            Arrival::Envelope { bytes, .. } => bytes.len(),
            _ => 0,
        };
        self.arrivals.push((now, arrival));
    }

    /// The age of the replica host's oldest unfinished write. Zero if a report of the journal is queued.
    pub(crate) fn write_age(&self, now: Instant) -> Duration {
        let has_news = self.arrivals.iter().any(|(_, arrival)| matches!(arrival, Arrival::Written(_)));
        if has_news { Duration::ZERO } else { self.host.oldest_write_age(now) }
    }

    pub(crate) fn host(&self) -> &Host<AnyMachine, AnyReader> {
        &self.host
    }

    /// Lets the replica host handle all queued inputs first.
    pub(crate) fn host_mut(&mut self) -> &mut Host<AnyMachine, AnyReader> {
        if !self.arrivals.is_empty() {
            self.take_in();
        }
        &mut self.host
    }

    pub(crate) fn take_made(&mut self) -> std::vec::Drain<'_, Made> {
        invariant!(self.arrivals.is_empty(), "a crew lets each worker handle all its inputs");
        self.made.drain(..)
    }
}

fn made_of(output: HostOutput<AnyEffect>) -> Made {
    match output {
        HostOutput::Send { to, envelope } => {
            let shape =
                if envelope.body_bytes() >= LARGE_BYTES { Shape::Frame } else { Shape::Message(lane(&envelope)) };
            let prefix: &[u8] = if shape == Shape::Frame { &[ENVELOPE_FRAME] } else { &[] };
            Made::Envelope { to, bytes: envelope.encode_after(prefix), shape }
        }
        output => Made::Output(output),
    }
}

pub(crate) fn lane(envelope: &Envelope) -> Lane {
    if envelope.may_overtake() { Lane::Beside } else { Lane::InOrder }
}

/// Returns the index of the group's worker. The first worker has group 0. Group numbers are hashed, because those that
/// one member leads may follow a pattern, such as every third number.
pub(crate) fn worker_of(group: GroupId, workers: usize) -> usize {
    // Fibonacci hashing (Knuth, The Art of Computer Programming, volume 3, 6.4): the upper bits are well mixed.
    let mixed = group.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    (mixed as usize) % workers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_spread_evenly_over_workers() {
        for workers in 1..=8 {
            assert_eq!(worker_of(GroupId::META, workers), 0);
            for (members, led) in [(1, 0), (3, 0), (3, 2), (4, 1), (5, 3)] {
                let mut counts = vec![0; workers];
                for group in (1..=3000).filter(|group| group % members == led) {
                    counts[worker_of(GroupId(group), workers)] += 1;
                }
                let (least, most) = (counts.iter().min().unwrap(), counts.iter().max().unwrap());
                assert!(most * 4 <= least * 5, "{counts:?} of every {members}th");
            }
        }
    }
}
