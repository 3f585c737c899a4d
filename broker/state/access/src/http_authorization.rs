//! Delegates permission checks to the HTTP auth back end, and caches its decisions for each connection.
//!
//! The gate never waits. It denies what is not decided, and notes the question. So a request first has a *preflight*:
//! its checks run without any effect, and it is held back while they leave an [`AuthorizationRequest`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use holdfast_machines::meta::{Permission, TOPICS_EXCHANGE, qos_0_queue_name};
use holdfast_machines::time::{Duration, Instant};

use crate::Origin;

/// A connection that has more forgets its decisions before the next request.
const KEPT_BYTES: usize = 256 << 10;
/// What one request can make of them. Its further checks fail.
const MAX_BYTES: usize = 4 << 20;
/// About what a decision takes besides its names.
const ENTRY_BYTES: usize = 224;
/// For how many of the service's timeouts in a row a request waits.
const MAX_TIMEOUTS: u32 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    Queue,
    Exchange,
}

impl ObjectKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Exchange => "exchange",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessQuery {
    pub vhost: String,
    pub access: RequestedAccess,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestedAccess {
    Enter,
    Object { permission: Permission, kind: ObjectKind, name: String },
    Topic { permission: Permission, exchange: String, key: Vec<u8> },
}

impl AccessQuery {
    fn bytes(&self) -> usize {
        let names = match &self.access {
            RequestedAccess::Enter => 0,
            RequestedAccess::Object { name, .. } => name.len(),
            RequestedAccess::Topic { exchange, key, .. } => exchange.len() + key.len(),
        };
        ENTRY_BYTES + self.vhost.len() + names
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Allow,
    Deny,
    /// The service has failed until its timeout. The question stays open.
    Undecided,
}

#[derive(Debug)]
pub struct AccessDecision {
    pub query: AccessQuery,
    pub decision: Decision,
    pub valid_for: Duration,
}

/// What the service must decide before a request can go on.
#[derive(Debug)]
pub struct AuthorizationRequest {
    pub of: Arc<Delegation>,
    pub queries: Vec<AccessQuery>,
}

/// One for each question of an [`AuthorizationRequest`].
#[derive(Debug)]
pub struct AuthorizationResponse {
    pub of: Arc<Delegation>,
    pub all: Vec<AccessDecision>,
}

/// What the service is told about a client with each question.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessSubject {
    pub user: String,
    pub tags: Vec<String>,
    pub origin: Origin,
}

/// The decisions for one connection.
#[derive(Debug)]
pub struct Delegation {
    pub subject: AccessSubject,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Expired ones stay, since a request is checked again after it has waited for something else.
    known: BTreeMap<AccessQuery, CachedDecision>,
    known_bytes: usize,
    open: BTreeSet<AccessQuery>,
    /// What the open questions add to `known_bytes`.
    new_bytes: usize,
    /// When the present request had its first preflight. What was valid then stays so for it, or it might never go on.
    began: Instant,
    stage: Stage,
    last_was_undecided: bool,
    /// How many inquiries in a row the service has not decided.
    timeouts: u32,
    /// The QoS of the MQTT subscription that the present request is a part of.
    subscription_qos: Option<u8>,
    has_allowed_a_topic: bool,
    queue_alias: Option<QueueAlias>,
}

/// A queue that the service knows by another name.
#[derive(Debug)]
struct QueueAlias {
    queue: String,
    known_as: String,
}

#[derive(Clone, Copy, Debug)]
struct CachedDecision {
    decision: Decision,
    until: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    BetweenRequests,
    Asking,
    Answered,
}

impl Delegation {
    pub fn new(subject: AccessSubject) -> Arc<Self> {
        Arc::new(Self { subject, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn allows(&self, vhost: &str, access: RequestedAccess) -> bool {
        let (query, mut state) = (AccessQuery { vhost: vhost.to_owned(), access }, self.state());
        let known = state.known.get(&query).copied();
        let added = if known.is_some() { 0 } else { query.bytes() };
        if known.is_none_or(|it| it.until <= state.began)
            && state.known_bytes + state.new_bytes + added <= MAX_BYTES
            && state.open.insert(query)
        {
            state.new_bytes += added;
        }
        let decision = known.map_or(Decision::Undecided, |it| it.decision);
        state.last_was_undecided = decision == Decision::Undecided;
        decision == Decision::Allow
    }

    /// RabbitMQ gives an MQTT session a queue for QoS 0 and one for QoS 1, and services know those names. Here it has only
    /// the second. Either name permits it, except that a subscription with a higher QoS needs the second.
    pub(crate) fn allows_object(&self, vhost: &str, permission: Permission, kind: ObjectKind, name: &str) -> bool {
        let alias = self.state().queue_alias.as_ref().filter(|it| it.queue == name).map(|it| it.known_as.clone());
        let name = alias.as_deref().unwrap_or(name);
        let allows =
            |name: &str| self.allows(vhost, RequestedAccess::Object { permission, kind, name: name.to_owned() });
        let either = |first: &str, second: &str| allows(first) || (!self.was_undecided() && allows(second));
        let client_id = self.subject.origin.client_id.as_deref().filter(|_| kind == ObjectKind::Queue);
        let Some(for_qos_0) = client_id.and_then(|id| qos_0_queue_name(name, id)) else { return allows(name) };
        let qos = self.state().subscription_qos;
        match qos {
            Some(0) => either(&for_qos_0, name),
            Some(_) => allows(name),
            None => either(name, &for_qos_0),
        }
    }

    /// For a queue that stands in for that of the client's MQTT session.
    pub fn set_queue_alias(&self, queue: String, known_as: String) {
        self.state().queue_alias = Some(QueueAlias { queue, known_as });
    }

    /// Whether the service has ever allowed this connection to publish or subscribe to an MQTT topic.
    pub fn has_allowed_a_topic(&self) -> bool {
        self.state().has_allowed_a_topic
    }

    pub fn set_subscription_qos(&self, qos: Option<u8>) {
        self.state().subscription_qos = qos;
    }

    /// Whether the service has failed for so long that the connection must be closed. A denial would be final for many
    /// clients, but they all retry after a lost connection.
    pub fn has_timed_out(&self) -> bool {
        self.state().timeouts >= MAX_TIMEOUTS
    }

    /// Whether the last check has failed for lack of a decision.
    pub fn was_undecided(&self) -> bool {
        self.state().last_was_undecided
    }

    pub fn bytes(&self) -> usize {
        let state = self.state();
        state.known_bytes + state.new_bytes
    }

    pub fn is_asking(&self) -> bool {
        self.state().stage == Stage::Asking
    }

    /// Whether the next preflight forgets all decisions. It must then wait for the requests that still need them.
    pub fn is_about_to_forget(&self) -> bool {
        let state = self.state();
        state.stage == Stage::BetweenRequests && state.known_bytes > KEPT_BYTES
    }

    /// Called before each preflight of a request.
    pub fn begin_preflight(&self, now: Instant) {
        if self.is_about_to_forget() {
            let mut state = self.state();
            (state.known, state.known_bytes) = Default::default();
        }
        let mut state = self.state();
        (state.open, state.new_bytes) = Default::default();
        if state.stage == Stage::BetweenRequests {
            state.began = now;
        }
    }

    /// `None` if all checks since [`Delegation::begin_preflight`] were decided. That ends the request.
    pub fn take_authorization_request(self: &Arc<Self>) -> Option<AuthorizationRequest> {
        let mut state = self.state();
        let queries = Vec::from_iter(std::mem::take(&mut state.open));
        state.stage = if queries.is_empty() { Stage::BetweenRequests } else { Stage::Asking };
        (!queries.is_empty()).then(|| AuthorizationRequest { of: self.clone(), queries })
    }

    /// For a request that was dropped while it waited.
    pub fn end_request(&self) {
        self.state().stage = Stage::BetweenRequests;
    }
}

impl PartialEq for Delegation {
    fn eq(&self, other: &Self) -> bool {
        self.subject == other.subject
    }
}

impl Eq for Delegation {}

impl AuthorizationResponse {
    pub fn are_complete(&self) -> bool {
        self.all.iter().all(|it| it.decision != Decision::Undecided)
    }

    pub fn record(self, now: Instant) {
        let mut state = self.of.state();
        (state.stage, state.new_bytes) = (Stage::Answered, 0);
        state.timeouts = if self.are_complete() { 0 } else { state.timeouts + 1 };
        for AccessDecision { query, decision, valid_for } in self.all {
            if decision == Decision::Undecided {
                // A login has no time to wait longer.
                if query.access == RequestedAccess::Enter {
                    state.timeouts = MAX_TIMEOUTS;
                }
                continue;
            }
            state.has_allowed_a_topic |= decision == Decision::Allow
                && matches!(&query.access, RequestedAccess::Topic { exchange, .. } if exchange == TOPICS_EXCHANGE);
            let (bytes, until) = (query.bytes(), (now + valid_for).max(state.began + Duration::from_micros(1)));
            if state.known.insert(query, CachedDecision { decision, until }).is_none() {
                state.known_bytes += bytes;
            }
        }
    }
}
