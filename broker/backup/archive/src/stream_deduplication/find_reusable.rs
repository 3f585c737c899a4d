//! Finds stream data that an earlier backup has already uploaded, so that a new backup can reuse those objects.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use super::fingerprint::Hash;
use super::{PartId, SharedPart, ends_of};
use crate::retention::BATCH;
use crate::{Archive, Error, Page, object_names};

/// The shared parts of a group's latest state.
#[derive(Debug, Default)]
pub struct EarlierParts {
    pub(super) page: u64,
    /// The indexes after which it was cut.
    pub(super) ends: VecDeque<u64>,
    /// In the order of the state.
    pub(super) all: Vec<SharedPart>,
    /// Those that the store still has and that are not marked as damaged, by the hashes of their contents.
    pub(super) parts: BTreeMap<Hash, SharedPart>,
    /// The others.
    pub(super) missing: BTreeSet<PartId>,
}

/// Remembers what the store has shown, so that the streams of one shipment need few requests.
#[derive(Debug, Default)]
pub struct Inventory {
    page: Option<Page>,
    present: BTreeSet<PartId>,
    damaged: BTreeSet<PartId>,
    /// From which name to which each listing reached.
    listed: Vec<std::ops::RangeInclusive<String>>,
}

impl Inventory {
    /// `page` is [`crate::Head::shared_page`]. Fails only if the store does: what is lost is uploaded again.
    pub fn earlier(
        &mut self,
        archive: &Archive,
        page: u64,
        group: RaftGroupId,
        incarnation: Incarnation,
    ) -> Result<EarlierParts, Error> {
        let mut earlier = EarlierParts { page, ..EarlierParts::default() };
        if page == 0 {
            return Ok(earlier);
        }
        let listing = match self.page.take().filter(|known| known.number == page).map_or_else(|| archive.page(page), Ok)
        {
            Ok(listing) => listing,
            Err(error @ Error::Store(_)) => return Err(error),
            Err(_) => return Ok(earlier),
        };
        let state = listing.shipments.iter().rev().find_map(|shipment| {
            let mut own =
                shipment.ranges.iter().filter(|range| (range.group, range.incarnation) == (group, incarnation));
            own.find_map(|range| shipment.shared.get(&range.offset))
        });
        earlier.all = state.map(|state| state.parts.clone()).unwrap_or_default();
        earlier.ends = ends_of(&earlier.all).into();
        for part in &earlier.all {
            if self.is_usable(archive, part.id)? {
                earlier.parts.insert(Hash::of_content(&part.fingerprint), *part);
            } else {
                earlier.missing.insert(part.id);
            }
        }
        self.page = Some(listing);
        Ok(earlier)
    }

    fn is_usable(&mut self, archive: &Archive, id: PartId) -> Result<bool, Error> {
        let (name, mark) = (id.name(), id.mark_name());
        if !self.listed.iter().any(|span| span.contains(&name) && span.contains(&mark)) {
            // Without its last digit, a name sorts shortly before itself.
            let found = archive.store.list(object_names::SHARED, &name[..name.len() - 1], BATCH)?;
            self.present.extend(found.iter().filter_map(|name| PartId::parse(name)));
            self.damaged.extend(found.iter().filter_map(|name| PartId::parse_mark(name)));
            self.listed.push(
                name..=found
                    .get(BATCH - 1)
                    .cloned()
                    .unwrap_or_else(|| object_names::after(object_names::SHARED, u64::MAX)),
            );
        }
        Ok(self.present.contains(&id) && !self.damaged.contains(&id))
    }
}
