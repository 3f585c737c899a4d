//! Code that the end-to-end cases share with the drills and the tests of real processes. The cases themselves are in
//! the binary, so that those tests need not compile them.

pub mod kubernetes;
pub mod pika;
pub mod report;

pub use holdfast_load::{ledger, producers_and_consumers, tcp_proxy};
