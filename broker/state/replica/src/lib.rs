//! Runs a member's replicas of many Raft groups, which share one write-ahead log (the journal).
//!
//! [`Host`] owns one raft-rs `RawNode` and one [`holdfast_machines::Machine`] for each group of a member. Its only I/O is
//! to read payloads from disk. Callers pass in envelopes, reports of written batches and ticks, and carry out the
//! [`HostOutput`]s.
//!
//! Words that this crate uses:
//! - The *payload* of a log entry is its content: a command, or a published message.
//! - A payload is *live* as long as a queue still holds the message, and *dead* after that.
//! - The *prefix* of a log ends at the last compacted entry. Indexes are *below*, *at* or *above* that entry.
//! - A *body* is the payload of a compacted entry.
//! - The *generation* is the number of a replica in its group: 0 for all initial replicas, and the next number for
//!   each replica that is added later, on whichever member.
//!
//! `host_inputs_and_outputs` and `config` hold what callers see, and `wire_messages` what members send each other.
//!
//! | folder | holds |
//! |---|---|
//! | `host` | All replicas of a member, and the calls that drive them. |
//! | `group` | One running replica: the path of an entry from its proposal to the machine. |
//! | `log` | A group's log, its checkpoints and its compaction. |
//! | `overload_protection` | Bounds the work in flight, so that overload ends. |
//! | `elections` | Who leads a group, and when that changes. |
//! | `membership` | The voters and learners of a group. |
//! | `snapshot` | Raft snapshots, which copy a group to a follower. They bypass raft-rs' messages. |
//! | `repair` | Finds unsound replicas, and repairs them while their group has quorum. |
//! | `forced_recovery` | Forced recovery of a group that has lost quorum for good. |
//! | `archive` | What replicas do for the archive. |
//!
//! Invariants ([`Host::check_invariants`] checks those that show in a replica's state):
//! - A vote or an append response is sent only after its own write and all earlier writes are reported durable.
//!   Heartbeat responses do not wait, since they promise nothing.
//! - A leader does not count itself towards a majority before its own write is durable. It sends nothing in a term
//!   before its vote in that term is durable.
//! - An entry is applied only when it is committed and durable here. On followers of group 0, being committed is
//!   enough.
//! - The hard state is in the same batch as the entries that came with it.
//! - A checkpoint is never written before a commit index that is at least the checkpoint's index. Both may be in one
//!   batch.
//! - Late reports change nothing: those about an earlier incarnation of a group, or about entries that were truncated
//!   since.

mod archive;
mod byte_codec;
mod config;
mod elections;
mod forced_recovery;
mod group;
mod host;
mod host_inputs_and_outputs;
mod log;
mod membership;
mod overload_protection;
mod repair;
mod snapshot;
mod wire_messages;

pub use archive::export::{Content, ExportBudget, LogExtent, MachineAt, PinId, Record, StatePiece};
pub use archive::log_retention::RetainedForArchive;
pub use archive::report_log_positions::ReplicaPosition;
pub use config::HostConfig;
pub use elections::large_entry_allowance::LargeEntryAllowance;
pub use forced_recovery::forced_takeover::{NextIncarnation, TakeoverError};
pub use forced_recovery::missing_payloads::MissingPayloads;
pub use forced_recovery::read_offline_replica::{Loss, RaftGroupCopy, Tail, VoterSets, new_incarnation_ops};
pub use forced_recovery::unusable_replica_error::CopyError;
pub use host::Host;
pub use host::panic_guard::{disk_error_of_panic, is_guarded};
pub use host_inputs_and_outputs::{
    CompactedLog, CreateError, EntryId, HostOutput, LogTotals, MembershipChange, PayloadError, PeerStatus, ProposalId,
    ProposeError, RaftGroupSpec, RaftGroupStatus, Role, TransferError, group_key, is_machine_payload,
};
pub use log::background_snapshot_codec::{Encoded, Encoding};
pub use log::replay_progress::ReplayProgress;
pub use membership::changes::CAUGHT_UP_LAG;
pub use membership::possible_voters::Membership;
pub use overload_protection::concurrency_window::ConcurrencyWindow;
pub use overload_protection::work_queue::GroupWorkQueue;
pub use repair::divergence::{DivergedReplica, HealthyReplicas};
pub use repair::stuck_replicas::STUCK_AFTER;
pub use snapshot::disk_reservation::DiskReservations;
pub use wire_messages::{ENVELOPE_VERSION, Envelope, EnvelopeError};
