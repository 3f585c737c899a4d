//! The type for the protocol-independent state of a client connection: its peer, identity, virtual host and traffic.

use std::sync::Arc;

use holdfast_access::{Gate, Identity, KafkaLogin};
use holdfast_machines::meta::{AccessEra, MetaMachine};

use crate::clients::connections::external_or_internal::Caller;
use crate::clients::connections::memory_accounting::MemoryCharge;
use crate::clients::connections::traffic_stats::Traffic;
use crate::clients::connections::turns::TurnState;
use crate::clients::logins::mqtt_identity_rules::LoginOrigin;
use crate::cx::Cx;
use crate::io::{ConnId, Output, PasswordToken};
use crate::stats::{ClientProtocol, SocketDetails};

#[derive(Debug, Default)]
pub(crate) struct Endpoint {
    pub(crate) caller: Caller,
    /// Its address, as lists and logs show it.
    pub(crate) peer: String,
    /// The name that lists and the audit log show.
    pub(crate) protocol: &'static str,
    /// Under which metrics count it.
    pub(crate) counted_as: ClientProtocol,
    pub(crate) plain_port: bool,
    /// Whether an ACL is enough to enter a virtual host.
    pub(crate) uses_acls: bool,
    pub(crate) socket: Option<Box<SocketDetails>>,
    /// When the client connected, in milliseconds since 1970.
    pub(crate) connected_ms: u64,
    /// Until the login succeeds, it has only the name that the client has sent.
    pub(crate) identity: Arc<Identity>,
    pub(crate) vhost: String,
    /// When it logged in. A user or virtual host that is newer only shares the name of its own.
    pub(in crate::clients) login_era: AccessEra,
    pub(crate) traffic: Traffic,
    /// The size of its last `basic.get` or browsed page, which a read quota expects of the next one.
    pub(in crate::clients) last_got_bytes: u64,
    /// The password check that is under way.
    pub(in crate::clients) login: Option<PasswordToken>,
    /// Whether LDAP or the HTTP back end makes that check.
    pub(in crate::clients) is_of_provider: bool,
    /// For MQTT and STOMP, until the login has ended.
    pub(crate) login_origin: Option<Box<LoginOrigin>>,
    /// How many bytes were sent to the client. The kernel has accepted `written` of them.
    pub(in crate::clients) sent: u64,
    pub(in crate::clients) written: u64,
    /// It has asked for a virtual host, and counts for the member's limit of connections.
    pub(in crate::clients) has_entered: bool,
    /// What the sums of its user and virtual host have of it.
    pub(super) counted_channels: Option<u64>,
    /// Whether it was let into its virtual host.
    pub(super) is_admitted: bool,
    pub(super) charge: MemoryCharge,
    pub(in crate::clients) turn: TurnState,
    is_paused: bool,
}

impl Endpoint {
    pub(crate) fn new(caller: Caller, peer: String, plain_port: bool, cx: &Cx) -> Self {
        Self { caller, peer, protocol: "AMQP 0-9-1", plain_port, connected_ms: cx.wall_ms, ..Self::default() }
    }

    pub(in crate::clients) fn gate_to<'a>(&'a self, vhost: &'a str, meta: &'a MetaMachine) -> Gate<'a> {
        let gate = Gate::new(meta, &self.identity, vhost);
        if self.uses_acls { gate.over_kafka(KafkaLogin::default()) } else { gate }
    }

    pub(crate) fn set_protocol(&mut self, shown: &'static str) {
        (self.protocol, self.counted_as) = (shown, ClientProtocol::named(shown));
    }

    pub(in crate::clients) fn has_lost_user(&self, meta: &MetaMachine) -> bool {
        let is_replaced = |name| meta.is_user_newer(name, self.login_era);
        self.identity.is_deleted(meta) || self.identity.stored_name().is_some_and(is_replaced)
    }

    pub(in crate::clients) fn waits_for_provider(&self) -> bool {
        (self.login.is_some() && self.is_of_provider) || self.identity.delegation().is_some_and(|it| it.is_asking())
    }

    pub(super) fn has_lost_vhost(&self, meta: &MetaMachine) -> bool {
        !self.vhost.is_empty()
            && (meta.vhost(&self.vhost).is_none() || meta.is_vhost_newer(&self.vhost, self.login_era))
    }

    /// The bytes that the client's socket has not accepted yet.
    pub(crate) fn backlog(&self) -> u64 {
        self.sent.saturating_sub(self.written)
    }

    /// Returns the order for the driver, if this is a change.
    pub(crate) fn set_reading(&mut self, conn: ConnId, is_reading: bool) -> Option<Output> {
        let paused = !is_reading;
        (std::mem::replace(&mut self.is_paused, paused) != paused).then_some(Output::ClientPause { conn, paused })
    }
}
