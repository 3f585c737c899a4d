//! Offline disaster recovery: verifies backups, restores them, and recovers a cluster that has permanently lost quorum.
//!
//! None of this needs a running member. Files and object storage are behind traits, so the simulator runs this code
//! too.
//!
//! | module | holds |
//! |---|---|
//! | [`journal_file_holds`] | the files of a backup: what they contain, and how a copy is verified |
//! | [`forced_recovery`] | forced recovery of a cluster from the disks that are left |
//! | [`history`] | what has happened to messages according to an archive, and their replay |
//! | [`restore`] | restores from a backup or an archive, and the state of a standby |

pub mod forced_recovery;
pub mod history;
pub mod journal_file_holds;
pub mod restore;

pub use holdfast_manifests::pluralize;
