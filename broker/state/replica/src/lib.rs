//! Hosts many Raft groups over one journal.
//!
//! [`Host`] owns one raft-rs `RawNode` and one [`holdfast_queue::Machine`] for each group of a member. Its only I/O is
//! to read payloads from disk. Callers pass in envelopes, reports of written batches and ticks, and carry out the
//! [`HostOutput`]s.
//!
//! Words that this crate uses:
//! - The *payload* of a log entry is its content: a command, or a published message.
//! - A payload is *live* as long as a queue still holds the message, and *dead* after that.
//! - The *prefix* of a log ends at the last compacted entry. Indexes are *below*, *at* or *above* that entry.
//! - A *body* is the payload of a compacted entry.
//! - The *generation* is the number of a replica in its group: 0 for all founding replicas, and the next number for
//!   each replica that is added later, on whichever member.
//!
//! | module | holds |
//! |---|---|
//! | `host`, `guard` | the member's groups; a panic takes one replica out of service, not the process |
//! | `birth` | create, join, restore, destroy |
//! | `group`, `ready` | one replica; the Ready loop |
//! | `writes` | batches handed to the journal, and the actions that follow once they are durable |
//! | `log` | raft-rs' view of the log: terms in memory, payloads in memory or on disk |
//! | `bodies` | payloads of live messages whose log entries were compacted, and their places on disk |
//! | `receive`, `envelope`, `parking` | messages from peers and their encoding |
//! | `copies` | counts the voters that have an entry on disk |
//! | `membership`, `change_known` | membership changes: which are accepted, and when they may be acted upon |
//! | `memberships` | tells a forced recovery which memberships of a group may be in force |
//! | `leadership` | the lease, effects that wait for it, transfers |
//! | `slow_links` | a leader whose followers get entries too late hands leadership over |
//! | `clock`, `suspicion` | ticks, quiescence; which voter campaigns first when a member dies |
//! | `resigned` | tells the peers that a replica is out of service |
//! | `start_repair`, `running_repair` | get lost records back from peers, at a start and while the replica runs |
//! | `rebuilding` | restarts a replica from its disk after its code panicked |
//! | `outdated` | replicas that only a newer build can read |
//! | `divergence`, `stuck` | replicas whose committed entries differ from their leader's; replicas that do not catch up |
//! | `history` | how the last terms of a log began, by which diverged replicas are found after compaction |
//! | `partial` | replicas that follow a group without its older messages |
//! | `notes` | what replicas have reached, for the points of an archive |
//! | `archive_floor`, `archive_source` | keeps what an archive lacks; gives it entries and states |
//! | `salvage` | reads a stopped member's copy of a group for a forced recovery |
//! | `succession` | turns a running member's copy into the first replica of the group's next incarnation |
//! | `room` | limits the disk space that copies of groups may take |
//! | `upkeep` | handles the journal's reports: moved bodies, logs to shorten, lost payloads and checkpoints |
//! | `encoding` | encodes large machine states on another thread |
//! | `raft_warnings` | passes raft-rs' warnings on to the log |
//! | `invariants` | checks of a replica between two calls |
//! | `compaction`, `snapshot_send`, `snapshot_receive` | checkpoints; Raft snapshots, which bypass raft-rs' messages |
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

mod api;
mod archive_floor;
mod archive_source;
mod birth;
mod bodies;
mod bytes_reader;
mod change_known;
mod clock;
mod compaction;
mod conf;
mod config;
mod context;
mod copies;
mod divergence;
mod encoding;
mod envelope;
mod group;
mod guard;
mod heartbeats;
mod history;
mod host;
mod invariants;
mod leadership;
mod log;
mod membership;
mod memberships;
mod needless;
mod notes;
mod outdated;
mod pace;
mod parking;
mod partial;
mod raft_warnings;
mod ready;
mod rebuilding;
mod receive;
mod replica;
mod resigned;
mod room;
mod running_repair;
mod salvage;
mod sharing;
mod slow_links;
mod snapshot_reads;
mod snapshot_receive;
mod snapshot_send;
mod start_repair;
mod stuck;
mod succession;
mod suspicion;
mod upkeep;
mod writes;

pub use api::{
    CreateError, GroupBirth, GroupStatus, HostOutput, LogTotals, MembershipChange, PayloadError, PeerStatus,
    ProposalId, ProposeError, Role, TransferError, group_key, is_machine_payload,
};
pub use archive_floor::Kept;
pub use archive_source::{Allowance, Content, Extent, MachineAt, PinId, Record, StatePiece};
pub use config::HostConfig;
pub use divergence::{DivergedReplica, SoundReplicas};
pub use encoding::{Encoded, Encoding};
pub use envelope::{ENVELOPE_VERSION, Envelope, EnvelopeError};
pub use guard::is_guarded;
pub use host::Host;
pub use membership::CAUGHT_UP_LAG;
pub use memberships::Membership;
pub use notes::Note;
pub use room::Claims;
pub use salvage::{GroupCopy, Loss, Tail, VoterHalves, reborn};
pub use stuck::STUCK_AFTER;
pub use succession::{NextIncarnation, SuccessionError};
