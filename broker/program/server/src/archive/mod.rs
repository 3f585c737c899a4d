//! The member's work with archives.
//!
//! | file | holds |
//! |---|---|
//! | `opener` | opens the store that the cluster writes to, and reads its keys |
//! | `profile` | the settings that a standby compares with its own |
//! | `source` | the archive that a blank member reads: a restore, a standby, its promotion |
//! | `threads` | the threads that do the engine's jobs |

pub mod opener;
mod profile;
pub mod source;
pub mod threads;
