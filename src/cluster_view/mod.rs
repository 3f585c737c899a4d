//! A cluster as all controllers see it: what exists and what its brokers say ([`observe`]), and what its spec means
//! ([`validate`]). Nothing here writes.
//!
//! These are the first two steps of a cluster's pass. Backups and recoveries reach the brokers through
//! [`observe::brokers_of`], and restores build their Jobs from a [`validate::ValidatedCluster`].

pub mod archives;
pub mod authentication;
pub mod auto_grow;
pub mod broker_settings;
mod certificate_login;
pub mod deferred;
pub mod drained_zones;
pub mod exposure;
mod extra_listeners;
pub mod live;
mod members;
pub mod metadata;
pub mod observe;
mod origin;
pub mod placement;
pub mod pod_resize;
mod rollout;
pub mod shovels;
pub mod sizes;
pub mod storage_class;
mod too_old;
pub mod validate;
