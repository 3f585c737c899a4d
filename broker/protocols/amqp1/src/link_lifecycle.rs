//! Opens and closes AMQP 1.0 links by handling `attach` and `detach` frames (§2.6).
//!
//! The response to `attach` waits for the calls that prepare the link. The broker's `detach` waits until the link's
//! channel has closed, and so proves that earlier outcomes are durable.

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};
use holdfast_session::adapter::Session;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::{Refusal, Reply};

use crate::address::{Address, MANAGEMENT, jms_destinations, of_queue};
use crate::codec::{Kind, OutValue, Value};
use crate::connection::Amqp1;
use crate::consumer_sources::{self, Source};
use crate::error::{Amqp1Error, no_queue, over_limit, required, unexpected};
use crate::inbound_links::{Inbound, Target};
use crate::outbound_links::Outbound;
use crate::session_flow_control::{LinkNumbers, Transport, max_channels};
use crate::transactions::no_xa;

/// How long the unsettled deliveries of a detached link wait for their outcomes.
const LINGER_US: u64 = 2_000_000;

/// The fields of the client's `attach`.
#[derive(Clone, Copy)]
pub(crate) struct Attach<'a> {
    pub name: &'a str,
    handle: Value<'a>,
    /// The client's role. The broker has the other one.
    is_receiver: bool,
    /// `snd-settle-mode`: 0 is unsettled, 1 settled, and 2 mixed (§2.8.2).
    pub settle_mode: Value<'a>,
    /// `rcv-settle-mode`: with 1, the receiver settles only after the sender has (§2.8.3).
    receiver_settle_mode: Value<'a>,
    pub source: Value<'a>,
    target: Value<'a>,
    /// A sender's `initial-delivery-count`.
    count: u32,
    /// `max-message-size`. `None` is no limit.
    pub max_bytes: Option<u64>,
    pub properties: Value<'a>,
}

impl<'a> Attach<'a> {
    /// `bytes` are the encoded performative (§2.7.3).
    fn of(mut bytes: &'a [u8]) -> Self {
        let [name, handle, role, settle_mode, receiver_settle_mode, source, target, _, _, count, max, _, _, properties] =
            Value::take(&mut bytes).unwrap_or_default().fields();
        let (name, is_receiver) = (name.text().unwrap_or_default(), role.is_true());
        let (count, max_bytes) = (count.uint().unwrap_or(0), max.unsigned().filter(|max| *max > 0));
        Self {
            name,
            handle,
            is_receiver,
            settle_mode,
            receiver_settle_mode,
            source,
            target,
            count,
            max_bytes,
            properties,
        }
    }

    /// `own` is the broker's terminus. Null refuses the link.
    fn respond(&self, numbers: LinkNumbers, own: OutValue, transport: &mut Transport, session: &mut Session) {
        let (source, target) = if self.is_receiver {
            (own, OutValue::Raw(self.target.raw))
        } else {
            (OutValue::Raw(self.source.raw), own)
        };
        let paired = [OutValue::Symbol("paired"), OutValue::Bool(true)];
        let fields = [
            OutValue::Text(self.name),
            OutValue::Uint(numbers.handle),
            OutValue::Bool(!self.is_receiver),
            OutValue::Raw(self.settle_mode.raw),
            // As a receiver, the broker always settles first.
            OutValue::Ubyte(u8::from(self.is_receiver && self.receiver_settle_mode.uint() == Some(1))),
            source,
            target,
            // `unsettled` and `incomplete-unsettled`: links are never resumed.
            OutValue::Null,
            OutValue::Null,
            // As a sender the broker tells its `initial-delivery-count`, and as a receiver its `max-message-size`.
            if self.is_receiver { OutValue::Uint(0) } else { OutValue::Null },
            if self.is_receiver { OutValue::Null } else { OutValue::Ulong(session.config().message_max_bytes) },
            OutValue::Null,
            OutValue::Null,
            if self.properties.get("paired").is_true() { OutValue::Map(&paired) } else { OutValue::Null },
        ];
        transport.send(numbers.lane, Kind::Attach, &fields, session);
    }
}

/// A queue that can end with its link.
#[derive(Debug)]
pub(crate) enum OwnedQueue {
    /// It ends however the link does.
    Temporary(ShortStr),
    /// It ends only if the client closes the link.
    Subscription(ShortStr),
}

/// How the client has left a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientDetach {
    /// `detach` without `closed`: a durable subscription stays (§2.6.4).
    Detached,
    /// `detach` with `closed`: the terminus is destroyed (§2.6.6).
    Closed,
    /// `end` detaches all links of its lane, without a frame for each.
    SessionEnded,
}

/// The broker's end of a link that is being attached.
#[derive(Debug)]
enum Terminus {
    Source(Source),
    /// `None` until its queue has been declared.
    Target(Option<Target>),
}

#[derive(Debug)]
enum Stage {
    /// Waits for the calls that prepare the terminus.
    Attaching {
        /// A copy of the client's performative, parts of which the response repeats.
        attach: Vec<u8>,
        terminus: Terminus,
        /// The replies to the current round of calls.
        replies: Vec<Reply>,
    },
    Attached,
    /// The client has detached it, and may still settle its deliveries. Only its consumer is cancelled.
    Lingering,
    /// Waits for its channel to close.
    Closing(Option<Amqp1Error>),
    /// Waits for the client's `detach`.
    Detached,
}

/// The life cycle of a link. Its transfers are in [`Inbound`] or [`Outbound`].
#[derive(Debug)]
pub(crate) struct Link {
    numbers: LinkNumbers,
    stage: Stage,
    owned: Option<OwnedQueue>,
    /// `None` until the client has left. The link's numbers stay in use at least until then.
    pub client_detach: Option<ClientDetach>,
    /// A lingering link sends it before its channel closes, and must not send a second one.
    has_sent_detach: bool,
}

impl Link {
    pub fn held_bytes(&self) -> usize {
        if let Stage::Attaching { attach, .. } = &self.stage { attach.len() } else { 0 }
    }

    fn send_detach(&mut self, fault: Option<Amqp1Error>, transport: &mut Transport, session: &mut Session) {
        if !std::mem::replace(&mut self.has_sent_detach, true) && self.client_detach != Some(ClientDetach::SessionEnded)
        {
            let (closed, error) =
                (OutValue::Bool(self.client_detach != Some(ClientDetach::Detached)), fault.map(|it| it.encode()));
            let fields =
                [OutValue::Uint(self.numbers.handle), closed, error.as_deref().map_or(OutValue::Null, OutValue::Raw)];
            transport.send(self.numbers.lane, Kind::Detach, &fields, session);
        }
    }

    pub fn is_attaching(&self) -> bool {
        matches!(self.stage, Stage::Attaching { .. })
    }
}

/// Declares an exclusive queue, whose name the engine chooses.
pub(crate) fn declare_temporary(channel: u16, session: &mut Session) {
    let (queue, arguments) = (ShortStr::EMPTY, FieldTable::default());
    let declare = Method::QueueDeclare {
        queue,
        passive: false,
        durable: false,
        exclusive: true,
        auto_delete: false,
        no_wait: false,
        arguments,
    };
    session.send(channel, declare);
}

pub(crate) fn delete_queue(channel: u16, queue: ShortStr, if_unused: bool, session: &mut Session) {
    session.send(channel, Method::QueueDelete { queue, if_unused, if_empty: false, no_wait: false });
}

/// Qpid JMS sends plain names, and tells topics from queues by the capabilities of the terminus.
pub(crate) fn is_topic(capabilities: Value) -> bool {
    capabilities.has("topic") || capabilities.has("temporary-topic")
}

/// The client's target, with the address of a dynamic node.
fn target_in_place(attach: Attach, target: &Target) -> Vec<u8> {
    let [_, _, _, _, dynamic, _, capabilities] = attach.target.fields();
    let address = match target {
        Target::Coordinator => {
            let offered = ["amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"];
            return OutValue::Composite(Kind::Coordinator, &[OutValue::Array(&offered.map(OutValue::Symbol))]).to_vec();
        }
        Target::Node { address: Address::Queue { name, .. }, .. } if dynamic.is_true() => of_queue(name),
        Target::Node { address: Address::Exchange { key: Some(key), .. }, .. } if dynamic.is_true() => {
            format!("/topic/{key}")
        }
        // A null target in the response would refuse the link.
        _ if attach.target.is_null() => return OutValue::Composite(Kind::Target, &[]).to_vec(),
        _ => return attach.target.raw.to_vec(),
    };
    // `address`, `durable`, `expiry-policy`, `timeout`, `dynamic`, `dynamic-node-properties`, `capabilities` (§3.5.4).
    let fields = [
        OutValue::Text(&address),
        OutValue::Null,
        OutValue::Symbol("link-detach"),
        OutValue::Null,
        OutValue::Bool(true),
        OutValue::Null,
        OutValue::Raw(capabilities.raw),
    ];
    OutValue::Composite(Kind::Target, &fields).to_vec()
}

impl Amqp1 {
    /// The lowest channel without a link. The keys are sorted, so it is the first gap in them.
    fn free_channel(&self, session: &Session) -> Result<u16, Refusal> {
        let max = max_channels(session);
        let mut used = self.links.keys();
        let free = (1..=max).find(|number| used.next() != Some(number));
        free.ok_or_else(|| over_limit(format!("a connection has at most {max} links: use several")))
    }

    /// Gives the link a channel, and begins the calls that check or create its node.
    pub(crate) fn attach(&mut self, lane: u16, performative: Value, session: &mut Session) -> Result<(), Refusal> {
        let attach = Attach::of(performative.raw);
        let handle = required("handle", attach.handle.uint())?;
        let channel = self.free_channel(session)?;
        if self.transport.lane(lane)?.channels.insert(handle, channel).is_some() {
            return Err(unexpected(format!("handle {handle} is in use")));
        }
        let numbers = LinkNumbers { lane, handle, channel };
        let terminus = match attach.is_receiver {
            true => Source::prepare(attach, &self.container, channel, session).map(Terminus::Source),
            false => self.prepare_target(attach, channel, session).map(Terminus::Target),
        };
        let mut link = Box::new(Link {
            numbers,
            stage: Stage::Closing(None),
            owned: None,
            client_detach: None,
            has_sent_detach: false,
        });
        match terminus {
            Ok(terminus) => {
                if attach.is_receiver {
                    self.outbound.insert(channel, Box::new(Outbound::new(numbers, attach)));
                }
                link.stage = Stage::Attaching { attach: performative.raw.to_vec(), terminus, replies: Vec::new() };
                self.links.insert(channel, link);
                // Some links need no call, such as a coordinator.
                if !session.is_waiting(channel) {
                    self.link_replied(channel, Reply::Done, true, session);
                }
            }
            Err(refusal) => {
                // A link is refused by an `attach` without a terminus, and then a `detach` with the error (§2.6.3).
                self.links.insert(channel, link);
                attach.respond(numbers, OutValue::Null, &mut self.transport, session);
                self.channel_ended(channel, Some(refusal.into()), session);
            }
        }
        Ok(())
    }

    /// Makes no call if it fails.
    fn prepare_target(
        &mut self,
        attach: Attach,
        channel: u16,
        session: &mut Session,
    ) -> Result<Option<Target>, Refusal> {
        if attach.target.kind() == Some(Kind::Coordinator) {
            let [wanted] = attach.target.fields();
            return if wanted.has("amqp:distributed-transactions") {
                Err(no_xa())
            } else {
                Ok(Some(Target::Coordinator))
            };
        }
        let [address, _, _, _, dynamic, _, capabilities] = attach.target.fields();
        let is_topic = is_topic(capabilities);
        let address = match address.text() {
            // A temporary topic is only a unique routing key. Its subscribers bring the queues.
            _ if dynamic.is_true() && is_topic => {
                self.temporary_topics += 1;
                Address::parse(
                    &format!("temporary.{:016x}-{}", session.config().tag_seed, self.temporary_topics),
                    true,
                )?
            }
            _ if dynamic.is_true() => {
                declare_temporary(channel, session);
                return Ok(None);
            }
            Some(MANAGEMENT) => return Ok(Some(Target::Management { pair: ShortStr::truncated(attach.name) })),
            None | Some("") => return Ok(Some(Target::Anonymous)),
            Some(text) => match jms_destinations(text, is_topic, session)? {
                Some(named) => {
                    named.all.iter().for_each(|to| session.call(channel, LinkCall::CheckExchange(to.exchange())));
                    named.all.iter().for_each(|to| to.prepare(channel, session));
                    return Ok(Some(Target::Jms(named.all)));
                }
                None => Address::parse(text, is_topic)?,
            },
        };
        match address.clone() {
            Address::Exchange { name, .. } => session.call(channel, LinkCall::CheckExchange(name)),
            Address::Queue { name, is_created } => {
                // Publishing to a queue needs the write permission on the default exchange.
                session.call(channel, LinkCall::CheckExchange(ShortStr::EMPTY));
                let is_jms = capabilities.has("temporary-queue") || capabilities.has("queue");
                let may_be_gone = is_jms && address.is_temporary_queue();
                // The direct replies of AMQP 0-9-1 have no queue.
                if !may_be_gone && !name.as_str().starts_with("amq.rabbitmq.reply-to.") {
                    session
                        .call(channel, if is_created { LinkCall::EnsureQueue(name) } else { LinkCall::Describe(name) });
                }
            }
        }
        Ok(Some(Target::Node { address, is_topic }))
    }

    /// Takes the reply to a call: one that prepares the link, brings a page, cancels its consumer, or proves
    /// a commit's settlements.
    pub(crate) fn link_replied(&mut self, channel: u16, reply: Reply, is_last: bool, session: &mut Session) {
        let Some(link) = self.links.get_mut(&channel) else { return };
        if let Stage::Attaching { replies, .. } = &mut link.stage {
            replies.push(reply);
            if is_last && let Err(refusal) = self.go_on_attaching(channel, session) {
                self.end_link(channel, Some(refusal.into()), session);
            }
        } else if let (Reply::Browsed(page), Some(browser)) = (&reply, self.outbound.get_mut(&channel)) {
            if let Err(refusal) = browser.browsed(page, &mut self.transport, session) {
                self.end_link(channel, Some(refusal.into()), session);
            }
        } else if is_last && !session.is_waiting(channel) {
            if matches!(link.stage, Stage::Lingering) {
                link.send_detach(None, &mut self.transport, session);
                self.lingering.entry(channel).or_insert(session.now_us() + LINGER_US);
            }
            self.settlements_ended(channel, session);
        }
    }

    /// Continues after a round of calls. A target needs one round. A source needs two: to find its queue, and to
    /// consume.
    fn go_on_attaching(&mut self, channel: u16, session: &mut Session) -> Result<(), Refusal> {
        let Some(link) = self.links.get_mut(&channel) else { return Ok(()) };
        let Stage::Attaching { attach, terminus, replies } = &mut link.stage else { return Ok(()) };
        let (attach, replies) = (Attach::of(attach), std::mem::take(replies));
        match terminus {
            Terminus::Source(Source::Ready(ready)) => {
                attach.respond(
                    link.numbers,
                    OutValue::Raw(&consumer_sources::in_place(attach, ready)),
                    &mut self.transport,
                    session,
                );
                if let Some(outbound) = self.outbound.get_mut(&channel) {
                    outbound.feed = Some(ready.feed.clone());
                    outbound.advance(&mut self.transport, session);
                }
            }
            Terminus::Source(Source::Looking(wanted)) => {
                let ready = wanted.consume(attach, &replies, &mut link.owned, channel, session)?;
                *terminus = Terminus::Source(Source::Ready(ready));
                return Ok(());
            }
            Terminus::Target(target) => {
                let target = match (target.take(), replies.last()) {
                    (Some(Target::Node { address: Address::Queue { name, .. }, .. }), Some(Reply::Queue(None))) => {
                        return Err(no_queue(&name, session.vhost()));
                    }
                    (None, Some(Reply::Declared { queue, .. })) => {
                        link.owned = Some(OwnedQueue::Temporary(queue.clone()));
                        Target::Node {
                            address: Address::Queue { name: queue.clone(), is_created: false },
                            is_topic: false,
                        }
                    }
                    (target, _) => required("target", target)?,
                };
                attach.respond(
                    link.numbers,
                    OutValue::Raw(&target_in_place(attach, &target)),
                    &mut self.transport,
                    session,
                );
                let mut inbound = Box::new(Inbound::new(link.numbers, target, attach.count));
                inbound.refill(self.blocked_bytes.is_some(), &mut self.transport, session);
                self.inbound.insert(channel, inbound);
            }
        }
        link.stage = Stage::Attached;
        Ok(())
    }

    pub(crate) fn detach(&mut self, lane: u16, detach: Value, session: &mut Session) -> Result<(), Refusal> {
        let [handle, closed] = detach.fields();
        let channel = self.transport.channel_of(lane, handle)?;
        self.leave(channel, if closed.is_true() { ClientDetach::Closed } else { ClientDetach::Detached }, session);
        Ok(())
    }

    /// The client ends a lane (§2.5.2). The response waits until the channels of all its links have closed.
    pub(crate) fn end(&mut self, lane: u16, session: &mut Session) -> Result<(), Refusal> {
        let state = self.transport.lane(lane)?;
        state.is_ending = true;
        state.unsettled.clear();
        for channel in state.channels.values().copied().collect::<Vec<_>>() {
            self.leave(channel, ClientDetach::SessionEnded, session);
        }
        self.transport.finish_ending(lane, session);
        Ok(())
    }

    /// The client has detached a link, or ended its lane.
    fn leave(&mut self, channel: u16, detach: ClientDetach, session: &mut Session) {
        let Some(link) = self.links.get_mut(&channel) else { return };
        link.client_detach.get_or_insert(detach);
        // Late outcomes matter only if the queue outlives the link.
        let keeps_queue = matches!(
            (detach, &link.owned),
            (ClientDetach::Closed, None) | (ClientDetach::Detached, None | Some(OwnedQueue::Subscription(_)))
        );
        match (&link.stage, self.outbound.get_mut(&channel)) {
            // The broker has detached first, and this is the client's response.
            (Stage::Detached, _) => self.forget(channel, session),
            (Stage::Attached, Some(outbound)) if keeps_queue && outbound.expects_late_outcomes() => {
                (link.stage, outbound.feed) = (Stage::Lingering, None);
                session.send(
                    channel,
                    Method::BasicCancel { consumer_tag: consumer_sources::consumer_tag(channel), no_wait: false },
                );
            }
            _ => self.end_link(channel, None, session),
        }
    }

    /// Ends the detached links that have all their outcomes or have waited long enough, and those of a session in which
    /// the client attaches its next link.
    pub(crate) fn end_lingering(&mut self, attaching_in: Option<u16>, session: &mut Session) {
        let is_over = |channel: &u16, until_us: &mut u64| {
            let goes_on =
                self.outbound.get(channel).is_some_and(|it| it.unsettled > 0 && Some(it.numbers.lane) != attaching_in);
            !goes_on || session.now_us() >= *until_us
        };
        for (channel, _) in self.lingering.extract_if(.., is_over).collect::<Vec<_>>() {
            self.end_link(channel, None, session);
        }
    }

    /// Closes the link's channel, which returns its unsettled deliveries.
    pub(crate) fn end_link(&mut self, channel: u16, fault: Option<Amqp1Error>, session: &mut Session) {
        let Some(link) = self.links.get_mut(&channel) else { return };
        match &link.stage {
            Stage::Attaching { attach, .. } => {
                Attach::of(attach).respond(link.numbers, OutValue::Null, &mut self.transport, session)
            }
            Stage::Attached => {}
            Stage::Lingering => drop(self.lingering.remove(&channel)),
            Stage::Closing(_) | Stage::Detached => return,
        }
        if let Some(outbound) = self.outbound.remove(&channel) {
            if fault.is_none() && link.client_detach.is_some() {
                outbound.leave_unsettled(&self.transport, session);
            }
            outbound.end(fault.as_ref(), &mut self.transport, session);
        }
        match link.owned.take() {
            Some(OwnedQueue::Temporary(queue)) => delete_queue(channel, queue, false, session),
            // A client that gives up on a slow `attach` closes the link too, and does not mean to unsubscribe.
            Some(OwnedQueue::Subscription(queue))
                if link.client_detach == Some(ClientDetach::Closed) && !link.is_attaching() =>
            {
                // A shared subscription must stay while others consume from it, so the own consumer goes first.
                session.send(
                    channel,
                    Method::BasicCancel { consumer_tag: consumer_sources::consumer_tag(channel), no_wait: false },
                );
                delete_queue(channel, queue, true, session);
            }
            _ => {}
        }
        link.stage = Stage::Closing(fault);
        session.close_channel(channel);
        self.inbound.get_mut(&channel).into_iter().for_each(|inbound| inbound.is_ending = true);
        self.requests.remove(&channel);
        self.transactions.link_ended(channel, session);
        self.settlements_ended(channel, session);
    }

    /// The channel has closed or failed, so the broker's `detach` can leave. It reports the first error.
    pub(crate) fn channel_ended(&mut self, channel: u16, failure: Option<Amqp1Error>, session: &mut Session) {
        let Some(link) = self.links.get_mut(&channel) else { return };
        // The link may have a queue to delete, for which the channel opens again.
        let Stage::Closing(fault) = &mut link.stage else { return self.end_link(channel, failure, session) };
        let fault = fault.take().or(failure);
        link.stage = Stage::Detached;
        self.inbound.remove(&channel);
        link.send_detach(fault, &mut self.transport, session);
        if link.client_detach.is_some() {
            self.forget(channel, session);
        }
    }

    /// Frees the handle and the channel, once both sides have detached.
    fn forget(&mut self, channel: u16, session: &mut Session) {
        let Some(LinkNumbers { lane, handle, .. }) = self.links.remove(&channel).map(|it| it.numbers) else { return };
        if let Some(state) = self.transport.lanes.get_mut(&lane) {
            state.channels.remove(&handle);
        }
        self.transport.finish_ending(lane, session);
    }
}
