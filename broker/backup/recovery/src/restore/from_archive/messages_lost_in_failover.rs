//! Finds the messages that were lost in a failover to a standby cluster, by reading the former primary's backup
//! archive.
//!
//! These messages reached a queue after the recovery point from which the standby continued, and were still there at
//! the former primary's last recovery point.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_archive::{Archive, Plan};
use holdfast_journal::{EntryReader, FileSystem, Journal, JournalReader};
use holdfast_machines::codec::{Message, entry_time_ms, message_at};
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::meta::{MetaMachine, Placement, QueueInfo};
use holdfast_machines::queue::{HiddenBatches, LostRecord, QueueMachine, Stream, StreamMessage};
use sha2::{Digest, Sha256};

use super::SourceError;
use super::batch_failover_losses::{
    Content, Entries, LostKind, LostMessage, LostQueue, Selected, Selection, unreadable,
};
use super::selective_read::{ArchivedGroup, commits_at, into_groups, metadata_at, read_groups, restore_of};

/// A failover, as the former primary's archive shows it.
pub struct Failover<'a> {
    pub archive: &'a Archive,
    /// The point from which the successor continued.
    pub promoted: &'a Plan,
    /// The former primary's last point, and its metadata there.
    pub last: &'a Plan,
    pub meta: &'a MetaMachine,
}

/// What the successor has of a stream.
#[derive(Default)]
struct Inherited {
    end: u64,
    /// The successor has aborted these batches. The former primary may have committed them.
    undecided: HiddenBatches,
}

impl<R: EntryReader> Entries<R> {
    /// The messages of a stream that the successor lacks, other than markers and `hidden` ones.
    fn of_stream(
        &self,
        stream: &Stream,
        inherited: &Inherited,
        hidden: &HiddenBatches,
    ) -> Result<Vec<LostMessage>, SourceError> {
        let from = inherited.undecided.first_offset().unwrap_or(inherited.end).max(stream.first_offset());
        let is_lost = |one: &StreamMessage| {
            let is_new = one.offset >= inherited.end || inherited.undecided.has(one);
            one.offset >= from && is_new && one.message.records() > 0 && !hidden.has(one)
        };
        let mut found = Vec::new();
        for payload in stream.payloads_from(from) {
            let messages =
                payload.messages(&self.read(payload.index)?).map_err(|why| unreadable(payload.index, why))?;
            for (number, one) in messages.iter().enumerate().filter(|(_, one)| is_lost(one)) {
                let record = LostRecord { position: u128::from(one.offset) + 1, ..LostRecord::default() };
                let is_transactional =
                    stream.has_had_transactions() && one.message.batch().is_some_and(|it| it.is_transactional());
                let (content, count) = (Content::OfStream(payload, number), one.message.records() as usize);
                found.push(LostMessage { record, content, count, is_transactional });
            }
        }
        Ok(found)
    }
}

/// Reads what a group has published at positions of its log, wherever that is stored by now.
struct Publishes<'a, R> {
    machine: &'a QueueMachine,
    entries: &'a Entries<R>,
    /// The entry that was read last, with its index.
    last: (u64, Bytes),
}

impl<'a, R: EntryReader> Publishes<'a, R> {
    fn of(machine: &'a QueueMachine, entries: &'a Entries<R>) -> Self {
        Self { machine, entries, last: Default::default() }
    }

    /// The time and the message. `None` if the group keeps none from there.
    fn at(&mut self, id: MessageRef) -> Result<Option<(u64, Message)>, SourceError> {
        let MessageRef { index, sub } = self.machine.stored_at(id);
        if !self.entries.places.contains_key(&index) {
            return Ok(None);
        }
        if self.last.0 != index {
            self.last = (index, self.entries.read(index)?);
        }
        let time_ms = self.machine.time_of_repacked_ms(id.index).or_else(|| entry_time_ms(&self.last.1));
        Ok(time_ms.zip(message_at(&self.last.1, sub).ok()))
    }
}

impl Failover<'_> {
    /// The durable queues at the last point, by virtual host and name.
    pub fn queues(&self) -> impl Iterator<Item = (QueueId, &QueueInfo, RaftGroupId)> {
        let all = self.meta.user_vhosts().flat_map(|(_, vhost)| vhost.queues.values().copied());
        all.filter(|id| !self.meta.awaits_routes(*id)).filter_map(|id| {
            let info = self.meta.queue(id)?;
            let Placement::Replicated { group } = info.placement else { return None };
            Some((id, info, group))
        })
    }

    fn has_new_epoch(&self) -> bool {
        self.promoted.author.epoch != self.last.author.epoch
    }

    /// Whether a forced recovery lies between the two points. The group may then have used indexes again.
    fn was_recovered(&self, group: RaftGroupId) -> bool {
        let places = self.promoted.places.get(&group).zip(self.last.places.get(&group));
        self.has_new_epoch() || places.is_some_and(|(before, after)| before.incarnation != after.incarnation)
    }

    /// Reads the `wanted` queues into two empty journals, and returns those that have lost messages.
    ///
    /// # Errors
    /// The archive cannot be read, or a journal written.
    pub fn lost<F: FileSystem>(
        &self,
        [journal, spare]: [Journal<F>; 2],
        wanted: impl Fn(&QueueInfo) -> bool,
    ) -> Result<Vec<LostQueue<JournalReader<F>>>, SourceError> {
        let Self { archive, promoted, last, .. } = *self;
        let inherited = metadata_at(archive, promoted)?;
        let is_inherited = |id: QueueId| inherited.queue(id).is_some() && !inherited.awaits_routes(id);
        let (earlier_commits, commits) =
            (commits_at(archive, promoted, &inherited)?, commits_at(archive, last, self.meta)?);
        let none = BTreeSet::new();
        let has_changed = |id, group| {
            !is_inherited(id) || promoted.places.get(&group) != last.places.get(&group) || commits.contains_key(&id)
        };
        let queues: Vec<_> =
            self.queues().filter(|(id, info, group)| wanted(info) && has_changed(*id, *group)).collect();

        let changed = || queues.iter().map(|(.., group)| *group);
        let (recovered, earlier) =
            read_groups(spare, archive, promoted, changed().filter(|it| self.was_recovered(*it)))?;
        let mut restore = restore_of(journal, changed())?;
        // A journal cannot be brought from one epoch to the next.
        if !self.has_new_epoch() {
            restore.advance(archive, promoted)?;
        }
        // Packing gives a stream's old messages new indexes, so only offsets tell which are new.
        let machines = restore.machines().filter_map(|(_, machine)| machine.queue());
        let streams = machines.chain(recovered.values().map(|it| &it.machine)).flat_map(|it| it.streams());
        let ends = streams.filter(|(id, _)| is_inherited(*id)).map(|(id, stream)| {
            (
                id,
                Inherited {
                    end: stream.next_offset(),
                    undecided: stream.undecided(earlier_commits.get(&id).unwrap_or(&none)),
                },
            )
        });
        let mut ends: BTreeMap<QueueId, Inherited> = ends.collect();
        restore.advance(archive, last)?;
        let (mut groups, reader) = into_groups(restore)?;

        let mut lost = Vec::new();
        for (id, info, group) in queues {
            let Some((ArchivedGroup { machine, places }, place)) = groups.get_mut(&group).zip(last.places.get(&group))
            else {
                continue;
            };
            let entries = Entries { places: places.clone(), reader: reader.clone() };
            let messages = if let Some(stream) = machine.stream(id) {
                let hidden = stream.hidden(commits.get(&id).unwrap_or(&none));
                entries.of_stream(stream, &ends.remove(&id).unwrap_or_default(), &hidden)?
            } else {
                machine.forget_gateways();
                let mut records = machine.waiting_records(id);
                match (promoted.places.get(&group).filter(|_| is_inherited(id)), recovered.get(&group)) {
                    (None, _) => {}
                    (Some(before), None) => records.retain(|at, _| at.index > before.index),
                    (Some(_), Some(before)) => {
                        let kept = Entries { places: before.places.clone(), reader: earlier.clone() };
                        let (mut then, mut now) =
                            (Publishes::of(&before.machine, &kept), Publishes::of(machine, &entries));
                        for at in Vec::from_iter(records.keys().copied()) {
                            if let Some(inherited) = then.at(at)?
                                && now.at(at)? == Some(inherited)
                            {
                                records.remove(&at);
                            }
                        }
                    }
                }
                let placed = |(at, record)| LostMessage {
                    record: LostRecord { position: position_of(place.incarnation.counter, at), ..record },
                    content: Content::Command(machine.stored_at(at)),
                    count: 1,
                    is_transactional: false,
                };
                records.into_iter().map(placed).collect()
            };
            lost.extend((!messages.is_empty()).then(|| self.queue(id, info, machine.stream(id), messages, entries)));
        }
        Ok(lost)
    }

    fn queue<R: EntryReader>(
        &self,
        id: QueueId,
        info: &QueueInfo,
        stream: Option<&Stream>,
        messages: Vec<LostMessage>,
        entries: Entries<R>,
    ) -> LostQueue<R> {
        let (kind, name) = match self.meta.delayed_exchange(id) {
            Some(exchange) => (LostKind::DelayedExchange, exchange),
            None if self.meta.is_stream(id) => (LostKind::Stream, info.name.as_str()),
            None => (LostKind::Queue, info.name.as_str()),
        };
        // Queues store sources and positions, so every later release must compute the same ones.
        let digest = Sha256::digest(format!("{} {}", id.0, self.last.author.cluster_id));
        let source = u64::from_be_bytes(std::array::from_fn(|at| digest[at]));
        let mut lost = LostQueue {
            kind,
            vhost: info.vhost.clone(),
            name: name.into(),
            is_compacted: self.meta.topic_settings(id).compacts() || self.meta.retained_queue(&info.vhost) == Some(id),
            has_had_transactions: stream.is_some_and(Stream::has_had_transactions),
            queue: info.name.clone(),
            source,
            messages,
            entries,
            selected: Selected::default(),
        };
        lost.select(Selection::All, &[]);
        lost
    }
}

fn position_of(incarnation: u32, at: MessageRef) -> u128 {
    u128::from(incarnation) << 96 | u128::from(at.index) << 32 | u128::from(at.sub)
}
