//! Plans how the first, still empty member of a new cluster reads a backup archive, either to restore from it or to
//! follow it as a standby.

use super::super::{
    archive_settings::{BootstrapMode, knows_archives},
    observe::ObservedCluster,
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::Reason,
    backup_recovery::archive_error_hints::Misconfiguration,
    broker_admin::{Health, Promotion, SourceProblem, SourceProgress, Until},
    reconciler::blocked_reason::Blocker,
};

/// What the member is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceStep {
    Read {
        until: Until,
        allow_partial: bool,
    },
    /// Delete what was read. This is never a standby's data.
    Discard,
    /// Bootstrap the cluster with what was read.
    Apply {
        promotion: Option<Promotion>,
        allow_partial: bool,
    },
    /// Withdraw a promotion that still waits.
    Withdraw,
}

/// The member that reads, if it answers.
pub struct Reader<'a> {
    pub health: &'a Health,
    pub progress: SourceProgress,
    /// Does its pod have the source of the spec, and a broker that can read it?
    pub has_source: bool,
    /// The field of the spec that names the source.
    section: &'static str,
}

impl<'a> Reader<'a> {
    pub fn find(cluster: &ValidatedCluster, observed: &'a ObservedCluster) -> Option<Self> {
        let source = cluster.archives.source.as_ref()?;
        let member = observed.members.get(&source.member)?;
        let health = member.health()?;
        let is_mounted = member.pod.as_ref()?.source == Some(source.mark());
        let has_source = is_mounted && knows_archives(health, &source.mounted);
        let section = match cluster.archives.bootstrap_mode {
            BootstrapMode::Restore { .. } if observed.restore.as_ref().is_some_and(|it| it.names_backup) => {
                "the backup's status.archive"
            }
            BootstrapMode::Restore { .. } => "bootstrap.recovery.archive",
            _ => "standby",
        };
        Some(Self { health, progress: health.source.clone().unwrap_or_default(), has_source, section })
    }

    /// What hinders the member.
    pub fn blocker(&self) -> Option<Blocker> {
        let (reason, said, advice) = match self.progress.trouble? {
            SourceProblem::StoreUnreachable => (Reason::StoreUnreachable, "object storage does not respond", ""),
            SourceProblem::StoreRefuses => (Reason::StoreRefuses, "object storage rejects requests", ""),
            SourceProblem::WrongKey => (Reason::WrongKey, "no key decrypts the archive", ""),
            SourceProblem::ArchiveDamaged => (Reason::ArchiveDamaged, "the archive is damaged", ""),
            SourceProblem::NeedsUpgrade => {
                (Reason::NeedsUpgrade, "the archive is too new", "; set image or version to that of its writer")
            }
            SourceProblem::NotThere => (Reason::NotInArchive, "the archive does not have the requested point", ""),
            SourceProblem::NeedsAllowPartial => {
                (Reason::NeedsAllowPartial, "the point is not exact", "; to accept that, set allowPartial in the spec")
            }
            SourceProblem::SourceSilent => (Reason::SourceSilent, "the newest point is older than a minute", ""),
            SourceProblem::WaitsForHandOver => (Reason::WaitingForHandOver, "the primary has not handed over", ""),
            SourceProblem::ClaimedByAnother => (Reason::ClaimedByAnother, "another standby was promoted", ""),
            SourceProblem::OwnArchiveUnusable => (
                Reason::OwnArchiveUnusable,
                "its own archive is unusable",
                "; unless its bucket is down, check spec.archive",
            ),
            SourceProblem::DiskTrouble | SourceProblem::Unknown => (Reason::RestoreBlocked, "it cannot continue", ""),
        };
        let said = self.progress.message.as_deref().unwrap_or(said);
        let said = match reason {
            Reason::StoreRefuses => Misconfiguration::Store.explained(said, self.section),
            Reason::WrongKey => Misconfiguration::Key.explained(said, self.section),
            _ => said.to_owned(),
        };
        Some(Blocker { reason, message: format!("{}: {said}{advice}", self.health.name) })
    }

    /// The progress of a member that has no point yet.
    pub fn reading(&self) -> String {
        format!("{} has read {} MiB of the archive", self.health.name, self.progress.bytes_read >> 20)
    }
}
