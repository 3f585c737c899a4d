//! Implements AMQP 1.0 local transactions, in which a client commits or rolls back a set of publishes and
//! acknowledgements.
//!
//! See part 4 of the standard. A commit first publishes in `tx` mode, on the channel of the transaction coordinator's
//! link. Once the messages are durable, it settles deliveries on the consumers' channels. Once that is durable too, the
//! client is told.
//!
//! ```text
//!  declare ─► open ─discharge─► publishing ─► settling ─► accepted
//!               │                   └─a publish fails─► rolled back, rejected
//!               └─discharge with `fail`─► rolled back, accepted
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::Method;
use holdfast_session::adapter::Session;
use holdfast_session::{Outcome, Refusal};

use crate::codec::{Kind, OutValue, Value};
use crate::connection::RECORD_BYTES;
use crate::error::{Amqp1Error, invalid, over_limit, unsupported};
use crate::management_and_txn_requests::RequestOutcome;
use crate::publication::{Ensured, Publication};
use crate::session_flow_control::{ACCEPTED, Unsettled, max_channels};

/// Tells the client that its commit has become a rollback (§4.5.8).
const ROLLBACK: &str = "amqp:transaction:rollback";

/// From 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TransactionId(u64);

impl TransactionId {
    /// An id that the broker cannot have given out becomes 0, which no transaction has.
    fn of(value: Value) -> Self {
        Self(value.binary().and_then(|it| it.try_into().ok()).map_or(0, u64::from_be_bytes))
    }

    /// The transaction that the state of a `transfer` or a `disposition` names, if any.
    pub fn in_state(state: Value) -> Option<Self> {
        (state.kind() == Some(Kind::TransactionalState)).then(|| Self::of(state.fields::<1>()[0]))
    }

    pub fn to_bytes(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }
}

/// Its work is held here until the commit, so no queue knows of an open transaction.
#[derive(Debug, Default)]
struct Transaction {
    /// The channel of the link that has declared it, and later of the one that commits it.
    coordinator: u16,
    publications: Vec<Publication>,
    /// The tags and outcomes of each channel.
    settlements: BTreeMap<u16, Vec<(u64, Outcome)>>,
    bytes: usize,
    /// Why it cannot succeed any more.
    doom: Option<Amqp1Error>,
    /// The settlements were sent. Their channels are listed until they are durable.
    is_settling: bool,
}

impl Transaction {
    /// Requeues the messages that it has consumed. They count as failed deliveries, so JMS sees them as redelivered.
    fn roll_back(&mut self, session: &mut Session) {
        for (channel, settlements) in std::mem::take(&mut self.settlements) {
            settlements.into_iter().for_each(|(tag, _)| session.settle(channel, tag, Outcome::Requeue));
        }
    }

    fn ending(self) -> RequestOutcome {
        self.doom.map_or_else(|| RequestOutcome::State(ACCEPTED.to_vec()), RequestOutcome::Failed)
    }
}

/// They belong to the connection, so one may span several lanes.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    last: TransactionId,
    open: BTreeMap<TransactionId, Transaction>,
    /// By coordinator.
    committing: BTreeMap<u16, Transaction>,
    /// Of those that are open.
    pub bytes: usize,
}

pub(crate) fn no_xa() -> Refusal {
    unsupported("XA (distributed) transactions", "use local transactions")
}

fn unknown() -> Amqp1Error {
    Amqp1Error::new("amqp:transaction:unknown-id", "the transaction has ended, or was never declared")
}

impl Transactions {
    pub fn were_used(&self) -> bool {
        self.last != TransactionId::default()
    }

    /// Clients need not wait for the outcome of a publish, so one that fails also fails the commit.
    pub fn publish(
        &mut self,
        id: TransactionId,
        publication: Result<Publication, Refusal>,
        session: &Session,
    ) -> Result<(), Amqp1Error> {
        let (transaction, max) = (self.open.get_mut(&id).ok_or_else(unknown)?, session.config().assembly_max_bytes / 4);
        let refusal = match publication {
            Ok(mut publication) if self.bytes < max => {
                // The copy does not keep the receive buffer in memory.
                publication.message.body = Bytes::copy_from_slice(&publication.message.body);
                let bytes = publication.message.size_bytes() * publication.copies();
                transaction.bytes += bytes;
                self.bytes += bytes;
                transaction.publications.push(publication);
                return Ok(());
            }
            Ok(_) => over_limit(format!(
                "the open transactions of a connection may take {} MiB: commit more often",
                max >> 20
            )),
            Err(refusal) => refusal,
        };
        transaction.doom = Some(Amqp1Error::new(ROLLBACK, &refusal.text));
        Err(refusal.into())
    }

    /// Keeps an outcome until the commit (§4.4.2). A `disposition` cannot be refused, so with an unknown transaction
    /// the message is requeued.
    pub fn settle(
        &mut self,
        id: TransactionId,
        Unsettled { channel, tag }: Unsettled,
        outcome: Outcome,
        session: &mut Session,
    ) {
        let Some(transaction) = self.open.get_mut(&id) else { return session.settle(channel, tag, Outcome::Requeue) };
        transaction.settlements.entry(channel).or_default().push((tag, outcome));
        transaction.bytes += RECORD_BYTES;
        self.bytes += RECORD_BYTES;
    }

    /// Begins a `declare` or a `discharge`. `None` if it takes longer.
    pub fn request(
        &mut self,
        coordinator: u16,
        request: Value,
        session: &mut Session,
    ) -> Result<Option<RequestOutcome>, Amqp1Error> {
        let [id, fails] = request.fields();
        match request.kind() {
            // The only field of `declare` is `global-id`.
            Some(Kind::Declare) if !id.is_null() => Err(no_xa().into()),
            Some(Kind::Declare) if self.open.len() >= max_channels(session).into() => {
                Err(over_limit(format!("a connection has at most {} open transactions", self.open.len())).into())
            }
            Some(Kind::Declare) => {
                self.last.0 += 1;
                self.open.insert(self.last, Transaction { coordinator, ..Transaction::default() });
                Ok(Some(RequestOutcome::State(
                    OutValue::Composite(Kind::Declared, &[OutValue::Binary(&self.last.to_bytes())]).to_vec(),
                )))
            }
            Some(Kind::Discharge) => {
                let mut transaction = self.open.remove(&TransactionId::of(id)).ok_or_else(unknown)?;
                self.bytes -= transaction.bytes;
                if !fails.is_true() && transaction.doom.is_none() {
                    return Ok(self.commit(Transaction { coordinator, ..transaction }, session));
                }
                transaction.roll_back(session);
                // A rollback that the client has asked for succeeds, whatever went wrong before.
                transaction.doom.take_if(|_| fails.is_true());
                Ok(Some(transaction.ending()))
            }
            _ => Err(invalid("a coordinator takes only declare and discharge").into()),
        }
    }

    /// Publishes come first: a crash before the settlements then repeats a message, and loses none.
    fn commit(&mut self, mut transaction: Transaction, session: &mut Session) -> Option<RequestOutcome> {
        let (channel, publications) = (transaction.coordinator, std::mem::take(&mut transaction.publications));
        self.committing.insert(channel, transaction);
        if publications.is_empty() {
            return self.published(channel, Ok(()), session);
        }
        let mut ensured = Ensured::default();
        session.send(channel, Method::TxSelect {});
        publications.into_iter().for_each(|it| it.send(channel, &mut ensured, session));
        session.send(channel, Method::TxCommit {});
        None
    }

    /// A publish of this coordinator's commit has no route.
    pub fn returned(&mut self, coordinator: u16) {
        if let Some(transaction) = self.committing.get_mut(&coordinator) {
            transaction.doom =
                Some(Amqp1Error::new(ROLLBACK, "a message has reached no queue; other queues may have stored theirs"));
        }
    }

    /// The second half of a commit, once its publishes have a result. `None` while settlements are under way.
    pub fn published(
        &mut self,
        coordinator: u16,
        result: Result<(), Refusal>,
        session: &mut Session,
    ) -> Option<RequestOutcome> {
        let mut transaction = self.committing.remove(&coordinator)?;
        transaction.doom = result.err().map(|refusal| Amqp1Error::new(ROLLBACK, &refusal.text)).or(transaction.doom);
        if transaction.doom.is_some() || transaction.settlements.is_empty() {
            transaction.roll_back(session);
            return Some(transaction.ending());
        }
        for (channel, settlements) in &mut transaction.settlements {
            settlements.drain(..).for_each(|(tag, outcome)| session.settle(*channel, tag, outcome));
            // Settlements get no response. This call does, once they are durable.
            session.set_prefetch(*channel, 0);
        }
        self.committing.insert(coordinator, Transaction { is_settling: true, ..transaction });
        None
    }

    /// Returns the commits that have waited only for this channel, with their coordinators.
    pub fn settled(&mut self, channel: u16) -> Vec<(u16, RequestOutcome)> {
        let is_done = |_: &u16, it: &mut Transaction| {
            it.is_settling && {
                it.settlements.remove(&channel);
                it.settlements.is_empty()
            }
        };
        self.committing.extract_if(.., is_done).map(|(coordinator, it)| (coordinator, it.ending())).collect()
    }

    /// A coordinator's transactions roll back with it (§4.2). A consumer's deliveries return to their queue, so the
    /// transactions that have settled one cannot commit any more.
    pub fn link_ended(&mut self, channel: u16, session: &mut Session) {
        for (_, mut transaction) in self.open.extract_if(.., |_, it| it.coordinator == channel) {
            self.bytes -= transaction.bytes;
            transaction.roll_back(session);
        }
        self.committing.remove(&channel).iter_mut().for_each(|it| it.roll_back(session));
        for transaction in self.open.values_mut().chain(self.committing.values_mut()) {
            if transaction.settlements.remove(&channel).is_some() {
                transaction.doom =
                    Some(Amqp1Error::new(ROLLBACK, "a consumer of the transaction has ended before the commit"));
            }
        }
    }
}
