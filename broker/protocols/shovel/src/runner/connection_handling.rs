//! Manages the two AMQP connections of a shovel or federation link: one to its source, and one to its destination.
//!
//! This covers their input, setup requests, timeouts and failures.

use bytes::Bytes;
use holdfast_amqp_codec::Method;

use super::connection_state::{CALLS, Caller, MESSAGES};
use super::graceful_shutdown::Goal;
use super::{Action, Runner, error_messages};
use crate::client::{Failure, Incoming};
use crate::link_behavior::{Peer, Refusal};
use crate::status::{Problem, Side};

/// A broker that lets more than this pile up besides one message does not read what it asks for.
const MAX_UNWRITTEN_BYTES: u64 = 32 << 20;

/// How a connection has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The broker is silent, stops, or has closed it: the next attempt may well succeed.
    Broken,
    /// The broker has said no.
    Refused,
}

impl Runner {
    pub(super) fn read(&mut self, side: Side, bytes: Bytes) {
        let now_us = self.now_us;
        let Some(client) = self.end(side).client() else { return };
        client.feed(now_us, bytes);
        while let Some(client) = self.end(side).client() {
            let handled = match client.receive() {
                Ok(None) => break,
                Ok(Some(incoming)) => self.incoming(side, incoming),
                Err(failure) => Err(failure),
            };
            if let Err(failure) = handled {
                self.client_failed(side, failure);
            }
        }
    }

    fn incoming(&mut self, side: Side, incoming: Incoming) -> Result<(), Failure> {
        match (side, incoming) {
            (_, Incoming::Open) => self.opened(side),
            (_, Incoming::Closed) if self.is_closing() => self.disconnect(side),
            (_, Incoming::Closed) => return Err(Failure::Unexpected("connection.close-ok")),
            (_, Incoming::Method { channel, method: Method::ChannelClose { reply_code, reply_text, .. } }) => {
                let text = self.end(side).client().map(|client| client.text_of(&reply_text)).unwrap_or_default();
                self.end(side).channel_closed(channel);
                match (side, channel) {
                    (_, CALLS) => drop(self.calls_refused(side, reply_code, text)),
                    (Side::Source, _) => self.consumer_refused(reply_code, &text),
                    (Side::Destination, _) => self.publishes_refused(reply_code, &text),
                }
            }
            (_, Incoming::Method { channel, method: Method::ChannelFlow { active } }) => {
                self.end(side).send(channel, &Method::ChannelFlowOk { active });
                if (side, channel) == (Side::Destination, MESSAGES) {
                    self.alarm((!active).then(|| "channel.flow".to_owned()));
                }
            }
            (_, Incoming::Method { channel: CALLS, method }) => self.call_replied(side, method)?,
            (Side::Source, incoming) => self.source_sent(incoming)?,
            (Side::Destination, incoming) => self.destination_sent(incoming)?,
        }
        Ok(())
    }

    fn opened(&mut self, side: Side) {
        let end = &mut self.ends[side as usize];
        let Some(properties) = end.client().map(|client| client.server_properties().clone()) else { return };
        let peer = Peer { uri: end.uri(), properties: &properties };
        self.source.counts_returns |= side == Side::Source && peer.machine_version().is_none();
        self.route.connected(side, &peer);
        self.route_changed();
        match side {
            Side::Source => self.source_opened(),
            Side::Destination => self.open_publishing(),
        }
    }

    /// The route may want something else now.
    pub(super) fn route_changed(&mut self) {
        self.wanted = self.route.consumer();
        self.may_have_calls = [true; 2];
        if let Some(problem) = self.route.warning() {
            self.report(problem);
        }
    }

    pub(super) fn make_calls(&mut self, side: Side) {
        // The next run may have begun, and would not see this one at the source: its consumer is cancelled.
        if side == Side::Source && self.last_word.is_some() {
            return;
        }
        let end = &mut self.ends[side as usize];
        if !end.is_open() || end.session.calls.is_some() || !std::mem::take(&mut self.may_have_calls[side as usize]) {
            return;
        }
        match &self.route.calls(side)[..] {
            [] => end.session.is_prepared = true,
            methods => end.call(self.now_us, Caller::Route, methods),
        }
        self.wanted = self.route.consumer();
    }

    fn call_replied(&mut self, side: Side, method: Method) -> Result<(), Failure> {
        let end = &mut self.ends[side as usize];
        if !end.replied(self.now_us, CALLS) {
            return Err(Failure::Unexpected(method.name()));
        }
        if let Some(calls) = &mut end.session.calls
            && !matches!(method, Method::ChannelOpenOk {})
        {
            calls.replies.push(method);
        }
        match end.session.calls.take_if(|calls| calls.replies.len() == calls.count) {
            Some(calls) if calls.caller == Caller::Backlog => self.counted(calls.replies.first()),
            Some(calls) => drop(self.answer(side, Ok(calls.replies))),
            None => {}
        }
        Ok(())
    }

    /// Returns whether the route has made the calls, and goes on.
    fn calls_refused(&mut self, side: Side, code: u16, text: String) -> bool {
        match self.end(side).session.calls.take() {
            Some(calls) if calls.caller == Caller::Route => {
                return self.answer(side, Err(Refusal { replies: calls.replies.len(), code, text }));
            }
            Some(_) => self.count_refused(code, &text),
            None => {}
        }
        false
    }

    fn answer(&mut self, side: Side, answer: Result<Vec<Method>, Refusal>) -> bool {
        let answered = self.route.answered(side, answer);
        self.route_changed();
        answered.map_err(|problem| self.give_up(side, problem, Loss::Refused)).is_ok()
    }

    fn client_failed(&mut self, side: Side, failure: Failure) {
        let problem = error_messages::of_failure(&self.end(side).name(), &failure);
        let loss = match failure {
            // The broker stops, or has a problem of its own: that is no answer to a call.
            Failure::Closed { code: 320 | 541, .. } | Failure::Silent(_) => Loss::Broken,
            Failure::Closed { code, text } => {
                // The client has answered, so that nothing more may be sent.
                self.ends[side as usize].session.is_closed = true;
                if self.calls_refused(side, code, text) { Loss::Broken } else { Loss::Refused }
            }
            _ => Loss::Refused,
        };
        self.lose(side, problem, loss);
    }

    pub(super) fn watch_time(&mut self, side: Side) {
        let (now_us, max_unwritten) = (self.now_us, self.context.max_message_bytes.saturating_add(MAX_UNWRITTEN_BYTES));
        let end = self.end(side);
        if let Some(Err(failure)) = end.client().map(|client| client.tick(now_us)) {
            self.client_failed(side, failure);
        } else if end.late_at_us().is_some_and(|late_us| late_us <= now_us) {
            let problem = error_messages::late(&end.name(), end.is_open(), end.timeout_us());
            self.lose(side, problem, Loss::Broken);
        } else if end.unwritten_bytes() > max_unwritten {
            let problem = error_messages::does_not_read(&end.name());
            self.lose(side, problem, Loss::Refused);
        }
    }

    /// Closes a connection that is in order, but of no use.
    pub(super) fn give_up(&mut self, side: Side, problem: Problem, loss: Loss) {
        if side == Side::Source {
            self.acknowledge(true);
        }
        self.end(side).close();
        self.lose(side, problem, loss);
    }

    /// The driver no longer has the connection, so the queued actions for it are dropped. The runner may already have
    /// disconnected too, if the broker's last frame arrived just before.
    pub(super) fn closed(&mut self, side: Side, problem: Problem) {
        let cause = format!("{}: {}", self.end(side).name(), problem.cause);
        self.lose(side, Problem { cause, ..problem }, Loss::Broken);
        self.actions.retain(|action| match action {
            Action::Send { side: of, .. } | Action::Pause { side: of, .. } | Action::Close { side: of } => *of != side,
            Action::Connect { .. } | Action::Log { .. } | Action::Finished | Action::Stopped => true,
        });
    }

    /// Ends a connection that has failed, and sets the next attempt.
    pub(super) fn lose(&mut self, side: Side, problem: Problem, loss: Loss) {
        if self.end(side).is_unconnected() {
            return;
        }
        let worked_since_us = self.end(side).session.works_since_us;
        self.disconnect(side);
        if self.ending.is_some() {
            return;
        }
        let end = &mut self.ends[side as usize];
        if end.schedule_reconnect(self.now_us, worked_since_us, loss == Loss::Refused, self.transfer.reconnect_delay) {
            end.problem = Some(problem.clone());
            self.report(problem);
        } else {
            self.report(error_messages::for_good(problem));
            self.end_with(Goal::Fail);
        }
    }

    pub(super) fn disconnect(&mut self, side: Side) {
        self.ends[side as usize].disconnect(self.now_us, &mut self.actions);
        match side {
            Side::Source => self.source_lost(),
            Side::Destination => self.destination_lost(),
        }
    }
}
