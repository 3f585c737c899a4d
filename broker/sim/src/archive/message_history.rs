//! Asks the archive of a run what has happened to its messages, for comparison with what the clients know.
//!
//! The whole history is read from all pages that were ever written. Ranges of time must give the same from what
//! retention has left, and so must a replay.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use holdfast_archive::{Archive, Head};
use holdfast_machines::queue::Fate;
use holdfast_recovery::history::{
    History, HistoryError, Hole, HoleCause, Position, Query, RangeOf, Source, Workspace, fates_to_replay,
};

use super::ArchiveEnvironment;
use crate::Violation;
use crate::ledger::{MessageId, decode_body};
use crate::world::{EPOCH_MS, World};

/// So little that many messages end after they were written.
const MEMORY_BYTES: u32 = 8 << 10;
/// The members' agreed time is at most this far from the true time.
const TIME_ERROR_MS: u64 = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub queue: String,
    pub position: Position,
    pub id: Option<MessageId>,
    pub fate: Fate,
    pub arrived_ms: u64,
    pub ended_ms: Option<u64>,
    pub deliveries: u32,
}

pub struct MessageHistory {
    pub listed: Vec<Listed>,
    pub holes: Vec<Hole>,
    /// Messages that a successor has inherited count as waiting.
    pub has_successor: bool,
    /// The virtual time of the archive's last point.
    pub end_us: u64,
    has_right_clocks: bool,
}

impl From<HistoryError> for Violation {
    fn from(error: HistoryError) -> Self {
        Self(format!("history cannot be read: {error}"))
    }
}

fn read(archive: &Archive, head: &Head, query: Query) -> Result<History<Vec<u8>>, Violation> {
    let workspace = Workspace { for_messages: Vec::new(), for_states: Vec::new(), memory_bytes: MEMORY_BYTES };
    Ok(History::read(&[Source { archive, head }], query, workspace, &mut |_| {})?)
}

fn list(history: &mut History<Vec<u8>>) -> Result<Vec<Listed>, Violation> {
    let mut listed = Vec::new();
    history.visit(|past| {
        listed.push(Listed {
            queue: past.queue.to_owned(),
            position: past.position,
            id: decode_body(&past.message().body),
            fate: past.fate(),
            arrived_ms: past.arrived_ms,
            ended_ms: past.ended_ms(),
            deliveries: past.deliveries().unwrap_or_default(),
        });
        Ok::<(), Violation>(())
    })?;
    Ok(listed)
}

fn query_of_all(until_ms: u64) -> Query {
    Query {
        vhost: "/".into(),
        name: None,
        since_ms: Some(0),
        until_ms,
        range_of: RangeOf::Arrival,
        selection: Default::default(),
        fates: Fate::ALL.into(),
        needs_bodies: true,
        new_name: None,
    }
}

/// # Errors
/// The history cannot be read, or a range or a replay disagrees with it.
pub(crate) fn message_history(world: &mut World) -> Result<MessageHistory, Violation> {
    let archived = world.archive.as_deref_mut().ok_or("the run has no archive")?;
    let archive = archived.store.without_retention();
    let mut head = archive.head()?;
    let first_base = (1..=head.page).find_map(|page| archive.head_at(page).ok()?.bases.first().copied());
    head.bases = first_base.into_iter().collect();
    // With wrong clocks, a queue's time may be ahead of the points.
    let mut history = read(&archive, &head, query_of_all(u64::MAX / 2))?;
    let end_ms = head.newest.map_or(0, |point| point.time_ms);
    history.holes.retain(|hole| hole.cause != HoleCause::AfterArchive || hole.from_ms < end_ms);
    let whole = MessageHistory {
        listed: list(&mut history)?,
        holes: history.holes,
        has_successor: head.ownership.claim().is_some(),
        end_us: end_ms.saturating_sub(EPOCH_MS) * 1000,
        has_right_clocks: archived.checker.has_right_clocks(),
    };
    for range_of in [RangeOf::Arrival, RangeOf::End].into_iter().filter(|_| whole.has_right_clocks) {
        archived.check_range(&whole, range_of)?;
    }
    Ok(whole)
}

impl ArchiveEnvironment {
    /// Compares the replay of a random queue and range with the whole history.
    fn check_range(&self, whole: &MessageHistory, range_of: RangeOf) -> Result<(), Violation> {
        let (archive, mut rng) = (self.store.without_faults(), self.rng.clone().split(range_of as u64));
        let head = archive.head()?;
        let (first, last) = head.catalogue().first.zip(head.newest).ok_or("the archive has no point")?;
        let Some(queue) = whole.listed.get(rng.index(whole.listed.len().max(1))).map(|it| &it.queue) else {
            return Ok(());
        };
        let since_ms = rng.range(first.time_ms, last.time_ms);
        let until_ms = rng.range(since_ms, last.time_ms);
        let (name, new_name, fates) = (Some(queue.clone()), Some("again".to_owned()), fates_to_replay());
        let query = Query { name, new_name, since_ms: Some(since_ms), range_of, fates, ..query_of_all(until_ms) };
        let mut history = read(&archive, &head, query.clone())?;
        let (listed, mut replayed) = (list(&mut history)?, Vec::new());
        history.replay(|one| {
            let is_amqp = one.message.batch().is_none();
            replayed.extend(
                one.fates.iter().map(|fate| (*fate, decode_body(&one.message.body).filter(|_| is_amqp), is_amqp)),
            );
            Ok::<(), Violation>(())
        })?;
        let is_same = |(one, (fate, id, is_amqp)): (&Listed, &(Fate, Option<MessageId>, bool))| {
            one.fate == *fate && (one.id == *id || !is_amqp)
        };
        if listed.len() != replayed.len() || !listed.iter().zip(&replayed).all(is_same) {
            return Err(Violation(format!("the replay of {query:?} differs from its history")));
        }
        let is_in_range = |it: &&Listed| {
            let time_ms = if range_of == RangeOf::End { it.ended_ms } else { Some(it.arrived_ms) };
            it.queue == *queue
                && query.fates.contains(&it.fate)
                && time_ms.is_some_and(|ms| (since_ms..=until_ms).contains(&ms))
        };
        // A base knows only how often a message has returned, and when the last message of a chunk has arrived.
        let essence = |it: &Listed| (it.position, it.id, it.fate, it.ended_ms);
        let expected = Vec::from_iter(whole.listed.iter().filter(is_in_range).map(essence));
        let found = Vec::from_iter(listed.iter().map(essence));
        match (0..expected.len().max(found.len())).find(|at| expected.get(*at) != found.get(*at)) {
            Some(at) if history.holes.is_empty() => {
                Err(Violation(format!("{query:?} gives {:?} instead of {:?}", found.get(at), expected.get(at))))
            }
            _ => Ok(()),
        }
    }
}

impl MessageHistory {
    /// Whether a hole of the queue is reported at any of these virtual times.
    pub fn has_hole(&self, queue: &str, during_us: RangeInclusive<u64>) -> bool {
        let [from_ms, to_ms] = [*during_us.start(), *during_us.end()].map(|time_us| EPOCH_MS + time_us / 1000);
        let overlaps = |hole: &Hole| hole.from_ms <= to_ms + TIME_ERROR_MS && from_ms <= hole.to_ms + TIME_ERROR_MS;
        self.holes.iter().any(|hole| hole.queue == queue && (overlaps(hole) || !self.has_right_clocks))
    }

    /// # Errors
    /// A message is listed twice.
    pub fn by_id(&self, queue: &str) -> Result<BTreeMap<MessageId, &Listed>, Violation> {
        self.once_by(queue, |one| one.id)
    }

    /// # Errors
    /// An offset is listed twice.
    pub fn by_offset(&self, stream: &str) -> Result<BTreeMap<u64, &Listed>, Violation> {
        self.once_by(stream, |one| if let Position::Offset(offset) = one.position { Some(offset) } else { None })
    }

    fn once_by<K: Ord>(&self, queue: &str, key: fn(&Listed) -> Option<K>) -> Result<BTreeMap<K, &Listed>, Violation> {
        let mut all = BTreeMap::new();
        for one in self.listed.iter().filter(|one| one.queue == queue) {
            let key = key(one).ok_or_else(|| format!("history has a damaged message: {one:?}"))?;
            if let Some(other) = all.insert(key, one) {
                return Err(Violation(format!("history has a message twice: {other:?} and {one:?}")));
            }
        }
        Ok(all)
    }
}
