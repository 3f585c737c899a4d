//! Commands that force a whole cluster, or single queues, back into service after a permanent loss of quorum.

pub mod cluster;
mod queues;
