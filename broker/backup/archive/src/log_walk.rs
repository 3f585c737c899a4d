//! Reads everything that the archive has of some groups between two pages.
//!
//! A [`crate::Reader`] takes the shortest way to one point. A walk also passes the groups that were deleted on the way,
//! and each of their incarnations. Where entries are missing, a state comes in their place.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use holdfast_machines::ids::RaftGroupId;

use crate::data_object_reader::Unpacker;
use crate::prefetch::Fetcher;
use crate::{Archive, Base, Digest, Error, Item, Kind, LogPosition, Page, Piece, Range, object_names};

#[derive(Clone, Copy, Debug)]
pub struct Stretch {
    pub base: Base,
    pub last_page: u64,
    /// If false, the groups that are older than the base begin with only their machines.
    pub needs_base_payloads: bool,
}

pub trait LogVisitor {
    type Error: From<Error>;

    /// Once it is false for a group, it must stay so.
    fn wants(&self, group: RaftGroupId) -> bool;

    /// The items of a group are in order.
    ///
    /// # Errors
    /// It ends the walk.
    fn take(&mut self, item: Item) -> Result<(), Self::Error>;

    /// Called for each page, after its items.
    ///
    /// # Errors
    /// It ends the walk.
    fn pass(&mut self, page: &Page) -> Result<ControlFlow<()>, Self::Error>;
}

struct Walk<'a, V> {
    archive: &'a Archive,
    visitor: &'a mut V,
    places: BTreeMap<RaftGroupId, LogPosition>,
    needs_payloads: bool,
}

impl Archive {
    /// # Errors
    /// An object cannot be read, or the visitor fails.
    pub fn walk<V: LogVisitor>(&self, stretch: Stretch, visitor: &mut V) -> Result<(), V::Error> {
        let Stretch { base, last_page, needs_base_payloads } = stretch;
        let first = self.page(base.first_page)?;
        let older = first.before.as_ref().map(|head| head.tracks.clone()).unwrap_or_default();
        let mut walk = Walk { archive: self, visitor, places: BTreeMap::new(), needs_payloads: needs_base_payloads };
        // The entries after a base's state may be in an earlier page than the state.
        let is_of_base = |range: &Range| range.is_whole() && older.contains_key(&(range.group, range.incarnation));
        for pages in self.pages(base.first_page, base.complete.page) {
            let pages = pages?;
            let mut fetcher = walk.fetcher(&pages, &is_of_base);
            for page in &pages {
                walk.read(&mut fetcher, page, |range, places| is_of_base(range) && !places.contains_key(&range.group))?;
            }
        }
        walk.needs_payloads = true;
        let (mut previous, mut epoch): (Digest, u64) = (first.previous, first.author.epoch);
        for pages in self.pages(base.first_page, last_page) {
            let pages = pages?;
            let mut fetcher = walk.fetcher(&pages, &|_| true);
            for page in &pages {
                if std::mem::replace(&mut previous, page.digest()) != page.previous {
                    let why = "it or the page before it is of another archive";
                    return Err(Error::damaged(&object_names::page(page.number), why).into());
                }
                if std::mem::replace(&mut epoch, page.author.epoch) != epoch {
                    walk.places.clear();
                }
                walk.read(&mut fetcher, page, |_, _| true)?;
                if walk.visitor.pass(page)?.is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

impl<'a, V: LogVisitor> Walk<'a, V> {
    /// The index up to which the range's incarnation was read; `None` if a later one has begun.
    fn index_of(&self, range: &Range) -> Option<u64> {
        match self.places.get(&range.group) {
            Some(place) if place.incarnation == range.incarnation => Some(place.index),
            Some(place) if place.incarnation.counter > range.incarnation.counter => None,
            _ => Some(0),
        }
    }

    fn is_new(&self, range: &Range) -> bool {
        let is_beyond = |have: u64| have < range.to && (range.kind != Kind::BaseState || have == 0);
        self.visitor.wants(range.group) && self.index_of(range).is_some_and(is_beyond)
    }

    fn fetcher(&self, pages: &[Page], is_chosen: &dyn Fn(&Range) -> bool) -> Fetcher<'a> {
        let mut fetcher = Fetcher::new(self.archive);
        for shipment in pages.iter().flat_map(|page| &page.shipments) {
            for range in shipment.ranges.iter().filter(|range| is_chosen(range) && self.is_new(range)) {
                let shared = shipment.needed_parts(range, self.index_of(range).unwrap_or(0));
                shared.iter().filter(|_| self.needs_payloads).for_each(|part| fetcher.expect_shared(part));
                fetcher.expect_range(shipment, range);
            }
        }
        fetcher
    }

    fn read(
        &mut self,
        fetcher: &mut Fetcher<'_>,
        page: &Page,
        is_chosen: impl Fn(&Range, &BTreeMap<RaftGroupId, LogPosition>) -> bool,
    ) -> Result<(), V::Error> {
        for shipment in &page.shipments {
            let mut unpacker = Unpacker::new(fetcher, shipment, page.number);
            for range in &shipment.ranges {
                let (Range { group, incarnation, .. }, have) = (*range, self.index_of(range).unwrap_or(0));
                let connects = range.after <= have && (have > 0 || range.is_whole());
                if !(connects && self.is_new(range) && is_chosen(range, &self.places)) {
                    continue;
                }
                let above = if self.needs_payloads { have } else { range.to - 1 };
                let mut take = |piece: Piece| self.visitor.take(Item { group, incarnation, piece });
                if self.needs_payloads {
                    unpacker.read_shared(range, above, &mut take)?;
                }
                unpacker.read(range, above, range.to, &mut take)?;
                self.places.insert(group, LogPosition { incarnation, index: range.to });
            }
        }
        Ok(())
    }
}
