//! The admin API: the operator's only endpoint on a running broker. JSON over HTTP, with mutual TLS.

pub mod backup;
pub mod client;
pub mod in_place;
pub mod json;
pub mod policies;
pub mod process;
mod queue_recovery;
pub mod recovery;
pub mod restore;
pub mod routes;
