//! Simulated producers and consumers that speak STOMP or MQTT 3.1.1.
//!
//! Each client chooses its protocol by the name of its queue.

use std::collections::BTreeSet;
use std::num::NonZeroU16;

use bytes::{Bytes, BytesMut};
use holdfast_engine::Protocol;
use holdfast_stomp::frame::{Frame, Parser, Version};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v3::{Codec, Connect, ConnectAckReason, Packet, QoS, SubscribeReturnCode};
use tokio_util::codec::{Decoder, Encoder};

use super::{Client, Role, Stage};
use crate::Violation;
use crate::ledger::{Ledger, MessageId};

pub const STOMP_QUEUE: &str = "stomp";
/// The queues of the persistent sessions with the client ids `1-` and `2-`, which use QoS 1 and QoS 2.
pub const MQTT_QUEUES: [&str; 2] = ["mqtt-subscription-1-qos1", "mqtt-subscription-2-qos1"];

#[derive(Default)]
pub(super) struct StompMqttState {
    input: BytesMut,
    parser: Parser,
    codec: Codec,
    /// The ids of QoS 2 deliveries that the broker has not released. They outlive the connection.
    unreleased: BTreeSet<NonZeroU16>,
    /// The QoS 2 exchanges of a producer, the oldest first. They outlive the connection too.
    open: Vec<Qos2Exchange>,
    withholds_releases: bool,
}

/// The ledger is told of one sending, however often the producer repeats it. So a second delivery is a duplicate.
#[derive(Clone)]
struct Qos2Exchange {
    packet_id: NonZeroU16,
    message: MessageId,
    /// `None` after `PUBREC`.
    body: Option<Bytes>,
}

impl Client {
    #[must_use]
    pub fn protocol(&self) -> Option<Protocol> {
        match self.queue.as_str() {
            STOMP_QUEUE => Some(Protocol::Stomp),
            _ if self.speaks_openwire() => Some(Protocol::OpenWire),
            queue => MQTT_QUEUES.contains(&queue).then_some(Protocol::Mqtt),
        }
    }

    fn mqtt_qos(&self) -> QoS {
        if self.queue == MQTT_QUEUES[0] { QoS::AtLeastOnce } else { QoS::ExactlyOnce }
    }

    fn has_subscriber(&self) -> bool {
        self.queue == STOMP_QUEUE || self.shared_model.borrow().subscribed.contains(&self.queue)
    }

    fn send_frame(&mut self, frame: &Frame) {
        self.outgoing.extend_from_slice(&frame.encode(Version::V12));
    }

    fn send_packet(&mut self, packet: Packet) {
        self.speech.codec.encode(packet, &mut self.outgoing).expect("a valid packet");
    }

    pub(super) fn greet_in_stomp_or_mqtt(&mut self) {
        let StompMqttState { unreleased, open, withholds_releases, .. } = std::mem::take(&mut self.speech);
        self.speech = StompMqttState { unreleased, open, withholds_releases, ..StompMqttState::default() };
        self.outgoing.clear();
        self.has_confirms = true;
        if self.queue == STOMP_QUEUE {
            return self.send_frame(
                &Frame::new("CONNECT").with("accept-version", "1.2").with("login", "guest").with("passcode", "guest"),
            );
        }
        let id =
            if self.is_producer() { format!("producer-{}", self.id) } else { format!("{}-", self.mqtt_qos().value()) };
        let (username, password) = (Some("guest".into()), Some("guest".into()));
        self.send_packet(
            Connect {
                clean_session: self.is_producer() && self.mqtt_qos() == QoS::AtLeastOnce,
                client_id: id.into(),
                username,
                password,
                ..Connect::default()
            }
            .into(),
        );
    }

    pub(super) fn tick_in_stomp_or_mqtt(&mut self, now_us: u64, ledger: &mut Ledger) {
        if let Role::Producer { total, eagerness, .. } = self.role
            && self.has_subscriber()
        {
            self.gave_up = !self.draining && !self.speech.open.is_empty() && self.rng.chance(2);
            self.publish_some(now_us, total, eagerness, ledger);
        }
    }

    pub(super) fn publish_in_stomp_or_mqtt(&mut self, id: MessageId, body: Bytes) {
        if self.queue == STOMP_QUEUE {
            let send = Frame::new("SEND")
                .with("destination", STOMP_QUEUE)
                .with("receipt", id.number)
                .with("content-length", body.len());
            return self.send_frame(&Frame { body, ..send });
        }
        if self.mqtt_qos() == QoS::AtLeastOnce {
            return self.send_publish(NonZeroU16::new(id.number as u16), body, false);
        }
        // The lowest free id, so that each is used again right after its `PUBCOMP`.
        let mut ids = (1..=u16::MAX).filter_map(NonZeroU16::new);
        let packet_id = ids.find(|id| self.speech.open.iter().all(|it| it.packet_id != *id)).expect("a free id");
        self.speech.open.push(Qos2Exchange { packet_id, message: id, body: Some(body.clone()) });
        self.send_publish(Some(packet_id), body, false);
    }

    fn send_publish(&mut self, packet_id: Option<NonZeroU16>, payload: Bytes, dup: bool) {
        let (qos, topic) = (self.mqtt_qos(), self.queue.as_str().into());
        self.send_packet(Publish { dup, retain: false, qos, topic, packet_id, payload, properties: None }.into());
    }

    fn release(&mut self, packet_id: NonZeroU16) {
        if !self.speech.withholds_releases {
            self.send_packet(Packet::PublishRelease { packet_id });
        }
    }

    /// The producer's QoS 2 exchanges stay open until [`Self::send_releases`].
    pub(crate) fn withhold_releases(&mut self) {
        self.speech.withholds_releases = true;
    }

    /// The producer hangs up, and sends them when it resumes its session.
    pub(crate) fn send_releases(&mut self) {
        (self.speech.withholds_releases, self.gave_up) = (false, true);
    }

    pub(crate) fn awaits_pubrec(&self) -> bool {
        self.speech.open.iter().any(|it| it.body.is_some())
    }

    fn resume_publishing(&mut self) {
        for Qos2Exchange { packet_id, body, .. } in self.speech.open.clone() {
            match body {
                Some(body) => self.send_publish(Some(packet_id), body, true),
                None => self.release(packet_id),
            }
        }
        self.ready();
    }

    pub(super) fn received_in_stomp_or_mqtt(
        &mut self,
        now_us: u64,
        bytes: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Violation> {
        self.speech.input.extend_from_slice(bytes);
        while !self.gave_up {
            let StompMqttState { input, parser, codec, .. } = &mut self.speech;
            if self.queue == STOMP_QUEUE {
                let Some(frame) = parser.next_frame(input, Version::V12, u64::MAX).map_err(|it| it.text)? else {
                    break;
                };
                self.stomp_frame(now_us, &frame, ledger).ok_or_else(|| format!("unexpected {frame:?}"))?;
            } else {
                let Some((packet, _)) = codec.decode(input).map_err(|error| error.to_string())? else { break };
                self.mqtt_packet(now_us, packet, ledger)?;
            }
        }
        Ok(())
    }

    /// Now and then the client hangs up instead of acknowledging.
    fn take(&mut self, body: &[u8], redelivered: bool, ledger: &mut Ledger) -> Option<MessageId> {
        self.gave_up = !self.draining && self.rng.chance(1);
        let id = ledger.delivered(self.session(), body, redelivered)?;
        if !self.gave_up || self.queue == MQTT_QUEUES[1] {
            ledger.settling(id);
        }
        Some(id).filter(|_| !self.gave_up)
    }

    fn stomp_frame(&mut self, now_us: u64, frame: &Frame, ledger: &mut Ledger) -> Option<()> {
        match (frame.command.as_str(), &self.role) {
            ("CONNECTED", Role::Consumer { prefetch }) => {
                let subscribe =
                    Frame::new("SUBSCRIBE").with("destination", STOMP_QUEUE).with("ack", "client-individual");
                self.send_frame(&subscribe.with("prefetch-count", prefetch).with("receipt", "subscribed"));
            }
            ("CONNECTED" | "RECEIPT", _)
                if self.stage == Stage::Handshake && frame.get("receipt-id") != Some("acked") =>
            {
                self.ready()
            }
            ("RECEIPT", Role::Producer { .. }) => {
                self.confirmed(now_us, frame.get("receipt-id")?.parse().ok()?, true, ledger)
            }
            ("RECEIPT", _) => ledger.acks_durable(&[self.awaiting_sync.remove(0)]),
            ("MESSAGE", _) => {
                if let Some(id) = self.take(&frame.body, frame.get("redelivered")? == "true", ledger) {
                    let (ack, wants_receipt) = (Frame::new("ACK").with("id", frame.get("ack")?), self.rng.chance(20));
                    self.awaiting_sync.extend(wants_receipt.then_some(id));
                    self.send_frame(&if wants_receipt { ack.with("receipt", "acked") } else { ack });
                }
            }
            ("ERROR", _) if frame.get("message") == Some("connection_forced") => self.gave_up = true,
            _ => return None,
        }
        Some(())
    }

    fn mqtt_packet(&mut self, now_us: u64, packet: Packet, ledger: &mut Ledger) -> Result<(), Violation> {
        match packet {
            Packet::ConnectAck(ack) if ack.return_code == ConnectAckReason::ServiceUnavailable => self.gave_up = true,
            Packet::ConnectAck(ack) if ack.return_code == ConnectAckReason::ConnectionAccepted => {
                match self.has_subscriber() {
                    _ if self.is_producer() => self.resume_publishing(),
                    true if ack.session_present => self.ready(),
                    true => return Err(Violation("a persistent session is gone".into())),
                    false => self.send_packet(Packet::Subscribe {
                        packet_id: NonZeroU16::MIN,
                        topic_filters: vec![(self.queue.as_str().into(), self.mqtt_qos())],
                    }),
                }
            }
            Packet::SubscribeAck { status, .. } if status == [SubscribeReturnCode::Success(self.mqtt_qos())] => {
                self.shared_model.borrow_mut().subscribed.insert(self.queue.clone());
                self.ready();
            }
            Packet::PublishAck { packet_id } => self.confirmed(now_us, packet_id.get().into(), false, ledger),
            Packet::PublishReceived { packet_id } => {
                let open = self.speech.open.iter_mut().find(|it| it.packet_id == packet_id);
                let message =
                    open.and_then(|it| it.body.take().and(Some(it.message))).ok_or("PUBREC without a PUBLISH")?;
                if message.producer == self.session() {
                    self.confirmed(now_us, message.number, false, ledger);
                } else {
                    ledger.confirmed(message);
                }
                self.release(packet_id);
            }
            Packet::PublishComplete { packet_id } => self.speech.open.retain(|it| it.packet_id != packet_id),
            Packet::Publish(publish) if publish.qos == self.mqtt_qos() => {
                let packet_id = publish.packet_id.ok_or("a delivery has no packet id")?;
                if publish.qos == QoS::AtLeastOnce {
                    if self.take(&publish.payload, publish.dup, ledger).is_some() {
                        self.send_packet(Packet::PublishAck { packet_id });
                    }
                // With QoS 2, the ledger is never told of a redelivery, so it counts any as a duplicate.
                } else if !self.speech.unreleased.insert(packet_id)
                    || self.take(&publish.payload, false, ledger).is_some()
                {
                    self.send_packet(Packet::PublishReceived { packet_id });
                }
            }
            Packet::PublishRelease { packet_id } => {
                self.speech.unreleased.remove(&packet_id);
                self.send_packet(Packet::PublishComplete { packet_id });
            }
            other => return Err(Violation(format!("unexpected {other:?}"))),
        }
        Ok(())
    }
}
