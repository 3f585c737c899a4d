//! A publisher that waits for confirms and a consumer that acknowledges, on durable queues. Member 0 leads the first.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, FieldValue, FrameDecoder, FrameKind, Method, PlainLogin, ShortStr,
};
use holdfast_engine::{ConnId, Input};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use super::trio::{Gauge, Trio};

const EXCHANGE: &str = "amq.direct";
const FRAME_MAX: u32 = 128 << 10;
/// The most bytes that a member reads from a client at a time.
const READ_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub body_bytes: usize,
    /// The messages that arrive in one round.
    pub batch: u64,
    /// The most messages without a confirm.
    pub unconfirmed: u64,
    pub prefetch: u16,
    pub ack_every: u64,
    /// The member of both clients.
    pub gateway: usize,
    /// They get the batches in turn.
    pub queues: usize,
    /// The steps of 250 µs from one batch to the next, at least.
    pub steps: u64,
}

impl Shape {
    /// As PerfTest with `-s 1024 -c 1000 -q 2000 -A 500`.
    pub const BATCHED: Shape = Shape {
        body_bytes: 1024,
        batch: 100,
        unconfirmed: 1000,
        prefetch: 2000,
        ack_every: 500,
        gateway: 0,
        queues: 1,
        steps: 1,
    };
    /// Each message has rounds and entries of its own, as at a low rate.
    pub const SINGLE: Shape = Shape { batch: 1, unconfirmed: 1, prefetch: 200, ack_every: 1, ..Shape::BATCHED };
    /// As PerfTest with `-s 65536 -c 100 -q 100 -A 20`.
    pub const LARGE: Shape =
        Shape { body_bytes: 64 << 10, batch: 10, unconfirmed: 100, prefetch: 100, ack_every: 20, ..Shape::BATCHED };
    /// 2,000 messages a second, each to another queue than the last.
    pub const MANY_QUEUES: Shape = Shape { queues: 50, steps: 2, unconfirmed: 100, prefetch: 10, ..Shape::SINGLE };
}

pub struct Client {
    conn: ConnId,
    at: usize,
    decoder: FrameDecoder,
    /// The tag of the last confirm or delivery.
    last_tag: u64,
}

impl Client {
    pub fn logged_in(trio: &mut Trio, conn: ConnId, at: usize) -> Client {
        let mut client = Client { conn, at, decoder: FrameDecoder::new(), last_tag: 0 };
        trio.input(at, Input::ClientConnected { conn, peer: "client".into(), tls_subject: None, plain_port: true });
        client.send(trio, &holdfast_amqp_codec::PROTOCOL_HEADER);
        let login = PlainLogin { frame_max: FRAME_MAX, ..PlainLogin::guest() };
        for method in login.methods() {
            client.call(trio, 0, method);
        }
        client.call(trio, 1, Method::ChannelOpen {});
        client
    }

    fn send(&self, trio: &mut Trio, bytes: &[u8]) {
        for read in bytes.chunks(READ_BYTES) {
            trio.input(self.at, Input::ClientBytes { conn: self.conn, bytes: Bytes::copy_from_slice(read) });
        }
    }

    fn call(&mut self, trio: &mut Trio, channel: u16, method: Method) {
        self.call_all(trio, channel, [method]);
    }

    fn call_all(&mut self, trio: &mut Trio, channel: u16, methods: impl IntoIterator<Item = Method>) {
        methods.into_iter().for_each(|method| self.send(trio, &method.to_frame(channel)));
        trio.pass(Duration::from_millis(300));
        self.read(trio);
    }

    fn read(&mut self, trio: &mut Trio) {
        trio.received(self.conn).into_iter().for_each(|bytes| self.decoder.feed(bytes));
        while let Some(frame) = self.decoder.next_frame(FRAME_MAX).expect("whole frames") {
            match (frame.kind == FrameKind::Method).then(|| Method::decode(frame.payload).expect("a method")) {
                Some(Method::BasicAck { delivery_tag, .. } | Method::BasicDeliver { delivery_tag, .. }) => {
                    self.last_tag = self.last_tag.max(delivery_tag);
                }
                Some(
                    bad @ (Method::BasicNack { .. } | Method::ChannelClose { .. } | Method::ConnectionClose { .. }),
                ) => {
                    panic!("{bad:?}");
                }
                _ => {}
            }
        }
    }
}

pub struct Load {
    pub trio: Trio,
    shape: Shape,
    publisher: Client,
    consumer: Client,
    /// The frames of one batch for each queue.
    frames: Vec<Vec<u8>>,
    published: u64,
    acknowledged: u64,
}

impl Load {
    pub fn new(shape: Shape) -> Load {
        let mut trio = Trio::ready();
        let queues: Vec<_> = (0..shape.queues).map(|number| ShortStr::truncated(&format!("queue-{number}"))).collect();
        let declare = |queue: &ShortStr| Method::QueueDeclare {
            queue: queue.clone(),
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::from_entries([("x-queue-type", FieldValue::text("quorum"))]).expect("a short name"),
        };
        let bind = |queue: &ShortStr| Method::QueueBind {
            queue: queue.clone(),
            exchange: ShortStr::from_static(EXCHANGE),
            routing_key: queue.clone(),
            no_wait: false,
            arguments: FieldTable::default(),
        };
        let mut bootstrap_member = Client::logged_in(&mut trio, ConnId(1), 0);
        bootstrap_member.call_all(&mut trio, 1, queues.iter().map(declare));
        bootstrap_member.call_all(&mut trio, 1, queues.iter().map(bind));
        assert!(trio.members[0].host().is_some_and(|host| host.is_leading(RaftGroupId(1))));
        let mut publisher = Client::logged_in(&mut trio, ConnId(2), shape.gateway);
        publisher.call(&mut trio, 1, Method::ConfirmSelect { no_wait: false });
        let mut consumer = Client::logged_in(&mut trio, ConnId(3), shape.gateway);
        consumer.call(
            &mut trio,
            1,
            Method::BasicQos { prefetch_size: 0, prefetch_count: shape.prefetch, global: false },
        );
        let consume = |queue: &ShortStr| Method::BasicConsume {
            queue: queue.clone(),
            consumer_tag: ShortStr::EMPTY,
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        consumer.call_all(&mut trio, 1, queues.iter().map(consume));
        let frames =
            queues.into_iter().map(|queue| message(queue, shape.body_bytes).repeat(shape.batch as usize)).collect();
        Load { trio, shape, publisher, consumer, frames, published: 0, acknowledged: 0 }
    }

    /// Runs until so many more messages are confirmed and delivered.
    pub fn run(&mut self, messages: u64, gauge: Gauge<'_>) {
        let Load { trio, shape, publisher, consumer, .. } = self;
        let goal = self.published + messages;
        for step in 0..100 * messages + 1000 {
            if publisher.last_tag.min(consumer.last_tag) >= goal {
                return;
            }
            let is_due = step % shape.steps == 0 && self.published < goal;
            if is_due && self.published + shape.batch <= publisher.last_tag + shape.unconfirmed {
                publisher.send(trio, &self.frames[(self.published / shape.batch) as usize % shape.queues]);
                self.published += shape.batch;
            }
            trio.step(Duration::from_micros(250), gauge);
            publisher.read(trio);
            consumer.read(trio);
            if consumer.last_tag >= self.acknowledged + shape.ack_every {
                self.acknowledged = consumer.last_tag;
                consumer.send(trio, &Method::BasicAck { delivery_tag: consumer.last_tag, multiple: true }.to_frame(1));
                if shape.batch == 1 {
                    trio.step(Duration::from_micros(50), gauge);
                }
            }
        }
        panic!("of {goal} messages, {} are confirmed and {} delivered", publisher.last_tag, consumer.last_tag);
    }
}

/// The frames of a persistent message.
fn message(routing_key: ShortStr, body_bytes: usize) -> BytesMut {
    let mut out = BytesMut::new();
    let exchange = ShortStr::from_static(EXCHANGE);
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, body_bytes as u64, &[0x10, 0, 2], &mut out);
    for piece in holdfast_amqp_codec::body_frames(&vec![b'x'; body_bytes].into(), FRAME_MAX) {
        holdfast_amqp_codec::write_body_frame(1, piece.len(), &mut out);
        out.extend_from_slice(&piece);
        holdfast_amqp_codec::write_frame_end(&mut out);
    }
    out
}
