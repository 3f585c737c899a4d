//! Describes the entries that an archive lacks.

use std::fmt;

use holdfast_archive::time_text;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoleCause {
    /// The archive has the queue only from a later time on.
    BeforeArchive,
    /// The members gave these entries up before they were archived.
    NotArchived,
    ForcedRecovery,
    /// A queue's entries after the last point before its deletion are never archived.
    Deletion,
    /// The archive ends earlier, or the queue is behind in its last point.
    AfterArchive,
    /// Queues were declared and deleted while the metadata were not archived.
    UnknownQueues,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// Empty for [`HoleCause::UnknownQueues`].
    pub queue: String,
    /// 0 if it reaches back without a known limit.
    pub from_ms: u64,
    pub to_ms: u64,
    pub cause: HoleCause,
    /// How many of the messages that were asked for have left in it. Those that also arrived in it are not known.
    pub ended: u64,
    /// How many had ended, and are back after a forced recovery.
    pub returned: u64,
}

impl fmt::Display for Hole {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (queue, to) = (self.queue.escape_debug(), time_text(self.to_ms));
        let when = match self.from_ms {
            0 => format!("before {to}"),
            from_ms => format!("from {} to {to}", time_text(from_ms)),
        };
        let why = match self.cause {
            HoleCause::BeforeArchive => "the archive begins later",
            HoleCause::NotArchived => "the archive was interrupted",
            HoleCause::ForcedRecovery => "it was recovered by force",
            HoleCause::Deletion => "it was deleted before they were archived",
            HoleCause::AfterArchive => "the archive does not have them yet",
            HoleCause::UnknownQueues => return write!(out, "queues that were declared and deleted {when} are missing"),
        };
        write!(out, "the entries of '{queue}' {when} are missing, since {why}")?;
        let counts = [(self.ended, "left then"), (self.returned, "came back, and may have ended again")];
        let mut told = counts.into_iter().filter(|(count, _)| *count > 0);
        told.try_for_each(|(count, what)| write!(out, "; {} {what}", crate::pluralize::counted(count, "known message")))
    }
}
