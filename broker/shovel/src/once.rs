//! No duplicates between two Holdfast clusters.

/// Which run of a link this is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// The link's local queue does not exist yet. The runner declares it, and moves no message.
    Preparing,
    Runs {
        cluster_id: String,
        group: u64,
        incarnation: (u64, u64),
        term: u64,
        /// Grows with each runner that this member makes.
        start: u64,
    },
}
