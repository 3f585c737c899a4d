//! Defines the Kafka-related jobs that run on background threads, because they would block the member's event loop.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, ReadError};
use holdfast_kafka::cleaner::Pass;
use holdfast_kafka::groups::PatternMatcher;
use holdfast_kafka::messages::ListedTransaction;
use holdfast_kafka::records::ProduceCheck;
use holdfast_machines::queue::{ClosedChunk, Payload};
use holdfast_machines::tenant_memory_accounts::Owner;

use super::ConnId;

/// The bytes of a log entry, or where they are.
#[derive(Debug)]
pub(crate) enum Content {
    Here(Bytes),
    OnDisk(Location),
}

/// An [`Owner`] that is cheap to keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Holder {
    pub vhost: Arc<str>,
    pub user: Arc<str>,
}

impl Holder {
    pub(crate) fn owner(&self) -> Owner<'_> {
        Owner { vhost: &self.vhost, user: &self.user }
    }
}

impl From<Owner<'_>> for Holder {
    fn from(owner: Owner<'_>) -> Holder {
        Holder { vhost: owner.vhost.into(), user: owner.user.into() }
    }
}

#[derive(Debug)]
pub(crate) enum Work {
    Check(ProduceCheck),
    Match(PatternMatcher),
    Select(PatternMatcher<ListedTransaction>),
}

/// A job that a client waits for. It does not use the disk.
#[derive(Debug)]
pub struct ClientJob {
    pub(crate) conn: ConnId,
    pub(crate) number: u64,
    pub(crate) holder: Holder,
    /// Ends when the connection drops its requests.
    pub(crate) interest: Weak<()>,
    pub(crate) work: Box<Work>,
    pub(crate) is_done: bool,
}

impl ClientJob {
    pub(super) fn is_awaited(&self) -> bool {
        self.interest.strong_count() > 0
    }

    pub fn step(&mut self) {
        self.is_done = match &mut *self.work {
            Work::Check(checking) => checking.step(),
            Work::Match(matching) => matching.step(),
            Work::Select(matching) => matching.step(),
        };
    }

    pub(super) fn finish(mut self) -> KafkaJobResult {
        while !self.is_done {
            self.step();
        }
        KafkaJobResult(JobOutcome::OfClient { conn: self.conn, number: self.number, work: self.work })
    }
}

#[derive(Debug)]
pub(crate) enum Job {
    OfClient(ClientJob),
    Clean { pass: Box<Pass>, chunk: ClosedChunk, payloads: Vec<(Payload, Content)> },
}

#[derive(Debug)]
pub(crate) enum JobOutcome {
    OfClient { conn: ConnId, number: u64, work: Box<Work> },
    Cleaned(Result<Box<Pass>, String>),
}

#[derive(Debug)]
pub struct KafkaJob(pub(crate) Box<Job>);

#[derive(Debug)]
pub struct KafkaJobResult(pub(crate) JobOutcome);

impl KafkaJob {
    /// # Errors
    /// No client waits for this job.
    pub fn of_client(self) -> Result<ClientJob, KafkaJob> {
        match *self.0 {
            Job::OfClient(job) => Ok(job),
            other @ Job::Clean { .. } => Err(KafkaJob(other.into())),
        }
    }

    pub fn run(self, reader: &impl EntryReader) -> KafkaJobResult {
        KafkaJobResult(match *self.0 {
            Job::OfClient(job) => return job.finish(),
            Job::Clean { mut pass, chunk, payloads } => {
                let read = |(payload, content)| match content {
                    Content::Here(bytes) => Ok((payload, bytes)),
                    Content::OnDisk(location) => reader.read(location).map(|bytes| (payload, bytes)),
                };
                let payloads: Result<Vec<_>, ReadError> = payloads.into_iter().map(read).collect();
                JobOutcome::Cleaned(match payloads {
                    Ok(payloads) => pass.take(chunk, &payloads).map(|()| pass).map_err(|error| error.to_string()),
                    // The journal has moved an entry meanwhile. The pass asks for this chunk again.
                    Err(ReadError::Gone { .. }) => Ok(pass),
                    Err(error) => Err(error.to_string()),
                })
            }
        })
    }
}
