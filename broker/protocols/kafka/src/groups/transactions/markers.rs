//! Completes a decided transaction by sending a commit or abort marker to each of its partitions.

use std::collections::BTreeSet;

use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::{Decision, TransactionId};

use super::stored_state::{Decided, Transaction, Transactional};
use crate::groups::{Coordinator, Output};

/// The caller writes it to its stream, and then passes it to [`Coordinator::marker_written`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marker {
    /// This and the user are empty for a transaction that the coordinator does not know.
    pub id: String,
    pub user: String,
    pub stream: QueueId,
    pub transaction: TransactionId,
    pub epoch: i16,
    pub decision: Decision,
}

impl Decided {
    pub(super) fn send_markers(&mut self, id: &str, user: &str, output: &mut Output) {
        self.awaited = self.transaction.streams().collect();
        output.markers.extend(self.awaited.iter().map(|stream| Marker {
            id: id.to_owned(),
            user: user.to_owned(),
            stream: QueueId(*stream),
            transaction: self.transaction.id(),
            epoch: self.epoch,
            decision: self.decision,
        }));
    }
}

impl Transactional {
    /// The caller stores the record.
    pub(super) fn decide(&mut self, id: &str, decision: Decision, epoch: i16, output: &mut Output) {
        self.last_decision.0 = Some(decision);
        self.reject_waiting(|_| true, output);
        let Some(transaction) = self.open.0.take().filter(|it| it.streams().next().is_some()) else { return };
        let mut decided = Decided { transaction, decision, epoch, awaited: BTreeSet::new() };
        decided.send_markers(id, &self.user, output);
        self.decided.push(decided);
    }

    /// Drops the transactions that have all their markers. That is stored with the next change or tick, since a
    /// successor may as well send the markers again.
    pub(super) fn complete(&mut self, output: &mut Output) {
        self.has_completed |= self.decided.extract_if(.., |it| it.awaited.is_empty()).count() > 0;
        if self.decided.is_empty() {
            self.decided.shrink_to_fit();
            self.let_pass(output);
        }
    }
}

impl Coordinator {
    pub fn marker_written(&mut self, marker: &Marker) {
        let Ok(state) = self.transactions.get_mut(&marker.id) else { return };
        if let Some(decided) = state.decided.iter_mut().find(|it| it.transaction.id() == marker.transaction) {
            decided.awaited.remove(&marker.stream.0);
        }
        state.complete(&mut self.output);
    }

    /// The transactions that are open or decided. Any other that is open in a partition will never get a marker.
    pub fn unfinished_transactions(&self) -> BTreeSet<TransactionId> {
        self.transactions.unfinished().flat_map(|(_, state)| state.unfinished()).map(Transaction::id).collect()
    }
}
