//! The I/O for archives: writing the cluster's own, and reading another for a restore or as a standby.
//!
//! | file | holds |
//! |---|---|
//! | `lazy_open` | opens the store that the cluster writes to, and reads its keys |
//! | `settings_profile` | the settings that a standby compares with its own |
//! | `source` | the archive that a blank member reads: a restore, a standby, its promotion |
//! | `threads` | the threads that do the engine's jobs |

pub mod lazy_open;
mod settings_profile;
pub mod source;
pub mod threads;
