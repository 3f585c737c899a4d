//! Who leads a group, and when that changes.
//!
//! | file | holds |
//! |---|---|
//! | `leadership` | the lease, effects that wait for it, transfers |
//! | `heartbeats` | keeps a leader in office while it sends large entries |
//! | `suspicion` | which voter campaigns first when a member dies |
//! | `slow_links` | a leader whose followers get entries too late hands leadership over |
//! | `resigned` | tells the peers that a replica is out of service |

pub(crate) mod heartbeats;
pub(crate) mod leadership;
pub(crate) mod resigned;
pub(crate) mod slow_links;
pub(crate) mod suspicion;
