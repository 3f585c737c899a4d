//! `holdfast.dev/v1alpha1`: the data of each kind in `<kind>.rs`, pure methods in `<kind>_ext.rs`.

mod bootstrap;
mod certificate_login;
mod definitions;
mod messagequeuebackup;
mod messagequeuebackup_ext;
mod messagequeuebackupschedule;
mod messagequeuebackupschedule_ext;
mod messagequeuecluster;
mod messagequeuecluster_ext;
mod messagequeuecluster_status;
mod messagequeuerecovery;
mod messagequeuerecovery_ext;
mod messagequeuerestore;
mod messagequeuerestore_ext;
mod progress;
mod reason;
mod schema;

pub use bootstrap::*;
pub use certificate_login::*;
pub use definitions::*;
pub use messagequeuebackup::*;
pub use messagequeuebackup_ext::*;
pub use messagequeuebackupschedule::*;
pub use messagequeuecluster::*;
pub use messagequeuecluster_ext::*;
pub use messagequeuecluster_status::*;
pub use messagequeuerecovery::*;
pub use messagequeuerestore::*;
pub use messagequeuerestore_ext::*;
pub use progress::ProgressStatus;
pub use reason::{ConditionType, Reason};
pub use schema::{chart_template, custom_resource_definitions};
