//! Handles client logins for every protocol: authenticates the client, and then admits it to a virtual host.
//!
//! Both steps need an up-to-date copy of the cluster's metadata.
//!
//! | file | holds |
//! |---|---|
//! | `connection_storm_throttle` | new connections that wait for earlier logins |
//! | `credentials` | what a client offers for its name |
//! | `mqtt_identity_rules` | the login names and client ids of MQTT |
//! | `token_expiry` | renewal and expiry of a connection's token |
//! | `refusal_log` | the log lines about refused logins |
//! | `connection_limits` | how many connections and channels a user or a virtual host may have |

mod connection_limits;
mod connection_storm_throttle;
pub(crate) mod credentials;
pub(crate) mod mqtt_identity_rules;
pub(crate) mod refusal_log;
mod token_expiry;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use holdfast_access::{Denial, DenialReason, Identity, LoginAttempt, LoginRefusal, LoopbackUsers, Origin, Source};
use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_machines::Machine;
use holdfast_machines::time::Instant;
use holdfast_session::Refusal;

use crate::clients::Connections;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::memory_accounting;
use crate::clients::connections::non_amqp_connections::RawConnectionEvent;
use crate::clients::connections::session_state::Client;
use crate::clients::logins::credentials::{CredentialCheck, LoginCredential, PresentedLogin};
use crate::clients::logins::refusal_log::RefusedLogins;
use crate::cluster::{Cluster, stop_serving_on_takeover};
use crate::cx::Cx;
use crate::io::audit::{AuditLevel, AuditOutcome, AuditRecord};
use crate::io::{ConnId, Output, PasswordToken, Severity};
use crate::stats::ClientProtocol;

/// A login whose password is being checked.
pub(super) struct PendingLogin {
    pub(super) conn: ConnId,
    pub(super) user: String,
    pub(super) peer: String,
    pub(super) protocol: ClientProtocol,
    /// Present if the refusal is certain, and only waits for its time.
    pub(super) failure: Option<LoginRefusal>,
    /// Why the stored user of this name cannot log in from the client's address.
    pub(super) wrong_host: Option<LoginRefusal>,
    pub(super) audit: Option<AuditRecord>,
}

#[derive(Default)]
pub(crate) struct Logins {
    pub(crate) admission: connection_storm_throttle::Admission,
    pub(super) pending: BTreeMap<PasswordToken, PendingLogin>,
    pub(super) last_token: u64,
    pub(super) next_expiry_check: Instant,
    refused: RefusedLogins,
    /// Clients whose user or virtual host has a limit for connections or channels. These clients wait until the
    /// connections or channels are counted on all members.
    pub(super) to_count: Vec<ConnId>,
}

impl Logins {
    /// With `EXTERNAL` and `ANONYMOUS`, the name must come from the certificate or the configuration, never from the
    /// client. A connection that logs in again keeps its owner, to whom its memory is charged, whatever the result.
    pub(crate) fn authenticate(
        &mut self,
        conn: ConnId,
        PresentedLogin { mut name, credential }: PresentedLogin,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        if let Some((endpoint, meta)) =
            connections.endpoint_mut(conn).filter(|it| !it.has_entered).zip(cluster.metadata())
        {
            endpoint.login_era = meta.access_era();
        }
        if connections.connected.get_mut(&conn).is_some_and(Client::log_in_as_principal) {
            return connections.logged_in(conn, true, cx);
        }
        let session = connections.connected.get_mut(&conn).zip(cluster.metadata());
        let client_id = session.and_then(|(client, meta)| {
            mqtt_identity_rules::resolve_mqtt_login(client, &mut name, &credential, meta, cx)
        });
        let vhost = connections.connected.get(&conn).and_then(|it| it.session.vhost()).map(|it| it.as_str().to_owned());
        let Some(endpoint) = connections.endpoint_mut(conn) else { return };
        let origin = Origin { address: endpoint.peer.parse().ok().as_ref().map(SocketAddr::ip), vhost, client_id };
        let stored = cluster.metadata().and_then(|meta| meta.user(&name));
        let is_restricted = !endpoint.caller.is_link() && !matches!(credential, LoginCredential::Anonymous);
        let restricted = cluster.metadata().and_then(LoopbackUsers::of).filter(|_| is_restricted);
        let wrong_host = restricted.and_then(|users| users.refusal(&name, origin.address));
        let mut finding = credential.check_credential(&name, stored, endpoint.plain_port, cx);
        if let (CredentialCheck::Proven, Some(user), None) = (&finding, stored, &wrong_host) {
            match check_owner(endpoint, Identity::stored(&name, &user.tags)) {
                Ok(identity) => {
                    endpoint.identity = identity.into();
                    return connections.logged_in(conn, true, cx);
                }
                Err(refusal) => finding = CredentialCheck::Refused(refusal),
            }
        }
        if !endpoint.has_entered {
            endpoint.identity = Identity { name: name.clone(), ..Identity::default() }.into();
        }
        // Every refusal takes this way, so that its time tells nothing.
        let mut attempt = Box::new(LoginAttempt { name, stored: stored.cloned(), origin, ..LoginAttempt::default() });
        let mut failure = None;
        match finding {
            CredentialCheck::Password(password) => attempt.password = Some(password),
            CredentialCheck::CertifiedUnknownUser => attempt.is_certified = true,
            CredentialCheck::Refused(refusal) => failure = Some(refusal),
            CredentialCheck::Proven => {}
        }
        self.last_token += 1;
        let token = PasswordToken(self.last_token);
        endpoint.login = Some(token);
        endpoint.is_of_provider = cx.config.has_password_provider && stored.is_none_or(|user| user.hash.is_empty());
        let audit = endpoint.audit(AuditLevel::Changes, AuditRecord::LOGIN, cx);
        let (user, peer, protocol) = (endpoint.identity.name.clone(), endpoint.peer.clone(), endpoint.counted_as);
        self.pending.insert(token, PendingLogin { conn, user, peer, protocol, failure, wrong_host, audit });
        cx.outputs.push_back(Output::CheckPassword { token, attempt });
    }

    pub(crate) fn password_checked(
        &mut self,
        token: PasswordToken,
        outcome: Result<Identity, LoginRefusal>,
        connections: &mut Connections,
        cx: &mut Cx,
    ) {
        let Some(PendingLogin { conn, user, peer, protocol, failure, wrong_host, audit }) = self.pending.remove(&token)
        else {
            return;
        };
        // A token names its own user, whatever name the client has sent.
        let is_of_provider = outcome.as_ref().is_ok_and(|identity| identity.source != Source::Stored);
        let outcome = wrong_host.filter(|_| !is_of_provider).or(failure).map_or(outcome, Err);
        let outcome = match connections.endpoint(conn) {
            Some(endpoint) => outcome.and_then(|identity| check_owner(endpoint, identity)),
            None => outcome,
        };
        // A client that has not waited for its refusal is counted and logged, too.
        if let Err(refusal) = &outcome {
            cx.metrics.logins[protocol].refused += 1;
            connections.audit.record(audit, AuditOutcome::Denied, refusal.detail());
            if let Some(line) = self.refused.line(&user, &peer, cx.now.0 / 1000) {
                let advice = connections.connected.get(&conn).and_then(|client| client.session.login_advice());
                let why = advice.map(|advice| format!("; {advice}"));
                cx.event(Severity::Warning, refusal.explain(line) + &why.unwrap_or_default());
            }
        }
        let Some(endpoint) = connections.endpoint_mut(conn).filter(|it| it.login == Some(token)) else { return };
        if outcome.as_ref().is_err_and(|refusal| refusal.is_temporary) {
            endpoint.login = None;
            return connections.close_client(conn, LoginRefusal::UNAVAILABLE, cx);
        }
        let ok = outcome.map(|identity| endpoint.identity = identity.into()).is_ok();
        connections.logged_in(conn, ok, cx);
    }

    pub(crate) fn open_vhost(
        &mut self,
        conn: ConnId,
        vhost: &str,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        if let Some(why) = stop_serving_on_takeover::why_closed(cluster.metadata()) {
            return connections.vhost_opened(conn, Err(Refusal::new(ReplyCode::ConnectionForced, why)), cx);
        }
        if let Some(required) = connections.connected.get(&conn).and_then(|client| client.requirement)
            && cluster.metadata().is_some_and(|meta| meta.version() < required.version)
        {
            let refusal = Refusal::new(ReplyCode::ConnectionForced, required.refusal);
            return connections.vhost_opened(conn, Err(refusal), cx);
        }
        let max = cx.config.budgets.connections;
        // Connections that have not logged in do not count. The node closes them when it needs their capacity.
        let is_full = connections.len() > max && connections.entered >= max;
        let Some(endpoint) = connections.endpoint_mut(conn) else { return };
        let is_full = is_full && !endpoint.caller.is_link();
        let objection = cluster.metadata().and_then(|meta| mqtt_identity_rules::client_id_refusal(endpoint, meta));
        let user = &endpoint.identity;
        let result = match cluster.metadata() {
            Some(meta) if meta.vhost(vhost).is_none() => Err(format!("vhost '{vhost}' not found")),
            Some(meta) if endpoint.has_lost_user(meta) => {
                Err(Denial { user: user.name.clone(), vhost: vhost.to_owned(), reason: DenialReason::Vhost }
                    .to_string())
            }
            Some(meta) => match endpoint.gate_to(vhost, meta).enter() {
                Err(denial) => Err(denial.to_string()),
                Ok(_) => {
                    // The user is still the same, and the virtual host may be younger than the login.
                    endpoint.login_era = meta.access_era();
                    objection.map_or(Ok(()), Err)
                }
            },
            None => Err("this member is not part of a cluster yet".to_owned()),
        };
        let is_impersonator = cluster.metadata().is_some_and(|meta| user.has_tag(meta, "impersonator"));
        endpoint.vhost = vhost.to_owned();
        if !endpoint.caller.is_link() && !std::mem::replace(&mut endpoint.has_entered, true) {
            connections.entered += 1;
        }
        if let Some(client) = connections.connected.get_mut(&conn) {
            client.record_forwarder();
            if client.forwarder.is_some() || client.endpoint.caller.moving().is_some() {
                client.session.deliver_origins();
            }
            if is_impersonator || client.endpoint.caller.moving().is_some_and(|it| it.takes_any_user_id) {
                client.session.allow_impersonation();
            }
        }
        // Another member may have the capacity that this one lacks.
        let tries_others = connections.connected.get(&conn).is_some_and(|it| it.session.needs().retriable_limits);
        let code = if tries_others && result.is_ok() { ReplyCode::ConnectionForced } else { ReplyCode::NotAllowed };
        let result = result.and_then(|()| memory_accounting::lack_of_memory(connections, conn, cx).map_or(Ok(()), Err));
        let result = match is_full && !(result.is_ok() && memory_accounting::evict_for(connections, conn, cx)) {
            true => Err(format!("connection refused: node connection limit ({max}) is reached")),
            false => result,
        };
        if result.is_err() || !self.counts_before_open(conn, connections, cluster) {
            connections.vhost_opened(conn, result.map_err(|text| Refusal::new(code, text)), cx);
        }
    }
}

/// Once a connection has asked for its virtual host, only the same user can log in on it.
fn check_owner(endpoint: &Endpoint, new: Identity) -> Result<Identity, LoginRefusal> {
    let owner = &endpoint.identity;
    if endpoint.has_entered && (&new.name, &new.source) != (&owner.name, &owner.source) {
        let (name, source) = (&new.name, new.source.name());
        return Err(LoginRefusal::because(format!(
            "a connection must keep its user, and this login is for {name:?} of {source}"
        )));
    }
    Ok(new)
}

impl Connections {
    fn logged_in(&mut self, conn: ConnId, ok: bool, cx: &mut Cx) {
        let Some(endpoint) = self.endpoint_mut(conn) else { return };
        endpoint.login = None;
        cx.metrics.logins[endpoint.counted_as].accepted += u64::from(ok && endpoint.caller.is_listed());
        let Some(client) = self.connected.get_mut(&conn) else {
            return self.raw.notify(conn, RawConnectionEvent::Authenticated(ok));
        };
        client.session.set_user(ShortStr::truncated(&client.endpoint.identity.name));
        client.session.reply_authenticated(ok, cx.now.0);
        self.touch(conn);
    }

    pub(super) fn vhost_opened(&mut self, conn: ConnId, result: Result<(), Refusal>, cx: &Cx) {
        let (level, outcome, detail) = match &result {
            Ok(()) => (AuditLevel::All, AuditOutcome::Success, ""),
            Err(Refusal { code: ReplyCode::NotAllowed, text }) => {
                (AuditLevel::Changes, AuditOutcome::Denied, text.as_str())
            }
            Err(Refusal { text, .. }) => (AuditLevel::All, AuditOutcome::Failed, text.as_str()),
        };
        let record = self.endpoint(conn).and_then(|endpoint| endpoint.audit(level, "connection.open", cx));
        self.audit.record(record, outcome, detail);
        if result.is_ok() {
            memory_accounting::admit(self, conn);
        }
        let Some(client) = self.connected.get_mut(&conn) else {
            return self.raw.notify(conn, RawConnectionEvent::Opened(result));
        };
        client.session.reply_vhost(result, cx.now.0);
        self.touch(conn);
    }
}
