//! Plans how a new cluster is restored from a backup's volume snapshots.
//!
//! Kubernetes Jobs, called loaders, send the data to the first member while it is still empty. That member then
//! bootstraps the cluster.

use super::super::{
    observe::{ObservedCluster, restore::RestoreFacts},
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{Reason, RestoreStatus},
    broker_admin::{AdminError, RestoreProgress, RestoreState},
    formats::{digest::hex_digest, pluralize::counted},
    reconciler::blocked_reason::Blocker,
    resources::{
        jobs::observe::LoaderFacts,
        volume_snapshot_checks::{Source, SourceSnapshot},
    },
};

/// Advice if no volume can be made from a snapshot.
const WITHOUT_VOLUME: &str = "; the cluster begins without this snapshot if the others hold all of its data; \
                              otherwise fix the volume, or name another backup in bootstrap.recovery";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    pub source: Option<Source>,
    /// Jobs to create.
    pub loaders: Vec<Loader>,
    /// All data has arrived, so the bootstrap member is asked to bootstrap the cluster.
    pub apply: bool,
    /// The barrier of another backup, which the spec named before. The bootstrap member still has its data, which is
    /// discarded.
    pub discard: Option<String>,
    /// The spec no longer names a backup, and its data is gone. The status then drops the restore.
    pub forgotten: bool,
    pub progress: RestoreProgress,
    /// Messages about damaged and unreadable snapshots.
    pub damaged: Vec<String>,
    /// Jobs that are no longer needed. They are deleted before the bootstrap member is asked to bootstrap the cluster
    /// or to discard data.
    pub idle: Vec<String>,
    /// The progress, or why there is none.
    pub state: Blocker,
}

/// A Job that sends the contents of one snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loader {
    pub name: String,
    pub snapshot: SourceSnapshot,
}

/// None if nothing is to be restored. `before` is the restore in the cluster's status.
pub fn restore(
    cluster: &ValidatedCluster,
    before: Option<&RestoreStatus>,
    observed: &ObservedCluster,
) -> Option<Restore> {
    let facts = observed.restore.as_ref()?;
    let source = match &facts.source {
        Some(Ok(source)) => source,
        Some(Err(why)) => return Some(Restore::without_source(why.clone())),
        None => return given_up(facts, before),
    };
    let loader = |snapshot: &SourceSnapshot| Loader { name: name(cluster, snapshot), snapshot: snapshot.clone() };
    let loaders: Vec<Loader> = source.snapshots.iter().map(loader).collect();
    let progress = facts.progress.clone().and_then(Result::ok).unwrap_or_default();
    let of_this = progress.backup.as_ref().is_none_or(|backup| *backup == source.barrier);
    let unread = unread(facts, &loaders, cluster.proves_backup);
    let told = before.filter(|before| before.barrier == source.barrier);
    let damage: Vec<Option<String>> = loaders.iter().map(|loader| damage(facts, told, loader)).collect();
    let state = state(facts, source, &loaders, &unread, &damage, &progress, of_this);
    // A verification waits until all snapshots are read.
    let is_enough = of_this && progress.state == RestoreState::Complete && !cluster.proves_backup;
    let not_read = loaders.iter().filter_map(|loader| not_read(facts, told, loader, is_enough));
    let damaged = source.left_out.iter().cloned().chain(damage.into_iter().flatten()).chain(not_read);
    let damaged: Vec<String> = damaged.collect();
    // Nobody checks the loaders after the bootstrap, so the status must have all damage before.
    let is_told = damaged.iter().all(|what| before.is_some_and(|before| before.damaged.contains(what)));
    let apply = of_this && progress.state == RestoreState::Complete && unread.is_empty() && is_told;
    let waits = |f: &LoaderFacts| !f.began && !f.succeeded && !f.failed;
    // A Job cannot change, so one that is stuck with another storage class is created again.
    let class = source.class(cluster.storage_class.as_deref());
    let is_corrected = |f: &LoaderFacts| !f.succeeded && f.problem.is_some() && f.storage_class.as_deref() != class;
    let is_idle = |name: &String, found: &LoaderFacts| match loaders.iter().any(|loader| loader.name == *name) {
        true => (apply && is_enough && waits(found)) || is_corrected(found),
        // The Job's snapshot was deleted, or is of another backup. A deleted snapshot may have data that the others
        // lack, so its Job stays until everything has arrived.
        false => apply || !of_this,
    };
    let idle =
        facts.loaders.iter().filter(|(name, found)| is_idle(name, found)).map(|(name, _)| name.clone()).collect();
    let sends = match progress.state {
        RestoreState::None | RestoreState::Receiving => of_this,
        // A verification reads the other snapshots too.
        RestoreState::Complete => of_this && cluster.proves_backup,
        RestoreState::Building | RestoreState::Failed | RestoreState::Done => false,
    };
    let absent = |loader: &Loader| sends && !facts.loaders.contains_key(&loader.name);
    let loaders = loaders.into_iter().filter(absent).collect();
    let discard = progress.backup.clone().filter(|_| !of_this);
    Some(Restore {
        source: Some(source.clone()),
        loaders,
        apply,
        discard,
        forgotten: false,
        progress,
        damaged,
        idle,
        state,
    })
}

impl Restore {
    fn without_source(state: Blocker) -> Self {
        Self {
            source: None,
            loaders: Vec::new(),
            apply: false,
            discard: None,
            forgotten: false,
            progress: RestoreProgress::default(),
            damaged: Vec::new(),
            idle: Vec::new(),
            state,
        }
    }
}

/// The next step if the spec no longer names a backup. None once the bootstrap member has no data of the backup and the
/// status does not mention the backup. The bootstrap member may then bootstrap an empty cluster.
fn given_up(facts: &RestoreFacts, before: Option<&RestoreStatus>) -> Option<Restore> {
    // While the bootstrap member is silent, for example during a restart, it is unknown whether it still has data.
    let is_silent = matches!(facts.progress, None | Some(Err(AdminError::NoAnswer { .. })));
    let progress = facts.progress.clone().and_then(Result::ok).unwrap_or_default();
    let idle: Vec<String> = facts.loaders.keys().cloned().collect();
    let is_left = progress.backup.is_some() || !idle.is_empty();
    if !is_left && before.is_none() {
        return None;
    }
    let state = |message: String| Blocker { reason: Reason::Restoring, message };
    let barrier = progress.backup.clone().or_else(|| before.map(|before| before.barrier.clone())).unwrap_or_default();
    // The bootstrap member is already building its journal, which cannot be stopped.
    if matches!(progress.state, RestoreState::Building | RestoreState::Done) {
        return Some(Restore::without_source(state(format!("bootstrapping the cluster from barrier {barrier}"))));
    }
    let message = discarding(&barrier);
    Some(Restore {
        discard: progress.backup,
        forgotten: !is_left && !is_silent,
        idle,
        ..Restore::without_source(state(message))
    })
}

/// The loaders that have to end before the cluster is bootstrapped, even if all data has arrived. Their snapshots may
/// be damaged, which should be reported. A verification waits for every snapshot.
fn unread<'a>(facts: &RestoreFacts, loaders: &'a [Loader], proves_backup: bool) -> Vec<&'a Loader> {
    let has_read = |f: &LoaderFacts| f.succeeded || f.damage.is_some();
    let is_waited_for = |loader: &&Loader| match facts.loaders.get(&loader.name) {
        found if proves_backup => !found.is_some_and(has_read),
        found => found.is_some_and(|f| !has_read(f) && !f.failed && f.problem.is_none()),
    };
    loaders.iter().filter(is_waited_for).collect()
}

/// The message about damage on the loader's snapshot. If the Job has failed, its pod is deleted, and only the status
/// has the message.
fn damage(facts: &RestoreFacts, told: Option<&RestoreStatus>, loader: &Loader) -> Option<String> {
    let about = format!("VolumeSnapshot {}: ", loader.snapshot.name);
    let found = facts.loaders.get(&loader.name).and_then(|found| found.damage.as_ref());
    found.map(|what| format!("{about}{what}")).or_else(|| told?.damaged.iter().find(|w| w.starts_with(&about)).cloned())
}

/// The message that a snapshot was not read, because others hold all of its data.
fn not_read(
    facts: &RestoreFacts,
    told: Option<&RestoreStatus>,
    loader: &Loader,
    is_done_without: bool,
) -> Option<String> {
    let about = format!("VolumeSnapshot {} was not read: ", loader.snapshot.name);
    let found = facts.loaders.get(&loader.name);
    if found.is_some_and(|found| found.succeeded) {
        return None;
    }
    // The scheduler's message may change, so the first one stays.
    let known = told.and_then(|told| told.damaged.iter().find(|what| what.starts_with(&about)).cloned());
    known.or_else(|| {
        let why = found?.no_volume.as_ref().filter(|_| is_done_without)?;
        Some(format!("{about}{why}"))
    })
}

/// The name of a loader's Job. Each snapshot has its own.
fn name(cluster: &ValidatedCluster, snapshot: &SourceSnapshot) -> String {
    format!("{}-restore-{}", cluster.names.cluster, &hex_digest(&snapshot.name)[..8])
}

fn state(
    facts: &RestoreFacts,
    source: &Source,
    loaders: &[Loader],
    unread: &[&Loader],
    damage: &[Option<String>],
    progress: &RestoreProgress,
    of_this: bool,
) -> Blocker {
    let blocked = |message: String| Blocker { reason: Reason::RestoreBlocked, message };
    if !of_this {
        let other = progress.backup.as_deref().unwrap_or_default();
        return Blocker { reason: Reason::Restoring, message: discarding(other) };
    }
    if progress.state == RestoreState::Failed {
        let why = progress.error.as_deref().unwrap_or("no reason given");
        return Blocker { reason: Reason::BackupDamaged, message: format!("the received backup is unusable: {why}") };
    }
    if let (RestoreState::Complete, Some(why)) = (&progress.state, &progress.error) {
        return blocked(format!("the first member could not bootstrap from the received backup, and retries: {why}"));
    }
    let receives = matches!(progress.state, RestoreState::None | RestoreState::Receiving);
    if let (true, Some(damaged)) = (receives, no_copy_left(facts, loaders, damage)) {
        return Blocker { reason: Reason::BackupDamaged, message: damaged };
    }
    let problem = |loader: &Loader| {
        let facts = facts.loaders.get(&loader.name).filter(|f| !f.succeeded)?;
        let (name, snapshot) = (&loader.name, &loader.snapshot.name);
        let advice = facts.no_volume.as_ref().map_or("", |_| WITHOUT_VOLUME);
        Some(format!("Job {name}, which reads VolumeSnapshot {snapshot}: {}{advice}", facts.problem.as_ref()?))
    };
    let unread = if receives || progress.state == RestoreState::Complete { unread } else { &[] };
    let others = loaders.iter().filter(|_| receives);
    if let Some(problem) = unread.iter().copied().chain(others).find_map(problem) {
        return blocked(problem);
    }
    let message = match progress.state {
        RestoreState::None => {
            let snapshots = counted(loaders.len(), "snapshot");
            format!("waiting for the first data from {snapshots} of barrier {}", source.barrier)
        }
        RestoreState::Receiving => {
            format!(
                "{} of {} MiB of barrier {} are received",
                mib(progress.bytes_present),
                mib(progress.bytes_needed),
                source.barrier
            )
        }
        RestoreState::Complete if !unread.is_empty() => format!("all of barrier {} is received", source.barrier),
        RestoreState::Complete | RestoreState::Building | RestoreState::Failed | RestoreState::Done => {
            format!("bootstrapping the cluster from barrier {}", source.barrier)
        }
    };
    let names: Vec<&str> = unread.iter().map(|loader| loader.snapshot.name.as_str()).collect();
    let rest = if names.is_empty() { String::new() } else { format!("; not read yet: {}", names.join(", ")) };
    Blocker { reason: Reason::Restoring, message: message + &rest }
}

/// The message that data is lost: every loader has sent its data or found damage, and some data is still missing.
fn no_copy_left(facts: &RestoreFacts, loaders: &[Loader], damage: &[Option<String>]) -> Option<String> {
    let has_sent = |loader: &Loader| facts.loaders.get(&loader.name).is_some_and(|found| found.succeeded);
    if !loaders.iter().zip(damage).all(|(loader, damage)| damage.is_some() || has_sent(loader)) {
        return None;
    }
    let what = damage.iter().flatten().next()?;
    Some(format!("the backup is damaged, and no other copy has it: {what}"))
}

fn discarding(barrier: &str) -> String {
    format!("discarding what was received of barrier {barrier}, which the spec no longer names")
}

fn mib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}
