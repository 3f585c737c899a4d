//! A runner between two small brokers in memory, which a test can make fail.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, FrameDecoder, FrameKind, LongStr, Method, ShortStr, body_frames, write_body_frame,
    write_frame_end, write_heartbeat,
};
use holdfast_shovel::client::Content;
use holdfast_shovel::deduplication::RunMode;
use holdfast_shovel::link_config::{LinkKind, LinkName, Plan};
use holdfast_shovel::status::{Problem, Side, State};
use holdfast_shovel::uri::Uri;
use holdfast_shovel::{Action, Event, Runner, RunnerContext, parameters};
use serde_json::{Value as Json, json};

pub const PASSWORD: &str = "open-sesame";
pub const FRAME_MAX: u32 = 8192;
pub const MAX_MESSAGE_BYTES: u64 = 2 << 20;
pub const WALL_MS: u64 = 1_800_000_000_500;

pub fn short(text: &str) -> ShortStr {
    ShortStr::truncated(text)
}

pub fn start(mechanisms: &'static str) -> Method {
    let (server_properties, mechanisms, locales) =
        (FieldTable::default(), LongStr::new(mechanisms), LongStr::new("en_US"));
    Method::ConnectionStart { version_major: 0, version_minor: 9, server_properties, mechanisms, locales }
}

pub fn write_message(method: &Method, content: &Content, out: &mut BytesMut) {
    method.encode(1, out);
    ContentHeader::encode(1, content.body.len() as u64, content.properties.as_bytes(), out);
    for piece in body_frames(&content.body, FRAME_MAX) {
        write_body_frame(1, piece.len(), out);
        out.extend_from_slice(&piece);
        write_frame_end(out);
    }
}

#[derive(Clone, Debug, Default)]
pub struct Stored {
    pub exchange: String,
    pub key: String,
    pub content: Content,
    pub deliveries: u32,
}

#[derive(Default)]
struct Connection {
    decoder: FrameDecoder,
    has_header: bool,
    received: u64,
    out: BytesMut,
    is_paused: bool,
    publish: Option<(Method, Option<ContentHeader>, Vec<u8>)>,
    /// `None` without confirms.
    published: Option<u64>,
    closing_channel: Option<u16>,
    prefetch: u16,
    /// Queue, and whether without acknowledgements.
    consumer: Option<(String, bool)>,
    last_tag: u64,
    unacked: BTreeMap<u64, (String, Stored)>,
    confirms: Vec<Method>,
}

#[derive(Default)]
pub struct Broker {
    connection: Option<Connection>,
    pub queues: BTreeMap<String, VecDeque<Stored>>,
    /// Exchange, routing key and queue. An exchange exists if it has a binding.
    pub bindings: Vec<(String, String, String)>,
    /// All methods that it has got.
    pub heard: Vec<Method>,
    /// Each dial, with its time in milliseconds.
    pub dials: Vec<(u64, Uri)>,
    pub is_unreachable: bool,
    /// It sends nothing, not even heartbeats.
    pub is_mute: bool,
    /// It reads nothing.
    pub is_deaf: bool,
    /// It gives no reply to the method of this name.
    pub ignores: &'static str,
    /// It answers the method of this name by closing the channel or the connection with this code.
    pub refuses: Option<(&'static str, u16)>,
    pub holds_confirms: bool,
    pub other_consumers: u32,
    /// It refuses messages for a queue of this length.
    pub max_length: Option<usize>,
    /// It closes the channel at a message with this body.
    pub poison: Option<&'static str>,
}

impl Broker {
    pub fn fill(&mut self, queue: &str, bodies: impl IntoIterator<Item = impl ToString>) {
        self.queues.entry(queue.to_owned()).or_default();
        bodies.into_iter().for_each(|body| self.put(queue, queue, body.to_string().into()));
    }

    pub fn put(&mut self, queue: &str, key: &str, body: Bytes) {
        let stored =
            Stored { key: key.to_owned(), content: Content { body, ..Content::default() }, ..Stored::default() };
        self.queues.entry(queue.to_owned()).or_default().push_back(stored);
    }

    pub fn bind(&mut self, exchange: &str, key: &str, queue: &str) {
        self.queues.entry(queue.to_owned()).or_default();
        self.bindings.push((exchange.to_owned(), key.to_owned(), queue.to_owned()));
    }

    pub fn bodies(&self, queue: &str) -> Vec<String> {
        let messages = self.queues.get(queue).into_iter().flatten();
        messages.map(|message| String::from_utf8_lossy(&message.content.body).into_owned()).collect()
    }

    pub fn unacked(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.unacked.len())
    }

    pub fn count(&self, name: &str) -> usize {
        self.heard.iter().filter(|method| method.name() == name).count()
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    pub fn is_paused(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.is_paused)
    }

    pub fn say(&mut self, channel: u16, method: Method) {
        method.encode(channel, &mut self.connection.as_mut().unwrap().out);
    }

    /// Sends one of the confirms that it holds.
    pub fn confirm(&mut self, at: usize) {
        let Some(connection) = self.connection.as_mut().filter(|it| !it.confirms.is_empty()) else { return };
        connection.confirms.remove(at % connection.confirms.len()).encode(1, &mut connection.out);
    }

    fn disconnect(&mut self) {
        for (queue, message) in self.connection.take().into_iter().flat_map(|it| it.unacked.into_values().rev()) {
            self.queues.entry(queue).and_modify(|queue| queue.push_front(message));
        }
        self.queues.remove("own");
        self.bindings.retain(|(.., queue)| queue != "own");
    }

    fn receive(&mut self, bytes: Bytes) {
        let mut connection = self.connection.take().expect("a send without a connection");
        connection.received += bytes.len() as u64;
        connection.decoder.feed(bytes);
        if !std::mem::replace(&mut connection.has_header, true) {
            connection.decoder.protocol_header().unwrap();
            start("AMQPLAIN PLAIN").encode(0, &mut connection.out);
        }
        while let Some(frame) = connection.decoder.next_frame(FRAME_MAX).unwrap() {
            if connection.closing_channel == Some(frame.channel) {
                let is_ok =
                    frame.kind == FrameKind::Method && Method::decode(frame.payload) == Ok(Method::ChannelCloseOk {});
                connection.closing_channel.take_if(|_| is_ok);
                continue;
            }
            match frame.kind {
                FrameKind::Heartbeat => write_heartbeat(&mut connection.out),
                FrameKind::Method => {
                    self.method(&mut connection, frame.channel, Method::decode(frame.payload).unwrap())
                }
                FrameKind::Header => connection.publish.as_mut().unwrap().1 = ContentHeader::decode(frame.payload).ok(),
                FrameKind::Body => connection.publish.as_mut().unwrap().2.extend_from_slice(&frame.payload),
            }
            let is_whole = |(_, header, body): &mut (_, Option<ContentHeader>, Vec<u8>)| {
                header.as_ref().is_some_and(|header| header.body_bytes == body.len() as u64)
            };
            if let Some((method, Some(header), body)) = connection.publish.take_if(is_whole) {
                self.published(&mut connection, method, Content { properties: header.properties, body: body.into() });
            }
        }
        self.connection = Some(connection);
    }

    fn method(&mut self, connection: &mut Connection, channel: u16, method: Method) {
        self.heard.push(method.clone());
        if let Some((_, code)) = self.refuses.filter(|(name, _)| *name == method.name()) {
            return connection.refuse(channel, code);
        }
        let reply = match method {
            _ if method.name() == self.ignores => return,
            Method::ConnectionStartOk { .. } => {
                Method::ConnectionTune { channel_max: 0, frame_max: FRAME_MAX, heartbeat_s: 60 }
            }
            Method::ConnectionOpen { .. } => Method::ConnectionOpenOk {},
            Method::ConnectionClose { .. } => Method::ConnectionCloseOk {},
            Method::ChannelOpen {} => Method::ChannelOpenOk {},
            Method::ConfirmSelect { .. } => {
                connection.published = Some(0);
                Method::ConfirmSelectOk {}
            }
            Method::QueueDeclare { queue, passive: true, .. } if !self.queues.contains_key(queue.as_str()) => {
                return connection.refuse(channel, 404);
            }
            Method::QueueDeclare { queue, .. } => {
                let queue = if queue.is_empty() { short("own") } else { queue };
                let message_count = self.queues.entry(queue.to_string()).or_default().len() as u32;
                let consumer_count = self.other_consumers + u32::from(connection.consumer.is_some());
                Method::QueueDeclareOk { queue, message_count, consumer_count }
            }
            Method::ExchangeDeclare { exchange, .. } if self.bindings.iter().all(|it| exchange != *it.0) => {
                return connection.refuse(channel, 404);
            }
            Method::ExchangeDeclare { .. } => Method::ExchangeDeclareOk {},
            Method::QueueBind { queue, exchange, routing_key, .. } => {
                self.bind(exchange.as_str(), routing_key.as_str(), queue.as_str());
                Method::QueueBindOk {}
            }
            Method::BasicQos { prefetch_count, .. } => {
                connection.prefetch = prefetch_count;
                Method::BasicQosOk {}
            }
            Method::BasicConsume { queue, no_ack, .. } => {
                connection.consumer = Some((queue.to_string(), no_ack));
                Method::BasicConsumeOk { consumer_tag: short("tag") }
            }
            Method::BasicCancel { consumer_tag, .. } => {
                connection.consumer = None;
                Method::BasicCancelOk { consumer_tag }
            }
            Method::BasicAck { delivery_tag, multiple } => {
                assert!(connection.unacked.remove(&delivery_tag).is_some(), "unknown delivery tag {delivery_tag}");
                return connection.unacked.retain(|tag, _| !multiple || *tag > delivery_tag);
            }
            Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true } => {
                for (queue, message) in std::mem::take(&mut connection.unacked).into_values().rev() {
                    self.queues.entry(queue).or_default().push_front(message);
                }
                return;
            }
            Method::BasicPublish { .. } => return connection.publish = Some((method, None, Vec::new())),
            Method::ConnectionTuneOk { .. } | Method::ChannelFlowOk { .. } => return,
            Method::ConnectionCloseOk {} | Method::ChannelCloseOk {} => return,
            other => panic!("a link has sent {other:?}"),
        };
        reply.encode(channel, &mut connection.out);
    }

    fn published(&mut self, connection: &mut Connection, method: Method, content: Content) {
        let Method::BasicPublish { exchange, routing_key, mandatory, .. } = method else { unreachable!() };
        if self.poison.is_some_and(|poison| content.body == poison) {
            return connection.refuse(1, 406);
        }
        let bound = self.bindings.iter().find(|(name, key, _)| exchange == **name && routing_key == **key);
        let name = if exchange.is_empty() { Some(routing_key.as_str()) } else { bound.map(|it| it.2.as_str()) };
        let mut is_taken = true;
        match name.and_then(|name| self.queues.get_mut(name)) {
            Some(queue) if self.max_length.is_some_and(|max| queue.len() >= max) => is_taken = false,
            Some(queue) => {
                queue.push_back(Stored {
                    exchange: exchange.to_string(),
                    key: routing_key.to_string(),
                    content,
                    deliveries: 0,
                });
            }
            None if mandatory => {
                let method =
                    Method::BasicReturn { reply_code: 312, reply_text: short("NO_ROUTE"), exchange, routing_key };
                write_message(&method, &content, &mut connection.out);
            }
            None => {}
        }
        if let Some(published) = &mut connection.published {
            *published += 1;
            connection.confirms.push(match (is_taken, *published) {
                (true, delivery_tag) => Method::BasicAck { delivery_tag, multiple: false },
                (false, delivery_tag) => Method::BasicNack { delivery_tag, multiple: false, requeue: false },
            });
        }
    }

    /// What the link reads next: at most about a mebibyte, or four that have piled up during a pause.
    fn output(&mut self) -> Option<Bytes> {
        let connection = self.connection.as_mut().filter(|_| !self.is_mute)?;
        if !self.holds_confirms {
            connection.confirms.drain(..).for_each(|confirm| confirm.encode(1, &mut connection.out));
        }
        while let Some((queue, no_ack)) = &connection.consumer
            && (connection.prefetch == 0 || connection.unacked.len() < connection.prefetch.into())
            && connection.out.len() < if connection.is_paused { 4 << 20 } else { 1 << 20 }
            && let Some(mut message) = self.queues.get_mut(queue).and_then(VecDeque::pop_front)
        {
            connection.last_tag += 1;
            message.deliveries += 1;
            let method = Method::BasicDeliver {
                consumer_tag: short("tag"),
                delivery_tag: connection.last_tag,
                redelivered: message.deliveries > 1,
                exchange: short(&message.exchange),
                routing_key: short(&message.key),
            };
            write_message(&method, &message.content, &mut connection.out);
            if !no_ack {
                connection.unacked.insert(connection.last_tag, (queue.clone(), message));
            }
        }
        (!connection.is_paused && !connection.out.is_empty()).then(|| connection.out.split().freeze())
    }
}

impl Connection {
    /// The text repeats the password, as no real broker does.
    fn refuse(&mut self, channel: u16, reply_code: u16) {
        let (reply_text, class_id, method_id) = (short(&format!("NO - not\nwith {PASSWORD}")), 0, 0);
        if channel == 0 {
            return Method::ConnectionClose { reply_code, reply_text, class_id, method_id }.encode(0, &mut self.out);
        }
        Method::ChannelClose { reply_code, reply_text, class_id, method_id }.encode(channel, &mut self.out);
        self.closing_channel = Some(channel);
        if channel == 1 {
            self.confirms.clear();
        }
    }
}

pub struct World {
    pub runner: Runner,
    pub source: Broker,
    pub destination: Broker,
    pub now_us: u64,
    pub log: Vec<String>,
    /// `Finished` and `Stopped`.
    pub ends: Vec<Action>,
}

impl World {
    /// A shovel from the queue `a` to the queue `b`. `options` replace parts of that, or remove them with `null`.
    pub fn new(options: Json) -> Self {
        Self::with_run_mode(options, RunMode::Runs)
    }

    pub fn with_run_mode(options: Json, run_mode: RunMode) -> Self {
        let (from, to) = (format!("amqp://u:{PASSWORD}@from/v"), format!("amqp://u:{PASSWORD}@to:5673"));
        let mut value = json!({ "src-uri": from, "src-queue": "a", "dest-uri": to, "dest-queue": "b" });
        let fields = value.as_object_mut().unwrap();
        fields.extend(options.as_object().unwrap().clone());
        fields.retain(|_, value| !value.is_null());
        let context = RunnerContext {
            name: LinkName { vhost: "home".to_owned(), name: "mover".to_owned(), kind: LinkKind::Shovel },
            cluster_name: "here".to_owned(),
            member_name: "here-0".to_owned(),
            run_mode,
            max_message_bytes: MAX_MESSAGE_BYTES,
            seed: 0,
        };
        let runner = Runner::new(Plan::Shovel(Box::new(parameters::shovel(&value.to_string()).unwrap())), context, 0);
        let (source, destination) = Default::default();
        Self { runner, source, destination, now_us: 0, log: Vec::new(), ends: Vec::new() }
    }

    pub fn broker(&mut self, side: Side) -> &mut Broker {
        if side == Side::Source { &mut self.source } else { &mut self.destination }
    }

    pub fn tell(&mut self, event: Event) {
        self.runner.handle(self.now_us, WALL_MS, event);
    }

    /// The connection breaks. What was on its way is lost.
    pub fn cut(&mut self, side: Side) {
        if self.broker(side).is_connected() {
            self.broker(side).disconnect();
            self.closed(side);
        }
    }

    fn closed(&mut self, side: Side) {
        self.tell(Event::Closed { side, problem: Problem { cause: "no way".to_owned(), advice: "Wait.".to_owned() } });
    }

    /// Carries out the runner's actions, and gives it the brokers' answers. Returns whether there were any.
    pub fn step(&mut self) -> bool {
        while let Some(action) = self.runner.poll(self.now_us) {
            self.carry_out(action);
        }
        let answers = [Side::Source, Side::Destination]
            .map(|side| Some(Event::Bytes { side, bytes: self.broker(side).output()? }));
        answers.into_iter().flatten().map(|event| self.tell(event)).count() > 0
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::Connect { side, uri } => {
                let now_ms = self.now_us / 1000;
                let broker = self.broker(side);
                assert!(!broker.is_connected());
                broker.dials.push((now_ms, *uri));
                if broker.is_unreachable {
                    return self.closed(side);
                }
                broker.connection = Some(Connection::default());
                self.tell(Event::Connected { side, password: None });
            }
            Action::Send { side, .. } if self.broker(side).is_deaf => {}
            Action::Send { side, bytes } => {
                self.broker(side).receive(bytes);
                let total = self.broker(side).connection.as_ref().unwrap().received;
                self.tell(Event::Written { side, total });
            }
            Action::Pause { side, paused } => self.broker(side).connection.as_mut().unwrap().is_paused = paused,
            Action::Close { side } => {
                assert!(self.broker(side).is_connected());
                self.broker(side).disconnect();
            }
            Action::Log { text, .. } => {
                assert!(!text.contains(PASSWORD) && !text.contains('\n'), "{text}");
                self.log.push(text);
            }
            Action::Finished | Action::Stopped => self.ends.push(action),
        }
    }

    /// Runs for so many milliseconds. The runner is woken only at its deadlines.
    pub fn pass(&mut self, ms: u64) {
        let end_us = self.now_us + ms * 1000;
        loop {
            while self.step() {}
            match self.runner.next_deadline().filter(|at_us| *at_us <= end_us) {
                Some(at_us) => {
                    assert!(at_us > self.now_us, "a deadline stays due");
                    self.now_us = at_us;
                }
                None => return self.now_us = end_us,
            }
        }
    }

    /// Asserts the state, and that cause and advice together have all these words.
    #[track_caller]
    pub fn shows(&self, state: State, words: &[&str]) {
        let status = self.runner.status();
        let shown = format!("{status:?}");
        assert_eq!(status.state, state, "{shown}");
        assert!(words.iter().all(|word| shown.contains(word)) && !shown.contains(PASSWORD), "{shown}");
    }
}

pub fn numbers(range: std::ops::Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}
