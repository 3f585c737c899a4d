//! What replicas do for the archive.
//!
//! | file | holds |
//! |---|---|
//! | `notes` | what they have reached, for the archive's points |
//! | `floor` | keeps what the archive lacks |
//! | `source` | gives it entries and states |

pub(crate) mod floor;
pub(crate) mod notes;
pub(crate) mod source;
