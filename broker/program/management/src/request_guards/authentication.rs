//! Authenticates the user who sends a management API request, and checks that the user has a RabbitMQ tag that grants
//! access.
//!
//! Users tagged `management` see their own virtual hosts. With `policymaker` they can also set policies there, with
//! `monitoring` they see everything, and with `administrator` they may do everything.

use std::sync::{Arc, Mutex, PoisonError};

use axum::extract::FromRequestParts;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_access::{Identity, LoginAttempt, LoginRefusal, Role, Source};
use holdfast_engine::RefusedLogins;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{AccessReport, NameSelector, Vhosts};
use holdfast_machines::meta::{RabbitmqBehaviour, RabbitmqCompatibility, UserInfo};
use holdfast_server::clock_and_randomness::Clock;
use holdfast_server::monitoring::http_request_audit::AuditedRequest;
use holdfast_server::network::http_server::{ByCertificate, HttpConnection};
use holdfast_server::security::passwords::LoginPort;

use crate::Management;
use crate::request_guards::csrf::check_origin;
use crate::responses::errors::Refusal;
use crate::responses::node_names::NodeNames;

/// The console sends this header with each request.
const CONSOLE: &str = "x-holdfast-console";
/// For the console, the operator and `rabbitmqctl`, which compare responses with those of Holdfast's own routes.
const NATIVE: RabbitmqBehaviour = RabbitmqCompatibility::Unset.behaviour();

/// The user who sent a request.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) identity: Identity,
    /// Decides the form of the responses.
    pub(crate) behaviour: RabbitmqBehaviour,
    /// All virtual hosts in the order of their names, and for each whether the user may enter it.
    vhosts: Vec<(String, bool)>,
}

/// A caller whose virtual hosts were not looked up. A request about one object takes this, so that its cost does not
/// grow with their number.
#[derive(Clone)]
pub(crate) struct LoggedIn(Caller);

/// As [`LoggedIn`], for the routes of administrators. Other callers are refused.
pub(crate) struct Administrator {
    pub(crate) identity: Identity,
}

/// Logs refused logins.
pub struct RefusedCallers {
    clock: Clock,
    counted: Mutex<RefusedLogins>,
}

impl RefusedCallers {
    pub fn new(clock: Clock) -> Self {
        Self { clock, counted: Mutex::default() }
    }

    pub(crate) fn log(&self, user: &str, connection: Option<&HttpConnection>, refusal: &LoginRefusal) {
        let from = connection.map(|connection| connection.from.to_string()).unwrap_or_default();
        let now_ms = self.clock.now().0 / 1000;
        let line = self.counted.lock().unwrap_or_else(PoisonError::into_inner).line(user, &from, now_ms);
        if let Some(line) = line {
            tracing::warn!("the management API {}", refusal.explain(line));
        }
    }
}

impl FromRequestParts<Arc<Management>> for LoggedIn {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, management: &Arc<Management>) -> Result<Self, Refusal> {
        if let Some(admitted) = parts.extensions.get::<Self>() {
            return Ok(admitted.clone());
        }
        check_origin(&parts.headers)?;
        let refused = || match parts.headers.contains_key(CONSOLE) {
            // The console shows its own login form, so the browser must not ask for the password.
            true => Refusal::not_authorised("Not_Authorized"),
            false => Refusal::not_authenticated(management.rabbitmq_behaviour().http_challenge),
        };
        if parts.extensions.get::<ByCertificate>().is_some() && !parts.headers.contains_key(AUTHORIZATION) {
            // This caller is not a user, so requests that need a user's AMQP session are refused.
            let identity = Identity::admin_certificate();
            AuditedRequest::logged_in(parts, &identity);
            return Ok(Self(Caller { identity, behaviour: NATIVE, vhosts: Vec::new() }));
        }
        let header = parts.headers.get(AUTHORIZATION).ok_or_else(refused)?;
        let Some((name, password)) = header.to_str().ok().and_then(credentials) else {
            AuditedRequest::login_refused(parts, "", &LoginRefusal::because("the Authorization header is malformed"));
            return Err(refused());
        };
        // The console asks this when a person logs in, and with a query when it only checks that login again.
        if parts.headers.contains_key(CONSOLE) && parts.uri.path() == "/whoami" && parts.uri.query().is_none() {
            AuditedRequest::begins_session(parts);
        }
        let connection = parts.extensions.get::<HttpConnection>();
        let access = management.access_of(NameSelector::named(&name), NameSelector::None).await?;
        let wrong_host =
            access.loopback_users.as_ref().and_then(|users| users.refusal(&name, connection.map(|it| it.from.ip())));
        let mut attempt = login_attempt(&name, password, access);
        attempt.origin.address = connection.map(|it| it.from.ip());
        let logins = &management.clients.metrics().http_logins;
        // The line is logged before the delay, which an unauthenticated client need not wait for.
        let log = |refusal: &LoginRefusal| {
            logins.count(false);
            AuditedRequest::login_refused(parts, &name, refusal);
            management.refused.log(&name, connection, refusal);
        };
        let identity =
            management.authenticator.authenticate(LoginPort::Http, attempt, log).await.map_err(|refusal| {
                if refusal.is_temporary { Refusal::unavailable(LoginRefusal::UNAVAILABLE) } else { refused() }
            })?;
        if let Some(refusal) = wrong_host.filter(|_| identity.source == Source::Stored) {
            log(&refusal);
            return Err(Refusal::not_authorised("User can only log in via localhost"));
        }
        logins.count(true);
        AuditedRequest::logged_in(parts, &identity);
        let behaviour = if parts.headers.contains_key(CONSOLE) { NATIVE } else { management.rabbitmq_behaviour() };
        let caller = Caller { identity, behaviour, vhosts: Vec::new() };
        if !caller.is(Role::Management) {
            return Err(Refusal::not_authorised("Not management user"));
        }
        if let Some(connection) = connection {
            connection.mark_logged_in();
        }
        Ok(Self(caller))
    }
}

impl FromRequestParts<Arc<Management>> for Administrator {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, management: &Arc<Management>) -> Result<Self, Refusal> {
        let LoggedIn(caller) = LoggedIn::from_request_parts(parts, management).await?;
        caller.need_administrator().map(|()| Self { identity: caller.identity })
    }
}

impl FromRequestParts<Arc<Management>> for Caller {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, management: &Arc<Management>) -> Result<Self, Refusal> {
        let user = LoggedIn::from_request_parts(parts, management).await?;
        user.among(management, NameSelector::All).await
    }
}

impl LoggedIn {
    pub(crate) fn behaviour(&self) -> RabbitmqBehaviour {
        self.0.behaviour
    }

    pub(crate) fn need_administrator(&self) -> Result<(), Refusal> {
        self.0.need_administrator()
    }

    /// Returns a caller that knows of no other virtual host than this one.
    pub(crate) async fn in_vhost(self, management: &Management, vhost: &str) -> Result<Caller, Refusal> {
        self.among(management, NameSelector::named(vhost)).await
    }

    async fn among(self, management: &Management, vhosts: NameSelector) -> Result<Caller, Refusal> {
        let found = management.ask(manage::Caller { user: self.0.identity.clone(), vhosts }).await?;
        Ok(Caller { vhosts: found.vhosts, ..self.0 })
    }
}

/// `access` is the report about this one name.
pub(crate) fn login_attempt(name: &str, password: String, mut access: AccessReport) -> LoginAttempt {
    let stored = access.users.pop().map(|user| UserInfo { hash: user.hash, tags: user.tags });
    LoginAttempt { name: name.to_owned(), password: Some(password.into()), stored, ..LoginAttempt::default() }
}

/// Reads the value of an `Authorization` header: `Basic` and the base64 of `name:password`, or `Bearer` and a token.
fn credentials(header: &str) -> Option<(String, String)> {
    let (scheme, encoded) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some((String::new(), encoded.to_owned()));
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = decoded.split_once(':').filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some((name.to_owned(), password.to_owned()))
}

impl Caller {
    fn is(&self, role: Role) -> bool {
        role.is_held_by(&self.identity)
    }

    pub(crate) fn node_names(&self) -> NodeNames {
        NodeNames { prefix: self.behaviour.node_name_prefix }
    }

    pub(crate) fn is_administrator(&self) -> bool {
        self.is(Role::Administrator)
    }

    pub(crate) fn is_monitor(&self) -> bool {
        self.is(Role::Monitor)
    }

    pub(crate) fn need_administrator(&self) -> Result<(), Refusal> {
        self.is_administrator().then_some(()).ok_or_else(|| Refusal::not_authorised("Not administrator user"))
    }

    pub(crate) fn need_monitor(&self) -> Result<(), Refusal> {
        self.is_monitor().then_some(()).ok_or_else(|| Refusal::not_authorised("Not monitor user"))
    }

    /// Fails unless the user may read global parameters, which can hold anything.
    pub(crate) fn reads_global_parameters(&self) -> Result<(), Refusal> {
        let may = self.is(Role::Monitor) || self.is(Role::Policymaker);
        may.then_some(()).ok_or_else(|| Refusal::not_authorised("User not authorised to access object"))
    }

    fn vhost(&self, name: &str) -> Option<&(String, bool)> {
        self.vhosts.binary_search_by(|(vhost, _)| vhost.as_str().cmp(name)).ok().map(|at| &self.vhosts[at])
    }

    pub(crate) fn has_vhost(&self, name: &str) -> bool {
        self.vhost(name).is_some()
    }

    pub(crate) fn may_enter(&self, name: &str) -> bool {
        self.vhost(name).is_some_and(|(_, may_enter)| *may_enter)
    }

    /// The virtual hosts that the user sees.
    pub(crate) fn visible(&self) -> Vhosts {
        match self.is_monitor() {
            true => Vhosts::All,
            false => {
                Vhosts::Named(self.vhosts.iter().filter(|(_, enters)| *enters).map(|(it, _)| it.clone()).collect())
            }
        }
    }

    /// Returns this virtual host, if it exists and the user may see it.
    pub(crate) fn sees(&self, vhost: &str) -> Result<Vhosts, Refusal> {
        if !self.has_vhost(vhost) {
            return Err(Refusal::missing());
        }
        match self.is_monitor() || self.may_enter(vhost) {
            true => Ok(Vhosts::Named(vec![vhost.to_owned()])),
            false => Err(Refusal::not_authorised("User not authorised to access virtual host")),
        }
    }

    /// Fails unless the user may change policies in this virtual host.
    pub(crate) fn makes_policies_in(&self, vhost: &str) -> Result<(), Refusal> {
        if !self.has_vhost(vhost) {
            return Err(Refusal::missing());
        }
        match self.is_administrator() || self.is(Role::Policymaker) && self.may_enter(vhost) {
            true => Ok(()),
            false => Err(Refusal::not_authorised("User not authorised to access object")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADMINISTRATOR: &str = "administrator";
    const MONITORING: &str = "monitoring";
    const POLICYMAKER: &str = "policymaker";
    const MANAGEMENT: &str = "management";

    #[test]
    fn basic_and_bearer_credentials_are_read_and_passwords_may_have_colons() {
        let header = format!("basic {}", STANDARD.encode("user:a:b"));
        assert_eq!(credentials(&header), Some(("user".into(), "a:b".into())));
        assert_eq!(credentials("bearer a.b.c"), Some((String::new(), "a.b.c".into())));
        for bad in ["", "Basic", "Basic ###", "Digest dXNlcjpw", "Basic dXNlcg=="] {
            assert_eq!(credentials(bad), None, "{bad}");
        }
    }

    #[test]
    fn tags_decide_what_a_user_may_see_and_change() {
        let vhosts = vec![("/".to_owned(), true), ("other".to_owned(), false)];
        let caller = |tag: &str| Caller {
            identity: Identity::stored("user", &[tag.into()]),
            behaviour: NATIVE,
            vhosts: vhosts.clone(),
        };
        // Each case: the user's tag, whether the user sees the other virtual host, and where the user may change
        // policies: in the user's own virtual host, and in the other one.
        let cases = [
            (ADMINISTRATOR, true, true, true),
            (MONITORING, true, false, false),
            (POLICYMAKER, false, true, false),
            (MANAGEMENT, false, false, false),
        ];
        for (tag, sees, own, other) in cases {
            let caller = caller(tag);
            let seen = (caller.sees("other").is_ok(), caller.makes_policies_in("/").is_ok());
            assert_eq!((seen.0, seen.1, caller.makes_policies_in("other").is_ok()), (sees, own, other), "{tag}");
            assert!(caller.sees("/").is_ok() && caller.sees("none").is_err());
            assert_eq!(caller.reads_global_parameters().is_ok(), tag != MANAGEMENT);
        }
    }
}
