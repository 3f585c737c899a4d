//! Finds the parts that a new state can refer to.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_queue::ids::{GroupId, Incarnation};

use super::{PartId, SharedPart};
use crate::retention::BATCH;
use crate::{Archive, Digest, Error, Page, names};

/// The shared parts of a group's latest state.
#[derive(Debug, Default)]
pub struct Earlier {
    pub(super) page: u64,
    /// The indexes after which it was cut.
    pub(super) ends: VecDeque<u64>,
    /// Those that the store still has, by their fingerprints.
    pub(super) parts: BTreeMap<Digest, SharedPart>,
}

/// Remembers what the store has shown, so that the streams of one shipment need few requests.
#[derive(Debug, Default)]
pub struct Inventory {
    page: Option<Page>,
    present: BTreeSet<PartId>,
    /// From which name to which each listing reached.
    listed: Vec<std::ops::RangeInclusive<String>>,
}

impl Inventory {
    /// `page` is [`crate::Head::shared_page`]. Fails only if the store does: what is lost is uploaded again.
    pub fn earlier(
        &mut self,
        archive: &Archive,
        page: u64,
        group: GroupId,
        incarnation: Incarnation,
    ) -> Result<Earlier, Error> {
        let mut earlier = Earlier { page, ..Earlier::default() };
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
        for part in state.into_iter().flat_map(|state| &state.parts) {
            earlier.ends.extend((part.last > 0).then_some(part.last));
            if self.has(archive, part.id)? {
                earlier.parts.insert(part.fingerprint, *part);
            }
        }
        self.page = Some(listing);
        Ok(earlier)
    }

    fn has(&mut self, archive: &Archive, id: PartId) -> Result<bool, Error> {
        let name = id.name();
        if !self.present.contains(&id) && !self.listed.iter().any(|span| span.contains(&name)) {
            // Without its last digit, a name sorts shortly before itself.
            let found = archive.store.list(names::SHARED, &name[..name.len() - 1], BATCH)?;
            self.present.extend(found.iter().filter_map(|name| PartId::parse(name)));
            self.listed
                .push(name..=found.get(BATCH - 1).cloned().unwrap_or_else(|| names::after(names::SHARED, u64::MAX)));
        }
        Ok(self.present.contains(&id))
    }
}
