//! Simulates hundreds of MQTT 3.1.1 devices with persistent sessions, for overload tests. They time out quickly on a
//! slow login, and reconnect without backoff.

use std::collections::BTreeMap;

use holdfast_engine::{ConnId, Input, Output, Protocol};

use crate::Violation;
use crate::model_clients::kafka::anonymous;
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::{Event, FIRST_INBOUND_CONNECTION, MEMBERS, Outbound, World};

const TIMEOUT_US: u64 = 5 * SECOND_US;

// The first bytes of packets. All packets here are so short that their length takes one byte.
const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH_QOS_1: u8 = 0x32;
const REPEATED_PUBLISH: u8 = 0x3a;
const PUBACK: u8 = 0x40;
const SUBSCRIBE: u8 = 0x82;
const SUBACK: u8 = 0x90;
const TOPIC: &[u8] = b"\0\x03all";
const PACKET_ID: &[u8] = b"\0\x01";

#[derive(Default)]
struct Device {
    number: usize,
    has_session: bool,
    awaits_message: bool,
}

struct Connection {
    device: Device,
    conn: ConnId,
    member: usize,
    life: u64,
    /// `None` once it has subscribed.
    gives_up_us: Option<u64>,
    unread: Vec<u8>,
    received_bytes: u64,
}

pub(super) struct Fleet {
    offline: Vec<Device>,
    connections: BTreeMap<ConnId, Connection>,
    last_conn: u64,
    rng: Rng,
}

impl Connection {
    fn tell(&self, input: Input, world: &mut World) {
        world.schedule(world.now_us, Event::Arrival { member: self.member, life: self.life, input: input.into() });
    }

    fn send(&self, kind: u8, parts: &[&[u8]], world: &mut World) {
        let body = parts.concat();
        let bytes = [vec![kind, body.len() as u8], body].concat().into();
        self.tell(Input::ClientBytes { conn: self.conn, bytes }, world);
    }

    fn receive(&mut self, bytes: &[u8], world: &mut World) -> Result<(), Violation> {
        self.received_bytes += bytes.len() as u64;
        self.tell(Input::ClientWritten { conn: self.conn, total: self.received_bytes }, world);
        self.unread.extend(bytes);
        while let Some(end) = self.unread.get(1).map(|it| 2 + usize::from(*it)).filter(|it| *it <= self.unread.len()) {
            match self.unread.drain(..end).collect::<Vec<_>>()[..] {
                [CONNACK, _, 0, 0] if self.device.has_session => {
                    return Err(Violation(format!("device {} has lost its session", self.device.number)));
                }
                [CONNACK, _, _, 0] => self.send(SUBSCRIBE, &[PACKET_ID, TOPIC, &[1]], world),
                [SUBACK, .., 1] => (self.gives_up_us, self.device.has_session) = (None, true),
                [PUBLISH_QOS_1 | REPEATED_PUBLISH, .., high, low] => {
                    self.device.awaits_message = false;
                    self.send(PUBACK, &[&[high, low]], world);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Fleet {
    pub fn new(devices: usize, rng: Rng) -> Self {
        let offline = (0..devices).map(|number| Device { number, ..Device::default() }).collect();
        Self { offline, connections: BTreeMap::new(), last_conn: FIRST_INBOUND_CONNECTION, rng }
    }

    /// The devices that have not subscribed, or lack a message.
    pub fn unserved(&self) -> usize {
        let waits = |it: &&Connection| it.gives_up_us.is_some() || it.device.awaits_message;
        self.offline.len() + self.connections.values().filter(waits).count()
    }

    pub fn disconnect(&mut self, world: &mut World) {
        self.close_if(|_| true, world);
    }

    /// One device publishes an empty message to all.
    pub fn broadcast(&mut self, world: &mut World) {
        self.connections.values_mut().for_each(|it| it.device.awaits_message = true);
        if let Some(first) = self.connections.values().next() {
            first.send(PUBLISH_QOS_1, &[TOPIC, PACKET_ID], world);
        }
    }

    pub fn act(&mut self, world: &mut World) -> Result<(), Violation> {
        for (member, leaving) in std::mem::take(&mut world.leaving) {
            match leaving {
                Outbound::Ended { .. } => self.close_if(|it| it.member == member, world),
                Outbound::Output(output) => match *output {
                    Output::ClientClose { conn } => self.close_if(|it| it.conn == conn, world),
                    Output::ClientSend { conn, bytes } => {
                        self.connections.get_mut(&conn).map_or(Ok(()), |it| it.receive(&bytes, world))?;
                    }
                    _ => {}
                },
            }
        }
        let now_us = world.now_us;
        self.close_if(|it| it.gives_up_us.is_some_and(|at_us| at_us <= now_us), world);
        for device in std::mem::take(&mut self.offline) {
            self.connect(device, world);
        }
        Ok(())
    }

    fn close_if(&mut self, is_over: impl Fn(&Connection) -> bool, world: &mut World) {
        for (conn, connection) in self.connections.extract_if(.., |_, it| is_over(it)) {
            connection.tell(Input::ClientClosed { conn }, world);
            self.offline.push(connection.device);
        }
    }

    fn connect(&mut self, device: Device, world: &mut World) {
        let member = self.rng.index(MEMBERS);
        if world.processes[member].running.is_none() {
            return self.offline.push(device);
        }
        self.last_conn += 1;
        let (conn, life, id) = (ConnId(self.last_conn), world.processes[member].life, format!("d{}", device.number));
        let gives_up_us = Some(world.now_us + TIMEOUT_US);
        let connection = Connection { device, conn, member, life, gives_up_us, unread: Vec::new(), received_bytes: 0 };
        connection.tell(Input::ListenerConnected { conn, client: anonymous(id.clone(), Protocol::Mqtt) }, world);
        // With a user and a password, and without a clean session or a keep alive.
        let (header, guest) = (b"\0\x04MQTT\x04\xc0\0\0", b"\0\x05guest");
        connection.send(CONNECT, &[header, &[0, id.len() as u8], id.as_bytes(), guest, guest], world);
        self.connections.insert(conn, connection);
    }
}
