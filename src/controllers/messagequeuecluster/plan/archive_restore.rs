//! Plans the point-in-time recovery of a new cluster from a backup archive.
//!
//! The cluster's first member reads the archive itself, so there are no Jobs.

use super::{
    super::{observe::ObservedCluster, validate::ValidatedCluster},
    read_source_archive::{Reader, SourceStep},
};
use crate::{
    api::v1alpha1::{MessageQueueClusterStatus, Reason},
    broker_admin::{SourceStage, Until},
    pods::archive_mounts::location,
    reconciler::blocked_reason::Blocker,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveRestore {
    pub step: Option<SourceStep>,
    /// The progress, or why there is none.
    pub state: Blocker,
    /// The archive that the bootstrap member is about to read. The status has it before the bootstrap member is told,
    /// since the bootstrap member does not say from where its data is.
    pub begins: Option<String>,
}

pub fn restore(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    until: &Until,
    allow_partial: bool,
) -> ArchiveRestore {
    let restoring = |step, message: String| ArchiveRestore {
        step,
        state: Blocker { reason: Reason::Restoring, message },
        begins: None,
    };
    let reader = Reader::find(cluster, observed).filter(|reader| reader.has_source);
    let (Some(reader), Some(source)) = (reader, &cluster.archives.source) else {
        return restoring(None, "waiting for the first member to start with the archive".into());
    };
    let wanted = location(&source.mounted.store);
    let is_noted = status.restore.as_ref().is_some_and(|restore| restore.archive.as_ref() == Some(&wanted));
    let read = Some(SourceStep::Read { until: until.clone(), allow_partial });
    let bootstrap = || format!("bootstrapping the cluster from {wanted}");
    let mut restore = match (&reader.progress.order, reader.progress.stage) {
        (_, SourceStage::Done) => return restoring(None, bootstrap()),
        (None, _) => {
            let begins = Some(wanted.clone()).filter(|_| !is_noted);
            return ArchiveRestore { begins, ..restoring(read.filter(|_| is_noted), format!("opening {wanted}")) };
        }
        (Some(order), _) if order.until != *until || !is_noted => {
            return restoring(Some(SourceStep::Discard), DISCARDING.into());
        }
        (Some(order), _) if order.allow_partial != allow_partial => return restoring(read, reader.reading()),
        (_, SourceStage::Complete) => {
            restoring(Some(SourceStep::Apply { promotion: None, allow_partial }), bootstrap())
        }
        (_, SourceStage::Founding) => restoring(None, bootstrap()),
        _ => restoring(None, reader.reading()),
    };
    restore.state = reader.blocker().unwrap_or(restore.state);
    restore
}

const DISCARDING: &str = "discarding what was read of an archive, which the spec no longer names";

/// Discards what the bootstrap member has read, once the spec names no archive. None if it has read nothing.
pub fn given_up(observed: &ObservedCluster) -> Option<ArchiveRestore> {
    // A backup that cannot be looked at may still be the one that was read.
    let is_unknown = observed.restore.as_ref().is_some_and(|facts| matches!(facts.source, Some(Err(_))));
    let read = observed.source().filter(|source| source.stage != SourceStage::Done && !is_unknown)?;
    read.order.as_ref().filter(|order| order.until != Until::Promoted)?;
    let state = Blocker { reason: Reason::Restoring, message: DISCARDING.into() };
    Some(ArchiveRestore { step: Some(SourceStep::Discard), state, begins: None })
}
