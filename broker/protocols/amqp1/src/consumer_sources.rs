//! Works out what an AMQP 1.0 consumer reads, from the `source` that it names when attaching (§3.5): a queue or a topic
//! subscription, and any filters.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ReplyCode, ShortStr};
use holdfast_session::adapter::Session;
use holdfast_session::adapter::amqp1_links::{Browse, LinkCall, ListedBinding, QueueAttributes};
use holdfast_session::jms::{self, ConsumerOptions, Destinations, JmsCall};
use holdfast_session::{Refusal, Reply};

use crate::address::{Address, MANAGEMENT, encoded, jms_destinations, of_queue, short};
use crate::codec::{Kind, OutValue, Value};
use crate::error::{invalid, no_queue, required, unsupported};
use crate::link_lifecycle::{Attach, OwnedQueue, declare_temporary, delete_queue, is_topic};
use crate::message_conversion::field_of;
use crate::outbound_links::Feed;
use crate::source_filters::{FilterKind, Filters};

/// A source while its link is being attached.
#[derive(Debug)]
pub(crate) enum Source {
    /// The first calls find or declare the queue.
    Looking(RequestedSource),
    /// The last calls begin the consumer.
    Ready(Ready),
}

/// What the client wants to consume from.
#[derive(Debug)]
pub(crate) enum RequestedSource {
    /// It has options if ActiveMQ's conventions apply.
    Queue(ShortStr, Option<ConsumerOptions>),
    /// Topics or a composite destination, by these conventions.
    Jms(Box<jms::Consumer>),
    /// A queue for this link alone: a dynamic node, or with a binding a plain subscription to a topic.
    Temporary(Option<ListedBinding>),
    Subscription(Subscription),
    /// A durable subscription by its name alone, which is how JMS unsubscribes.
    Known(ShortStr),
}

/// A named subscription of JMS, which is durable, shared, or both.
#[derive(Debug)]
pub(crate) struct Subscription {
    queue: ShortStr,
    topic: ListedBinding,
    /// Otherwise its queue is deleted with its last consumer.
    is_durable: bool,
    /// Otherwise its consumer is exclusive.
    is_shared: bool,
}

/// What a source says of a named subscription.
#[derive(Clone, Copy)]
struct Sharing<'a> {
    container: &'a str,
    is_durable: bool,
    is_shared: bool,
}

#[derive(Debug)]
pub(crate) struct Ready {
    pub feed: Feed,
    /// For a client that has named no address.
    address: String,
}

pub(crate) fn consumer_tag(channel: u16) -> ShortStr {
    ShortStr::truncated(&format!("link-{channel}"))
}

/// Qpid JMS names the link `NAME` or `NAME|SUFFIX`. Without a client id, the suffix begins with `global`.
fn subscription_queue(link: &str, container: &str, is_durable: bool) -> Result<ShortStr, Refusal> {
    let (name, suffix) = link.split_once('|').unwrap_or((link, ""));
    let client = if suffix.starts_with("global") { "" } else { container };
    // The colon separates the parts, so two clients must not get the same name by using one.
    let client = client.replace('%', "%25").replace(':', "%3A");
    short(&format!("jms-{}:{client}:{name}", if is_durable { "durable" } else { "shared" }))
}

/// ActiveMQ writes `>` for the remaining words of a topic.
fn pattern_of(key: ShortStr) -> ShortStr {
    let start = key.as_str().strip_suffix('>').filter(|start| start.is_empty() || start.ends_with('.'));
    start.map(|start| ShortStr::truncated(&format!("{start}#"))).unwrap_or(key)
}

impl Source {
    /// Makes no call if it fails.
    pub fn prepare(attach: Attach, container: &str, channel: u16, session: &mut Session) -> Result<Self, Refusal> {
        let [address, durable, expiry, _, dynamic, _, _, filters, _, _, capabilities] = attach.source.fields();
        // Wrong filters are refused before anything is declared.
        let filters = Filters::read(filters)?;
        filters.parsed_selector()?;
        let (is_durable, is_shared) = (durable.uint() > Some(0) && expiry.has("never"), capabilities.has("shared"));
        let wanted = match address.text() {
            _ if attach.source.is_null() => RequestedSource::Known(subscription_queue(attach.name, container, true)?),
            _ if dynamic.is_true() => RequestedSource::Temporary(None),
            Some(MANAGEMENT) => {
                let feed = Feed::Responses { pair: ShortStr::truncated(attach.name) };
                return Ok(Self::Ready(Ready { feed, address: String::new() }));
            }
            Some(text) if let Some(named) = jms_destinations(text, is_topic(capabilities), session)? => {
                let subscription = (is_durable || is_shared).then_some(Sharing { container, is_durable, is_shared });
                RequestedSource::by_conventions(named, attach, subscription, channel, session)?
            }
            text => match Address::parse(required("address", text)?, is_topic(capabilities))? {
                Address::Queue { name, is_created } => {
                    if is_created {
                        session.call(channel, LinkCall::EnsureQueue(name.clone()));
                    }
                    RequestedSource::Queue(name, None)
                }
                Address::Exchange { name, key } => {
                    let key = key.ok_or_else(|| invalid("a source needs a binding key: /exchange/NAME/KEY"))?;
                    let arguments = filters.binding_arguments((is_durable || is_shared).then_some(container));
                    let topic = ListedBinding { source: name, key: pattern_of(key), arguments };
                    if is_durable || is_shared {
                        let queue = subscription_queue(attach.name, container, is_durable)?;
                        RequestedSource::Subscription(Subscription { queue, topic, is_durable, is_shared })
                    } else {
                        RequestedSource::Temporary(Some(topic))
                    }
                }
            },
        };
        match &wanted {
            RequestedSource::Temporary(_) => declare_temporary(channel, session),
            RequestedSource::Jms(_) => {}
            RequestedSource::Queue(queue, _) => session.call(channel, LinkCall::Describe(queue.clone())),
            RequestedSource::Subscription(Subscription { queue, .. }) | RequestedSource::Known(queue) => {
                session.call(channel, LinkCall::Describe(queue.clone()));
                session.call(channel, LinkCall::Bindings { destination: queue.clone(), is_queue: true });
            }
        }
        Ok(Self::Looking(wanted))
    }
}

fn bind(queue: &ShortStr, topic: &ListedBinding, channel: u16, session: &mut Session) {
    let ListedBinding { source: exchange, key: routing_key, arguments } = topic.clone();
    session.send(channel, Method::QueueBind { queue: queue.clone(), exchange, routing_key, no_wait: false, arguments });
}

impl Subscription {
    /// Makes sure of its queue and its binding. `facts` and `bound` are what exists under its name.
    fn establish(&self, facts: Option<&QueueAttributes>, bound: &[ListedBinding], channel: u16, session: &mut Session) {
        // In JMS, another topic or filter under the same name makes a new subscription.
        let is_replaced = !bound.is_empty() && !bound.contains(&self.topic);
        if is_replaced {
            JmsCall::CheckBinding { queue: self.queue.clone(), binding: self.topic.clone() }.send(channel, session);
            delete_queue(channel, self.queue.clone(), true, session);
        }
        // A queue that ends with its last consumer may have gone since it was described.
        if is_replaced || facts.is_none() || !self.is_durable {
            let declare = Method::QueueDeclare {
                queue: self.queue.clone(),
                passive: false,
                durable: true,
                exclusive: false,
                auto_delete: !self.is_durable,
                no_wait: false,
                arguments: FieldTable::default(),
            };
            session.send(channel, declare);
        }
        if self.is_durable && session.config().follows_activemq {
            JmsCall::UseDefaultDlq(self.queue.clone()).send(channel, session);
        }
        bind(&self.queue, &self.topic, channel, session);
    }
}

impl RequestedSource {
    fn by_conventions(
        named: Destinations,
        attach: Attach,
        subscription: Option<Sharing>,
        channel: u16,
        session: &mut Session,
    ) -> Result<Self, Refusal> {
        let [.., mode, filters] = attach.source.fields::<8>();
        let filters = Filters::read(filters)?;
        let has_queues = named.of_kind(jms::Kind::Queue).next().is_some();
        let queue_of = |it: Sharing| subscription_queue(attach.name, it.container, it.is_durable);
        match (&named.all[..], subscription) {
            ([queue], _) if has_queues => {
                queue.prepare(channel, session);
                Ok(Self::Queue(queue.name.clone(), Some(named.options)))
            }
            ([topic], Some(shared @ Sharing { container, is_durable, is_shared: true })) => {
                let arguments = filters.binding_arguments(Some(container));
                let topic = ListedBinding { source: topic.exchange(), key: pattern_of(topic.name.clone()), arguments };
                Ok(Self::Subscription(Subscription { queue: queue_of(shared)?, topic, is_durable, is_shared: true }))
            }
            _ if (has_queues && mode.has("copy")) || subscription.is_some_and(|it| it.is_shared) => {
                Err(unsupported("browsers and shared subscriptions of composite destinations", "use one for each part"))
            }
            _ => {
                let publisher = subscription.map_or(FieldValue::Bool(true), |it| FieldValue::text(it.container));
                Ok(Self::Jms(Box::new(jms::Consumer {
                    destinations: named,
                    durable: subscription.map(queue_of).transpose()?,
                    selector: filters.selector.map(str::to_owned),
                    no_local: filters.no_local.then_some(publisher),
                    tag: consumer_tag(channel),
                    no_ack: false,
                })))
            }
        }
    }

    /// `replies` are those to the calls of [`Source::prepare`].
    /// It sets `owned` as soon as the link has a queue of its own, so that a later failure can delete that.
    pub fn consume(
        &self,
        attach: Attach,
        replies: &[Reply],
        owned: &mut Option<OwnedQueue>,
        channel: u16,
        session: &mut Session,
    ) -> Result<Ready, Refusal> {
        let [_, _, _, _, _, _, mode, filters] = attach.source.fields();
        let filters = Filters::read(filters)?;
        let (mut feed, mut address) = (Feed::Queue, None);
        let queue = match (self, replies) {
            (Self::Jms(consumer), _) => {
                consumer.start(channel, session)?;
                *owned = consumer.durable.clone().map(OwnedQueue::Subscription);
                return Ok(Ready { feed, address: String::new() });
            }
            (Self::Queue(queue, _), [.., Reply::Queue(Some(facts))]) => {
                if facts.kind == "stream" {
                    feed = Feed::Stream;
                } else if mode.has("copy") {
                    // The client expects the messages to stay in the queue (§3.5.2), and a consumer would remove them.
                    session
                        .call(channel, LinkCall::Browse(Browse { queue: queue.clone(), after: None, count: 0 }.into()));
                    return Ok(Ready {
                        feed: Feed::Browser {
                            queue: queue.clone(),
                            after: None,
                            selector: filters.parsed_selector()?.map(Box::new),
                        },
                        address: of_queue(queue),
                    });
                }
                queue
            }
            (Self::Temporary(topic), [Reply::Declared { queue, .. }]) => {
                *owned = Some(OwnedQueue::Temporary(queue.clone()));
                topic.iter().for_each(|topic| bind(queue, topic, channel, session));
                queue
            }
            (Self::Subscription(subscription), [Reply::Queue(facts), Reply::Bindings(bound)]) => {
                subscription.establish(facts.as_deref(), bound, channel, session);
                *owned = subscription.is_durable.then(|| OwnedQueue::Subscription(subscription.queue.clone()));
                &subscription.queue
            }
            (Self::Known(queue), [Reply::Queue(Some(_)), Reply::Bindings(bound)]) => {
                *owned = Some(OwnedQueue::Subscription(queue.clone()));
                address = bound
                    .first()
                    .map(|it| format!("/exchanges/{}/{}", encoded(it.source.as_bytes()), encoded(it.key.as_bytes())));
                queue
            }
            (Self::Queue(queue, _) | Self::Known(queue), _) => return Err(no_queue(queue, session.vhost())),
            _ => return Err(Refusal::new(ReplyCode::InternalError, "the replies do not fit the source")),
        };
        // The selector of a subscription is in its binding.
        let reads_queue = matches!(self, Self::Queue(..) | Self::Temporary(None));
        let mut arguments = Vec::from_iter(filters.selector_argument().filter(|_| reads_queue));
        if feed == Feed::Stream {
            arguments.extend(filters.stream_arguments);
            // A stream's consumer must have a prefetch. The link's credit is the real limit.
            session.set_prefetch(channel, u16::MAX);
        } else {
            if let Self::Queue(_, Some(options)) = self {
                arguments.extend(options.arguments().into_iter().filter_map(|(name, value)| Some((name, value?))));
            }
            let property = |name| field_of(attach.properties.get(name)).filter(|it| *it != FieldValue::Void);
            arguments.extend(property("rabbitmq:priority").map(|priority| ("x-priority", priority)));
            let timeout = property("rabbitmq:consumer-timeout").filter(|_| session.config().reads_link_timeouts);
            arguments.extend(timeout.map(|timeout| ("x-consumer-timeout", timeout)));
        }
        let consume = Method::BasicConsume {
            queue: queue.clone(),
            consumer_tag: consumer_tag(channel),
            no_local: false,
            no_ack: false,
            exclusive: matches!(self, Self::Subscription(Subscription { is_shared: false, .. })),
            no_wait: false,
            arguments: FieldTable::from_entries(arguments).unwrap_or_default(),
        };
        session.send(channel, consume);
        Ok(Ready { feed, address: address.unwrap_or_else(|| of_queue(queue)) })
    }
}

/// The client's source, with the address of a dynamic node, and without filters that are not applied.
pub(crate) fn in_place(attach: Attach, ready: &Ready) -> Vec<u8> {
    let given: [Value; 11] = attach.source.fields();
    let [named, _, _, _, dynamic, _, _, wanted, ..] = given;
    let of_jms = wanted
        .entries()
        .filter(|(key, it)| matches!(FilterKind::of(*key, *it), Ok(FilterKind::Selector | FilterKind::NoLocal)));
    let of_jms: Vec<OutValue> = of_jms.flat_map(|(key, filter)| [key.raw, filter.raw].map(OutValue::Raw)).collect();
    let mut fields = given.map(|it| OutValue::Raw(it.raw));
    let [address, _, _, _, _, node_properties, _, filters, ..] = &mut fields;
    *node_properties = OutValue::Null;
    if named.is_null() || dynamic.is_true() {
        *address = OutValue::Text(&ready.address);
    }
    if ready.feed != Feed::Stream {
        *filters = if of_jms.is_empty() { OutValue::Null } else { OutValue::Map(&of_jms) };
    }
    OutValue::Composite(Kind::Source, &fields).to_vec()
}
