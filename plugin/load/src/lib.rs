//! A load generator with real AMQP clients, which record each message in a ledger while brokers fail. The process
//! tests, the end-to-end cases and `kubectl holdfast drill` use it.

pub mod ledger;
pub mod producers_and_consumers;
pub mod tcp_proxy;
