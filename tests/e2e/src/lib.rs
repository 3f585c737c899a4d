//! The end-to-end cases and their parts: the ledger, the clients that record in it, and access to the cluster under
//! test.

pub mod brokers;
pub mod cases;
pub mod clock;
pub mod demo;
pub mod failover;
pub mod install;
pub mod kubernetes;
pub mod neighbour;
pub mod pika;
pub mod plugin;
pub mod port_forward;
pub mod prometheus;
pub mod prometheus_operator;
pub mod report;
pub mod s3;

pub use holdfast_load::{ledger, producers_and_consumers, tcp_proxy};
