//! The errors that can occur when planning a forced recovery from a permanent loss of quorum. Each error tells the
//! administrator what to do next.

/// Why there is no plan. Members are named as in the metadata on the disks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error("no disk was given that belongs to a cluster")]
    NoDisk,
    #[error("the disks belong to two clusters, {0} and {1}")]
    OtherCluster(String, String),
    /// The epochs are equal and the nonces differ.
    #[error("the disks of {0} and {1} come from two independent recoveries")]
    TwoRecoveries(String, String),
    #[error("two of the disks are of {0}, so one is a copy of the other")]
    SameMember(String),
    /// `before` is the directory to which an earlier recovery has moved the old journal.
    #[error(
        "no disk has a copy of the metadata (group 0) that can be used{damage}: users, queues and bindings cannot be \
         recovered without it"
    )]
    NoMetadata { damage: String, before: Option<String> },
    /// The parts of two different plans would not fit together. The names are those of members whose part is not done.
    #[error(
        "a recovery of these disks was begun by another version of holdfast-broker, which computes a different plan, \
         and is not finished"
    )]
    OtherVersion(String),
    /// `done` names the members whose part is done, and `before` the directory to which their old journal was moved.
    #[error(
        "a recovery of these disks was begun and is not finished, and the disk of {missing}, which it continues from, \
         is missing"
    )]
    SourceGone { missing: String, done: String, before: String },
}

impl PlanError {
    /// Tells a person what to do next.
    pub fn remedy(&self) -> String {
        match self {
            Self::NoDisk => "give the disks of all members that are left, each once".into(),
            Self::OtherCluster(..) => "give the disks of one of them".into(),
            Self::TwoRecoveries(..) => "decide which one to keep, and leave the disks of the other out".into(),
            Self::SameMember(_) => "leave one of them out, and never start both".into(),
            Self::NoMetadata { before: None, .. } => {
                "give the disks of more members; if there are none, begin a new cluster with a backup".into()
            }
            Self::NoMetadata { before: Some(before), .. } => format!(
                "give the disks of more members; if there are none, put `{before}` back in the place of `journal`, which undoes the last recovery, or begin a new cluster with a backup"
            ),
            Self::SourceGone { done, before, .. } => format!(
                "give that disk too; if it is gone for good, plan without those that the recovery was carried out on ({done}), or with what they held before it: put `{before}` back there, in the place of `journal`. What they have confirmed since is then lost"
            ),
            Self::OtherVersion(waiting) => format!(
                "finish it with that version, or leave out the disks that are still of the earlier epoch ({waiting}): the plan then says what is lost without them"
            ),
        }
    }
}
