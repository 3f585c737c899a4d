//! The admin API: the operator's only endpoint on a running broker. JSON over HTTP, with mutual TLS. Its calls
//! and their JSON are in [`holdfast_admin`], and their handlers here.

mod archive;
pub mod backup;
mod dispatch;
mod health;
pub mod in_place;
pub mod policies;
pub mod process;
mod queue_recovery;
pub mod recovery;
pub mod restore;
pub mod routes;
pub mod source;
