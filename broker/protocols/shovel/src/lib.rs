//! Shovels and federation links between brokers, without I/O: bytes and time go in, bytes come out.
//!
//! A *link* is a shovel, or the federation of one exchange or queue from one upstream. Each is a consumer that is joined
//! to a publisher.

/// Forwards to `holdfast_machines::planted_bug!`. This crate depends on that one only with the feature `mutants`.
macro_rules! planted_bug {
    ($($bug:tt)*) => {
        #[cfg(feature = "mutants")]
        holdfast_machines::planted_bug!($($bug)*);
    };
}

pub mod client;
mod declare_and_rewrite;
pub mod deduplication;
pub mod egress_guard;
pub mod federation;
pub mod link_behavior;
pub mod link_config;
pub mod parameters;
mod runner;
pub mod status;
pub mod uri;

pub use runner::{Action, Event, Runner, RunnerContext};
