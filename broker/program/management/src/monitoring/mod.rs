//! The management API's monitoring endpoints: health checks, and the status of the cluster, its members and its backup
//! archive.

pub(crate) mod archive_status;
pub(crate) mod certificate_expiry;
pub(crate) mod console_info;
pub(crate) mod findings;
pub(crate) mod health;
pub(crate) mod nodes;
pub(crate) mod overview;
pub(crate) mod zones_and_routing_preview;
