//! The on-disk format of the journal's files.
//!
//! | file | holds |
//! |---|---|
//! | `segment` | names and headers of segment files |
//! | `record` | records and batch headers |
//! | `footer` | the list of a sealed segment's records |
//! | `checkpoint` | checkpoint files |
//! | `integer_encoding` | numbers and index sets |
//! | `checksum` | CRC-32C |

pub(crate) mod checkpoint;
pub(crate) mod checksum;
pub(crate) mod footer;
pub(crate) mod integer_encoding;
pub(crate) mod record;
pub(crate) mod segment;
