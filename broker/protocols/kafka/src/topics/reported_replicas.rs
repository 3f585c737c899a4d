//! Decides which replication factor and replicas Kafka clients are shown for a topic.
//!
//! The real replicas can differ, because the cluster places them according to its own policies.
//!
//! Tools compare the replication factor with the one that they asked for, and some create the topic again if the two
//! differ. So the requested factor is stored and shown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MAX_SHOWN_REPLICAS, MetaCommand, QueueInfo, TopicCommand};
use holdfast_machines::{Machine, MachineVersion};

use super::lifecycle::wrapped;
use super::{Changes, Plan, Topic, View};
use crate::messages::*;
use crate::{Code, Failure};

pub(super) const BROKER_IDS: Range<i32> = 0..MAX_SHOWN_REPLICAS as i32;

/// The brokers that are listed to the client with this `client.id`, all at one address.
///
/// `kafka-reassign-partitions.sh` and Terraform's provider assign replicas only to listed brokers. All other clients see
/// one, since many ask each broker for its groups and transactions, and would list each of them many times.
pub(super) fn brokers_for(client: &str) -> Range<i32> {
    if ["reassign", "terraform"].iter().any(|word| client.contains(word)) { BROKER_IDS } else { 0..1 }
}

pub(super) fn checked_factor(asked: i64) -> Result<u8, Failure> {
    u8::try_from(asked).ok().filter(|factor| (1..=MAX_SHOWN_REPLICAS).contains(factor)).ok_or_else(|| {
        Code::INVALID_REPLICATION_FACTOR.because(format!("the replication factor must be 1 to {MAX_SHOWN_REPLICAS}"))
    })
}

impl View<'_> {
    fn factor_of(&self, stream: QueueId) -> u8 {
        self.meta.queue(stream).map_or(1, QueueInfo::shown_replicas)
    }

    /// A partition works even if `min.insync.replicas` is above the factor that it shows. So that many are in sync.
    ///
    /// Clients look each replica up among the brokers that they see. With one broker, all replicas are therefore on it.
    pub(super) fn with_replicas(&self, index: i32, stream: QueueId, brokers: Range<i32>) -> PartitionMetadata {
        let factor = i32::from(self.factor_of(stream));
        let min = self.meta.topic_settings(stream).number("min.insync.replicas").unwrap_or(1);
        let in_sync = BROKER_IDS.take_while(|id| *id < factor || i64::from(*id) < min).count();
        let placed = |count| brokers.clone().cycle().take(count).collect();
        PartitionMetadata { index, replicas: placed(factor as usize), in_sync: placed(in_sync), ..Default::default() }
    }

    fn showing(&self, factors: BTreeMap<QueueId, u8>) -> Result<MetaCommand, Failure> {
        match self.meta.version() >= MachineVersion::KAFKA_TOOLS {
            true => Ok(wrapped(TopicCommand::ShowReplicas { factors })),
            false => Err(Code::INVALID_REQUEST.because("reassignments work once all members run this release")),
        }
    }

    /// The command that gives all partitions of a topic one factor.
    pub(super) fn change_of_factor(&self, name: &str, asked: i64) -> Plan {
        self.configurable(name)?.and_then(|topic| {
            let factor = checked_factor(asked)?;
            self.showing(topic.streams().map(|stream| (stream, factor)).collect())
        })
    }

    /// Only the number of the brokers counts.
    fn assigned(&self, topic: &Topic, to: &ToReassign, request: &ReassignRequest) -> Result<(QueueId, u8), Failure> {
        let stream = topic.partition(to.index).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let brokers = to.brokers.as_ref().ok_or(Code::NO_REASSIGNMENT_IN_PROGRESS)?;
        let distinct: BTreeSet<&i32> = brokers.iter().filter(|id| **id >= 0).collect();
        let is_as_shown = *brokers == vec![0; self.factor_of(stream).into()];
        if brokers.is_empty() || (distinct.len() < brokers.len() && !is_as_shown) {
            return Err(Code::INVALID_REPLICA_ASSIGNMENT.because("a partition needs a list of different broker ids"));
        }
        let factor = checked_factor(brokers.len() as i64)?;
        match request.may_change_factor || factor == self.factor_of(stream) {
            true => Ok((stream, factor)),
            false => Err(Code::INVALID_REPLICATION_FACTOR.because("the request forbids another replication factor")),
        }
    }

    /// The partitions of one topic succeed or fail together.
    pub(super) fn reassign(&self, request: &ReassignRequest, changes: &mut Changes) -> ReassignResponse {
        let reassign = |(item, OfTopic { name, partitions }): (usize, &OfTopic<ToReassign>)| {
            let Failure { code, mut text } = changes.make(item, partitions.is_empty(), &|| {
                self.configurable(name)?.and_then(|topic| {
                    let factors = partitions.iter().map(|to| self.assigned(&topic, to, request));
                    self.showing(factors.collect::<Result<_, _>>()?)
                })
            });
            let partitions = partitions.iter().map(|it| Reassigned { index: it.index, code, text: text.take() });
            OfTopic { name: name.clone(), partitions: partitions.collect() }
        };
        let topics = request.topics.iter().enumerate().map(reassign).collect();
        ReassignResponse { may_change_factor: request.may_change_factor, topics, ..Default::default() }
    }
}
