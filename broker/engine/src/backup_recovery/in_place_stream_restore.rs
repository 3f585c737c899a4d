//! Carries out those steps of a restore into a running cluster that apply to a whole Kafka topic, or to all streams of
//! a virtual host.

use std::collections::BTreeMap;

use holdfast_admin_types::StreamsProgress;
use holdfast_kafka::groups::restored_record;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::in_place_restore_types::{RestoreTarget, RestoredOffset};
use holdfast_machines::meta::{
    MetaCommand, MetaMachine, OffsetsCommand, Rewind, StreamOrigin, StreamRestore, StreamRestoreCommand, TopicCommand,
};
use holdfast_machines::queue::{QueueCommand, UsedOffsets};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_manifests::pluralize::counted;

use super::in_place_restore::StepResult;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::Severity;
use crate::peer_protocol::raft_group_ids::group_of;

pub(super) fn metadata(cluster: &Cluster) -> Result<&MetaMachine, AdminError> {
    cluster.metadata().filter(|meta| meta.version() >= MachineVersion::RESTORED_STREAMS).ok_or_else(|| {
        let error = "streams can be restored in place once all members run this release";
        refused(AdminErrorKind::Conflict, error, "finish the upgrade first")
    })
}

fn not_yet(RestoreTarget { vhost, .. }: &RestoreTarget) -> AdminError {
    let error = format!("this restore has not begun with its streams in vhost '{vhost}'");
    refused(AdminErrorKind::NotFound, error, "start the restore first, or wait until this member has caught up")
}

fn begun<'a>(target: &RestoreTarget, meta: &'a MetaMachine) -> Result<&'a StreamRestore, AdminError> {
    meta.stream_restore(&target.vhost, &target.name).filter(|it| it.id == target.id).ok_or_else(|| not_yet(target))
}

pub(super) fn command(
    target: RestoreTarget,
    command: StreamRestoreCommand,
    cluster: &Cluster,
    cx: &Cx,
) -> Result<MetaCommand, AdminError> {
    let meta = metadata(cluster)?;
    if let StreamRestoreCommand::Begin { layout } = &command {
        let new = layout.streams.iter().filter(|it| meta.restoring(&target.vhost, &it.name).is_none()).count() as u64;
        if let Some(why) = new.checked_sub(1).and_then(|others| cx.config.budgets.queues.reached_after(meta, others)) {
            return Err(refused(
                AdminErrorKind::Conflict,
                format!("there is no room for {}", counted(new, "more stream")),
                &why,
            ));
        }
    }
    let command = TopicCommand::Restore { target: target.into(), command };
    Ok(MetaCommand::Topics { command, silent: cluster.member_view().silent_members() })
}

pub(super) fn progress(target: &RestoreTarget, cluster: &Cluster) -> StepResult {
    let meta = metadata(cluster)?;
    let is_over = meta.restore_named(&target.vhost, &target.name).is_some_and(|it| it.id == target.id && it.complete);
    let progress = match begun(target, meta) {
        Ok(restore) => StreamsProgress {
            complete: restore.complete,
            streams: restore.streams.iter().map(|(name, original)| (name.clone(), original.0)).collect(),
            is_super_stream: !restore.exchanges.is_empty(),
            former_topic: restore.former_topic.clone(),
            decisions: restore.decisions.as_deref().map(<[u8]>::to_vec),
            has_offsets: restore.has_offsets,
        },
        // A restored virtual host whose streams were all deleted since.
        Err(_) if is_over => StreamsProgress { complete: true, ..StreamsProgress::default() },
        Err(error) => return Err(error),
    };
    Ok(Some(AdminReply::StreamsProgress(progress.into())))
}

/// The command that stores the offsets, and its group. `None` if the restore is complete.
pub(super) fn offsets(
    target: &RestoreTarget,
    offsets: Vec<RestoredOffset>,
    cluster: &Cluster,
    cx: &Cx,
) -> Result<Option<(RaftGroupId, QueueCommand)>, AdminError> {
    let meta = metadata(cluster)?;
    let restore = begun(target, meta)?;
    if restore.complete {
        return Ok(None);
    }
    let names: BTreeMap<QueueId, &String> = restore.streams.iter().map(|(name, original)| (*original, name)).collect();
    let record = |offset: RestoredOffset| {
        let stream = *meta.vhost(&target.vhost)?.queues.get(*names.get(&offset.original)?)?;
        Some(restored_record(offset, stream, cluster.time.best_time_ms(cx)))
    };
    let command = meta.consumer_groups_queue(&target.vhost).and_then(|queue| {
        let records = offsets.into_iter().map(record).collect::<Option<_>>()?;
        Some((group_of(meta, queue)?, QueueCommand::RestoreOffsets { queue, records }))
    });
    command.map(Some).ok_or_else(|| not_yet(target))
}

/// A restored stream that has all its messages.
pub(super) struct StreamCopy<'a> {
    pub target: &'a RestoreTarget,
    pub queue: QueueId,
    pub origin: &'a StreamOrigin,
    pub end: u64,
}

impl StreamCopy<'_> {
    /// Returns the offsets that its next record must skip. Unless it jumps, committed offsets are lowered to its end.
    pub(super) fn prepare_gap(
        &self,
        chosen: Option<u64>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<UsedOffsets, AdminError> {
        let Self { target: RestoreTarget { vhost, name, .. }, queue, origin, end } = *self;
        let later = |error: String| Err(refused(AdminErrorKind::Unavailable, error, "repeat the request"));
        let (meta, now_ms) = (metadata(cluster)?, cluster.time.best_time_ms(cx));
        if meta.version() < MachineVersion::OFFSET_GAPS {
            return later("this member has not heard that all members run this release".into());
        }
        let used = match chosen {
            Some(size) => UsedOffsets { end: end.saturating_add(size), is_open_ended: false },
            None if meta.awaits_end_of(vhost, name, now_ms) => {
                return later(format!("the replicas of the deleted stream '{name}' have not reported its end yet"));
            }
            None => meta.offsets_used_by(vhost, name, origin, now_ms),
        };
        if let Some(incarnation) = meta.incarnation_of(queue).filter(|_| !used.is_open_ended) {
            let command = OffsetsCommand::Rewound { queue, rewind: Rewind { incarnation, end, at_ms: now_ms } };
            cluster.ask_metadata(MetaCommand::Offsets { command }, Waiter::Nobody);
        }
        let next = match used.is_open_ended {
            true => "jumps, since the offsets that this name has used are not known".to_owned(),
            false => format!("gets offset {}", used.end.max(end)),
        };
        cx.event(
            Severity::Info,
            format!("stream '{name}' in vhost '{vhost}' is restored up to offset {end}; its next record {next}"),
        );
        Ok(used)
    }
}
