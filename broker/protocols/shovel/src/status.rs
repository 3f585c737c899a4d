//! The types for the status of a shovel or federation link: its state, its message counts, and its current error.

/// One of the two connections of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Side {
    Source,
    Destination,
}

impl std::fmt::Display for Side {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if *self == Side::Source { "source" } else { "destination" })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum State {
    /// It connects for the first time, or no member runs it yet.
    #[default]
    Starting,
    Running,
    /// It is connected, but its destination refuses messages, cannot route them, or has an alarm.
    Blocked,
    /// A connection has failed, and is tried again.
    Down,
    Paused,
    /// It has moved all that it was to move, or has failed and has no `reconnect-delay`.
    Ended,
}

/// Why a link does not move messages. No text here has a password, or bytes of a peer that is not AMQP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What failed, and on what.
    pub cause: String,
    /// What the user can do about it.
    pub advice: String,
}

/// Counts of messages since the link began to run on its present member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The destination has them.
    pub forwarded: u64,
    /// The destination had them already.
    pub duplicates: u64,
    /// The link has acknowledged them, since no queue wanted them or they had made all their hops.
    pub dropped: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    /// The present problem or, while the link runs, the last one.
    pub problem: Option<Problem>,
    /// The URIs in use, or those that are tried, without passwords.
    pub source_uri: String,
    pub destination_uri: String,
    pub counts: Counts,
    /// Messages that the link has got and not acknowledged yet.
    pub pending: u64,
    /// Messages that were ready in the source's queue when it was last asked.
    pub backlog: Option<u64>,
    /// What is left of `src-delete-after`.
    pub remaining: Option<u64>,
    /// Whether both ends are Holdfast, and so no message arrives twice. Never true for a federated queue.
    pub repeats_nothing: bool,
}
