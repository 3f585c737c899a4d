//! Protects a member from connection storms by admitting new connections only as fast as earlier logins finish.
//!
//! This applies to all protocols (docs/internals/decisions.md, "Overload").
//!
//! A connection that waits here has no session and no timeout of its protocol. An admitted one takes a place only while
//! it waits for this member, so clients that are slow or silent keep nobody out.

use std::collections::BTreeMap;

use holdfast_machines::time::{Duration, Instant};

use crate::clients::Connections;
use crate::cx::Cx;
use crate::io::{ConnId, Input, Output, Severity};

/// For this long after its admission, a connection's requests count as part of its login: it declares and subscribes.
const NEW_FOR: Duration = Duration::from_secs(5);
/// A request that takes longer frees its place. It may wait for a queue without quorum, or for an identity provider.
const MAX_SLOT_TIME: Duration = Duration::from_secs(1);
/// Once a connection has waited this long, the newest is admitted first. In the order of arrival, each client could be
/// about to give up when its turn comes, and no login would finish.
const LONG_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_secs(60);
/// The admissions between two ticks, in windows. The work for a distant client begins only after some round trips.
const WINDOWS_PER_TICK: usize = 8;
/// A waiting connection is not read any more once its inputs take this much memory.
const WAITING_BYTES: usize = 4 << 10;
/// It is closed instead if the inputs of all waiting connections take this much.
const MAX_WAITING_BYTES: usize = 8 << 20;
const WARN_EVERY: Duration = Duration::from_secs(30);

struct WaitingConnection {
    since: Instant,
    inputs: Vec<Input>,
    bytes: usize,
}

/// The maps are in the order of arrival, because ids grow.
#[derive(Default)]
pub(crate) struct Admission {
    waiting: BTreeMap<ConnId, WaitingConnection>,
    /// The sum of their `bytes`. A single read can bring far more than `WAITING_BYTES`.
    waiting_bytes: usize,
    /// When each was admitted.
    newcomers: BTreeMap<ConnId, Instant>,
    /// The newcomers that take a place, and since when.
    working: BTreeMap<ConnId, Instant>,
    admitted_since_tick: usize,
    /// The inputs of admitted connections that the member has yet to handle.
    released: Vec<Input>,
    next_warning: Instant,
    unlogged: ClosedConnections,
    next_log_of_closed: Instant,
    is_paused: bool,
}

/// How many waiting connections were closed, by cause.
#[derive(Default)]
struct ClosedConnections {
    sent_too_much: u64,
    waited_too_long: u64,
}

impl Admission {
    /// While it is paused, all new connections wait.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    pub(crate) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the input, unless its connection waits.
    pub(crate) fn pass(&mut self, input: Input, cx: &mut Cx) -> Option<Input> {
        match input {
            Input::ClientConnected { conn, .. } | Input::ListenerConnected { conn, .. } => {
                if self.waiting.is_empty() && self.has_capacity(cx) {
                    self.admit(conn, cx);
                    return Some(input);
                }
                self.waiting.insert(conn, WaitingConnection { since: cx.now, inputs: vec![input], bytes: 0 });
            }
            Input::ClientSocket { conn, .. } => match self.waiting.get_mut(&conn) {
                Some(waiting) => waiting.inputs.push(input),
                None => return Some(input),
            },
            Input::ClientBytes { conn, ref bytes } => {
                let Some(waiting) = self.waiting.get_mut(&conn) else {
                    if self.newcomers.contains_key(&conn) {
                        self.working.entry(conn).or_insert(cx.now);
                    }
                    return Some(input);
                };
                let size = size_of::<Input>() + bytes.len();
                (waiting.bytes, self.waiting_bytes) = (waiting.bytes + size, self.waiting_bytes + size);
                waiting.inputs.push(input);
                if waiting.bytes >= WAITING_BYTES && self.waiting_bytes > MAX_WAITING_BYTES {
                    self.unlogged.sent_too_much += 1;
                    self.close(conn, cx);
                } else if waiting.bytes >= WAITING_BYTES {
                    cx.outputs.push_back(Output::ClientPause { conn, paused: true });
                }
            }
            Input::ClientClosed { conn } => match self.end_wait(conn) {
                None => return Some(input),
                // It has not given up. Some clients publish and hang up without waiting for any response.
                Some(waiting) if cx.now.since(waiting.since) < LONG_WAIT => {
                    self.released.extend(waiting.inputs.into_iter().chain([input]));
                }
                Some(_) => {}
            },
            _ => return Some(input),
        }
        None
    }

    fn end_wait(&mut self, conn: ConnId) -> Option<WaitingConnection> {
        self.waiting.remove(&conn).inspect(|waiting| self.waiting_bytes -= waiting.bytes)
    }

    fn close(&mut self, conn: ConnId, cx: &mut Cx) {
        cx.metrics.closed_waiting_connections += 1;
        cx.outputs.extend(self.end_wait(conn).map(|_| Output::ClientClose { conn }));
    }

    fn has_capacity(&self, cx: &Cx) -> bool {
        !self.is_paused
            && self.working.len() < cx.concurrency.size()
            && self.admitted_since_tick < WINDOWS_PER_TICK * cx.concurrency.size()
    }

    fn admit(&mut self, conn: ConnId, cx: &Cx) {
        self.newcomers.insert(conn, cx.now);
        self.working.insert(conn, cx.now);
        self.admitted_since_tick += 1;
    }

    fn longest_wait(&self, now: Instant) -> Duration {
        self.waiting.first_key_value().map_or(Duration::ZERO, |(_, oldest)| now.since(oldest.since))
    }

    pub(crate) fn wants_round(&self, cx: &Cx) -> bool {
        !self.waiting.is_empty() && self.has_capacity(cx)
    }

    /// Admits as many connections as there is capacity for, and returns their inputs.
    pub(crate) fn begin_round(&mut self, cx: &mut Cx) -> Vec<Input> {
        while self.has_capacity(cx) {
            let is_long = self.longest_wait(cx.now) >= LONG_WAIT;
            let next = if is_long { self.waiting.pop_last() } else { self.waiting.pop_first() };
            let Some((conn, waiting)) = next else { break };
            self.waiting_bytes -= waiting.bytes;
            if waiting.bytes >= WAITING_BYTES {
                cx.outputs.push_back(Output::ClientPause { conn, paused: false });
            }
            self.admit(conn, cx);
            self.released.extend(waiting.inputs);
        }
        std::mem::take(&mut self.released)
    }

    /// Frees the places of connections that have their responses.
    pub(crate) fn end_round(&mut self, connections: &Connections, cx: &Cx) {
        self.working.retain(|conn, since| {
            let is_overdue = cx.now.since(*since) >= MAX_SLOT_TIME;
            if is_overdue {
                self.newcomers.remove(conn);
            }
            !is_overdue && waits_for_member(*conn, connections)
        });
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx) {
        self.admitted_since_tick = 0;
        self.newcomers.retain(|_, admitted| cx.now.since(*admitted) < NEW_FOR);
        if self.longest_wait(cx.now) >= LONG_WAIT && cx.now >= self.next_warning {
            self.next_warning = cx.now + WARN_EVERY;
            let text = format!(
                "{} new connections wait for earlier logins to finish; if this lasts, check the members' CPU, their \
                 quorum and any identity provider, and let clients reconnect with backoff",
                self.waiting.len()
            );
            cx.event(Severity::Warning, text);
        }
        while self.longest_wait(cx.now) >= LONGEST_WAIT
            && let Some(&oldest) = self.waiting.keys().next()
        {
            self.unlogged.waited_too_long += 1;
            self.close(oldest, cx);
        }
        self.log_closed(cx);
    }

    fn log_closed(&mut self, cx: &mut Cx) {
        let ClosedConnections { sent_too_much, waited_too_long } = self.unlogged;
        if sent_too_much + waited_too_long == 0 || cx.now < self.next_log_of_closed {
            return;
        }
        (self.unlogged, self.next_log_of_closed) = (ClosedConnections::default(), cx.now + WARN_EVERY);
        let text = format!(
            "closed new connections before their login: {sent_too_much} sent data while the {} MiB for waiting \
             connections were full, and {waited_too_long} had waited for {} s; let clients wait for their login before \
             they publish, and reconnect with backoff",
            MAX_WAITING_BYTES >> 20,
            LONGEST_WAIT.as_secs()
        );
        cx.event(Severity::Warning, text);
    }
}

fn waits_for_member(conn: ConnId, connections: &Connections) -> bool {
    // A slow provider must not keep the users of others out. It has its own limit.
    if connections.endpoint(conn).is_some_and(|endpoint| endpoint.waits_for_provider()) {
        return false;
    }
    connections.endpoint(conn).is_some_and(|endpoint| endpoint.login.is_some())
        || connections.connected.get(&conn).is_some_and(|it| !it.held.is_empty() || it.session.has_unanswered_call())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cx::config::MemberConfig;

    /// Connection 1 has the only place, and 2 to 5 wait.
    fn full() -> (Admission, Cx) {
        let mut config = MemberConfig::default();
        config.replication.window = 1;
        let (mut admission, mut cx) = (Admission::default(), Cx::new(config, 0, Instant(0), 0));
        for conn in (1..=5).map(ConnId) {
            let input = Input::ClientConnected { conn, peer: String::new(), tls_subject: None, plain_port: true };
            assert_eq!(admission.pass(input, &mut cx).is_some(), conn.0 == 1);
        }
        (admission, cx)
    }

    /// What is admitted once the present login has finished.
    fn next(admission: &mut Admission, cx: &mut Cx) -> Vec<Input> {
        assert!(!admission.wants_round(cx) && admission.begin_round(cx).is_empty());
        admission.end_round(&Connections::default(), cx);
        assert!(admission.wants_round(cx));
        admission.begin_round(cx)
    }

    #[test]
    fn large_inputs_beyond_the_limit_close_their_connections_only() {
        let (mut admission, mut cx) = full();
        for (conn, size) in [(2, MAX_WAITING_BYTES - WAITING_BYTES), (3, WAITING_BYTES), (4, 3_000), (5, 3_000)] {
            admission.pass(Input::ClientBytes { conn: ConnId(conn), bytes: vec![0; size].into() }, &mut cx);
        }
        assert!(matches!(cx.outputs.back(), Some(Output::ClientClose { conn: ConnId(3) })));
        (0..3).for_each(|_| assert_eq!(next(&mut admission, &mut cx).len(), 2));
        assert_eq!((admission.waiting_bytes, cx.metrics.closed_waiting_connections), (0, 1));
        cx.outputs.clear();
        (0..2).for_each(|_| admission.tick(&mut cx));
        assert!(matches!(cx.outputs.make_contiguous(), [Output::Event(event)] if event.text.contains(": 1 sent data")));
    }

    #[test]
    fn after_a_long_wait_the_newest_goes_first_and_those_that_gave_up_cost_nothing() {
        let (mut admission, mut cx) = full();
        assert!(matches!(next(&mut admission, &mut cx)[..], [Input::ClientConnected { conn: ConnId(2), .. }]));
        cx.now = cx.now + LONG_WAIT;
        assert!(admission.pass(Input::ClientClosed { conn: ConnId(5) }, &mut cx).is_none());
        assert!(matches!(next(&mut admission, &mut cx)[..], [Input::ClientConnected { conn: ConnId(4), .. }]));
        cx.now = cx.now + LONGEST_WAIT;
        admission.tick(&mut cx);
        assert!(matches!(
            cx.outputs.make_contiguous(),
            [Output::Event(_), Output::ClientClose { conn: ConnId(3) }, Output::Event(_)]
        ));
    }

    #[test]
    fn a_client_that_sends_much_is_paused_until_its_turn() {
        let (mut admission, mut cx) = full();
        admission.pass(Input::ClientBytes { conn: ConnId(2), bytes: vec![0; WAITING_BYTES].into() }, &mut cx);
        assert!(matches!(cx.outputs.pop_front(), Some(Output::ClientPause { paused: true, .. })));
        assert!(matches!(next(&mut admission, &mut cx)[..], [_, Input::ClientBytes { .. }]));
        assert!(matches!(cx.outputs.pop_front(), Some(Output::ClientPause { paused: false, .. })));
    }

    #[test]
    fn a_client_that_sends_and_hangs_up_at_once_is_heard() {
        let (mut admission, mut cx) = full();
        admission.pass(Input::ClientBytes { conn: ConnId(3), bytes: "publish".into() }, &mut cx);
        admission.pass(Input::ClientClosed { conn: ConnId(3) }, &mut cx);
        let inputs = admission.begin_round(&mut cx);
        assert!(matches!(inputs[..], [_, Input::ClientBytes { .. }, Input::ClientClosed { .. }]));
    }
}
