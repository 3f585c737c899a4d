//! The types for the input events and output actions of the state machine that runs a shovel or federation link, which
//! does no I/O itself.

use bytes::Bytes;

use crate::deduplication::RunMode;
use crate::federation::Local;
use crate::link_behavior::StopReason;
use crate::link_config::LinkName;
use crate::status::{Problem, Side};
use crate::uri::{Password, Uri};

/// Where a link runs.
#[derive(Clone, Debug)]
pub struct RunnerContext {
    pub name: LinkName,
    pub cluster_name: String,
    pub member_name: String,
    pub run_mode: RunMode,
    /// The largest body that the link takes from its source.
    pub max_message_bytes: u64,
    /// Decides which URI of a list is tried first.
    pub seed: u64,
}

#[derive(Clone, Debug)]
pub enum Event {
    Connected {
        side: Side,
        /// What the URI's `password_file` holds.
        password: Option<Password>,
    },
    Bytes {
        side: Side,
        bytes: Bytes,
    },
    /// So many bytes of this connection have left. The runner publishes only a little ahead of this.
    Written {
        side: Side,
        total: u64,
    },
    /// The connection has ended, or could not be made. No `Close` follows.
    Closed {
        side: Side,
        problem: Problem,
    },
    Local(Local),
    /// While the links of the member hold too much together, the runner does not read from its source.
    OverBudget(bool),
    /// Ends the link in order, within a few seconds.
    Stop(StopReason),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Connect {
        side: Side,
        uri: Box<Uri>,
    },
    Send {
        side: Side,
        bytes: Bytes,
    },
    /// Stops reading, or goes on. A new connection is not paused.
    Pause {
        side: Side,
        paused: bool,
    },
    /// Writes what was sent, and closes the connection or ends the attempt to make it. No events of it may follow.
    Close {
        side: Side,
    },
    Log {
        is_warning: bool,
        text: String,
    },
    /// The shovel has moved all that it was to move, and the source has the acknowledgements: delete its parameter.
    Finished,
    /// Follows [`Event::Stop`], when no connection is left: drop the runner.
    Stopped,
}
