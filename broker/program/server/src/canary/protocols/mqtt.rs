//! Tests the member's own MQTT listener by publishing a message and receiving it back.
//!
//! The probe uses MQTT 3.1.1, with QoS 1 in a clean session.

use std::num::NonZeroU16;

use bytes::BytesMut;
use holdfast_machines::meta::CANARY_VHOST;
use rmqtt_codec::types::{Publish, QoS};
use rmqtt_codec::v3::{Codec, Connect, ConnectAckReason, Packet, SubscribeReturnCode};
use tokio_util::codec::{Decoder, Encoder};

use super::{Probe, ProbeError, Progress, Transport};
use crate::canary::credentials::USER;

const QOS: QoS = QoS::AtLeastOnce;
const PACKET_ID: NonZeroU16 = NonZeroU16::MIN;

pub(super) async fn run(probe: &mut Probe<'_>) -> Result<(), ProbeError> {
    let Probe { transport, login, body, has_topics, awaited } = probe;
    let connect = Connect {
        clean_session: true,
        client_id: login.queue.as_str().into(),
        username: Some(format!("{CANARY_VHOST}:{USER}").into()),
        password: Some(login.secret.clone().into()),
        ..Connect::default()
    };
    send(transport, connect.into()).await?;
    match next(transport).await? {
        Packet::ConnectAck(ack) if ack.return_code == ConnectAckReason::ConnectionAccepted => {}
        other => return Err(unexpected(&other)),
    }

    // Its routing key is the member's name.
    let topic = login.queue.replace('.', "/");
    if *has_topics {
        **awaited = "subscription";
        let topic_filters = vec![(topic.as_str().into(), QOS)];
        send(transport, Packet::Subscribe { packet_id: PACKET_ID, topic_filters }).await?;
        match next(transport).await? {
            Packet::SubscribeAck { status, .. } if status == [SubscribeReturnCode::Success(QOS)] => {}
            other => return Err(unexpected(&other)),
        }
    }

    let (topic, packet_id, payload) = (topic.into(), Some(PACKET_ID), body.clone().into());
    let publish = Publish { dup: false, retain: false, qos: QOS, topic, packet_id, payload, properties: None };
    send(transport, publish.into()).await?;
    let mut progress = Progress { is_confirmed: false, is_delivered: !*has_topics };
    while let Some(missing) = progress.missing() {
        **awaited = missing;
        match next(transport).await? {
            Packet::PublishAck { .. } => progress.is_confirmed = true,
            Packet::Publish(message) => {
                progress.is_delivered |= message.payload == body.as_bytes();
                let packet_id = message.packet_id.ok_or(ProbeError::Malformed)?;
                send(transport, Packet::PublishAck { packet_id }).await?;
            }
            other => return Err(unexpected(&other)),
        }
    }
    send(transport, Packet::Disconnect).await
}

fn unexpected(packet: &Packet) -> ProbeError {
    ProbeError::Response(format!("{packet:?}"))
}

async fn send(transport: &mut Transport, packet: Packet) -> Result<(), ProbeError> {
    let mut out = BytesMut::new();
    Codec::default().encode(packet, &mut out).map_err(|_| ProbeError::TooLarge)?;
    Ok(transport.send(&out).await?)
}

async fn next(transport: &mut Transport) -> Result<Packet, ProbeError> {
    let mut codec = Codec::default();
    loop {
        match codec.decode(&mut transport.input).map_err(|_| ProbeError::Malformed)? {
            Some((packet, _)) => return Ok(packet),
            None => transport.receive().await?,
        }
    }
}
