//! A simulated idempotent Kafka producer, which imitates the error handling of either librdkafka or the Java client.

use std::collections::VecDeque;

use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Placed};
use holdfast_kafka::messages::{InitProducerIdRequest, ProduceRequest, ToProduce};
use holdfast_kafka::records::{Builder, Compression};
use holdfast_kafka::supported_apis::{Request, Response};

use super::{Client, Stop, TIMEOUT_MS, call, check, only};
use crate::Violation;
use crate::kafka::history_checker::{PARTITIONS, Record};

const KEYS: u64 = 120;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Library {
    Librdkafka,
    Java,
}

#[derive(Clone)]
struct Batch {
    sequence: i32,
    records: Vec<Record>,
    has_failed: bool,
}

struct Producer<'a> {
    client: &'a Client,
    library: Library,
    id: i64,
    epoch: i16,
    /// The next one of each partition.
    sequences: [i32; PARTITIONS.len()],
    next_number: u32,
    /// The partition of the open batches.
    at: usize,
    open: VecDeque<Batch>,
}

pub(super) async fn produce(client: &Client) -> Result<(), Violation> {
    client.history().producers += 1;
    let init = async || {
        let response = call!(client, InitProducerId, InitProducerIdRequest::default());
        check(response.code, "InitProducerId").map(|()| response)
    };
    let (link, identity) = (&client.link, client.retry(init).await?);
    let mut producer = Producer {
        client,
        library: if link.id().is_multiple_of(2) { Library::Java } else { Library::Librdkafka },
        id: identity.producer,
        epoch: identity.epoch,
        sequences: [0; PARTITIONS.len()],
        next_number: 0,
        at: 0,
        open: VecDeque::new(),
    };
    while !link.is_draining() {
        producer.at = link.pick(&[0, 1, 2, 2]);
        for _ in 0..link.pick(&[1, 1, 2, 5]) {
            let records = (0..link.range(1, 5)).map(|_| producer.new_record()).collect();
            producer.enqueue(records);
        }
        let (epoch, batches) = (producer.epoch, producer.open.clone());
        client.retry(async || producer.flush().await).await?;
        // A second time, as after responses that were lost.
        if link.chance(5) && producer.epoch == epoch {
            producer.open = batches;
            client.retry(async || producer.flush().await).await?;
        }
        client.pause(200_000).await;
    }
    client.history().producers -= 1;
    Ok(())
}

impl Producer<'_> {
    fn new_record(&mut self) -> Record {
        let (link, number) = (&self.client.link, self.next_number);
        self.next_number += 1;
        Record { producer: link.id(), number, key: link.range(0, KEYS) as u8, is_tombstone: link.chance(25) }
    }

    fn enqueue(&mut self, records: Vec<Record>) {
        let sequence = self.sequences[self.at];
        self.sequences[self.at] += records.len() as i32;
        self.open.push_back(Batch { sequence, records, has_failed: false });
    }

    /// The open batches count as new ones afterwards, whether they are stored or not.
    fn raise_epoch(&mut self) {
        (self.epoch, self.sequences) = (self.epoch + 1, [0; PARTITIONS.len()]);
        std::mem::take(&mut self.open).into_iter().for_each(|batch| self.enqueue(batch.records));
    }

    fn request(&self, batch: &Batch) -> Request {
        let (link, mut builder, (topic, index)) = (&self.client.link, Builder::default(), PARTITIONS[self.at]);
        let header = &mut builder.header;
        (header.producer, header.epoch, header.sequence) = (self.id, self.epoch, batch.sequence);
        for record in &batch.records {
            let value = (!record.is_tombstone).then(|| vec![record.key; record.number as usize * 37 % 200]);
            let timestamp = i64::from(record.producer) << 32 | i64::from(record.number);
            builder.push(timestamp, Some(&[record.key]), value.as_deref(), &[]);
        }
        let batch = builder.finish(link.pick(&[Compression::None, Compression::Snappy]));
        let topics = only(topic, ToProduce { index, batches: Batches(vec![Placed { offset: 0, batch }]) });
        Request::Produce(ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topics })
    }

    /// Sends the open batches, and removes those before the first failure. Fails unless none is left.
    async fn flush(&mut self) -> Result<(), Stop> {
        let client = self.client;
        let is_careful = self.library == Library::Java && self.open.front().is_some_and(|it| it.has_failed);
        let at_once = if is_careful { 1 } else { self.open.len() };
        let headers: Vec<_> = self.open.iter().take(at_once).map(|batch| client.send(&self.request(batch))).collect();
        let (mut kept, mut needs_epoch) = (0, false);
        for header in headers {
            let Response::Produce(response) = client.response(&header).await? else { continue };
            let produced = &response.topics[0].partitions[0];
            match (produced.code, self.library) {
                (Code::NONE, _) => self.acknowledged(&self.open[kept], produced.offset as u64)?,
                // For the first open batch, this means that the stream has lost an earlier one, which fails the run.
                (Code::OUT_OF_ORDER_SEQUENCE_NUMBER, Library::Librdkafka) if kept > 0 => needs_epoch = true,
                (Code::OUT_OF_ORDER_SEQUENCE_NUMBER, Library::Java) if kept > 0 => {}
                (code, _) => {
                    if let Err(broken @ Stop::Broken(_)) = check(code, "Produce") {
                        return Err(broken);
                    }
                }
            }
            if produced.code == Code::NONE && kept == 0 {
                self.open.pop_front();
            } else {
                self.open[kept].has_failed = true;
                kept += 1;
            }
        }
        if needs_epoch {
            self.raise_epoch();
        }
        if self.open.is_empty() { Ok(()) } else { Err(Stop::Lost) }
    }

    fn acknowledged(&self, batch: &Batch, first: u64) -> Result<(), Stop> {
        self.client.link.amqp_connection().confirmed += batch.records.len() as u64;
        let note =
            |(offset, record): (u64, &Record)| self.client.history().add_record(PARTITIONS[self.at], offset, *record);
        (first..).zip(&batch.records).try_for_each(note).map_err(Stop::from)
    }
}
