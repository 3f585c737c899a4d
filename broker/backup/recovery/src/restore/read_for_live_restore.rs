//! Reads the metadata and a queue's messages from a backup, for a restore into a running cluster.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use holdfast_journal::{
    EntryReader, FileSystem, HeldView, InspectionDepth, JournalReader, Location, RaftGroupKey, RecoveredGroup,
    inspect_with_reader,
};
use holdfast_machines::AnyMachine;
use holdfast_machines::codec::message_at;
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::in_place_restore_types::RestoredMessage;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::{DeadLetterNumbering, QueueMachine, RestoredDeadLetter};
use holdfast_manifests::manifest::{FileEntry, GroupEntry, Manifest, StateEntry};
use holdfast_replica::{RaftGroupCopy, group_key};

use super::{ArchivedGroup, HoldCopy, NAMED, RestoreError, listed, queues_of};
use crate::journal_file_holds::{Streams, damage_in, differs, state_of};

/// The approximate size of a message besides its body and properties, in bytes.
const MESSAGE_BYTES: usize = 64;

type Reader<F> = JournalReader<HeldView<F>>;

/// A copy of one member's hold, whose files are all intact.
pub struct OpenCopy<F: FileSystem> {
    pub member: String,
    groups: BTreeMap<RaftGroupKey, RecoveredGroup>,
    reader: Reader<F>,
}

/// The messages of a queue at a backup's cut or an archive's point, in order.
pub struct OpenQueue<R> {
    /// The position of each message, and how often it was returned to the queue.
    messages: Vec<Waiting>,
    /// The messages that were in transit to other queues.
    dead_letters: BTreeMap<MessageRef, RestoredDeadLetter>,
    /// See [`QueueMachine::dead_letter_receipts`].
    pub receipts: BTreeMap<RaftGroupId, Vec<u64>>,
    is_paused: bool,
    /// Messages a second.
    pub delivery_rate: Option<u32>,
    places: BTreeMap<u64, Location>,
    reader: R,
    /// The entry that was read last. Messages that were published together are in one entry.
    last: Option<(u64, Bytes)>,
}

fn backup(why: impl Into<String>) -> RestoreError {
    RestoreError::Backup(why.into())
}

impl<F: FileSystem> OpenCopy<F> {
    /// Verifies all files and reads the log. Reads only files that the manifest lists.
    ///
    /// # Errors
    /// Describes what is wrong, by file.
    pub fn open(manifest: &Manifest, copy: HoldCopy<F>) -> Result<Self, RestoreError> {
        let HoldCopy { member: name, files } = copy;
        let Some(member) = manifest.members.iter().find(|member| member.name == name) else {
            return Err(backup(format!("the manifest has no files of member {name}")));
        };
        let problems: Vec<String> = damage_in(member, &files).iter().map(ToString::to_string).collect();
        if !problems.is_empty() {
            return Err(backup(format!("the copy of member {name} is damaged: {}", listed(&problems))));
        }
        let view = HeldView::new(files, member.files.iter().map(FileEntry::held));
        let (found, reader) = inspect_with_reader(&view, InspectionDepth::AsAtStart)
            .map_err(|error| backup(format!("{name}: the log cannot be read: {error}")))?;
        let groups = found.groups.into_iter().map(|group| (group.key, group)).collect();
        Ok(Self { member: name, groups, reader })
    }

    /// Takes a group out of the copy, in its state at the cut, and checks that state against the manifest.
    fn take(&mut self, group: &GroupEntry) -> Result<RaftGroupCopy<AnyMachine>, RestoreError> {
        let place = group.place.place()?;
        let recovered = self.groups.remove(&group_key(place.group, place.incarnation));
        let copy = recovered
            .ok_or_else(|| "it is not there".to_owned())
            .and_then(|recovered| {
                RaftGroupCopy::<AnyMachine>::read_cut(recovered, &self.reader, place.index)
                    .map_err(|error| error.to_string())
            })
            .and_then(|copy| is_as_listed(&copy, &self.reader, &group.state).map(|()| copy));
        copy.map_err(|why| backup(format!("{} in the copy of member {}: {why}", queues_of(&[group]), self.member)))
    }

    /// Returns the metadata at the cut. Can be called once.
    ///
    /// # Errors
    /// Fails if they differ from the manifest.
    pub fn metadata(&mut self, group: &GroupEntry) -> Result<MetaMachine, RestoreError> {
        match self.take(group)?.machine {
            AnyMachine::Meta(machine) => Ok(machine),
            AnyMachine::Queue(_) => Err(backup("group 0 does not hold metadata")),
        }
    }

    /// Returns a group of queues at the cut. Can be called once for each group.
    ///
    /// # Errors
    /// Fails if it differs from the manifest.
    pub fn group(&mut self, group: &GroupEntry) -> Result<ArchivedGroup, RestoreError> {
        let copy = self.take(group)?;
        let places = copy.live_payloads().map_err(|error| backup(error.to_string()))?.into_iter().collect();
        let AnyMachine::Queue(machine) = copy.machine else { return Err(backup("it is not a queue group")) };
        Ok(ArchivedGroup { machine, places })
    }

    /// Reads what the manifests of earlier releases do not list. `None` if this copy cannot tell, or its group was taken.
    pub fn dead_letter_numbering(&self, group: &GroupEntry, queue: QueueId) -> Option<DeadLetterNumbering> {
        let place = group.place.place().ok().filter(|_| group.holders.contains(&self.member))?;
        let recovered = self.groups.get(&group_key(place.group, place.incarnation))?.clone();
        let copy = RaftGroupCopy::<AnyMachine>::read_cut(recovered, &self.reader, place.index).ok()?;
        Some(copy.machine.queue()?.dead_letter_numbering(queue))
    }

    /// Reads the payloads of its groups.
    pub fn reader(&self) -> &Reader<F> {
        &self.reader
    }

    /// Returns the queues of a group. Messages that were delivered and not settled at the cut are back in their place,
    /// marked as redelivered. Can be called once for each group.
    ///
    /// # Errors
    /// Fails if they differ from the manifest.
    pub fn queues(&mut self, group: &GroupEntry) -> Result<Vec<OpenQueue<Reader<F>>>, RestoreError> {
        let ArchivedGroup { mut machine, places } = self.group(group)?;
        machine.forget_gateways();
        let open = |queue: &holdfast_manifests::manifest::QueueEntry| {
            OpenQueue::new(&machine, QueueId(queue.id), places.clone(), self.reader.clone())
        };
        Ok(group.state.queues.iter().map(open).collect())
    }
}

#[derive(Clone, Copy)]
struct Waiting {
    /// Where the message was published.
    id: MessageRef,
    content: MessageRef,
    returns: u32,
}

impl<R: EntryReader> OpenQueue<R> {
    /// A queue of an archive's point. Messages that were delivered and not settled are back in their place, marked as
    /// redelivered. Without its group it is empty.
    pub fn archived(group: Option<&mut ArchivedGroup>, queue: QueueId, reader: R) -> Self {
        let Some(ArchivedGroup { machine, places }) = group else {
            let (messages, dead_letters, receipts, places) = Default::default();
            return Self {
                messages,
                dead_letters,
                receipts,
                is_paused: false,
                delivery_rate: None,
                places,
                reader,
                last: None,
            };
        };
        machine.forget_gateways();
        Self::new(machine, queue, places.clone(), reader)
    }

    fn new(machine: &QueueMachine, queue: QueueId, places: BTreeMap<u64, Location>, reader: R) -> Self {
        let is_paused = machine.paused_since_ms(queue).is_some();
        let waiting = |(at, returns): (MessageRef, u32)| Waiting { id: at, content: machine.stored_at(at), returns };
        Self {
            messages: machine.waiting(queue).into_iter().map(waiting).collect(),
            dead_letters: machine.dead_letters_to_restore(queue),
            receipts: machine.dead_letter_receipts(queue),
            is_paused,
            delivery_rate: machine.delivery_rate(queue).map(|rate| rate.per_second),
            places,
            reader,
            last: None,
        }
    }

    /// Whether the queue's deliveries were paused.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// The dead letters among the messages with these numbers.
    #[must_use]
    pub fn dead_letters_in(&self, numbers: Range<u64>) -> BTreeMap<u64, RestoredDeadLetter> {
        let letter = |number: u64| self.dead_letters.get(&self.messages.get(number as usize)?.id).copied();
        numbers.filter_map(|number| Some((number, letter(number)?))).collect()
    }

    /// Keeps only the messages that came with entries above `index`.
    pub fn keep_above(&mut self, index: u64) {
        self.messages.retain(|message| message.id.index > index);
    }

    #[must_use]
    pub fn len(&self) -> u64 {
        self.messages.len() as u64
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the messages from number `from` on, up to about `bytes` bytes, but at least one.
    ///
    /// # Errors
    /// Fails if a message cannot be read.
    pub fn read(&mut self, from: u64, bytes: usize) -> Result<Vec<RestoredMessage>, RestoreError> {
        let (mut found, mut size) = (Vec::new(), 0);
        let mut next = usize::try_from(from).unwrap_or(usize::MAX);
        while let Some(Waiting { content, returns, .. }) = self.messages.get(next).copied().filter(|_| size < bytes) {
            next += 1;
            let message = self.message(content)?;
            size += message.body.len() + message.properties.len() + MESSAGE_BYTES;
            found.push(RestoredMessage { returns, message });
        }
        Ok(found)
    }

    fn message(&mut self, at: MessageRef) -> Result<holdfast_machines::codec::Message, RestoreError> {
        let unreadable = |why: String| backup(format!("message {}: {why}", at.index));
        if self.last.as_ref().is_none_or(|(index, _)| *index != at.index) {
            let place = self.places.get(&at.index).ok_or_else(|| unreadable("it is not there".into()))?;
            let payload = self.reader.read(*place).map_err(|error| unreadable(error.to_string()))?;
            self.last = Some((at.index, payload));
        }
        let payload = self.last.as_ref().map(|(_, payload)| payload.clone()).unwrap_or_default();
        message_at(&payload, at.sub).map_err(|error| unreadable(error.to_string()))
    }
}

/// Lists some queues of the manifest, for an error about a queue that it does not contain.
#[must_use]
pub fn some_queues(manifest: &Manifest) -> String {
    let queues = manifest.groups.iter().flat_map(|group| &group.state.queues);
    let names: Vec<String> = queues.map(|queue| format!("{}/{}", queue.vhost, queue.name)).take(NAMED + 1).collect();
    listed(&names)
}

/// Checks that a copy of a group has the state that the manifest lists.
fn is_as_listed<R: EntryReader>(
    copy: &RaftGroupCopy<AnyMachine>,
    reader: &R,
    expected: &StateEntry,
) -> Result<(), String> {
    let found = state_of(copy, reader, Streams::Listed, &mut |_, _| {}).map_err(|error| error.to_string())?;
    if let Some((expected, found)) = expected.queues.iter().zip(&found.queues).find(|(a, b)| a != b) {
        return Err(format!("queue '{}' in vhost '{}': {}", expected.name, expected.vhost, differs(expected, found)));
    }
    match found == *expected {
        true => Ok(()),
        false => Err("its state does not match the manifest".into()),
    }
}
