//! Chooses the recovery point and the base backup for a restore.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::{Archive, Author, Base, Digest, Error, Head, LogPosition, PointRef, TOLERANCE_MS, time_text};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// As [`Target::Time`], with the time of the last point.
    Latest,
    /// In milliseconds since 1970. The last exact point at or before it, if that is at most [`TOLERANCE_MS`] earlier;
    /// otherwise the last point of any kind. Never a point in the tail behind a claim.
    Time(u64),
    /// This very point. A standby passes [`Head::newest`]. It is also the only way into the tail behind a claim.
    Point(u64),
    Backup(String),
}

/// A point, and how to get there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub point: PointRef,
    pub base: Base,
    /// The source cluster at the point.
    pub author: Author,
    /// All groups that the archive has at the point, group 0 included.
    pub places: BTreeMap<RaftGroupId, LogPosition>,
    /// Groups that are at an earlier state than the others. Those without a place are not in the archive at all.
    pub behind: BTreeSet<RaftGroupId>,
    /// By how much the point is earlier than the time asked for.
    pub short_ms: u64,
    /// The last exact point at or before this one, if the archive still has it.
    pub exact: Option<PointRef>,
    /// What later points may need.
    pub(crate) tracks: BTreeSet<(RaftGroupId, Incarnation)>,
    /// The last page to read, and its digest.
    pub(crate) last_page: (u64, Digest),
}

impl Plan {
    /// Whether it needs `allowPartial`.
    pub fn is_partial(&self) -> bool {
        !self.behind.is_empty() || self.short_ms > TOLERANCE_MS
    }

    /// Says why the plan is partial.
    pub fn shortfall(&self) -> String {
        let mut faults = Vec::new();
        if self.short_ms > TOLERANCE_MS {
            faults.push(format!("is {} s before the requested time", self.short_ms.div_ceil(1000)));
        }
        if !self.behind.is_empty() {
            faults.push(format!(
                "has groups that are behind ({}), so Kafka transactions, if any, may be torn",
                self.behind.len()
            ));
        }
        let exact =
            self.exact.map(|it| format!(", or restore the exact point {} of {}", it.point, time_text(it.time_ms)));
        let (point, time, faults) = (self.point.point, time_text(self.point.time_ms), faults.join(" and "));
        format!("the point {point} of {time} {faults}: set allowPartial to accept that{}", exact.unwrap_or_default())
    }
}

impl Archive {
    /// Chooses the point for `target`. For the newest point of `head` it does not call the store.
    ///
    /// # Errors
    /// [`Error::NotThere`], or [`Error::Partial`] unless `allow_partial` is set; or a page cannot be read.
    pub fn plan(&self, head: &Head, target: &Target, allow_partial: bool) -> Result<Plan, Error> {
        let (point, base, short_ms) = self.choose(head, target)?;
        let earlier;
        let at = if head.newest == Some(point) && !head.places.is_empty() {
            head
        } else {
            earlier = self.head_up_to(point.page, point.point)?;
            &earlier
        };
        let plan = Plan {
            point,
            base,
            author: at.author.clone(),
            places: at.places.clone(),
            behind: at.behind.clone(),
            short_ms,
            exact: at.exact.filter(|exact| *exact == point || head.base_of(exact.point).is_some()),
            tracks: at.tracks.keys().copied().collect(),
            last_page: (at.page, at.digest),
        };
        if plan.is_partial() && !allow_partial { Err(Error::Partial(Box::new(plan))) } else { Ok(plan) }
    }

    fn choose(&self, head: &Head, target: &Target) -> Result<(PointRef, Base, u64), Error> {
        let (Some(first), Some(last)) = (head.bases.first().map(|base| base.complete), head.last()) else {
            return Err(Error::NotThere("the archive has no point yet".into()));
        };
        let outside = |what: String| {
            let end = |mark: PointRef| format!("{} (point {})", time_text(mark.time_ms), mark.point);
            Error::NotThere(format!("the archive has no {what}: it reaches from {} to {}", end(first), end(last)))
        };
        let time_ms = match target {
            Target::Latest => last.time_ms,
            Target::Time(time_ms) => *time_ms,
            Target::Backup(name) => {
                let backup = head.backup(name).map(|backup| (backup.point, backup.base, 0));
                return backup.ok_or_else(|| Error::NotThere(format!("the archive has no backup '{name}'")));
            }
            Target::Point(number) => {
                if let Some(backup) = head.backups.iter().find(|backup| backup.point.point == *number) {
                    return Ok((backup.point, backup.base, 0));
                }
                let found = self.last_within(head, first, target, |mark| mark.point <= *number)?;
                let found = found.map(|(mark, _)| mark).filter(|mark| mark.point == *number).zip(head.base_of(*number));
                return found.map(|(mark, base)| (mark, base, 0)).ok_or_else(|| outside(format!("point {number}")));
            }
        };
        let found =
            self.last_within(head, first, target, |mark| mark.time_ms <= time_ms && mark.point <= last.point)?;
        let chosen = found.map(|(newest, exact)| {
            exact.filter(|it| it.point >= first.point && time_ms - it.time_ms <= TOLERANCE_MS).unwrap_or(newest)
        });
        let chosen = chosen.and_then(|mark| Some((mark, head.base_of(mark.point)?, time_ms - mark.time_ms)));
        chosen.ok_or_else(|| outside(format!("point at or before {}", time_text(time_ms))))
    }

    /// The last point from `first` on that is `within` the target, and the last exact point up to it.
    fn last_within(
        &self,
        head: &Head,
        first: PointRef,
        target: &Target,
        within: impl Fn(&PointRef) -> bool,
    ) -> Result<Option<(PointRef, Option<PointRef>)>, Error> {
        if !within(&first) {
            return Ok(None);
        }
        if let Some(newest) = head.newest.filter(&within) {
            return Ok(Some((newest, head.exact.filter(&within))));
        }
        // Find the last page before which all points are within.
        let (mut low, mut high) = (first.page, head.page);
        while let Some(page) = self.any_readable(low, high, |number| self.page(number))? {
            match page.newest.is_none_or(|mark| within(&mark)) {
                true => low = page.number,
                false => high = page.number - 1,
            }
        }
        let page = self.page(low)?;
        let (mut newest, mut exact) = (page.newest, page.exact.filter(&within));
        for point in &page.points {
            let number = newest.map_or(1, |mark| mark.point.saturating_add(1));
            let mark = PointRef { point: number, time_ms: point.time_ms, page: low };
            if !within(&mark) {
                return Ok(newest.map(|newest| (newest, exact)));
            }
            newest = Some(mark);
            exact = if point.behind.is_empty() { newest } else { exact };
        }
        // The next page was unreadable, and may have a better point.
        if low < high && !target.is_reached_at(newest) {
            self.page(low + 1)?;
        }
        Ok(newest.map(|newest| (newest, exact)))
    }
}
