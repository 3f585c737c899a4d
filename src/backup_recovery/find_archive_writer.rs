//! Finds the member that writes a cluster's backup archive, which is the leader of the metadata Raft group.
//!
//! The controllers of backups and schedules need it because the operator never reaches object storage itself: only that
//! member can make the archive keep or release a backup.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;

use crate::{
    api::v1alpha1::{ArchiveSpec, BackupIntegrity, ConditionType, MessageQueueBackup, MessageQueueCluster, Reason},
    broker_admin::{ArchiveState, ArchiveStatus, Endpoint, Health},
    cluster_view::observe::brokers_of,
    pods::archive_mounts::{Access, MountedArchive, is_same},
    reconciler::{Context, Error, blocked_reason::Blocker, elapsed},
};

/// A new leader may not know of a backup that is younger than this.
const KNOWN_AFTER: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct ArchiveWriter {
    /// The archive in the cluster's spec, or why the cluster writes none.
    pub archive: Result<ArchiveSpec, Blocker>,
    pub cluster_id: Option<String>,
    /// The member to ask, or why there is none for now.
    pub leader: Result<Leader, Blocker>,
}

#[derive(Clone, Debug)]
pub struct Leader {
    pub endpoint: Endpoint,
    pub status: ArchiveStatus,
}

/// Who can keep or release a certain backup.
#[derive(Clone, Debug)]
pub enum LeaderLookup<'a> {
    Leader(&'a Leader),
    /// Nobody for now.
    Unavailable(Blocker),
    /// Nobody, unless a person brings the cluster or its archive back.
    Gone(Blocker),
}

impl ArchiveWriter {
    /// Asks the brokers of the cluster with this name.
    pub async fn find(
        ctx: &Context,
        name: &str,
        cluster: Option<&MessageQueueCluster>,
        now: Timestamp,
    ) -> Result<Self, Error> {
        let members = match cluster {
            Some(cluster) => brokers_of(ctx, cluster, now).await?.members,
            None => Default::default(),
        };
        let answers = members.values().filter_map(|member| Some((member.endpoint.as_ref()?, member.health()?)));
        Ok(Self::of(name, cluster, &answers.collect::<Vec<_>>()))
    }

    /// Pure.
    pub fn of(name: &str, cluster: Option<&MessageQueueCluster>, answers: &[(&Endpoint, &Health)]) -> Self {
        let writing = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()).ok_or_else(|| Blocker {
            reason: Reason::ClusterMissing,
            message: format!("there is no MessageQueueCluster {name} in this namespace: create it"),
        });
        let writing = writing.and_then(|cluster| Ok((cluster, archive(cluster)?)));
        Self {
            archive: writing.clone().map(|(_, archive)| archive),
            cluster_id: cluster.and_then(|cluster| cluster.status.as_ref()?.cluster_id.clone()),
            leader: writing.and_then(|(cluster, archive)| leader(cluster, &archive, answers)),
        }
    }

    /// For a backup that has begun.
    pub fn leader_for(&self, backup: &MessageQueueBackup) -> LeaderLookup<'_> {
        let status = backup.status_or_default();
        let (store, made_by) = (status.archive.unwrap_or_default().store, status.cluster.unwrap_or_default());
        let gone = |what: &str| {
            let message = format!("cluster {} {what} {}", backup.spec.cluster.name, store.url);
            LeaderLookup::Gone(Blocker { reason: Reason::ArchiveMissing, message })
        };
        match (&self.archive, &self.leader) {
            (Err(why), _) => LeaderLookup::Gone(why.clone()),
            (Ok(archive), _) if !is_same(&archive.store, &store) => gone("now writes to another archive than"),
            _ if self.cluster_id.as_ref().is_some_and(|id| *id != made_by.cluster_id) => {
                gone("was created again, and is not the one that wrote")
            }
            (_, Ok(leader)) => LeaderLookup::Leader(leader),
            (_, Err(why)) => LeaderLookup::Unavailable(why.clone()),
        }
    }

    /// What is left of a complete backup. It counts as whole unless the writer of its archive knows better.
    pub fn integrity(&self, backup: &MessageQueueBackup, now: Timestamp) -> BackupIntegrity {
        let (Some(archived), LeaderLookup::Leader(Leader { status, .. })) =
            (backup.archived(), self.leader_for(backup))
        else {
            return BackupIntegrity::All;
        };
        let completed = backup.status.as_ref().and_then(|status| status.completed_at.as_ref()?.parse().ok());
        let has_read_store = status.coordinator
            && status.last_point.is_some()
            && matches!(status.state, ArchiveState::Healthy | ArchiveState::Lagging | ArchiveState::QueuesBehind);
        let would_know = has_read_store && completed.is_some_and(|at| elapsed(at, now) >= KNOWN_AFTER);
        match would_know && status.backups.iter().all(|kept| kept.name != archived.name) {
            true => BackupIntegrity::Released(archived.name.clone()),
            false => BackupIntegrity::All,
        }
    }
}

/// Says so if the cluster refuses clients by intent, since another one is or becomes the primary.
pub fn not_primary(cluster: &MessageQueueCluster) -> Option<Blocker> {
    let (name, status) = (cluster.name_any(), cluster.status_or_default());
    let available = status.condition(ConditionType::Available);
    let is = |reason: Reason| available.is_some_and(|condition| condition.reason == reason.to_string());
    // A new standby has no such reason yet.
    let is_new_standby = cluster.spec.standby.is_some()
        && !status.is(ConditionType::Available)
        && status.standby.as_ref().is_none_or(|standby| standby.promoted_at.is_none());
    let handing_over = [Reason::HandingOver, Reason::HandedOver].into_iter().find(|reason| is(*reason));
    let (reason, what) = if is(Reason::Superseded) || status.is(ConditionType::Superseded) {
        (Reason::Superseded, "is superseded: back up its successor")
    } else if let Some(reason) = handing_over {
        (reason, "hands over to a standby: back up its successor, or set its spec.archive.handOver to false")
    } else if is(Reason::Standby) || is_new_standby {
        (Reason::Standby, "is a standby: back up its primary, until it is promoted")
    } else {
        return None;
    };
    Some(Blocker { reason, message: format!("cluster {name} {what}") })
}

fn archive(cluster: &MessageQueueCluster) -> Result<ArchiveSpec, Blocker> {
    if let Some(superseded) = not_primary(cluster).filter(|why| why.reason == Reason::Superseded) {
        return Err(superseded);
    }
    cluster.own_archive().ok_or_else(|| Blocker {
        reason: Reason::ArchiveMissing,
        message: format!("cluster {} writes no archive: set its spec.archive", cluster.name_any()),
    })
}

fn leader(
    cluster: &MessageQueueCluster,
    archive: &ArchiveSpec,
    answers: &[(&Endpoint, &Health)],
) -> Result<Leader, Blocker> {
    let blocked = |reason, message: &str| Err(Blocker { reason, message: message.into() });
    if cluster.spec.hibernate {
        return blocked(Reason::Hibernated, "the cluster is hibernated: set its spec.hibernate to false");
    }
    if cluster.spec.paused {
        return blocked(Reason::Paused, "the cluster is paused: set its spec.paused to false");
    }
    if let Some(why) = not_primary(cluster) {
        return Err(why);
    }
    if let Some((_, old)) = answers.iter().find(|(_, health)| !health.features.iter().any(|it| it == "archive")) {
        let advice = "set the cluster's spec.version, or its spec.image, to a newer one";
        let message = format!("the broker of {} is too old for an archive: {advice}", old.name);
        return blocked(Reason::BrokerTooOld, &message);
    }
    let leads = |(endpoint, health): &&(&Endpoint, &Health)| {
        health.quorum && health.metadata_leader.as_ref() == Some(&endpoint.member)
    };
    let Some((endpoint, health)) = answers.iter().find(leads) else {
        return blocked(Reason::QuorumLost, "no reachable broker is a leader with quorum");
    };
    let url = MountedArchive::new(&archive.store, None, Access::Write).url();
    let status = health.archive.as_ref().filter(|it| it.url.trim_end_matches('/') == url.trim_end_matches('/'));
    match status {
        Some(status) => Ok(Leader { endpoint: (*endpoint).clone(), status: status.clone() }),
        None => blocked(
            Reason::RollingOut,
            "the brokers do not write to the cluster's spec.archive yet: see its conditions",
        ),
    }
}
