//! The cluster, its members and its archive, and checks for load balancers and monitoring.

pub(crate) mod about;
pub(crate) mod archive;
pub(crate) mod cluster;
pub(crate) mod expiration;
pub(crate) mod health;
pub(crate) mod overview;
