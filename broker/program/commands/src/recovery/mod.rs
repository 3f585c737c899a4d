//! Commands for a forced recovery: of a whole cluster, or of single queues.

pub mod cluster;
mod queues;
