//! A read-only view of a broker cluster, shared by all of the operator's controllers.
//!
//! It has the cluster's Kubernetes objects and broker health ([`observe`]), and its validated spec ([`validate`]).
//!
//! Observing and validating are the first two steps of a cluster's reconcile. Backups and recoveries reach the brokers
//! through [`observe::brokers_of`], and restores build their Jobs from a [`validate::ValidatedCluster`].

pub mod archive_settings;
pub mod authentication_settings;
pub mod broker_settings;
mod certificate_login;
pub mod deferred_changes;
mod detect_copied_volumes;
pub mod drained_zones;
mod existing_and_desired_members;
mod extra_protocol_listeners;
pub mod inherited_metadata;
pub mod live_settings;
pub mod observe;
pub mod pod_resize;
mod rollout_check_and_rollback;
pub mod shovel_settings;
pub mod storage_class_change;
mod unsupported_fields;
pub mod validate;
pub mod validate_services;
pub mod volume_auto_grow;
pub mod volume_sizes;
pub mod zone_assignment;
