//! The volume that the journal is on.
//!
//! | file | holds |
//! |---|---|
//! | `filesystem` | the file operations, and the real file system |
//! | `space` | free space and the reserve |
//! | `hold` | keeps files for a backup |
//! | `identity` | the member's identity |

pub(crate) mod filesystem;
pub(crate) mod hold;
pub(crate) mod identity;
pub(crate) mod space;
