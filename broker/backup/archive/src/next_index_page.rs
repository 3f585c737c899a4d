//! Builds the next page of the backup archive's index. Uploaded Raft log data becomes part of the backup once such a
//! page lists it.
//!
//! Also finds the log ranges that replicas must still upload.

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::log_coverage::BaseRequirement;
use crate::{
    Author, Backup, Cut, Error, Head, LogPosition, OwnershipTransition, Page, Point, PointRef, Range, Shipment,
    differences,
};

/// At most this many pages are read to load a head.
const FULL_EVERY: u64 = 60;

/// What the coordinator has for the next page.
#[derive(Clone, Debug, Default)]
pub struct PageDraft<'a> {
    pub author: Author,
    /// Begins a base, and gives up one in progress. The first page of an epoch begins one in any case; until the
    /// epoch's first point, this has no effect.
    pub begins_base: bool,
    /// In any order. Ranges that do not connect or bring nothing new are left out: [`Head::missing_ranges`] asks again.
    pub shipments: &'a [Shipment],
    /// The cuts that are not listed yet, oldest first. A cut is listed once its ranges are stored.
    pub cuts: &'a [Cut],
    /// Cuts up to this time are listed in any case, with the groups behind whose ranges are missing.
    pub overdue_ms: u64,
    /// The names of backups that need not be kept any more.
    pub release: Vec<String>,
    /// Backups to keep: [`Head::exact`] or [`Head::newest`], with a name. A name that is kept already stays as it is.
    pub keep: Vec<(String, PointRef)>,
    /// Retention: the earliest time that must stay restorable. `None` gives up nothing; use it while clocks disagree.
    pub keep_from_ms: Option<u64>,
    pub transition: OwnershipTransition,
}

/// The result of [`Head::next`].
#[derive(Clone, Debug)]
pub struct NextPage {
    pub page: Page,
    /// The head once the page is stored. Nothing may rely on it earlier.
    pub head: Head,
    /// The page is done with this many of the first cuts. Cuts from before the metadata are archived are dropped.
    pub cuts_used: usize,
}

/// Something to order from a replica that has applied at least `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingRange {
    pub group: RaftGroupId,
    pub incarnation: Incarnation,
    /// The archive needs what comes after this index; if it is 0, a whole state.
    pub after: u64,
    pub to: u64,
}

impl Head {
    /// What the archive lacks to list `cut`. For each, a replica ships entries, or a [`crate::Kind::State`] if its log
    /// does not have them. Where `after` is 0, a state comes first: the initial one if the log still begins there.
    pub fn missing_ranges<'a>(&'a self, cut: &'a Cut) -> impl Iterator<Item = MissingRange> + 'a {
        differences(&self.places, &cut.places).filter_map(|(group, place)| {
            let LogPosition { incarnation, index } = place?;
            let after = self.archived(group, incarnation).unwrap_or(0);
            (after < index).then_some(MissingRange { group, incarnation, after, to: index })
        })
    }

    /// The whole states that the base in progress lacks: each a [`crate::Kind::BaseState`], or a whole
    /// [`crate::Kind::State`] if the entries up to it will not be shipped.
    pub fn missing_base_states(&self) -> impl Iterator<Item = MissingRange> + '_ {
        self.tracks.iter().filter_map(|(&(group, incarnation), track)| match track.base_requirement {
            BaseRequirement::State { at_least } => Some(MissingRange { group, incarnation, after: 0, to: at_least }),
            BaseRequirement::Nothing | BaseRequirement::Point { .. } => None,
        })
    }

    /// Makes the next page.
    ///
    /// # Errors
    /// The archive is another cluster's, its standing does not allow the turn, or a backup's point has no base.
    pub fn next(&self, draft: PageDraft<'_>) -> Result<NextPage, Error> {
        self.check_author(&draft.author.cluster_id, |_| true)?;
        let number = self.next_page();
        // The first base of an epoch is never given up. It is complete at the first point, so every point has a base.
        let begins_epoch = self.page == 0 || draft.author.epoch != self.author.epoch;
        let begins_base = begins_epoch || (draft.begins_base && !self.places.is_empty());
        let is_full = begins_base || number.saturating_sub(self.full_page) >= FULL_EVERY;
        let mut page = Page {
            number,
            previous: self.digest,
            full_page: if is_full { number } else { self.full_page },
            before: is_full.then(|| Box::new(self.clone())),
            newest: self.newest,
            exact: self.exact,
            author: draft.author,
            begins_base,
            released: draft.release,
            transition: draft.transition,
            ..Page::default()
        };
        let mut head = self.clone();
        head.begin_page(&page);
        page.shipments = head.add_shipments(draft.shipments);
        let mut cuts_used = 0;
        for cut in draft.cuts {
            if cut.time_ms > draft.overdue_ms && head.missing_ranges(cut).any(|lack| !cut.behind.contains(&lack.group))
            {
                break;
            }
            cuts_used += 1;
            if let Some(point) = head.point_of(cut) {
                head.add_point(&point);
                page.points.push(point);
            }
        }
        for (name, point) in draft.keep {
            let is_kept = head.backup(&name).is_some() && !page.released.contains(&name);
            if !is_kept && page.kept.iter().all(|backup| backup.name != name) {
                let base = head.base_of(point.point).filter(|_| head.newest.is_some_and(|it| point.point <= it.point));
                let base = base.ok_or_else(|| Error::NotThere(format!("the archive has no point {}", point.point)))?;
                page.kept.push(Backup { name, base, point });
            }
        }
        // A former writer deletes nothing: its successor may still need the archive.
        if let (Some(time_ms), OwnershipTransition::Stay) = (draft.keep_from_ms, &page.transition) {
            page.keep_from = head.keep_from(time_ms);
        }
        head.end_page(&page).map_err(|why| Error::NotAllowed(why.to_string()))?;
        Ok(NextPage { page, head, cuts_used })
    }

    /// Returns the shipments with the ranges that were added, in an order in which they connect.
    fn add_shipments(&mut self, shipments: &[Shipment]) -> Vec<Shipment> {
        // Retention may have deleted the parts of a shipment that is very old.
        let is_kept = |shipment: &&Shipment| (self.first_part..=self.page).contains(&shipment.page);
        let mut waiting: Vec<Shipment> = shipments.iter().filter(is_kept).cloned().collect();
        let mut added = Vec::new();
        loop {
            let before = added.len();
            for shipment in &mut waiting {
                let (ranges, rest): (Vec<Range>, _) =
                    shipment.ranges.iter().partition(|range| self.add_range(shipment, range));
                shipment.ranges = rest;
                if !ranges.is_empty() {
                    self.record_parts(shipment.page);
                    let shared =
                        ranges.iter().filter_map(|range| shipment.shared.remove_entry(&range.offset)).collect();
                    added.push(Shipment { ranges, shared, parts: shipment.parts.clone(), ..*shipment });
                }
            }
            if added.len() == before {
                return added;
            }
        }
    }

    /// The point that is as near to `cut` as the archive can rebuild. `None` if the metadata would have no place.
    fn point_of(&self, cut: &Cut) -> Option<Point> {
        let time_ms = cut.time_ms.max(self.newest.map_or(0, |newest| newest.time_ms));
        let mut point = Point { time_ms, behind: cut.behind.clone(), ..Point::default() };
        for (group, wanted) in differences(&self.places, &cut.places) {
            let Some(wanted) = wanted else {
                point.deleted.extend(Some(group).filter(|group| !cut.behind.contains(group)));
                continue;
            };
            let before = self.places.get(&group);
            let floor = before.filter(|it| it.incarnation == wanted.incarnation).map_or(0, |it| it.index);
            let index = self.tracks.get(&(group, wanted.incarnation)).map_or(0, |it| it.reachable(wanted.index));
            if index > floor {
                point.moved.push((group, LogPosition { index, ..wanted }));
            }
            if index <= floor || index < wanted.index {
                point.behind.insert(group);
            }
        }
        let exists = |group: &RaftGroupId| cut.places.contains_key(group) || cut.behind.contains(group);
        let is_moved = point.moved.first().is_some_and(|(group, _)| *group == RaftGroupId::META);
        (exists(&RaftGroupId::META) && (is_moved || self.places.contains_key(&RaftGroupId::META))).then_some(point)
    }
}
