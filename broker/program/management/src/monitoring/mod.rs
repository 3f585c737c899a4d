//! Routes for monitoring: the status of the cluster, its members and its archive, and health checks.

pub(crate) mod archive_status;
pub(crate) mod certificate_expiry;
pub(crate) mod console_info;
pub(crate) mod health;
pub(crate) mod overview;
pub(crate) mod zones_and_routing_preview;
