//! The threads around the [`holdfast_engine::Member`]: the core, which owns it, its inbox, and those that work for it.

mod checkers;
pub(crate) mod core;
pub(crate) mod crew;
pub(crate) mod encoder;
pub mod inbox;
mod pace;
pub(crate) mod readers;
pub mod runtimes;
