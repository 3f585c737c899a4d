//! The end-to-end cases and their parts: the ledger, the clients that record in it, and access to the cluster under
//! test.

pub mod brokers;
pub mod cases;
pub mod clock;
pub mod demo;
pub mod failover;
pub mod forward;
pub mod install;
pub mod kubernetes;
pub mod ledger;
pub mod load;
pub mod pika;
pub mod prometheus;
pub mod prometheus_operator;
pub mod relay;
pub mod report;
pub mod s3;
