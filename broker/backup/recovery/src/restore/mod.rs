//! Restores a backup as a new cluster: builds the first member's journal from the files that the backup has copied from
//! the old members.
//!
//! See docs/internals/decisions.md, "A restored cluster is built, not cloned".
//!
//! | module | holds |
//! |---|---|
//! | `backup_coverage` | which members' copies have which groups, and what is wrong with a copy |
//! | `build_journal` | the bootstrap member's journal, with each group at its place, from intact copies |
//! | `read_for_live_restore` | what a restore into a running cluster reads: the metadata, and one queue at a time |
//! | `from_archive` | the same from an archive: a restore to a point, a standby, some groups for a restore in place, and a failover's lost messages |
//! | `verify_journal` | reads the new journal again, and compares it with the manifest |
//!
//! # How the restored cluster could be confused with the original, and what prevents it
//!
//! 1. *Its members link with the old ones.* The hello contains the cluster's id, so either side refuses the other.
//! 2. *An envelope of the old cluster arrives.* It names the old cluster and the old incarnation of its group. Every
//!    group has a new incarnation, with a random nonce for this restore. Two restores of one backup therefore refuse
//!    each other too.
//! 3. *A disk of the old cluster comes back under a name of the new one.* It belongs to another cluster, and is
//!    refused.
//! 4. *Sessions of the old cluster continue.* The restored metadata and queues contain no boot, session, consumer or
//!    sequence of numbered commands.
//!
//! A restore is all or nothing. It fails, and names the missing files and queues, unless it can restore every message
//! that the manifest counts. Groups that the manifest itself lists as missing are an exception: their queues are
//! created empty.

mod backup_coverage;
mod build_journal;
mod from_archive;
mod read_for_live_restore;
mod verify_journal;

use holdfast_machines::meta::{ExpectedMember, NewUser};
use holdfast_manifests::manifest::InvalidNonce;
use holdfast_manifests::manifest::Manifest;
use holdfast_manifests::member_identity::MemberUuid;

pub use backup_coverage::{Coverage, HoldCopy};
pub use build_journal::{Restored, build};
pub(crate) use from_archive::Applied;
pub use from_archive::{
    ArchiveRestore, ArchivedGroup, ClaimOutcome, Contents, Failover, LostKind, LostQueue, Selection, SourceError,
    Standby, check_bootstrap_member, is_finished, metadata_at, queue_names, read_groups,
};
pub use read_for_live_restore::{OpenCopy, OpenQueue, some_queues};
pub use verify_journal::check;

#[derive(Clone, Debug)]
pub struct NewCluster {
    /// No other cluster may have this id.
    pub cluster_id: String,
    /// The bootstrap member's name.
    pub name: String,
    pub zone: String,
    /// The `host:port` at which its peers reach the bootstrap member; empty if it has none.
    pub address: String,
    /// A random UUID for the bootstrap member.
    pub uuid: MemberUuid,
    /// The highest `X-Holdfast-Token` that the bootstrap member has seen.
    pub admin_token: u64,
    /// The members that should be in the cluster. The bootstrap member is added if it is missing.
    pub expected: Vec<ExpectedMember>,
    /// For queues without a policy: the number of replicas, and the copies that a confirm requires. If `None`, both are
    /// as in the backup.
    pub defaults: Option<(u32, u32)>,
    /// A user to create or replace.
    pub user: Option<NewUser>,
    /// A random number for this restore.
    pub nonce: u64,
    /// How many offsets the streams skip, instead of a jump. A switchover ignores it.
    pub offset_gap: Option<u64>,
}

/// Why the new cluster could not be created. Anything that was written must not be used.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The manifest or the files cannot be used: another copy is needed.
    #[error("{0}")]
    Backup(String),
    #[error(transparent)]
    Journal(#[from] holdfast_journal::JournalError),
    /// A defect of this program: the new journal differs from the manifest.
    #[error("the restored journal does not match the manifest, and is not used: {0}")]
    Differs(String),
}

impl From<InvalidNonce> for RestoreError {
    fn from(error: InvalidNonce) -> Self {
        Self::Backup(error.to_string())
    }
}

/// A text names at most this many queues or files. Of the others, it gives only the number.
const NAMED: usize = 20;

/// Joins the first names, and counts the others.
#[must_use]
pub fn listed(all: &[String]) -> String {
    let mut text = all.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    if all.len() > NAMED {
        text.push_str(&format!(" and {} more", all.len() - NAMED));
    }
    text
}

/// Describes groups by their queues.
fn queues_of(groups: &[&holdfast_manifests::manifest::GroupEntry]) -> String {
    let names = |group: &&holdfast_manifests::manifest::GroupEntry| match group.state.queues.as_slice() {
        _ if group.place.group == 0 => vec!["the metadata (group 0)".to_owned()],
        [] => vec![format!("group {}, which has no queue", group.place.group)],
        queues => {
            let name = |queue: &holdfast_manifests::manifest::QueueEntry| {
                format!("queue '{}' in vhost '{}'", queue.name, queue.vhost)
            };
            queues.iter().map(name).collect()
        }
    };
    listed(&groups.iter().flat_map(names).collect::<Vec<_>>())
}

/// Checks that a restore can begin with this manifest.
///
/// # Errors
/// Describes why it cannot.
pub fn usable(manifest: &Manifest) -> Result<(), RestoreError> {
    let refused = |why: &str| Err(RestoreError::Backup(format!("the manifest cannot be restored: {why}")));
    match manifest.groups.first() {
        None => return refused("it has no group"),
        Some(first) if first.place.group != 0 => return refused("it does not have the metadata (group 0)"),
        Some(_) => {}
    }
    let mut groups: Vec<u64> = manifest.groups.iter().map(|group| group.place.group).collect();
    groups.extend(manifest.missing.iter().map(|missing| missing.group));
    let count = groups.len();
    groups.sort_unstable();
    groups.dedup();
    if groups.len() != count {
        return refused("it lists a group twice");
    }
    match manifest.groups.iter().find_map(|group| group.place.place().err()) {
        Some(why) => refused(&why.to_string()),
        None => Ok(()),
    }
}
