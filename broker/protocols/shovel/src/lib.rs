//! Links between brokers, without I/O: bytes and time go in, bytes come out.
//!
//! A *link* is a shovel, or the federation of one exchange or queue from one upstream. Each is a consumer that is joined
//! to a publisher.

/// Forwards to `holdfast_queue::planted_bug!`. This crate depends on that one only with the feature `mutants`.
macro_rules! planted_bug {
    ($($bug:tt)*) => {
        #[cfg(feature = "mutants")]
        holdfast_queue::planted_bug!($($bug)*);
    };
}

pub mod client;
pub mod federation;
pub mod guard;
pub mod once;
pub mod parameters;
pub mod plan;
pub mod route;
mod runner;
mod shovel;
pub mod status;
pub mod uri;

pub use runner::{Action, Event, Runner, Setting};
