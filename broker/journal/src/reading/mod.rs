//! Reads payloads and segments.
//!
//! | file | holds |
//! |---|---|
//! | `reader` | single payloads, on any thread |
//! | `any_reader` | one type for the readers of all file systems |
//! | `segment_scan` | the batches of a segment; tells a torn write from corruption |
//! | `condensed_scan` | keeps the result of a scan small |
//! | `whole_segment` | a segment with unreadable blocks |

pub(crate) mod any_reader;
pub(crate) mod condensed_scan;
pub(crate) mod reader;
pub(crate) mod segment_scan;
pub(crate) mod whole_segment;
