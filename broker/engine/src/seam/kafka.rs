//! Work for Kafka clients that takes too long for the core thread.

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, ReadError};
use holdfast_kafka::cleaner::Pass;
use holdfast_kafka::messages::ProduceRequest;
use holdfast_kafka::records::CheckedProduce;
use holdfast_queue::queue::{ClosedChunk, Payload};

use super::ConnId;

/// The bytes of a log entry, or where they are.
#[derive(Debug)]
pub(crate) enum Content {
    Here(Bytes),
    OnDisk(Location),
}

#[derive(Debug)]
pub(crate) enum Job {
    Check { conn: ConnId, number: u64, request: ProduceRequest, version: i16 },
    Clean { pass: Box<Pass>, chunk: ClosedChunk, payloads: Vec<(Payload, Content)> },
}

#[derive(Debug)]
pub(crate) enum Done {
    Checked { conn: ConnId, number: u64, request: CheckedProduce },
    Cleaned(Result<Box<Pass>, String>),
}

#[derive(Debug)]
pub struct KafkaJob(pub(crate) Box<Job>);

#[derive(Debug)]
pub struct KafkaDone(pub(crate) Done);

impl KafkaJob {
    /// Whether a client waits for it. Such a job does not use the disk.
    pub fn is_urgent(&self) -> bool {
        matches!(*self.0, Job::Check { .. })
    }

    pub fn run(self, reader: &impl EntryReader) -> KafkaDone {
        KafkaDone(match *self.0 {
            Job::Check { conn, number, request, version } => {
                Done::Checked { conn, number, request: request.check(version) }
            }
            Job::Clean { mut pass, chunk, payloads } => {
                let read = |(payload, content)| match content {
                    Content::Here(bytes) => Ok((payload, bytes)),
                    Content::OnDisk(location) => reader.read(location).map(|bytes| (payload, bytes)),
                };
                let payloads: Result<Vec<_>, ReadError> = payloads.into_iter().map(read).collect();
                Done::Cleaned(match payloads {
                    Ok(payloads) => pass.take(chunk, &payloads).map(|()| pass).map_err(|error| error.to_string()),
                    // The journal has moved an entry meanwhile. The pass asks for this chunk again.
                    Err(ReadError::Gone { .. }) => Ok(pass),
                    Err(error) => Err(error.to_string()),
                })
            }
        })
    }
}
