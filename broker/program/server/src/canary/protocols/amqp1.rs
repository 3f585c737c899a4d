//! Runs a member's self-test over AMQP 1.0: sends a message to the member's own canary queue and receives it back.
//!
//! The fields of each performative are in the order of §2.7 of the specification.

use holdfast_amqp1::codec::OutValue::{self, Binary, Bool, Composite, Described, Null, Symbol, Text, Ubyte, Uint};
use holdfast_amqp1::codec::{AMQP_HEADER, Frame, Kind, SASL_HEADER, write_frame};
use holdfast_machines::meta::CANARY_VHOST;

use super::{Probe, ProbeError, Progress, Transport};
use crate::canary::credentials::USER;

const ZERO: OutValue = Uint(0);
/// Windows and credit also cover the messages that failed probes have left.
const PLENTY: OutValue = Uint(1 << 20);
const SENDER_HANDLE: OutValue = Uint(0);
const RECEIVER_HANDLE: OutValue = Uint(1);
const SETTLED_BY_SENDER: OutValue = Ubyte(1);

pub(super) async fn run(probe: &mut Probe<'_>) -> Result<(), ProbeError> {
    let Probe { transport, login, body, awaited, .. } = probe;
    log_in(transport, &login.secret).await?;
    **awaited = "credit";
    attach(transport, &format!("/queues/{}", login.queue)).await?;

    let sections = [Composite(Kind::Header, &[Bool(true)]), Described(Kind::Data, &Binary(body.as_bytes()))];
    let (message, mut transfer) = (sections.map(OutValue::to_vec).concat(), Vec::new());
    write_frame(0, Kind::Transfer, &[SENDER_HANDLE, ZERO, Binary(b"tag"), ZERO], message.len(), &mut transfer);
    transport.send(&[transfer, message].concat()).await?;
    let mut progress = Progress::default();
    while let Some(missing) = progress.missing() {
        **awaited = missing;
        let Received { kind, payload } = next(transport).await?;
        progress.is_confirmed |= kind == Some(Kind::Disposition);
        progress.is_delivered |= kind == Some(Kind::Transfer) && payload.ends_with(body.as_bytes());
    }

    // The next probe's message must not go to this link.
    **awaited = "response to close";
    send(transport, Kind::Detach, &[RECEIVER_HANDLE, Bool(true)]).await?;
    wait_for(transport, Kind::Detach).await?;
    send(transport, Kind::Close, &[]).await?;
    wait_for(transport, Kind::Close).await
}

async fn log_in(transport: &mut Transport, secret: &str) -> Result<(), ProbeError> {
    transport.send(SASL_HEADER).await?;
    transport.take(SASL_HEADER.len()).await?;
    send(transport, Kind::SaslInit, &[Symbol("PLAIN"), Binary(format!("\0{USER}\0{secret}").as_bytes())]).await?;
    wait_for(transport, Kind::SaslOutcome).await?;
    transport.send(AMQP_HEADER).await?;
    send(transport, Kind::Open, &[Text(USER), Text(&format!("vhost:{CANARY_VHOST}"))]).await?;
    transport.take(AMQP_HEADER.len()).await?;
    wait_for(transport, Kind::Open).await
}

/// Attaches a sender and a receiver.
async fn attach(transport: &mut Transport, address: &str) -> Result<(), ProbeError> {
    let address = [Text(address)];
    let (source, target) = (Composite(Kind::Source, &address), Composite(Kind::Target, &address));
    send(transport, Kind::Begin, &[Null, ZERO, PLENTY, PLENTY]).await?;
    let sender = [Text("sender"), SENDER_HANDLE, Bool(false), Null, Null, source, target, Null, Null, ZERO];
    send(transport, Kind::Attach, &sender).await?;
    wait_for(transport, Kind::Flow).await?;
    let receiver = [Text("receiver"), RECEIVER_HANDLE, Bool(true), SETTLED_BY_SENDER, Null, source, target];
    send(transport, Kind::Attach, &receiver).await?;
    send(transport, Kind::Flow, &[Null, PLENTY, ZERO, PLENTY, RECEIVER_HANDLE, Null, PLENTY]).await
}

async fn send(transport: &mut Transport, kind: Kind, fields: &[OutValue<'_>]) -> Result<(), ProbeError> {
    let mut frame = Vec::new();
    write_frame(0, kind, fields, 0, &mut frame);
    Ok(transport.send(&frame).await?)
}

async fn wait_for(transport: &mut Transport, kind: Kind) -> Result<(), ProbeError> {
    while next(transport).await?.kind != Some(kind) {}
    Ok(())
}

struct Received {
    kind: Option<Kind>,
    payload: Vec<u8>,
}

/// Fails if the frame carries an error, or another outcome than `accepted`.
async fn next(transport: &mut Transport) -> Result<Received, ProbeError> {
    let size = transport.take_size().await?;
    let rest = transport.take((size as usize).saturating_sub(size_of::<u32>())).await?;
    let bytes = [&size.to_be_bytes(), &rest[..]].concat();
    let Frame { performative, payload, .. } = Frame::parse(&bytes).ok_or(ProbeError::Malformed)?;
    let field = |kind| performative.items().find(|field| field.kind() == Some(kind));
    if let Some(error) = field(Kind::Error) {
        let [condition, description] = error.fields().map(|field| field.text().unwrap_or_default());
        return Err(ProbeError::Response(format!("{condition}: {description}")));
    }
    match performative.kind() {
        Some(Kind::Disposition) if field(Kind::Accepted).is_none() => Err(ProbeError::Response("a rejection".into())),
        kind => Ok(Received { kind, payload: payload.to_vec() }),
    }
}
