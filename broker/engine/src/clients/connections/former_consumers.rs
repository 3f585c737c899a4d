//! Remembers who the last consumers were that have disconnected.
//!
//! A consumer that crashes on a message is gone by the time that a finding names it.

use std::collections::VecDeque;

use holdfast_amqp_codec::ShortStr;
use holdfast_machines::ids::SessionId;

use crate::clients::connections::session_state::Client;

const REMEMBERED: usize = 256;

/// Enough of a connection to recognise it.
#[derive(Clone)]
pub(crate) struct ClientNames {
    pub(crate) peer: String,
    pub(crate) user: String,
    /// The name that the client has given its connection.
    pub(crate) own_name: Option<String>,
}

impl ClientNames {
    /// `None` for a session that lists leave out.
    pub(crate) fn of(client: &Client) -> Option<Self> {
        let own_name = client.session.client_properties().and_then(|properties| properties.get("connection_name"));
        client.endpoint.caller.is_listed().then(|| Self {
            peer: client.endpoint.peer.clone(),
            user: client.endpoint.identity.name.clone(),
            own_name: own_name.and_then(|name| Some(ShortStr::truncated(name.as_text()?).to_string())),
        })
    }
}

#[derive(Default)]
pub(crate) struct FormerConsumers(VecDeque<(SessionId, ClientNames)>);

impl FormerConsumers {
    pub(crate) fn session_ends(&mut self, client: &Client) {
        let has_consumed = client.endpoint.traffic.delivered.total > 0;
        if let Some(names) = has_consumed.then(|| ClientNames::of(client)).flatten() {
            self.0.truncate(REMEMBERED - 1);
            self.0.push_front((client.id, names));
        }
    }

    pub(crate) fn names(&self, session: SessionId) -> Option<ClientNames> {
        self.0.iter().find(|(own, _)| *own == session).map(|(_, names)| names.clone())
    }
}
