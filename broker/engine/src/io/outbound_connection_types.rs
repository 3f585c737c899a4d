//! The command and event types for outgoing connections to other brokers, for shovels and federation.
//!
//! The driver (the server or the simulator) resolves names, checks that the destination is allowed, and does TLS.
//!
//! The driver answers each [`RemoteCommand::Dial`] in bounded time, with [`RemoteEvent::Connected`] or
//! [`RemoteEvent::Closed`]. The member ignores news of a connection that it has closed.

use bytes::Bytes;
use holdfast_shovel::egress_guard::AuthorRole;
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::{Password, Uri};

/// The id of a connection to another broker. The member never uses an id again while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RemoteId(pub u64);

#[derive(Debug)]
pub enum RemoteCommand {
    /// Connect once, if the guard lets an author of this standing do so. The URI has a host.
    Dial { id: RemoteId, uri: Box<Uri>, role: AuthorRole },
    /// Send the bytes, in order. This comes only after [`RemoteEvent::Connected`].
    Send { id: RemoteId, bytes: Bytes },
    /// Stop reading, or continue.
    Pause { id: RemoteId, paused: bool },
    /// Stop dialling, or close the connection once everything is written or after a short linger. No news follows.
    Close { id: RemoteId },
}

#[derive(Debug)]
pub enum RemoteEvent {
    /// The connection is established, with TLS if the URI says so. `password` is the content of its `password_file`.
    Connected { id: RemoteId, password: Option<Password> },
    /// Bytes from the other broker, in pieces of any size.
    Bytes { id: RemoteId, bytes: Bytes },
    /// The socket has accepted bytes: `total` since the connection began.
    Written { id: RemoteId, total: u64 },
    /// The dial has failed, or the connection has ended. No [`RemoteCommand::Close`] follows.
    Closed { id: RemoteId, problem: Problem },
}

impl RemoteEvent {
    pub fn id(&self) -> RemoteId {
        let (Self::Connected { id, .. } | Self::Bytes { id, .. } | Self::Written { id, .. } | Self::Closed { id, .. }) =
            self;
        *id
    }
}
