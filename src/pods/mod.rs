//! Builds the parts that the pods of members and of Jobs share, and merges the user's pod template over them.

pub mod archive_store;
pub mod parts;
pub mod platform;
pub(crate) mod pod_template;
