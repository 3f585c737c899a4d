//! Admin API types for Raft groups, their replicas and leader transfers (`/v1/groups`), and the check whether a member
//! can stop safely.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Transfer {
    /// The member that should lead.
    pub to: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Drain {
    pub deadline_ms: u64,
}

impl Default for Drain {
    fn default() -> Self {
        Self { deadline_ms: 5000 }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drained {
    /// How many groups the member still leads.
    pub remaining: u64,
}

/// The groups that have a replica on the asked member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftGroupList {
    pub groups: Vec<RaftGroupInfo>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftGroupInfo {
    pub id: u64,
    /// Its queues, as `vhost/name`; empty for the metadata group.
    pub queues: Vec<String>,
    /// How many voters it should have.
    pub voters_expected: usize,
    pub leader: Option<String>,
    /// Does the asked member lead the group? Only the leader knows which replicas have caught up.
    pub leading: bool,
    pub term: u64,
    pub commit: u64,
    pub applied: u64,
    pub quarantined: bool,
    /// Voters that answer and have nearly caught up.
    pub in_sync_replicas: Option<usize>,
    /// How many replicas must have a message on disk before it is confirmed; 0 stands for a majority.
    pub min_in_sync_replicas: usize,
    pub replicas: Vec<Replica>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Replica {
    pub member_id: u64,
    pub name: String,
    pub voter: bool,
    /// The highest index that is known to be on its disk; 0 if the asked member does not lead the group.
    #[serde(rename = "match")]
    pub matched: u64,
    /// How many entries it is behind; 0 if unknown.
    pub lag: u64,
}

/// The effect on a group when a member stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopImpact {
    /// The group continues, or the asked member does not lead the group and so cannot tell.
    Enough,
    /// The group has too few voters to continue, even if all of them have caught up.
    TooFewVoters,
    /// The group could continue if its other voters had caught up.
    TooFewInSync { left: usize, needed: usize },
}

impl RaftGroupInfo {
    /// The effect of stopping `member`. The voters that are left must be a majority, and as many as confirms wait for.
    /// If confirms wait for all voters, one less is enough, because publishers then have to wait whichever member
    /// stops.
    pub fn impact_of_stopping(&self, member: &str) -> StopImpact {
        let voters = self.replicas.iter().filter(|r| r.voter).count();
        if !self.leading || !self.replicas.iter().any(|r| r.voter && r.name == member) {
            return StopImpact::Enough;
        }
        let needed = (voters / 2 + 1).max(self.min_in_sync_replicas.min(voters.saturating_sub(1)));
        if voters - 1 < needed {
            return StopImpact::TooFewVoters;
        }
        let left = self.in_sync_replicas.unwrap_or(0).saturating_sub(1);
        if left < needed { StopImpact::TooFewInSync { left, needed } } else { StopImpact::Enough }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_may_stop_only_if_enough_voters_in_sync_remain() {
        use StopImpact::{Enough, TooFewInSync, TooFewVoters};
        let table = [
            // voters, in sync, replicas that confirms wait for
            (3, 3, 0, Enough),
            (3, 2, 0, TooFewInSync { left: 1, needed: 2 }),
            (1, 1, 0, TooFewVoters),
            (2, 2, 0, TooFewVoters),
            (5, 4, 0, Enough),
            (5, 4, 4, TooFewInSync { left: 3, needed: 4 }),
            (3, 3, 3, Enough),
            (3, 2, 3, TooFewInSync { left: 1, needed: 2 }),
        ];
        for (voters, in_sync, copies, expected) in table {
            let replica = |n| Replica { name: format!("demo-{n}-0"), voter: n < voters, ..Replica::default() };
            let mut group = RaftGroupInfo {
                id: 1,
                leading: true,
                in_sync_replicas: Some(in_sync),
                min_in_sync_replicas: copies,
                replicas: (0..6).map(replica).collect(),
                ..RaftGroupInfo::default()
            };
            let row = (voters, in_sync, copies);
            assert_eq!(group.impact_of_stopping("demo-0-0"), expected, "{row:?}");
            assert_eq!(group.impact_of_stopping("demo-5-0"), Enough, "a learner is no loss: {row:?}");
            group.leading = false;
            assert_eq!(group.impact_of_stopping("demo-0-0"), Enough, "the leader is asked: {row:?}");
        }
    }
}
