//! Defines recovery points, the moments to which a cluster can be restored. Each consists of mutually consistent log
//! positions, one for each Raft group.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::index_page_encoding::codec_struct;

/// How far a restore may fall short of the time asked for without `allowPartial`.
pub const TOLERANCE_MS: u64 = 5_000;

/// Where a point cuts a group: after the entry `index`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    pub incarnation: Incarnation,
    pub index: u64,
}

/// What the coordinator has found in one round. It becomes a [`Point`] when a page lists it.
///
/// It names all groups that exist, in `places` or `behind` or both. Any other group counts as deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// In milliseconds since 1970. A time before that of the previous point is raised to it.
    pub time_ms: u64,
    pub places: BTreeMap<RaftGroupId, LogPosition>,
    /// The groups that may have committed more than their place, or have no known place.
    pub behind: BTreeSet<RaftGroupId>,
}

/// A point in a page: its differences from the previous point. The archive can rebuild each group at its place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    pub time_ms: u64,
    pub moved: Vec<(RaftGroupId, LogPosition)>,
    pub deleted: Vec<RaftGroupId>,
    /// All groups whose place is earlier than the cut, or that have none. The point is *exact* if there are none.
    pub behind: BTreeSet<RaftGroupId>,
}

/// Identifies a point, and says where it is listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PointRef {
    /// Points are numbered from 1, without holes.
    pub point: u64,
    pub time_ms: u64,
    pub page: u64,
}

/// A time of more than [`TOLERANCE_MS`] without an exact point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub from_ms: u64,
    /// The time of the exact point that ended it. `None` if it lasts.
    pub to_ms: Option<u64>,
}

codec_struct! {
    LogPosition { incarnation, index }
    Point { time_ms, moved, deleted, behind }
    PointRef { point, time_ms, page }
    Gap { from_ms, to_ms }
}

/// The groups whose places differ, ascending, each with its place in `to`. Most groups are idle, so this walks through
/// both maps once instead of looking each group up.
pub fn differences<'a>(
    from: &'a BTreeMap<RaftGroupId, LogPosition>,
    to: &'a BTreeMap<RaftGroupId, LogPosition>,
) -> impl Iterator<Item = (RaftGroupId, Option<LogPosition>)> + 'a {
    let (mut from, mut to) = (from.iter().peekable(), to.iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let next = to.peek().map(|(group, _)| **group);
            if let Some((gone, _)) = from.next_if(|(group, _)| next.is_none_or(|next| **group < next)) {
                return Some((*gone, None));
            }
            let (group, place) = to.next()?;
            if from.next_if(|(before, _)| *before == group).is_none_or(|(_, before)| before != place) {
                return Some((*group, Some(*place)));
            }
        }
    })
}

/// Milliseconds since 1970 as in RFC 3339.
pub fn time_text(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|time_ms| jiff::Timestamp::from_millisecond(time_ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}
