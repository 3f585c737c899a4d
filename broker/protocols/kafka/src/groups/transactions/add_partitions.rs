//! Adds partitions to a Kafka transaction, and verifies that a transactional Produce request writes only to those
//! partitions.
//!
//! A batch is written only after its partition is stored with the transaction, so that a commit or abort marker is sure
//! to follow.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::codec_struct;

use super::stored_state::{Identity, Transaction, Transactional};
use crate::Code;
use crate::codec::structures;
use crate::groups::consumer_group::Partition;
use crate::groups::offset_requests::stream_of;
use crate::groups::{Caller, Coordinator, CoordinatorContext, Output, Ticket, code_of};
use crate::messages::*;

/// Less than a gateway waits for its verdict.
const WAIT_MS: u64 = 3_000;
const MAX_WAITING: usize = 16;

structures! {
    /// A topic that is deleted and created again has other streams, which are not part of the transaction.
    #[derive(Copy, PartialEq, Eq, PartialOrd, Ord)]
    Enlisted { index: i32, stream: u64 }
}

type ByTopic = BTreeMap<String, BTreeSet<Enlisted>>;

/// What a gateway asks before it writes the batches of a Produce request (KIP-890). It has checked the permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verification {
    pub id: String,
    pub producer: i64,
    pub epoch: i16,
    pub partitions: ByTopic,
    /// Whether missing partitions are added.
    pub enlists: bool,
}

codec_struct! {
    Enlisted { index, stream }
    Verification { id, producer, epoch, partitions, enlists }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub ticket: Ticket,
    /// That of the open transaction.
    pub number: Result<u64, Code>,
}

/// A verification that waits for the markers of earlier transactions, which its batches must not overtake.
#[derive(Clone, Debug)]
pub struct Waiting {
    ticket: Ticket,
    pub(super) until_ms: u64,
}

impl Transactional {
    pub(super) fn let_pass(&mut self, output: &mut Output) {
        let (waiting, number) = (std::mem::take(&mut self.waiting), Ok(self.last_number));
        output.verdicts.extend(waiting.into_iter().map(|it| Verdict { ticket: it.ticket, number }));
    }

    /// Their clients retry.
    pub(super) fn reject_waiting(&mut self, goes: impl Fn(&Waiting) -> bool, output: &mut Output) {
        let gone = self.waiting.extract_if(.., |it| goes(it));
        output
            .verdicts
            .extend(gone.map(|it| Verdict { ticket: it.ticket, number: Err(Code::CONCURRENT_TRANSACTIONS) }));
    }

    /// The bytes that these partitions would add to the open transaction; 0 if it has them all.
    fn lacks(&self, wanted: &ByTopic) -> usize {
        let of_topic = |(topic, wanted): (&String, &BTreeSet<Enlisted>)| match self
            .open
            .0
            .as_ref()
            .and_then(|open| open.partitions.get(topic))
        {
            Some(present) => wanted.difference(present).count() * Transaction::PARTITION_BYTES,
            None => Transaction::TOPIC_BYTES + wanted.len() * Transaction::PARTITION_BYTES,
        };
        wanted.iter().map(of_topic).sum()
    }
}

impl Transaction {
    fn enlist(&mut self, partitions: ByTopic) {
        partitions.into_iter().for_each(|(topic, new)| self.partitions.entry(topic).or_default().extend(new));
    }
}

impl Coordinator {
    /// The verdict appears in `output`, now or after a later call.
    pub fn verify(&mut self, ticket: Ticket, verification: Verification, around: &CoordinatorContext<'_>) {
        if let Err(code) = self.enqueue_verification(ticket, verification, around) {
            self.output.verdicts.push(Verdict { ticket, number: Err(code) });
        }
    }

    fn enqueue_verification(
        &mut self,
        ticket: Ticket,
        verification: Verification,
        around: &CoordinatorContext<'_>,
    ) -> Result<(), Code> {
        let Verification { id, producer, epoch, partitions, enlists } = verification;
        match self.transactions.owned_by(&id, Identity { producer, epoch })?.lacks(&partitions) {
            0 => {}
            _ if !enlists => return Err(Code::TRANSACTION_ABORTABLE),
            more => {
                self.growing_transaction(&id, more, around)?.enlist(partitions);
                self.store_id(&id);
            }
        }
        let state = self.transactions.get_mut(&id)?;
        if state.waiting.len() >= MAX_WAITING {
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        state.waiting.push(Waiting { ticket, until_ms: around.now_ms + WAIT_MS });
        state.complete(&mut self.output);
        Ok(())
    }

    /// Lets this connection end the open transaction at its first attempt.
    fn introduce(&mut self, id: &str, connection: u64) {
        let state = self.transactions.get_mut(id).ok().filter(|state| state.shares_epoch());
        if state.and_then(|state| state.open.0.as_mut()).is_some_and(|open| open.record_connection(connection)) {
            self.store_id(id);
        }
    }

    /// Adds all partitions or none. With a request that names none, a gateway introduces a connection.
    pub(super) fn add_partitions(
        &mut self,
        caller: &Caller<'_>,
        AddPartitionsToTxnRequest { id, producer, epoch, topics }: AddPartitionsToTxnRequest,
        around: &CoordinatorContext<'_>,
    ) -> TxnPartitionsResponse {
        let (admitted, mut wanted) = (self.admit_change(caller, &id, around), ByTopic::new());
        if topics.is_empty() && admitted.is_ok() {
            self.introduce(&id, caller.access.guards.connection);
        }
        let mut find = |topic: &str, index| {
            admitted?;
            if caller.access.denied_topics.contains(topic) {
                return Err(Code::TOPIC_AUTHORIZATION_FAILED);
            }
            let partition = Partition { topic: topic.to_owned(), index };
            let stream = stream_of(&partition, around).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
            Ok(wanted.entry(partition.topic).or_default().insert(Enlisted { index, stream }))
        };
        let mut topics =
            map_partitions(topics, |topic, index| PartitionResult { index, code: code_of(find(topic, index)) });
        let are_found = topics.iter().flat_map(|topic| &topic.partitions).all(|it| it.code == Code::NONE);
        let code = match are_found && !wanted.is_empty() {
            true => code_of(self.enlist(caller, &id, Identity { producer, epoch }, wanted, around)),
            false => Code::OPERATION_NOT_ATTEMPTED,
        };
        for result in topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|it| it.code == Code::NONE) {
            result.code = code.for_version(caller, 2);
        }
        TxnPartitionsResponse { throttle_ms: 0, topics }
    }

    fn enlist(
        &mut self,
        caller: &Caller<'_>,
        id: &str,
        claimed: Identity,
        wanted: ByTopic,
        around: &CoordinatorContext<'_>,
    ) -> Result<(), Code> {
        let more = self.transactions.owned_by(id, claimed)?.lacks(&wanted);
        let open = self.growing_transaction(id, more, around)?;
        open.enlist(wanted);
        open.record_connection(caller.access.guards.connection);
        if more > 0 {
            self.store_id(id);
        }
        Ok(())
    }
}
