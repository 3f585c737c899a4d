//! The route that searches the records of a Kafka topic.
//!
//! A request does a bounded part of the work, and returns a cursor. The member keeps nothing between requests, so any
//! member can continue a search, and one that is abandoned costs nothing.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::IntoResponse;
use serde::Deserialize;

use super::positions::{OffsetRange, Position, Timestamp};
use super::record_json::Encoding;
use super::record_scan::{Filter, Scan, check_readable};
use super::session::{Isolation, KafkaSession};
use super::topic_stats::partitions_of;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Shared, parse};

const DEFAULT_COUNT: usize = 50;
const MAX_COUNT: usize = 200;
const MAX_TEXT_BYTES: usize = 1 << 10;
/// The last offset of a partition may be a transaction's marker, which is no record.
const MIN_SHARE: u64 = 2;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Search {
    partitions: Option<BTreeSet<i32>>,
    from: Option<Position>,
    /// Begins about this many offsets before the ends of all partitions together.
    last: Option<u32>,
    from_ms: Option<Timestamp>,
    to_ms: Option<Timestamp>,
    key: Option<String>,
    key_encoding: Encoding,
    text: String,
    count: Option<usize>,
    cursor: Option<Vec<OffsetRange>>,
    /// Whether a cursor also covers the records and partitions that are newer than it.
    follow: bool,
}

/// How many offsets to take from the end of each partition. Long partitions make up for short ones.
fn share_of(mut wanted: u64, ranges: &[OffsetRange]) -> u64 {
    let mut lengths: Vec<u64> = ranges.iter().map(OffsetRange::offsets).collect();
    lengths.sort_unstable();
    for (at, length) in lengths.iter().enumerate() {
        let share = wanted.div_ceil((lengths.len() - at) as u64);
        if share <= *length {
            return share.max(MIN_SHARE);
        }
        wanted -= length;
    }
    u64::MAX
}

impl Search {
    fn filter(&self) -> Result<Filter, Refusal> {
        if self.text.len() > MAX_TEXT_BYTES {
            return Err(Refusal::bad(format!("`text` may have at most {MAX_TEXT_BYTES} bytes")));
        }
        let times = self.from_ms.map_or(i64::MIN, |it| it.0)..=self.to_ms.map_or(i64::MAX, |it| it.0);
        if times.is_empty() {
            return Err(Refusal::bad("the end of the time range is before its start"));
        }
        let key = self.key_encoding.decode("key", self.key.as_deref())?;
        Ok(Filter { key, lowercase_text: self.text.to_lowercase(), times })
    }

    /// What is left to read.
    async fn ranges(
        &self,
        session: &mut KafkaSession,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Vec<OffsetRange>, Refusal> {
        let mut ranges = session.ranges(topic, partitions, Isolation::Committed).await?;
        if let Some(cursor) = &self.cursor {
            let earlier: BTreeMap<_, _> = cursor.iter().map(|it| (it.partition, it)).collect();
            ranges.retain(|it| self.follow || earlier.contains_key(&it.partition));
            for range in &mut ranges {
                let Some(earlier) = earlier.get(&range.partition) else { continue };
                range.start = range.nearest(earlier.start);
                range.end = if self.follow { range.end } else { range.nearest(earlier.end) };
            }
        } else if let Some(position) = self.from {
            ranges.iter_mut().for_each(|it| it.start = it.resolve(position));
        } else if let Some(last) = self.last {
            let share = share_of(last.into(), &ranges);
            ranges.iter_mut().for_each(|it| it.start = it.nearest(it.end.saturating_sub(share)));
        } else if let Some(Timestamp(from_ms)) = self.from_ms {
            let starts = session.offsets_at(topic, partitions, from_ms, Isolation::Committed).await?;
            ranges.iter_mut().for_each(|it| it.start = starts.get(&it.partition).map_or(it.end, |at| it.nearest(*at)));
        }
        Ok(ranges)
    }
}

pub(super) async fn search(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let search: Search = parse(&body)?;
    let (filter, count) = (search.filter()?, search.count.unwrap_or(DEFAULT_COUNT));
    if !(1..=MAX_COUNT).contains(&count) {
        return Err(Refusal::bad(format!("`count` must be from 1 to {MAX_COUNT}")));
    }
    if search.from.is_some() && search.last.is_some() {
        return Err(Refusal::bad("give `from` or `last`, not both"));
    }
    let partitions = partitions_of(&management.topic(&vhost, &name).await?, search.partitions.as_ref())?;
    check_readable(&mut session, &name, &partitions).await?;
    let ranges = search.ranges(&mut session, &name, &partitions).await?;
    let page = Scan::new(&name, ranges, filter, count).run(&mut session).await?;
    Ok(axum::Json(page).into_response())
}
