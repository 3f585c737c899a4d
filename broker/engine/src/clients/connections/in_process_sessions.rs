//! Client sessions that run inside the broker and have no socket: the local ends of shovels and federation links.
//!
//! These *inner* sessions count towards no connection limit. Their output waits here until the `shovels` module takes
//! it.

use std::sync::Arc;

use holdfast_access::Identity;

use crate::clients::Connections;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::external_or_internal::Caller;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::in_process_clients::{InProcessClient, Purpose};
use crate::io::{ConnId, Output};

/// The ids of inner sessions begin here. A driver counts from the bottom, and never gets so far.
const FIRST: u64 = 1 << 48;

/// Whose permissions an inner session has, whatever it says at its login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    /// It may do everything.
    System,
    User {
        name: String,
        /// Whether messages may have any `user_id`, although the user lacks the tag `impersonator`.
        is_trusted: bool,
    },
    /// The caller of the management API.
    Caller(Arc<Identity>),
}

impl ConnId {
    pub(crate) fn inner(number: u64) -> Self {
        Self(FIRST + number)
    }

    /// The argument of [`ConnId::inner`], if this is an inner session.
    pub(crate) fn inner_number(self) -> Option<u64> {
        self.0.checked_sub(FIRST)
    }

    fn is_inner(self) -> bool {
        self.0 >= FIRST
    }
}

impl Client {
    /// Makes the session that of its principal. Returns false if it has none, and must log in as any client does.
    pub(in crate::clients) fn log_in_as_principal(&mut self) -> bool {
        let (identity, is_trusted) = match &self.principal {
            None => return false,
            Some(Principal::System) => (Identity::broker().into(), true),
            Some(Principal::User { name, is_trusted }) => (Identity::stored(name, &[]).into(), *is_trusted),
            Some(Principal::Caller(identity)) => (identity.clone(), false),
        };
        self.endpoint.identity = identity;

        if is_trusted {
            self.session.allow_impersonation();
        }
        true
    }
}

impl Connections {
    /// Without a principal, the session logs in with a user and a password.
    pub(crate) fn connect_inner(
        &mut self,
        conn: ConnId,
        principal: Option<Principal>,
        backlog_queue: Option<String>,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let peer = format!("link:{}", conn.0 - FIRST);
        self.client_connected(
            conn,
            Endpoint::new(Caller::Link { backlog_queue, source: None }, peer, true, cx),
            None,
            cluster,
            cx,
        );
        if let Some(client) = self.connected.get_mut(&conn) {
            client.principal = principal;
        }
    }

    pub(crate) fn connect_in_process(&mut self, conn: ConnId, inside: InProcessClient, cluster: &Cluster, cx: &mut Cx) {
        let InProcessClient { mut identity, purpose } = inside;
        identity.detach();
        let needs_positions = purpose != Purpose::Canary;
        let endpoint = Endpoint::new(Caller::InProcess(purpose), InProcessClient::SHOWN_AS.to_owned(), true, cx);
        self.client_connected(conn, endpoint, None, cluster, cx);
        if let Some(client) = self.connected.get_mut(&conn) {
            client.principal = Some(Principal::Caller(identity.into()));
            if needs_positions {
                client.session.report_positions();
            }
        }
    }

    pub(crate) fn awake_sessions(&self) -> usize {
        self.connected.awake().len()
    }

    pub(crate) fn has_inner_outputs(&self) -> bool {
        !self.inner_outputs.is_empty()
    }

    /// The `ClientSend`, `ClientPause` and `ClientClose` of inner sessions, in order.
    pub(crate) fn take_inner_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.inner_outputs)
    }
}

/// Records that two sessions are the ends of one link.
pub(crate) fn pair_ends(from: ConnId, to: ConnId, connections: &mut Connections) {
    if let Some(Endpoint { caller: Caller::Link { source, .. }, .. }) = connections.endpoint_mut(to) {
        *source = Some(from);
    }
}

/// Passes an output about a connection to whoever carries it out.
pub(in crate::clients) fn route_output(conn: ConnId, output: Output, inner_outputs: &mut Vec<Output>, cx: &mut Cx) {
    match conn.is_inner() {
        true => inner_outputs.push(output),
        false => cx.outputs.push_back(output),
    }
}
