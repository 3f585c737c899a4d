//! Runs a member's self-test (canary) over the Kafka protocol: produces a test record and fetches it back.
//!
//! The member's own canary stream serves as the topic.

use holdfast_kafka::Code;
use holdfast_kafka::codec::{Batches, Format, Placed, Reader, Wire, Writer};
use holdfast_kafka::messages::{
    FetchRequest, FetchResponse, MetadataRequest, MetadataResponse, OfTopic, ProduceRequest, ProduceResponse,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, ToFetch, ToProduce,
};
use holdfast_kafka::records::{Builder, Compression, Unpacked};
use holdfast_machines::meta::{CANARY_TOPIC_PREFIX, CANARY_VHOST};

use super::{Probe, ProbeError, Transport};
use crate::canary::credentials::USER;
use crate::clock_and_randomness::wall_ms;

/// A request in a version that is not flexible.
#[derive(Clone, Copy)]
struct Api {
    key: i16,
    version: i16,
}

const PRODUCE: Api = Api { key: 0, version: 8 };
const FETCH: Api = Api { key: 1, version: 11 };
const METADATA: Api = Api { key: 3, version: 8 };
const SASL_HANDSHAKE: Api = Api { key: 17, version: 1 };
const SASL_AUTHENTICATE: Api = Api { key: 36, version: 1 };
/// Each request waits for its response, so they need no ids of their own.
const CORRELATION_ID: i32 = 1;
/// The longest time limit that a probe can have.
const WAIT_MS: i32 = 60_000;

pub(super) async fn run(probe: &mut Probe<'_>) -> Result<(), ProbeError> {
    let Probe { transport, login, body, has_topics, awaited } = probe;
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into() };
    check(call::<SaslHandshakeResponse>(transport, SASL_HANDSHAKE, handshake).await?.code)?;
    let plain = SaslAuthenticateRequest { message: format!("\0{CANARY_VHOST}:{USER}\0{}", login.secret).into() };
    check(call::<SaslAuthenticateResponse>(transport, SASL_AUTHENTICATE, plain).await?.code)?;
    **awaited = "metadata";
    let metadata: MetadataResponse = call(transport, METADATA, MetadataRequest::default()).await?;
    metadata.brokers.first().ok_or(ProbeError::Malformed)?;
    if *has_topics {
        let topic = format!("{CANARY_TOPIC_PREFIX}{}", login.queue);
        **awaited = "confirm";
        let offset = produce(transport, &topic, body.as_bytes()).await?;
        **awaited = "delivery";
        fetch(transport, &topic, offset, body.as_bytes()).await?;
    }
    Ok(())
}

/// Returns the record's offset.
async fn produce(transport: &mut Transport, topic: &str, value: &[u8]) -> Result<i64, ProbeError> {
    let mut batch = Builder::default();
    batch.push(wall_ms() as i64, None, Some(value), &[]);
    let batches = Batches(vec![Placed { offset: 0, batch: batch.finish(Compression::None) }]);
    let topics = vec![OfTopic { name: topic.to_owned(), partitions: vec![ToProduce { index: 0, batches }] }];
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: WAIT_MS, topics };
    let produced = only(call::<ProduceResponse>(transport, PRODUCE, request).await?.topics)?;
    check(produced.code).map(|()| produced.offset)
}

async fn fetch(transport: &mut Transport, topic: &str, offset: i64, value: &[u8]) -> Result<(), ProbeError> {
    let max_bytes = 4096;
    let partitions = vec![ToFetch { offset, max_bytes, ..ToFetch::default() }];
    let topics = vec![OfTopic { name: topic.to_owned(), partitions }];
    let request = FetchRequest { max_wait_ms: WAIT_MS, min_bytes: 1, max_bytes, topics, ..FetchRequest::default() };
    loop {
        let fetched = only(call::<FetchResponse>(transport, FETCH, request.clone()).await?.topics)?;
        check(fetched.code)?;
        if let Some(Placed { batch, .. }) = fetched.batches.0.first() {
            let is_own = Unpacked::of(batch)?.records().any(|record| record.value == Some(value));
            return if is_own { Ok(()) } else { Err(ProbeError::Response("another record".into())) };
        }
    }
}

fn only<P>(topics: Vec<OfTopic<P>>) -> Result<P, ProbeError> {
    topics.into_iter().flat_map(|topic| topic.partitions).next().ok_or(ProbeError::Malformed)
}

fn check(code: Code) -> Result<(), ProbeError> {
    if code == Code::NONE { Ok(()) } else { Err(ProbeError::Response(format!("error code {}", code.0))) }
}

async fn call<R: Wire>(transport: &mut Transport, api: Api, request: impl Wire) -> Result<R, ProbeError> {
    let format = Format { version: api.version, is_flexible: false };
    let mut out = Writer::new(format);
    api.key.write(&mut out);
    api.version.write(&mut out);
    CORRELATION_ID.write(&mut out);
    USER.to_owned().write(&mut out);
    request.write(&mut out);
    let request = out.into_bytes();
    transport.send(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat()).await?;

    let size = transport.take_size().await?;
    let mut input = Reader::new(transport.take(size as usize).await?, format);
    i32::read(&mut input).and_then(|_correlation_id| R::read(&mut input)).map_err(|_| ProbeError::Malformed)
}
