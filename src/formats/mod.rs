//! Parses and formats values: cron schedules, counts, hashes and Kubernetes quantities.

pub mod cron_schedule;
pub mod digest;
pub mod pluralize;
pub mod quantity;
