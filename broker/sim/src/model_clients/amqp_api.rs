//! The asynchronous AMQP client API that simulated clients use to talk to the broker.
//!
//! A call that awaits a response fails with [`Stop::Lost`] if the connection is lost.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use holdfast_amqp_codec::{
    BasicProperties, ContentHeader, FieldTable, Method, ShortStr, write_body_frame, write_frame_end,
};

use super::amqp_connection::{AmqpConnection, Channel as Opened, Outcome, Pending, ReceivedMessage};
use crate::Violation;
use crate::ledger::{MessageId, encode_body};

/// Most bodies are smaller than this.
const SMALL_BODY_BYTES: u64 = 300;
const LARGE_BODY_BYTES: u64 = 9_000;
const LARGE_BODIES_PERCENT: u64 = 3;

/// Why a client program stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The connection is gone.
    Lost,
    /// A promise was broken.
    Broken(String),
}

impl From<Violation> for Stop {
    fn from(Violation(what): Violation) -> Self {
        Self::Broken(what)
    }
}

/// A client's connection, as its program sees it.
#[derive(Clone)]
pub struct Amqp(Rc<RefCell<AmqpConnection>>);

/// An open channel.
#[derive(Clone)]
pub struct Channel {
    amqp: Amqp,
    number: u16,
}

/// Where and how a message is published.
#[derive(Clone, Copy, Debug)]
pub struct PublishTarget<'a> {
    /// The exchange; empty for the default one.
    pub exchange: &'a str,
    /// The routing key.
    pub key: &'a str,
    /// Whether the message is returned if it is unroutable.
    pub mandatory: bool,
    /// True only if nobody can consume the message before the client has read its confirm. Such a message must be on
    /// disks once it is confirmed.
    pub stays: bool,
}

impl Amqp {
    pub(super) fn over(amqp_connection: Rc<RefCell<AmqpConnection>>) -> Self {
        Self(amqp_connection)
    }

    pub(super) fn amqp_connection(&self) -> RefMut<'_, AmqpConnection> {
        self.0.borrow_mut()
    }

    /// The client's number.
    pub fn id(&self) -> u32 {
        self.amqp_connection().id
    }

    /// Virtual time.
    pub fn now_us(&self) -> u64 {
        self.amqp_connection().now_us
    }

    /// True if the client program must begin nothing new.
    pub fn is_draining(&self) -> bool {
        self.amqp_connection().is_draining
    }

    /// The size of the body that was published last.
    pub fn last_body_bytes(&self) -> u64 {
        self.amqp_connection().last_body_bytes
    }

    /// A number in `low..high`.
    pub fn range(&self, low: u64, high: u64) -> u64 {
        self.amqp_connection().rng.range(low, high)
    }

    /// True `percent` times in a hundred.
    pub fn chance(&self, percent: u64) -> bool {
        self.amqp_connection().rng.chance(percent)
    }

    /// Returns a random element.
    pub fn pick<T: Copy>(&self, all: &[T]) -> T {
        all[self.amqp_connection().rng.index(all.len())]
    }

    /// Adds a line to the trace.
    pub fn trace(&self, line: String) {
        self.amqp_connection().notes.push(line);
    }

    /// Describes what the client program still waits for. The report of the run has this text if the program waits for
    /// ever.
    pub fn set_waiting_for(&self, what: String) {
        self.amqp_connection().lacks = what;
    }

    /// Waits until there is a connection.
    pub async fn connected(&self) {
        let stands = |amqp_connection: &AmqpConnection| amqp_connection.is_open && !amqp_connection.gave_up;
        poll_fn(|_| if stands(&self.amqp_connection()) { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// Lets some time pass.
    pub async fn pause(&self, for_us: u64) -> Result<(), Stop> {
        let until = self.now_us() + for_us;
        self.until(None, |amqp_connection| (amqp_connection.now_us >= until).then_some(())).await
    }

    /// Waits until `look` returns something. If that must happen without a further request, `must_come` says what is
    /// awaited, and a client that waits too long for it is reported as stuck.
    pub(super) async fn until<T>(
        &self,
        must_come: Option<String>,
        mut look: impl FnMut(&mut AmqpConnection) -> Option<T>,
    ) -> Result<T, Stop> {
        let connection = self.amqp_connection().connection;
        let mut must_come = must_come;
        poll_fn(|_| {
            let mut amqp_connection = self.amqp_connection();
            if amqp_connection.connection != connection || !amqp_connection.is_open || amqp_connection.gave_up {
                return Poll::Ready(Err(Stop::Lost));
            }
            if let Some(found) = look(&mut amqp_connection) {
                amqp_connection.waits = None;
                return Poll::Ready(Ok(found));
            }
            if let Some(what) = must_come.take() {
                amqp_connection.waits = Some((amqp_connection.now_us, what));
            }
            Poll::Pending
        })
        .await
    }

    /// Opens a channel. The number of an earlier channel may be used again.
    pub async fn open(&self, number: u16) -> Result<Channel, Stop> {
        {
            let mut amqp_connection = self.amqp_connection();
            amqp_connection.channels.insert(number, Opened::default());
            amqp_connection.send(number, &Method::ChannelOpen {});
        }
        let channel = Channel { amqp: self.clone(), number };
        channel.reply("channel.open").await?;
        Ok(channel)
    }

    /// As [`Self::open`], but with publisher confirms.
    pub async fn open_with_confirms(&self, number: u16) -> Result<Channel, Stop> {
        let channel = self.open(number).await?;
        if let Some(opened) = self.amqp_connection().channels.get_mut(&number) {
            opened.has_confirms = true;
        }
        channel.call(&Method::ConfirmSelect { no_wait: false }).await?;
        Ok(channel)
    }

    /// As [`Self::open`]. The seed decides whether the channel has publisher confirms.
    pub async fn open_either_way(&self, number: u16) -> Result<Channel, Stop> {
        if self.chance(60) { self.open_with_confirms(number).await } else { self.open(number).await }
    }

    /// As [`Self::open`], but with transactions.
    pub async fn open_with_transactions(&self, number: u16) -> Result<Channel, Stop> {
        let channel = self.open(number).await?;
        channel.call(&Method::TxSelect {}).await?;
        Ok(channel)
    }
}

impl Channel {
    /// Sends a method that has no answer.
    pub fn send(&self, method: &Method) {
        self.amqp.amqp_connection().send(self.number, method);
    }

    /// Waits until `look` returns something on this channel.
    async fn until<T>(&self, what: String, mut look: impl FnMut(&mut Opened) -> Option<T>) -> Result<T, Stop> {
        let number = self.number;
        let found = self.amqp.until(Some(format!("channel {number}: {what}")), |amqp_connection| {
            let channel = amqp_connection.channels.get_mut(&number)?;
            match look(channel) {
                Some(found) => Some(Ok(found)),
                None => channel.failure.clone().map(Err),
            }
        });
        found.await?.map_err(|(code, text)| {
            Stop::Broken(format!("channel {number} was closed with {code} while it waited for {what}: {text}"))
        })
    }

    /// Awaits the answer to a method from [`Self::send`].
    pub async fn reply(&self, to: &str) -> Result<Method, Stop> {
        self.until(format!("the answer to {to}"), |channel| channel.replies.pop_front()).await
    }

    /// Sends a synchronous method and awaits its answer.
    pub async fn call(&self, method: &Method) -> Result<Method, Stop> {
        self.send(method);
        self.reply(method.name()).await
    }

    /// As [`Self::call`], but returns `None` if the channel is closed with this code instead.
    pub async fn call_unless(&self, code: u16, method: &Method) -> Result<Option<Method>, Stop> {
        self.send(method);
        let is_closed = |channel: &Opened| channel.failure.as_ref().is_some_and(|(with, _)| *with == code);
        self.until(format!("the answer to {}", method.name()), |channel| match channel.replies.pop_front() {
            None => is_closed(channel).then_some(None),
            answer => Some(answer),
        })
        .await
    }

    /// Returns the error that has ended this channel, if any.
    pub fn failure(&self) -> Option<(u16, String)> {
        self.amqp.amqp_connection().channels.get(&self.number)?.failure.clone()
    }

    /// Awaits the error that ends this channel.
    pub async fn fails_with(&self, expected: u16) -> Result<(), Stop> {
        let number = self.number;
        let what = Some(format!("channel {number}: its end by {expected}"));
        let found =
            self.amqp.until(what, |amqp_connection| amqp_connection.channels.get(&number)?.failure.clone()).await;
        let (code, text) = found?;
        match code == expected {
            true => Ok(()),
            false => Err(Stop::Broken(format!("channel {number} ended with {code} ({text}) and not with {expected}"))),
        }
    }

    /// Closes the channel, and awaits the answer.
    pub async fn close(&self) -> Result<(), Stop> {
        if let Some(channel) = self.amqp.amqp_connection().channels.get_mut(&self.number) {
            channel.is_closing = true;
        }
        let reply_text = ShortStr::from_static("done");
        let close = Method::ChannelClose { reply_code: 200, reply_text, class_id: 0, method_id: 0 };
        self.send(&close);
        let is_close_ok = |method: Method| matches!(method, Method::ChannelCloseOk {}).then_some(());
        self.until("the answer to channel.close".into(), |channel| channel.replies.pop_front().and_then(is_close_ok))
            .await
    }

    /// Publishes a message of this client, and returns its number.
    pub fn publish(&self, to: PublishTarget<'_>) -> MessageId {
        self.publish_with(to, BasicProperties::default())
    }

    /// As [`Self::publish`], but with properties. The message is always persistent.
    pub fn publish_with(&self, to: PublishTarget<'_>, properties: BasicProperties) -> MessageId {
        let mut amqp_connection = self.amqp.amqp_connection();
        let id = MessageId { producer: amqp_connection.id, number: amqp_connection.next_number };
        amqp_connection.next_number += 1;
        let largest =
            if amqp_connection.rng.chance(LARGE_BODIES_PERCENT) { LARGE_BODY_BYTES } else { SMALL_BODY_BYTES };
        let body = encode_body(id, amqp_connection.rng.range(16, largest) as usize);
        amqp_connection.last_body_bytes = body.len() as u64;
        let publish = Method::BasicPublish {
            exchange: ShortStr::truncated(to.exchange),
            routing_key: ShortStr::truncated(to.key),
            mandatory: to.mandatory,
            immediate: false,
        };
        amqp_connection.send(self.number, &publish);
        let properties = BasicProperties { delivery_mode: Some(2), ..properties }.encode();
        ContentHeader::encode(self.number, body.len() as u64, properties.as_bytes(), &mut amqp_connection.outgoing);
        write_body_frame(self.number, body.len(), &mut amqp_connection.outgoing);
        amqp_connection.outgoing.extend_from_slice(&body);
        write_frame_end(&mut amqp_connection.outgoing);
        if let Some(channel) = amqp_connection.channels.get_mut(&self.number) {
            channel.published += 1;
            channel.pending.insert(channel.published, Pending { id, stays: to.stays });
        }
        id
    }

    /// Awaits the outcomes of all publishes, in the order in which they arrived. Without confirms, there are none.
    pub async fn outcomes(&self) -> Result<Vec<(MessageId, Outcome)>, Stop> {
        let all = |channel: &mut Opened| {
            (channel.pending.is_empty() || !channel.has_confirms).then(|| std::mem::take(&mut channel.outcomes))
        };
        self.until("confirms".into(), all).await
    }

    /// Returns the outcomes of publishes that have arrived so far.
    pub fn outcomes_so_far(&self) -> Vec<(MessageId, Outcome)> {
        let mut amqp_connection = self.amqp.amqp_connection();
        amqp_connection
            .channels
            .get_mut(&self.number)
            .map(|channel| std::mem::take(&mut channel.outcomes))
            .unwrap_or_default()
    }

    /// Returns the numbers of the messages that have come back so far, on a channel without confirms.
    pub fn returned_so_far(&self) -> BTreeSet<u64> {
        let mut amqp_connection = self.amqp.amqp_connection();
        let returned =
            amqp_connection.channels.get_mut(&self.number).map(|channel| std::mem::take(&mut channel.returned));
        returned.into_iter().flatten().map(|id| id.number).collect()
    }

    /// Commits the transaction of this channel. With the answer, everything that was published in it is confirmed.
    pub async fn commit(&self) -> Result<(), Stop> {
        self.call(&Method::TxCommit {}).await?;
        let mut amqp_connection = self.amqp.amqp_connection();
        let Some(channel) = amqp_connection.channels.get_mut(&self.number) else { return Ok(()) };
        let committed = std::mem::take(&mut channel.pending);
        amqp_connection.confirmed += committed.len() as u64;
        amqp_connection
            .confirms
            .extend(committed.into_values().filter(|publish| publish.stays).map(|publish| publish.id));
        Ok(())
    }

    /// Rolls the transaction of this channel back.
    pub async fn roll_back(&self) -> Result<(), Stop> {
        self.call(&Method::TxRollback {}).await?;
        if let Some(channel) = self.amqp.amqp_connection().channels.get_mut(&self.number) {
            channel.pending.clear();
        }
        Ok(())
    }

    /// Awaits the next message of a consumer.
    pub async fn next(&self) -> Result<ReceivedMessage, Stop> {
        self.until("a message".into(), |channel| channel.got.pop_front()).await
    }

    /// Awaits the next message of a consumer, for some time.
    pub async fn next_within(&self, for_us: u64) -> Result<Option<ReceivedMessage>, Stop> {
        let (number, until) = (self.number, self.amqp.now_us() + for_us);
        let found = self.amqp.until(None, |amqp_connection| {
            let got = amqp_connection.channels.get_mut(&number)?.got.pop_front();
            (got.is_some() || amqp_connection.now_us >= until).then_some(got)
        });
        match (found.await?, self.failure()) {
            (None, Some((code, text))) => Err(Stop::Broken(format!("channel {number} was closed with {code}: {text}"))),
            (got, _) => Ok(got),
        }
    }

    /// Returns the next message, if one has arrived.
    pub fn next_so_far(&self) -> Option<ReceivedMessage> {
        self.amqp.amqp_connection().channels.get_mut(&self.number)?.got.pop_front()
    }

    /// Asks for one message.
    pub async fn get(&self, queue: &str, no_ack: bool) -> Result<Option<ReceivedMessage>, Stop> {
        self.send_get(queue, no_ack);
        self.until(format!("the answer to a get from {queue}"), |channel| channel.answer.take()).await
    }

    /// Requests one message, and does not wait for the answer.
    pub fn send_get(&self, queue: &str, no_ack: bool) {
        self.send(&Method::BasicGet { queue: ShortStr::truncated(queue), no_ack });
    }

    /// Returns the answer to [`Channel::send_get`], if it has arrived.
    pub fn try_get_response(&self) -> Result<Option<Option<ReceivedMessage>>, Stop> {
        let mut amqp_connection = self.amqp.amqp_connection();
        let Some(channel) = amqp_connection.channels.get_mut(&self.number) else { return Ok(None) };
        match &channel.failure {
            None => Ok(channel.answer.take()),
            Some((code, text)) => Err(Stop::Broken(format!("channel {} was closed with {code}: {text}", self.number))),
        }
    }

    /// Acknowledges one message.
    pub fn ack(&self, tag: u64) {
        self.send(&Method::BasicAck { delivery_tag: tag, multiple: false });
    }

    /// Returns one message to its queue.
    pub fn requeue(&self, tag: u64) {
        self.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: true });
    }

    /// Awaits the answer to a `basic.qos`. Everything that was settled before is durable then.
    pub async fn sync(&self, prefetch: u16, global: bool) -> Result<(), Stop> {
        self.call(&Method::BasicQos { prefetch_size: 0, prefetch_count: prefetch, global }).await.map(drop)
    }

    /// Declares a durable queue. Returns the numbers of messages and consumers.
    pub async fn declare(&self, queue: &str, passive: bool, arguments: FieldTable) -> Result<(u32, u32), Stop> {
        let declare = declare(queue, passive, arguments);
        match self.call(&declare).await? {
            Method::QueueDeclareOk { message_count, consumer_count, .. } => Ok((message_count, consumer_count)),
            other => Err(Stop::Broken(format!("{} answers a declare", other.name()))),
        }
    }

    /// Deletes a queue. Returns the number of messages that waited there.
    pub async fn delete(&self, queue: &str) -> Result<u32, Stop> {
        let queue = ShortStr::truncated(queue);
        match self.call(&Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false }).await? {
            Method::QueueDeleteOk { message_count } => Ok(message_count),
            other => Err(Stop::Broken(format!("{} answers a delete", other.name()))),
        }
    }

    /// Begins to consume. Returns the consumer's tag.
    pub async fn consume(&self, queue: &str, no_ack: bool) -> Result<ShortStr, Stop> {
        self.consume_with(queue, no_ack, FieldTable::default()).await
    }

    /// As [`Self::consume`], but with arguments.
    pub async fn consume_with(&self, queue: &str, no_ack: bool, arguments: FieldTable) -> Result<ShortStr, Stop> {
        match self.call(&consume(queue, no_ack, arguments)).await? {
            Method::BasicConsumeOk { consumer_tag } => Ok(consumer_tag),
            other => Err(Stop::Broken(format!("{} answers a consume", other.name()))),
        }
    }

    /// Ends a consumer.
    pub async fn cancel(&self, consumer_tag: ShortStr) -> Result<(), Stop> {
        self.call(&Method::BasicCancel { consumer_tag, no_wait: false }).await.map(drop)
    }
}

/// Returns a declare of a durable queue, or with `passive` the question whether the queue exists.
pub fn declare(queue: &str, passive: bool, arguments: FieldTable) -> Method {
    Method::QueueDeclare {
        queue: ShortStr::truncated(queue),
        passive,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments,
    }
}

/// Returns a consume whose tag the broker chooses.
pub fn consume(queue: &str, no_ack: bool, arguments: FieldTable) -> Method {
    Method::BasicConsume {
        queue: ShortStr::truncated(queue),
        consumer_tag: ShortStr::default(),
        no_local: false,
        no_ack,
        exclusive: false,
        no_wait: false,
        arguments,
    }
}
