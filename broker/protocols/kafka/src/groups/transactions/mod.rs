//! Kafka's transaction coordinator, which tracks producers' transactions and commits or aborts them. It stores one
//! record for each transactional id.
//!
//! ```text
//!  a partition or group is added ─► open ─► EndTxn, a timeout or a successor ─► decided ─► all markers ─► completed
//! ```
//!
//! The next transaction may open while the markers of the last are under way. Only its batches wait for them.
//!
//! | file | holds |
//! |---|---|
//! | `stored_state` | what is stored for an id, and how a coordinator continues from that |
//! | `init_producer_end_txn` | InitProducerId and EndTxn |
//! | `add_partitions`, `offsets` | what is added to a transaction; the verification of batches |
//! | `markers` | from a decision to its completion |
//! | `expiry` | timeouts, and ids that are forgotten |
//! | `admin_requests` | lists, describes and aborts transactions for administrators |

mod add_partitions;
mod admin_requests;
mod expiry;
mod init_producer_end_txn;
mod markers;
mod offsets;
mod stored_state;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::planted_bug;

use super::memory_budget::{BudgetKind, Claimant};
use super::{Caller, Coordinator, CoordinatorContext, code_of};
use crate::Code;
use crate::messages::*;
use crate::supported_apis::{Request, Response};
pub use add_partitions::{Enlisted, Verdict, Verification};
pub use markers::Marker;
pub(super) use offsets::Unstable;
use stored_state::{Identity, Transaction, Transactional};
pub use stored_state::{commits_by_stream, committed_transactions};

const MAX_ID_BYTES: usize = 1024;
/// Of one transaction's partitions and offsets. Each change stores all of them again.
const MAX_TRANSACTION_BYTES: usize = 1 << 20;
/// With this many transactions that wait for markers, an id opens no further one.
const MAX_DECIDED: usize = 2;

#[derive(Default)]
pub(super) struct Transactions {
    ids: BTreeMap<String, Box<Transactional>>,
    /// The ids whose stored records have an open or decided transaction.
    unfinished: BTreeSet<String>,
    /// Whether the store says that it was not set back.
    is_intact: bool,
    /// The ids below this one have been checked for expiry.
    swept_to: String,
}

impl Transactions {
    fn unfinished(&self) -> impl Iterator<Item = (&String, &Transactional)> {
        self.unfinished.iter().filter_map(|id| Some((id, &**self.ids.get(id)?)))
    }

    fn get_mut(&mut self, id: &str) -> Result<&mut Transactional, Code> {
        self.ids.get_mut(id).map(Box::as_mut).ok_or(Code::INVALID_PRODUCER_ID_MAPPING)
    }

    /// The record of an id, if this is its present producer.
    fn owned_by(&mut self, id: &str, claimed: Identity) -> Result<&mut Transactional, Code> {
        let state = self.get_mut(id)?;
        planted_bug!(FencedProducerAccepted if claimed.producer == state.identity.producer => return Ok(state));
        let was_its_producer = state.previous.0.is_some_and(|it| it.producer == claimed.producer);
        match state.is_retired {
            false if claimed == state.identity => Ok(state),
            false if claimed.producer != state.identity.producer && !was_its_producer => {
                Err(Code::INVALID_PRODUCER_ID_MAPPING)
            }
            _ => Err(Code::PRODUCER_FENCED),
        }
    }
}

impl Code {
    /// Clients know `PRODUCER_FENCED` only from version `since` of a request on.
    fn for_version(self, caller: &Caller<'_>, since: i16) -> Code {
        if self == Code::PRODUCER_FENCED && caller.header.version < since { Code::INVALID_PRODUCER_EPOCH } else { self }
    }
}

impl Coordinator {
    pub(super) fn respond_about_transactions(
        &mut self,
        caller: &Caller<'_>,
        request: Request,
        around: &CoordinatorContext<'_>,
    ) -> Option<Response> {
        Some(match request {
            Request::InitProducerId(request) => {
                let result = self.init_producer(caller, &request, around);
                let (Identity { producer, epoch }, code) =
                    (result.unwrap_or_default(), code_of(result).for_version(caller, 4));
                Response::InitProducerId(InitProducerIdResponse { throttle_ms: 0, code, producer, epoch })
            }
            Request::EndTxn(request) => {
                let result = self.end_transaction(caller, &request, around);
                let (Identity { producer, epoch }, code) =
                    (result.unwrap_or_default(), code_of(result).for_version(caller, 2));
                Response::EndTxn(EndTxnResponse { throttle_ms: 0, code, producer, epoch })
            }
            Request::AddOffsetsToTxn(request) => {
                let code = code_of(self.add_group(caller, &request, around)).for_version(caller, 2);
                Response::AddOffsetsToTxn(AddOffsetsToTxnResponse { throttle_ms: 0, code })
            }
            Request::AddPartitionsToTxn(request) => {
                Response::AddPartitionsToTxn(self.add_partitions(caller, request, around))
            }
            Request::TxnOffsetCommit(request) => Response::TxnOffsetCommit(self.add_offsets(caller, request, around)),
            Request::WriteTxnMarkers(request) => {
                Response::WriteTxnMarkers(self.abort_for_tool(caller, request, around))
            }
            Request::DescribeTransactions(request) => {
                Response::DescribeTransactions(self.describe_ids(caller, request))
            }
            Request::ListTransactions(request) => Response::ListTransactions(self.list_ids(&request, around)),
            _ => return None,
        })
    }

    fn admit_id(&self, caller: &Caller<'_>, id: &str) -> Result<(), Code> {
        match self.refusal {
            _ if caller.access.guards.denied_ids.contains(id) => Err(Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
            Code::NONE if id.is_empty() || id.len() > MAX_ID_BYTES => Err(Code::INVALID_REQUEST),
            Code::NONE => Ok(()),
            refusal => Err(refusal),
        }
    }

    /// The first check of a request that changes an id. One that a frozen member forwards late must not fence the
    /// producer, or become part of its next transaction. If its client still waits, it retries.
    fn admit_change(&self, caller: &Caller<'_>, id: &str, around: &CoordinatorContext<'_>) -> Result<(), Code> {
        self.admit_id(caller, id)?;
        match self.transactions.ids.get(id) {
            Some(state) if caller.is_older_than(state.used_ms, around) => Err(Code::COORDINATOR_NOT_AVAILABLE),
            _ => Ok(()),
        }
    }

    /// The open transaction, which is about to take `more` bytes. It is opened if needed. The caller stores the record.
    fn growing_transaction(
        &mut self,
        id: &str,
        more: usize,
        around: &CoordinatorContext<'_>,
    ) -> Result<&mut Transaction, Code> {
        let state = self.transactions.get_mut(id)?;
        let (present, user) = (state.open.0.as_ref().map(Transaction::bytes), state.user.clone());
        if present.unwrap_or(0) + more > MAX_TRANSACTION_BYTES {
            return Err(Code::POLICY_VIOLATION);
        }
        let more = more + if present.is_none() { Transaction::BYTES } else { 0 };
        if state.decided.len() >= MAX_DECIDED
            || !self.has_capacity_for(&user, BudgetKind::Offsets, more, Claimant::ExistingGroup)
        {
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        let state = self.transactions.get_mut(id)?;
        state.used_ms = around.wall_ms;
        Ok(state.open.0.get_or_insert_with(|| {
            (state.last_number, state.began_ms) = (state.last_number + 1, around.wall_ms as i64);
            let deadline_ms = Some(around.now_ms + state.timeout_ms as u64);
            Transaction {
                producer: state.identity.producer,
                number: state.last_number,
                deadline_ms,
                ..Default::default()
            }
        }))
    }
}
