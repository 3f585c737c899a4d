//! Builds the parts that the pods of members and of Jobs share, and merges the user's pod template over them.

pub mod archive_mounts;
pub mod env_and_volumes;
pub mod inherit_mesh_and_identity;
pub(crate) mod pod_template;
