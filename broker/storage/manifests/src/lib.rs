//! What a running member (`holdfast-engine`) and the offline tools (`holdfast-recovery`) both read and write. Neither of
//! those crates depends on the other, so they compile in parallel.

mod group_cut;
pub mod identity;
pub mod manifest;
pub mod survey;
mod uuid;
