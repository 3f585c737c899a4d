//! Forced recovery of a group that has lost quorum for good.
//!
//! | file | holds |
//! |---|---|
//! | `salvage` | reads a stopped member's copy of the group |
//! | `copy_error` | why such a copy cannot be used |
//! | `forced_takeover` | turns a running member's copy into the first replica of the next incarnation |

pub(crate) mod copy_error;
pub(crate) mod forced_takeover;
pub(crate) mod salvage;
