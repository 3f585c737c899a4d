//! This member and group 0, which holds the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `freshness` | `Freshness`: how far the copy here is applied, and the lease that proves it fresh |
//! | `questions` | `Questions`: this member's commands to the metadata |
//! | `leading` | `MetaLeader`: the leader grants leases, and responds once a change is visible everywhere |
//! | `leases` | the rules of leases, for holder and granter |
//! | `own_replica` | what happens if this member's replica of group 0 is lost |

pub(crate) mod freshness;
pub(crate) mod leading;
pub(crate) mod leases;
pub(crate) mod own_replica;
pub(crate) mod questions;
