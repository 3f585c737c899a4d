//! Combines the plans that involve a backup archive: restoring a new cluster from one, following one as a standby, and
//! switching a primary cluster over to its standby.

use super::{
    super::{
        archive_settings::{BootstrapMode, knows_archives},
        observe::ObservedCluster,
        validate::ValidatedCluster,
    },
    BootstrapGuard,
    archive_restore::{self, ArchiveRestore},
    bootstrap_guard,
    demotion_preconditions::{self, Demotion},
    hand_over_to_standby::{self, HandOver},
    read_source_archive::SourceStep,
    standby::{self, Standby},
};
use crate::api::v1alpha1::{MessageQueueCluster, Reason};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchivePlan {
    pub restore: Option<ArchiveRestore>,
    /// Some from the time when all members have answered that they are blank, until the standby is promoted.
    pub standby: Option<Standby>,
    pub hand_over: HandOver,
    pub demotion: Demotion,
    /// Why no running member is restarted now.
    pub blocks_restart: Option<&'static str>,
    /// The bootstrap member is not asked to bootstrap the cluster empty or with snapshots.
    pub blocks_bootstrap: bool,
}

impl ArchivePlan {
    /// Is a promotion under way that nothing hinders?
    pub fn is_promoting(&self) -> bool {
        let state = self.standby.as_ref().and_then(|standby| standby.promotion.as_ref());
        state.is_some_and(|state| state.reason == Reason::Promoting)
    }

    pub fn source_step(&self) -> Option<&SourceStep> {
        let of_standby = self.standby.as_ref().and_then(|standby| standby.step.as_ref());
        of_standby.or_else(|| self.restore.as_ref()?.step.as_ref())
    }
}

/// Also returns the guard, which a standby changes. `has_snapshots`: the bootstrap member has, or is to get, data of
/// snapshots.
pub fn plan(
    mqc: &MessageQueueCluster,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    has_snapshots: bool,
    fresh_id: &str,
) -> (ArchivePlan, BootstrapGuard) {
    let status = mqc.status_or_default();
    let mut guard = bootstrap_guard::decide(cluster, &status, observed, fresh_id);
    let mut plan = ArchivePlan {
        hand_over: hand_over_to_standby::hand_over(mqc, cluster, observed),
        demotion: demotion_preconditions::demotion(mqc, cluster, observed, &guard),
        blocks_restart: hand_over_to_standby::blocks_restart(cluster, observed),
        ..ArchivePlan::default()
    };
    let is_blank = match guard {
        BootstrapGuard::Record { .. } | BootstrapGuard::Bootstrap { .. } => !observed.is_bootstrapped(&status),
        BootstrapGuard::Wait(_) => cluster.archives.was_standby,
        _ => false,
    };
    match &cluster.archives.bootstrap_mode {
        _ if !is_blank || bootstrap_guard::leftovers(&status, observed).is_some() => {}
        BootstrapMode::Other => plan.restore = archive_restore::given_up(observed),
        // What the bootstrap member has of snapshots is discarded first.
        _ if has_snapshots => {}
        BootstrapMode::Restore { until, allow_partial } => {
            plan.restore = Some(archive_restore::restore(cluster, &status, observed, until, *allow_partial));
        }
        BootstrapMode::Abandoned if !cluster.archives.was_standby => {}
        BootstrapMode::Standby { .. } | BootstrapMode::Abandoned => {
            let standby = standby::standby(mqc, cluster, observed);
            guard = match (&standby.step, &cluster.archives.source) {
                // The others were blank when the standby began, so a failover need not wait for their answers.
                (Some(SourceStep::Apply { .. }), Some(source)) => {
                    let alone = ValidatedCluster { members: vec![source.member], ..cluster.clone() };
                    bootstrap_guard::decide(&alone, &status, observed, fresh_id)
                }
                _ => BootstrapGuard::Standby,
            };
            plan.standby = Some(standby);
            // A promotion that is refused may need the roll, for example to get another archive of its own.
            plan.blocks_restart = (plan.is_promoting() && status.stalled_apart_from_pods().is_none())
                .then_some("the standby is being promoted");
        }
    }
    (plan, guard)
}

/// May the bootstrap member bootstrap the cluster, empty or with snapshots? It must first run with the spec's archive,
/// since it is the one that refuses a URL with pages.
pub fn may_bootstrap(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    bootstrap_member: u32,
    is_outdated: bool,
) -> bool {
    let health = observed.members.get(&bootstrap_member).and_then(|member| member.health());
    let is_known =
        health.zip(cluster.template.archive.as_ref()).is_some_and(|(it, own)| knows_archives(it, &own.mounted));
    let has_archive = is_known && !is_outdated && !cluster.frozen;
    cluster.archives.bootstrap_mode == BootstrapMode::Other && (cluster.template.archive.is_none() || has_archive)
}
