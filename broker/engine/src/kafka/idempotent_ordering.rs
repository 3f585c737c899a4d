//! Keeps an idempotent Kafka producer's batches in order: once one is refused, the later ones on its connection are
//! refused too, until the first is retried.
//!
//! A stream accepts an unknown producer at any sequence number, so the second batch would otherwise overtake the first.

use std::collections::BTreeMap;

use holdfast_access::{Operation, Permitted};
use holdfast_kafka::messages::ProduceRequest;
use holdfast_kafka::records::Checked;
use holdfast_kafka::{Code, Failure};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{BatchHeader, BatchSender, QueueReply};

use super::close_reason::CloseReason;
use super::cluster_memory_per_user::ProducerStatus;
use super::new_producers::{client_name, status_of_new};
use super::partition_writes::{Write, produce};
use super::producer_expiry::{are_owned, is_known};
use super::request_context::RequestContext;
use crate::peer_protocol::stream_reads::StreamId;

const MAX_REFUSED: usize = 10_000;
/// With the longest name of a topic.
const BATCH_BYTES: usize = 400;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    producer: i64,
    index: i32,
    topic: String,
}

struct RefusedBatch {
    header: BatchHeader,
    code: Code,
}

impl RefusedBatch {
    fn precedes(&self, other: &BatchHeader) -> bool {
        self.header.epoch == other.epoch
            && (1..1 << 30).contains(&(other.sequence.wrapping_sub(self.header.sequence) & i32::MAX))
    }

    /// After `OUT_OF_ORDER_SEQUENCE_NUMBER`, librdkafka raises its epoch and sends all open batches as new ones, also
    /// those that an attempt which timed out has stored. So that code is only for a gap that no retry will fill.
    fn code_for_later_ones(&self) -> Code {
        planted_bug!(RetryOutOfOrder => return Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
        match self.code {
            code if code.is_retried_by_producers() => Code::NOT_ENOUGH_REPLICAS,
            code if code.fails_transaction() => code,
            _ => Code::OUT_OF_ORDER_SEQUENCE_NUMBER,
        }
    }
}

/// A batch under way that its stream refuses unless it knows the producer.
struct UncertainBatch {
    source: Source,
    header: BatchHeader,
}

#[derive(Default)]
pub(super) struct RefusedBatches {
    first: BTreeMap<Source, RefusedBatch>,
    /// By the numbers of their commands.
    doubtful: BTreeMap<u64, UncertainBatch>,
    /// The batches behind these commands are doubtful too, even if there is capacity by now.
    last_doubtful: BTreeMap<Source, u64>,
    /// The last producer that was admitted.
    established: Option<i64>,
}

impl RefusedBatches {
    pub(super) fn in_order(
        &mut self,
        topic: &str,
        batch: Checked,
        context: &mut RequestContext<'_>,
    ) -> Result<Write, Failure> {
        let stream = context.partition::<ProduceRequest>(topic, batch.index);
        let Some(header) = batch.header.filter(|it| it.producer >= 0 && topic.len() < 256) else {
            return produce(stream?, batch, None, context);
        };
        let source = Source { producer: header.producer, index: batch.index, topic: topic.to_owned() };
        if let Some(first) = self.first.get(&source).filter(|first| first.precedes(&header)) {
            stream?;
            return Err(first.code_for_later_ones().because("an earlier batch was rejected"));
        }
        let sent = stream.map_err(Failure::from).and_then(|stream| self.send(stream, &source, header, batch, context));
        match &sent {
            Ok(_) => self.first.remove(&source),
            Err(failure) => self.first.insert(source, RefusedBatch { header, code: failure.code }),
        };
        sent
    }

    fn send(
        &mut self,
        partition: Permitted<StreamId>,
        source: &Source,
        header: BatchHeader,
        batch: Checked,
        context: &mut RequestContext<'_>,
    ) -> Result<Write, Failure> {
        if !are_owned(context.cluster) {
            return produce(partition, batch, None, context);
        }
        let stream = partition.for_operation(Operation::Publish);
        let (holder, producer) = (context.user.holder.clone(), source.producer);
        let status = match self.established == Some(producer) {
            true => ProducerStatus::Established,
            false => status_of_new(context),
        };
        let must_be_known =
            self.last_doubtful.contains_key(source) || !context.shared.usage.admits_producer(holder.owner(), status);
        let sender = BatchSender { user: holder.user.to_string(), must_be_known };
        let write = produce(partition, batch, Some(sender), context)
            .inspect_err(|_| context.shared.producers.rejected(producer, stream, context.cluster, context.cx))?;
        if must_be_known {
            self.doubtful.insert(write.number, UncertainBatch { source: source.clone(), header });
            self.last_doubtful.insert(source.clone(), write.number);
            return Ok(write);
        }
        self.established = Some(producer);
        if !is_known(producer, stream, context.cluster).unwrap_or(status == ProducerStatus::Established) {
            context.shared.usage.add_producer(holder.owner(), context.cluster.me());
            if status != ProducerStatus::Established
                && let Some(name) = client_name(context)
            {
                context.shared.leaks.count(&name);
            }
        }
        Ok(write)
    }

    /// Takes the reply to a command, and returns the one for the client.
    pub(super) fn replied(&mut self, number: u64, reply: QueueReply) -> QueueReply {
        let Some(UncertainBatch { source, header }) = self.doubtful.remove(&number) else { return reply };
        if self.last_doubtful.get(&source) == Some(&number) {
            self.last_doubtful.remove(&source);
        }
        let follows_a_gap = self.first.get(&source).is_some_and(|first| first.precedes(&header));
        match reply {
            // Another connection has introduced the producer meanwhile. A retry will fill the gap.
            QueueReply::OutOfSequence if follows_a_gap => return QueueReply::NoCapacityForProducer,
            QueueReply::NoCapacityForProducer if !follows_a_gap => {
                self.first.insert(source, RefusedBatch { header, code: Code::NOT_ENOUGH_REPLICAS });
            }
            QueueReply::Produced { .. } | QueueReply::ProducedAt { .. } => {
                self.established = Some(source.producer);
                // A retry that was sent before its first attempt was refused.
                if self.first.get(&source).is_some_and(|first| first.header.sequence == header.sequence) {
                    self.first.remove(&source);
                }
            }
            _ => {}
        }
        reply
    }

    pub(super) fn bytes(&self) -> usize {
        (self.first.len() + self.doubtful.len()) * BATCH_BYTES
    }

    pub(super) fn check_size(&self) -> Result<(), CloseReason> {
        if self.first.len() <= MAX_REFUSED { Ok(()) } else { Err(CloseReason::TooManyRejections) }
    }
}
