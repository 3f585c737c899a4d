//! The I/O for archives, which are continuous backups in object storage. Writes this cluster's archive, and reads
//! another cluster's for a restore or as a standby.
//!
//! | file | holds |
//! |---|---|
//! | `lazy_open` | opens the store that the cluster writes to, and reads its keys |
//! | `publish_config_for_standby` | the settings that a standby compares with its own |
//! | `restore_and_standby` | the archive that a blank member reads: a restore, a standby, its promotion |
//! | `io_threads` | the threads that do the engine's jobs |

pub mod io_threads;
pub mod lazy_open;
mod publish_config_for_standby;
pub mod restore_and_standby;
