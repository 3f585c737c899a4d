//! A scripted engine for the table tests of protocol adapters. Their crates and the fuzz targets include this file, so
//! no build of the broker has it.
//!
//! A row of a table is what happens, the requests that the engine must then get, and what the client must then read.
//! Calls succeed at once, unless they name something `missing` or `denied`. Publishes wait for a row that resolves them.

#![allow(dead_code, reason = "each dialect uses a part")]

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, ReplyCode, ShortStr};
use holdfast_session::adapter::amqp1_links::{Browsed, BrowserPosition, LinkCall, QueueAttributes};
use holdfast_session::adapter::{ListenerSettings, ProtocolAdapter};
use holdfast_session::jms::JmsCall;
use holdfast_session::mqtt_engine_calls::{MqttCall, MqttReply, PacketId, Storage};
use holdfast_session::{Call, ChannelId, Config, Connection, Delivery, Publish, Refusal, Reply, Request};

pub const MAX_MESSAGE_BYTES: usize = 2000;

pub enum Act {
    /// The client sends these bytes, one at a time.
    Client(Vec<u8>),
    /// The result of a publish. They are numbered from 0.
    Confirm(usize),
    Reject(usize),
    NoRoute(usize),
    /// The last consumer gets the body `m` from `amq.topic`, with this routing key. Deliveries are numbered from 0.
    Deliver(&'static str),
    /// It gets the last publish.
    Echo,
    /// Its queue has nothing more for a drain.
    Drained,
    QueueDeleted,
    /// From now on, each call waits for a `Respond`.
    Hold,
    Respond,
    Alarm(Option<&'static str>),
}

pub struct Engine {
    pub connection: Connection,
    pub publishes: Vec<Publish>,
    /// The bytes that the client has read in the last row.
    pub output: Vec<u8>,
    /// Describes each frame in them.
    read: fn(&[u8]) -> Vec<String>,
    pub consumer: Option<(ChannelId, u32)>,
    delivered: u64,
    pub held: Option<VecDeque<(ChannelId, Reply)>>,
}

impl Engine {
    pub fn new(adapter: impl ProtocolAdapter + 'static, read: fn(&[u8]) -> Vec<String>) -> Self {
        let config = Config {
            channel_max: 8,
            message_max_bytes: MAX_MESSAGE_BYTES as u64,
            assembly_max_bytes: 8000,
            ..Config::default()
        };
        let mut connection = Connection::new(config, 0);
        connection.set_adapter(
            Box::new(adapter),
            ListenerSettings { default_vhost: "/".into(), ..ListenerSettings::default() },
        );
        Self::serving(connection, read)
    }

    pub fn serving(connection: Connection, read: fn(&[u8]) -> Vec<String>) -> Self {
        Self { connection, publishes: Vec::new(), output: Vec::new(), read, consumer: None, delivered: 0, held: None }
    }

    /// Several requests or frames are separated by `; `.
    #[track_caller]
    pub fn play<const ROWS: usize>(&mut self, rows: [(Act, &str, &str); ROWS]) {
        for (row, (act, requests, frames)) in rows.into_iter().enumerate() {
            let asked = self.run(act);
            let written = (self.read)(&self.output).join("; ");
            assert_eq!([asked, written], [requests, frames], "row {row}");
        }
    }

    /// Runs until the connection is idle, and returns its requests.
    pub fn run(&mut self, act: Act) -> String {
        self.act(act);
        self.output.clear();
        let mut requests = Vec::new();
        loop {
            if let Some(request) = self.connection.poll_request() {
                requests.extend(self.serve(request));
            } else if let Some(bytes) = self.connection.poll_transmit(0) {
                self.output.extend(bytes);
            } else {
                return requests.join("; ");
            }
        }
    }

    pub fn last_properties(&self) -> BasicProperties {
        self.publishes.last().expect("a publish").properties.view().expect("valid properties")
    }

    fn act(&mut self, act: Act) {
        let connection = &mut self.connection;
        match act {
            Act::Client(bytes) => bytes.into_iter().for_each(|byte| connection.handle_bytes(vec![byte].into(), 0)),
            Act::Confirm(at) => _ = connection.confirm(self.publishes[at].channel, self.publishes[at].seq),
            Act::Reject(at) => connection.reject_publish(self.publishes[at].channel, self.publishes[at].seq),
            Act::NoRoute(at) => {
                let it = &self.publishes[at];
                connection.return_message(it.channel, &it.exchange, &it.routing_key, &it.properties, &it.body);
                connection.confirm(it.channel, it.seq);
            }
            Act::Deliver(key) => self.deliver(ShortStr::from_static(key), BasicProperties::default(), "m".into()),
            Act::Echo => {
                let last = self.publishes.last().expect("a publish");
                self.deliver(last.routing_key.clone(), self.last_properties(), last.body.clone());
            }
            Act::Drained => connection.drained(self.consumer.expect("a consumer").0),
            Act::QueueDeleted => {
                let (channel, consumer) = self.consumer.expect("a consumer");
                connection.cancel_consumer(channel, consumer);
            }
            Act::Hold => self.held = Some(VecDeque::new()),
            Act::Respond => {
                let (channel, reply) = self.held.as_mut().and_then(VecDeque::pop_front).expect("a call that waits");
                connection.reply(channel, reply, 0);
            }
            Act::Alarm(reason) => connection.set_blocked(reason),
        }
    }

    pub fn deliver(&mut self, routing_key: ShortStr, properties: BasicProperties, body: Bytes) {
        let (channel, consumer) = self.consumer.expect("a consumer");
        let delivery = Delivery {
            queue: 1,
            number: self.delivered,
            redelivered: false,
            position: None,
            exchange: ShortStr::from_static("amq.topic"),
            routing_key,
            properties: properties.encode().into_bytes(),
            body,
        };
        self.delivered += 1;
        self.connection.deliver(channel, consumer, delivery);
    }

    /// `None` for the session's own bookkeeping, which says nothing about the adapter.
    fn serve(&mut self, request: Request) -> Option<String> {
        Some(match request {
            Request::Authenticate(credentials) => {
                self.connection.reply_authenticated(credentials.password == "pw", 0);
                format!("login {}", credentials.user)
            }
            Request::OpenVhost { vhost } => {
                self.connection.reply_vhost(check(vhost.as_str()), 0);
                format!("vhost {vhost}")
            }
            Request::CloseConnection => {
                self.connection.reply_connection_closed();
                "close".into()
            }
            Request::ConnectionLost { .. } => "lost".into(),
            Request::CloseChannel { channel } => {
                self.reply(channel, Reply::Done);
                "close channel".into()
            }
            Request::Publish(it) => {
                let text = format!(
                    "publish {}:{}{}",
                    it.exchange,
                    it.routing_key,
                    flags(&[("mandatory", it.mandatory), ("once", it.mark.is_some())])
                );
                self.publishes.push(it);
                text
            }
            Request::Settle(it) => format!("{:?} {}-{}", it.outcome, it.first, it.last),
            Request::Credit { credit, .. } => format!("credit {}{}", credit.total, flags(&[("drain", credit.drains)])),
            // It follows each `ensure` of a JMS queue, so the tables leave it out.
            Request::Call { channel, call: Call::Link(LinkCall::Jms(call)) }
                if matches!(*call, JmsCall::UseDefaultDlq(_)) =>
            {
                self.reply(channel, Reply::Done);
                return None;
            }
            Request::Call { channel, call } => {
                if let Call::Consume { consumer, .. } = call {
                    self.consumer = Some((channel, consumer));
                }
                let text = describe(&call);
                self.reply(channel, check(&text).map_or_else(Reply::Failed, |()| reply_to(call)));
                text
            }
            _ => return None,
        })
    }

    fn reply(&mut self, channel: ChannelId, reply: Reply) {
        match &mut self.held {
            Some(held) => held.push_back((channel, reply)),
            None => self.connection.reply(channel, reply, 0),
        }
    }
}

fn check(names: &str) -> Result<(), Refusal> {
    let refusals = [("missing", ReplyCode::NotFound), ("denied", ReplyCode::AccessRefused)];
    refusals
        .into_iter()
        .find(|(word, _)| names.contains(word))
        .map_or(Ok(()), |(word, code)| Err(Refusal::new(code, word)))
}

fn flags(all: &[(&str, bool)]) -> String {
    all.iter().filter(|(_, is_set)| *is_set).flat_map(|(name, _)| [" ", name]).collect()
}

fn entries(table: &FieldTable) -> String {
    table.iter().map(|(name, value)| format!(" {name}={}", value.to_plain_text().unwrap_or_default())).collect()
}

fn describe(call: &Call) -> String {
    match call {
        Call::DeclareQueue { name, durable, exclusive, auto_delete, arguments, .. } => {
            let flags = flags(&[("durable", *durable), ("exclusive", *exclusive), ("auto-delete", *auto_delete)]);
            format!("declare '{name}'{flags}{}", entries(arguments))
        }
        Call::BindQueue { exchange, routing_key, .. } => format!("bind {exchange}:{routing_key}"),
        Call::UnbindQueue { exchange, routing_key, .. } => format!("unbind {exchange}:{routing_key}"),
        Call::BindExchange { source, destination, .. } => format!("bind exchange {destination} to {source}"),
        Call::UnbindExchange { source, destination, .. } => format!("unbind exchange {destination} from {source}"),
        Call::DeleteQueue { queue, .. } => format!("delete {queue}"),
        Call::Consume { queue, no_ack, exclusive, prefetch, arguments, .. } => {
            let limit = format!("prefetch={prefetch}");
            let flags = flags(&[("no-ack", *no_ack), ("exclusive", *exclusive), (&limit, *prefetch > 0)]);
            format!("consume {queue}{flags}{}", entries(arguments))
        }
        Call::Cancel { .. } => "cancel".into(),
        Call::Sync => "sync".into(),
        Call::SelectTx => "tx".into(),
        Call::CommitTx { publishes, .. } => format!("commit {}", publishes.len()),
        Call::Link(LinkCall::EnsureQueue(name)) => format!("ensure {name}"),
        Call::Link(LinkCall::EnsureDeclared(queue)) => format!("ensure {}", queue.name),
        Call::Link(LinkCall::CheckExchange(name)) => format!("check '{name}'"),
        Call::Link(LinkCall::Describe(name)) => format!("describe {name}"),
        Call::Link(LinkCall::Browse(it)) => {
            format!("browse {} after {}", it.count, it.after.map_or(0, |place| place.position.index))
        }
        Call::Link(LinkCall::Bindings { .. }) => "bindings".into(),
        Call::Mqtt(call) => match &**call {
            MqttCall::Claim(it) => {
                format!("claim {} for {} s{}", it.client_id, it.expiry_s, flags(&[("will", it.will.is_some())]))
            }
            MqttCall::Release { keeps_will, .. } => format!("release{}", flags(&[("will", *keeps_will)])),
            MqttCall::Store(steps) => {
                format!("store [{}]", steps.iter().map(describe_step).collect::<Vec<_>>().join(", "))
            }
            MqttCall::Unsubscribe { queue } => format!("leave {queue}"),
            MqttCall::Retain(all) => format!("retain {}", all.len()),
            MqttCall::FindRetained { pattern, .. } => format!("find {pattern}"),
            other => format!("{other:?}").to_lowercase(),
        },
        other => format!("{other:?}"),
    }
}

fn describe_step(step: &PacketId) -> String {
    match step {
        PacketId::Opened(id, _) => format!("Opened({id})"),
        PacketId::Sent(id, _) => format!("Sent({id})"),
        other => format!("{other:?}"),
    }
}

fn reply_to(call: Call) -> Reply {
    match call {
        Call::DeclareQueue { name, .. } => {
            let queue = if name.is_empty() { ShortStr::from_static("amq.gen-1") } else { name };
            Reply::Declared { queue, messages: 0, consumers: 0 }
        }
        Call::DeleteQueue { .. } | Call::PurgeQueue { .. } => Reply::Messages(0),
        Call::Get { .. } => Reply::Empty,
        Call::Link(LinkCall::Describe(name)) => {
            let facts = QueueAttributes {
                durable: true,
                exclusive: false,
                auto_delete: false,
                kind: "quorum",
                arguments: FieldTable::default(),
                leader: None,
                replicas: Vec::new(),
            };
            // Only the queue `q` exists.
            Reply::Queue((name == "q").then(|| facts.into()))
        }
        // The queue has three messages.
        Call::Link(LinkCall::Browse(it)) => {
            let browsed = |index| {
                let place =
                    BrowserPosition { priority: 0, position: holdfast_session::QueuePosition { index, sub: 0 } };
                Browsed { place, redelivered: false, message: Default::default() }
            };
            let first = it.after.map_or(1, |place| place.position.index + 1);
            Reply::Browsed((first..=3).take(it.count as usize).map(browsed).collect())
        }
        Call::Link(LinkCall::Bindings { .. }) => Reply::Bindings(Vec::new()),
        Call::Mqtt(call) => Reply::Mqtt(match *call {
            MqttCall::Claim(_) => {
                MqttReply::Claimed { is_resumed: false, queue: ShortStr::from_static("own"), bindings: None }
            }
            MqttCall::Resume => MqttReply::Resumed(
                Storage { queue: 0, incarnation: 1, nonce: 0, is_restored_in_place: false },
                Vec::new(),
            ),
            MqttCall::Store(_) => MqttReply::Stored,
            MqttCall::Retain(all) => MqttReply::Kept(vec![true; all.len()]),
            MqttCall::FindRetained { .. } => MqttReply::Retained { messages: Vec::new(), more_after: ShortStr::EMPTY },
            _ => MqttReply::Done,
        }),
        _ => Reply::Done,
    }
}
