//! Stops a connection's requests while its client leaves too much output unread, or its [`Turn`] is over.
//!
//! Every protocol passes here twice: before its input is decoded, and before a request reaches the engine.
//!
//! All output counts, whatever wrote it, from the last delivery on. The engine delivers only while little is unread, so
//! what lies before that is bounded already. It must not count, since some clients read no deliveries until they have
//! published everything: both sides would wait for ever.

use crate::connection::Phase;
use crate::{Connection, Request, Turn};

impl Request {
    /// What it counts in a [`Turn`] at least. The engine adds work that depends on its state, such as routing.
    pub(crate) fn work(&self) -> usize {
        match self {
            Request::Publish(_) | Request::Settle(_) | Request::Credit { .. } => 1,
            Request::Authenticate(_)
            | Request::OpenVhost { .. }
            | Request::UpdateSecret { .. }
            | Request::CloseConnection
            | Request::ConnectionLost { .. }
            | Request::OpenChannel { .. }
            | Request::CloseChannel { .. }
            | Request::StopConsuming { .. }
            | Request::ChannelLost { .. }
            | Request::Call { .. } => Turn::CALL,
        }
    }
}

impl Connection {
    /// Takes the number of bytes that the client's socket has accepted since the connection began.
    pub fn set_written(&mut self, total: u64) {
        self.shared.out.exempt_up_to(total);
    }

    /// Requests wait while [`Connection::unread_bytes`] is at least this. At first there is no limit.
    pub fn set_max_unread(&mut self, bytes: u64) {
        self.shared.max_unread_bytes = bytes;
    }

    /// The output after the last delivery that the client's socket has not accepted yet.
    #[inline]
    pub fn unread_bytes(&self) -> u64 {
        if self.shared.has_hung_up { 0 } else { self.shared.out.counted_bytes() }
    }

    #[inline]
    pub fn turn(&self) -> &Turn {
        &self.shared.turn
    }

    pub fn turn_mut(&mut self) -> &mut Turn {
        &mut self.shared.turn
    }

    /// Enough work for all input that waits, if that has ordinary publishes and settlements.
    pub fn usual_work_of_input(&self) -> usize {
        self.undecoded_bytes() + self.shared.waiting_bytes + self.shared.out.request_count() * Turn::CALL
    }

    #[inline]
    pub(crate) fn may_work(&self) -> bool {
        !self.shared.turn.is_over() && self.unread_bytes() < self.shared.max_unread_bytes
    }

    /// Once the broker has ended the session, requests that waited would be dropped with it.
    #[inline]
    pub(crate) fn holds_requests(&self) -> bool {
        !self.may_work() && !matches!(self.phase, Phase::Closing { .. } | Phase::Closed)
    }
}
