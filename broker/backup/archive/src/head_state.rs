//! The current state (*head*) of a backup archive, such as its base backups and newest recovery point, and how each
//! commit changes that state.
//!
//! A commit writes one index page.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::index_page_encoding::codec_struct;
use crate::log_coverage::{BaseRequirement, LogCoverage};
use crate::stream_deduplication::Sharing;
use crate::writer_fencing::IllegalTransition;
use crate::{
    ArchiveOwnership, Author, Backup, Base, Digest, Error, Gap, LogPosition, Page, Point, PointRef, Range, Shipment,
    TOLERANCE_MS, object_names,
};

/// Beyond this number, the oldest gaps are joined.
const MAX_GAPS: usize = 1000;

/// All that a coordinator needs to go on, and a reader to choose a point. The default is an empty archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The number of the newest page; 0 if there is none.
    pub page: u64,
    pub(crate) digest: Digest,
    pub(crate) full_page: u64,
    /// Of the newest page. A claim repeats that of the page before.
    pub author: Author,
    pub ownership: ArchiveOwnership,
    pub newest: Option<PointRef>,
    /// The newest exact point.
    pub exact: Option<PointRef>,
    /// The places in the newest point.
    pub places: BTreeMap<RaftGroupId, LogPosition>,
    /// The groups that are behind in the newest point.
    pub behind: BTreeSet<RaftGroupId>,
    pub(crate) tracks: BTreeMap<(RaftGroupId, Incarnation), LogCoverage>,
    /// The complete bases of the window, oldest first.
    pub bases: Vec<Base>,
    /// The base in progress. Its `complete` means nothing yet.
    pub(crate) begun: Option<Base>,
    /// The size of what was shipped since the newest base began, without whole states.
    pub(crate) bytes_since_base: u64,
    pub backups: Vec<Backup>,
    /// The gaps that have ended.
    pub(crate) gaps: Vec<Gap>,
    /// Pages before this one are only kept for backups.
    pub(crate) first_page: u64,
    /// The same for parts, by the page number in their names.
    pub(crate) first_part: u64,
    pub(crate) sharing: Sharing,
}

codec_struct! {
    Head {
        page, digest, full_page, author, ownership, newest, exact, places, behind, tracks, bases, begun,
        bytes_since_base, backups, gaps, first_page, first_part; sharing
    }
}

/// Why a page cannot follow the head.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IllegalPage {
    #[error("it drops all bases")]
    NoBaseLeft,
    #[error(transparent)]
    Transition(#[from] IllegalTransition),
}

impl Head {
    pub fn next_page(&self) -> u64 {
        self.page.saturating_add(1)
    }

    /// Fails with [`Error::Taken`] unless the archive is empty, or its newest page is of this cluster and has a token
    /// that the metadata have had. The token finds a cluster that runs on a copy of the disks.
    pub fn check_author(&self, cluster_id: &str, has_had: impl FnOnce(u64) -> bool) -> Result<(), Error> {
        match self.page == 0 || (self.author.cluster_id == cluster_id && has_had(self.author.token)) {
            true => Ok(()),
            false => {
                Err(Error::Taken { name: object_names::page(self.page), cluster_id: self.author.cluster_id.clone() })
            }
        }
    }

    /// The archived index: the archive needs no entry up to it any more. `None` if it needs a whole state first.
    pub fn archived(&self, group: RaftGroupId, incarnation: Incarnation) -> Option<u64> {
        self.tracks.get(&(group, incarnation)).map(|track| track.tip)
    }

    /// [`Head::archived`] of all groups.
    pub fn all_archived(&self) -> impl Iterator<Item = (RaftGroupId, Incarnation, u64)> + '_ {
        self.tracks.iter().map(|((group, incarnation), track)| (*group, *incarnation, track.tip))
    }

    /// Whether a base has begun that is not complete yet.
    pub fn is_making_base(&self) -> bool {
        self.begun.is_some()
    }

    pub fn backup(&self, name: &str) -> Option<&Backup> {
        self.backups.iter().find(|backup| backup.name == name)
    }

    /// The newest base from which `point` can be read.
    pub(crate) fn base_of(&self, point: u64) -> Option<Base> {
        self.bases.iter().rev().find(|base| base.complete.point <= point).copied()
    }

    /// Applies the next page, but none of its points after `last_point`.
    pub(crate) fn apply(&mut self, page: &Page, last_point: u64) -> Result<(), Error> {
        let damaged = |why: String| Error::damaged(&object_names::page(page.number), why);
        if page.number != self.next_page() || page.previous != self.digest {
            let before = object_names::page(self.page);
            return Err(damaged(format!("it does not follow {before}: one of them is of another archive")));
        }
        self.begin_page(page);
        for shipment in &page.shipments {
            self.record_parts(shipment.page);
            if let Some(range) = shipment.ranges.iter().find(|range| !self.add_range(shipment, range)) {
                return Err(damaged(format!("its range of group {} does not connect", range.group)));
            }
        }
        for point in &page.points {
            if self.newest.is_some_and(|newest| newest.point >= last_point) {
                self.digest = page.digest();
                return Ok(());
            }
            self.add_point(point);
        }
        self.end_page(page).map_err(|why| damaged(why.to_string()))
    }

    pub(crate) fn begin_page(&mut self, page: &Page) {
        if page.author.epoch != self.author.epoch {
            self.tracks.clear();
            self.places.clear();
            self.behind.clear();
            self.sharing.latest.clear();
        }
        (self.page, self.full_page, self.author) = (page.number, page.full_page, page.author.clone());
        if page.begins_base {
            self.begun = Some(Base { first_page: page.number, first_part: page.number, ..Base::default() });
            self.bytes_since_base = 0;
            self.tracks
                .values_mut()
                .for_each(|track| track.base_requirement = BaseRequirement::State { at_least: track.tip });
        }
    }

    /// Notes that the current page lists parts with this page number in their names.
    pub(crate) fn record_parts(&mut self, number: u64) {
        self.bases.iter_mut().chain(&mut self.begun).for_each(|base| base.first_part = base.first_part.min(number));
    }

    /// Returns false, and changes nothing, if the range is of no use.
    pub(crate) fn add_range(&mut self, shipment: &Shipment, range: &Range) -> bool {
        let key = (range.group, range.incarnation);
        let mut track = self.tracks.get(&key).cloned().unwrap_or_default();
        let shared = shipment.shared.get(&range.offset);
        // Retention may have deleted the parts of any state but the latest.
        let is_stale =
            shared.is_some_and(|it| it.earlier_page > 0 && it.earlier_page != self.shared_page(key.0, key.1));
        if is_stale || !track.add(range) {
            return false;
        }
        if shared.is_some() {
            self.sharing.pages.insert(self.page);
            self.sharing.latest.insert(key, self.page);
        }
        // An idle group is at its place already, and no point will move it.
        if let Some(place) = self.places.get(&range.group).filter(|place| place.incarnation == range.incarnation) {
            track.placed_at(place.index);
        }
        self.tracks.insert(key, track);
        let sum = match self.begun.as_mut().or(self.bases.last_mut()) {
            Some(base) if range.is_whole() => &mut base.bytes,
            _ => &mut self.bytes_since_base,
        };
        *sum = sum.saturating_add(shipment.bytes_of(range));
        true
    }

    pub(crate) fn add_point(&mut self, point: &Point) {
        let number = self.newest.map_or(1, |newest| newest.point.saturating_add(1));
        let mark = PointRef { point: number, time_ms: point.time_ms, page: self.page };
        for group in &point.deleted {
            if let Some(place) = self.places.remove(group) {
                self.tracks.remove(&(*group, place.incarnation));
            }
        }
        for (group, place) in &point.moved {
            if let Some(before) = self.places.insert(*group, *place).filter(|it| it.incarnation != place.incarnation) {
                self.tracks.remove(&(*group, before.incarnation));
            }
            if let Some(track) = self.tracks.get_mut(&(*group, place.incarnation)) {
                track.placed_at(place.index);
            }
        }
        self.behind.clone_from(&point.behind);
        self.newest = Some(mark);
        if point.behind.is_empty() {
            self.end_gap(mark.time_ms);
            self.exact = Some(mark);
        }
        self.complete_base(mark);
    }

    /// The start of the gap that lasts at `time_ms`, if there is one.
    pub(crate) fn gap_at(&self, time_ms: u64) -> Option<u64> {
        let from_ms = self.exact.or(self.bases.first().map(|base| base.complete))?.time_ms;
        (time_ms.saturating_sub(from_ms) > TOLERANCE_MS).then_some(from_ms)
    }

    fn end_gap(&mut self, time_ms: u64) {
        self.gaps.extend(self.gap_at(time_ms).map(|from_ms| Gap { from_ms, to_ms: Some(time_ms) }));
        if self.gaps.len() > MAX_GAPS {
            let oldest = self.gaps.remove(0);
            self.gaps[0].from_ms = oldest.from_ms;
        }
    }

    fn complete_base(&mut self, mark: PointRef) {
        let Some(base) = self.begun else { return };
        // A shipment that came after its group was deleted leaves a log coverage whose base requirement nobody would
        // meet.
        self.tracks.retain(|(group, incarnation), track| {
            let is_placed = self.places.get(group).is_some_and(|place| place.incarnation == *incarnation);
            track.base_requirement == BaseRequirement::Nothing || is_placed || self.behind.contains(group)
        });
        if self.tracks.values().all(|track| track.base_requirement == BaseRequirement::Nothing) {
            self.bases.push(Base { complete: mark, ..base });
            self.begun = None;
        }
    }

    pub(crate) fn end_page(&mut self, page: &Page) -> Result<(), IllegalPage> {
        self.backups.retain(|backup| !page.released.contains(&backup.name));
        self.backups.extend(page.kept.iter().cloned());
        if page.keep_from > 0 {
            self.bases.retain(|base| base.first_page >= page.keep_from);
            let oldest = self.bases.first().ok_or(IllegalPage::NoBaseLeft)?;
            (self.first_page, self.first_part) = (oldest.first_page, oldest.first_part);
            self.gaps.retain(|gap| gap.to_ms > Some(oldest.complete.time_ms));
        }
        self.trim_sharing(page);
        self.ownership = self.ownership.after(&page.transition, self.newest, self.exact)?;
        self.digest = page.digest();
        Ok(())
    }
}
