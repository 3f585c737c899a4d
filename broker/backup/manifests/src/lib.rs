//! The data formats that describe a backup (its manifest), a member's identity, and the contents of a member's disk.
//!
//! A running member (`holdfast-engine`) and the offline tools (`holdfast-recovery`) share these formats. Neither of
//! those crates depends on the other, so they compile in parallel.

mod backup_position;
pub mod forced_recovery_types;
pub mod manifest;
pub mod member_identity;
mod member_uuid;
pub mod pluralize;
