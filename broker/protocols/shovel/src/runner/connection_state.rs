//! The state of one AMQP connection of a shovel or federation link: which URI to reconnect to and when, and which
//! requests await a reply.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use holdfast_amqp_codec::{FieldValue, Method, ShortStr};

use super::events_and_actions::{Action, RunnerContext};
use crate::client::{Client, Credentials, Login};
use crate::deduplication::Deduplicator;
use crate::link_config::LinkKind;
use crate::status::{Problem, Side};
use crate::uri::{Password, Uri};

/// The channel of messages, and that of calls. A refused call closes only the second.
pub(super) const MESSAGES: u16 = 1;
pub(super) const CALLS: u16 = 2;

const HEARTBEAT_S: u16 = 5;
const FRAME_MAX: u32 = 1 << 20;
/// For the dial and the handshake together, unless the URI has `connection_timeout`.
const CONNECT_MS: u64 = 10_000;
/// For each reply. A queue can elect a leader in this time.
const REPLY_US: u64 = 30_000_000;
/// The first pause before a new attempt. It doubles up to `reconnect-delay`.
const FIRST_PAUSE_US: u64 = 100_000;
/// A connection that has worked for so long was a success.
const SUCCESS_US: u64 = 2_000_000;

pub(super) enum Connection {
    /// None is wanted before this time.
    None {
        until_us: u64,
    },
    Dialling,
    Made(Box<Client>),
}

/// Who has made the calls that wait on [`CALLS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    Route,
    /// The runner asks for the length of the source's queue.
    Backlog,
}

pub(super) struct Calls {
    pub(super) caller: Caller,
    pub(super) count: usize,
    pub(super) replies: Vec<Method>,
}

#[derive(Default)]
struct Awaited {
    count: usize,
    /// When the wait for the first of them began.
    since_us: u64,
}

/// What lasts as long as one connection.
#[derive(Default)]
pub(super) struct Session {
    sent: u64,
    pub(super) written: u64,
    has_calls_channel: bool,
    pub(super) calls: Option<Calls>,
    /// Whether the route has had no calls at some time.
    pub(super) is_prepared: bool,
    /// Replies that are missing, on either channel.
    awaited: [Awaited; 2],
    dialled_us: u64,
    /// Since when the connection does its work.
    pub(super) works_since_us: Option<u64>,
    /// Whether the link does not read, or the broker has said that it does not. Then no reply is late.
    is_held_up: bool,
    /// Whether either side has sent `connection.close`, after which no method may follow.
    pub(super) is_closed: bool,
}

pub(super) struct Endpoint {
    side: Side,
    uris: Arc<[Uri]>,
    at: usize,
    /// Since the last success.
    failures: usize,
    pub(super) connection: Connection,
    pub(super) session: Session,
    /// Why the last connection has failed, until a new one works.
    pub(super) problem: Option<Problem>,
}

impl Endpoint {
    pub(super) fn new(side: Side, mut uris: Arc<[Uri]>, seed: u64) -> Self {
        if uris.is_empty() {
            uris = [Uri::default()].into();
        }
        let (at, connection) = ((seed % uris.len() as u64) as usize, Connection::None { until_us: 0 });
        Self { side, uris, at, failures: 0, connection, session: Session::default(), problem: None }
    }

    pub(super) fn uri(&self) -> &Uri {
        &self.uris[self.at]
    }

    /// The end as problems name it.
    pub(super) fn name(&self) -> String {
        format!("the {} {}", self.side, self.uri())
    }

    pub(super) fn client(&mut self) -> Option<&mut Client> {
        if let Connection::Made(client) = &mut self.connection { Some(client) } else { None }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(&self.connection, Connection::Made(client) if client.is_open())
    }

    pub(super) fn is_unconnected(&self) -> bool {
        matches!(self.connection, Connection::None { .. })
    }

    pub(super) fn dial_if_due(&mut self, now_us: u64, actions: &mut VecDeque<Action>) {
        if matches!(self.connection, Connection::None { until_us } if until_us <= now_us) {
            self.connection = Connection::Dialling;
            self.session.dialled_us = now_us;
            actions.push_back(Action::Connect { side: self.side, uri: Box::new(self.uri().clone()) });
        }
    }

    pub(super) fn connected(&mut self, now_us: u64, password: Option<Password>, context: &RunnerContext) {
        if !matches!(self.connection, Connection::Dialling) {
            return;
        }
        let uri = self.uri();
        // As in RabbitMQ, a URI with a host and no user means `guest`.
        let default = if uri.host.is_some() { "guest" } else { "" };
        let credentials = if uri.external {
            Credentials::External
        } else {
            let password = password.or_else(|| uri.password.clone()).unwrap_or_else(|| Password(default.into()));
            Credentials::Plain { user: uri.user.as_deref().unwrap_or(default).to_owned(), password }
        };
        let name = match &context.name.kind {
            LinkKind::Shovel => format!("Shovel {}", context.name.name),
            _ => format!("{} (upstream: {})", crate::federation::CONNECTION_NAME, context.name.name),
        };
        let login = Login {
            credentials,
            vhost: ShortStr::truncated(uri.vhost()),
            properties: vec![
                Deduplicator::client_property(),
                ("product", FieldValue::text("Holdfast")),
                ("version", FieldValue::text(env!("CARGO_PKG_VERSION"))),
                ("connection_name", FieldValue::text(&name)),
                ("information", FieldValue::text(&format!("{} of {}", context.member_name, context.cluster_name))),
            ],
            heartbeat_s: if uri.host.is_some() { uri.heartbeat_s.unwrap_or(HEARTBEAT_S) } else { 0 },
            frame_max: uri.frame_max.filter(|bytes| *bytes > 0).map_or(FRAME_MAX, |bytes| bytes.min(FRAME_MAX)),
            channel_max: uri.channel_max.map_or(0, |max| if max == 0 { 0 } else { max.max(CALLS) }),
            max_message_bytes: context.max_message_bytes,
        };
        self.connection = Connection::Made(Box::new(Client::new(login, now_us)));
    }

    /// Sends a method that has no reply.
    pub(super) fn send(&mut self, channel: u16, method: &Method) {
        if !self.session.is_closed
            && let Some(client) = self.client()
        {
            client.send(channel, method);
        }
    }

    pub(super) fn close(&mut self) {
        if !std::mem::replace(&mut self.session.is_closed, true)
            && let Some(client) = self.client()
        {
            client.close();
        }
    }

    /// Sends a method whose reply must come in time.
    pub(super) fn request(&mut self, now_us: u64, channel: u16, method: &Method) {
        let awaited = &mut self.session.awaited[usize::from(channel == CALLS)];
        if awaited.count == 0 {
            awaited.since_us = now_us;
        }
        awaited.count += 1;
        self.send(channel, method);
    }

    /// Returns false if no reply was missing.
    pub(super) fn replied(&mut self, now_us: u64, channel: u16) -> bool {
        let awaited = &mut self.session.awaited[usize::from(channel == CALLS)];
        awaited.count.checked_sub(1).map(|count| *awaited = Awaited { count, since_us: now_us }).is_some()
    }

    pub(super) fn awaits_reply(&self, channel: u16) -> bool {
        self.session.awaited[usize::from(channel == CALLS)].count > 0
    }

    pub(super) fn channel_closed(&mut self, channel: u16) {
        self.session.awaited[usize::from(channel == CALLS)].count = 0;
        self.session.has_calls_channel &= channel != CALLS;
    }

    pub(super) fn call(&mut self, now_us: u64, caller: Caller, methods: &[Method]) {
        if !std::mem::replace(&mut self.session.has_calls_channel, true) {
            self.request(now_us, CALLS, &Method::ChannelOpen {});
        }
        methods.iter().for_each(|method| self.request(now_us, CALLS, method));
        self.session.calls = Some(Calls { caller, count: methods.len(), replies: Vec::new() });
    }

    pub(super) fn hold_up(&mut self, now_us: u64, is_held_up: bool) {
        self.session.is_held_up = is_held_up;
        self.session.awaited.iter_mut().for_each(|awaited| awaited.since_us = now_us);
    }

    /// The connection does its work.
    pub(super) fn mark_healthy(&mut self, now_us: u64) {
        self.session.works_since_us.get_or_insert(now_us);
        self.problem = None;
    }

    pub(super) fn unwritten_bytes(&self) -> u64 {
        let unsent = if let Connection::Made(client) = &self.connection { client.output_bytes() } else { 0 };
        self.session.sent.saturating_sub(self.session.written) + unsent as u64
    }

    pub(super) fn input_bytes(&self) -> u64 {
        if let Connection::Made(client) = &self.connection { client.input_bytes() as u64 } else { 0 }
    }

    pub(super) fn flush(&mut self, now_us: u64, actions: &mut VecDeque<Action>) {
        if let Some(bytes) = self.client().and_then(|client| client.take_output(now_us)) {
            self.session.sent += bytes.len() as u64;
            actions.push_back(Action::Send { side: self.side, bytes });
        }
    }

    /// How long the broker has for what the link waits for now.
    pub(super) fn timeout_us(&self) -> u64 {
        let connect_ms = self.uri().connection_timeout_ms.filter(|ms| *ms > 0).unwrap_or(CONNECT_MS);
        if self.is_open() { REPLY_US } else { connect_ms.saturating_mul(1000) }
    }

    pub(super) fn late_at_us(&self) -> Option<u64> {
        let since_us = if self.is_open() {
            let awaited = self.session.awaited.iter().filter(|awaited| awaited.count > 0 && !self.session.is_held_up);
            awaited.map(|awaited| awaited.since_us).min()
        } else {
            (!self.is_unconnected()).then_some(self.session.dialled_us)
        };
        since_us.map(|since_us| since_us.saturating_add(self.timeout_us()))
    }

    /// Asks the driver to close the connection, and forgets it.
    pub(super) fn disconnect(&mut self, now_us: u64, actions: &mut VecDeque<Action>) {
        if !self.is_unconnected() {
            self.flush(now_us, actions);
            actions.push_back(Action::Close { side: self.side });
        }
        self.connection = Connection::None { until_us: u64::MAX };
        self.session = Session::default();
    }

    /// Sets the next attempt, after a connection that has worked since `worked_since_us` or never. Returns false if
    /// there is none. A broker that has `refused` is not asked again before `reconnect-delay`.
    pub(super) fn schedule_reconnect(
        &mut self,
        now_us: u64,
        worked_since_us: Option<u64>,
        refused: bool,
        delay: Option<Duration>,
    ) -> bool {
        let was_success = worked_since_us.is_some_and(|since_us| now_us >= since_us + SUCCESS_US);
        self.failures = if was_success { 1 } else { self.failures + 1 };
        let has_untried_uri = !self.failures.is_multiple_of(self.uris.len());
        let pause_us = match delay.map(|delay| u64::try_from(delay.as_micros()).unwrap_or(u64::MAX)) {
            None if worked_since_us.is_some() || !has_untried_uri => return false,
            None => 0,
            Some(delay_us) if was_success || has_untried_uri => delay_us.min(FIRST_PAUSE_US),
            Some(delay_us) if refused => delay_us,
            Some(delay_us) => match self.failures / self.uris.len() - 1 {
                round @ ..6 => delay_us.min(FIRST_PAUSE_US << round),
                _ => delay_us,
            },
        };
        self.at = (self.at + 1) % self.uris.len();
        self.connection = Connection::None { until_us: now_us.saturating_add(pause_us.max(1000)) };
        true
    }
}
