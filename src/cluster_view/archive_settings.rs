//! Validates a cluster's backup archive settings, and passes them to the broker pods.
//!
//! They cover the archive that the cluster writes (`archive`), the one that it follows as a standby (`standby`), and
//! the one that it is restored from (`bootstrap.recovery`).
//!
//! The settings are passed in environment variables. Older brokers ignore those, and they change only with the pod,
//! together with the mounts that they name.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use serde::Serialize;
use serde_json::{Value, json};

use super::{observe::ObservedCluster, validate::invalid};
use crate::{
    api::v1alpha1::{ArchiveRecovery, ArchiveSpec, EarlierArchive, MessageQueueCluster, Names, Promote},
    broker_admin::{Health, OffsetGap, Until},
    formats::{digest::hex_digest, quantity::quantity_bytes},
    pods::{
        archive_mounts::{Access, MountedArchive, is_google_or_azure, is_same, location},
        env_and_volumes::PodParts,
    },
    reconciler::blocked_reason::Blocker,
};

/// What a broker lists in its health if it knows archives.
pub const FEATURE: &str = "archive";
/// The same for `addressingStyle` and `proxy` of a store.
pub const ADDRESSING_FEATURE: &str = "storeAddressing";
/// The same for URLs with `gs://` and `az://`.
pub const CLOUDS_FEATURE: &str = "cloudStores";
/// Brokers refuse a smaller `maxBacklog`.
const MIN_BACKLOG: f64 = (1 << 20) as f64;

/// `spec.archive` without `handOver`, as an input of the pod template.
#[derive(Clone, Debug, Serialize)]
pub struct OwnArchive {
    pub mounted: MountedArchive,
    section: Value,
}

/// The archive that one member reads. It is no input of the pod template, so that its end restarts no pod.
#[derive(Clone, Debug)]
pub struct Source {
    pub mounted: MountedArchive,
    pub member: u32,
}

/// How a cluster comes to its data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BootstrapMode {
    /// It is bootstrapped, or begins empty or with snapshots.
    #[default]
    Other,
    Restore {
        until: Until,
        allow_partial: bool,
    },
    Standby {
        promote: Promote,
        allow_partial: bool,
    },
    /// It must not become an empty cluster: it is a standby whose spec has lost `standby`, or its restore is invalid.
    Abandoned,
}

#[derive(Clone, Debug, Default)]
pub struct Archives {
    /// That of `standby` or `bootstrap.recovery`, until the cluster is bootstrapped.
    pub offset_gap: Option<OffsetGap>,
    pub bootstrap_mode: BootstrapMode,
    pub source: Option<Source>,
    /// Is the cluster a standby, or was it one?
    pub was_standby: bool,
    pub earlier: Vec<EarlierArchive>,
    /// By member, the id of the demoted cluster whose data it may still have. Like the source, it restarts no pod.
    pub demoted: BTreeMap<u32, String>,
}

impl OwnArchive {
    pub fn of(mqc: &MessageQueueCluster) -> Option<Self> {
        let (spec, (_, mounted)) = (mqc.spec.archive.as_ref()?, own_archive(mqc)?);
        let backlog = |text: &String| quantity_bytes(text).map_or_else(|| json!(text), |bytes| json!(bytes as u64));
        let given = [
            ("retentionDays", json!(spec.retention_days)),
            ("continuous", json!(spec.continuous)),
            ("intervalSeconds", json!(spec.interval_seconds)),
            ("maxBacklog", json!(spec.max_backlog.as_ref().map(backlog))),
        ];
        let mut section = mounted.section();
        given.into_iter().filter(|(_, value)| !value.is_null()).for_each(|(key, value)| section[key] = value);
        Some(Self { mounted, section })
    }

    /// Adds the archive to a member's pod.
    pub fn add_to(&self, pod: &mut PodParts) {
        add(pod, &self.mounted, "HOLDFAST_ARCHIVE", &self.section);
    }
}

impl Source {
    pub fn add_to(&self, pod: &mut PodParts) {
        add(pod, &self.mounted, "HOLDFAST_SOURCE", &self.mounted.section());
    }

    /// The value of [`SOURCE_ANNOTATION`](crate::api::v1alpha1::SOURCE_ANNOTATION).
    pub fn mark(&self) -> String {
        hex_digest(&json!(self.mounted).to_string())
    }
}

fn add(pod: &mut PodParts, archive: &MountedArchive, variable: &str, section: &Value) {
    archive.add_to_member(pod);
    add_section(pod, archive, variable, section);
}

/// Adds a section of the configuration to a pod that mounts the archive.
pub fn add_section(pod: &mut PodParts, archive: &MountedArchive, variable: &str, section: &Value) {
    // An older broker would not start with such a URL in the variable that it knows.
    let variable = if is_google_or_azure(&archive.store) { &format!("{variable}_CLOUD") } else { variable };
    // Kubernetes expands `$(NAME)` in a value, and reads `$$` as `$`.
    pod.add_env(variable, section.to_string().replace('$', "$$"));
    if let Some(more) = archive.addressing_section() {
        pod.add_env(&format!("{variable}_STORE"), more.to_string());
    }
}

impl Archives {
    /// A switchover changes no offset, so a standby may have the field in case of a failover.
    pub fn requested_offset_gap(&self) -> Option<OffsetGap> {
        let is_switchover = matches!(self.bootstrap_mode, BootstrapMode::Standby { promote: Promote::Switchover, .. });
        self.offset_gap.filter(|_| !is_switchover)
    }

    /// The second value says whether the pods must stay as they are.
    pub fn of(
        mqc: &MessageQueueCluster,
        members: &[u32],
        observed: &ObservedCluster,
        blockers: &mut Vec<Blocker>,
    ) -> (Self, bool) {
        let status = mqc.status_or_default();
        let (is_bootstrapped, was_standby) = (observed.is_bootstrapped(&status), was_standby(mqc, observed));
        let mut problems = observed.archive_problems.claims.clone();
        problems.extend(mqc.spec.archive.as_ref().and_then(|archive| check_backlog(archive, &mqc.spec.storage.size)));
        let bootstrap_mode = match (&mqc.spec.standby, observed.archive_recovery()) {
            _ if is_bootstrapped => BootstrapMode::Other,
            (Some(standby), _) => {
                BootstrapMode::Standby { promote: standby.promote, allow_partial: standby.allow_partial }
            }
            (None, _) if was_standby => {
                problems.push(invalid(format!(
                    "this cluster is a standby that was not promoted, but standby is not set; nothing is promoted or deleted. Put standby back. To start from scratch instead, delete this object and its volumes (labels {})",
                    mqc.names().selector_string()
                )));
                BootstrapMode::Abandoned
            }
            (None, Some(recovery)) => restore(recovery).unwrap_or_else(|problem| {
                problems.push(problem);
                BootstrapMode::Abandoned
            }),
            (None, None) => BootstrapMode::Other,
        };
        let offset_gap = match &mqc.spec.standby {
            _ if is_bootstrapped => None,
            Some(standby) => standby.offset_gap,
            None => mqc.spec.bootstrap.as_ref().and_then(|it| it.recovery.as_ref()?.offset_gap),
        };
        let offset_gap = crate::broker_admin::offset_gap(offset_gap);
        problems.extend(mqc.outdated_manifest().filter(|_| !is_bootstrapped).map(invalid));
        let (own, source) = (mqc.own_archive(), source_archive(mqc, observed));
        if let (false, Some((field, source)), Some(own)) = (is_bootstrapped, &source, &own)
            && is_same(&source.store, &own.store)
        {
            problems.push(invalid(format!(
                "archive.store is {}, which {field} reads, but each cluster needs an archive of its own: set archive.store.url to a new prefix",
                location(&own.store)
            )));
        }
        // Once the archive has worked, a Secret that goes must not keep the cluster from healing.
        let begun = status.archive.as_ref().and_then(|archive| archive.store.as_ref());
        let has_begun = own.as_ref().is_some_and(|own| begun == Some(&location(&own.store)));
        let of_secrets = &observed.archive_problems.secrets;
        let frozen = !(problems.is_empty() && (has_begun || of_secrets.is_empty())) && !mqc.spec.hibernate;
        blockers.extend(of_secrets.iter().chain(&observed.archive_problems.of_demotion).cloned());
        blockers.extend(problems);
        if mqc.spec.standby.is_some() && is_bootstrapped && !was_standby && mqc.pending_demotion().is_none() {
            blockers.push(invalid("standby has no effect, since this cluster has data; nothing is deleted. Remove the field. A superseded primary becomes a standby with demote.fencingRecord".into()));
        }
        // After a forced failover, the bootstrap member still has to write its claim to the source.
        let is_forced = mqc.spec.standby.as_ref().is_some_and(|it| it.promote == Promote::ForcedFailover);
        let promoted = status.standby.as_ref().filter(|standby| standby.promoted_at.is_some());
        let is_needed = !is_bootstrapped || (was_standby && promoted.map_or(is_forced, |standby| standby.unfenced));
        let bootstrap_member =
            status.founder.as_ref().and_then(|bootstrap_member| Names::number(&bootstrap_member.member).parse().ok());
        let member = bootstrap_member.or(members.first().copied()).filter(|_| is_needed);
        let source = source.zip(member).map(|((_, mounted), member)| Source { mounted, member });
        let waiting = observed.members.iter().filter(|(_, member)| !member.has_dropped_data());
        let demoted = waiting.filter_map(|(n, member)| Some((*n, member.demoted_cluster()?.to_owned()))).collect();
        let earlier = mqc.earlier_archives().to_vec();
        (Self { offset_gap, bootstrap_mode, source, was_standby, earlier, demoted }, frozen)
    }

    /// The source that the member's next pod gets.
    pub fn source_of(&self, member: u32) -> Option<&Source> {
        self.source.as_ref().filter(|source| source.member == member)
    }
}

/// Does the broker know archives, and the kind of storage that this one is in?
pub fn knows_archives(broker: &Health, archive: &MountedArchive) -> bool {
    let needed = if is_google_or_azure(&archive.store) { CLOUDS_FEATURE } else { FEATURE };
    broker.features.iter().any(|feature| feature == needed)
}

/// The cluster's own archive, with its field in the spec.
pub(super) fn own_archive(mqc: &MessageQueueCluster) -> Option<(&'static str, MountedArchive)> {
    let archive = mqc.own_archive()?;
    Some(("archive", MountedArchive::new(&archive.store, archive.encryption.as_ref(), Access::Write)))
}

/// The archive that the cluster follows or begins with, with its field in the spec.
pub(super) fn source_archive(
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
) -> Option<(&'static str, MountedArchive)> {
    if let Some(standby) = &mqc.spec.standby {
        return Some(("standby", MountedArchive::new(&standby.store, standby.encryption.as_ref(), Access::Claim)));
    }
    let recovery = observed.archive_recovery()?;
    let is_named = mqc.spec.bootstrap.as_ref()?.recovery.as_ref()?.archive.is_some();
    let field = if is_named { "bootstrap.recovery.archive" } else { "the backup's status.archive" };
    Some((field, MountedArchive::new(&recovery.store, recovery.encryption.as_ref(), Access::Read)))
}

/// Status, volumes and the first member's disk each outlive the loss of the others.
fn was_standby(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> bool {
    let follows = observed.source().is_some_and(|source| {
        source.promotion.is_some() || source.order.as_ref().is_some_and(|order| order.until == Until::Promoted)
    });
    follows
        || mqc.status.as_ref().is_some_and(|status| status.standby.is_some())
        || observed.members.values().any(|member| member.volume.as_ref().is_some_and(|volume| volume.of_standby))
}

fn restore(recovery: &ArchiveRecovery) -> Result<BootstrapMode, Blocker> {
    let until = match (&recovery.time, recovery.point, &recovery.backup) {
        (Some(time), ..) => {
            let parsed = time.parse::<Timestamp>().ok().and_then(|time| u64::try_from(time.as_millisecond()).ok());
            Until::TimeMs(parsed.ok_or_else(|| {
                invalid(format!(
                    "bootstrap.recovery.archive.time is '{time}': write a time after 1970 with its offset, such as 2026-12-24T09:41:07Z"
                ))
            })?)
        }
        (_, Some(point), _) => Until::Point(point.max(0) as u64),
        (.., Some(backup)) => Until::Backup(backup.clone()),
        _ => Until::Latest,
    };
    Ok(BootstrapMode::Restore { until, allow_partial: recovery.allow_partial })
}

fn check_backlog(archive: &ArchiveSpec, size: &str) -> Option<Blocker> {
    let given = archive.max_backlog.as_ref()?;
    let fits = (MIN_BACKLOG..quantity_bytes(size)?).contains(&quantity_bytes(given)?);
    (!fits).then(|| {
        invalid(format!(
            "archive.maxBacklog is {given}: write at least 1Mi and less than storage.size ({size}), or a part such as 20%"
        ))
    })
}

/// Names this object together with a store. A copy of the object has another key, even with a copy of its status.
pub fn key(mqc: &MessageQueueCluster, archive: &MountedArchive) -> String {
    hex_digest(&format!("{} {}", mqc.uid().unwrap_or_default(), location(&archive.store)))
}
