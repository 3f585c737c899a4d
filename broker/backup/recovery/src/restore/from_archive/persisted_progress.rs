//! Records on disk how far a restore from the backup archive has got.
//!
//! The journal keeps the record as the checkpoint of a Raft group that no cluster has, so that the record changes in
//! one batch with the real groups.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_archive::{Bookmark, PointRef};
use holdfast_journal::{Incarnation, Op, RaftGroupKey, Recovered};
use holdfast_machines::codec::Codec;
use holdfast_machines::ids::RaftGroupId;

use super::SourceError;

pub(super) const PROGRESS_KEY: RaftGroupKey =
    RaftGroupKey { group: u64::MAX - 1, incarnation: Incarnation { counter: 0, nonce: 0 } };

/// Changes with the encoding of the note, of a bookmark, or of a follower's checkpoint. A build reads the archive from
/// scratch if it finds another format.
const FORMAT: &[u8] = &[1];

#[derive(Clone, Debug, Default)]
pub(super) struct ProgressRecord {
    /// Part of every restored incarnation.
    pub nonce: u64,
    /// `None` until the first plan.
    pub bookmark: Option<Bookmark>,
    pub point: Option<PointRef>,
    pub behind: BTreeSet<RaftGroupId>,
}

impl ProgressRecord {
    pub fn op(&self) -> Op {
        let machine = ((self.nonce, self.bookmark.clone()), (self.point, self.behind.clone())).to_bytes();
        Op::Checkpoint { key: PROGRESS_KEY, index: 0, term: 0, conf: Bytes::from_static(FORMAT), machine }
    }

    /// `None` in an empty journal.
    pub fn find(recovered: &Recovered) -> Result<Option<ProgressRecord>, SourceError> {
        if recovered.groups.is_empty() && recovered.identity.is_none() {
            return Ok(None);
        }
        let stored =
            recovered.groups.iter().find(|group| group.key == PROGRESS_KEY).and_then(|it| it.checkpoint.as_ref());
        let decoded = stored.filter(|it| it.conf == FORMAT).and_then(|it| Codec::from_bytes(&it.machine).ok());
        let unknown = || SourceError::Outdated("it is not an unfinished restore of this version".into());
        let ((nonce, bookmark), (point, behind)) = decoded.ok_or_else(unknown)?;
        Ok(Some(ProgressRecord { nonce, bookmark, point, behind }))
    }
}
