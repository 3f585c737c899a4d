//! Simulated clients that check each response and delivery against an exact model of their queues.
//!
//! Each client is written like an application: it sends a request, awaits the answer, and continues. Everything that it
//! receives is compared with the only correct result, whatever faults the members suffer: an order, a count, or a
//! message that must or must not be delivered again. A client that is the only one to know a queue's name knows the
//! whole state of that queue. So a mistake in routing, dispatch, prefetch, returns or confirms shows at the next step,
//! without a special check.
//!
//! | file | holds |
//! |---|---|
//! | `amqp_connection` | a connection from frames to channels, and what is checked of every frame |
//! | `amqp_api` | what client programs call: open, publish, get, await |
//! | `queue_model` | what the only user of a queue knows of it |
//! | `queue_operations`, `consumer_prefetch` | client programs: the only user of a queue, without and with a consumer |
//! | `message_ttl` | a client program: the only user of a queue whose messages expire |
//! | `delay_and_dedup` | a client program: the only user of queues that delay messages, and of queues that drop duplicates |
//! | `single_active_consumer` | a client program: several consumers, of which one is active |
//! | `message_groups` | a client program: workers on a queue with message groups |
//! | `selectors` | a client program: consumers with selectors and JMS groups |
//! | `consumer_timeout` | a client program: two consumers that must acknowledge in time, of which one never acknowledges |
//! | `queue_expiry` | a client program: the only user of a queue that is deleted when nobody uses it |
//! | `amqp_transactions` | a client program: the only user of several queues, in transactions |
//! | `job_worker` | a client program: a worker without confirms, under quotas |
//! | `feature_combinations`, `possible_queue_states` | a client program: the only user of queues with several features at once; what it knows of them |
//! | `queue_and_binding_churn`, `publish_routing` | one creates and removes routes, others publish along these routes through any member |
//! | `shared_prefetch` | several consumers that share queues and prefetches |
//! | `rpc_client`, `rpc_server` | some ask, and get the answers without a queue; others answer |
//! | `dead_letters` | dead letters with several targets |
//! | `stream_writer`, `stream_reader`, `named_stream_consumer` | clients of streams, which share a history ([`crate::streams`]) |
//! | `clients_among_jobs` | a publisher and consumers whose messages jobs take, which share a history ([`crate::jobs`]) |
//! | `kafka` | Kafka clients, which share a history ([`crate::kafka`]) |
//! | `shared_routing_model` | what is known of routes and answers by all clients together |

pub mod amqp_api;
mod amqp_connection;
mod amqp_transactions;
mod clients_among_jobs;
mod consumer_prefetch;
mod consumer_timeout;
mod dead_letters;
mod delay_and_dedup;
mod feature_combinations;
mod job_worker;
pub mod kafka;
mod message_groups;
mod message_ttl;
mod named_stream_consumer;
mod possible_queue_states;
mod publish_routing;
mod queue_and_binding_churn;
mod queue_expiry;
mod queue_model;
mod queue_operations;
mod rpc_client;
mod rpc_server;
mod selectors;
mod shared_prefetch;
pub mod shared_routing_model;
mod single_active_consumer;
mod stream_reader;
mod stream_writer;

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::Violation;
use crate::ledger::MessageId;
use crate::rng::Rng;
use amqp_api::{Amqp, Stop};
use amqp_connection::AmqpConnection;
use shared_routing_model::SharedModel;
use stream_writer::StreamClient;

pub use dead_letters::{AWAY, SOURCE};
pub use job_worker::JOBS;

/// What an [`ModelClient`] client does. It is judged by its own program, not by a ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// Uses queues that nobody else uses, in every way.
    Owner,
    /// Declares, binds, unbinds and deletes queues, and empties them.
    Binder,
    /// Publishes to the routes of binders.
    Router,
    /// Consumes from several queues at the same time.
    Sharers,
    /// Publishes messages that expire.
    Expiring,
    /// Consumes from a queue with a single active consumer.
    Single,
    /// Consumes from a queue with message groups.
    Grouped,
    /// Consumes with selectors and JMS groups.
    Selecting,
    /// Publishes delayed messages and duplicates, and returns messages to a queue that delays them.
    Waiting,
    /// Has two consumers that must acknowledge in time, of which one never acknowledges.
    Timed,
    /// Uses a queue that is deleted when nobody uses it.
    Leased,
    /// Publishes and acknowledges in transactions.
    Committing,
    /// Publishes results without confirms, and acknowledges their jobs.
    Working,
    /// Uses queues with several features at once, and publishes in every way.
    Combining,
    /// Refuses messages whose queue has a dead-letter exchange with several queues.
    DeadLetterChecker,
    /// Asks, and gets the answers without a queue.
    Asker,
    /// Answers the requests of askers.
    Answerer,
    /// Publishes to streams.
    StreamWriter,
    /// Reads streams from every kind of start.
    StreamReader,
    /// Publishes a result for each message of a stream.
    StreamRelay,
    /// Reads a stream as a named consumer.
    StreamWorker,
    /// Reads all streams at the end of the run.
    StreamAuditor,
    /// Publishes the messages that jobs select.
    PublisherForJobs,
    /// Consumes from a source or a target of jobs.
    ConsumerAmongJobs(crate::jobs::queues::Queue),
    /// Speaks Kafka's protocol.
    Kafka(kafka::KafkaRole),
    /// Reads a partition with Kafka transactions over AMQP.
    TransactionWatcher,
}

type ProgramFuture = Pin<Box<dyn Future<Output = Result<(), Violation>>>>;

/// A client that knows exactly which messages it must receive: its connection, and the state of its program.
pub struct ModelClient {
    wire: Rc<RefCell<AmqpConnection>>,
    /// The running client program; `None` once it has ended.
    life: Option<ProgramFuture>,
}

impl ModelClient {
    /// A client that has not connected yet.
    #[must_use]
    pub fn new(id: u32, program: Program, rng: Rng, shared_model: Rc<RefCell<SharedModel>>) -> Self {
        let wire = Rc::new(RefCell::new(AmqpConnection::new(id, rng)));
        let amqp = Amqp::over(wire.clone());
        let life: ProgramFuture = match program {
            Program::Owner => Box::pin(queue_operations::live(amqp)),
            Program::Binder => Box::pin(queue_and_binding_churn::live(amqp, shared_model)),
            Program::Router => Box::pin(publish_routing::live(amqp, shared_model)),
            Program::Sharers => Box::pin(shared_prefetch::live(amqp)),
            Program::Expiring => Box::pin(message_ttl::live(amqp)),
            Program::Single => Box::pin(single_active_consumer::live(amqp)),
            Program::Grouped => Box::pin(message_groups::live(amqp)),
            Program::Selecting => Box::pin(selectors::live(amqp)),
            Program::Waiting => Box::pin(delay_and_dedup::live(amqp)),
            Program::Timed => Box::pin(consumer_timeout::live(amqp, shared_model)),
            Program::Leased => Box::pin(queue_expiry::live(amqp, shared_model)),
            Program::Committing => Box::pin(amqp_transactions::live(amqp)),
            Program::Working => Box::pin(job_worker::live(amqp)),
            Program::Combining => Box::pin(feature_combinations::live(amqp)),
            Program::DeadLetterChecker => Box::pin(dead_letters::live(amqp)),
            Program::Asker => Box::pin(rpc_client::live(amqp, shared_model)),
            Program::Answerer => Box::pin(rpc_server::live(amqp, shared_model)),
            Program::StreamWriter => Box::pin(StreamClient { amqp, shared_model }.live(stream_writer::write)),
            Program::StreamReader => Box::pin(StreamClient { amqp, shared_model }.live(stream_reader::read)),
            Program::StreamRelay => Box::pin(StreamClient { amqp, shared_model }.live(stream_reader::relay)),
            Program::StreamWorker => {
                Box::pin(StreamClient { amqp, shared_model }.live(named_stream_consumer::work_a_while))
            }
            Program::PublisherForJobs => Box::pin(clients_among_jobs::Client { amqp, shared_model }.publish()),
            Program::ConsumerAmongJobs(queue) => {
                Box::pin(clients_among_jobs::Client { amqp, shared_model }.consume(queue))
            }
            Program::TransactionWatcher => Box::pin(kafka::read_committed::watch(amqp, shared_model)),
            Program::Kafka(part) => Box::pin(kafka::Client::new(amqp, shared_model).live(part)),
            Program::StreamAuditor => Box::pin(stream_reader::audit(StreamClient { amqp, shared_model })),
        };
        Self { wire, life: Some(life) }
    }

    /// Runs the client program until it must wait.
    fn resume(&mut self) {
        let Some(life) = &mut self.life else { return };
        if let Poll::Ready(end) = life.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            self.life = None;
            if let Err(Violation(what)) = end {
                self.wire.borrow_mut().report_violation(what);
            }
        }
    }

    /// Handles a new connection.
    pub fn connected(&mut self, now_us: u64) {
        self.wire.borrow_mut().connected(now_us);
        self.resume();
    }

    /// Handles the end of the connection.
    pub fn disconnected(&mut self) {
        self.wire.borrow_mut().disconnected();
        self.resume();
    }

    /// Handles bytes from the broker.
    pub fn received(&mut self, now_us: u64, bytes: Bytes) {
        self.wire.borrow_mut().received(now_us, bytes);
        self.resume();
    }

    /// Continues the client program at a later time.
    pub fn tick(&mut self, now_us: u64) {
        self.wire.borrow_mut().now_us = now_us;
        self.resume();
    }

    /// From now on, the client program finishes what it has begun, and begins nothing new.
    pub fn drain(&mut self) {
        self.wire.borrow_mut().is_draining = true;
    }

    /// True if the client program has received everything that it must, and has ended.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.life.is_none()
    }

    /// Since when the client program has waited for something that the broker must send without a further request.
    #[must_use]
    pub fn stuck_since(&self) -> Option<u64> {
        self.wire.borrow().stuck_since()
    }

    /// Describes what the client program waits for.
    #[must_use]
    pub fn waits_for(&self) -> String {
        self.wire.borrow().waits_for().to_owned()
    }

    /// Bytes to send.
    pub fn take_outgoing(&mut self) -> Option<Bytes> {
        self.wire.borrow_mut().take_outgoing()
    }

    /// True if the client program wants its connection closed.
    #[must_use]
    pub fn wants_to_close(&self) -> bool {
        self.wire.borrow().gave_up
    }

    /// Returns the broken promise that the client noticed, if any.
    pub fn take_violation(&mut self) -> Option<String> {
        self.wire.borrow_mut().complaint.take()
    }

    /// Returns descriptions of what the client did since the last check.
    pub fn take_trace_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.wire.borrow_mut().notes)
    }

    /// Returns the messages that were confirmed since the last check and that nobody can have consumed yet, so they
    /// must be on disks.
    pub fn take_confirms(&mut self) -> Vec<MessageId> {
        std::mem::take(&mut self.wire.borrow_mut().confirms)
    }

    /// Messages confirmed so far.
    #[must_use]
    pub fn confirmed(&self) -> u64 {
        self.wire.borrow().confirmed
    }
}

/// Returns true if the client program's part on one connection was completed, and false if the connection was lost.
fn lasted(outcome: Result<(), Stop>) -> Result<bool, Violation> {
    match outcome {
        Ok(()) => Ok(true),
        Err(Stop::Lost) => Ok(false),
        Err(Stop::Broken(what)) => Err(Violation(what)),
    }
}
