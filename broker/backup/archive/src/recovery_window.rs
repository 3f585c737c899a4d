//! Summarizes what a backup archive can restore, chiefly the time range available for point-in-time recovery.
//!
//! Status reports and listings show this summary.

use crate::{Backup, Gap, Head, PointRef};

/// What status and listings show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalogue {
    /// The first point of the window. Backups may be older.
    pub first: Option<PointRef>,
    /// The newest point, or that of a successor's claim.
    pub last: Option<PointRef>,
    /// The newest exact point of the window, which may be in the tail behind a claim.
    pub last_exact: Option<PointRef>,
    /// Oldest first, and none of the tail behind a claim.
    pub gaps: Vec<Gap>,
    pub backups: Vec<Backup>,
}

impl Head {
    pub fn catalogue(&self) -> Catalogue {
        let first = self.bases.first().map(|base| base.complete);
        let lasting = self.newest.and_then(|newest| self.gap_at(newest.time_ms));
        let gaps = self.gaps.iter().copied().chain(lasting.map(|from_ms| Gap { from_ms, to_ms: None }));
        Catalogue {
            first,
            last: self.last(),
            last_exact: self.exact.filter(|exact| first.is_some_and(|first| first.point <= exact.point)),
            gaps: gaps.filter(|gap| self.ownership.claim().is_none_or(|it| gap.from_ms < it.point.time_ms)).collect(),
            backups: self.backups.clone(),
        }
    }

    /// The last point that is not in the tail behind a claim.
    pub fn last(&self) -> Option<PointRef> {
        self.ownership.claim().map(|claim| claim.point).or(self.newest)
    }
}
