//! Several members with simulated links, clocks and disks, driven through AMQP frames.
//!
//! All tests are one program, because each program would compile the crate's generic code again.

mod admin;
mod ahead;
mod away;
mod backup;
mod clocks;
mod closing;
mod copies;
mod damage;
mod dead_letters;
mod decisions;
mod declares;
mod delays;
mod direct_replies;
mod endings;
mod failover;
mod fan_out;
mod firehose;
mod flow;
mod global_parameters;
mod growing;
mod large_commits;
mod large_messages;
mod leaving;
mod limits;
mod management;
mod messages;
mod monitoring;
mod next_incarnation;
mod paged_out;
mod patterns;
mod policies;
mod queue_limits;
mod rebalance;
mod relays;
mod replies;
mod sessions;
mod short_lived;
mod synchronising;
mod tenants;
mod test_cluster;
mod transactions;
mod versions;
mod waiting_letters;
mod walls;
