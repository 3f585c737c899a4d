//! The state of one AMQP 0-9-1 channel, and the order in which its methods are executed.

use std::collections::{BTreeMap, VecDeque};

use holdfast_amqp_codec::{BasicProperties, ContentHeader, Method, MethodId, Properties, ReplyCode, ShortStr};

use crate::adapter::amqp1_links::{LinkEvent, LinkInput};
use crate::amqp1_preserved_fields::without_origin;
use crate::confirms::Confirms;
use crate::consumer_numbers::ConsumerNumbers;
use crate::frame_assembly::{Assembly, Content, Input, PUBLISH};
use crate::header_truncation::truncate_to_fit;
use crate::jms::shared_credit::SharedCredit;
use crate::outbox::Shared;
use crate::unacked::{Handle, Run, Unacked, ranges, settle_all};
use crate::{AmqpError, Call, ChannelId, Delivery, Outcome, Publish, Request, Settle, Turn};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// In use.
    Open,
    /// The client has closed the channel. The engine has not yet confirmed that its publishes are durable.
    Closing,
    /// A publish has failed. The client gets the error once earlier publishes are confirmed, or at `by_us` at the
    /// latest. Further input is ignored.
    Ending { by_us: u64 },
    /// The broker has closed the channel with an error. All input except `channel.close` and `channel.close-ok` is
    /// ignored.
    Failed,
}

/// A call that the engine has not answered yet.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub method: MethodId,
    pub no_wait: bool,
    pub response: PendingResponse,
}

/// How to answer the client when the engine has answered the call.
#[derive(Debug)]
pub(crate) enum PendingResponse {
    Close,
    Plain(Method),
    QueueDeclare,
    QueuePurge,
    Mqtt,
    Link,
    /// `cancelled`: tags of consumers that the broker has cancelled in the meantime, including those of the deleted
    /// queue.
    QueueDelete {
        cancelled: Vec<ShortStr>,
    },
    /// `ended`: the broker cancelled the consumer before the engine's answer arrived.
    Consume {
        consumer: u32,
        ended: bool,
    },
    Cancel {
        consumer: u32,
        tag: ShortStr,
    },
    Get {
        consumer: u32,
        no_ack: bool,
    },
    SelectTx,
    CommitTx,
}

#[derive(Debug)]
pub(crate) struct Consumer {
    pub tag: ShortStr,
    pub no_ack: bool,
    pub exclusive: bool,
    /// 0 = no limit.
    pub prefetch: u16,
}

#[derive(Debug, Default)]
pub(crate) struct Transaction {
    pub publishes: Vec<Publish>,
    pub settles: Vec<Settle>,
    /// The acknowledged deliveries by tag. A rollback restores them.
    pub settled: Vec<(u64, Run)>,
    /// How many of the acknowledged deliveries count towards a prefetch limit. They free capacity for other deliveries
    /// only when the transaction is committed.
    pub limited: u64,
    /// What the publishes and settlements take in memory.
    pub held_bytes: usize,
}

impl Transaction {
    /// Keeps the settlement of the deliveries from `tag` on.
    fn settle(&mut self, tag: u64, run: Run, settle: Settle, shared: &mut Shared) {
        self.hold(size_of::<Settle>() + size_of::<(u64, Run)>(), shared);
        self.settles.push(settle);
        self.limited += run.limited();
        self.settled.push((tag, run));
    }

    fn hold(&mut self, bytes: usize, shared: &mut Shared) {
        self.held_bytes += bytes;
        shared.held_bytes += bytes;
    }
}

#[derive(Debug)]
pub(crate) struct Channel {
    pub id: ChannelId,
    pub stage: Stage,
    /// The channel has failed. The client has closed it too, and waits for the answer.
    pub is_closed_by_client: bool,
    /// The channel has failed, and the client has answered the broker's close.
    pub is_close_answered: bool,
    /// The error that has ended the channel, or is about to end it.
    pub failure: Option<AmqpError>,
    pub assembly: Assembly,
    pub waiting: Option<Waiting>,
    /// Input that arrived while a call was unanswered.
    pub backlog: VecDeque<Input>,
    /// The client has closed the channel or the connection while a call was unanswered. It ignores further deliveries.
    pub closes_later: bool,
    pub last_queue: ShortStr,
    pub consumers: BTreeMap<u32, Consumer>,
    pub consumer_numbers: ConsumerNumbers,
    /// Prefetch limit of future consumers. Set by `basic.qos` with global=false; 0 = no limit.
    pub consumer_prefetch: u16,
    /// Prefetch limit that all consumers of the channel share. Set by `basic.qos` with global=true; 0 = no limit.
    pub channel_prefetch: u16,
    /// Deliveries that exceed `channel_prefetch`, with their consumers.
    held: VecDeque<(u32, Delivery)>,
    /// Present if several consumers have one credit. It limits them as `channel_prefetch` does.
    pub shared_credit: Option<Box<SharedCredit>>,
    pub unacked: Unacked,
    pub published: u64,
    pub confirms: Option<Confirms>,
    pub transaction: Option<Transaction>,
}

impl Channel {
    pub fn new(id: ChannelId) -> Channel {
        Channel {
            id,
            stage: Stage::Open,
            assembly: Assembly::default(),
            waiting: None,
            backlog: VecDeque::new(),
            closes_later: false,
            last_queue: ShortStr::EMPTY,
            consumers: BTreeMap::new(),
            consumer_numbers: ConsumerNumbers::default(),
            consumer_prefetch: 0,
            channel_prefetch: 0,
            held: VecDeque::new(),
            shared_credit: None,
            is_closed_by_client: false,
            is_close_answered: false,
            failure: None,
            unacked: Unacked::default(),
            published: 0,
            confirms: None,
            transaction: None,
        }
    }

    /// Executes `input`, or stores it until an earlier call is answered.
    pub fn accept(&mut self, mut input: Input, shared: &mut Shared) -> Result<(), AmqpError> {
        if self.stage != Stage::Open {
            return Ok(());
        }
        if self.waiting.is_some() {
            if let Input::Publish(content) = &mut input {
                content.detach();
            }
            let size_bytes = input.size_bytes();
            shared.held_bytes += size_bytes;
            shared.waiting_bytes += size_bytes;
            let closes = matches!(input, Input::Method(Method::ChannelClose { .. }));
            self.backlog.push_back(input);
            if closes {
                self.leave(shared);
            }
            return Ok(());
        }
        self.execute(input, shared)
    }

    /// Executes stored input, up to and including the next call.
    pub fn resume(&mut self, shared: &mut Shared) -> Result<(), AmqpError> {
        while self.stage == Stage::Open && self.waiting.is_none() {
            let Some(input) = self.backlog.pop_front() else { break };
            let size_bytes = input.size_bytes();
            shared.held_bytes -= size_bytes;
            shared.waiting_bytes -= size_bytes;
            self.accept(input, shared)?;
        }
        Ok(())
    }

    /// Called when the client closes the channel while an earlier call is unanswered. Consumers stop at once, and their
    /// messages go to other consumers. Only the close-ok waits for the call.
    pub fn leave(&mut self, shared: &mut Shared) {
        if self.stage != Stage::Open || std::mem::replace(&mut self.closes_later, true) {
            return;
        }
        if !self.consumers.is_empty() || self.unacked.runs().next().is_some() {
            let has_settled = self.settle_ahead(shared);
            shared.out.request(Request::StopConsuming { channel: self.id, has_settled });
        }
    }

    /// Executes waiting acknowledgements, but none that come after a waiting publish. That publish may be the result of
    /// the task that the client then acknowledges. If it is lost with the connection, the task must still exist.
    ///
    /// Returns false if other waiting input still needs the unsettled deliveries.
    fn settle_ahead(&mut self, shared: &mut Shared) -> bool {
        let (mut in_order, mut has_settled) = (self.transaction.is_some(), self.transaction.is_none());
        for input in std::mem::take(&mut self.backlog) {
            match &input {
                Input::Method(
                    method @ (Method::BasicAck { .. } | Method::BasicNack { .. } | Method::BasicReject { .. }),
                ) => {
                    if !in_order && self.method(method.clone(), shared).is_ok() {
                        shared.held_bytes -= input.size_bytes();
                        shared.waiting_bytes -= input.size_bytes();
                        continue;
                    }
                    (in_order, has_settled) = (true, false);
                }
                Input::Method(Method::BasicRecover { .. } | Method::BasicRecoverAsync { .. } | Method::TxSelect {})
                | Input::Publish(_) => in_order = true,
                // These methods affect only ready messages. So unsettled deliveries must not return to their queue
                // before them.
                Input::Method(Method::QueuePurge { .. } | Method::QueueDelete { .. }) => has_settled = false,
                Input::Link(LinkInput::Settle { .. }) => has_settled = false,
                Input::Method(_) | Input::Mqtt(_) | Input::Link(_) => {}
            }
            self.backlog.push_back(input);
        }
        has_settled
    }

    fn execute(&mut self, input: Input, shared: &mut Shared) -> Result<(), AmqpError> {
        match input {
            Input::Publish(content) => self.publish(content, shared),
            Input::Method(method) => {
                if !matches!(method, Method::BasicAck { .. } | Method::BasicNack { .. } | Method::BasicReject { .. }) {
                    shared.turn.spend(Turn::CALL);
                }
                self.method(method, shared)
            }
            Input::Link(input) => self.link_input(input, shared),
            Input::Mqtt(call) => {
                self.call(Call::Mqtt(call), PendingResponse::Mqtt, false, MethodId::NONE, shared);
                Ok(())
            }
        }
    }

    fn publish(&mut self, mut content: Content, shared: &mut Shared) -> Result<(), AmqpError> {
        if content.immediate {
            return Err(AmqpError::new(ReplyCode::NotImplemented, "immediate=true", PUBLISH));
        }
        if !shared.client.is_impersonator {
            check_user_id(&content.properties, shared.client.user.as_ref())?;
        }
        content.properties = with_plain_expiration(content.properties)?;
        if let Some(transaction) = &mut self.transaction {
            content.detach();
            transaction.hold(content.size_bytes(), shared);
            shared.kept_publishes += 1;
        }
        self.published += 1;
        if let Some(confirms) = &mut self.confirms {
            confirms.published(self.published);
        }
        let publish = Publish {
            channel: self.id,
            seq: self.published,
            confirm: self.confirms.is_some(),
            exchange: content.exchange,
            routing_key: content.routing_key,
            mandatory: content.mandatory,
            properties: content.properties,
            body: content.body,
            mark: content.mark,
        };
        match &mut self.transaction {
            None => shared.out.request(Request::Publish(publish)),
            Some(transaction) => transaction.publishes.push(publish),
        }
        Ok(())
    }

    pub fn settle(
        &mut self,
        tag: u64,
        multiple: bool,
        outcome: Outcome,
        method: MethodId,
        shared: &mut Shared,
    ) -> Result<(), AmqpError> {
        let unknown = || AmqpError::new(ReplyCode::PreconditionFailed, format!("unknown delivery tag {tag}"), method);
        if !multiple {
            let handle = self.unacked.take(tag).ok_or_else(unknown)?;
            match &mut self.transaction {
                None => shared.out.settle(handle.settle(self.id, outcome)),
                Some(transaction) => transaction.settle(tag, Run::one(handle), handle.settle(self.id, outcome), shared),
            }
        } else {
            let taken = self.unacked.take_up_to(tag).ok_or_else(unknown)?;
            match &mut self.transaction {
                None => settle_all(self.id, outcome, taken.into_values(), &mut shared.out),
                Some(transaction) => {
                    for (tag, run) in taken {
                        transaction.settle(tag, run, run.settle(self.id, outcome), shared);
                    }
                }
            }
        }
        self.release(shared)
    }

    /// The queues of deliveries that are unsettled, or settled only in an open transaction.
    pub fn unsettled(&self) -> impl Iterator<Item = u64> {
        let in_transaction = self.transaction.iter().flat_map(|open| open.settled.iter().map(|(_, run)| run));
        self.unacked.runs().chain(in_transaction).map(|run| run.handle.queue)
    }

    /// A number that no consumer of this channel has, and no unsettled delivery.
    pub fn new_consumer_number(&mut self) -> u32 {
        self.consumer_numbers.next(|| {
            let in_transaction = self.transaction.iter().flat_map(|open| open.settled.iter().map(|(_, run)| run));
            let holders = self.unacked.runs().chain(in_transaction).map(|run| run.handle.consumer);
            holders
                .chain(self.held.iter().map(|(consumer, _)| *consumer))
                .chain(self.consumers.keys().copied())
                .collect()
        })
    }

    /// Returns all unacknowledged deliveries to their queues.
    pub fn recover(&mut self, shared: &mut Shared) -> Result<(), AmqpError> {
        let all = self.unacked.take_up_to(0).unwrap_or_default();
        settle_all(self.id, shared.config.requeue(Outcome::Nack), all.into_values(), &mut shared.out);
        self.release(shared)
    }

    pub fn deliver(&mut self, consumer: u32, delivery: Delivery, shared: &mut Shared) -> Result<(), AmqpError> {
        if !self.consumers.contains_key(&consumer) {
            self.return_unseen(consumer, &delivery, shared);
            return Ok(());
        }
        if let Some(credit) = &mut self.shared_credit {
            *credit.arrived.entry(consumer).or_default() += 1;
        }
        if !self.held.is_empty() || self.is_full() {
            shared.held_delivery_bytes += delivery.size_bytes();
            self.held.push_back((consumer, delivery));
            return Ok(());
        }
        self.send(consumer, delivery, shared)
    }

    /// Returns a message to its queue. The client has not received it.
    pub fn return_unseen(&self, consumer: u32, delivery: &Delivery, shared: &mut Shared) {
        let handle = Handle { consumer, queue: delivery.queue, number: delivery.number, is_got: false };
        shared.out.settle(handle.settle(self.id, Outcome::Return));
    }

    /// How many more deliveries `channel_prefetch` allows. Deliveries that are held back count as sent. `None` = no
    /// limit.
    pub fn prefetch_capacity(&self) -> Option<u64> {
        let taken = self.limited() + self.held.len() as u64;
        (self.channel_prefetch > 0).then(|| u64::from(self.channel_prefetch).saturating_sub(taken))
    }

    /// Sent deliveries that count towards `channel_prefetch`.
    fn limited(&self) -> u64 {
        self.unacked.limited() + self.transaction.as_ref().map_or(0, |transaction| transaction.limited)
    }

    fn is_full(&self) -> bool {
        (self.channel_prefetch > 0 && self.limited() >= u64::from(self.channel_prefetch))
            || self.shared_credit.as_ref().is_some_and(|credit| credit.left() == 0)
    }

    /// Sends the deliveries that were held back, as far as the prefetch limit allows now.
    pub fn release(&mut self, shared: &mut Shared) -> Result<(), AmqpError> {
        while !self.closes_later && !shared.has_hung_up && !self.is_full() {
            let Some((consumer, delivery)) = self.held.pop_front() else { break };
            shared.held_delivery_bytes -= delivery.size_bytes();
            self.send(consumer, delivery, shared)?;
        }
        Ok(())
    }

    /// Sends a message to a consumer. If its headers do not fit into a frame of this client, the channel ends with an
    /// error.
    ///
    /// Such a message returns to its queue, for a consumer with larger frames, and counts as delivered. A delivery
    /// limit therefore removes a message that no consumer can take.
    fn send(&mut self, consumer: u32, delivery: Delivery, shared: &mut Shared) -> Result<(), AmqpError> {
        let Some(known) = self.consumers.get(&consumer) else { return Ok(()) };
        let delivery = as_client_sees(delivery, shared);
        let fitting = truncate_to_fit(&delivery.properties, shared.out.frame_max);
        let properties = fitting.ok_or_else(|| too_large(&delivery, MethodId::NONE, shared))?;
        let handle = Handle { consumer, queue: delivery.queue, number: delivery.number, is_got: false };
        let delivery_tag = self.unacked.deliver((!known.no_ack).then_some(handle));
        if let Some(credit) = &mut self.shared_credit {
            credit.sent += 1;
        }
        if known.no_ack {
            shared.out.settle_when_sent(handle.settle(self.id, Outcome::Sent));
        }
        let Delivery { redelivered, exchange, routing_key, body, position, .. } = delivery;
        let consumer_tag = known.tag.clone();
        let method = Method::BasicDeliver { consumer_tag, delivery_tag, redelivered, exchange, routing_key };
        shared.out.delivery(self.id.number, &method, &properties, &body, position);
        Ok(())
    }

    /// Sends the answer to a `basic.get`. `asked` is the method's id, for error reports.
    pub fn send_get_response(
        &mut self,
        consumer: u32,
        no_ack: bool,
        delivery: Delivery,
        remaining: u32,
        asked: MethodId,
        shared: &mut Shared,
    ) -> Result<(), AmqpError> {
        let delivery = as_client_sees(delivery, shared);
        let fitting = truncate_to_fit(&delivery.properties, shared.out.frame_max);
        let properties = fitting.ok_or_else(|| too_large(&delivery, asked, shared))?;
        let handle = Handle { consumer, queue: delivery.queue, number: delivery.number, is_got: true };
        let delivery_tag = self.unacked.deliver((!no_ack).then_some(handle));
        if no_ack {
            shared.out.settle_when_sent(handle.settle(self.id, Outcome::Sent));
        }
        let Delivery { redelivered, exchange, routing_key, body, position, .. } = delivery;
        let method = Method::BasicGetOk { delivery_tag, redelivered, exchange, routing_key, message_count: remaining };
        shared.out.delivery(self.id.number, &method, &properties, &body, position);
        Ok(())
    }

    /// Removes a consumer, and returns deliveries held back for it to their queue.
    pub fn remove_consumer(&mut self, consumer: u32, shared: &mut Shared) -> Option<Consumer> {
        let removed = self.consumers.remove(&consumer);
        let (of_it, others) = std::mem::take(&mut self.held).into_iter().partition(|(owner, _)| *owner == consumer);
        self.held = of_it;
        self.return_held(shared);
        self.held = others;
        removed
    }

    /// Returns the held deliveries to their queues. They do not count towards a delivery limit, since the client never
    /// received them.
    pub fn return_held(&mut self, shared: &mut Shared) {
        for settle in self.take_held(shared) {
            shared.out.settle(settle);
        }
    }

    /// Called when the channel or its connection ends. If `Config::counts_returns` is false, returns the unacknowledged
    /// deliveries, so that they do not count towards a delivery limit. Otherwise their queues take them back later, and
    /// count them.
    pub fn return_uncounted(&mut self, shared: &mut Shared) {
        if !shared.config.counts_returns {
            let all = self.unacked.take_up_to(0).unwrap_or_default();
            settle_all(self.id, Outcome::Return, all.into_values(), &mut shared.out);
        }
    }

    /// Removes the deliveries that were held back. Returns the settlements that give them back to their queues.
    pub fn take_held(&mut self, shared: &mut Shared) -> Vec<Settle> {
        let held = std::mem::take(&mut self.held);
        shared.held_delivery_bytes -= held.iter().map(|(_, delivery)| delivery.size_bytes()).sum::<usize>();
        let handle = |(consumer, it): &(u32, Delivery)| Handle {
            consumer: *consumer,
            queue: it.queue,
            number: it.number,
            is_got: false,
        };
        let mut settles = Vec::new();
        ranges(self.id, Outcome::Return, held.iter().map(|it| Run::one(handle(it))), |settle| settles.push(settle));
        settles
    }

    /// Called when the broker has cancelled a consumer. Clients that support it get `basic.cancel`.
    ///
    /// A pending `basic.consume` or `queue.delete` is answered first. Some clients, such as py-amqp, would take an
    /// earlier cancel for a failure of the pending call.
    pub fn cancel_consumer(&mut self, number: u32, shared: &mut Shared) {
        if let Some(Waiting { response: PendingResponse::Consume { consumer, ended }, .. }) = &mut self.waiting
            && *consumer == number
        {
            *ended = true;
            return;
        }
        let Some(removed) = self.remove_consumer(number, shared) else { return };
        match &mut self.waiting {
            Some(Waiting { response: PendingResponse::QueueDelete { cancelled }, .. }) => cancelled.push(removed.tag),
            _ => self.notify_cancelled(removed.tag, shared),
        }
    }

    pub fn notify_cancelled(&self, consumer_tag: ShortStr, shared: &mut Shared) {
        if shared.client.reads_cancel {
            shared.out.method(self.id.number, &Method::BasicCancel { consumer_tag, no_wait: true });
        }
    }

    /// Records the result of a publish for the next flush of confirms. Returns whether the client awaits it.
    pub fn resolve(&mut self, seq: u64, accepted: bool, shared: &mut Shared) -> bool {
        let Some(confirms) = &mut self.confirms else { return false };
        let is_awaited = confirms.resolve(seq, accepted);
        if is_awaited && shared.client.needs.individual_results {
            shared.notify_link(self.id.number, LinkEvent::Resolved { number: seq, is_stored: accepted });
        }
        if is_awaited && confirms.unsent() == 1 {
            shared.out.confirming.push(self.id.number);
        }
        is_awaited
    }

    pub fn flush_confirms(&mut self, shared: &mut Shared) {
        if let Some(confirms) = &mut self.confirms {
            confirms.flush(self.id.number, &mut shared.out);
        }
    }
}

#[inline]
fn as_client_sees(delivery: Delivery, shared: &Shared) -> Delivery {
    if shared.client.needs.original_form {
        delivery
    } else {
        Delivery { properties: without_origin(delivery.properties), ..delivery }
    }
}

fn too_large(delivery: &Delivery, method: MethodId, shared: &Shared) -> AmqpError {
    let (bytes, max) = (ContentHeader::frame_bytes(delivery.properties.len()), shared.out.frame_max);
    let text = format!(
        "the headers of a message need a frame of {bytes} octets, and this connection has negotiated a frame_max of {max}: connect \
         with a larger one"
    );
    AmqpError::new(ReplyCode::PreconditionFailed, text, method)
}

/// If `user_id` is set, it must be the publisher's own user name, as in RabbitMQ.
fn check_user_id(properties: &Properties, user: Option<&ShortStr>) -> Result<(), AmqpError> {
    let Some(claimed) = properties.user_id() else { return Ok(()) };
    match user {
        Some(user) if *user == claimed => Ok(()),
        user => {
            let name = user.map(ShortStr::as_str).unwrap_or_default();
            let text = format!("user_id property set to '{claimed}' but authenticated user was '{name}'");
            Err(AmqpError::new(ReplyCode::PreconditionFailed, text, PUBLISH))
        }
    }
}

/// Ten years.
const LONGEST_EXPIRATION_MS: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// Checks that `expiration` is a decimal number of milliseconds. Removes a sign and leading zeros, as RabbitMQ does.
fn with_plain_expiration(properties: Properties) -> Result<Properties, AmqpError> {
    let Some(text) = properties.expiration() else { return Ok(properties) };
    let error = |why: &str| {
        let text = format!("invalid expiration '{text}': {why}");
        AmqpError::new(ReplyCode::PreconditionFailed, text, PUBLISH)
    };
    let ttl_ms: u64 = text.as_str().parse().map_err(|_| error("no_integer"))?;
    if ttl_ms > LONGEST_EXPIRATION_MS {
        return Err(error("value_too_big"));
    }
    let plain = ttl_ms.to_string();
    match properties.view() {
        Ok(view) if text.as_str() != plain => {
            Ok(BasicProperties { expiration: Some(ShortStr::truncated(&plain)), ..view }.encode())
        }
        _ => Ok(properties),
    }
}
