//! The gap in the offsets of streams that a user chooses for one restore, failover or forced recovery.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// A broker that accepts an [`OffsetGap`] lists this in its health.
pub const OFFSET_GAP_FEATURE: &str = "offsetGap";

/// How many offsets each recovered stream skips before its next record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u64")]
pub struct OffsetGap(u64);

/// What is no [`OffsetGap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidOffsetGap(String);

impl OffsetGap {
    /// Thousands of such gaps still fit into Kafka's offsets.
    pub const MAX: u64 = 1_000_000_000_000_000;

    pub fn size(self) -> u64 {
        self.0
    }

    /// What each command that takes a gap tells its user.
    pub fn warning(self) -> String {
        format!(
            "with an offset gap of {}, new records may get offsets that readers have already seen, and these readers \
             would skip them: restart running consumers, and reset checkpoints that are kept outside the cluster",
            self.0
        )
    }
}

impl TryFrom<u64> for OffsetGap {
    type Error = InvalidOffsetGap;

    fn try_from(size: u64) -> Result<Self, InvalidOffsetGap> {
        if size <= Self::MAX { Ok(Self(size)) } else { Err(InvalidOffsetGap(size.to_string())) }
    }
}

impl FromStr for OffsetGap {
    type Err = InvalidOffsetGap;

    fn from_str(text: &str) -> Result<Self, InvalidOffsetGap> {
        text.parse::<u64>().map_err(|_| InvalidOffsetGap(text.to_owned()))?.try_into()
    }
}

impl fmt::Display for InvalidOffsetGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is no offset gap: give a number from 0 to {}", self.0, OffsetGap::MAX)
    }
}

impl std::error::Error for InvalidOffsetGap {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_json_have_the_same_range() {
        for (text, size) in
            [("0", Some(0)), ("1000000000000000", Some(OffsetGap::MAX)), ("1000000000000001", None), ("-1", None)]
        {
            assert_eq!(text.parse().ok().map(OffsetGap::size), size);
            let read = serde_json::from_str::<OffsetGap>(text).ok();
            assert_eq!(read.and_then(|gap| serde_json::to_string(&gap).ok()), size.map(|it| it.to_string()));
        }
    }
}
