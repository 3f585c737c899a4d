//! Delays Kafka's FindCoordinator response to a producer that has reconnected during a transaction, so that its first
//! attempt to commit or abort can succeed.
//!
//! The response waits until the new connection is registered with the open transaction.
//!
//! The coordinator doubts the first EndTxn of a connection that is new to a transaction, and KafkaJS sends no second one.
//! But it looks the coordinator up first. That response waits until the transaction knows the connection, so an EndTxn
//! that follows it was sent after the transaction began.

use holdfast_kafka::Code;
use holdfast_kafka::messages::AddPartitionsToTxnRequest;
use holdfast_kafka::supported_apis::{Request, Response};

use super::coordinator_forwarding::ForwardedRequest;
use super::request_context::RequestContext;

pub(super) struct TxnCoordinatorLookup {
    forwarded: ForwardedRequest,
    response: Response,
}

/// The one transactional id whose coordinator was found.
fn found_id<'a>(request: &'a Request, response: &'a Response) -> Option<&'a String> {
    let (Request::FindCoordinator(asked), Response::FindCoordinator(response)) = (request, response) else {
        return None;
    };
    let (id, code) = match &response.found[..] {
        [] => (&asked.key, response.code),
        [only] => (&only.key, only.code),
        _ => return None,
    };
    (asked.key_type == 1 && code == Code::NONE).then_some(id)
}

impl TxnCoordinatorLookup {
    /// `None` if the response can leave at once.
    pub(super) fn begin(
        request: &Request,
        response: &Response,
        arrived_ms: u64,
        peer: &str,
        context: &mut RequestContext<'_>,
    ) -> Option<Self> {
        let empty = AddPartitionsToTxnRequest { id: found_id(request, response)?.clone(), ..Default::default() };
        // A client that may only describe the id is no producer.
        context.viewing(|view| view.admit_transactional_id(&empty.id))?.ok()?;
        let forwarded = ForwardedRequest::begin(Request::AddPartitionsToTxn(empty), arrived_ms, peer, context);
        Some(Self { forwarded, response: response.clone() })
    }

    /// The lookup succeeds even if no coordinator responds.
    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        let header = self.forwarded.request.header(0);
        self.forwarded.poll(&header, &mut None, context).map(|_| self.response.clone())
    }
}
