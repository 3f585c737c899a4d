//! Admin API types for a member's memory high watermark (`/v1/memory-watermark`).

use serde::{Deserialize, Serialize};

/// The memory use above which publishers should wait.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum WantedWatermark {
    /// Part of the memory that the process may use.
    Relative(f64),
    Bytes(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    pub bytes: u64,
}
