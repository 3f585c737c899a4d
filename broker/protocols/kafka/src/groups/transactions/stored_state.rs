//! The state that is stored for each Kafka transactional id, so that another member can continue its transactions after
//! a failover.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::ids::QueueId;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{ConsumerGroupChange, Decision, TRANSACTIONS_KEY, TransactionId};

use super::Transactions;
use super::add_partitions::{Enlisted, Waiting};
use crate::codec::{Malformed, Nullable, Reader, Wire, Writer, structures};
use crate::groups::consumer_group::{Group, Offset, Partition};
use crate::groups::stored_records::{decode, encode};
use crate::groups::{BudgetKind, Coordinator};

structures! {
    #[derive(Copy, PartialEq, Eq)]
    Identity { producer: i64 = -1, epoch: i16 = -1 }

    Transactional {
        identity: Identity,
        /// The one before, if its producer may have missed the response that replaced it.
        previous: Nullable<Identity>,
        /// The store was set back, so `identity` may have done more than is known. Only a new producer gets the id.
        is_retired: bool,
        timeout_ms: i32,
        /// Who is charged.
        user: String,
        /// When a client last changed it, and when its last transaction began, by the wall clock.
        used_ms: u64,
        began_ms: i64 = -1,
        last_number: u64,
        /// Since the last InitProducerId.
        last_decision: Nullable<Decision>,
        open: Nullable<Transaction>,
        decided: Vec<Decided>;
        unwritten
        waiting: Vec<Waiting>,
        charge: usize,
        /// `decided` has become shorter since it was stored.
        has_completed: bool,
        /// An administrator has freed it. It is forgotten, unless it is used first.
        is_doomed: bool,
    }

    Transaction {
        producer: i64,
        number: u64,
        /// By topic.
        partitions: BTreeMap<String, BTreeSet<Enlisted>>,
        /// By group, and sorted by partition.
        offsets: BTreeMap<String, Vec<Pending>>,
        /// The last few client connections that were in use while it was open.
        connections: Vec<u64>;
        unwritten
        /// In monotonic time. After a load, the first tick sets it.
        deadline_ms: Option<u64>,
        /// The last connection that was told to repeat its EndTxn. A successor must not know it, see `doubts`.
        doubted: Option<u64>,
    }

    Pending { partition: Partition, offset: Offset }

    Decided {
        transaction: Transaction,
        decision: Decision,
        /// That of its markers.
        epoch: i16;
        unwritten
        /// The streams that have not confirmed their markers.
        awaited: BTreeSet<u64>,
    }
}

impl Wire for Decision {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        Ok(if bool::read(input)? { Decision::Commit } else { Decision::Abort })
    }

    fn write(&self, out: &mut Writer) {
        (*self == Decision::Commit).write(out);
    }
}

impl Pending {
    pub(super) fn bytes(&self) -> usize {
        128 + 2 * (self.partition.topic.len() + self.offset.metadata.len())
    }
}

impl Transaction {
    /// About what it takes here and in a replica's records while it is empty.
    pub(super) const BYTES: usize = 1 << 10;
    /// Its commit may create the group, and is never refused.
    pub(super) const GROUP_BYTES: usize = Group::BYTES;
    pub(super) const TOPIC_BYTES: usize = 512;
    pub(super) const PARTITION_BYTES: usize = 48;
    const MAX_CONNECTIONS: usize = 8;

    pub(super) fn id(&self) -> TransactionId {
        TransactionId { producer: self.producer, number: self.number }
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = u64> {
        self.partitions.values().flatten().map(|it| it.stream)
    }

    pub(super) fn bytes(&self) -> usize {
        let partitions = self.partitions.values().map(|it| Self::TOPIC_BYTES + it.len() * Self::PARTITION_BYTES);
        let offsets = self.offsets.values().flatten().map(Pending::bytes);
        Self::BYTES + self.offsets.len() * Self::GROUP_BYTES + partitions.chain(offsets).sum::<usize>()
    }

    /// Returns true if the connection is new to it.
    pub(super) fn record_connection(&mut self, connection: u64) -> bool {
        let is_new = !self.connections.contains(&connection);
        if is_new {
            self.connections.truncate(Self::MAX_CONNECTIONS - 1);
            self.connections.insert(0, connection);
        }
        is_new
    }
}

impl Transactional {
    /// About what an id takes here and in a replica's records, without its transactions.
    pub(super) fn bytes_of(id: &str, user: &str) -> usize {
        512 + 2 * (id.len() + user.len())
    }

    pub(super) fn unfinished(&self) -> impl Iterator<Item = &Transaction> {
        self.decided.iter().map(|it| &it.transaction).chain(&self.open.0)
    }
}

impl Transactions {
    /// Takes a record whose key is [`TRANSACTIONS_KEY`] and then `id`.
    pub(in crate::groups) fn load(&mut self, id: &[u8], value: Bytes) -> Result<(), Malformed> {
        match std::str::from_utf8(id).map_err(|_| Malformed("a transactional id is not UTF-8"))? {
            "" => self.is_intact = true,
            id => drop(self.ids.insert(id.to_owned(), Box::new(decode(value)?))),
        }
        Ok(())
    }
}

fn change_of(id: &str, value: Option<Bytes>) -> ConsumerGroupChange {
    ConsumerGroupChange { key: [TRANSACTIONS_KEY, id.as_bytes()].concat().into(), value }
}

/// The transactions that are committed according to a coordinator's records, by the streams where they may still be open.
///
/// # Errors
/// A record is malformed.
pub fn commits_by_stream(
    records: impl Iterator<Item = (Bytes, Bytes)>,
) -> Result<BTreeMap<QueueId, BTreeSet<TransactionId>>, Malformed> {
    let mut committed = BTreeMap::<_, BTreeSet<_>>::new();
    for (_, value) in records.filter(|(key, _)| key.starts_with(TRANSACTIONS_KEY) && key != TRANSACTIONS_KEY) {
        for Decided { transaction, decision, .. } in decode::<Transactional>(value)?.decided {
            for stream in transaction.streams().filter(|_| decision == Decision::Commit) {
                committed.entry(QueueId(stream)).or_default().insert(transaction.id());
            }
        }
    }
    Ok(committed)
}

/// The same for all streams together.
///
/// # Errors
/// A record is malformed.
pub fn committed_transactions(
    records: impl Iterator<Item = (Bytes, Bytes)>,
) -> Result<BTreeSet<TransactionId>, Malformed> {
    Ok(commits_by_stream(records)?.into_values().flatten().collect())
}

impl Coordinator {
    /// Completes the decided transactions. After a restore or a forced recovery, it also aborts the open ones and
    /// retires all producers: one that had begun a transaction since could otherwise commit its second half.
    pub(in crate::groups) fn resume_transactions(&mut self) {
        let is_intact = self.transactions.is_intact;
        planted_bug!(NotFencedByRestore => let is_intact = true);
        for id in self.transactions.ids.keys().cloned().collect::<Vec<_>>() {
            let Ok(state) = self.transactions.get_mut(&id) else { continue };
            planted_bug!(MarkersNotResent => state.decided.clear());
            for decided in &mut state.decided {
                decided.send_markers(&id, &state.user, &mut self.output);
            }
            if is_intact || state.is_retired {
                self.account_for(&id);
                continue;
            }
            state.fence(&id, &mut self.output);
            state.is_retired = true;
            self.store_id(&id);
        }
        // This comes last, so that a successor finishes what is interrupted.
        if !self.transactions.ids.is_empty() {
            self.mark_intact();
        }
    }

    pub(super) fn mark_intact(&mut self) {
        if !std::mem::replace(&mut self.transactions.is_intact, true) {
            self.output.changes.push(change_of("", Some(encode(&true))));
        }
    }

    fn account_for(&mut self, id: &str) {
        let Transactions { ids, unfinished, .. } = &mut self.transactions;
        let (Some(state), budget) = (ids.get_mut(id), self.budgets.of_mut(BudgetKind::Offsets)) else { return };
        let bytes =
            Transactional::bytes_of(id, &state.user) + state.unfinished().map(Transaction::bytes).sum::<usize>();
        budget.charge(&state.user, bytes);
        budget.release(&state.user, std::mem::replace(&mut state.charge, bytes));
        match state.unfinished().next() {
            Some(_) => unfinished.insert(id.to_owned()),
            None => unfinished.remove(id),
        };
    }

    pub(super) fn store_id(&mut self, id: &str) {
        let Ok(state) = self.transactions.get_mut(id) else { return };
        (state.has_completed, state.is_doomed) = (false, false);
        self.output.changes.push(change_of(id, Some(encode(state))));
        self.account_for(id);
    }

    pub(super) fn forget_id(&mut self, id: &str) {
        let Some(state) = self.transactions.ids.remove(id) else { return };
        self.budgets.of_mut(BudgetKind::Offsets).release(&state.user, state.charge);
        self.output.changes.push(change_of(id, None));
    }
}
