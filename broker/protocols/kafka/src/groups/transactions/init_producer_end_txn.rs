//! Handles InitProducerId and EndTxn: bumps producer epochs, fences old producers, and commits or aborts their
//! transactions.

use holdfast_machines::planted_bug;
use holdfast_machines::queue::Decision;
use siphasher::sip::SipHasher13;

use super::stored_state::{Identity, Transactional};
use crate::Code;
use crate::groups::memory_budget::Claimant;
use crate::groups::{BudgetKind, Caller, Coordinator, CoordinatorContext, Output};
use crate::messages::{EndTxnRequest, InitProducerIdRequest};

/// Flink's default. Kafka's own limit is 15 minutes until an administrator raises it.
const MAX_TIMEOUT_MS: i32 = 3_600_000;

impl Identity {
    fn new(random: u64) -> Identity {
        Identity { producer: (random >> 1) as i64, epoch: 0 }
    }

    /// The highest epoch is left for the markers that fence the one before it.
    fn next(self) -> Identity {
        match self.epoch.saturating_add(1) {
            i16::MAX => Identity::new(SipHasher13::new().hash(&self.producer.to_be_bytes())),
            epoch => Identity { epoch, ..self },
        }
    }
}

impl Transactional {
    /// Decides the open transaction, if any. Its producer can learn the next epoch, and go on.
    pub(super) fn end_epoch(&mut self, id: &str, decision: Decision, output: &mut Output) {
        self.decide(id, decision, self.identity.epoch.saturating_add(1), output);
        (self.previous.0, self.identity) = (Some(self.identity), self.identity.next());
    }

    /// Aborts the open transaction, if any. Its producer cannot go on.
    pub(super) fn fence(&mut self, id: &str, output: &mut Output) {
        self.end_epoch(id, Decision::Abort, output);
        self.previous.0 = None;
    }

    fn is_retry_of(&self, claimed: Identity) -> bool {
        self.previous.0 == Some(claimed) && self.open.0.is_none()
    }

    pub(super) fn shares_epoch(&self) -> bool {
        self.last_decision.0.is_some() && self.previous.0.is_none()
    }

    /// Where transactions share an epoch, an EndTxn request may be the late copy of one for an earlier transaction. Its
    /// client has left that connection. So a connection that is new to this transaction must send the request twice,
    /// to the same coordinator: its gateway sends it once to each.
    fn doubts(&mut self, connection: u64) -> bool {
        planted_bug!(LateEndAccepted => return false);
        let shares_epoch = self.shares_epoch();
        let open = self.open.0.as_mut().filter(|open| shares_epoch && !open.connections.contains(&connection));
        open.is_some_and(|open| open.doubted.replace(connection) != Some(connection))
    }
}

impl Coordinator {
    /// A producer that names itself asks for its next epoch (KIP-360). Any other fences the present one.
    pub(super) fn init_producer(
        &mut self,
        caller: &Caller<'_>,
        request: &InitProducerIdRequest,
        around: &CoordinatorContext<'_>,
    ) -> Result<Identity, Code> {
        let (id, user) = (request.transactional_id.as_deref().unwrap_or_default(), &caller.access.guards.user);
        self.admit_change(caller, id, around)?;
        let claimed = match (request.producer, request.epoch) {
            (-1, -1) => None,
            (-1, _) | (_, -1) => return Err(Code::INVALID_REQUEST),
            (producer, epoch) => Some(Identity { producer, epoch }),
        };
        if !(1..=MAX_TIMEOUT_MS).contains(&request.timeout_ms) {
            return Err(Code::INVALID_TRANSACTION_TIMEOUT);
        }
        let is_charged = self.transactions.ids.get(id).is_some_and(|state| state.user == *user);
        if !is_charged
            && !self.has_capacity(caller, BudgetKind::Offsets, Transactional::bytes_of(id, user), Claimant::NewGroup)
        {
            return Err(Code::POLICY_VIOLATION);
        }
        let identity = self.next_identity(id, claimed)?.unwrap_or(Identity::new(caller.random as u64));
        self.mark_intact();
        let state = self.transactions.ids.entry(id.to_owned()).or_default();
        self.budgets.of_mut(BudgetKind::Offsets).release(&state.user, state.charge);
        let (timeout_ms, used_ms, last_number) = (request.timeout_ms, around.wall_ms, state.last_number);
        **state =
            Transactional { identity, timeout_ms, user: user.clone(), used_ms, last_number, ..Default::default() };
        state.previous.0 = claimed;
        self.store_id(id);
        Ok(identity)
    }

    /// `None` if the id needs a new producer id. The client retries until the earlier transactions are completed.
    fn next_identity(&mut self, id: &str, claimed: Option<Identity>) -> Result<Option<Identity>, Code> {
        let Ok(state) = self.transactions.get_mut(id) else { return Ok(None) };
        let is_retry = claimed.is_some_and(|claimed| state.is_retry_of(claimed));
        if claimed.is_some_and(|claimed| state.is_retired || (claimed != state.identity && !is_retry)) {
            return Err(Code::PRODUCER_FENCED);
        }
        if state.open.0.is_some() {
            state.fence(id, &mut self.output);
            state.previous.0 = claimed;
            self.store_id(id);
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        if !state.decided.is_empty() {
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        Ok((!state.is_retired).then(|| if is_retry { state.identity } else { state.identity.next() }))
    }

    /// Responds once the decision is stored. Returns the identity for the next transaction.
    pub(super) fn end_transaction(
        &mut self,
        caller: &Caller<'_>,
        request: &EndTxnRequest,
        around: &CoordinatorContext<'_>,
    ) -> Result<Identity, Code> {
        let (id, claimed) = (&request.id, Identity { producer: request.producer, epoch: request.epoch });
        let decision = if request.commits { Decision::Commit } else { Decision::Abort };
        let raises_epoch = caller.header.version >= EndTxnRequest::RAISES_EPOCH_FROM;
        let repeat = |state: &Transactional| match state.last_decision.0 == Some(decision) {
            true => Ok(state.identity),
            // The transaction may have timed out. Applications recover from this code, but not from the next.
            false if raises_epoch && request.commits => Err(Code::PRODUCER_FENCED),
            false => Err(Code::INVALID_TXN_STATE),
        };
        self.admit_id(caller, id)?;
        let state = self.transactions.get_mut(id)?;
        // This changes nothing, so it may come late.
        if !raises_epoch && state.open.0.is_none() {
            return repeat(self.transactions.owned_by(id, claimed)?);
        }
        self.admit_change(caller, id, around)?;
        let state = self.transactions.get_mut(id)?;
        if raises_epoch && state.is_retry_of(claimed) && state.last_decision.0.is_some() {
            return repeat(state);
        }
        let state = self.transactions.owned_by(id, claimed)?;
        if !raises_epoch && state.doubts(caller.access.guards.connection) {
            return Err(Code::CONCURRENT_TRANSACTIONS);
        }
        let offsets = match (&state.open.0, decision) {
            (None, Decision::Commit) => return Err(Code::INVALID_TXN_STATE),
            (Some(open), Decision::Commit) => open.offsets.clone(),
            // A client that does not know whether its first batch has arrived aborts, to be safe from it.
            (_, Decision::Abort) => Default::default(),
        };
        if raises_epoch {
            state.end_epoch(id, decision, &mut self.output);
        } else {
            state.decide(id, decision, claimed.epoch, &mut self.output);
            state.previous.0 = None;
        }
        state.used_ms = around.wall_ms;
        let identity = state.identity;
        self.store_id(id);
        self.commit_pending(offsets, caller, around);
        Ok(identity)
    }
}
