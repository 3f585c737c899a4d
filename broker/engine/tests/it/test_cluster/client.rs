//! An AMQP client of the test cluster, which reads and writes single frames.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, Frame, FrameDecoder, FrameKind, Method, PlainLogin, Properties, ShortStr,
};
use holdfast_engine::{ConnId, Input};
use holdfast_machines::time::Duration;

use super::{Cluster, consume, declare, publish_frames};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    pub tag: u64,
    pub redelivered: bool,
    pub body: String,
}

pub struct Client {
    pub at: usize,
    pub conn: ConnId,
    pub(super) decoder: FrameDecoder,
    pub(super) frames: VecDeque<Frame>,
    /// The heartbeat interval that the client asks for; 0 for none.
    pub heartbeat_s: u16,
    /// The largest frame, as negotiated at login.
    pub frame_max: u32,
    /// A client property besides the capabilities.
    pub property: Option<(&'static str, holdfast_amqp_codec::FieldValue)>,
    /// What the broker has said of itself at login.
    pub server_properties: FieldTable,
    /// All publishes up to number `confirmed` are confirmed, and so are those in `single`.
    pub confirmed: u64,
    pub(super) single: std::collections::BTreeSet<u64>,
}

pub fn short(text: &str) -> ShortStr {
    ShortStr::truncated(text)
}

impl Client {
    pub fn send_bytes(&mut self, cluster: &mut Cluster, bytes: Bytes) {
        let end = (self.at, self.conn);
        if cluster.paused.contains(&end) {
            cluster.unread.entry(end).or_default().push_back(bytes);
        } else {
            cluster.inputs.push_back((self.at, Input::ClientBytes { conn: self.conn, bytes }));
        }
    }

    pub fn send(&mut self, cluster: &mut Cluster, channel: u16, method: Method) {
        self.send_bytes(cluster, method.to_frame(channel));
    }

    /// Returns the next frame if one has arrived.
    pub(super) fn frame(&mut self, cluster: &mut Cluster) -> Option<Frame> {
        for bytes in cluster.to_clients.remove(&(self.at, self.conn)).unwrap_or_default() {
            self.decoder.feed(bytes);
        }
        while let Some(frame) = self.decoder.next_frame(self.frame_max).expect("whole frames, none too large") {
            if frame.kind != FrameKind::Heartbeat {
                self.frames.push_back(frame);
            }
        }
        self.frames.pop_front()
    }

    /// Waits for the next method.
    pub fn method(&mut self, cluster: &mut Cluster) -> (u16, Method) {
        cluster.settle();
        for _ in 0..1_500 {
            if let Some(frame) = self.frame(cluster) {
                assert_eq!(frame.kind, FrameKind::Method, "a content frame where a method was due");
                return (frame.channel, Method::decode(frame.payload).expect("well formed"));
            }
            cluster.run(Duration::from_millis(10));
        }
        panic!("no method within 15 s; events: {:#?}", cluster.events);
    }

    /// Lets this time pass, and returns the next method if one has arrived.
    pub fn method_within(&mut self, cluster: &mut Cluster, time: Duration) -> Option<Method> {
        cluster.run(time);
        let frame = self.frame(cluster)?;
        Some(Method::decode(frame.payload).expect("well formed"))
    }

    pub fn call(&mut self, cluster: &mut Cluster, channel: u16, method: Method) -> Method {
        self.send(cluster, channel, method);
        self.method(cluster).1
    }

    pub fn content(&mut self, cluster: &mut Cluster) -> String {
        self.whole_content(cluster).1
    }

    /// The headers and the body of the message that has just arrived.
    pub fn whole_content(&mut self, cluster: &mut Cluster) -> (FieldTable, String) {
        let (properties, body) = self.properties_and_body(cluster);
        (properties.headers().expect("well formed").unwrap_or_default(), body)
    }

    pub fn properties_and_body(&mut self, cluster: &mut Cluster) -> (Properties, String) {
        let header = self.frame(cluster).expect("a header follows");
        let header = ContentHeader::decode(header.payload).expect("a content header");
        let mut body = Vec::new();
        while (body.len() as u64) < header.body_bytes {
            body.extend_from_slice(&self.frame(cluster).expect("a body follows").payload);
        }
        (header.properties, String::from_utf8(body).expect("text"))
    }

    /// The properties of a message without a body that has just arrived.
    pub fn properties(&mut self, cluster: &mut Cluster) -> Properties {
        let header = self.frame(cluster).expect("a header follows");
        ContentHeader::decode(header.payload).expect("a content header").properties
    }

    pub fn log_in(&mut self, cluster: &mut Cluster, user: &str, password: &str, vhost: &str) {
        let answer = self.try_log_in(cluster, user, password, vhost);
        assert_eq!(answer, Method::ConnectionOpenOk {});
    }

    /// Logs in, and returns the last answer: open-ok or a close.
    pub fn try_log_in(&mut self, cluster: &mut Cluster, user: &str, password: &str, vhost: &str) -> Method {
        self.send_bytes(cluster, Bytes::from_static(&holdfast_amqp_codec::PROTOCOL_HEADER));
        let Method::ConnectionStart { server_properties, .. } = self.method(cluster).1 else { panic!("no start") };
        self.server_properties = server_properties;
        let capabilities = FieldTable::from_entries([
            ("authentication_failure_close", holdfast_amqp_codec::FieldValue::Bool(true)),
            ("consumer_cancel_notify", holdfast_amqp_codec::FieldValue::Bool(true)),
            ("connection.blocked", holdfast_amqp_codec::FieldValue::Bool(true)),
        ]);
        let capabilities = holdfast_amqp_codec::FieldValue::Table(capabilities.expect("short names"));
        let properties = [("capabilities", capabilities)].into_iter().chain(self.property.clone());
        let client_properties = FieldTable::from_entries(properties).expect("short names");
        let (frame_max, heartbeat_s) = (self.frame_max, self.heartbeat_s);
        let login = PlainLogin { user, password, vhost, client_properties, channel_max: 0, frame_max, heartbeat_s };
        let [start_ok, ..] = login.clone().methods();
        let tune = self.call(cluster, 0, start_ok);
        let Method::ConnectionTune { channel_max, .. } = tune else { return tune };
        let [_, tune_ok, open] = PlainLogin { channel_max, ..login }.methods();
        self.send(cluster, 0, tune_ok);
        self.call(cluster, 0, open)
    }

    pub fn open_channel(&mut self, cluster: &mut Cluster, channel: u16) {
        assert_eq!(self.call(cluster, channel, Method::ChannelOpen {}), Method::ChannelOpenOk {});
    }

    pub fn declare(&mut self, cluster: &mut Cluster, queue: &str) -> (u32, u32) {
        match self.call(cluster, 1, declare(queue, true, false)) {
            Method::QueueDeclareOk { message_count, consumer_count, .. } => (message_count, consumer_count),
            other => panic!("{other:?} instead of declare-ok"),
        }
    }

    pub fn confirm_select(&mut self, cluster: &mut Cluster) {
        let answer = self.call(cluster, 1, Method::ConfirmSelect { no_wait: false });
        assert_eq!(answer, Method::ConfirmSelectOk {});
    }

    pub fn publish(&mut self, cluster: &mut Cluster, queue: &str, body: &str) {
        self.publish_to(cluster, "", queue, false, body);
    }

    pub fn publish_to(&mut self, cluster: &mut Cluster, exchange: &str, key: &str, mandatory: bool, body: &str) {
        self.send_bytes(cluster, publish_frames(exchange, key, mandatory, body));
    }

    /// Publishes a message of any size, in several frames if need be.
    pub fn publish_in_frames(&mut self, cluster: &mut Cluster, queue: &str, body: &str) {
        let mut out = BytesMut::new();
        let (exchange, routing_key) = (short(""), short(queue));
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
        ContentHeader::encode(1, body.len() as u64, &[0x10, 0, 2], &mut out);
        for piece in holdfast_amqp_codec::body_frames(&Bytes::copy_from_slice(body.as_bytes()), 131_072) {
            holdfast_amqp_codec::write_body_frame(1, piece.len(), &mut out);
            out.extend_from_slice(&piece);
            holdfast_amqp_codec::write_frame_end(&mut out);
        }
        self.send_bytes(cluster, out.freeze());
    }

    /// Returns all methods that have arrived. Skips message contents.
    pub fn methods(&mut self, cluster: &mut Cluster) -> Vec<Method> {
        let frames = std::iter::from_fn(|| self.frame(cluster));
        let methods = frames.filter(|frame| frame.kind == FrameKind::Method);
        methods.map(|frame| Method::decode(frame.payload).expect("well formed")).collect()
    }

    /// Waits until everything up to `tag` is confirmed.
    pub fn wait_confirmed(&mut self, cluster: &mut Cluster, tag: u64) {
        while self.confirmed < tag {
            match self.method(cluster).1 {
                Method::BasicAck { delivery_tag, multiple: true } => self.confirmed = self.confirmed.max(delivery_tag),
                Method::BasicAck { delivery_tag, multiple: false } => {
                    self.single.insert(delivery_tag);
                }
                other => panic!("{other:?} instead of a confirm"),
            }
            while self.single.remove(&(self.confirmed + 1)) {
                self.confirmed += 1;
            }
        }
    }

    pub fn qos(&mut self, cluster: &mut Cluster, prefetch_count: u16) {
        let qos = Method::BasicQos { prefetch_size: 0, prefetch_count, global: false };
        assert_eq!(self.call(cluster, 1, qos), Method::BasicQosOk {});
    }

    pub fn consume(&mut self, cluster: &mut Cluster, queue: &str, tag: &str, no_ack: bool) {
        let answer = self.call(cluster, 1, consume(queue, tag, no_ack));
        assert_eq!(answer, Method::BasicConsumeOk { consumer_tag: short(tag) });
    }

    pub fn receive(&mut self, cluster: &mut Cluster) -> Received {
        match self.method(cluster).1 {
            Method::BasicDeliver { delivery_tag, redelivered, .. } => {
                Received { tag: delivery_tag, redelivered, body: self.content(cluster) }
            }
            other => panic!("{other:?} instead of a delivery"),
        }
    }

    pub fn get(&mut self, cluster: &mut Cluster, queue: &str) -> Option<Received> {
        match self.call(cluster, 1, Method::BasicGet { queue: short(queue), no_ack: false }) {
            Method::BasicGetOk { delivery_tag, redelivered, .. } => {
                Some(Received { tag: delivery_tag, redelivered, body: self.content(cluster) })
            }
            Method::BasicGetEmpty {} => None,
            other => panic!("{other:?} instead of a message"),
        }
    }

    /// Waits until the other members have declared the boot of a suspended member ended. Then gets and acknowledges the
    /// message that was on its way to a client of that member.
    pub fn take_over(&mut self, cluster: &mut Cluster, queue: &str) {
        cluster.run(Duration::from_secs(15));
        let message = self.get(cluster, queue).expect("the run is over");
        self.ack(cluster, message.tag, false);
        cluster.run(Duration::from_secs(1));
    }

    /// The reply code and the body of a returned message.
    pub fn returned(&mut self, cluster: &mut Cluster) -> (u16, String) {
        match self.method(cluster).1 {
            Method::BasicReturn { reply_code, .. } => (reply_code, self.content(cluster)),
            other => panic!("{other:?} instead of a return"),
        }
    }

    pub fn ack(&mut self, cluster: &mut Cluster, tag: u64, multiple: bool) {
        self.send(cluster, 1, Method::BasicAck { delivery_tag: tag, multiple });
    }

    pub fn nack(&mut self, cluster: &mut Cluster, tag: u64, requeue: bool) {
        self.send(cluster, 1, Method::BasicNack { delivery_tag: tag, multiple: false, requeue });
    }

    /// Fails if anything arrives within a second.
    pub fn expect_silence(&mut self, cluster: &mut Cluster) {
        let unexpected = self.method_within(cluster, Duration::from_secs(1));
        assert_eq!(unexpected, None);
    }

    pub fn drop_connection(&mut self, cluster: &mut Cluster) {
        cluster.inputs.push_back((self.at, Input::ClientClosed { conn: self.conn }));
        cluster.settle();
    }

    /// As the server does with a broken socket, this passes on the unread bytes in spite of a pause.
    pub fn break_connection(&mut self, cluster: &mut Cluster) {
        let unread = cluster.unread.remove(&(self.at, self.conn)).unwrap_or_default();
        cluster.inputs.extend(unread.into_iter().map(|bytes| (self.at, Input::ClientBytes { conn: self.conn, bytes })));
        self.drop_connection(cluster);
    }

    pub fn is_closed(&self, cluster: &Cluster) -> bool {
        cluster.closed.contains_key(&(self.at, self.conn))
    }
}
