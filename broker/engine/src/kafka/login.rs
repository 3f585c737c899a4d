//! Authenticates a Kafka client by SASL or by its TLS certificate, or admits it as the listener's anonymous user.
//!
//! SASL takes precedence. A client re-authenticates by SASL before its token expires (KIP-368).

use std::sync::Arc;

use bytes::Bytes;
use holdfast_access::scram::{Algorithm, Challenge, ClientFirst};
use holdfast_access::{Candidates, Gate, Identity, KafkaLogin, LoginName, LoginRefusal, MQTT_ONLY_TAG};
use holdfast_amqp_codec::ShortStr;
use holdfast_kafka::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_kafka::{Code, sasl_credential_parsing};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::Refusal;

use super::close_reason::CloseReason;
use super::connection::send;
use super::request_context::{RequestContext, User};
use crate::clients::Clients;
use crate::clients::gate::http_authorization;
use crate::clients::logins::credentials::{LoginCredential, PresentedLogin};
use crate::clients::logins::mqtt_identity_rules::candidates;
use crate::cluster::stop_serving_on_takeover;
use crate::io::kafka_background_jobs::Holder;
use crate::io::listener_settings::ListenerClient;

const WITHIN: Duration = Duration::from_secs(10);
const REFUSED: &str = "Authentication failed: invalid credentials";

enum Step {
    Fresh,
    /// After a handshake of version 0, the client's message comes in a bare frame.
    Agreed {
        mechanism: sasl_credential_parsing::Mechanism,
        is_bare: bool,
    },
    InProgress(Awaited),
    Done,
}

/// What the client waits for.
enum Awaited {
    Nothing,
    BareFrame,
    Response(Header),
}

pub(super) struct Login {
    pub client: ListenerClient,
    /// Its virtual host is empty until the first login has succeeded.
    pub user: User,
    vhost: String,
    step: Step,
    until: Instant,
    /// Between the two messages of a SCRAM client.
    scram: Option<Box<Scram>>,
    /// What SASL ends with if the login succeeds.
    last_message: String,
    /// Who the client is, while the HTTP back end decides on its virtual host.
    entering: Option<Arc<Identity>>,
}

struct Scram {
    user: String,
    challenge: Challenge,
}

impl Awaited {
    fn send(&self, message: &str, lifetime_ms: u64, context: &mut RequestContext<'_>) {
        match self {
            Self::Nothing => {}
            Self::BareFrame => {
                let size = (message.len() as u32).to_be_bytes();
                send(Bytes::from([&size, message.as_bytes()].concat()).into(), context);
            }
            Self::Response(header) => {
                // Java's client converts the time to nanoseconds.
                let (message, lifetime_ms) = (message.to_owned().into(), lifetime_ms.min(1 << 40) as i64);
                let response = SaslAuthenticateResponse { message, lifetime_ms, ..Default::default() };
                send(Response::SaslAuthenticate(response).encode(header), context);
            }
        }
    }
}

impl Login {
    pub(super) fn new(client: ListenerClient, now: Instant) -> Self {
        let vhost = client.listener.default_vhost.clone();
        Self {
            client,
            user: User::default(),
            vhost,
            step: Step::Fresh,
            until: now + WITHIN,
            scram: None,
            last_message: String::new(),
            entering: None,
        }
    }

    /// For a client that is authenticated already, and only has to enter its virtual host.
    pub(super) fn skip_sasl(&mut self) {
        self.user.login = KafkaLogin::Http;
        self.step = Step::InProgress(Awaited::Nothing);
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.step, Step::Done)
    }

    pub(super) fn is_in_progress(&self) -> bool {
        matches!(self.step, Step::InProgress(_))
    }

    pub(super) fn expects_sasl(&self) -> bool {
        matches!(self.step, Step::Agreed { .. })
    }

    pub(super) fn expects_bare_message(&self) -> bool {
        matches!(self.step, Step::Agreed { is_bare: true, .. })
    }

    pub(super) fn is_late(&self, now: Instant) -> bool {
        !self.is_done() && now >= self.until
    }

    /// Checks that the connection may be served, and gives `serving` its present user.
    pub(super) fn check(&mut self, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
        if context.cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::KAFKA) {
            return Err(CloseReason::UpgradeUnfinished);
        }
        if let Some(why) = stop_serving_on_takeover::why_closed(context.cluster.metadata()) {
            return Err(CloseReason::Unavailable(why));
        }
        self.enter(context)?;
        if let Some(endpoint) = context.clients.connections.endpoint(context.conn).filter(|_| self.is_done()) {
            self.user.identity = endpoint.identity.clone();
        }
        context.user = self.user.clone();
        match self.step {
            _ if !self.is_late(context.cx.now) => Ok(()),
            // Clients open connections before they need them.
            Step::Fresh => self.without_sasl(context),
            Step::InProgress(_) => Err(CloseReason::LoginTimedOut(context.cx.config.login_timeout)),
            _ => Err(CloseReason::LoginTimedOut(WITHIN)),
        }
    }

    pub(super) fn without_sasl(&mut self, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
        let listener = &self.client.listener;
        let certified = self.client.tls_subject.as_ref().and_then(|it| it.name_in(context.cluster.metadata()));
        let (name, credential) = match (&self.step, certified, listener.anonymous_user.as_deref()) {
            (Step::Fresh, Some(user), _) => (user, LoginCredential::Certificate),
            (Step::Fresh, None, Some(user)) => (
                user,
                listener
                    .anonymous_password
                    .clone()
                    .map_or(LoginCredential::Anonymous, |it| LoginCredential::Password(it.into())),
            ),
            _ => {
                return Err(context.deny_login(
                    "it has not logged in: give it security.protocol=SASL_PLAINTEXT or SASL_SSL, and a user",
                ));
            }
        };
        self.begin(Awaited::Nothing, PresentedLogin { name: name.to_owned(), credential }, context);
        Ok(())
    }

    fn begin(&mut self, awaited: Awaited, mut presented: PresentedLogin, context: &mut RequestContext<'_>) {
        if self.client.listener.sasl.as_ref().is_some_and(|rules| rules.excluded_users.contains(&presented.name)) {
            presented.credential = LoginCredential::Excluded;
        }
        (self.step, self.until) = (Step::InProgress(awaited), context.cx.now + context.cx.config.login_timeout);
        self.user.login = match presented.credential {
            LoginCredential::Anonymous => KafkaLogin::Anonymous,
            _ => KafkaLogin::Authenticated,
        };
        let Clients { logins, connections, .. } = context.clients;
        logins.authenticate(context.conn, presented, connections, context.cluster, context.cx);
    }

    /// Takes SaslHandshake or SaslAuthenticate, and sends the response when it is due.
    pub(super) fn sasl(
        &mut self,
        header: &Header,
        request: &Request,
        context: &mut RequestContext<'_>,
    ) -> Result<(), CloseReason> {
        let asked = match request {
            Request::SaslAuthenticate(request) => return self.authenticate(Some(header), &request.message, context),
            Request::SaslHandshake(request) if matches!(self.step, Step::Fresh | Step::Done) => &request.mechanism,
            _ => return Err(context.deny_login("it has sent two SASL handshakes")),
        };
        let mut offered = Vec::from(sasl_credential_parsing::Mechanism::ALL);
        offered
            .retain(|it| context.cx.config.offers_scram || !matches!(it, sasl_credential_parsing::Mechanism::Scram(_)));
        if let Some(rules) = &self.client.listener.sasl {
            offered.retain(|it| rules.mechanisms.iter().any(|name| name == it.name()));
        }
        let known = offered.iter().copied().find(|mechanism| mechanism.name() == asked);
        let code = if known.is_some() { Code::NONE } else { Code::UNSUPPORTED_SASL_MECHANISM };
        let mechanisms = offered.iter().map(|mechanism| mechanism.name().to_owned()).collect();
        send(Response::SaslHandshake(SaslHandshakeResponse { code, mechanisms }).encode(header), context);
        let why = match self.client.listener.sasl {
            Some(_) => "its SASL mechanism is not enabled for this listener",
            None => "its SASL mechanism is not supported: use PLAIN or OAUTHBEARER, or SCRAM with authentication.scram",
        };
        let mechanism = known.ok_or_else(|| context.deny_login(why))?;
        (self.step, self.until) = (Step::Agreed { mechanism, is_bare: header.version == 0 }, context.cx.now + WITHIN);
        Ok(())
    }

    pub(super) fn authenticate(
        &mut self,
        header: Option<&Header>,
        message: &Bytes,
        context: &mut RequestContext<'_>,
    ) -> Result<(), CloseReason> {
        let Step::Agreed { mechanism, .. } = self.step else {
            return Err(context.deny_login("it has sent no SASL handshake"));
        };
        let awaited = header.cloned().map_or(Awaited::BareFrame, Awaited::Response);
        let presented = match (mechanism, self.scram.take()) {
            (_, Some(scram)) => Some(self.verify(*scram, message, context)),
            (sasl_credential_parsing::Mechanism::Scram(algorithm), None) => {
                self.scram = self.challenge(algorithm, message, context).map(Box::new);
                if let Some(scram) = &self.scram {
                    awaited.send(&scram.challenge.message, 0, context);
                    return Ok(());
                }
                None
            }
            _ => mechanism.credentials(message).map(
                |sasl_credential_parsing::Credentials { vhost, user, login_name, secret }| {
                    let credential = LoginCredential::Password(secret);
                    let name = self.read_name(
                        vhost.as_deref(),
                        &user,
                        &login_name,
                        candidates(&credential, context.cx),
                        context,
                    );
                    PresentedLogin { name, credential }
                },
            ),
        };
        let Some(presented) = presented else {
            self.step = Step::InProgress(awaited);
            return self.refuse(context.deny_login("Authentication failed: the SASL message is malformed"), context);
        };
        self.begin(awaited, presented, context);
        Ok(())
    }

    /// Settles the virtual host, and returns the user. `vhost` and `user` are the usual reading of `sent`.
    fn read_name(
        &mut self,
        vhost: Option<&str>,
        user: &str,
        sent: &str,
        candidates: Candidates,
        context: &RequestContext<'_>,
    ) -> String {
        let default_vhost = &self.client.listener.default_vhost;
        let usual = LoginName { vhost: vhost.unwrap_or(default_vhost), user };
        let name =
            context.cluster.metadata().map_or(usual, |meta| usual.or_other(sent, default_vhost, candidates, meta));
        self.vhost = name.vhost.to_owned();
        ShortStr::truncated(name.user).as_str().to_owned()
    }

    /// `None` if the client's first message is malformed.
    fn challenge(&mut self, algorithm: Algorithm, message: &[u8], context: &mut RequestContext<'_>) -> Option<Scram> {
        let (first, meta) = (ClientFirst::parse(message)?, context.cluster.metadata()?);
        let (vhost, user) = sasl_credential_parsing::vhost_and_user(&first.name);
        let user = self.read_name(vhost, user, &first.name, Candidates::Undisclosed, context);
        // The oldest member's UUID is random, rarely changes, and is known to all members but to no client.
        let (_, oldest) = meta.members().next()?;
        let unique = u128::from(context.cluster.local.boot().0) << 64 | u128::from(context.cx.rng.next_u64());
        let challenge = first.challenge(algorithm, &user, meta.user(&user), oldest.uuid.as_bytes(), unique);
        Some(Scram { user, challenge })
    }

    fn verify(
        &mut self,
        Scram { user, challenge }: Scram,
        message: &[u8],
        context: &RequestContext<'_>,
    ) -> PresentedLogin {
        let result = challenge.verify(message, context.cluster.metadata().and_then(|meta| meta.user(&user)));
        let refusal = |why| LoginRefusal::because(format!("{}: {why}", challenge.algorithm.name()));
        PresentedLogin {
            name: user,
            credential: LoginCredential::Scram(result.map(|last| self.last_message = last).map_err(refusal)),
        }
    }

    pub(super) fn authenticated(
        &mut self,
        is_accepted: bool,
        context: &mut RequestContext<'_>,
    ) -> Result<(), CloseReason> {
        let Some(endpoint) = context.clients.connections.endpoint(context.conn).filter(|_| is_accepted) else {
            return self.refuse(CloseReason::LoginDenied(REFUSED.to_owned()), context);
        };
        self.entering = Some(endpoint.identity.clone());
        self.enter(context)
    }

    fn enter(&mut self, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
        let Some(new) = self.entering.clone() else { return Ok(()) };
        if let (Some(delegation), Some(meta)) = (new.delegation(), context.cluster.metadata()) {
            let gate = Gate::new(meta, &new, &self.vhost);
            if !http_authorization::preflight(context.conn, delegation, context.cx, |_| drop(gate.enter())) {
                return Ok(());
            }
        }
        self.entering = None;
        let Clients { logins, connections, .. } = context.clients;
        self.user.identity = new;
        if self.user.vhost.is_empty() {
            if let Some(endpoint) = connections.endpoint_mut(context.conn) {
                endpoint.uses_acls = self.user.login != KafkaLogin::Http;
            }
            logins.open_vhost(context.conn, &self.vhost, connections, context.cluster, context.cx);
            return Ok(());
        }
        match *self.user.vhost == self.vhost && self.may_enter(context) {
            true => self.opened(Ok(()), context),
            false => self.refuse(
                context.deny_login("Authentication failed: a connection must keep its user and virtual host"),
                context,
            ),
        }
    }

    fn may_enter(&self, context: &RequestContext<'_>) -> bool {
        let meta = context.cluster.metadata().filter(|meta| meta.vhost(&self.vhost).is_some());
        meta.is_some_and(|meta| {
            Gate::new(meta, &self.user.identity, &self.vhost).over_kafka(self.user.login).enter().is_ok()
                && !self.user.identity.has_tag(meta, MQTT_ONLY_TAG)
        })
    }

    pub(super) fn opened(
        &mut self,
        result: Result<(), Refusal>,
        context: &mut RequestContext<'_>,
    ) -> Result<(), CloseReason> {
        if let Err(Refusal { text, .. }) = result {
            // Clients give up after a failed authentication, but must retry at a limit or during a switchover.
            return if self.may_enter(context) {
                Err(CloseReason::Unavailable(text))
            } else {
                self.refuse(CloseReason::LoginDenied(text), context)
            };
        }
        self.user.vhost = self.vhost.as_str().into();
        self.user.holder = Holder { vhost: self.user.vhost.clone(), user: self.user.identity.name.as_str().into() };
        self.user.audit = context.audit_template();
        let lifetime_ms =
            self.user.identity.expires_ms.map_or(0, |at_ms| at_ms.saturating_sub(context.cx.wall_ms).max(1));
        if let Step::InProgress(awaited) = std::mem::replace(&mut self.step, Step::Done) {
            awaited.send(&std::mem::take(&mut self.last_message), lifetime_ms, context);
        }
        Ok(())
    }

    fn refuse(&self, why: CloseReason, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
        if let Step::InProgress(Awaited::Response(header)) = &self.step {
            let (code, text) = (Code::SASL_AUTHENTICATION_FAILED, Some(why.to_string()));
            let response = SaslAuthenticateResponse { code, text, ..Default::default() };
            send(Response::SaslAuthenticate(response).encode(header), context);
        }
        Err(why)
    }
}
