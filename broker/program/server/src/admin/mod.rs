//! The admin API, through which the Kubernetes operator manages a running broker: JSON over HTTP, with mutual TLS.
//!
//! The operator uses no other endpoint. The calls and their JSON are defined in [`holdfast_admin`], and their handlers
//! here.

mod archive;
pub mod backup;
pub mod bootstrap_from_archive;
pub mod bootstrap_from_backup;
pub mod cluster_recovery;
mod health_report_fields;
pub mod policies_and_queues;
pub mod process_control;
mod queue_recovery;
pub mod restore_in_place;
pub mod routes;
mod typed_handlers;
