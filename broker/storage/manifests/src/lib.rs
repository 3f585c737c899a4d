//! What a running member (`holdfast-engine`) and the offline tools (`holdfast-recovery`) both read and write. Neither of
//! those crates depends on the other, so they compile in parallel.

mod backup_position;
pub mod identity;
pub mod inventory;
pub mod manifest;
mod uuid;
