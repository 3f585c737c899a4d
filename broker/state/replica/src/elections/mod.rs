//! Raft leader election, leases and leadership transfer.
//!
//! | file | holds |
//! |---|---|
//! | `lease_and_transfer` | the lease, effects that wait for it, transfers |
//! | `heartbeat_fast_lane` | keeps a leader in office while it sends large entries |
//! | `leader_failover` | which voter campaigns first when a member dies |
//! | `slow_network_handover` | a leader whose followers get entries too late hands leadership over |
//! | `full_disk_handover` | so does a new leader whose followers have no space for its last entries |
//! | `large_entry_allowance` | more time before such hand-overs while a very large entry is written |
//! | `announce_stopped_replica` | tells the peers that a replica is out of service |

pub(crate) mod announce_stopped_replica;
pub(crate) mod full_disk_handover;
pub(crate) mod heartbeat_fast_lane;
pub(crate) mod large_entry_allowance;
pub(crate) mod leader_failover;
pub(crate) mod lease_and_transfer;
pub(crate) mod slow_network_handover;
