//! Gives this member access to the cluster's metadata, which is stored in a Raft group of its own (group 0).
//!
//! This module covers the local replica of that group, requests to its leader, and the leases that prove that the local
//! replica is up to date.
//!
//! | file | holds |
//! |---|---|
//! | `freshness` | `Freshness`: how far the copy here is applied, and the lease that proves it fresh |
//! | `requests` | `MetadataRequests`: this member's commands to the metadata |
//! | `leader_leases_and_replies` | `MetaLeader`: the leader grants leases, and responds once a change is visible everywhere |
//! | `repeated_declarations` | responds to declarations that change nothing, without a command |
//! | `freshness_leases` | the rules of leases, for holder and granter |
//! | `peer_leases` | which other members have a lease |
//! | `create_or_replace_replica` | what happens if this member's replica of group 0 is lost |

pub(crate) mod create_or_replace_replica;
pub(crate) mod freshness;
pub(crate) mod freshness_leases;
pub(crate) mod leader_leases_and_replies;
pub(crate) mod peer_leases;
pub(crate) mod repeated_declarations;
pub(crate) mod requests;
