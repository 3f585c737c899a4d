//! The broker's side of one OpenWire connection, which carries out the client's commands in order.

use bytes::BytesMut;
use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_session::adapter::amqp1_links::LinkEvent;
use holdfast_session::adapter::{Event, ProtocolAdapter, Session, Step};
use holdfast_session::{Needs, Refusal, Reply};

use crate::codec::{
    Command, ConnectionError, ConnectionInfo, Destination, ErrorResponse, Header, KeepAlive, ObjectId, ProducerInfo,
    Remove, Response,
};
use crate::consumer_lifecycle::Consumers;
use crate::error::{Class, JmsError, required};
use crate::frame_reader::{Frame, FrameReader};
use crate::handshake::Client;
use crate::producers::{Producers, Publication, too_large};
use crate::replay::Replay;
use crate::temporary_destinations::TemporaryDestinations;
use crate::transactions::Transactions;

/// Carries the sends outside transactions, in confirm mode. It makes no call that could fail.
pub(crate) const PUBLISH_CHANNEL: u16 = 1;
/// Carries the calls for which a command waits.
pub(crate) const CONTROL_CHANNEL: u16 = 2;
pub(crate) const FIRST_FREE_CHANNEL: u16 = 3;
/// Enough for the longest password or token that the protocol can carry.
const MAX_LOGIN_FRAME_BYTES: usize = 68 << 10;
/// What a frame may have besides a message's body.
const MAX_ENVELOPE_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd)]
pub(crate) enum Phase {
    #[default]
    Negotiating,
    Negotiated,
    LoggedIn,
    Open,
}

/// How the current command continues once its calls have ended.
#[derive(Debug)]
pub(crate) enum Continuation {
    Respond,
    Claim(ConnectionInfo),
    Open,
    AddProducer(ProducerInfo),
    Publish(Box<Publication>),
    /// The consumer on this channel may get messages.
    StartConsumer(u16),
    AddTemporary(Destination),
    DeleteSubscription(ShortStr),
    /// It waits for the running commits, which need their consumers.
    Remove(Remove),
    /// It waits for the running sends and commits.
    LogOut,
    LoggedOut,
    Close,
}

#[derive(Debug)]
pub(crate) enum Progress {
    Done,
    /// The next command waits too.
    Waits(Continuation),
    /// The next command may begin, and whatever finishes this one responds.
    Overlaps,
}

/// The state of one connection. Pass it to the session's `Connection::set_adapter`.
#[derive(Debug, Default)]
pub struct OpenWire {
    reader: FrameReader,
    pub(crate) phase: Phase,
    pub(crate) client: Client,
    /// The time since 1970 at which the session's clock showed 0.
    epoch_ms: i64,
    /// Of the current command.
    pub(crate) current: Header,
    /// The channels for whose calls it waits.
    pub(crate) awaited: Vec<u16>,
    pub(crate) continuation: Option<Continuation>,
    /// The error of one of those calls.
    failure: Option<Refusal>,
    /// Whether the queue that was described last exists.
    pub(crate) has_found_queue: bool,
    pub(crate) producers: Producers,
    pub(crate) consumers: Consumers,
    pub(crate) transactions: Transactions,
    pub(crate) temporary: TemporaryDestinations,
    pub(crate) replay: Option<Replay>,
    /// Ends the connection once the current command has its response.
    pub(crate) ending: Option<Refusal>,
}

/// A client cannot be told to drop what it has prefetched, or to subscribe again. One with failover does both when it
/// loses its connection.
pub(crate) fn consumer_lost(reason: &str) -> Refusal {
    Refusal::new(ReplyCode::ConnectionForced, format!("a consumer has ended, so connect again: {reason}"))
}

impl OpenWire {
    /// Both arguments name the present: in milliseconds since 1970, and on the session's clock.
    pub fn new(wall_ms: u64, now_us: u64) -> Self {
        let epoch_ms = wall_ms.cast_signed() - (now_us / 1000).cast_signed();
        Self { epoch_ms, consumers: Consumers::new(wall_ms), ..Self::default() }
    }

    pub(crate) fn wall_ms(&self, session: &Session) -> i64 {
        self.epoch_ms + (session.now_us() / 1000).cast_signed()
    }

    pub(crate) fn wait_for(&mut self, channel: u16, continuation: Continuation) -> Progress {
        self.awaited.push(channel);
        Progress::Waits(continuation)
    }

    /// The error of a command that wants no response goes to the application's `ExceptionListener`.
    pub(crate) fn respond(&self, request: Header, result: Result<(), JmsError>, session: &mut Session) {
        let (header, to) = (Header::default(), request.id);
        let exception = result.err().map(|error| error.into_exception(self.client.jms_package()));
        let response = match (request.wants_response, exception) {
            (false, None) => return,
            (true, None) => Command::Response(Response { header, to }),
            (true, exception) => Command::ErrorResponse(ErrorResponse { header, to, exception }),
            (false, exception) => Command::ConnectionError(ConnectionError { header, exception, connection: None }),
        };
        session.write(&response.encode());
    }

    fn execute(&mut self, command: Command, session: &mut Session) -> Result<Progress, JmsError> {
        match command {
            Command::KeepAlive(KeepAlive { header }) => {
                if header.wants_response {
                    session.write(&Command::KeepAlive(KeepAlive::default()).encode());
                }
                Ok(Progress::Overlaps)
            }
            Command::ConnectionControl(_) => Ok(Progress::Done),
            // A client that fails over during a rollback replays the response that it made up for itself.
            Command::Response(_) => Ok(Progress::Overlaps),
            Command::Shutdown(_) => Ok(Progress::Waits(Continuation::Close)),
            Command::Remove(remove) => Ok(Progress::Waits(Continuation::Remove(remove))),
            Command::Connection(info) if self.phase == Phase::LoggedIn => self.log_in_again(&info, session),
            _ if self.phase != Phase::Open => {
                Err(Class::IllegalState
                    .error("the connection was removed, or its client id was refused: set a client id"))
            }
            // A client repeats it if its `connectResponseTimeout` has passed.
            Command::Connection(info) if info.client_id.as_deref() == self.no_local_id() => Ok(Progress::Done),
            Command::Session(_) => Ok(Progress::Done),
            Command::Producer(info) => self.check_producer(info, session),
            Command::Message(message) => Ok(self.send(*message, session)),
            Command::Consumer(info) => self.add_consumer(*info, session),
            Command::ConsumerControl(control) => self.consumers.set_prefetch(&control),
            Command::Pull(pull) => self.consumers.pull(pull, session),
            Command::Ack(ack) => self.acknowledge(&ack, session),
            Command::Transaction(info) => self.transact(&info, session),
            Command::Destination(info) => self.change_destination(info, session),
            Command::RemoveSubscription(info) => self.find_subscription(&info, session),
            _ => Err(Class::IllegalState.error("this command is not for an open connection to a broker")),
        }
    }

    fn resume(&mut self, continuation: Continuation, session: &mut Session) -> Result<Progress, JmsError> {
        match continuation {
            Continuation::Respond | Continuation::LoggedOut => {}
            Continuation::LogOut => return Ok(self.log_out(session)),
            Continuation::Claim(info) => return self.claim(&info, session),
            Continuation::Open => self.phase = Phase::Open,
            Continuation::AddProducer(info) => self.producers.add(&info)?,
            Continuation::Publish(publication) => return Ok(self.publish(*publication, session)),
            Continuation::StartConsumer(channel) => return Ok(self.consumers.start(channel, &self.current, session)),
            Continuation::AddTemporary(destination) => self.temporary.add_own(&destination),
            Continuation::DeleteSubscription(queue) => return self.delete_subscription(queue, session),
            Continuation::Remove(remove) => return self.remove(remove, session),
            Continuation::Close => {
                session.close();
                return Ok(Progress::Overlaps);
            }
        }
        Ok(Progress::Done)
    }

    /// Undoes what a command has begun before one of its calls failed.
    fn abandon(&mut self, continuation: Continuation, refusal: Refusal, session: &mut Session) -> Result<(), Refusal> {
        let error = match continuation {
            Continuation::Open if self.client.is_reconnect => return Err(refusal),
            Continuation::Open if refusal.code == ReplyCode::ResourceLocked => {
                Class::InvalidClientId.error(refusal.text)
            }
            Continuation::Publish(publication) => {
                self.end_send(publication.receipt, Err(refusal.into()), session);
                return Ok(());
            }
            // What is left ends with the socket.
            Continuation::LoggedOut => {
                self.continuation = Some(Continuation::Close);
                return Ok(());
            }
            Continuation::StartConsumer(channel) => self.consumer_refused(channel, refusal.into(), session),
            _ => refusal.into(),
        };
        self.advance(Err(error), session);
        Ok(())
    }

    fn advance(&mut self, progress: Result<Progress, JmsError>, session: &mut Session) {
        match progress {
            Ok(Progress::Waits(continuation)) => self.continuation = Some(continuation),
            Ok(Progress::Overlaps) => {}
            ended => self.respond(self.current.clone(), ended.map(drop), session),
        }
    }

    fn remove(&mut self, remove: Remove, session: &mut Session) -> Result<Progress, JmsError> {
        let object = required("object", remove.object)?;
        self.producers.remove(&object);
        self.remove_consumers(&object, remove.last_delivered, session);
        Ok(Progress::Waits(match object {
            ObjectId::Connection(_) if self.phase == Phase::Open && self.client.has_own_id => Continuation::LogOut,
            ObjectId::Connection(_) => Continuation::Close,
            _ => Continuation::Respond,
        }))
    }

    fn must_wait(&mut self, session: &Session) -> bool {
        self.awaited.retain(|channel| session.is_waiting(*channel));
        let waits_for_commit = match &self.continuation {
            Some(Continuation::Remove(Remove { object: Some(object), .. })) => {
                self.consumers.channels_of(object).any(|channel| self.transactions.is_settling(channel))
            }
            Some(Continuation::Close) => self.transactions.is_committing(),
            Some(Continuation::LogOut) => self.transactions.is_committing() || self.producers.is_sending(),
            _ => false,
        };
        self.producers.must_pause(session)
            || waits_for_commit
            || !self.awaited.is_empty()
            || self.transactions.is_busy()
    }

    fn read(&mut self, input: &mut BytesMut, session: &mut Session) -> Result<Step, Refusal> {
        let is_logged_in = self.phase >= Phase::LoggedIn;
        let max_bytes = match is_logged_in {
            true => session.config().message_max_bytes as usize + MAX_ENVELOPE_BYTES,
            false => MAX_LOGIN_FRAME_BYTES,
        };
        match self.reader.next_frame(input, max_bytes)? {
            None => {
                self.replay.iter_mut().for_each(Replay::input_ended);
                return Ok(Step::NeedsInput);
            }
            Some(frame) if !is_logged_in => self.greet(frame, session)?,
            Some(Frame::Whole(header, command)) => {
                self.replay.take_if(|replay| !replay.add(header.id, session.now_us()));
                self.current = header;
                let progress = self.execute(command, session);
                self.advance(progress, session);
            }
            Some(Frame::TooLarge(header)) => {
                if !header.wants_response {
                    // It may have been a part of any of them.
                    self.transactions.fail_all(&too_large(session));
                }
                self.respond(header, Err(too_large(session)), session);
            }
        }
        self.ending.take().map_or(Ok(Step::Again), Err)
    }

    fn link_event(&mut self, channel: u16, event: LinkEvent, session: &mut Session) -> Result<(), Refusal> {
        let deleted = || Class::InvalidDestination.error("the queue of a message was just deleted: send it again");
        match event {
            LinkEvent::Returned if channel == PUBLISH_CHANNEL => self.producers.fail_next(deleted()),
            LinkEvent::Returned => self.transactions.fail_commit(channel, deleted()),
            LinkEvent::Refused(refusal) if channel == PUBLISH_CHANNEL => self.producers.fail_next(refusal.into()),
            LinkEvent::Resolved { number, is_stored } => self.resolved(number, is_stored, session),
            LinkEvent::Replied { reply: Reply::Queue(found), .. } => self.has_found_queue = found.is_some(),
            LinkEvent::Replied { reply: Reply::Browsed(page), .. } => self.consumers.browsed(channel, page, session),
            LinkEvent::Drained => {
                if let Some(creation) = self.consumers.drained(channel, session) {
                    self.respond(creation, Ok(()), session);
                }
            }
            LinkEvent::TimedOut { .. } => {
                return Err(consumer_lost("a message was not acknowledged within the consumer timeout"));
            }
            LinkEvent::TemporaryQueues(queues) => self.temporary.update(queues),
            _ => {}
        }
        Ok(())
    }

    fn channel_failed(&mut self, channel: u16, refusal: Refusal) -> Result<(), Refusal> {
        if self.consumers.is_running(channel) {
            return Err(consumer_lost(&refusal.text));
        } else if channel == PUBLISH_CHANNEL {
            return Err(refusal);
        } else if self.awaited.contains(&channel) {
            self.failure = Some(refusal);
        } else {
            self.transactions.channel_failed(channel, refusal.into());
        }
        Ok(())
    }
}

impl ProtocolAdapter for OpenWire {
    fn web_name(&self) -> &'static str {
        "OpenWire"
    }

    fn subprotocols(&self) -> &'static [&'static str] {
        &[]
    }

    fn event(&mut self, event: Event, session: &mut Session) -> Result<(), Refusal> {
        match event {
            Event::LoggedIn => self.logged_in(session),
            Event::Delivered { channel, tag, redelivered, message, .. } => {
                self.temporary.advise_of_changes(session);
                self.consumers.deliver(channel, tag, redelivered, &message, session)
            }
            Event::Link { channel, event } => self.link_event(channel, event, session)?,
            Event::Cancelled { channel } if self.consumers.needs_queue(channel) => {
                return Err(consumer_lost("its queue was deleted, or may no longer be read"));
            }
            Event::ChannelFailed { channel, refusal } => self.channel_failed(channel, refusal)?,
            Event::Heartbeat => session.write(&Command::KeepAlive(KeepAlive::default()).encode()),
            Event::Closed => self.respond(self.current.clone(), Ok(()), session),
            Event::Failed(refusal) => self.failed(refusal, session),
            Event::Cancelled { .. } | Event::Confirmed { .. } | Event::Declared { .. } | Event::Mqtt { .. } => {}
        }
        Ok(())
    }

    fn step(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, Refusal> {
        self.advance_commits(session);
        let step = if self.temporary.owes_advisories() && session.may_work() {
            self.temporary.advise_next(session);
            Step::Again
        } else if self.must_wait(session) || self.temporary.owes_advisories() {
            Step::Waits
        } else if let Some(continuation) = self.continuation.take() {
            if let Some(refusal) = self.failure.take() {
                self.abandon(continuation, refusal, session)?;
            } else {
                let progress = self.resume(continuation, session);
                self.advance(progress, session);
            }
            Step::Again
        } else {
            input.map_or(Ok(Step::Waits), |input| self.read(input, session))?
        };
        // Acknowledgements that arrive together share one grant.
        if step != Step::Again {
            self.consumers.ask_for_messages(session);
        }
        Ok(step)
    }

    fn has_pending_writes(&self) -> bool {
        matches!(self.continuation, Some(Continuation::Publish(_))) || self.transactions.is_committing()
    }

    fn needs(&self) -> Needs {
        Needs {
            credit: true,
            individual_results: true,
            original_form: true,
            encoded_strings: true,
            uncounted_releases: true,
            retriable_limits: true,
            ..Needs::default()
        }
    }

    fn nacks(&self, _channel: u16, publish: Option<u64>) -> bool {
        publish.is_none_or(|number| self.producers.is_awaited(number))
    }

    fn no_local_id(&self) -> Option<&str> {
        Some(self.client.client_id.as_str())
    }

    fn connection_id(&self) -> Option<&str> {
        Some(self.client.connection_id.as_str())
    }

    fn prefetch(&self, channel: u16) -> Option<u16> {
        self.consumers.prefetch(channel)
    }

    fn earliest_close_us(&self) -> u64 {
        self.client.earliest_close_us
    }

    fn deadline_us(&self) -> Option<u64> {
        self.consumers.deadline_us().into_iter().chain(self.producers.paused_until_us()).min()
    }

    fn assembling_bytes(&self) -> usize {
        let waiting = if let Some(Continuation::Publish(it)) = &self.continuation { it.size_bytes() } else { 0 };
        self.transactions.size_bytes() + waiting
    }

    fn lasting_bytes(&self) -> usize {
        let replay = self.replay.as_ref().map_or(0, Replay::size_bytes);
        self.producers.size_bytes() + self.consumers.size_bytes() + self.temporary.size_bytes() + replay
    }
}
