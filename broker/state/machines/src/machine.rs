//! The interface between a replicated state machine and the crate that replicates it.

use crate::codec::DecodeError;
use crate::invariant::Inconsistency;
use crate::meta::{MetaEffect, MetaMachine};
use crate::queue::{QueueEffect, QueueMachine};
use crate::version::MachineVersion;
use bytes::Bytes;

/// The log entry that is being applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ApplyMeta {
    pub index: u64,
    pub term: u64,
}

/// A deterministic state machine: the same payloads in the same order lead to the same state and effects on every
/// replica.
pub trait Machine: Clone + Send + 'static {
    /// A result of applying an entry. Only the leader sends effects; other replicas drop them.
    type Effect;

    /// Applies a committed payload. An empty payload, which Raft uses for its own entries, has no effect.
    ///
    /// # Errors
    /// The payload cannot be decoded, and the state is unchanged. The caller skips a malformed payload, as all
    /// other replicas do. It must not skip a payload of a newer build ([`DecodeError::is_of_newer_build`]), because
    /// replicas with that build apply it.
    fn apply(&mut self, meta: &ApplyMeta, payload: &Bytes, effects: &mut Vec<Self::Effect>) -> Result<(), DecodeError>;

    /// Encodes the whole state, with a version and a checksum. Equal states give equal bytes.
    fn snapshot(&self) -> Bytes;

    /// A forced recovery calls this before it applies entries that a later leader may have replaced.
    fn begin_uncertain_entries(&mut self) {}

    /// The approximate number of records in a snapshot. If there are many, a copy of the machine is encoded on another
    /// thread. 0 = encode it immediately.
    fn records(&self) -> usize {
        0
    }

    /// Restores the state from a snapshot.
    ///
    /// # Errors
    /// The snapshot is damaged or has an unknown version.
    fn restore(bytes: &Bytes) -> Result<Self, DecodeError>;

    /// Indexes of the log entries with messages that are still needed: from `first` on, in ascending order.
    fn live_from(&self, first: u64) -> Vec<u64>;

    /// As [`Machine::live_from`], for all log entries.
    fn live_indexes(&self) -> Vec<u64> {
        self.live_from(0)
    }

    /// The first `count` indexes of [`Machine::live_from`].
    fn first_live_from(&self, first: u64, count: usize) -> Vec<u64> {
        self.live_from(first).into_iter().take(count).collect()
    }

    /// The first index of [`Machine::live_indexes`].
    fn oldest_live(&self) -> Option<u64> {
        self.live_from(0).first().copied()
    }

    /// Indexes of the log entries that have lost their last needed message since the previous call, in the order of
    /// loss.
    fn take_dead(&mut self) -> Vec<u64>;

    /// A hash of the state. It is the same on all replicas that have applied the same entries.
    fn digest(&self) -> u64;

    /// The machine version, which decides what commands mean. A command can raise it.
    fn version(&self) -> MachineVersion {
        MachineVersion::OLDEST
    }

    /// What the group holds, for people: `the metadata`, or a queue as `vhost/name`.
    fn name(&self) -> Option<String> {
        None
    }

    /// Whether followers serve requests from their copy. They are then told of each commit at once. Other followers
    /// learn of it with the next entry or heartbeat, which spares half of a group's envelopes.
    fn is_read_on_followers(&self) -> bool {
        true
    }

    /// Whether the group keeps its messages after they were read, so that its state grows with age.
    fn is_stream(&self) -> bool {
        false
    }

    /// Checks the invariants that hold after every log entry, for simulators and tests. Costs as much as a snapshot.
    ///
    /// # Errors
    /// Describes the first broken invariant.
    fn check_invariants(&self) -> Result<(), Inconsistency> {
        Ok(())
    }
}

/// The state machine of any group.
// Boxing the larger variant would not save memory, since nearly all machines are queue machines.
#[allow(clippy::large_enum_variant)]
#[derive(Clone, Debug)]
pub enum AnyMachine {
    /// The machine of group 0.
    Meta(MetaMachine),
    Queue(QueueMachine),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnyEffect {
    Meta(MetaEffect),
    Queue(QueueEffect),
}

impl AnyMachine {
    pub fn meta(&self) -> Option<&MetaMachine> {
        match self {
            AnyMachine::Meta(machine) => Some(machine),
            AnyMachine::Queue(_) => None,
        }
    }

    pub fn queue(&self) -> Option<&QueueMachine> {
        match self {
            AnyMachine::Meta(_) => None,
            AnyMachine::Queue(machine) => Some(machine),
        }
    }

    /// Effects that a new leader must send after it has applied the first entry of its term. The previous leader may
    /// not have sent them (docs/internals/decisions.md, "Consumers are replicated state").
    pub fn state_enter(&self) -> Vec<AnyEffect> {
        match self {
            AnyMachine::Meta(machine) => machine.state_enter().into_iter().map(AnyEffect::Meta).collect(),
            AnyMachine::Queue(machine) => machine.state_enter().into_iter().map(AnyEffect::Queue).collect(),
        }
    }
}

const META: u8 = 0;
const QUEUE: u8 = 1;

impl Machine for AnyMachine {
    type Effect = AnyEffect;

    fn is_stream(&self) -> bool {
        self.queue().is_some_and(QueueMachine::has_stream)
    }

    fn is_read_on_followers(&self) -> bool {
        self.queue().is_none_or(QueueMachine::is_read_on_followers)
    }

    fn apply(&mut self, meta: &ApplyMeta, payload: &Bytes, effects: &mut Vec<AnyEffect>) -> Result<(), DecodeError> {
        match self {
            AnyMachine::Meta(machine) => {
                let mut own = Vec::new();
                machine.apply(meta, payload, &mut own)?;
                effects.extend(own.into_iter().map(AnyEffect::Meta));
            }
            AnyMachine::Queue(machine) => {
                let mut own = Vec::new();
                machine.apply(meta, payload, &mut own)?;
                effects.extend(own.into_iter().map(AnyEffect::Queue));
            }
        }
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        let (tag, inner) = match self {
            AnyMachine::Meta(machine) => (META, machine.snapshot()),
            AnyMachine::Queue(machine) => (QUEUE, machine.snapshot()),
        };
        // This reuses the buffer. A small member has no memory for another copy of a large state.
        let mut out = Vec::from(inner);
        out.reserve_exact(1);
        out.insert(0, tag);
        out.shrink_to_fit();
        Bytes::from(out)
    }

    fn begin_uncertain_entries(&mut self) {
        if let AnyMachine::Queue(machine) = self {
            machine.begin_uncertain_entries();
        }
    }

    fn records(&self) -> usize {
        match self {
            AnyMachine::Meta(machine) => machine.records(),
            AnyMachine::Queue(machine) => machine.records(),
        }
    }

    fn restore(bytes: &Bytes) -> Result<AnyMachine, DecodeError> {
        match bytes.first() {
            Some(&META) => MetaMachine::restore(&bytes.slice(1..)).map(AnyMachine::Meta),
            Some(&QUEUE) => QueueMachine::restore(&bytes.slice(1..)).map(AnyMachine::Queue),
            Some(&tag) => Err(DecodeError::UnknownTag { what: "machine", tag }),
            None => Err(DecodeError::Truncated),
        }
    }

    fn live_from(&self, first: u64) -> Vec<u64> {
        match self {
            AnyMachine::Meta(machine) => machine.live_from(first),
            AnyMachine::Queue(machine) => machine.live_from(first),
        }
    }

    fn first_live_from(&self, first: u64, count: usize) -> Vec<u64> {
        match self {
            AnyMachine::Meta(machine) => machine.first_live_from(first, count),
            AnyMachine::Queue(machine) => machine.first_live_from(first, count),
        }
    }

    fn oldest_live(&self) -> Option<u64> {
        match self {
            AnyMachine::Meta(machine) => machine.oldest_live(),
            AnyMachine::Queue(machine) => machine.oldest_live(),
        }
    }

    fn take_dead(&mut self) -> Vec<u64> {
        match self {
            AnyMachine::Meta(machine) => machine.take_dead(),
            AnyMachine::Queue(machine) => machine.take_dead(),
        }
    }

    fn digest(&self) -> u64 {
        match self {
            AnyMachine::Meta(machine) => machine.digest(),
            AnyMachine::Queue(machine) => machine.digest(),
        }
    }

    fn name(&self) -> Option<String> {
        let AnyMachine::Queue(machine) = self else { return Some("the metadata".into()) };
        let (vhost, name) = machine.queue_name(machine.queues().next()?.0)?;
        Some(format!("{vhost}/{name}"))
    }

    fn version(&self) -> MachineVersion {
        match self {
            AnyMachine::Meta(machine) => machine.version(),
            AnyMachine::Queue(machine) => machine.version(),
        }
    }

    fn check_invariants(&self) -> Result<(), Inconsistency> {
        match self {
            AnyMachine::Meta(machine) => machine.check_invariants(),
            AnyMachine::Queue(machine) => machine.check_invariants(),
        }
    }
}
