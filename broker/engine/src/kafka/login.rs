//! Logs a client in: by SASL, or else by its certificate or as the listener's anonymous user. A client repeats SASL
//! before its token expires (KIP-368).

use bytes::Bytes;
use holdfast_access::{Gate, Operation, Resource};
use holdfast_amqp_codec::ShortStr;
use holdfast_kafka::api::{Header, Request, Response};
use holdfast_kafka::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use holdfast_kafka::{Code, sasl};
use holdfast_queue::time::{Duration, Instant};
use holdfast_queue::{Machine, MachineVersion};
use holdfast_session::{Credentials, Mechanism, Refusal};

use super::close_reason::CloseReason;
use super::connection::send;
use super::serving::{Serving, User};
use crate::clients::Clients;
use crate::cluster::service;
use crate::seam::kafka::Holder;
use crate::seam::listeners::ListenerClient;

const WITHIN: Duration = Duration::from_secs(10);
const REFUSED: &str = "Authentication failed: invalid credentials";

enum Step {
    Fresh,
    /// After a handshake of version 0, the client's message comes in a bare frame.
    Agreed {
        mechanism: sasl::Mechanism,
        is_bare: bool,
    },
    UnderWay(Awaited),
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
}

impl Login {
    pub(super) fn new(client: ListenerClient, now: Instant) -> Self {
        let vhost = client.listener.default_vhost.clone();
        Self { client, user: User::default(), vhost, step: Step::Fresh, until: now + WITHIN }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.step, Step::Done)
    }

    pub(super) fn is_under_way(&self) -> bool {
        matches!(self.step, Step::UnderWay(_))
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
    pub(super) fn check(&mut self, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        if serving.cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::KAFKA) {
            return Err(CloseReason::UpgradeUnfinished);
        }
        if let Some(why) = service::why_closed(serving.cluster.metadata()) {
            return Err(CloseReason::Unavailable(why));
        }
        if let Some(endpoint) = serving.clients.connections.endpoint(serving.conn).filter(|_| self.is_done()) {
            self.user.identity = endpoint.identity.clone();
        }
        serving.user = self.user.clone();
        match self.step {
            _ if !self.is_late(serving.cx.now) => Ok(()),
            // Clients open connections before they need them.
            Step::Fresh => self.without_sasl(serving),
            _ => Err(CloseReason::LoginTimedOut(WITHIN)),
        }
    }

    pub(super) fn without_sasl(&mut self, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        let listener = &self.client.listener;
        let (mechanism, name) = match (&self.step, &self.client.tls_subject, &listener.anonymous_user) {
            (Step::Fresh, Some(subject), _) => {
                (Mechanism::External, subject.clone().name_in(serving.cluster.metadata()))
            }
            (Step::Fresh, None, Some(user)) if listener.anonymous_password.is_some() => {
                (Mechanism::Plain, user.clone())
            }
            (Step::Fresh, None, Some(user)) => (Mechanism::Anonymous, user.clone()),
            _ => {
                return Err(serving.deny_login(
                    "it has not logged in: give it security.protocol=SASL_PLAINTEXT or SASL_SSL, and a user",
                ));
            }
        };
        let password = listener.anonymous_password.clone().unwrap_or_default().into();
        self.begin(Awaited::Nothing, Credentials { mechanism, user: ShortStr::truncated(&name), password }, serving);
        Ok(())
    }

    fn begin(&mut self, awaited: Awaited, credentials: Credentials, serving: &mut Serving<'_>) {
        (self.step, self.until) = (Step::UnderWay(awaited), serving.cx.now + WITHIN);
        let Clients { logins, connections, .. } = serving.clients;
        logins.authenticate(serving.conn, credentials, connections, serving.cluster, serving.cx);
    }

    /// Takes SaslHandshake or SaslAuthenticate, and sends the response when it is due.
    pub(super) fn sasl(
        &mut self,
        header: &Header,
        request: &Request,
        serving: &mut Serving<'_>,
    ) -> Result<(), CloseReason> {
        let asked = match request {
            Request::SaslAuthenticate(request) => return self.authenticate(Some(header), &request.message, serving),
            Request::SaslHandshake(request) if matches!(self.step, Step::Fresh | Step::Done) => &request.mechanism,
            _ => return Err(serving.deny_login("it has sent two SASL handshakes")),
        };
        let known = sasl::Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == asked);
        let code = if known.is_some() { Code::NONE } else { Code::UNSUPPORTED_SASL_MECHANISM };
        let mechanisms = sasl::Mechanism::ALL.map(|mechanism| mechanism.name().to_owned()).into();
        send(Response::SaslHandshake(SaslHandshakeResponse { code, mechanisms }).encode(header), serving);
        let mechanism =
            known.ok_or_else(|| serving.deny_login("its SASL mechanism is not supported: use PLAIN or OAUTHBEARER"))?;
        (self.step, self.until) = (Step::Agreed { mechanism, is_bare: header.version == 0 }, serving.cx.now + WITHIN);
        Ok(())
    }

    pub(super) fn authenticate(
        &mut self,
        header: Option<&Header>,
        message: &Bytes,
        serving: &mut Serving<'_>,
    ) -> Result<(), CloseReason> {
        let Step::Agreed { mechanism, .. } = self.step else {
            return Err(serving.deny_login("it has sent no SASL handshake"));
        };
        let awaited = header.cloned().map_or(Awaited::BareFrame, Awaited::Response);
        let Some(sasl::Credentials { vhost, user, secret }) = mechanism.credentials(message) else {
            self.step = Step::UnderWay(awaited);
            return self.refuse(serving.deny_login("Authentication failed: the SASL message is malformed"), serving);
        };
        self.vhost = vhost.unwrap_or_else(|| self.client.listener.default_vhost.clone());
        let credentials =
            Credentials { mechanism: Mechanism::Plain, user: ShortStr::truncated(&user), password: secret };
        self.begin(awaited, credentials, serving);
        Ok(())
    }

    pub(super) fn authenticated(&mut self, is_accepted: bool, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        let Clients { logins, connections, .. } = serving.clients;
        let Some(new) = connections.endpoint(serving.conn).filter(|_| is_accepted).map(|it| it.identity.clone()) else {
            return self.refuse(CloseReason::LoginDenied(REFUSED.to_owned()), serving);
        };
        let old = std::mem::replace(&mut self.user.identity, new.clone());
        if self.user.vhost.is_empty() {
            logins.open_vhost(serving.conn, &self.vhost, connections, serving.cluster, serving.cx);
            return Ok(());
        }
        match new.name == old.name
            && new.source == old.source
            && *self.user.vhost == self.vhost
            && self.may_enter(serving)
        {
            true => self.opened(Ok(()), serving),
            false => self.refuse(
                serving.deny_login("Authentication failed: a connection must keep its user and virtual host"),
                serving,
            ),
        }
    }

    fn may_enter(&self, serving: &Serving<'_>) -> bool {
        let meta = serving.cluster.metadata().filter(|meta| meta.vhost(&self.vhost).is_some());
        meta.is_some_and(|meta| {
            Gate::new(meta, &self.user.identity, &self.vhost).allows(Operation::Enter, Resource::Vhost)
        })
    }

    pub(super) fn opened(&mut self, result: Result<(), Refusal>, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        if let Err(Refusal { text, .. }) = result {
            // Clients give up after a failed authentication, but must retry at a limit or during a switchover.
            return if self.may_enter(serving) {
                Err(CloseReason::Unavailable(text))
            } else {
                self.refuse(CloseReason::LoginDenied(text), serving)
            };
        }
        self.user.vhost = self.vhost.as_str().into();
        self.user.holder = Holder { vhost: self.user.vhost.clone(), user: self.user.identity.name.as_str().into() };
        self.user.audit = serving.audit_template();
        let lifetime_ms =
            self.user.identity.expires_ms.map_or(0, |at_ms| at_ms.saturating_sub(serving.cx.wall_ms).max(1));
        match std::mem::replace(&mut self.step, Step::Done) {
            Step::UnderWay(Awaited::BareFrame) => send(Bytes::from_static(&[0; 4]).into(), serving),
            Step::UnderWay(Awaited::Response(header)) => {
                // Java's client converts the time to nanoseconds.
                let response =
                    SaslAuthenticateResponse { lifetime_ms: lifetime_ms.min(1 << 40) as i64, ..Default::default() };
                send(Response::SaslAuthenticate(response).encode(&header), serving);
            }
            _ => {}
        }
        Ok(())
    }

    fn refuse(&self, why: CloseReason, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        if let Step::UnderWay(Awaited::Response(header)) = &self.step {
            let (code, text) = (Code::SASL_AUTHENTICATION_FAILED, Some(why.to_string()));
            let response = SaslAuthenticateResponse { code, text, ..Default::default() };
            send(Response::SaslAuthenticate(response).encode(header), serving);
        }
        Err(why)
    }
}
