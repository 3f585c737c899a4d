//! Reads the HTTP request bodies of the management API, limiting both the size of each body and the total memory that
//! they use.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::StatusCode;
use http_body_util::BodyExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use crate::request_guards::json_memory_estimate::{self, MAX_EXTRA_BYTES};
use crate::responses::errors::Refusal;

/// A request takes this many times the size of its body, and up to [`MAX_EXTRA_BYTES`] more.
const FACTOR: usize = 5;
/// Memory for all requests with short bodies, and for all with longer ones. The second is enough for the longest body.
const FOR_SHORT_BYTES: usize = 32 << 20;
const FOR_LONG_BYTES: usize = 128 << 20;
/// A short body is read before it asks for memory, so that no slow sender can hold up the usual requests.
const SHORT_BYTES: usize = 64 << 10;

/// How long a request waits for memory, for the next piece of its body, and for all of it.
const BUDGET_TIMEOUT: Duration = Duration::from_secs(60);
const PIECE_WITHIN: Duration = Duration::from_secs(20);
const BODY_WITHIN: Duration = Duration::from_secs(300);

/// What a route takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    Small,
    /// Arguments or headers as large as an AMQP frame.
    Table,
    /// The names of all users, or of all connections.
    Names,
    Message,
    /// A Kafka record of the default `max.message.bytes`, as base64.
    Record,
    /// Not always JSON, and parsed object by object: see [`crate::definitions::lazy_parser`]. Also ACLs, which are
    /// parsed into structs.
    Definitions,
}

impl Limit {
    fn max_bytes(self) -> usize {
        match self {
            Self::Small => 256 << 10,
            Self::Table => 512 << 10,
            Self::Record => 2 << 20,
            Self::Names => 4 << 20,
            // As in RabbitMQ.
            Self::Message | Self::Definitions => 20 << 20,
        }
    }

    fn exceeded(self) -> Refusal {
        let remedy = match self {
            Self::Small | Self::Table | Self::Names => "send a shorter one",
            Self::Message => "publish larger messages with an AMQP client",
            Self::Record => "produce larger records with a Kafka client",
            Self::Definitions => "import the definitions in several parts",
        };
        too_large(format!("the body of this request may have at most {} KiB: {remedy}", self.max_bytes() >> 10))
    }
}

fn too_large(reason: String) -> Refusal {
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, "payload_too_large", reason)
}

/// The memory of all requests with bodies, in bytes.
pub(crate) struct BodyBudget {
    short: Arc<Semaphore>,
    long: Arc<Semaphore>,
}

impl BodyBudget {
    pub(crate) fn new() -> Self {
        Self { short: Arc::new(Semaphore::new(FOR_SHORT_BYTES)), long: Arc::new(Semaphore::new(FOR_LONG_BYTES)) }
    }

    /// Returns the whole body, and the memory that its request may use until it drops the permit.
    pub(crate) async fn read(&self, mut body: Body, limit: Limit) -> Result<(Bytes, OwnedSemaphorePermit), Refusal> {
        let announced = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let max_bytes = announced.unwrap_or(limit.max_bytes());
        if max_bytes > limit.max_bytes() {
            return Err(limit.exceeded());
        }
        let (mut bytes, mut permit) = (Vec::new(), None);
        let until = Instant::now() + BODY_WITHIN;
        while let Some(piece) = next_piece(&mut body, until).await? {
            let length = bytes.len() + piece.len();
            if length > limit.max_bytes() {
                return Err(limit.exceeded());
            }
            if length > SHORT_BYTES && permit.is_none() {
                permit = Some(reserve(&self.long, FACTOR * max_bytes + MAX_EXTRA_BYTES).await?);
                bytes.reserve_exact(announced.unwrap_or_default().saturating_sub(bytes.len()));
            }
            bytes.extend_from_slice(&piece);
        }
        let bytes = Bytes::from(bytes);
        let tree_bytes = tree_bytes(bytes.clone(), limit).await?;
        let permit = match permit {
            Some(permit) => permit,
            None => reserve(&self.short, FACTOR * bytes.len() + tree_bytes).await?,
        };
        Ok((bytes, permit))
    }
}

async fn next_piece(body: &mut Body, until: Instant) -> Result<Option<Bytes>, Refusal> {
    match timeout_at(until.min(Instant::now() + PIECE_WITHIN), body.frame()).await {
        Ok(None) => Ok(None),
        Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
        Ok(Some(Err(error))) => Err(Refusal::bad(format!("the body cannot be read: {error}"))),
        Err(_) => Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", "the body arrives too slowly")),
    }
}

async fn reserve(memory: &Arc<Semaphore>, bytes: usize) -> Result<OwnedSemaphorePermit, Refusal> {
    match timeout(BUDGET_TIMEOUT, memory.clone().acquire_many_owned(bytes as u32)).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(Refusal::unavailable("other requests use all memory for bodies; nothing was done, send it again")),
    }
}

/// Returns the memory that parsing takes, or refuses a body that takes too much.
async fn tree_bytes(body: Bytes, limit: Limit) -> Result<usize, Refusal> {
    if limit == Limit::Definitions {
        return Ok(json_memory_estimate::estimate(&body[..body.len().min(SHORT_BYTES)]).min(MAX_EXTRA_BYTES));
    }
    // The error of the parser would quote all of it.
    if body.trim_ascii_start().starts_with(b"\"") {
        return Err(Refusal::bad("the body is invalid: it is a string, not an object"));
    }
    let checked = match body.len() > SHORT_BYTES {
        true => tokio::task::spawn_blocking(move || json_memory_estimate::check(&body))
            .await
            .map_err(|_| Refusal::unexpected_reply())?,
        false => json_memory_estimate::check(&body),
    };
    checked.map_err(|why| too_large(format!("the body {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, StreamExt, stream};

    fn text(bytes: usize) -> Bytes {
        format!(r#"{{"a":"{}"}}"#, "a".repeat(bytes - 8)).into()
    }

    /// A body whose length is not announced.
    fn in_pieces(body: Bytes) -> Body {
        let pieces: Vec<_> = body.chunks(10_000).map(|it| Ok::<_, std::io::Error>(body.slice_ref(it))).collect();
        Body::from_stream(stream::iter(pieces))
    }

    #[tokio::test]
    async fn a_body_may_be_as_long_as_its_limit_whether_or_not_its_length_is_announced() {
        let (bodies, max_bytes) = (BodyBudget::new(), Limit::Small.max_bytes());
        for send in [Body::from as fn(Bytes) -> Body, in_pieces] {
            assert_eq!(bodies.read(send(text(max_bytes)), Limit::Small).await.unwrap().0, text(max_bytes));
            let refusal = bodies.read(send(text(max_bytes + 1)), Limit::Small).await.unwrap_err();
            assert!(refusal.reason().contains("at most 256 KiB"), "{refusal:?}");
        }
        assert_eq!(bodies.long.available_permits(), FOR_LONG_BYTES, "nothing stays reserved");
    }

    #[tokio::test]
    async fn long_bodies_wait_for_each_other_and_short_ones_do_not_wait_for_them() {
        let bodies = BodyBudget::new();
        let never_ends = stream::iter([Ok::<_, std::io::Error>(text(100_000))]).chain(stream::pending());
        let mut slow = Box::pin(bodies.read(Body::from_stream(never_ends), Limit::Message));
        assert!((&mut slow).now_or_never().is_none());
        let mut second = Box::pin(bodies.read(in_pieces(text(100_000)), Limit::Definitions));
        assert!((&mut second).now_or_never().is_none(), "each of them may grow to 20 MiB");
        assert!(bodies.read(text(1000).into(), Limit::Message).now_or_never().is_some_and(|read| read.is_ok()));
        drop(slow);
        assert!(second.await.is_ok());
    }
}
