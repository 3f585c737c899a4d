//! Offsets, ranges of offsets and times, as requests name them.

/// The offsets of a partition from `start` to before `end`.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OffsetRange {
    pub partition: i32,
    pub start: u64,
    pub end: u64,
}

/// A place in each partition, as a request names it.
#[derive(Clone, Copy, Debug, serde::Deserialize)]
#[serde(untagged, expecting = "a position must be an offset, `earliest` or `latest`")]
pub(super) enum Position {
    Offset(u64),
    Edge(Edge),
}

#[derive(Clone, Copy, Debug, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Edge {
    Earliest,
    Latest,
}

impl OffsetRange {
    pub(super) fn offsets(&self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    pub(super) fn nearest(&self, offset: u64) -> u64 {
        offset.max(self.start).min(self.end)
    }

    pub(super) fn resolve(&self, position: Position) -> u64 {
        match position {
            Position::Offset(offset) => self.nearest(offset),
            Position::Edge(Edge::Earliest) => self.start,
            Position::Edge(Edge::Latest) => self.end,
        }
    }
}

/// Milliseconds since 1970. It is never negative, which has other meanings in the protocol.
#[derive(Clone, Copy, Debug, serde::Deserialize)]
#[serde(try_from = "u64")]
pub(super) struct Timestamp(pub i64);

impl TryFrom<u64> for Timestamp {
    type Error = std::num::TryFromIntError;

    fn try_from(ms: u64) -> Result<Self, Self::Error> {
        ms.try_into().map(Self)
    }
}
