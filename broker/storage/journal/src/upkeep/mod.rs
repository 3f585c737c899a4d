//! Background work, which commits do not wait for: freeing space, checkpoints, scrubbing.
//!
//! | file | holds |
//! |---|---|
//! | `keeper` | chooses the next chore, and takes its outcome |
//! | `chore` | one piece of work for another thread |
//! | `aside` | stores checkpoints and removes files |
//! | `accounting` | which segments are still needed |
//! | `relocation` | moves live bodies out of old segments |
//! | `pass` | chooses the segments to empty, and where their bodies go |
//! | `cold_segment` | builds a segment of relocated bodies beside the log |
//! | `moves` | reports the new locations |
//! | `locality` | sorts long-lived messages by group |
//! | `pressure` | frees space faster as the volume fills |
//! | `spare` | prepares the next segment's file |
//! | `reuse` | uses the files of dead segments again |
//! | `surplus` | slowly frees those that are not needed |
//! | `scrub` | looks for damage in sealed segments |
//! | `scrub_checkpoints` | looks for damage in checkpoints |
//! | `scrub_progress` | lets a scrub resume after a restart |
//! | `unnamed` | checkpoint files that no record names |

pub(crate) mod accounting;
pub(crate) mod aside;
pub(crate) mod chore;
pub(crate) mod cold_segment;
pub(crate) mod keeper;
pub(crate) mod locality;
pub(crate) mod moves;
pub(crate) mod pass;
pub(crate) mod pressure;
pub(crate) mod relocation;
pub(crate) mod reuse;
pub(crate) mod scrub;
pub(crate) mod scrub_checkpoints;
pub(crate) mod scrub_progress;
pub(crate) mod spare;
pub(crate) mod surplus;
pub(crate) mod unnamed;
