//! The journal's read path: reads the payloads of single records, and scans whole segment files.
//!
//! | file | holds |
//! |---|---|
//! | `reader` | single payloads, on any thread |
//! | `type_erased_reader` | one type for the readers of all file systems |
//! | `segment_scan` | the batches of a segment; tells a torn write from corruption |
//! | `low_memory_scan` | keeps the result of a scan small |
//! | `best_effort_segment_read` | a segment with unreadable blocks |

pub(crate) mod best_effort_segment_read;
pub(crate) mod low_memory_scan;
pub(crate) mod reader;
pub(crate) mod segment_scan;
pub(crate) mod type_erased_reader;
