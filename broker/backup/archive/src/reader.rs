//! Reads from the backup archive the Raft snapshots and log entries needed to restore a given moment (a recovery
//! point).
//!
//! Reading can later continue incrementally from that point.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::data_object_reader::Unpacker;
use crate::index_page_encoding::codec_struct;
use crate::prefetch::Fetcher;
use crate::{Archive, Base, Digest, Error, Kind, LogPosition, Page, Plan, Range, object_names};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub group: RaftGroupId,
    pub incarnation: Incarnation,
    pub piece: Piece,
}

/// Each incarnation of a group begins with a state: its payloads, and then its machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// The next entry. An empty payload and a change of membership leave the machine as it is.
    Entry { index: u64, term: u64, payload: Bytes },
    /// A payload that the next machine needs. It is above the group's place, and may come again after an error.
    Payload { index: u64, payload: Bytes },
    /// Replaces the machine, as a Raft snapshot does. Its live payloads have all come, as payloads or as entries.
    Machine { index: u64, term: u64, snapshot: Bytes },
}

/// How far a [`Reader`] has come in the pages. It can be saved with [`holdfast_machines::codec::Codec`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bookmark {
    cluster_id: String,
    epoch: u64,
    /// The base, until its states are read.
    base: Option<Base>,
    next_page: u64,
    /// The digest of the page before that one, if it was read.
    previous: Option<Digest>,
    /// Earlier pages with ranges that reach beyond the point.
    unfinished: BTreeMap<u64, Digest>,
}

impl Bookmark {
    /// Where a new reader begins on its way to `plan`.
    pub fn before(plan: &Plan) -> Bookmark {
        Bookmark {
            cluster_id: plan.author.cluster_id.clone(),
            epoch: plan.author.epoch,
            base: Some(plan.base),
            next_page: plan.base.first_page,
            ..Bookmark::default()
        }
    }

    /// The cluster whose archive is read.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The oldest page that the reader may still need.
    pub fn first_page(&self) -> u64 {
        self.unfinished.keys().next().map_or(self.next_page, |page| self.next_page.min(*page))
    }
}

codec_struct! { Bookmark { cluster_id, epoch, base, next_page, previous, unfinished } }

/// Holds 16 pages, 33 MiB of fetched parts, three open ones and one record at a time, and the place of each group.
#[derive(Clone, Debug, Default)]
pub struct Reader {
    only: Option<BTreeSet<RaftGroupId>>,
    bookmark: Option<Bookmark>,
    places: BTreeMap<RaftGroupId, LogPosition>,
}

impl Reader {
    /// Reads all groups, from nothing.
    pub fn all() -> Reader {
        Reader::default()
    }

    /// Reads only these groups, and only the parts that hold them.
    pub fn only(groups: impl IntoIterator<Item = RaftGroupId>) -> Reader {
        Reader { only: Some(groups.into_iter().collect()), ..Reader::default() }
    }

    /// Goes on with all groups after a restart. `places` says what the caller has. They may be further than they were
    /// when `bookmark` was taken, but not less far.
    pub fn resume(bookmark: Bookmark, places: BTreeMap<RaftGroupId, LogPosition>) -> Reader {
        Reader { only: None, bookmark: Some(bookmark), places }
    }

    /// `None` before the first [`Reader::advance`].
    pub fn bookmark(&self) -> Option<&Bookmark> {
        self.bookmark.as_ref()
    }

    pub fn places(&self) -> &BTreeMap<RaftGroupId, LogPosition> {
        &self.places
    }

    /// Passes to `take` what brings each group to its place in `plan`, and nothing beyond. The items of one group are in
    /// order, and groups alternate. Groups and incarnations that are not in `plan.places` are skipped; the caller drops
    /// those that it has from earlier points.
    ///
    /// The groups form a point only once this returns `Ok`, and only then are all pages known to be of one archive.
    /// After an error it can be called again, with the same plan or a later one. An item that `take` refused comes
    /// again.
    pub fn advance<E: From<Error>>(
        &mut self,
        archive: &Archive,
        plan: &Plan,
        mut take: impl FnMut(Item) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut bookmark = self.bookmark.take().unwrap_or_else(|| Bookmark::before(plan));
        let mut pass = Pass { archive, plan, only: self.only.as_ref(), places: &mut self.places, take: &mut take };
        let outcome = pass.run(&mut bookmark);
        self.bookmark = Some(bookmark);
        outcome
    }
}

/// One call of [`Reader::advance`].
struct Pass<'a, E> {
    archive: &'a Archive,
    plan: &'a Plan,
    only: Option<&'a BTreeSet<RaftGroupId>>,
    places: &'a mut BTreeMap<RaftGroupId, LogPosition>,
    take: &'a mut dyn FnMut(Item) -> Result<(), E>,
}

impl<'a, E: From<Error>> Pass<'a, E> {
    fn run(&mut self, bookmark: &mut Bookmark) -> Result<(), E> {
        self.begin(bookmark)?;
        let archive = self.archive;
        // The entries after a base's state may be in an earlier page than the state. So the states come first.
        if let Some(base) = bookmark.base {
            for pages in archive.pages(base.first_page, base.complete.page) {
                self.read_pages(&pages?, Range::is_whole)?;
            }
            bookmark.base = None;
        }
        for (number, digest) in bookmark.unfinished.clone() {
            let page = archive.page(number)?;
            if page.digest() != digest {
                return Err(Error::damaged(&object_names::page(number), "it has changed since it was read").into());
            }
            if self.read_pages(&[page], |_| true)?.is_empty() {
                bookmark.unfinished.remove(&number);
            }
        }
        let (last, last_digest) = self.plan.last_page;
        for pages in archive.pages(bookmark.next_page, last) {
            let (pages, mut previous) = (pages?, bookmark.previous);
            for page in &pages {
                let digest = page.digest();
                if previous.is_some_and(|it| it != page.previous) || (page.number == last && digest != last_digest) {
                    let why = "it or the page before it is of another archive";
                    return Err(Error::damaged(&object_names::page(page.number), why).into());
                }
                previous = Some(digest);
            }
            bookmark.unfinished.extend(self.read_pages(&pages, |_| true)?);
            (bookmark.next_page, bookmark.previous) = (bookmark.next_page.saturating_add(pages.len() as u64), previous);
        }
        let mut wanted = self.plan.places.iter().filter(|(group, _)| self.wants(**group));
        match wanted.find(|(group, place)| self.places.get(group) != Some(place)) {
            None => Ok(()),
            Some((group, place)) => {
                let why = format!("the pages up to it do not bring group {group} to index {}", place.index);
                Err(Error::damaged(&object_names::page(last), why).into())
            }
        }
    }

    /// Checks that the plan is ahead, and forgets the groups that it does not have.
    fn begin(&mut self, bookmark: &Bookmark) -> Result<(), Error> {
        let Plan { author, places, point, last_page, .. } = self.plan;
        if author.cluster_id != bookmark.cluster_id {
            return Err(Error::Taken { name: object_names::page(last_page.0), cluster_id: author.cluster_id.clone() });
        }
        if author.epoch != bookmark.epoch {
            return Err(Error::NewEpoch { epoch: author.epoch });
        }
        let wanted =
            |group: &RaftGroupId, have: &LogPosition| places.get(group).filter(|it| it.incarnation == have.incarnation);
        if self.places.iter().any(|(group, have)| wanted(group, have).is_some_and(|it| it.index < have.index)) {
            return Err(Error::NotAllowed(format!("the point {} is before what was read already", point.point)));
        }
        self.places.retain(|group, have| wanted(group, have).is_some());
        Ok(())
    }

    fn wants(&self, group: RaftGroupId) -> bool {
        self.only.is_none_or(|only| only.contains(&group))
    }

    /// Reads what the plan needs of the chosen ranges. Returns the pages of which later points need more.
    fn read_pages(&mut self, pages: &[Page], is_chosen: fn(&Range) -> bool) -> Result<BTreeMap<u64, Digest>, E> {
        if let Some(page) = pages.iter().find(|page| page.author.cluster_id != self.plan.author.cluster_id) {
            return Err(Error::damaged(&object_names::page(page.number), "it is of another cluster").into());
        }
        let mut fetcher = self.fetcher(pages, is_chosen);
        let mut unfinished = BTreeMap::new();
        for page in pages {
            for shipment in &page.shipments {
                let mut unpacker = Unpacker::new(&mut fetcher, shipment, page.number);
                for range in shipment.ranges.iter().filter(|range| is_chosen(range)) {
                    if self.is_useful(range) && !self.read_range(&mut unpacker, range)? {
                        unfinished.entry(page.number).or_insert_with(|| page.digest());
                    }
                }
            }
        }
        Ok(unfinished)
    }

    fn fetcher(&self, pages: &[Page], is_chosen: fn(&Range) -> bool) -> Fetcher<'a> {
        let is_needed = |range: &&Range| is_chosen(range) && self.is_useful(range) && self.is_due(range);
        let mut fetcher = Fetcher::new(self.archive);
        for shipment in pages.iter().flat_map(|page| &page.shipments) {
            for range in shipment.ranges.iter().filter(is_needed) {
                shipment
                    .needed_parts(range, index_in(self.places, range))
                    .iter()
                    .for_each(|part| fetcher.expect_shared(part));
                fetcher.expect_range(shipment, range);
            }
        }
        fetcher
    }

    /// Whether this point or a later one may need the range.
    fn is_useful(&self, range: &Range) -> bool {
        let have = index_in(self.places, range);
        self.wants(range.group)
            && self.plan.tracks.contains(&(range.group, range.incarnation))
            && have < range.to
            && (range.kind != Kind::BaseState || have == 0)
    }

    /// Whether the range begins before the point. A state must also end there.
    fn is_due(&self, range: &Range) -> bool {
        let (have, wanted) = (index_in(self.places, range), index_in(&self.plan.places, range));
        if range.kind == Kind::Entries { have.max(range.after) < wanted } else { range.to <= wanted }
    }

    /// Returns whether later points need nothing more of the range.
    fn read_range(&mut self, unpacker: &mut Unpacker<'_, '_>, range: &Range) -> Result<bool, E> {
        let Range { group, incarnation, .. } = *range;
        let (have, wanted) = (index_in(self.places, range), index_in(&self.plan.places, range));
        if self.is_due(range) && range.after <= have && (have > 0 || range.is_whole()) {
            unpacker.read_shared(range, have, |piece| (self.take)(Item { group, incarnation, piece }))?;
            unpacker.read(range, have, wanted, |piece| {
                let reached = match piece {
                    Piece::Entry { index, .. } | Piece::Machine { index, .. } => Some(index),
                    Piece::Payload { .. } => None,
                };
                (self.take)(Item { group, incarnation, piece })?;
                self.places.extend(reached.map(|index| (group, LogPosition { incarnation, index })));
                Ok::<(), E>(())
            })?;
        }
        Ok(range.to <= wanted)
    }
}

/// The index of the range's group and incarnation in `places`; 0 if it is not there.
fn index_in(places: &BTreeMap<RaftGroupId, LogPosition>, range: &Range) -> u64 {
    places.get(&range.group).filter(|place| place.incarnation == range.incarnation).map_or(0, |place| place.index)
}
