//! Handles a client that has closed its socket: deliveries stop, but the publishes and acknowledgements already
//! received are still processed.

use holdfast_amqp_codec::Method;

use crate::adapter::ProtocolAdapter;
use crate::adapter::amqp1_links::LinkInput;
use crate::channel::{Channel, PendingResponse, Waiting};
use crate::frame_assembly::Input;
use crate::{Connection, Outcome};

impl Channel {
    fn has_pending_writes(&self) -> bool {
        use Method::{BasicAck, BasicNack, BasicReject, TxCommit};
        let is_write = |input: &Input| match input {
            Input::Publish(_) | Input::Mqtt(_) => true,
            Input::Link(input) => matches!(input, LinkInput::Settle { outcome: Outcome::Sent, .. }),
            Input::Method(method) => {
                matches!(method, BasicAck { .. } | BasicNack { .. } | BasicReject { .. } | TxCommit {})
            }
        };
        matches!(self.waiting, Some(Waiting { response: PendingResponse::CommitTx, .. }))
            || self.backlog.iter().any(is_write)
    }
}

impl Connection {
    /// The socket is closed. The session goes on with the input that it has, and delivers nothing more. The caller
    /// discards what `poll_transmit` returns from now on.
    pub fn hang_up(&mut self) {
        self.shared.has_hung_up = true;
        self.shared.out.forget_handed();
        // Frames that are not decoded yet may acknowledge deliveries.
        if self.undecoded_bytes() == 0 && !self.adapter().is_some_and(ProtocolAdapter::has_pending_writes) {
            self.channels.values_mut().for_each(|channel| channel.leave(&mut self.shared));
        }
    }

    pub fn has_hung_up(&self) -> bool {
        self.shared.has_hung_up
    }

    /// Whether a publish, a settlement or a commit may have arrived that is not carried out yet.
    pub fn has_pending_writes(&self) -> bool {
        self.shared.out.has_requests()
            || self.undecoded_bytes() > 0
            || self.adapter().is_some_and(ProtocolAdapter::has_pending_writes)
            || self.channels.values().map(Box::as_ref).any(Channel::has_pending_writes)
    }

    pub fn has_unanswered_call(&self) -> bool {
        self.channels.values().any(|channel| channel.waiting.is_some())
    }

    /// Bytes that will be decoded once the session wants input again.
    pub fn undecoded_bytes(&self) -> usize {
        match &self.driver {
            Some(driver) => driver.unread_bytes(),
            None if self.wants_input() && !(self.has_stopped_decoding && self.is_open()) => 0,
            None => self.decoder.buffered_bytes(),
        }
    }
}
