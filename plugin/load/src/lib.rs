//! A load generator for failure tests. Its real AMQP clients keep a record of every message (the ledger) while brokers
//! fail.
//!
//! The process tests, the end-to-end cases and `kubectl holdfast drill` use it.

pub mod ledger;
pub mod producers_and_consumers;
pub mod tcp_proxy;
