//! The member's work with archives.
//!
//! | file | holds |
//! |---|---|
//! | `opener` | opens the store that the cluster writes to, and reads its keys |
//! | `threads` | the threads that do the engine's jobs |

pub mod opener;
pub mod threads;
