//! The calls for JMS whose effect depends on the cluster's metadata.

use holdfast_amqp_codec::ShortStr;

use super::destinations::{checked_name, invalid};
use crate::adapter::Session;
use crate::adapter::amqp1_links::{LinkCall, ListedBinding};
use crate::{Connection, Refusal};

/// A client that claims its id without an instance must be told to send something at least this often.
pub const CLIENT_ID_IDLE_MS: u32 = 4000;
/// The id becomes a part of queue names.
const MAX_CLIENT_ID_BYTES: usize = 230;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JmsCall {
    /// Binds the queue, unless it has a binding with this exchange and key.
    EnsureBound { queue: ShortStr, binding: ListedBinding },
    /// Fails if this binding would be rejected.
    CheckBinding { queue: ShortStr, binding: ListedBinding },
    /// Deletes an unused subscription that has bindings, but not all of these. In JMS, another topic or selector under
    /// the same name makes a new subscription.
    DeleteIfChanged { queue: ShortStr, bindings: Vec<ListedBinding> },
    /// Gives an existing queue [`super::DEFAULT_DLQ_ARGUMENT`], if the user may do that.
    UseDefaultDlq(ShortStr),
    /// Creates the virtual host's queue for delayed messages, if it is missing.
    EnsureScheduler,
    /// Fails with 405 if another connection has the id.
    ClaimClientId(ClientIdClaim),
    /// Ends once another connection can claim this one's id.
    ReleaseClientId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientIdClaim {
    pub id: ShortStr,
    /// What stays the same when this client fails over. If its protocol has nothing of the kind, a stale connection is
    /// recognised by its silence.
    pub instance: Option<ShortStr>,
}

impl JmsCall {
    pub fn send(self, channel: u16, session: &mut Session) {
        session.call(channel, LinkCall::Jms(Box::new(self)));
    }
}

/// Takes a client id in the whole virtual host, until the connection ends.
pub fn claim_client_id(id: &str, instance: Option<&str>, channel: u16, session: &mut Session) -> Result<(), Refusal> {
    if id.len() > MAX_CLIENT_ID_BYTES {
        return Err(invalid(format!("a client id has at most {MAX_CLIENT_ID_BYTES} bytes")));
    }
    let claim = ClientIdClaim { id: checked_name(id)?, instance: instance.map(checked_name).transpose()? };
    JmsCall::ClaimClientId(claim).send(channel, session);
    Ok(())
}

impl Connection {
    /// When the client's last bytes were read.
    pub fn last_heard_us(&self) -> u64 {
        self.heartbeat.last_received_us()
    }
}
