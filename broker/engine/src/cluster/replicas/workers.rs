//! Divides the work on a member's replicas among several threads.
//!
//! A [`Worker`] is one [`Host`] with its queued inputs and its results. Workers share nothing, so a [`WorkerPool`] may run
//! each on its own thread. The member waits until all have finished. Replicas thus never change while other code of the
//! member runs.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_journal::{AnyReader, Written};
use holdfast_machines::codec::Pieces;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{AnyEffect, AnyMachine, invariant};
use holdfast_replica::{Envelope, EnvelopeError, Host, HostOutput};

use crate::cluster::network::peer_message::ENVELOPE_FRAME;
use crate::cluster::network::peers::Lane;

/// Larger envelopes are sent in frames of their own.
const LARGE_BYTES: usize = 4096;
/// [`Worker::load`] counts this many queued bytes as the work of one group.
const BYTES_FOR_LOAD: usize = 16 << 10;

pub trait WorkerPool {
    /// Calls [`Worker::work`] once for each worker, in parallel or in turn. Returns all workers. Their results are
    /// handled in the returned order.
    fn work(&mut self, workers: Vec<Box<Worker>>) -> Vec<Box<Worker>>;
}

/// Runs the workers one after the other, on the calling thread.
#[derive(Clone, Copy, Debug)]
pub struct SequentialPool;

impl WorkerPool for SequentialPool {
    fn work(&mut self, mut workers: Vec<Box<Worker>>) -> Vec<Box<Worker>> {
        for worker in &mut workers {
            worker.work();
        }
        workers
    }
}

/// An input for a replica host. Inputs are handled in order.
pub(crate) enum WorkerInput {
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

pub(crate) enum WorkerOutput {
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
    inputs: Vec<(Instant, WorkerInput)>,
    arrived_bytes: usize,
    malformed: Vec<WorkerOutput>,
    outputs: Vec<WorkerOutput>,
}

impl Worker {
    pub(crate) fn new(index: usize, host: Host<AnyMachine, AnyReader>) -> Self {
        Self { index, host, inputs: Vec::new(), arrived_bytes: 0, malformed: Vec::new(), outputs: Vec::new() }
    }

    /// The worker's index in the member, from 0. A worker pool should run a worker on the same thread each time.
    pub fn index(&self) -> usize {
        self.index
    }

    /// The estimated duration of [`Worker::work`]. The unit is the work for one group, which takes a few microseconds.
    pub fn load(&self) -> usize {
        let ticks = matches!(self.inputs.last(), Some((_, WorkerInput::Tick { .. })));
        let awake = if ticks { self.host.awake_count() / 4 } else { 0 };
        self.inputs.len() + self.arrived_bytes / BYTES_FOR_LOAD + self.host.groups_to_poll() + awake
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.inputs.is_empty() || !self.malformed.is_empty() || self.host.wants_poll()
    }

    pub fn work(&mut self) {
        self.take_in();
        self.outputs.append(&mut self.malformed);
        while let Some(output) = self.host.poll() {
            self.outputs.push(output_of(output));
        }
    }

    pub(crate) fn take_in(&mut self) {
        self.arrived_bytes = 0;
        for (now, input) in self.inputs.drain(..) {
            let host = &mut self.host;
            match input {
                WorkerInput::Envelope { from, bytes } => match Envelope::decode(bytes) {
                    Ok(envelope) => host.handle_envelope(from, envelope, now),
                    Err(error) => self.malformed.push(WorkerOutput::Malformed { from, error }),
                },
                WorkerInput::Written(written) => host.handle_written(&written, now),
                WorkerInput::Tick { disk_age, stalled, cache_bytes, copy_bytes_per_second } => {
                    host.set_disk_age(disk_age);
                    host.set_stalled(stalled);
                    host.set_cache_budget(cache_bytes);
                    host.set_copy_rate(copy_bytes_per_second);
                    host.tick(now);
                }
            }
        }
    }

    pub(crate) fn arrive(&mut self, now: Instant, input: WorkerInput) {
        self.arrived_bytes += match &input {
            WorkerInput::Envelope { bytes, .. } => bytes.len(),
            _ => 0,
        };
        self.inputs.push((now, input));
    }

    /// The age of the replica host's oldest unfinished write. Zero if a report of the journal is queued.
    pub(crate) fn write_age(&self, now: Instant) -> Duration {
        let has_updates = self.inputs.iter().any(|(_, input)| matches!(input, WorkerInput::Written(_)));
        if has_updates { Duration::ZERO } else { self.host.oldest_write_age(now) }
    }

    pub(crate) fn host(&self) -> &Host<AnyMachine, AnyReader> {
        &self.host
    }

    /// Lets the replica host handle all queued inputs first.
    pub(crate) fn host_mut(&mut self) -> &mut Host<AnyMachine, AnyReader> {
        if !self.inputs.is_empty() {
            self.take_in();
        }
        &mut self.host
    }

    pub(crate) fn take_outputs(&mut self) -> std::vec::Drain<'_, WorkerOutput> {
        invariant!(self.inputs.is_empty(), "a crew lets each worker handle all its inputs");
        self.outputs.drain(..)
    }
}

fn output_of(output: HostOutput<AnyEffect>) -> WorkerOutput {
    match output {
        HostOutput::Send { to, envelope } => {
            let shape =
                if envelope.body_bytes() >= LARGE_BYTES { Shape::Frame } else { Shape::Message(lane(&envelope)) };
            let prefix: &[u8] = if shape == Shape::Frame { &[ENVELOPE_FRAME] } else { &[] };
            WorkerOutput::Envelope { to, bytes: envelope.encode_after(prefix), shape }
        }
        output => WorkerOutput::Output(output),
    }
}

pub(crate) fn lane(envelope: &Envelope) -> Lane {
    if envelope.may_overtake() { Lane::Beside } else { Lane::InOrder }
}

/// Returns the index of the group's worker. The first worker has group 0. Group numbers are hashed, because those that
/// one member leads may follow a pattern, such as every third number.
pub(crate) fn worker_of(group: RaftGroupId, workers: usize) -> usize {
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
            assert_eq!(worker_of(RaftGroupId::META, workers), 0);
            for (members, led) in [(1, 0), (3, 0), (3, 2), (4, 1), (5, 3)] {
                let mut counts = vec![0; workers];
                for group in (1..=3000).filter(|group| group % members == led) {
                    counts[worker_of(RaftGroupId(group), workers)] += 1;
                }
                let (min, max) = (counts.iter().min().unwrap(), counts.iter().max().unwrap());
                assert!(max * 4 <= min * 5, "{counts:?} of every {members}th");
            }
        }
    }
}
