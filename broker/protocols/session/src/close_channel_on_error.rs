//! Closes an AMQP channel after an error, but first sends the publisher confirms for earlier messages.
//!
//! After `channel.close`, the client ignores everything else that it receives on the channel. The broker ignores the
//! input that the client had sent before it read the close. An error therefore also loses pending confirms and later
//! publishes.
//!
//! In confirm mode, the client publishes unconfirmed messages again. Suppose that a program copies messages from one
//! queue to another, and that one message always causes an error. Without confirms for the messages before this one,
//! the program would copy all of them again after every error. So the client gets the pending confirms before the
//! error, unless they take too long.

use holdfast_amqp_codec::{Frame, FrameKind, Method};

use crate::channel::{Channel, Stage};
use crate::frame_assembly::{Assembly, Input, PUBLISH};
use crate::outbox::Shared;
use crate::unacked::Unacked;
use crate::{AmqpError, Connection, Request};

/// How long a failed channel stays open for the confirms of earlier publishes. The time is enough to elect a new
/// leader. Without a limit, a queue without a majority could delay the error for ever, while acknowledgements of the
/// client are ignored.
const CONFIRMS_WITHIN_US: u64 = 1_000_000;

impl Channel {
    /// Reports the error to the client, and releases everything that the channel holds.
    pub fn fail(&mut self, error: AmqpError, shared: &mut Shared) {
        let is_closing = self.abandon(shared) || self.is_closing();
        self.stage = Stage::Failed;
        shared.out.settle_handed(Some(self.id));
        self.send_close(error, shared);
        shared.out.request(Request::ChannelLost { channel: self.id });
        if is_closing {
            self.close_crossed(shared);
        }
    }

    /// Whether the client has closed this channel and waits for the answer.
    fn is_closing(&self) -> bool {
        self.stage == Stage::Closing || (matches!(self.stage, Stage::Ending { .. }) && self.closes_later)
    }

    /// Delays the end of the channel if a publish has failed while earlier ones are unconfirmed. Returns false if the
    /// channel must end now. Until the client learns of the error, its consumers keep their messages, but get no more.
    pub fn fail_once_confirmed(&mut self, error: &AmqpError, shared: &mut Shared, now_us: u64) -> bool {
        let waits = self.confirms.as_ref().is_some_and(|confirms| confirms.are_owed());
        let by_us = match self.stage {
            Stage::Open | Stage::Closing => now_us.saturating_add(CONFIRMS_WITHIN_US),
            // Another publish has failed while the channel waits for confirms. The first deadline stays.
            Stage::Ending { by_us } => by_us,
            Stage::Failed => return false,
        };
        if !waits || error.method != PUBLISH {
            return false;
        }
        self.closes_later = self.abandon(shared) || self.is_closing();
        self.failure = Some(error.clone());
        self.stage = Stage::Ending { by_us };
        shared.end_by(by_us);
        self.stop_consuming(false, shared);
        true
    }

    /// Ignores input that the client sends before it learns of the error. Only `channel.close` is noted, because it
    /// needs an answer.
    pub fn skip(&mut self, frame: Frame) {
        if frame.kind == FrameKind::Method && matches!(Method::decode(frame.payload), Ok(Method::ChannelClose { .. })) {
            self.closes_later = true;
        }
    }

    /// The error with which the channel must end now. `None` while confirms are pending, or if there is no error.
    pub fn due_failure(&self) -> Option<AmqpError> {
        let waits = self.confirms.as_ref().is_some_and(|confirms| confirms.are_owed());
        self.failure.clone().filter(|_| matches!(self.stage, Stage::Ending { .. }) && !waits)
    }

    fn send_close(&mut self, error: AmqpError, shared: &mut Shared) {
        let method = Method::ChannelClose {
            reply_code: error.code.number(),
            reply_text: error.reply_text(),
            class_id: error.method.class,
            method_id: error.method.method,
        };
        shared.out.method(self.id.number, &method);
        self.failure = Some(error);
    }

    fn stop_consuming(&self, has_settled: bool, shared: &mut Shared) {
        shared.out.settle_handed(Some(self.id));
        shared.out.request(Request::StopConsuming { channel: self.id, has_settled });
    }

    /// Discards pending input and deliveries. Returns true if the client had sent a `channel.close`.
    pub fn abandon(&mut self, shared: &mut Shared) -> bool {
        let closing = self.backlog.iter().any(|input| matches!(input, Input::Method(Method::ChannelClose { .. })));
        let backlog_bytes: usize = self.backlog.drain(..).map(|input| input.size_bytes()).sum();
        let transaction_bytes = self.transaction.take().map_or(0, |transaction| transaction.held_bytes);
        shared.held_bytes -= backlog_bytes + transaction_bytes + self.assembly.held_bytes;
        shared.waiting_bytes -= backlog_bytes;
        self.assembly = Assembly::default();
        self.waiting = None;
        self.return_held(shared);
        self.return_uncounted(shared);
        self.consumers.clear();
        self.unacked = Unacked::default();
        closing
    }

    /// Called when the client closes a channel that has failed. The close-ok tells the client that everything before
    /// the failure is durable, so the engine must confirm that first.
    pub fn close_crossed(&mut self, shared: &mut Shared) {
        if !std::mem::replace(&mut self.is_closed_by_client, true) {
            shared.out.request(Request::CloseChannel { channel: self.id });
        }
    }
}

impl Connection {
    /// Ends the channels that have waited too long for confirms.
    pub(crate) fn end_overdue_channels(&mut self, now_us: u64) {
        if self.shared.ends_by_us.is_none_or(|by_us| now_us < by_us) {
            return;
        }
        self.flush_confirms();
        self.shared.ends_by_us = None;
        for channel in self.channels.values_mut() {
            let Stage::Ending { by_us } = channel.stage else { continue };
            match channel.failure.clone() {
                Some(error) if by_us <= now_us => channel.fail(error, &mut self.shared),
                _ => self.shared.end_by(by_us),
            }
        }
    }
}
