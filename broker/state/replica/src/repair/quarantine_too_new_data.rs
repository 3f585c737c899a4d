//! Takes a Raft replica out of service (quarantines it) if this broker version is too old to read its data.
//!
//! Its log, its checkpoint or its leader's state was written by a newer build (see
//! [`holdfast_machines::MachineVersion`]).
//!
//! If such a replica skipped the unreadable entries, its state would differ from that of the other replicas. So it
//! takes no part in the group. Its disk is intact, so it is neither repaired nor replaced. A newer build continues with
//! it.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::codec::DecodeError;
use holdfast_machines::ids::RaftGroupId;

use crate::host::Host;
use crate::host::lifecycle_states::Replica;
use crate::repair::divergence::{DivergedReplica, HealthyReplicas};

/// Why a replica takes no part in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuarantineCause {
    pub why: String,
    /// The only reason is that this build is too old.
    pub outdated: bool,
    /// Set while the replica must be kept; see [`crate::repair::divergence`].
    pub diverged: Option<Box<DivergedReplica>>,
    /// Set for a diverged replica, also once it is given up.
    pub sound: Option<Box<HealthyReplicas>>,
}

impl QuarantineCause {
    /// `what` is the undecodable part of the replica, for example its checkpoint.
    pub fn unreadable(what: &str, error: &DecodeError) -> Self {
        let outdated = error.is_of_newer_build();
        let why = match outdated {
            true => format!(
                "{what} is of a newer build ({error}): start this member with the image that the cluster's other members \
                 run, or a newer one"
            ),
            false => format!("{what} cannot be read: {error}"),
        };
        Self { why, outdated, diverged: None, sound: None }
    }

    pub fn diverged(replica: DivergedReplica, why: String) -> Self {
        Self { why, outdated: false, diverged: Some(Box::new(replica)), sound: Some(Box::default()) }
    }
}

impl From<String> for QuarantineCause {
    fn from(why: String) -> Self {
        Self { why, outdated: false, diverged: None, sound: None }
    }
}

impl From<&str> for QuarantineCause {
    fn from(why: &str) -> Self {
        why.to_owned().into()
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Tells whether the replica is quarantined only because this build is too old for it.
    pub fn is_outdated(&self, group: RaftGroupId) -> bool {
        matches!(self.replicas.get(&group), Some(Replica::Quarantined { unfit, .. }) if unfit.outdated)
    }
}
