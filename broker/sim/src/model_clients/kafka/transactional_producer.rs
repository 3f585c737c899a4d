//! A simulated Kafka producer that writes in transactions.
//!
//! It uses the transaction protocol from either before or after KIP-890. To test the broker, it also abandons
//! transactions, fences its own earlier instance, and sends delayed duplicates of its requests.

use std::collections::BTreeMap;

use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
    ToCommitInTxn, ToProduce, TxnOffsetCommitRequest,
};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::queue::BatchHeader;

use super::{Client, Stop, TIMEOUT_MS, check, only};
use crate::Violation;
use crate::kafka::history_checker::{COMMIT_TIMEOUT_US, LOG, PARTITIONS, Partition};
use crate::kafka::transaction_checker::{Identity, Transaction, Written};
use crate::ledger::{MessageId, encode_body};

pub(super) const TRANSACTION_TIMEOUT_MS: i32 = 3_000;
const KEYS: u64 = 40;

/// Why a producer cannot go on.
enum Halt {
    Fenced,
    Broken(Violation),
}

impl From<Violation> for Halt {
    fn from(violation: Violation) -> Halt {
        Halt::Broken(violation)
    }
}

/// Returns false if the producer was fenced.
fn has_passed<T>(result: Result<T, Halt>) -> Result<bool, Violation> {
    match result {
        Err(Halt::Broken(violation)) => Err(violation),
        other => Ok(other.is_ok()),
    }
}

#[derive(Clone)]
struct TransactionalProducer<'a> {
    client: &'a Client,
    /// Whether it speaks the second version of the protocol (KIP-890).
    raises_epochs: bool,
    identity: Identity,
    sequences: BTreeMap<Partition, i32>,
    last_end: Option<Request>,
}

fn code_of(response: &Response) -> Code {
    match response {
        Response::InitProducerId(it) => it.code,
        Response::AddPartitionsToTxn(it) | Response::TxnOffsetCommit(it) => it.topics[0].partitions[0].code,
        Response::AddOffsetsToTxn(it) => it.code,
        Response::Produce(it) => it.topics[0].partitions[0].code,
        Response::EndTxn(it) => it.code,
        _ => Code::UNKNOWN_SERVER_ERROR,
    }
}

pub(super) async fn transact(client: &Client) -> Result<(), Violation> {
    client.history().producers += 1;
    let outlived = client.history().transactions.outlived.pop();
    if let Some(identity) = outlived
        && has_passed(TransactionalProducer::of(client, identity).begin().await)?
    {
        return Err("a producer of the cluster before has written, as if to the second half of a transaction".into());
    }
    let idle = TransactionalProducer::new(client, "idle", TRANSACTION_TIMEOUT_MS).await?.identity;
    client.history().transactions.idle.push(idle);
    while !client.link.is_draining() {
        has_passed(TransactionalProducer::new(client, "busy", TRANSACTION_TIMEOUT_MS).await?.work().await)?;
    }
    has_passed(TransactionalProducer::new(client, "busy", TRANSACTION_TIMEOUT_MS).await?.begin().await)?;
    client.history().producers -= 1;
    Ok(())
}

/// Leaves a transaction open that would last for an hour.
pub(super) async fn abandon(client: &Client) -> Result<(), Violation> {
    has_passed(TransactionalProducer::new(client, "gone", 3_600_000).await?.begin().await).map(drop)
}

impl<'a> TransactionalProducer<'a> {
    fn of(client: &'a Client, identity: Identity) -> Self {
        Self {
            client,
            raises_epochs: client.link.id().is_multiple_of(2),
            identity,
            sequences: BTreeMap::new(),
            last_end: None,
        }
    }

    /// A busy producer has the id of one in the cluster before.
    async fn new(client: &'a Client, name: &str, timeout_ms: i32) -> Result<Self, Violation> {
        let id = format!("{name}-{}", if name == "busy" { client.link.id() % 100 } else { client.link.id() });
        let request = InitProducerIdRequest { transactional_id: Some(id.clone()), timeout_ms, ..Default::default() };
        match Self::of(client, Identity::default()).call(&Request::InitProducerId(request)).await {
            Ok(Response::InitProducerId(it)) => {
                Ok(Self::of(client, Identity { id, producer: it.producer, epoch: it.epoch }))
            }
            Err(Halt::Broken(violation)) => Err(violation),
            _ => Err("a new producer was fenced".into()),
        }
    }

    /// It gives up soon, so frozen members forward requests late.
    async fn attempt(&self, request: &Request) -> Result<Response, Stop> {
        let versions_back = i16::from(!self.raises_epochs);
        self.client.response_within(&self.client.send_older(request, versions_back), COMMIT_TIMEOUT_US).await
    }

    async fn call(&self, request: &Request) -> Result<Response, Halt> {
        let attempt = async || {
            let response = self.attempt(request).await?;
            match code_of(&response) {
                Code::CONCURRENT_TRANSACTIONS | Code::COORDINATOR_LOAD_IN_PROGRESS => Err(Stop::Lost),
                code if code == Code::PRODUCER_FENCED || code.fails_transaction() => Ok(None),
                code => check(code, "a transactional request").map(|()| Some(response)),
            }
        };
        self.client.retry(attempt).await?.ok_or(Halt::Fenced)
    }

    async fn work(&mut self) -> Result<(), Halt> {
        let link = &self.client.link;
        while !link.is_draining() {
            let mut number = self.begin().await?;
            match link.range(0, 100) {
                0..4 => number = self.be_replaced(number).await?,
                4..10 => self.repeat_last_end().await?,
                10..20 => self.client.pause(400_000).await,
                _ => {}
            }
            for _ in 0..link.range(0, 4) {
                self.write(number, link.pick(&PARTITIONS)).await?;
            }
            if link.chance(50) {
                self.add_offset(number).await?;
            }
            let commits = link.chance(65);
            self.client.history().transactions.all[number].may_commit = commits;
            self.end(commits).await?;
            self.client.history().required.transactions.extend(commits.then_some(number));
            if link.chance(50) {
                self.client.pause(150_000).await;
            }
        }
        Ok(())
    }

    /// Each transaction has a record in the log, which shows whether it was committed.
    async fn begin(&mut self) -> Result<usize, Halt> {
        let number = self.client.history().transactions.all.len();
        self.client.history().transactions.all.push(Transaction::default());
        self.write(number, (LOG, 0)).await.map(|()| number)
    }

    /// Goes on as a successor, and returns the number of its transaction.
    async fn be_replaced(&mut self, open: usize) -> Result<usize, Halt> {
        let successor = Self::new(self.client, "busy", TRANSACTION_TIMEOUT_MS).await?;
        let mut fenced = std::mem::replace(self, successor);
        let number = self.begin().await?;
        if has_passed(fenced.write(open, (LOG, 1)).await)? || has_passed(fenced.end(true).await)? {
            return Err(Violation(format!("the fenced producer of transaction {open} has written or committed")).into());
        }
        Ok(number)
    }

    /// As if the network had held up a copy, on a connection that the producer has left.
    async fn repeat_last_end(&self) -> Result<(), Violation> {
        let (Some(request), link) = (&self.last_end, &self.client.link) else { return Ok(()) };
        link.amqp_connection().gave_up = true;
        link.connected().await;
        let response = self.attempt(request).await;
        link.amqp_connection().gave_up = true;
        match response.is_ok_and(|it| code_of(&it) == Code::NONE) {
            true => Err("a late EndTxn has ended the next transaction".into()),
            false => Ok(()),
        }
    }

    async fn write(&mut self, number: usize, partition @ (topic, index): Partition) -> Result<(), Halt> {
        let (Identity { id, producer, epoch }, link) = (self.identity.clone(), &self.client.link);
        if !self.raises_epochs {
            let request = AddPartitionsToTxnRequest { id: id.clone(), producer, epoch, topics: only(topic, index) };
            self.call(&Request::AddPartitionsToTxn(request)).await?;
        }
        let (sequence, mut builder) = (self.sequences.get(&partition).copied().unwrap_or(0), Builder::default());
        let (record, key) = (MessageId { producer: number as u32, number: sequence as u64 }, link.range(0, KEYS) as u8);
        builder.header =
            BatchHeader { attributes: BatchHeader::TRANSACTIONAL, producer, epoch, sequence, ..builder.header };
        builder.push(0, Some(&[key]), Some(&encode_body(record, 0)), &[]);
        let batch = builder.finish(link.pick(&[Compression::None, Compression::Snappy]));
        let topics = only(topic, ToProduce { index, batches: Batches(vec![Placed { offset: 0, batch }]) });
        let request = ProduceRequest { transactional_id: Some(id), acks: -1, timeout_ms: TIMEOUT_MS, topics };
        if let Response::Produce(response) = self.call(&Request::Produce(request)).await? {
            let offset = response.topics[0].partitions[0].offset as u64;
            self.client.history().transactions.all[number].records.push(Written { partition, offset, key, id: record });
        }
        self.sequences.insert(partition, sequence + 1);
        link.amqp_connection().confirmed += 1;
        Ok(())
    }

    async fn add_offset(&self, number: usize) -> Result<(), Halt> {
        let (Identity { id, producer, epoch }, group) = (self.identity.clone(), number.to_string());
        self.client.history().transactions.all[number].has_offset = true;
        if !self.raises_epochs {
            let request = AddOffsetsToTxnRequest { id: id.clone(), producer, epoch, group: group.clone() };
            self.call(&Request::AddOffsetsToTxn(request)).await?;
        }
        let topics = only(LOG, ToCommitInTxn { offset: 1, ..Default::default() });
        let request = TxnOffsetCommitRequest { id, group, producer, epoch, topics, ..Default::default() };
        self.call(&Request::TxnOffsetCommit(request)).await.map(drop)
    }

    async fn end(&mut self, commits: bool) -> Result<(), Halt> {
        let Identity { id, producer, epoch } = self.identity.clone();
        let request = Request::EndTxn(EndTxnRequest { id, producer, epoch, commits });
        if let Response::EndTxn(next) = self.call(&request).await?
            && self.raises_epochs
        {
            (self.identity.producer, self.identity.epoch, self.sequences) =
                (next.producer, next.epoch, BTreeMap::new());
        }
        self.last_end = Some(request);
        Ok(())
    }
}
