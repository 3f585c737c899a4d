//! Checks with the transaction coordinator that a transactional Produce request belongs to an open transaction
//! (KIP-890).
//!
//! A connection's requests are verified at the same time. That costs no write, unless one adds a partition to its
//! transaction.

use std::task::Poll;

use holdfast_kafka::audit::{Event, TRANSACTION_ACCESS};
use holdfast_kafka::groups::{Enlisted, Verification};
use holdfast_kafka::messages::{OfTopic, ProduceRequest};
use holdfast_kafka::records::{Checked, CheckedProduce, Verified};
use holdfast_kafka::{Code, Failure};
use holdfast_machines::ids::QueueId;

use super::coordinator_forwarding::consumer_groups_queue;
use super::request_context::RequestContext;
use crate::peer_protocol::kafka::{KafkaQuery, QueryResponse};

/// Producers know `TRANSACTION_ABORTABLE` from this version on.
const ABORTABLE_FROM: i16 = 11;

pub(super) struct PendingVerification {
    request: CheckedProduce,
    version: i16,
    asked: Verification,
    query: Result<u64, Failure>,
}

fn transactional_batches(request: &mut CheckedProduce) -> impl Iterator<Item = (&str, &mut Checked)> {
    request.topics.iter_mut().flat_map(|OfTopic { name, partitions }| {
        let name = name.as_str();
        let wanted =
            partitions.iter_mut().filter(|it| it.batch.is_ok() && it.header.is_some_and(|it| it.is_transactional()));
        wanted.map(move |batch| (name, batch))
    })
}

fn partition_of(topic: &str, index: i32, context: &RequestContext<'_>) -> Result<Enlisted, Code> {
    Ok(Enlisted { index, stream: context.partition::<ProduceRequest>(topic, index)?.into_inner().queue.0 })
}

fn add(topic: &str, batch: &Checked, to: &mut Verification, context: &RequestContext<'_>) -> Result<(), Failure> {
    let (header, partition) = (batch.header.ok_or(Code::INVALID_RECORD)?, partition_of(topic, batch.index, context)?);
    if !to.partitions.is_empty() && (to.producer, to.epoch) != (header.producer, header.epoch) {
        return Err(
            Code::INVALID_RECORD.because("the transactional batches of a request need one producer id and epoch")
        );
    }
    (to.producer, to.epoch) = (header.producer, header.epoch);
    to.partitions.entry(topic.to_owned()).or_default().insert(partition);
    Ok(())
}

fn ask(verification: &Verification, context: &mut RequestContext<'_>) -> Result<u64, Failure> {
    let admitted =
        context.viewing(|view| view.admit_transactional_id(&verification.id)).ok_or(Code::LEADER_NOT_AVAILABLE)?;
    admitted.inspect_err(|denial| context.audit(Event::new(TRANSACTION_ACCESS, &verification.id, denial.code)))?;
    let queue = context.cluster.metadata().and_then(|meta| consumer_groups_queue(meta, &context.user.vhost));
    let queue = queue.filter(|_| !verification.partitions.is_empty()).ok_or(Code::INVALID_PRODUCER_ID_MAPPING)?;
    Ok(context.ask_leader(
        queue,
        KafkaQuery::Verify { user: context.user.holder.user.to_string(), verification: verification.clone() },
    ))
}

impl PendingVerification {
    /// Its batches fail unless the coordinator is asked.
    pub(super) fn of(mut request: CheckedProduce, version: i16, context: &RequestContext<'_>) -> PendingVerification {
        let (id, enlists) =
            (request.transactional_id.take().unwrap_or_default(), version >= ProduceRequest::ENLISTS_FROM);
        let mut asked = Verification { id, enlists, ..Verification::default() };
        for (topic, batch) in transactional_batches(&mut request) {
            if let Err(failure) = add(topic, batch, &mut asked, context) {
                batch.batch = Err(failure);
            }
        }
        PendingVerification { query: Err(Code::NOT_ENOUGH_REPLICAS.into()), request, version, asked }
    }

    pub(super) fn asking(self, context: &mut RequestContext<'_>) -> PendingVerification {
        PendingVerification { query: ask(&self.asked, context), ..self }
    }

    /// Producers know few of the coordinator's codes.
    fn failure_for(&self, code: Code) -> Failure {
        match code {
            Code::PRODUCER_FENCED => {
                Code::INVALID_PRODUCER_EPOCH.because("the transaction has timed out, or the producer is fenced")
            }
            Code::TRANSACTION_ABORTABLE => {
                let code = if self.version < ABORTABLE_FROM { Code::INVALID_TXN_STATE } else { code };
                code.because("the partition is not part of an open transaction")
            }
            Code::POLICY_VIOLATION => code.because("the transaction has too many partitions: commit it sooner"),
            Code::INVALID_PRODUCER_ID_MAPPING => code.into(),
            _ => Code::NOT_ENOUGH_REPLICAS.because("the coordinator cannot verify the transaction now"),
        }
    }

    /// Returns the request, in which each transactional batch has its transaction's number, or has failed.
    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<CheckedProduce> {
        let number = match self.query.clone().map(|question| context.shared.queries.poll(question)) {
            Ok(Poll::Pending) => return None,
            Ok(Poll::Ready(QueryResponse::Verified { number })) => Ok(number),
            Ok(Poll::Ready(QueryResponse::Unverified { code })) => Err(self.failure_for(Code(code))),
            Ok(Poll::Ready(_)) => Err(self.failure_for(Code::COORDINATOR_NOT_AVAILABLE)),
            Err(failure) => Err(failure),
        };
        for (topic, batch) in transactional_batches(&mut self.request) {
            let from = Enlisted { index: batch.index, stream: 0 };
            let asked = self.asked.partitions.get(topic).and_then(|all| all.range(from..).next());
            match &number {
                Ok(number) => batch.verified = asked.map(|it| Verified { stream: QueueId(it.stream), number: *number }),
                Err(failure) => batch.batch = Err(failure.clone()),
            }
        }
        Some(std::mem::take(&mut self.request))
    }
}

/// The number of a batch's transaction, if it has one.
pub(super) fn transaction_of(batch: &Checked, stream: QueueId) -> Result<Option<u64>, Failure> {
    match batch.verified {
        Some(verified) if verified.stream == stream => Ok(Some(verified.number)),
        Some(_) => Err(Code::UNKNOWN_TOPIC_OR_PARTITION.because("the topic was created again")),
        None if batch.batch.is_ok() && batch.header.is_some_and(|it| it.is_transactional()) => {
            Err(Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.because("a transactional batch needs a transactional id"))
        }
        None => Ok(None),
    }
}
