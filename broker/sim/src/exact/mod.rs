//! Clients that know exactly which messages they must receive.
//!
//! Each client is written like an application: it sends a request, awaits the answer, and continues. Everything that it
//! receives is compared with the only correct result, whatever faults the members suffer: an order, a count, or a
//! message that must or must not be delivered again. A client that is the only one to know a queue's name knows the
//! whole state of that queue. So a mistake in routing, dispatch, prefetch, returns or confirms shows at the next step,
//! without a special check.
//!
//! | file | holds |
//! |---|---|
//! | `wire` | a connection from frames to channels, and what is checked of every frame |
//! | `amqp` | what client programs call: open, publish, get, await |
//! | `book` | what the only user of a queue knows of it |
//! | `owner`, `consuming` | client programs: the only user of a queue, without and with a consumer |
//! | `expiring` | a client program: the only user of a queue whose messages expire |
//! | `waiting` | a client program: the only user of queues that delay messages, and of queues that drop duplicates |
//! | `single` | a client program: several consumers, of which one is active |
//! | `grouped` | a client program: workers on a queue with message groups |
//! | `timed` | a client program: two consumers that must acknowledge in time, of which one never acknowledges |
//! | `leased` | a client program: the only user of a queue that is deleted when nobody uses it |
//! | `committing` | a client program: the only user of several queues, in transactions |
//! | `working` | a client program: a worker without confirms, under quotas |
//! | `combining`, `outlook` | a client program: the only user of queues with several features at once; what it knows of them |
//! | `binder`, `router` | one creates and removes routes, others publish along these routes through any member |
//! | `sharers` | several consumers that share queues and prefetches |
//! | `asker`, `answerer` | some ask, and get the answers without a queue; others answer |
//! | `mourner` | dead letters with several targets |
//! | `stream_writer`, `stream_reader`, `stream_worker` | clients of streams, which share a book ([`crate::streams`]) |
//! | `kafka` | Kafka clients, which share a book ([`crate::kafka`]) |
//! | `board` | what is known of routes and answers by all clients together |

pub mod amqp;
mod answerer;
mod asker;
mod binder;
pub mod board;
mod book;
mod combining;
mod committing;
mod consuming;
mod expiring;
mod grouped;
pub mod kafka;
mod leased;
mod mourner;
mod outlook;
mod owner;
mod router;
mod sharers;
mod single;
mod stream_reader;
mod stream_worker;
mod stream_writer;
mod timed;
mod waiting;
mod wire;
mod working;

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::Violation;
use crate::ledger::MessageId;
use crate::rng::Rng;
use amqp::{Amqp, Stop};
use board::Board;
use stream_writer::Streamer;
use wire::Wire;

pub use mourner::{AWAY, SOURCE};
pub use working::JOBS;

/// What an [`Exact`] client does. It is judged by its own program, not by a ledger.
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
    Mourner,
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
    /// Speaks Kafka's protocol.
    Kafka(kafka::Part),
    /// Reads a partition with Kafka transactions over AMQP.
    TransactionWatcher,
}

type Life = Pin<Box<dyn Future<Output = Result<(), Violation>>>>;

/// A client that knows exactly which messages it must receive: its connection, and the state of its program.
pub struct Exact {
    wire: Rc<RefCell<Wire>>,
    /// The running client program; `None` once it has ended.
    life: Option<Life>,
}

impl Exact {
    /// A client that has not connected yet.
    #[must_use]
    pub fn new(id: u32, program: Program, rng: Rng, board: Rc<RefCell<Board>>) -> Self {
        let wire = Rc::new(RefCell::new(Wire::new(id, rng)));
        let amqp = Amqp::over(wire.clone());
        let life: Life = match program {
            Program::Owner => Box::pin(owner::live(amqp)),
            Program::Binder => Box::pin(binder::live(amqp, board)),
            Program::Router => Box::pin(router::live(amqp, board)),
            Program::Sharers => Box::pin(sharers::live(amqp)),
            Program::Expiring => Box::pin(expiring::live(amqp)),
            Program::Single => Box::pin(single::live(amqp)),
            Program::Grouped => Box::pin(grouped::live(amqp)),
            Program::Waiting => Box::pin(waiting::live(amqp)),
            Program::Timed => Box::pin(timed::live(amqp, board)),
            Program::Leased => Box::pin(leased::live(amqp, board)),
            Program::Committing => Box::pin(committing::live(amqp)),
            Program::Working => Box::pin(working::live(amqp)),
            Program::Combining => Box::pin(combining::live(amqp)),
            Program::Mourner => Box::pin(mourner::live(amqp)),
            Program::Asker => Box::pin(asker::live(amqp, board)),
            Program::Answerer => Box::pin(answerer::live(amqp, board)),
            Program::StreamWriter => Box::pin(Streamer { amqp, board }.live(stream_writer::write)),
            Program::StreamReader => Box::pin(Streamer { amqp, board }.live(stream_reader::read)),
            Program::StreamRelay => Box::pin(Streamer { amqp, board }.live(stream_reader::relay)),
            Program::StreamWorker => Box::pin(Streamer { amqp, board }.live(stream_worker::work_a_while)),
            Program::TransactionWatcher => Box::pin(kafka::auditor::watch(amqp, board)),
            Program::Kafka(part) => Box::pin(kafka::Client::new(amqp, board).live(part)),
            Program::StreamAuditor => Box::pin(stream_reader::audit(Streamer { amqp, board })),
        };
        Self { wire, life: Some(life) }
    }

    /// Runs the client program until it must wait.
    fn go_on(&mut self) {
        let Some(life) = &mut self.life else { return };
        if let Poll::Ready(end) = life.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            self.life = None;
            if let Err(Violation(what)) = end {
                self.wire.borrow_mut().complain(what);
            }
        }
    }

    /// Handles a new connection.
    pub fn connected(&mut self, now_us: u64) {
        self.wire.borrow_mut().connected(now_us);
        self.go_on();
    }

    /// Handles the end of the connection.
    pub fn disconnected(&mut self) {
        self.wire.borrow_mut().disconnected();
        self.go_on();
    }

    /// Handles bytes from the broker.
    pub fn received(&mut self, now_us: u64, bytes: Bytes) {
        self.wire.borrow_mut().received(now_us, bytes);
        self.go_on();
    }

    /// Continues the client program at a later time.
    pub fn tick(&mut self, now_us: u64) {
        self.wire.borrow_mut().now_us = now_us;
        self.go_on();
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
    pub fn take_complaint(&mut self) -> Option<String> {
        self.wire.borrow_mut().complaint.take()
    }

    /// Returns descriptions of what the client did since the last check.
    pub fn take_notes(&mut self) -> Vec<String> {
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
