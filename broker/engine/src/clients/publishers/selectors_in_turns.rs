//! Evaluates the selectors of subscriptions ahead of a publish, over several rounds if they are expensive.
//!
//! One message may meet thousands of selectors, and each may search all its properties many times. Their verdicts are
//! kept until the message is routed. That happens at once, by the bindings of that moment.

use holdfast_session::{Publish, Request, Turn};

use crate::clients::connections::partial_routes::PublishKind;
use crate::clients::{Connections, Publishers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;

/// Selectors that cannot take more than this are evaluated while the message is routed.
const MAX_AT_ONCE_BYTES: usize = 512 << 10;

/// The publishes of one connection, before they are routed.
#[derive(Clone, Copy)]
pub(in crate::clients) struct SelectorEvaluation<'a> {
    pub(in crate::clients) conn: ConnId,
    pub(in crate::clients) publishers: &'a Publishers,
    pub(in crate::clients) connections: &'a Connections,
    pub(in crate::clients) cluster: &'a Cluster,
    pub(in crate::clients) cx: &'a Cx,
}

impl SelectorEvaluation<'_> {
    /// Goes on within the connection's turn. Returns false if the request must wait for the next one.
    #[inline]
    pub(in crate::clients) fn finish_request(self, request: &Request) -> bool {
        let Request::Publish(publish) = request else { return true };
        self.finish(publish, PublishKind::Single, Turn::left)
    }

    /// Goes on for up to `units` of work. Returns false if the commit must wait for its next step.
    pub(super) fn finish_committed(self, publish: &Publish, units: usize) -> bool {
        self.finish(publish, PublishKind::Committed, |_| units)
    }

    #[inline]
    fn finish(self, publish: &Publish, kind: PublishKind, units: impl FnOnce(&Turn) -> usize) -> bool {
        let Self { conn, publishers, connections, cluster, cx } = self;
        if cluster.metadata().is_none_or(|meta| !meta.has_binding_selectors()) {
            return true;
        }
        let Ok(gate) = connections.gate(conn, cluster, cx) else { return true };
        let max_bytes = gate.meta.max_selector_effort(gate.vhost(), &publish.properties);
        let (routes, units) = (&gate.client.partial_routes, units(gate.client.session.turn()));
        if max_bytes > 0 && units == 0 {
            return false;
        }
        if max_bytes <= MAX_AT_ONCE_BYTES {
            return true;
        }
        routes.begin_attempt(publish, kind, units);
        // A publish that fails here does so again when it is carried out.
        let _ = publishers.route(gate.unrecorded(), publish, None, &mut Vec::new(), connections, cluster);
        routes.is_complete(kind)
    }
}
