//! Parses and formats values: cron schedules, counts, hashes and Kubernetes quantities.

pub mod calendar;
pub mod counted;
pub(crate) mod digest;
pub mod quantity;
