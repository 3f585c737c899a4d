//! Commands that verify a backup, or restore from one.

mod in_place;
pub(crate) mod push;
pub mod restore;
pub(crate) mod verify;
