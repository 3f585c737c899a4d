//! Parses and formats values: cron schedules, counts, hashes and Kubernetes quantities.

pub mod cron_schedule;
pub(crate) mod digest;
pub mod pluralize;
pub mod quantity;
