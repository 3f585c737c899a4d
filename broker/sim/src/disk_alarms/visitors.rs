//! Clients that send a whole script at once, without waiting for any response, and stay for a moment.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    BasicProperties, ContentHeader, FieldTable, LongStr, Method, PROTOCOL_HEADER, ShortStr, write_body_frame,
    write_frame_end,
};
use holdfast_engine::{ConnId, Input, Output, Protocol};

use crate::model_clients::kafka::anonymous;
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::{Event, FIRST_INBOUND_CONNECTION, MEMBERS, Outbound, World};

const CHANNEL: u16 = 1;
/// Most visitors close their socket after this time.
const STAYS_US: u64 = SECOND_US / 2;

/// All that a visitor sends.
pub(super) struct Script {
    /// `None` for AMQP 0-9-1.
    protocol: Option<Protocol>,
    bytes: BytesMut,
    /// `None` if it stays until all visitors leave.
    stays_us: Option<u64>,
    /// What it sends whenever it has received something.
    response: Option<Method>,
}

impl Script {
    pub fn of(protocol: Protocol, bytes: &[u8]) -> Self {
        Self { protocol: Some(protocol), bytes: bytes.into(), stays_us: Some(STAYS_US), response: None }
    }

    /// Logs in, and opens a channel.
    pub fn amqp() -> Self {
        let mut bytes = BytesMut::from(&PROTOCOL_HEADER[..]);
        let login = Method::ConnectionStartOk {
            client_properties: FieldTable::default(),
            mechanism: ShortStr::from_static("PLAIN"),
            response: LongStr::new(&b"\0guest\0guest"[..]),
            locale: ShortStr::from_static("en_US"),
        };
        let tune = Method::ConnectionTuneOk { channel_max: 8, frame_max: 128 << 10, heartbeat_s: 0 };
        let open = Method::ConnectionOpen { virtual_host: ShortStr::from_static("/") };
        [login, tune, open].iter().for_each(|method| method.encode(0, &mut bytes));
        Self { protocol: None, bytes, stays_us: Some(STAYS_US), response: None }.then(&Method::ChannelOpen {})
    }

    pub fn then(mut self, method: &Method) -> Self {
        method.encode(CHANNEL, &mut self.bytes);
        self
    }

    pub fn publish(self, exchange: &str, key: &str, headers: Option<FieldTable>, body: &[u8]) -> Self {
        let (exchange, routing_key) = (ShortStr::truncated(exchange), ShortStr::truncated(key));
        let mut script = self.then(&Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false });
        let properties = BasicProperties { headers, ..BasicProperties::default() }.encode();
        ContentHeader::encode(CHANNEL, body.len() as u64, properties.as_bytes(), &mut script.bytes);
        write_body_frame(CHANNEL, body.len(), &mut script.bytes);
        script.bytes.extend_from_slice(body);
        write_frame_end(&mut script.bytes);
        script
    }

    pub fn staying(self) -> Self {
        Self { stays_us: None, ..self }
    }

    pub fn responding(self, method: Method) -> Self {
        Self { response: Some(method), ..self.staying() }
    }
}

struct Visitor {
    member: usize,
    life: u64,
    leaves_us: Option<u64>,
    response: Option<Method>,
    received_bytes: u64,
}

impl Visitor {
    fn tell(&self, input: Input, world: &mut World) {
        world.schedule(world.now_us, Event::Arrival { member: self.member, life: self.life, input: input.into() });
    }
}

pub(super) struct Visitors {
    connected: BTreeMap<ConnId, Visitor>,
    last_conn: u64,
    rng: Rng,
}

impl Visitors {
    pub fn new(rng: Rng) -> Self {
        Self { connected: BTreeMap::new(), last_conn: FIRST_INBOUND_CONNECTION, rng }
    }

    /// Connects to any member. Nothing happens if that one is down.
    pub fn visit(&mut self, script: Script, world: &mut World) {
        let Script { protocol, bytes, stays_us, response } = script;
        self.last_conn += 1;
        let (conn, member, peer) = (ConnId(self.last_conn), self.rng.index(MEMBERS), "visitor".to_owned());
        let (life, leaves_us) = (world.processes[member].life, stays_us.map(|stays_us| world.now_us + stays_us));
        let visitor = Visitor { member, life, leaves_us, response, received_bytes: 0 };
        let connected = match protocol {
            Some(protocol) => Input::ListenerConnected { conn, client: anonymous(peer, protocol) },
            None => Input::ClientConnected { conn, peer, tls_subject: None, plain_port: true },
        };
        visitor.tell(connected, world);
        visitor.tell(Input::ClientBytes { conn, bytes: bytes.freeze() }, world);
        self.connected.insert(conn, visitor);
    }

    pub fn act(&mut self, world: &mut World) {
        let mut received: BTreeMap<ConnId, u64> = BTreeMap::new();
        for (_, leaving) in std::mem::take(&mut world.leaving) {
            if let Outbound::Output(output) = leaving
                && let Output::ClientSend { conn, bytes } = *output
            {
                *received.entry(conn).or_default() += bytes.len() as u64;
            }
        }
        for (conn, bytes) in received {
            let Some(visitor) = self.connected.get_mut(&conn) else { continue };
            visitor.received_bytes += bytes;
            visitor.tell(Input::ClientWritten { conn, total: visitor.received_bytes }, world);
            if let Some(response) = &visitor.response {
                visitor.tell(Input::ClientBytes { conn, bytes: encoded(response) }, world);
            }
        }
        let now_us = world.now_us;
        self.close_if(|it| it.leaves_us.is_some_and(|at_us| at_us <= now_us), world);
    }

    pub fn leave(&mut self, world: &mut World) {
        self.close_if(|_| true, world);
    }

    fn close_if(&mut self, is_over: impl Fn(&Visitor) -> bool, world: &mut World) {
        for (conn, visitor) in self.connected.extract_if(.., |_, it| is_over(it)) {
            visitor.tell(Input::ClientClosed { conn }, world);
        }
    }
}

fn encoded(method: &Method) -> Bytes {
    let mut bytes = BytesMut::new();
    method.encode(CHANNEL, &mut bytes);
    bytes.freeze()
}
