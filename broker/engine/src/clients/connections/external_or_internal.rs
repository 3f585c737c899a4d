//! Distinguishes the connections of network clients from those that the broker opens internally, for itself or for a
//! shovel or federation link.
//!
//! A connection's origin decides whether it is listed and counts towards limits. [`holdfast_session::Needs`] describes
//! what its protocol needs.

use crate::io::ConnId;
use crate::io::in_process_clients::{Move, Purpose};

#[derive(Debug, Default)]
pub(crate) enum Caller {
    #[default]
    Network,
    /// The member's own process.
    InProcess(Purpose),
    /// The local end of a shovel or a federation link.
    Link {
        /// For the source of a shovel: the internal queue that is its own.
        backlog_queue: Option<String>,
        /// For a destination: the link's source, if that is local too.
        source: Option<ConnId>,
    },
}

impl Caller {
    /// Whether lists, metrics and the audit log show it. The management API records its own requests.
    pub(crate) fn is_listed(&self) -> bool {
        !self.is_in_process()
    }

    pub(crate) fn is_in_process(&self) -> bool {
        matches!(self, Self::InProcess(_))
    }

    pub(crate) fn is_link(&self) -> bool {
        matches!(self, Self::Link { .. })
    }

    /// Whether it counts towards the limits of its user and its virtual host.
    pub(crate) fn is_limited(&self) -> bool {
        matches!(self, Self::Network)
    }

    /// Moves and searches are how people end an incident, so no quota slows their reading.
    pub(crate) fn has_read_quota(&self) -> bool {
        matches!(self, Self::Network | Self::Link { .. } | Self::InProcess(Purpose::Request))
    }

    pub(crate) fn own_queue(&self) -> Option<&str> {
        if let Self::Link { backlog_queue, .. } = self { backlog_queue.as_deref() } else { None }
    }

    /// Whether an HTTP request waits for it, which is no move.
    pub(crate) fn is_request(&self) -> bool {
        matches!(self, Self::InProcess(Purpose::Request))
    }

    pub(crate) fn moving(&self) -> Option<&Move> {
        if let Self::InProcess(Purpose::Move(moving)) = self { Some(moving) } else { None }
    }
}
