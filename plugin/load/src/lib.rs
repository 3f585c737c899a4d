//! Real clients that record in the ledger while brokers fail. The process tests, the end-to-end cases and `kubectl
//! holdfast drill` use them.

pub mod ledger;
pub mod load;
pub mod tcp_proxy;
