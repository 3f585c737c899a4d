//! Words the errors that keep a snapshot from reaching the storage.
//!
//! They share `status.snapshots[].error` with the errors of the storage, so the same timeout applies to all.

use std::time::Duration;

use jiff::Timestamp;
use kube::{ResourceExt, api::DynamicObject};

use crate::{api_error::describe_error, reconciler::elapsed};

const REJECTED: &str = "the API server rejects it";
pub const NO_CONTROLLER: &str =
    "the snapshot-controller has not processed it: check that this controller runs, and see its logs";
/// The snapshot-controller gives a new VolumeSnapshot a status within this time, without waiting for the driver.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(10);

/// For a VolumeSnapshot that cannot be created, for example because of a quota.
pub fn rejected(error: &kube::Error) -> String {
    format!("{REJECTED}: {}", describe_error(error))
}

pub fn lacks_controller(snapshot: &DynamicObject, now: Timestamp) -> bool {
    let is_overdue = snapshot.creation_timestamp().is_some_and(|at| elapsed(at.0, now) >= CONTROLLER_TIMEOUT);
    is_overdue && snapshot.data["status"].is_null()
}

pub fn is_of_storage(error: &str) -> bool {
    !error.starts_with(REJECTED) && error != NO_CONTROLLER
}
