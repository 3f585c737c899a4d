//! The storage format of Kafka consumer groups and committed offsets, with one record for each group and each offset.
//!
//! A later release may only add tagged fields, because any member, even one on an older release, may become the group
//! coordinator.

use bytes::Bytes;
use holdfast_machines::queue::{ConsumerGroupChange, TRANSACTIONS_KEY};

use super::Coordinator;
use super::consumer_group::{Group, Offset, Partition};
use super::memory_budget::Charge;
use crate::codec::{Format, Malformed, Nullable, Reader, Wire, Writer, structures};

/// Flexible, so that an older release skips the tagged fields of a newer one.
pub(super) const FORMAT: Format = Format { version: 0, is_flexible: true };

structures! {
    /// Without a partition it names the group's own record, and with one an offset.
    Key { group: String, partition: Nullable<Partition> }
}

pub(super) fn encode(value: &impl Wire) -> Bytes {
    let mut out = Writer::new(FORMAT);
    value.write(&mut out);
    out.into_bytes()
}

/// # Errors
/// [`encode`] has not written these bytes.
pub(super) fn decode<T: Wire>(bytes: Bytes) -> Result<T, Malformed> {
    T::read(&mut Reader::trusting(bytes, FORMAT))
}

/// `None` deletes the record, here and in [`of_offset`].
pub(super) fn of_group(id: &str, group: Option<&Group>) -> ConsumerGroupChange {
    // Gateways name users only once all members can read them.
    let value =
        group.map(|it| if it.user.is_empty() { encode(it) } else { [encode(it), encode(&it.user)].concat().into() });
    ConsumerGroupChange { key: encode(&Key { group: id.to_owned(), partition: Nullable(None) }), value }
}

pub(super) fn of_offset(id: &str, partition: &Partition, offset: Option<&Offset>) -> ConsumerGroupChange {
    let key = Key { group: id.to_owned(), partition: Nullable(Some(partition.clone())) };
    ConsumerGroupChange { key: encode(&key), value: offset.map(encode) }
}

impl Coordinator {
    /// Continues from the stored records. Every member gets a full session.
    ///
    /// # Errors
    /// A record is malformed.
    pub fn load(records: impl Iterator<Item = (Bytes, Bytes)>, now_ms: u64) -> Result<Self, Malformed> {
        let mut loaded = Coordinator { loaded_ms: now_ms, ..Coordinator::default() };
        for (key, value) in records {
            if let Some(id) = key.strip_prefix(TRANSACTIONS_KEY) {
                loaded.transactions.load(id, value)?;
                continue;
            }
            let Key { group: id, partition } = decode(key)?;
            let group = loaded.groups.entry(id.clone()).or_default();
            if let Some(partition) = partition.0 {
                group.offsets.insert(&partition, decode(value)?);
                continue;
            }
            let input = &mut Reader::trusting(value, FORMAT);
            let stored = Group::read(input)?;
            let user = if input.is_at_end() { String::new() } else { String::read(input)? };
            // Records come in any order, so offsets may be there before their group.
            *group = Group { offsets: std::mem::take(&mut group.offsets), user, ..stored };
            group.classic.resume(now_ms);
            group.consumers.resume(now_ms);
            loaded.active.insert(id);
        }
        for group in loaded.groups.values_mut() {
            group.charge = Charge { offsets: group.stored_bytes(), members: group.member_bytes() };
            loaded.budgets.charge(group);
        }
        loaded.resume_transactions();
        Ok(loaded)
    }
}
