//! Handles Kafka Produce and DeleteRecords requests, by proposing one Raft command for each partition.
//!
//! Regardless of the producer's `acks` setting, a write completes only when a majority of replicas has synced it to
//! disk.

use std::collections::BTreeMap;

use holdfast_access::{Operation, Permitted};
use holdfast_journal::SpaceUse;
use holdfast_kafka::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse, OfTopic, ProduceResponse, Produced, Trimmed, map_partitions,
};
use holdfast_kafka::records::{Checked, CheckedProduce, KeylessRecords, MAX_NAMED_RECORDS, append_time};
use holdfast_kafka::supported_apis::Response;
use holdfast_kafka::topics::config_keys::{has_append_time, max_message_bytes};
use holdfast_kafka::{Code, Failure, audit};
use holdfast_machines::codec::Message;
use holdfast_machines::queue::{BatchSender, QueueCommand, QueueReply, TransactionalSender};
use holdfast_machines::time::{Duration, Instant};

use super::close_reason::CloseReason;
use super::idempotent_ordering::RefusedBatches;
use super::in_flight_commands::{Sender, target_of};
use super::limit_warnings::Warning;
use super::request_context::RequestContext;
use super::transaction_verification::transaction_of;
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::connections::hold_reasons;
use crate::cluster::disk_alarm_scope::{Destination, alarm_for};
use crate::cluster::disk_owner::{Disks, Room};
use crate::peer_protocol::stream_reads::StreamId;
use crate::stats::{ClientProtocol, HoldReason};

/// Clients that ask for no acknowledgement of replicas may send a timeout of 0.
const MIN_TIMEOUT_MS: i32 = 1_000;
const KEY_REQUIRED: &str = "a compacted topic accepts no record without a key";

pub(super) struct Write {
    pub number: u64,
    target: PublishTarget,
    records: u64,
}

struct Part {
    index: i32,
    write: Result<Write, Failure>,
    /// The records because of which the write has failed.
    rejected: KeylessRecords,
}

pub(super) struct Writes {
    topics: Vec<OfTopic<Part>>,
    /// By the numbers of the commands.
    replies: BTreeMap<u64, Option<QueueReply>>,
    began: Instant,
    until: Instant,
    /// For each command that has deleted records: the questions that tell the other gateways, until they respond.
    announcements: BTreeMap<u64, Vec<u64>>,
    /// The client expects no response.
    pub is_silent: bool,
    throttle_ms: i32,
}

fn why_unavailable(target: PublishTarget, context: &RequestContext<'_>) -> Option<String> {
    let RequestContext { shared, clients, cluster, cx, .. } = context;
    let leaderless =
        shared.in_flight.is_leaderless(target.group, cx.now).then(|| "the partition has no leader".to_owned());
    leaderless
        .or_else(|| clients.publishers.closed_target(&[target], cluster, cx))
        .or_else(|| clients.commands.too_few_replicas(&[target], cluster, cx))
}

fn send(
    target: PublishTarget,
    command: QueueCommand,
    bytes: usize,
    context: &mut RequestContext<'_>,
) -> Result<Write, Failure> {
    if let Some(why) = why_unavailable(target, context) {
        return Err(Code::NOT_ENOUGH_REPLICAS.because(why));
    }
    // Above the budget, each connection has only one request under way. This bounds many connections, and timeouts.
    let (holder, max) = (context.user.holder.clone(), 2 * context.cx.config.budgets.unconfirmed_bytes as u64);
    if !context.shared.in_flight.unstored.admits(holder.owner(), max) {
        context.warn(&Warning::Unstored);
        return Err(Code::NOT_ENOUGH_REPLICAS.because(Warning::Unstored.to_string()));
    }
    let RequestContext { conn, shared, clients, cluster, .. } = context;
    let number = shared.in_flight.send(Sender::Client(*conn, holder), target, command, bytes, clients, cluster);
    Ok(Write { number, target, records: 0 })
}

pub(super) fn produce(
    partition: Permitted<StreamId>,
    checked: Checked,
    sender: Option<BatchSender>,
    context: &mut RequestContext<'_>,
) -> Result<Write, Failure> {
    let stream = partition.for_operation(Operation::Publish);
    let transaction = transaction_of(&checked, stream.queue)?;
    let mut message = Message::of_batch(checked.batch?);
    let (bytes, records) = (message.body.len(), u64::from(message.offsets()));
    let meta = context.cluster.metadata().ok_or(Code::LEADER_NOT_AVAILABLE)?;
    let settings = meta.topic_settings(stream.queue);
    let max = context.cx.config.max_message_bytes.min(max_message_bytes(meta, stream.queue));
    if bytes as u64 > max {
        return Err(
            Code::MESSAGE_TOO_LARGE.because(format!("the batch has {bytes} bytes, and max.message.bytes is {max}"))
        );
    }
    if !checked.keyless.is_empty() && settings.compacts() {
        return Err(Code::INVALID_RECORD.because(KEY_REQUIRED));
    }
    if has_append_time(settings) {
        append_time::mark(&mut message);
    }
    if let Some(alarm) = alarm_for(&context.user.vhost, Destination::Queue(stream.queue), context.cluster) {
        let reason = hold_reasons::of_alarm(&context.user.vhost, context.cluster);
        return Err(context.hold(reason, format!("the cluster has an alarm: {alarm}")));
    }
    if Disks(context.cluster).room_in(stream.group, bytes as u64, SpaceUse::Message) == Room::Lacking {
        return Err(context.hold(HoldReason::DiskSpace, "a disk of the partition has too little free space".into()));
    }
    if let Some(why) = context.clients.publishers.quotas.rejection(&context.user.vhost, context.cx) {
        return Err(context.hold(HoldReason::StorageQuota, why));
    }
    let command = match (sender, transaction) {
        (Some(sender), Some(number)) => QueueCommand::ProduceIn {
            queue: stream.queue,
            from: TransactionalSender { sender, number }.into(),
            message,
        },
        (Some(sender), None) => QueueCommand::ProduceAs { queue: stream.queue, sender: sender.into(), message },
        (None, _) => QueueCommand::Produce { queue: stream.queue, message },
    };
    let write = send(target_of(stream, context.cluster), command, bytes, context)?;
    context.clients.connections.count_published(bytes, context.cx);
    if let Some(endpoint) = context.clients.connections.endpoint(context.conn) {
        endpoint.count_publishes(records, context.cx);
    }
    let metrics = &mut context.cx.metrics;
    for counter in [&mut metrics.published, &mut metrics.published_with_confirm, &mut metrics.routed] {
        *counter += records;
    }
    Ok(Write { records, ..write })
}

impl Writes {
    fn of(topics: Vec<OfTopic<Part>>, timeout_ms: i32, now: Instant) -> Writes {
        let sent = topics.iter().flat_map(|topic| &topic.partitions).flat_map(|part| &part.write);
        let replies = sent.map(|write| (write.number, None)).collect();
        let until = now + Duration::from_millis(timeout_ms.max(MIN_TIMEOUT_MS) as u64);
        Writes { topics, replies, began: now, until, announcements: BTreeMap::new(), is_silent: false, throttle_ms: 0 }
    }

    pub(super) fn produce(
        request: CheckedProduce,
        throttle_ms: i32,
        refused: &mut RefusedBatches,
        context: &mut RequestContext<'_>,
    ) -> Writes {
        let topics = map_partitions(request.topics, |topic, batch| {
            let (index, keyless) = (batch.index, batch.keyless.clone());
            let write = refused.in_order(topic, batch, context);
            let needs_keys = write.as_ref().is_err_and(|failure| failure.text.as_deref() == Some(KEY_REQUIRED));
            Part { index, write, rejected: if needs_keys { keyless } else { KeylessRecords::default() } }
        });
        Writes { is_silent: request.acks == 0, throttle_ms, ..Writes::of(topics, request.timeout_ms, context.cx.now) }
    }

    pub(super) fn trim(request: DeleteRecordsRequest, context: &mut RequestContext<'_>) -> Writes {
        let mut trim = |topic: &str, index: i32, offset: i64| {
            let stream = context.partition::<DeleteRecordsRequest>(topic, index)?.into_inner();
            if context.cluster.metadata().is_some_and(|meta| !meta.topic_settings(stream.queue).deletes()) {
                return Err(Code::POLICY_VIOLATION.into());
            }
            // Other negative offsets become too high.
            let command =
                QueueCommand::DeleteRecords { queue: stream.queue, before: (offset != -1).then_some(offset as u64) };
            send(target_of(stream, context.cluster), command, 0, context)
        };
        let topics = map_partitions(request.topics, |topic, it| Part {
            index: it.index,
            write: trim(topic, it.index, it.offset),
            rejected: KeylessRecords::default(),
        });
        Writes::of(topics, request.timeout_ms, context.cx.now)
    }

    /// Returns false if the command is not one of this request.
    pub(super) fn replied(&mut self, number: u64, reply: &QueueReply) -> bool {
        self.replies.get_mut(&number).map(|slot| *slot = Some(reply.clone())).is_some()
    }

    fn offset_of(&mut self, topic: &str, write: Write, context: &mut RequestContext<'_>) -> Result<u64, Failure> {
        // The operator may have counted the stream's messages before this batch arrived.
        let is_closed =
            context.clients.publishers.closed_target(&[write.target], context.cluster, context.cx).is_some();
        let offset = match self.replies.remove(&write.number).flatten().filter(|_| !is_closed) {
            Some(
                QueueReply::Produced { offset } | QueueReply::ProducedAt { offset, .. } | QueueReply::Floor { offset },
            ) => Ok(offset),
            Some(QueueReply::StaleEpoch) => Err(Code::INVALID_PRODUCER_EPOCH),
            Some(QueueReply::NotInTransaction) => Err(Code::INVALID_TXN_STATE),
            Some(QueueReply::OutOfSequence) => Err(Code::OUT_OF_ORDER_SEQUENCE_NUMBER),
            // After a final error, clients would start a new epoch, and repeat their open batches in other partitions.
            Some(QueueReply::NoCapacityForProducer) => {
                context.warn(&Warning::Producers);
                return Err(Code::NOT_ENOUGH_REPLICAS.because(Warning::Producers.to_string()));
            }
            Some(QueueReply::OutOfRange) => Err(Code::OFFSET_OUT_OF_RANGE),
            Some(_) => Err(Code::UNKNOWN_TOPIC_OR_PARTITION),
            None => Err(Code::REQUEST_TIMED_OUT),
        }?;
        context.cx.metrics.confirmed += write.records;
        if !self.is_silent {
            let latency = context.cx.now.since(self.began);
            context.cx.metrics.confirm_latency[ClientProtocol::Kafka].observe(latency, write.records);
        }
        if let Some(endpoint) = context.clients.connections.endpoint_mut(context.conn) {
            endpoint.traffic.published.add(write.records, context.cx.wall_ms);
        }
        if let Some(stats) = context.clients.connections.raw.stats_mut(context.conn) {
            stats.count(topic, write.target.queue, |it| it.produced.add(write.records, context.cx.wall_ms));
        }
        Ok(offset)
    }

    fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Vec<OfTopic<Produced>>> {
        let now = context.cx.now;
        let is_awaited = |it: &Write| {
            self.replies[&it.number].is_none() && !context.shared.in_flight.is_leaderless(it.target.group, now)
        };
        if now < self.until && self.topics.iter().flat_map(|it| &it.partitions).flat_map(|it| &it.write).any(is_awaited)
        {
            return None;
        }
        let mut named = 0;
        Some(map_partitions(std::mem::take(&mut self.topics), |topic, Part { index, write, rejected }| {
            let append_time = match write.as_ref().ok().and_then(|write| self.replies.get(&write.number)) {
                Some(Some(QueueReply::ProducedAt { at_ms, .. })) => *at_ms as i64,
                _ => -1,
            };
            match write.and_then(|write| self.offset_of(topic, write, context)) {
                Ok(offset) => Produced { index, offset: offset as i64, append_time, ..Default::default() },
                Err(Failure { code, text }) => {
                    let record_errors: Vec<_> = rejected.into_errors().take(MAX_NAMED_RECORDS - named).collect();
                    named += record_errors.len();
                    Produced { index, code, text, record_errors, ..Default::default() }
                }
            }
        }))
    }

    pub(super) fn poll_produce(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        Some(Response::Produce(ProduceResponse { topics: self.poll(context)?, throttle_ms: self.throttle_ms }))
    }

    /// Whether the request is done. As in Kafka, a producer with `acks=0` learns of an error by losing its connection.
    pub(super) fn poll_silently(&mut self, context: &mut RequestContext<'_>) -> Result<bool, CloseReason> {
        let Some(topics) = self.poll(context) else { return Ok(false) };
        let failed = topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.code).find(|it| *it != Code::NONE);
        context.audit_all(|| audit::of_response(&Response::Produce(ProduceResponse { topics, throttle_ms: 0 })));
        match failed {
            Some(code) => Err(CloseReason::SilentBatchFailed(code)),
            None => Ok(true),
        }
    }

    /// Whether all gateways know of the records that are deleted so far. Their replicas and caches may still have them.
    fn announce_deletions(&mut self, context: &mut RequestContext<'_>) -> bool {
        for Write { number, target, .. } in self.topics.iter().flat_map(|it| &it.partitions).flat_map(|it| &it.write) {
            if let Some(QueueReply::Floor { offset }) = self.replies[number] {
                let of = StreamId { group: target.group, queue: target.queue };
                let open = self.announcements.entry(*number).or_insert_with(|| context.announce_floor(of, offset));
                open.retain(|question| context.shared.queries.poll(*question).is_pending());
            }
        }
        self.announcements.values().all(Vec::is_empty)
    }

    pub(super) fn poll_trim(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        if !self.announce_deletions(context) {
            return None;
        }
        let topics = map_partitions(self.poll(context)?, |_, it| Trimmed {
            index: it.index,
            log_start: it.offset,
            code: it.code,
        });
        Some(Response::DeleteRecords(DeleteRecordsResponse { throttle_ms: 0, topics }))
    }
}
