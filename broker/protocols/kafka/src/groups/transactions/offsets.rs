//! Handles consumer offsets that are committed inside a Kafka transaction. They are stored with the transaction, and
//! take effect only when the transaction commits.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::planted_bug;

use super::Transactions;
use super::stored_state::{Identity, Pending, Transaction};
use crate::Code;
use crate::groups::consumer_group::{Offset, Partition};
use crate::groups::offset_requests::{MAX_METADATA_BYTES, stream_of};
use crate::groups::{Caller, Coordinator, CoordinatorContext, code_of, stored_records};
use crate::messages::*;

/// Groups and partitions for which an unfinished transaction has an offset.
pub(in crate::groups) type Unstable<'a> = BTreeSet<(&'a String, &'a Partition)>;

impl Transactions {
    /// Offsets stay unstable until the last marker, so whoever gets them can also read their transaction's records.
    pub(in crate::groups) fn unstable_for(&self, request: &OffsetFetchRequest) -> Unstable<'_> {
        if !request.require_stable {
            return Unstable::new();
        }
        let named: BTreeSet<_> = request.groups.iter().map(|it| &it.group).chain([&request.group]).collect();
        let groups = self.unfinished().flat_map(|(_, state)| state.unfinished()).flat_map(|it| &it.offsets);
        let groups = groups.filter(|(group, _)| named.contains(group));
        groups.flat_map(|(group, all)| all.iter().map(move |it| (group, &it.partition))).collect()
    }

    /// The offsets that the producer's open transaction has for a group; `None` if the group was not added.
    fn pending(&mut self, id: &str, claimed: Identity, group: &str) -> Result<Option<&Vec<Pending>>, Code> {
        Ok(self.owned_by(id, claimed)?.open.0.as_ref().and_then(|open| open.offsets.get(group)))
    }
}

impl Coordinator {
    pub(super) fn add_group(
        &mut self,
        caller: &Caller<'_>,
        request: &AddOffsetsToTxnRequest,
        around: &CoordinatorContext<'_>,
    ) -> Result<(), Code> {
        let AddOffsetsToTxnRequest { ref id, producer, epoch, ref group } = *request;
        self.admit_change(caller, id, around)?;
        self.admit(caller, group)?;
        let is_new = self.transactions.pending(id, Identity { producer, epoch }, group)?.is_none();
        let open = self.growing_transaction(id, if is_new { Transaction::GROUP_BYTES } else { 0 }, around)?;
        open.record_connection(caller.access.guards.connection);
        if is_new {
            open.offsets.insert(group.clone(), Vec::new());
            self.store_id(id);
        }
        Ok(())
    }

    /// As for a plain commit, but a producer need not name a member, and knows fewer codes (KIP-447).
    fn check_member(&mut self, caller: &Caller<'_>, request: &TxnOffsetCommitRequest, now_ms: u64) -> Result<(), Code> {
        let TxnOffsetCommitRequest { ref group, generation, ref member, ref instance, .. } = *request;
        if generation < 0 && member.is_empty() && instance.is_none() && self.groups.contains_key(group) {
            return Ok(());
        }
        let (group, member, instance) = (group.clone(), member.clone(), instance.clone());
        let plain = OffsetCommitRequest { group, generation, member, instance, ..Default::default() };
        match self.check_committer(caller, &plain, now_ms) {
            Err(Code::REBALANCE_IN_PROGRESS) => Ok(()),
            Err(Code::STALE_MEMBER_EPOCH) => Err(Code::ILLEGAL_GENERATION),
            other => other,
        }
    }

    pub(super) fn add_offsets(
        &mut self,
        caller: &Caller<'_>,
        mut request: TxnOffsetCommitRequest,
        around: &CoordinatorContext<'_>,
    ) -> TxnPartitionsResponse {
        let admitted = self.admit_change(caller, &request.id, around).and(self.admit(caller, &request.group));
        let mut new = BTreeMap::new();
        let mut check = |partition: Partition, ToCommitInTxn { offset, metadata, .. }| {
            admitted?;
            let stream = self.changeable(&request.group, &partition, caller, around)?;
            if metadata.len() > MAX_METADATA_BYTES {
                return Err(Code::OFFSET_METADATA_TOO_LARGE);
            }
            Ok(new.insert(partition, Offset { stream, offset, metadata, ..Default::default() }))
        };
        let mut topics = map_partitions(std::mem::take(&mut request.topics), |topic, it| PartitionResult {
            index: it.index,
            code: code_of(check(Partition { topic: topic.to_owned(), index: it.index }, it)),
        });
        let stored = if new.is_empty() { Ok(()) } else { self.store_pending(caller, &request, new, around) };
        let code = match code_of(stored) {
            Code::PRODUCER_FENCED => Code::INVALID_PRODUCER_EPOCH,
            Code::CONCURRENT_TRANSACTIONS => Code::COORDINATOR_LOAD_IN_PROGRESS,
            Code::POLICY_VIOLATION => Code::INVALID_COMMIT_OFFSET_SIZE,
            Code::TRANSACTION_ABORTABLE if caller.header.version < 4 => Code::INVALID_TXN_STATE,
            code => code,
        };
        for result in topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|it| it.code == Code::NONE) {
            result.code = code;
        }
        TxnPartitionsResponse { throttle_ms: 0, topics }
    }

    fn store_pending(
        &mut self,
        caller: &Caller<'_>,
        request: &TxnOffsetCommitRequest,
        mut offsets: BTreeMap<Partition, Offset>,
        around: &CoordinatorContext<'_>,
    ) -> Result<(), Code> {
        let TxnOffsetCommitRequest { ref id, ref group, producer, epoch, .. } = *request;
        let earlier = self.transactions.pending(id, Identity { producer, epoch }, group)?;
        if earlier.is_none() && caller.header.version < TxnOffsetCommitRequest::ENLISTS_FROM {
            return Err(Code::TRANSACTION_ABORTABLE);
        }
        for Pending { partition, offset } in earlier.into_iter().flatten().cloned() {
            offsets.entry(partition).or_insert(offset);
        }
        let all = offsets.into_iter().map(|(partition, offset)| Pending { partition, offset }).collect();
        let bytes = |all: &Vec<Pending>| Transaction::GROUP_BYTES + all.iter().map(Pending::bytes).sum::<usize>();
        let more = bytes(&all).saturating_sub(earlier.map_or(0, bytes));
        self.check_member(caller, request, around.now_ms)?;
        self.growing_transaction(id, more, around)?.offsets.insert(group.clone(), all);
        self.store_id(id);
        Ok(())
    }

    /// Called with a decision to commit.
    pub(super) fn commit_pending(
        &mut self,
        offsets: BTreeMap<String, Vec<Pending>>,
        caller: &Caller<'_>,
        around: &CoordinatorContext<'_>,
    ) {
        self.output.is_atomic = true;
        for (id, mut pending) in offsets {
            pending.retain(|it| stream_of(&it.partition, around) == Some(it.offset.stream));
            let group = self.groups.entry(id.clone()).or_default();
            group.is_doomed = false;
            for Pending { partition, offset } in pending {
                let offset = Offset { committed_ms: around.wall_ms, ..offset };
                self.output.changes.push(stored_records::of_offset(&id, &partition, Some(&offset)));
                planted_bug!(OffsetsNotInDecision => self.output.changes.pop());
                group.offsets.insert(&partition, offset);
            }
            self.settle(&id, Some(&caller.access.guards.user), around);
        }
    }
}
