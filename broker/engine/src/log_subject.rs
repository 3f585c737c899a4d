//! Labels a diagnostic log line with the Raft group and the member that it is about.
//!
//! The engine records their ids, and the printed line shows their names.

use holdfast_machines::ids::{MemberId, RaftGroupId};

/// The group and the member that an event concerns, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    pub group: Option<RaftGroupId>,
    pub member: Option<MemberId>,
}

/// The names of a [`Subject`], if this member knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubjectNames {
    /// The queue's name and its virtual host.
    pub queue: Option<(String, String)>,
    pub member: Option<String>,
}

impl From<RaftGroupId> for Subject {
    fn from(group: RaftGroupId) -> Self {
        Self { group: Some(group), member: None }
    }
}

impl From<MemberId> for Subject {
    fn from(member: MemberId) -> Self {
        Self { group: None, member: Some(member) }
    }
}

impl From<(RaftGroupId, MemberId)> for Subject {
    fn from((group, member): (RaftGroupId, MemberId)) -> Self {
        Self { group: Some(group), member: Some(member) }
    }
}
