//! What replicas do for the archive.
//!
//! | file | holds |
//! |---|---|
//! | `log_positions` | what they have reached, for the archive's points |
//! | `log_retention` | keeps what the archive lacks |
//! | `export` | gives it entries and states |

pub(crate) mod export;
pub(crate) mod log_positions;
pub(crate) mod log_retention;
