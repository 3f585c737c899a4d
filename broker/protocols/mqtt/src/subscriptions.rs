//! Handles MQTT's `SUBSCRIBE` and `UNSUBSCRIBE`, by adding and removing bindings of the client's queue.
//!
//! A subscription's options are the binding's arguments. A shared subscription consumes from the queue of its group,
//! and a persistent session records that subscription as a binding too.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ReplyCode, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use holdfast_session::mqtt_engine_calls::{EXCHANGE, MqttCall};
use rmqtt_codec::v5::{
    QoS, RetainHandling, Subscribe, SubscribeAck, SubscribeAckReason, Unsubscribe, UnsubscribeAck, UnsubscribeAckReason,
};

use crate::bulk_subscriptions::{BINDING_LANES, tasks_in_lanes};
use crate::connection::{CONTROL_CHANNEL, FIRST_SHARED_CHANNEL, Mqtt, QUEUE_CHANNEL, Task};
use crate::delivery::MAX_IN_FLIGHT;
use crate::filter_search::{Start, candidates};
use crate::message_conversion::qos_of;
use crate::reason_codes::{MqttError, Reason};
use crate::retained_searches::Ticket;
use crate::topics_to_routing_keys::{Shared, filter_of, is_filter, matches, pattern_of, shared, swap};

/// A member with little memory has lower limits, which are those of all bindings.
pub(crate) const MAX_SUBSCRIPTIONS: usize = 50_000;
/// Each has a channel.
const MAX_SHARED_SUBSCRIPTIONS: usize = 1000;
/// What a subscription takes in the connection, without its filter and the arguments of its bindings.
const SUBSCRIPTION_BYTES: usize = 256;
/// Unless all its subscribers unsubscribe, a group's queue expires when it has had no consumer for this long.
const SHARED_EXPIRES_MS: i64 = 24 * 3600 * 1000;
/// More than the client takes at a time, so that its next message need not wait until an acknowledgement is replicated.
const DURABLE_PREFETCH: u16 = 1024;
/// Small, so that a slow member holds few of its group's messages.
const SHARED_PREFETCH: u16 = 32;
/// The largest variable byte integer (§3.8.2.1.2).
const MAX_SUBSCRIPTION_ID: u32 = (1 << 28) - 1;
/// RabbitMQ's argument of a binding.
const OPTIONS: &str = "x-mqtt-subscription-opts";
/// The argument with the filter, if that has a literal `*`.
const FILTER: &str = "x-mqtt-filter";

/// The Subscription Options that last beyond the `SUBSCRIBE` (§3.8.3.1).
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Options {
    /// The highest QoS with which messages are sent.
    pub qos: QoS,
    /// The client does not get its own messages.
    pub no_local: bool,
    pub retain_as_published: bool,
    /// The Subscription Identifier, which each matching message carries.
    pub id: Option<NonZeroU32>,
}

impl Options {
    pub(crate) fn arguments(self, filter: &str) -> FieldTable {
        let options = [
            ("qos", FieldValue::U8(self.qos.value())),
            ("no-local", FieldValue::Bool(self.no_local)),
            ("retain-as-published", FieldValue::Bool(self.retain_as_published)),
        ];
        let id = self.id.map(|id| ("id", FieldValue::U32(id.get())));
        let options = (OPTIONS, FieldValue::Table(table(options.into_iter().chain(id))));
        table(filter.contains('*').then(|| (FILTER, FieldValue::text(filter))).into_iter().chain([options]))
    }

    /// The reverse of [`Options::arguments`]. A binding that was made over AMQP or HTTP may have any arguments.
    pub(crate) fn of(arguments: &FieldTable) -> Self {
        let get =
            |name| if let FieldValue::Table(options) = arguments.get(OPTIONS)? { options.get(name) } else { None };
        let id = get("id").and_then(|id| u32::try_from(id.as_i64()?).ok()).filter(|id| *id <= MAX_SUBSCRIPTION_ID);
        Self {
            qos: get("qos").and_then(|qos| qos_of(qos.as_i64()?)).unwrap_or(QoS::AtLeastOnce),
            no_local: get("no-local") == Some(FieldValue::Bool(true)),
            retain_as_published: get("retain-as-published") == Some(FieldValue::Bool(true)),
            id: id.and_then(NonZeroU32::new),
        }
    }
}

/// Whether this binding of a session's queue is a subscription with QoS 1 or 2 that may match the routing key.
pub fn is_owed_by_binding(key: &[u8], pattern: &[u8], arguments: impl FnOnce() -> FieldTable) -> bool {
    matches(&filter_of(&String::from_utf8_lossy(pattern)), &swap(&String::from_utf8_lossy(key)))
        && Options::of(&arguments()).qos != QoS::AtMostOnce
}

/// [`is_owed_by_binding`] for any of many bindings. `from` returns those whose keys are not below the given one, in the
/// order of their keys. `pattern` returns a binding's key.
pub fn is_owed_by_sorted_bindings<'a, B: 'a, I: Iterator<Item = &'a B>>(
    key: &[u8],
    from: impl Fn(&[u8]) -> I,
    pattern: impl Fn(&B) -> &[u8],
    arguments: impl Fn(&B) -> FieldTable,
) -> bool {
    let mut is_owed = false;
    candidates(&swap(&String::from_utf8_lossy(key)), |start| {
        let covered = |it: &&B| start.covers(&filter_of(&String::from_utf8_lossy(pattern(it))));
        let mut bindings = from(pattern_of(start.text()).as_bytes()).take_while(covered);
        match start {
            Start::Prefix(_) => return !is_owed && bindings.next().is_some(),
            Start::Filter(_) => is_owed |= bindings.any(|it| is_owed_by_binding(key, pattern(it), || arguments(it))),
        }
        false
    });
    is_owed
}

/// The result of a filter whose call was refused.
pub(crate) fn failure_of(refusal: &Refusal) -> SubscribeAckReason {
    (Reason::of(refusal) as u8).try_into().unwrap_or(SubscribeAckReason::UnspecifiedError)
}

/// One filter of a `SUBSCRIBE`.
#[derive(Debug)]
pub(crate) struct RequestedFilter {
    pub filter: String,
    pub options: Options,
    retained: RetainHandling,
}

#[derive(Debug)]
pub(crate) struct Subscription {
    pub options: Options,
    /// The arguments of its bindings. There are two if a change of its options was interrupted.
    pub bindings: Vec<FieldTable>,
    /// Its last search for retained messages.
    search: Option<Ticket>,
}

impl Subscription {
    pub(crate) fn new(options: Options, bindings: Vec<FieldTable>) -> Self {
        Self { options, bindings, search: None }
    }

    /// The filter has a second copy until its retained messages are read.
    fn bytes(&self, filter: &str) -> usize {
        SUBSCRIPTION_BYTES + 2 * filter.len() + self.bindings.iter().map(|it| it.as_bytes().len()).sum::<usize>()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    by_filter: BTreeMap<String, Subscription>,
    bytes: usize,
    /// The filters of shared subscriptions, by their channels.
    pub shared: BTreeMap<u16, String>,
    /// The results so far, while a `SUBSCRIBE` is carried out.
    pub results: Option<Vec<SubscribeAckReason>>,
    /// Once it is set, the client's messages name their sender.
    pub uses_no_local: bool,
}

impl Subscriptions {
    pub(crate) fn by_filter(&self) -> &BTreeMap<String, Subscription> {
        &self.by_filter
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The filter must be new.
    fn insert(&mut self, filter: String, subscription: Subscription) {
        self.bytes += subscription.bytes(&filter);
        self.by_filter.insert(filter, subscription);
    }

    fn remove(&mut self, filter: &str) -> Option<Subscription> {
        self.by_filter.remove(filter).inspect(|subscription| self.bytes -= subscription.bytes(filter))
    }

    fn has_capacity(&self, is_shared: bool) -> bool {
        self.by_filter.len() < MAX_SUBSCRIPTIONS && (!is_shared || self.shared.len() < MAX_SHARED_SUBSCRIPTIONS)
    }
}

fn table<'a>(entries: impl IntoIterator<Item = (&'a str, FieldValue)>) -> FieldTable {
    FieldTable::from_entries(entries).unwrap_or_default()
}

fn declare(queue: ShortStr, durable: bool, limits: &[(&str, i64)]) -> Method {
    // The virtual host's default type could be a stream.
    let kind = ("x-queue-type", FieldValue::text("classic"));
    let arguments = table(limits.iter().map(|(name, limit)| (*name, FieldValue::I64(*limit))).chain([kind]));
    Method::QueueDeclare {
        queue,
        passive: false,
        durable,
        exclusive: !durable,
        auto_delete: false,
        no_wait: false,
        arguments,
    }
}

pub(crate) fn bind(queue: ShortStr, filter: &str, arguments: FieldTable) -> Method {
    let (exchange, routing_key) = (ShortStr::from_static(EXCHANGE), pattern_of(filter));
    Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments }
}

fn consume(queue: ShortStr, exclusive: bool) -> Method {
    let (consumer_tag, arguments) = (ShortStr::from_static("mqtt"), FieldTable::default());
    Method::BasicConsume { queue, consumer_tag, no_local: false, no_ack: false, exclusive, no_wait: false, arguments }
}

/// The queue and the filter of a shared subscription.
fn shared_queue(filter: &str) -> Option<(ShortStr, &str)> {
    let Shared { group, filter } = shared(filter)?;
    Some((ShortStr::new(format!("mqtt-shared-{group}/{filter}")).ok()?, filter))
}

impl Mqtt {
    /// A session gets its queue when it first needs one.
    pub(crate) fn tasks_for_own_queue(&self) -> Vec<Task> {
        let declare = |durable| Task::Call(CONTROL_CHANNEL, declare(self.queue.clone(), durable, &[]));
        match (self.has_queue, self.negotiated.expiry_s) {
            (true, _) => Vec::new(),
            (false, 0) => vec![declare(false), Task::ConsumeOwnQueue],
            (false, _) => vec![declare(true), Task::Ask(MqttCall::Resume), Task::ConsumeOwnQueue],
        }
    }

    /// The consumer is exclusive, so two connections never share a session's messages during a takeover.
    pub(crate) fn consume_own_queue(&mut self, session: &mut Session) {
        (self.has_queue, self.awaited) = (true, Some(QUEUE_CHANNEL));
        session.set_prefetch(QUEUE_CHANNEL, if self.barrier.is_durable { DURABLE_PREFETCH } else { MAX_IN_FLIGHT });
        session.send(QUEUE_CHANNEL, consume(self.queue.clone(), true));
    }

    /// Rebuilds the subscriptions from the bindings of the session's queue. No retained messages are sent for them.
    pub(crate) fn resume_subscriptions(&mut self, bindings: Vec<(ShortStr, FieldTable)>) {
        self.tasks.extend([Task::Ask(MqttCall::Resume), Task::ConsumeOwnQueue]);
        for (pattern, arguments) in bindings {
            let literal = arguments.get(FILTER).and_then(|filter| filter.to_plain_text());
            let filter = literal.filter(|it| pattern_of(it) == pattern).unwrap_or_else(|| filter_of(pattern.as_str()));
            let options = Options::of(&arguments);
            self.record_options(options);
            self.sys.subscribed(&filter, false);
            self.tasks.extend(shared(&filter).map(|_| Task::Join(filter.clone())));
            let known = self.subscriptions.remove(&filter);
            let mut subscription = known.unwrap_or_else(|| Subscription::new(options, Vec::with_capacity(1)));
            subscription.bindings.push(arguments);
            self.subscriptions.insert(filter, subscription);
        }
    }

    pub(crate) fn record_options(&mut self, options: Options) {
        self.subscriptions.uses_no_local |= options.no_local;
    }

    /// Each filter is a task, since `SUBACK` has a result for each, in their order (§3.9.3).
    pub(crate) fn subscribe_all(&mut self, subscribe: Subscribe) -> Result<(), MqttError> {
        self.lanes.packet_has(subscribe.topic_filters.len());
        for (filter, given) in subscribe.topic_filters {
            let is_shared = shared(&filter).is_some();
            if is_shared && given.no_local {
                return Err(Reason::ProtocolError.because("a shared subscription cannot have No Local"));
            }
            // A group's message goes to another member if its first one disconnects.
            let qos = if is_shared { given.qos.less_value(QoS::AtLeastOnce) } else { given.qos };
            let options = Options {
                qos,
                no_local: given.no_local || (self.codec.is_bridge && !is_shared),
                retain_as_published: given.retain_as_published || self.codec.is_bridge,
                id: subscribe.id,
            };
            // A shared subscription gets no retained messages (§4.8.2).
            let retained = if is_shared { RetainHandling::NoAtSubscribe } else { given.retain_handling };
            self.tasks.push_back(Task::Subscribe(RequestedFilter { filter: filter.to_string(), options, retained }));
        }
        self.subscriptions.results = Some(Vec::new());
        self.tasks.push_back(Task::SubAck(subscribe.packet_id));
        Ok(())
    }

    pub(crate) fn add_result(&mut self, result: SubscribeAckReason) {
        self.subscriptions.results.get_or_insert_default().push(result);
    }

    /// Plans the tasks for one filter. A known filter is replaced without losing messages (§3.8.4), so its new binding
    /// is made before the old one is removed.
    pub(crate) fn subscribe(&mut self, requested: RequestedFilter, session: &mut Session) {
        session.set_subscription_qos(Some(requested.options.qos.value()));
        if self.fits_a_lane(&requested) {
            return self.subscribe_in_lanes(requested, session);
        }
        let (filter, is_shared) = (&requested.filter, shared(&requested.filter).is_some());
        if !is_filter(filter) || (is_shared && shared_queue(filter).is_none()) {
            return self.add_result(SubscribeAckReason::TopicFilterInvalid);
        }
        let before = self.subscriptions.by_filter.get(filter).map(|known| known.bindings.clone());
        if before.is_none() && !self.subscriptions.has_capacity(is_shared) {
            return self.add_result(SubscribeAckReason::QuotaExceeded);
        }
        self.record_options(requested.options);
        let (mut bindings, outdated): (Vec<_>, Vec<_>) =
            before.into_iter().flatten().partition(|arguments| Options::of(arguments) == requested.options);
        let mut tasks = Vec::from_iter(is_shared.then(|| Task::Join(filter.clone())));
        if !is_shared || self.negotiated.expiry_s > 0 {
            if bindings.is_empty() {
                bindings.push(requested.options.arguments(filter));
            }
            tasks.extend(self.tasks_for_own_queue());
            tasks.push(Task::Call(CONTROL_CHANNEL, bind(self.queue.clone(), filter, bindings[0].clone())));
        }
        tasks.extend(outdated.into_iter().map(|arguments| Task::Call(CONTROL_CHANNEL, self.unbind(filter, arguments))));
        let subscription = Subscription::new(requested.options, bindings);
        tasks.push(Task::Subscribed(requested, subscription));
        self.do_first(tasks);
    }

    /// The arguments are part of a binding's identity, so they must be exactly those that it was made with.
    fn unbind(&self, filter: &str, arguments: FieldTable) -> Method {
        let (exchange, routing_key) = (ShortStr::from_static(EXCHANGE), pattern_of(filter));
        Method::QueueUnbind { queue: self.queue.clone(), exchange, routing_key, arguments }
    }

    /// Declares and binds the queue of a shared subscription, and consumes from it, unless the client does so already.
    pub(crate) fn join(&mut self, filter: String, session: &mut Session) -> Result<(), MqttError> {
        let is_new = self.subscriptions.shared.values().all(|joined| *joined != filter);
        let Some((queue, topics)) = shared_queue(&filter).filter(|_| is_new) else { return Ok(()) };
        // A session can have more if its queue was bound over AMQP or HTTP.
        if self.subscriptions.shared.len() >= MAX_SHARED_SUBSCRIPTIONS {
            return Err(Reason::QuotaExceeded.because("too many shared subscriptions: use several connections"));
        }
        let channel = *self.awaited.insert(session.free_channel(FIRST_SHARED_CHANNEL)?);
        session.send(channel, declare(queue.clone(), true, &[("x-expires", SHARED_EXPIRES_MS)]));
        session.send(channel, bind(queue.clone(), topics, FieldTable::default()));
        session.set_prefetch(channel, self.negotiated.window.min(SHARED_PREFETCH));
        session.send(channel, consume(queue, false));
        self.subscriptions.shared.insert(channel, filter);
        Ok(())
    }

    /// Stops consuming for a shared subscription. The group's other members get what is unacknowledged.
    fn leave(&mut self, filter: &str, session: &mut Session) {
        for (channel, _) in self.subscriptions.shared.extract_if(.., |_, joined| joined == filter) {
            self.deliveries.forget_channel(channel);
            session.close_channel(*self.awaited.insert(channel));
        }
    }

    /// The filter begins to match. Retain Handling decides whether it gets retained messages (§3.3.1.3).
    pub(crate) fn subscribed(
        &mut self,
        RequestedFilter { filter, options, retained }: RequestedFilter,
        mut subscription: Subscription,
    ) {
        let before = self.subscriptions.remove(&filter);
        let is_new = before.is_none();
        subscription.search = before.and_then(|before| before.search);
        let wants_retained =
            retained == RetainHandling::AtSubscribe || (is_new && retained == RetainHandling::AtSubscribeNew);
        self.sys.subscribed(&filter, wants_retained);
        if wants_retained {
            // A filter waits only once, however often the client subscribes to it.
            let searches = &mut self.deliveries.retained;
            if let Some(earlier) = subscription.search.replace(searches.add(filter.clone())) {
                searches.cancel(earlier);
            }
        }
        self.subscriptions.insert(filter, subscription);
        self.add_result(options.qos.value().try_into().unwrap_or(SubscribeAckReason::GrantedQos0));
    }

    /// A refusal fails only the filter that is being subscribed. Any other closes the connection.
    pub(crate) fn call_failed(&mut self, channel: u16, refusal: Refusal, session: &mut Session) -> Result<(), Refusal> {
        if channel == QUEUE_CHANNEL && refusal.text.ends_with("in exclusive use") {
            // An earlier connection is not quite gone. The client should try again.
            return Err(Refusal { code: ReplyCode::ConnectionForced, ..refusal });
        }
        if self.subscriptions.results.is_some() && BINDING_LANES.contains(&channel) {
            self.lanes.refuse(channel, &refusal);
            return Ok(());
        }
        if self.subscriptions.results.is_none() || self.awaited != Some(channel) || channel == QUEUE_CHANNEL {
            return Err(refusal);
        }
        // Skips the remaining tasks of this filter.
        while let Some(task) = self.tasks.pop_front() {
            let Task::Subscribed(requested, _) = task else { continue };
            if !self.subscriptions.by_filter.contains_key(&requested.filter) {
                self.leave(&requested.filter, session);
            }
            break;
        }
        self.add_result(failure_of(&refusal));
        Ok(())
    }

    pub(crate) fn end_subscribing(&mut self, packet_id: NonZeroU16, session: &mut Session) {
        session.set_subscription_qos(None);
        let status = self.subscriptions.results.take().unwrap_or_default();
        self.respond(SubscribeAck { packet_id, properties: Vec::new(), reason_string: None, status }.into(), session);
    }

    /// Filters stop matching at once, and `UNSUBACK` waits until their bindings are gone.
    pub(crate) fn unsubscribe(&mut self, unsubscribe: &Unsubscribe, session: &mut Session) {
        self.lanes.packet_has(unsubscribe.topic_filters.len());
        let (mut status, mut in_lanes) = (Vec::new(), Vec::new());
        for filter in &unsubscribe.topic_filters {
            let Some(subscription) = self.subscriptions.remove(filter) else {
                status.push(UnsubscribeAckReason::NoSubscriptionExisted);
                continue;
            };
            self.leave(filter, session);
            if let Some(search) = subscription.search {
                self.deliveries.retained.cancel(search);
            }
            for arguments in subscription.bindings {
                let call = self.unbind(filter, arguments);
                match self.lanes.are_used() && shared(filter).is_none() {
                    true => in_lanes.push(call),
                    false => self.tasks.push_back(Task::Call(CONTROL_CHANNEL, call)),
                }
            }
            self.tasks.extend(shared_queue(filter).map(|(queue, _)| Task::Ask(MqttCall::Unsubscribe { queue })));
            status.push(UnsubscribeAckReason::Success);
        }
        self.tasks.extend(tasks_in_lanes(in_lanes));
        let ack =
            UnsubscribeAck { packet_id: unsubscribe.packet_id, properties: Vec::new(), reason_string: None, status };
        self.tasks.push_back(Task::Respond(ack.into()));
    }
}
