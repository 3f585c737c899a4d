//! The journal's access to its volume: files, free space, the pinning of files for backups, and the member's stored
//! identity.
//!
//! | file | holds |
//! |---|---|
//! | `filesystem` | the file operations, and the real file system |
//! | `free_space` | free space and the reserve |
//! | `space_uses` | who may use the last space |
//! | `backup_file_pinning` | keeps files for a backup |
//! | `member_identity` | the member's identity |

pub(crate) mod backup_file_pinning;
pub(crate) mod filesystem;
pub(crate) mod free_space;
pub(crate) mod member_identity;
pub(crate) mod space_uses;
