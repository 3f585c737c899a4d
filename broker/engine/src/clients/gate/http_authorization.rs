//! Asks the external HTTP authorization server for the permission decisions that a client's request needs.
//!
//! See [`holdfast_access::Delegation`].

use std::sync::Arc;

use holdfast_access::{Delegation, LoginRefusal};

use crate::clients::Connections;
use crate::cx::Cx;
use crate::io::audit::{AuditLevel, AuditOutcome};
use crate::io::{ConnId, Output};

/// Runs a request's `checks`, which must have no effect. Returns false if it has to wait for
/// [`crate::Input::Authorized`], and then go through the preflight again.
pub(crate) fn preflight(conn: ConnId, delegation: &Arc<Delegation>, cx: &mut Cx, checks: impl FnOnce(&Cx)) -> bool {
    if delegation.is_asking() || delegation.has_timed_out() {
        return false;
    }
    delegation.begin_preflight(cx.now);
    checks(cx);
    !send_authorization_queries(conn, delegation, cx)
}

/// Sends the questions that checks have left open, and returns whether there were any.
pub(crate) fn send_authorization_queries(conn: ConnId, delegation: &Arc<Delegation>, cx: &mut Cx) -> bool {
    let Some(inquiry) = delegation.take_authorization_request() else { return false };
    cx.outputs.push_back(Output::Authorize { conn, inquiry });
    true
}

/// Closes a connection whose request has waited too long for the service. The request stays held until then.
pub(in crate::clients) fn close_if_timed_out(conn: ConnId, connections: &mut Connections, cx: &Cx) {
    let Some(endpoint) = connections.endpoint(conn) else { return };
    if endpoint.identity.delegation().is_some_and(|it| it.has_timed_out()) {
        let record = endpoint.audit(AuditLevel::Changes, "authorize", cx);
        connections.audit.record(record, AuditOutcome::Failed, LoginRefusal::UNAVAILABLE);
        connections.close_client(conn, LoginRefusal::UNAVAILABLE, cx);
    }
}
