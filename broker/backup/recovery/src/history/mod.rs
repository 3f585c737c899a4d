//! Finds out from an archive what has happened to messages, by running their queues' own machines over the entries.
//!
//! The archive is walked twice. The metadata tell which groups belong to the names that were asked for. The machines of
//! these groups then report each arrival, delivery and end. Messages are kept in scratch space, in the order of their
//! arrival, until all fates are known.
//!
//! | file | holds |
//! |---|---|
//! | `query` | which messages are asked for |
//! | `lifetimes` | the first walk: which queues had these names, and when |
//! | `followers`, `log_follower` | the second walk; one queue's machine, and the holes in its entries |
//! | `queue_messages`, `stream_messages` | what is known of the messages of a queue, or of a stream |
//! | `holes` | what the archive lacks |
//! | `spool`, `state_payloads` | messages in scratch space; the payloads that come before a machine |
//! | `past_message` | a message as users get it |
//! | `replay` | turns messages into batches for a new queue |

mod followers;
mod holes;
mod lifetimes;
mod log_follower;
mod past_message;
mod query;
mod queue_messages;
mod replay;
mod spool;
mod state_payloads;
mod stream_messages;

use std::collections::BTreeMap;

use holdfast_archive::{Archive, Base, Head, Stretch, TOLERANCE_MS, Target};
use holdfast_machines::meta::StreamLayout;
use holdfast_machines::queue::Fate;
use holdfast_machines::{MachineVersion, planted_bug};

use crate::restore::SourceError;
use followers::Followers;
pub use holes::{Hole, HoleCause};
use lifetimes::Lifetimes;
use log_follower::Follower;
pub use past_message::{PastMessage, Position};
use query::Matcher;
pub use query::{Query, RangeOf, fates_to_replay};
pub use replay::{REPLAYED_HEADER, ReplayMessage, ReplayTarget};
pub use spool::Scratch;
use spool::Spool;
use state_payloads::StatePayloads;

#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Filter(#[from] holdfast_machines::selector::FilterError),
    #[error("the scratch space cannot be used: {0}")]
    Scratch(#[from] std::io::Error),
}

impl From<holdfast_archive::Error> for HistoryError {
    fn from(error: holdfast_archive::Error) -> Self {
        Self::Source(error.into())
    }
}

/// An archive up to the page of `head`.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub archive: &'a Archive,
    pub head: &'a Head,
}

/// In bytes of entries and states. The ends of messages may lie beyond `total`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

pub struct Workspace<S> {
    pub for_messages: S,
    pub for_states: S,
    /// For the newest messages. One that ends while it is there is written only if it is selected.
    pub memory_bytes: u32,
}

pub type FateCounts = BTreeMap<Fate, u64>;

pub struct History<S> {
    matcher: Matcher,
    spool: Spool<S>,
    memory_bytes: u32,
    /// By name. Those of one name are in the order of time.
    followers: Vec<Follower>,
    /// For a replay of streams.
    layout: Option<StreamLayout>,
    /// Those that may change the result.
    pub holes: Vec<Hole>,
    /// The names of queues that the archive does not have, because they were exclusive or not durable.
    pub transient_queues: Vec<String>,
}

impl<S: Scratch> History<S> {
    /// Several `sources` are those of a former primary and its successors, the oldest first.
    ///
    /// # Errors
    /// The filter is not valid, or an archive cannot be read.
    pub fn read(
        sources: &[Source<'_>],
        query: Query,
        Workspace { for_messages, for_states, memory_bytes }: Workspace<S>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Self, HistoryError> {
        let mut history = Self {
            matcher: Matcher::new(query)?,
            spool: Spool::new(for_messages),
            memory_bytes,
            followers: Vec::new(),
            layout: None,
            holes: Vec::new(),
            transient_queues: Vec::new(),
        };
        let (mut payloads, mut known_until_ms) = (StatePayloads::new(for_states), 0);
        for (number, source) in sources.iter().enumerate() {
            let has_successor = number + 1 < sources.len();
            history.add(*source, known_until_ms, has_successor, &mut payloads, progress)?;
            known_until_ms = source.head.last().map_or(0, |point| point.time_ms);
        }
        history.followers.sort_by(|one, other| one.lifetime.name.cmp(&other.lifetime.name));
        planted_bug!(HoleUnreported => history.holes.clear());
        Ok(history)
    }

    fn add(
        &mut self,
        Source { archive, head }: Source<'_>,
        known_until_ms: u64,
        has_successor: bool,
        payloads: &mut StatePayloads<S>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), HistoryError> {
        let query = &self.matcher.query;
        let stretch = stretch_for(query, head)?;
        let found = Lifetimes::read(archive, stretch, query, known_until_ms)?;
        let claim = head.ownership.claim().map(|it| archive.plan(head, &Target::Point(it.point.point), true));
        let mut walk = Followers {
            all: found.durable.into_iter().map(Follower::new).collect(),
            by_group: BTreeMap::new(),
            matcher: &self.matcher,
            spool: &mut self.spool,
            payloads,
            head,
            claim: claim.transpose()?,
            holes: found.holes,
            memory_left: self.memory_bytes as isize,
            progress: Progress { done: 0, total: found.bytes },
            report: progress,
        };
        walk.run(archive, stretch, has_successor)?;
        self.holes.append(&mut walk.holes);
        self.followers.append(&mut walk.all);
        self.transient_queues.extend(found.transient);
        self.layout = [self.layout.take(), found.layout].into_iter().flatten().max_by_key(|it| it.streams.len());
        Ok(())
    }

    /// False if no durable queue had the name in the range of time.
    pub fn has_queues(&self) -> bool {
        !self.followers.is_empty()
    }

    /// Passes the selected messages to `see`, a queue at a time and in the order of their arrival. Returns the fates
    /// of those that only their fate has excluded.
    ///
    /// # Errors
    /// The scratch space cannot be read, or `see` fails.
    pub fn visit<E: From<HistoryError>>(
        &mut self,
        mut see: impl FnMut(&PastMessage<'_>) -> Result<(), E>,
    ) -> Result<FateCounts, E> {
        let mut left_out = self.left_out_early();
        for follower in &self.followers {
            let mut rows = follower.rows();
            while let Some(row) = rows.next(&mut self.spool)? {
                follower.expand(row, &self.matcher, &mut left_out, &mut see)?;
            }
        }
        Ok(left_out)
    }

    fn left_out_early(&self) -> FateCounts {
        let mut all = FateCounts::new();
        for (fate, count) in self.followers.iter().flat_map(Follower::left_out_early) {
            *all.entry(fate).or_default() += count;
        }
        all
    }
}

/// Begins at the newest base that is complete before the range, or else at the oldest.
fn stretch_for(query: &Query, head: &Head) -> Result<Stretch, SourceError> {
    let (version, newest) = (MachineVersion(head.author.machine_version), MachineVersion::NEWEST);
    if version > newest {
        return Err(SourceError::NeedsUpgrade(format!(
            "it has machine version {version}, and this one up to {newest}"
        )));
    }
    // What a successor has inherited is told apart at the point of its claim.
    let last_point = head.last().map_or(0, |point| point.point);
    let is_before = |base: &&Base| {
        base.complete.point <= last_point && query.since_ms.is_some_and(|ms| base.complete.time_ms + TOLERANCE_MS < ms)
    };
    let before = head.bases.iter().rfind(is_before);
    let no_point = || holdfast_archive::Error::NotThere("the archive has no point yet".into());
    Ok(Stretch {
        base: *before.or(head.bases.first()).ok_or_else(no_point)?,
        last_page: head.page,
        needs_base_payloads: before.is_none() || query.range_of == RangeOf::End,
    })
}
