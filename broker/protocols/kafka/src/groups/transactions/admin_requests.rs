//! Lists, describes and aborts transactions, as `kafka-transactions.sh` does (KIP-664).

use std::collections::BTreeMap;

use holdfast_machines::queue::Decision;

use super::Enlisted;
use super::stored_state::Transactional;
use crate::Code;
use crate::groups::consumer_group::Partition;
use crate::groups::offset_requests::stream_of;
use crate::groups::{Caller, Coordinator, CoordinatorContext, code_of};
use crate::messages::*;

/// Kafka's names. The last two never occur here.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

impl Transactional {
    fn state(&self) -> &'static str {
        match (self.decided.last().map(|it| it.decision), self.last_decision.0) {
            _ if self.open.0.is_some() => "Ongoing",
            (Some(Decision::Commit), _) => "PrepareCommit",
            (Some(Decision::Abort), _) => "PrepareAbort",
            (None, Some(Decision::Commit)) => "CompleteCommit",
            (None, Some(Decision::Abort)) => "CompleteAbort",
            (None, None) => "Empty",
        }
    }

    fn described(&self, id: String) -> TransactionDescription {
        let topics = self.unfinished().last().into_iter().flat_map(|it| &it.partitions);
        let topics = topics
            .map(|(name, all)| OfTopic { name: name.clone(), partitions: all.iter().map(|it| it.index).collect() });
        TransactionDescription {
            code: Code::NONE,
            id,
            state: self.state().to_owned(),
            timeout_ms: self.timeout_ms,
            began_ms: self.began_ms,
            producer: self.identity.producer,
            epoch: self.identity.epoch,
            topics: topics.collect(),
        }
    }
}

impl Coordinator {
    pub(super) fn describe_ids(
        &self,
        caller: &Caller<'_>,
        request: DescribeTransactionsRequest,
    ) -> DescribeTransactionsResponse {
        let describe = |id: String| {
            let state = self.transactions.ids.get(&id).ok_or(Code::TRANSACTIONAL_ID_NOT_FOUND);
            match self.admit_id(caller, &id).and(state) {
                Ok(state) => state.described(id),
                Err(code) => TransactionDescription { code, id, ..Default::default() },
            }
        };
        DescribeTransactionsResponse { throttle_ms: 0, transactions: request.ids.into_iter().map(describe).collect() }
    }

    /// The gateway applies the pattern and the permissions.
    pub(super) fn list_ids(
        &self,
        request: &ListTransactionsRequest,
        around: &CoordinatorContext<'_>,
    ) -> ListTransactionsResponse {
        let ListTransactionsRequest { states, producers, older_than_ms, .. } = request;
        let wanted = self.transactions.ids.iter().filter(|(_, it)| {
            (states.is_empty() || states.contains(it.state()))
                && (producers.is_empty() || producers.contains(&it.identity.producer))
                && (*older_than_ms < 0 || around.wall_ms as i64 - it.began_ms > *older_than_ms)
        });
        let listed = wanted.map(|(id, it)| ListedTransaction {
            id: id.clone(),
            producer: it.identity.producer,
            state: it.state().to_owned(),
        });
        let unknown_states = states.iter().filter(|state| !STATES.contains(&state.as_str())).cloned().collect();
        // The only code that Java's client retries here.
        let code = if self.refusal == Code::NONE { Code::NONE } else { Code::COORDINATOR_LOAD_IN_PROGRESS };
        ListTransactionsResponse { throttle_ms: 0, code, unknown_states, transactions: listed.collect() }
    }

    /// Kafka writes a marker to the named partition alone, which tears a transaction that goes on. Here all of it ends.
    pub(super) fn abort_for_tool(
        &mut self,
        caller: &Caller<'_>,
        request: WriteTxnMarkersRequest,
        around: &CoordinatorContext<'_>,
    ) -> WriteTxnMarkersResponse {
        let ids: BTreeMap<_, _> =
            self.transactions.unfinished().map(|(id, it)| (it.identity.producer, id.clone())).collect();
        let write = |WantedMarker { producer, epoch, commits, topics, .. }| {
            let topics = map_partitions(topics, |topic, index| {
                let partition = Partition { topic: topic.to_owned(), index };
                let code = match self.refusal {
                    _ if commits || caller.access.denied_topics.contains(topic) => Code::CLUSTER_AUTHORIZATION_FAILED,
                    Code::NONE => code_of(self.abort_in(&partition, ids.get(&producer), epoch, around)),
                    refusal => refusal,
                };
                PartitionResult { index, code }
            });
            WrittenMarker { producer, topics }
        };
        WriteTxnMarkersResponse { markers: request.markers.into_iter().map(write).collect() }
    }

    /// A transaction that is not open here gets its marker anyway.
    fn abort_in(
        &mut self,
        partition: &Partition,
        id: Option<&String>,
        epoch: i16,
        around: &CoordinatorContext<'_>,
    ) -> Result<(), Code> {
        let stream = stream_of(partition, around).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let Some(id) = id else { return Ok(()) };
        let state = self.transactions.get_mut(id)?;
        let enlisted = state.open.0.as_ref().and_then(|open| open.partitions.get(&partition.topic));
        if !enlisted.is_some_and(|all| all.contains(&Enlisted { index: partition.index, stream })) {
            return Ok(());
        }
        if epoch != state.identity.epoch {
            return Err(Code::INVALID_PRODUCER_EPOCH);
        }
        state.end_epoch(id, Decision::Abort, &mut self.output);
        self.store_id(id);
        Ok(())
    }
}
