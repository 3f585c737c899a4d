//! How groups and offsets are stored: one record for each. A later release may only add tagged fields, since any member
//! may become the coordinator.

use bytes::Bytes;
use holdfast_queue::queue::GroupChange;

use super::Coordinator;
use super::group::{Group, Offset, Partition};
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
fn decode<T: Wire>(bytes: &Bytes) -> Result<T, Malformed> {
    T::read(&mut Reader::trusting(bytes.clone(), FORMAT))
}

/// `None` deletes the record, here and in [`of_offset`].
pub(super) fn of_group(id: &str, group: Option<&Group>) -> GroupChange {
    GroupChange { key: encode(&Key { group: id.to_owned(), partition: Nullable(None) }), value: group.map(encode) }
}

pub(super) fn of_offset(id: &str, partition: &Partition, offset: Option<&Offset>) -> GroupChange {
    let key = Key { group: id.to_owned(), partition: Nullable(Some(partition.clone())) };
    GroupChange { key: encode(&key), value: offset.map(encode) }
}

impl Coordinator {
    /// Continues from the stored records. Every member gets a full session.
    ///
    /// # Errors
    /// A record is malformed.
    pub fn load<'a>(records: impl Iterator<Item = (&'a Bytes, &'a Bytes)>, now_ms: u64) -> Result<Self, Malformed> {
        let mut loaded = Coordinator { loaded_ms: now_ms, ..Coordinator::default() };
        for (key, value) in records {
            let Key { group: id, partition } = decode(key)?;
            let group = loaded.groups.entry(id.clone()).or_default();
            if let Some(partition) = partition.0 {
                group.offsets.insert(partition, decode(value)?);
                continue;
            }
            // Records come in any order, so offsets may be there before their group.
            *group = Group { offsets: std::mem::take(&mut group.offsets), ..decode(value)? };
            group.classic.resume(now_ms);
            group.consumers.resume(now_ms);
            loaded.active.insert(id);
        }
        loaded.bytes = loaded.groups.values().map(Group::bytes).sum();
        Ok(loaded)
    }
}
