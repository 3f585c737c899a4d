//! Tests the member's own OpenWire listener by sending a message to its canary queue and receiving it back.

use holdfast_machines::meta::CANARY_VHOST;
use holdfast_openwire::codec::{
    Ack, Command, ConnectionError, ConnectionId, ConnectionInfo, ConsumerId, ConsumerInfo, Destination,
    DestinationKind, Dispatch, ErrorResponse, Header, JmsMessage, MessageId, ObjectId, ProducerId, Remove, Response,
    WireFormatInfo, frame_size,
};

use super::{Probe, ProbeError, Progress, Transport};
use crate::canary::credentials::USER;

/// The ids of the commands whose responses are awaited.
const LOGIN: i32 = 1;
const SEND: i32 = 2;
const CLOSE: i32 = 3;

pub(super) async fn run(probe: &mut Probe<'_>) -> Result<(), ProbeError> {
    let Probe { transport, login, body, awaited, .. } = probe;
    let (user, password) = (Some(format!("{CANARY_VHOST}:{USER}")), Some(login.secret.to_string()));
    let connection = ConnectionInfo { header: Header::request(LOGIN), user, password, ..Default::default() };
    transport.send(&Command::WireFormat(WireFormatInfo::plain()).encode()).await?;
    transport.send(&Command::Connection(connection).encode()).await?;
    response(LOGIN, transport).await?;

    let destination = Some(Destination::new(DestinationKind::Queue, &login.queue));
    let id = Some(ConsumerId::default());
    let consumer = ConsumerInfo { id, destination: destination.clone(), prefetch: 1, ..Default::default() };
    let producer = Some(ProducerId { connection: Some(format!("ID:{USER}")), ..Default::default() });
    let message = JmsMessage {
        header: Header::request(SEND),
        id: Some(MessageId { producer, ..Default::default() }),
        destination,
        is_persistent: true,
        content: Some(body.clone().into()),
        ..Default::default()
    };
    transport.send(&Command::Consumer(consumer.into()).encode()).await?;
    transport.send(&Command::Message(message.into()).encode()).await?;
    let mut progress = Progress::default();
    while let Some(missing) = progress.missing() {
        **awaited = missing;
        match next(transport).await? {
            Command::Response(Response { to: SEND, .. }) => progress.is_confirmed = true,
            Command::Dispatch(Dispatch { consumer, message: Some(message), .. }) => {
                progress.is_delivered |= message.content.as_deref() == Some(body.as_bytes());
                let ack = Ack { consumer, last: message.id, count: 1, ..Default::default() };
                transport.send(&Command::Ack(ack.into()).encode()).await?;
            }
            _ => {}
        }
    }

    // The next probe's message must not go to this consumer.
    **awaited = "response to the close";
    let object = Some(ObjectId::Connection(ConnectionId::default()));
    transport
        .send(&Command::Remove(Remove { header: Header::request(CLOSE), object, last_delivered: -1 }).encode())
        .await?;
    response(CLOSE, transport).await
}

async fn response(request: i32, transport: &mut Transport) -> Result<(), ProbeError> {
    while !matches!(next(transport).await?, Command::Response(response) if response.to == request) {}
    Ok(())
}

async fn next(transport: &mut Transport) -> Result<Command, ProbeError> {
    let size = loop {
        match frame_size(&transport.input) {
            Some(size) => break size,
            None => transport.receive().await?,
        }
    };
    match Command::decode(transport.take(size).await?) {
        Some(
            Command::ErrorResponse(ErrorResponse { exception, .. })
            | Command::ConnectionError(ConnectionError { exception, .. }),
        ) => Err(ProbeError::Response(exception.and_then(|it| it.text).unwrap_or_default())),
        command => command.ok_or_else(|| ProbeError::Response("a malformed frame".to_owned())),
    }
}
