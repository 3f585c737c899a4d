//! Raft leader election, leases and leadership transfer.
//!
//! | file | holds |
//! |---|---|
//! | `leadership` | the lease, effects that wait for it, transfers |
//! | `heartbeats` | keeps a leader in office while it sends large entries |
//! | `leader_failover` | which voter campaigns first when a member dies |
//! | `slow_network` | a leader whose followers get entries too late hands leadership over |
//! | `resignation` | tells the peers that a replica is out of service |

pub(crate) mod heartbeats;
pub(crate) mod leader_failover;
pub(crate) mod leadership;
pub(crate) mod resignation;
pub(crate) mod slow_network;
