//! Reads payloads and segments.
//!
//! | file | holds |
//! |---|---|
//! | `reader` | single payloads, on any thread |
//! | `any_reader` | one type for the readers of all file systems |
//! | `scan` | the batches of a segment; tells a torn write from corruption |
//! | `condensed` | keeps the result of a scan small |
//! | `whole_segment` | a segment with unreadable blocks |

pub(crate) mod any_reader;
pub(crate) mod condensed;
pub(crate) mod reader;
pub(crate) mod scan;
pub(crate) mod whole_segment;
