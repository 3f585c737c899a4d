//! Records the requests and responses of transactional producers, and checks the guarantees of Kafka transactions
//! against them.

use std::collections::{BTreeMap, BTreeSet};

use super::history_checker::{KafkaHistory, LOG, Partition, TABLE};
use crate::Violation;
use crate::ledger::MessageId;

/// An acknowledged record. Its id has the number of its transaction as the producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Written {
    pub partition: Partition,
    pub offset: u64,
    pub key: u8,
    pub id: MessageId,
}

#[derive(Clone, Debug, Default)]
pub struct Transaction {
    pub records: Vec<Written>,
    /// Whether it has an offset, in a group of its own.
    pub has_offset: bool,
    /// Its producer has asked for the commit, when all its records were acknowledged.
    pub may_commit: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Identity {
    pub id: String,
    pub producer: i64,
    pub epoch: i16,
}

#[derive(Debug, Default)]
pub struct Transactions {
    /// By number, also those of the cluster before.
    pub all: Vec<Transaction>,
    /// A forced recovery or the loss of the coordinator's state may have torn the transactions below this number.
    pub whole_from: usize,
    /// Producers that do nothing in this cluster, and those that did nothing in the one before.
    pub idle: Vec<Identity>,
    pub outlived: Vec<Identity>,
}

impl KafkaHistory {
    /// Judges a record that a reader of committed records has got.
    pub(crate) fn record_visible(&mut self, id: MessageId) -> Result<(), Violation> {
        let number = id.producer as usize;
        if !self.transactions.all[number].may_commit {
            return Err(Violation(format!("a record of transaction {number} was read, which is open or aborted")));
        }
        self.required.transactions.insert(number);
        Ok(())
    }

    /// Judges all committed records in their order, and the transactions whose offsets their groups have.
    pub(crate) fn check_transactions(&self, read: &[Written], with_offsets: &BTreeSet<usize>) -> Result<(), Violation> {
        let Transactions { all, whole_from, .. } = &self.transactions;
        let mut table = BTreeSet::new();
        for (number, transaction) in all.iter().enumerate().skip(*whole_from) {
            let is_committed = self.required.transactions.contains(&number);
            let owed = transaction.records.iter().filter(|_| is_committed);
            table.extend(owed.clone().filter(|it| it.partition.0 == TABLE).copied());
            let is_in_log = |it: &&Written| it.partition.0 == LOG && it.id.producer as usize == number;
            let (owed, found): (BTreeSet<_>, _) =
                (owed.filter(is_in_log).collect(), read.iter().filter(is_in_log).collect());
            if owed != found {
                return Err(Violation(format!("transaction {number} is torn: it has {found:?} instead of {owed:?}")));
            }
            if with_offsets.contains(&number) != (is_committed && transaction.has_offset) {
                return Err(Violation(format!(
                    "only the records or only the offset of transaction {number} are committed"
                )));
            }
        }
        let owed: BTreeMap<_, _> = table.iter().map(|it| (it.key, it)).collect();
        match owed.values().find(|it| !read.contains(it)) {
            Some(lost) => Err(Violation(format!("{lost:?} is the last committed value of its key, and is gone"))),
            None => Ok(()),
        }
    }
}
