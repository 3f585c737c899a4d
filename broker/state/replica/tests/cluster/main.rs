//! Several hosts in one cluster, on simulated time.

mod archive;
mod chaos;
mod disk;
mod divergence;
mod durability;
mod elections;
mod encoding;
mod guards;
mod harness;
mod large_entries;
mod ledger;
mod membership;
mod outdated;
mod partial;
mod probes;
mod quiescence;
mod raft_warnings;
mod rebuilding;
mod repair;
mod resigned;
mod rng;
mod room;
mod running_repair;
mod slow_links;
mod snapshots;
mod succession;
