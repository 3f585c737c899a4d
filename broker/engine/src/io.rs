//! The types for the inputs and outputs of the broker's deterministic core ([`crate::Member`]). The actual I/O is done
//! by a *driver*: the real server or the simulator.
//!
//! The driver owns sockets, files and clocks. The member makes every decision. The driver repeats these steps:
//!
//! 1. Call [`crate::Member::handle`] for each input that is ready.
//! 2. Call [`crate::Member::flush`] once. It sends the results of these inputs together.
//! 3. Take outputs with [`crate::Member::poll`] until there are none, and carry them out.
//! 4. Call [`crate::Member::tick`] when [`crate::Member::next_deadline`] has come.
//!
//! Nothing here blocks, and no output needs an immediate answer, so other threads may carry outputs out. Outputs to the
//! same destination (a client, a link, the journal) must stay in order.

pub(crate) mod archive_index_jobs;
pub(crate) mod archive_jobs;
pub(crate) mod archive_upload;
pub(crate) mod audit;
pub(crate) mod backup_pin_types;
pub(crate) mod certificate_login_policy;
pub(crate) mod in_process_clients;
pub(crate) mod kafka_background_jobs;
pub(crate) mod kafka_job_scheduler;
pub(crate) mod listener_settings;
pub(crate) mod outbound_connection_types;
pub(crate) mod payload_reads;
pub(crate) mod protocol_adapter_kind;
pub(crate) mod resource_usage_types;

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use holdfast_access::{AuthorizationRequest, AuthorizationResponse, Identity, LoginAttempt, LoginRefusal};
use holdfast_journal::{Batch, MaintenanceReport, Written};
use holdfast_machines::codec::Pieces;
use holdfast_replica::{Encoded, Encoding};

use crate::api::{AdminError, AdminReply, AdminRequest};
use crate::log_subject::Subject;
use crate::stats::SocketDetails;
use archive_jobs::{ArchiveJob, ArchiveJobResult};
use backup_pin_types::{HoldCommand, HoldResult};
use certificate_login_policy::CertifiedUser;
use kafka_background_jobs::{KafkaJob, KafkaJobResult};
use listener_settings::ListenerClient;
use outbound_connection_types::{RemoteCommand, RemoteEvent};
use payload_reads::{PayloadReadJob, PayloadsRead};

/// A frame to another member may be this much longer than the largest message body. The extra space is for the names
/// and properties of the message, and for smaller messages in the same frame.
pub const FRAME_OVERHEAD_BYTES: usize = 2 << 20;

/// The id of a client connection. The driver never uses an id again while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConnId(pub u64);

/// The id of an established connection to another member, which carries frames in both directions. The driver never
/// uses an id again while the process runs. A connection that was dialled again is a new link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LinkId(pub u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkOrigin {
    /// This member dialled the address, after an [`Output::Dial`].
    Dialled { address: String },
    /// The other side dialled. `from` is only for the log.
    Accepted { from: String },
}

/// Connects an [`Input::PasswordChecked`] with its [`Output::CheckPassword`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PasswordToken(pub u64);

/// Connects an [`Output::AdminReply`] with its [`Input::Admin`]. The driver chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AdminRequestId(pub u64);

#[derive(Debug)]
pub enum Input {
    /// A client's connection was accepted, and its TLS handshake, if any, is done.
    ClientConnected {
        conn: ConnId,
        /// The address and port, for the log.
        peer: String,
        /// The subject of the client's certificate, for SASL EXTERNAL.
        tls_subject: Option<CertifiedUser>,
        /// Whether the connection is not encrypted.
        plain_port: bool,
    },
    /// As `ClientConnected`, from the member's own process.
    InProcessConnected { conn: ConnId, client: Box<in_process_clients::InProcessClient> },
    /// As `ClientConnected`, on a listener for another protocol.
    ListenerConnected { conn: ConnId, client: Box<ListenerClient> },
    /// More about a client's connection, only for reports. The driver may leave this out.
    ClientSocket { conn: ConnId, details: Box<SocketDetails> },
    /// Bytes from a client, in pieces of any size.
    ClientBytes { conn: ConnId, bytes: Bytes },
    /// The socket has accepted bytes: `total` since the connection began. Report this at most once for each connection
    /// and round. The member can then send deliveries that it held back.
    ClientWritten { conn: ConnId, total: u64 },
    /// The client's connection ended, whichever side closed it.
    ClientClosed { conn: ConnId },

    /// A link to another member was established.
    LinkUp { link: LinkId, origin: LinkOrigin },
    /// One whole frame. The driver has checked its length and checksum.
    LinkFrame { link: LinkId, bytes: Bytes },
    /// A link broke. Every `LinkUp` is followed by exactly one `LinkDown`.
    LinkDown { link: LinkId, reason: String },
    /// An attempt to dial the address has shown that no member serves there now: the connection was refused or closed,
    /// or the name does not exist. An attempt without any response is not reported.
    DialRefused { address: String },

    /// The news of a connection to another broker, after an [`Output::Remote`].
    Remote(RemoteEvent),

    /// A batch is durable. Batches are reported in the order of their [`Output::Journal`].
    Written(Written),
    /// The report of [`holdfast_journal::Journal::maintenance_report`], for example on the disk's free space or on
    /// damaged records.
    Maintenance(MaintenanceReport),
    /// The driver reports this about once a second.
    Memory(Memory),
    /// The driver reports this once a second. Without it, the member is never found slow.
    Usage(resource_usage_types::ResourceUsage),
    /// The driver reports this now and then, for the management API.
    Process(crate::stats::ProcessStats),
    /// No further write becomes durable. The member answers with [`Output::Exit`].
    WriteFailed { error: String },

    /// The report on an [`Output::Hold`].
    Hold(HoldResult),
    /// The result of an [`Output::Archive`].
    Archive(ArchiveJobResult),
    /// The result of an [`Output::Encode`].
    Encoded(Encoded),
    /// The result of an [`Output::Read`].
    Read(PayloadsRead),
    /// The result of an [`Output::Kafka`].
    Kafka(KafkaJobResult),
    /// The answer to [`Output::CheckPassword`].
    PasswordChecked { token: PasswordToken, outcome: Result<Identity, LoginRefusal> },
    /// The answer to [`Output::Authorize`].
    Authorized { conn: ConnId, rulings: AuthorizationResponse },
    /// The member answers with one [`Output::AdminReply`] with the same id.
    Admin { request: AdminRequestId, body: AdminRequest },
    /// The only clusters, by id, whose invitation a blank member follows; `None` for any. A member that reads an archive
    /// must not join the cluster that writes it.
    JoinsOnly(Option<Vec<String>>),
    /// Stop in an orderly way: hand leaderships over, close clients, then [`Output::Exit`].
    Shutdown,
}

#[derive(Debug)]
pub enum Output {
    /// Send the bytes to a client, in order.
    ClientSend { conn: ConnId, bytes: Bytes },
    /// Close the connection once everything sent before is written, or after a short linger. Then report
    /// [`Input::ClientClosed`], unless the client closed first.
    ClientClose { conn: ConnId },
    /// Precedes a `ClientClose` after which the client is to close the socket. Wait for that, for a limited time.
    ClientLinger { conn: ConnId },
    /// Stop reading from a client, or continue. The member pauses clients that publish faster than the cluster accepts
    /// messages.
    ClientPause { conn: ConnId, paused: bool },
    /// Follows a `ClientClose` whose unsent bytes must be dropped.
    ClientReset { conn: ConnId },
    /// For the management API: which messages the next `ClientSend`s deliver.
    ClientPositions { conn: ConnId, positions: Vec<holdfast_session::TaggedPosition> },

    /// Keep a connection to this `host:port` open until [`Output::Undial`]. After it breaks, dial again at once, and
    /// later with a back-off of 50 ms to 1 s. Report each new connection as [`Input::LinkUp`].
    Dial { address: String },
    /// Close the connection, and stop dialling this address.
    Undial { address: String },
    /// Send one whole frame. It is at most [`FRAME_OVERHEAD_BYTES`] longer than the largest body that clients may publish.
    /// Drop it silently if the link is gone.
    LinkSend { link: LinkId, frame: Pieces },
    /// Close a link. The reason is for the log.
    LinkClose { link: LinkId, reason: String },

    /// Carry out this order about a connection to another broker. Orders about one connection must stay in order.
    Remote(RemoteCommand),

    /// Write the batch. Batches must stay in order.
    Journal(Batch),
    /// Carry out this order about files that are held for a backup.
    Hold(HoldCommand),
    /// Run [`ArchiveJob::perform`] on the thread of its lane, and answer with [`Input::Archive`]. There are no such
    /// jobs without [`crate::MemberConfig::archive`].
    Archive(ArchiveJob),
    /// Encode a copy of a group's state on another thread, and answer with [`Input::Encoded`]. Clients do not wait for
    /// it.
    Encode(Encoding),
    /// Read these records from the journal on another thread, and answer with [`Input::Read`].
    Read(PayloadReadJob),
    /// Run the job on another thread, and answer with [`Input::Kafka`].
    Kafka(KafkaJob),
    /// Authenticate a client on another thread.
    CheckPassword { token: PasswordToken, attempt: Box<LoginAttempt> },
    /// Ask the HTTP back end on another thread, and answer with [`Input::Authorized`].
    Authorize { conn: ConnId, inquiry: AuthorizationRequest },
    /// Answer an admin request.
    AdminReply { request: AdminRequestId, reply: Result<AdminReply, AdminError> },
    /// Write a line to the log.
    Event(Event),
    /// Write a line to the audit log.
    Audit(Box<audit::AuditRecord>),
    /// End the process now. `clean` is true after an orderly shutdown. Otherwise, `reason` is an error.
    Exit { clean: bool, reason: String },
    /// End the process now, because the cluster was recovered without this disk. Leave the disk unchanged.
    LeftBehind { reason: String },
    /// Stop the journal for [`AWAITED_FOR`]. A forced recovery relies on this disk, so the disk must not change until
    /// the recovery reaches it. The member repeats this output until then.
    StandStill,
}

/// How long the journal stays stopped after the last [`Output::StandStill`]. The member repeats that output more often.
pub const AWAITED_FOR: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    pub used_bytes: u64,
    /// Publishers are blocked while more memory is in use; 0 for no limit.
    pub high_watermark_bytes: u64,
    /// The system ends the process if it uses more memory; 0 if that limit is unknown.
    pub limit_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Info,
    Warning,
    Error,
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub subject: Subject,
    pub severity: Severity,
    pub text: String,
}

/// For tests. The log has names instead of ids.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.subject.group, self.subject.member) {
            (None, None) => write!(f, "{}", self.text),
            (Some(group), None) => write!(f, "group {group}: {}", self.text),
            (None, Some(member)) => write!(f, "member {member}: {}", self.text),
            (Some(group), Some(member)) => write!(f, "group {group}, member {member}: {}", self.text),
        }
    }
}
