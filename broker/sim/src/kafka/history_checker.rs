//! Records what Kafka clients have observed, and checks it for lost, duplicated or reordered records and lost offset
//! commits.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::queue::Fate;

use super::transaction_checker::Transactions;
use crate::Violation;
use crate::archive::MessageHistory;

/// A topic and a partition's index.
pub type Partition = (&'static str, i32);

pub const LOG: &str = "log";
/// A compacted topic.
pub const TABLE: &str = "table";
/// After this time, a client gives up on a commit and its connection.
pub const COMMIT_TIMEOUT_US: u64 = 1_500_000;
pub const PARTITIONS: [Partition; 3] = [(LOG, 0), (LOG, 1), (TABLE, 0)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    pub producer: u32,
    pub number: u32,
    pub key: u8,
    pub is_tombstone: bool,
}

/// What the cluster must have, because it has acknowledged or delivered it.
#[derive(Clone, Debug, Default)]
pub struct RequiredState {
    pub records: BTreeMap<(Partition, u64), Record>,
    /// By the index of a partition of [`LOG`].
    pub commits: BTreeMap<i32, i64>,
    /// The numbers of committed transactions.
    pub transactions: BTreeSet<usize>,
}

#[derive(Debug, Default)]
pub struct KafkaHistory {
    pub required: RequiredState,
    pub transactions: Transactions,
    /// Also has the records of the cluster before.
    records: BTreeMap<(Partition, u64), Record>,
    offsets: BTreeMap<Record, u64>,
    /// How far a reader of the cluster before had come.
    pub resumed: BTreeMap<Partition, u64>,
    /// Producers that have not finished.
    pub producers: usize,
    /// What the client that fills the volumes has yet to write at full speed.
    pub bytes_to_fill: u64,
    /// Each commit has a higher offset than all before it.
    last_commit: i64,
    /// When the commits were sent that are not acknowledged and may still take effect, by partition and offset.
    open_commits: BTreeMap<i32, BTreeMap<i64, u64>>,
    /// The client that works on each partition of [`LOG`].
    pub owners: BTreeMap<i32, u32>,
}

impl KafkaHistory {
    pub(crate) fn successor(mut self, required: RequiredState) -> KafkaHistory {
        self.transactions.outlived = std::mem::take(&mut self.transactions.idle);
        let resumed = self.records.keys().map(|(partition, offset)| (*partition, offset + 1)).collect();
        // A forced recovery gives new offsets to the entries that its disk does not know to be committed.
        let offsets = required.records.iter().map(|((_, offset), record)| (*record, *offset)).collect();
        KafkaHistory { required, resumed, offsets, owners: BTreeMap::new(), ..self }
    }

    /// A record is stored once, an offset names one record, and no new record is behind a reader.
    pub(crate) fn add_record(&mut self, partition: Partition, offset: u64, record: Record) -> Result<(), Violation> {
        match self.offsets.insert(record, offset) {
            Some(other) if other != offset => {
                return Err(Violation(format!("{record:?} is at {other} and at {offset}")));
            }
            None if self.records.contains_key(&(partition, offset)) => {}
            None if self.resumed.get(&partition).is_some_and(|position| offset < *position) => {
                return Err(Violation(format!(
                    "{record:?} is at {offset}, which a reader of the cluster before has passed"
                )));
            }
            _ => {}
        }
        self.required.records.insert((partition, offset), record);
        match self.records.insert((partition, offset), record).filter(|other| *other != record) {
            Some(other) => Err(Violation(format!("offset {offset} of {partition:?} has {other:?} and {record:?}"))),
            None => Ok(()),
        }
    }

    /// Judges what a reader got from `from` to the end. Of a compacted topic it needs the last value of each key.
    pub(crate) fn check_read(&self, partition: Partition, from: u64, read: &[Record]) -> Result<(), Violation> {
        let needed = |records: Vec<Record>| match partition.0 {
            TABLE => {
                let last: BTreeMap<u8, Record> = records.into_iter().map(|it| (it.key, it)).collect();
                last.into_values().filter(|it| !it.is_tombstone).collect()
            }
            _ => records,
        };
        let required = self.required.records.range((partition, from)..(partition, u64::MAX)).map(|(_, it)| *it);
        let (required, read) = (needed(required.collect()), needed(read.to_vec()));
        match (0..required.len().max(read.len())).map(|at| (required.get(at), read.get(at))).find(|(a, b)| a != b) {
            Some((required, read)) => {
                Err(Violation(format!("a reader of {partition:?} from {from} got {read:?} instead of {required:?}")))
            }
            None => Ok(()),
        }
    }

    /// Returns the offset to commit.
    pub(crate) fn begin_commit(&mut self, index: i32, now_us: u64) -> i64 {
        self.last_commit += 1;
        self.open_commits.entry(index).or_default().insert(self.last_commit, now_us);
        self.last_commit
    }

    /// The commits that had timed out before this one was sent may not replace it.
    pub(crate) fn committed(&mut self, index: i32, offset: i64) {
        let open = self.open_commits.entry(index).or_default();
        let sent_us = open.remove(&offset).unwrap_or_default();
        open.retain(|_, earlier_us| sent_us < *earlier_us + COMMIT_TIMEOUT_US);
        self.required.commits.insert(index, offset);
    }

    /// A committed offset is never lost.
    pub(crate) fn check_commit(&self, index: i32, found: i64) -> Result<(), Violation> {
        let is_open = self.open_commits.get(&index).is_some_and(|open| open.contains_key(&found));
        match self.required.commits.get(&index).filter(|required| found < **required && !is_open) {
            Some(required) => Err(Violation(format!(
                "offset {required} was committed for partition {index}, and the group has {found}"
            ))),
            None => Ok(()),
        }
    }

    /// Checks that the archive tells of each acknowledged record, and of none as committed that was not.
    pub(crate) fn check_history(&self, history: &MessageHistory) -> Result<(), Violation> {
        for partition @ (topic, index) in PARTITIONS {
            let name = format!("{topic}#{index}");
            let (listed, has_hole) = (history.by_offset(&name)?, history.has_hole(&name, 0..=history.end_us));
            let check = |offset: u64, is_possible: &dyn Fn(Fate) -> bool| {
                let fate = listed.get(&offset).map(|one| one.fate);
                match fate.map_or(has_hole, |fate| is_possible(fate) || (has_hole && fate == Fate::Unknown)) {
                    true => Ok(()),
                    false => Err(Violation(format!("history has {fate:?} at offset {offset} of {name}"))),
                }
            };
            let is_hidden = |fate| matches!(fate, Fate::Aborted | Fate::Uncommitted);
            let records = self.required.records.range((partition, 0)..=(partition, u64::MAX));
            let last_of_key: BTreeMap<u8, u64> = records.clone().map(|((_, offset), it)| (it.key, *offset)).collect();
            for ((_, offset), record) in records {
                let may_be_replaced = topic == TABLE && (record.is_tombstone || last_of_key[&record.key] > *offset);
                check(*offset, &|fate| !is_hidden(fate) && (fate != Fate::Replaced || may_be_replaced))?;
            }
            for (number, transaction) in self.transactions.all.iter().enumerate().skip(self.transactions.whole_from) {
                let is_committed = self.required.transactions.contains(&number);
                for written in transaction.records.iter().filter(|it| it.partition == partition) {
                    check(written.offset, &|fate| {
                        if is_hidden(fate) { !is_committed } else { transaction.may_commit }
                    })?;
                }
            }
        }
        Ok(())
    }

    /// A partition has the records of each producer in the order in which it sent them.
    pub(crate) fn check_order(&self) -> Result<(), Violation> {
        let mut last = BTreeMap::new();
        for ((partition, offset), record) in &self.required.records {
            if last.insert((partition, record.producer), record.number) > Some(record.number) {
                return Err(Violation(format!("{record:?} is out of order at offset {offset} of {partition:?}")));
            }
        }
        Ok(())
    }
}
