//! Deduplicates stream data between full backups, by storing it in objects (*shared parts*) to which several backups
//! may refer.
//!
//! These objects hold the messages of a stream's snapshots. Full backups are also called base backups.
//!
//! This needs format 2 of the archive.
//!
//! A state may refer only to the parts of its group's latest state, while that is in the window. So a part that no kept
//! page lists is never listed again, and may be deleted however late.
//!
//! | file | holds |
//! |---|---|
//! | `fingerprint` | recognises a part by its content, or by its stream's index |
//! | `find_reusable` | finds the parts that a new state can refer to |
//! | `damage_marks` | keeps new states from referring to a damaged part |
//! | `split_stream_snapshot` | cuts a state into parts, and seals those that are new |
//! | `garbage_collection` | deletes the parts that no kept page lists |

mod damage_marks;
mod find_reusable;
mod fingerprint;
mod garbage_collection;
mod split_stream_snapshot;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::index_page_encoding::codec_struct;
use crate::{Digest, Head, Page, Part, object_names};
pub use find_reusable::{EarlierParts, Inventory};
pub use garbage_collection::Sweep;
pub(crate) use split_stream_snapshot::SharedPartWriter;

/// The payloads that come before the records of a whole state's own range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedState {
    /// The page with the state whose parts this one refers to; 0 if all its parts are new.
    pub earlier_page: u64,
    pub parts: Vec<SharedPart>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedPart {
    pub(crate) id: PartId,
    pub(crate) stored: Part,
    /// The size of the content.
    pub(crate) bytes: u64,
    /// The index of the record that it ends with; 0 if it ends within one.
    pub(crate) last: u64,
    /// The hashes of the content and of the index, each with the key that has sealed it: see [`fingerprint`].
    pub(crate) fingerprint: Digest,
}

/// Sorts as its name does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartId {
    pub page: u64,
    pub shipment: u64,
    pub number: u64,
}

/// Which pages list shared parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sharing {
    /// All that are in the window or belong to a backup.
    pub pages: BTreeSet<u64>,
    /// The last one for each group, if it is in the window and of the current epoch.
    pub latest: BTreeMap<(RaftGroupId, Incarnation), u64>,
}

codec_struct! {
    SharedState { earlier_page, parts }
    SharedPart { id, stored, bytes, last, fingerprint }
    PartId { page, shipment, number }
    Sharing { pages, latest }
}

impl SharedPart {
    /// Parts up to such a one hold whole records.
    fn ends_record(&self) -> bool {
        self.last > 0
    }
}

/// The indexes after which a state is cut.
fn ends_of(parts: &[SharedPart]) -> Vec<u64> {
    parts.iter().filter(|part| part.ends_record()).map(|part| part.last).collect()
}

impl PartId {
    pub fn name(self) -> String {
        format!("{}{:020}-{:016x}-{:010}", object_names::SHARED, self.page, self.shipment, self.number)
    }

    pub fn parse(name: &str) -> Option<PartId> {
        let mut fields = name.strip_prefix(object_names::SHARED)?.split('-');
        let mut next = |radix: u32| u64::from_str_radix(fields.next()?, radix).ok();
        Some(PartId { page: next(10)?, shipment: next(16)?, number: next(10)? }).filter(|id| id.name() == name)
    }
}

impl Head {
    /// The page whose shared parts the group's next whole state may refer to; 0 if there is none.
    pub fn shared_page(&self, group: RaftGroupId, incarnation: Incarnation) -> u64 {
        self.sharing.latest.get(&(group, incarnation)).copied().unwrap_or(0)
    }

    /// Forgets what `page`, which has been applied, gives up.
    pub(crate) fn trim_sharing(&mut self, page: &Page) {
        self.sharing.latest.retain(|key, number| *number >= self.first_page && self.tracks.contains_key(key));
        if page.keep_from > 0 || !page.released.is_empty() {
            let mut kept = self.sharing.pages.split_off(&self.first_page);
            for backup in &self.backups {
                let from_base = self.sharing.pages.range(backup.base.first_page..);
                kept.extend(from_base.take_while(|number| **number <= backup.point.page));
            }
            self.sharing.pages = kept;
        }
    }
}
