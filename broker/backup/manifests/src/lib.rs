//! The formats of backup manifests, member identities and disk inventories, which a running member (`holdfast-engine`)
//! and the offline tools (`holdfast-recovery`) share. Neither of those crates depends on the other, so they compile in
//! parallel.

mod backup_position;
pub mod forced_recovery_types;
pub mod manifest;
pub mod member_identity;
mod member_uuid;
