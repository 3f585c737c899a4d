//! A compact lookup table of a queue's message groups (messages that share a key and are delivered in order).
//!
//! A group is found by its name or its number. There may be millions of groups, so each takes few bytes and normally no
//! allocation.

use super::deterministic_slab::{MessageGroupNumber, SlotMap};
use super::waiting_positions::Positions;
use hashbrown::HashTable;
use siphasher::sip::SipHasher13;

/// A UUID in braces fits.
const SHORT_NAME_BYTES: usize = 38;
/// What a group takes here and in the line of turns, without a long name.
const GROUP_BYTES: usize = 112;
/// A smaller table is not worth shrinking.
const SMALL_TABLE: usize = 256;

#[derive(Clone, Debug)]
enum Name {
    Short { len: u8, bytes: [u8; SHORT_NAME_BYTES] },
    Long(Box<[u8]>),
}

impl Name {
    fn of(name: &[u8]) -> Name {
        let mut bytes = [0; SHORT_NAME_BYTES];
        let Some(start) = bytes.get_mut(..name.len()) else { return Name::Long(name.into()) };
        start.copy_from_slice(name);
        Name::Short { len: name.len() as u8, bytes }
    }
}

impl Default for Name {
    fn default() -> Name {
        Name::of(&[])
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct MessageGroup {
    name: Name,
    pub(super) waiting: Positions,
    /// How many of its messages its consumer has.
    pub(super) unacked: u32,
    /// How many of its messages wait for a retry, or are being moved. It delivers nothing until there are none.
    pub(super) blockers: u32,
}

const _: () = assert!(size_of::<MessageGroup>() <= 80, "GROUP_BYTES and docs/limits.md depend on this");

impl MessageGroup {
    pub(super) fn name(&self) -> &[u8] {
        match &self.name {
            Name::Short { len, bytes } => &bytes[..usize::from(*len)],
            Name::Long(bytes) => bytes,
        }
    }

    pub(super) fn has_messages(&self) -> bool {
        self.waiting.len() > 0 || self.unacked > 0 || self.blockers > 0
    }

    fn bytes(&self) -> usize {
        GROUP_BYTES + if let Name::Long(bytes) = &self.name { bytes.len() } else { 0 }
    }
}

/// With the hash at hand, the table grows without reading a million names.
#[derive(Clone, Copy, Debug)]
struct Listed {
    hash: u32,
    number: MessageGroupNumber,
}

/// The table uses both the lowest and the highest bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << u32::BITS | u64::from(hash)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Directory {
    groups: SlotMap<MessageGroup>,
    /// It is never iterated, so neither its order nor `seed` has an effect on the state.
    by_name: HashTable<Listed>,
    /// Keeps a prepared list of names from colliding in every queue.
    seed: u64,
    bytes: usize,
}

impl Directory {
    pub(super) fn new(seed: u64) -> Directory {
        Directory { seed, ..Directory::default() }
    }

    fn hash(&self, name: &[u8]) -> u32 {
        SipHasher13::new_with_keys(self.seed, 0).hash(name) as u32
    }

    pub(super) fn find_or_add(&mut self, name: &[u8]) -> MessageGroupNumber {
        let hash = self.hash(name);
        let is_it = |it: &Listed| it.hash == hash && self.get(it.number).is_some_and(|group| group.name() == name);
        if let Some(listed) = self.by_name.find(widened(hash), is_it) {
            return listed.number;
        }
        let number = self.groups.lowest_free();
        self.insert(Listed { hash, number }, MessageGroup { name: Name::of(name), ..MessageGroup::default() });
        number
    }

    /// Neither the number nor the name may be in use.
    pub(super) fn add(&mut self, number: MessageGroupNumber, name: &[u8]) {
        self.insert(
            Listed { hash: self.hash(name), number },
            MessageGroup { name: Name::of(name), ..MessageGroup::default() },
        );
    }

    fn insert(&mut self, listed: Listed, group: MessageGroup) {
        self.bytes += group.bytes();
        self.groups.insert(listed.number, group);
        self.by_name.insert_unique(widened(listed.hash), listed, |it| widened(it.hash));
    }

    pub(super) fn remove(&mut self, number: MessageGroupNumber) {
        let Some(group) = self.groups.remove(number) else { return };
        self.bytes -= group.bytes();
        if let Ok(entry) = self.by_name.find_entry(widened(self.hash(group.name())), |it| it.number == number) {
            entry.remove();
        }
        if self.by_name.num_buckets() > SMALL_TABLE.max(self.len() * 16) {
            self.by_name.shrink_to(self.len() * 2, |it| widened(it.hash));
        }
    }

    /// Forgets all waiting messages, and the groups that have no others.
    pub(super) fn purge(&mut self) {
        let before = std::mem::replace(self, Directory::new(self.seed));
        for (number, group) in before.iter().filter(|(_, group)| group.unacked > 0 || group.blockers > 0) {
            let emptied = MessageGroup { name: group.name.clone(), waiting: Positions::default(), ..*group };
            self.insert(Listed { hash: self.hash(group.name()), number }, emptied);
        }
    }

    pub(super) fn get(&self, number: MessageGroupNumber) -> Option<&MessageGroup> {
        self.groups.get(number)
    }

    pub(super) fn get_mut(&mut self, number: MessageGroupNumber) -> Option<&mut MessageGroup> {
        self.groups.get_mut(number)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (MessageGroupNumber, &MessageGroup)> {
        self.groups.iter()
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn upper_bound(&self) -> usize {
        self.groups.upper_bound()
    }

    /// About how much memory the groups take, without their messages.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
