//! Runs a connection's protocol adapter, which translates a protocol such as MQTT to AMQP 0-9-1 operations. The adapter
//! is fed the client's bytes and the broker's events.

use bytes::BytesMut;
use holdfast_amqp_codec::ShortStr;

use super::amqp1_links::LinkEvent;
use super::websocket::WebSocket;
use super::{Event, ListenerSettings, ProtocolAdapter, Session, Step};
use crate::connection::Phase;
use crate::outbox::Shared;
use crate::{Connection, LostReason, Needs, Refusal, Request, Turn};

/// While the adapter waits, the socket is read until so much input waits too.
const MAX_UNREAD_BYTES: usize = 64 << 10;
/// What a step counts in a [`Turn`] besides its output: as much as the three frames of a message in AMQP 0-9-1.
const STEP_WORK: usize = 3;

#[derive(Debug)]
pub(crate) struct Driver {
    pub adapter: Box<dyn ProtocolAdapter>,
    listener: ListenerSettings,
    websocket: Option<WebSocket>,
    input: BytesMut,
    waits: bool,
    now_us: u64,
}

impl Driver {
    pub fn unread_bytes(&self) -> usize {
        if self.waits { self.input.len() } else { 0 }
    }

    pub fn is_websocket(&self) -> bool {
        self.listener.is_websocket
    }

    pub fn is_congested(&self) -> bool {
        self.unread_bytes() >= MAX_UNREAD_BYTES
    }

    pub fn assembling_bytes(&self) -> usize {
        self.input.len() - self.unread_bytes() + self.adapter.assembling_bytes()
    }

    fn run(&mut self, connection: &mut Connection) {
        if let Phase::Tuning { deadline_us } = connection.phase {
            if let Some(vhost) = connection.shared.client.vhost.clone() {
                connection.phase = Phase::OpeningVhost { deadline_us };
                connection.shared.out.request(Request::OpenVhost { vhost });
            } else {
                connection.phase = Phase::Opening { deadline_us };
                connection.shared.notify_link(0, LinkEvent::Authenticated);
            }
        }
        connection.flush_confirms();
        let mut session =
            Session { connection, listener: &self.listener, is_text: self.adapter.is_text(), now_us: self.now_us };
        // Before the upgrade, nothing but HTTP may be written.
        while self.websocket.as_ref().is_none_or(WebSocket::is_open) {
            let step = if let Some(event) = session.connection.shared.out.next_event() {
                if let Event::ChannelFailed { channel, .. } = &event {
                    session.connection.channels.remove(channel);
                }
                pass_event(event, &mut *self.adapter, &mut session).map(|()| Step::Again)
            } else if matches!(session.connection.phase, Phase::Start { .. } | Phase::Opening { .. } | Phase::Open) {
                take_step(&mut self.input, &mut *self.adapter, &mut session)
            } else {
                Ok(Step::Waits)
            };
            match step {
                Err(refusal) => session.fail(refusal),
                Ok(Step::Again) => {}
                Ok(_) if session.connection.shared.out.has_events() => {}
                Ok(Step::NeedsInput)
                    if self.websocket.as_ref().is_some_and(WebSocket::has_ended)
                        && !self.adapter.has_pending_writes() =>
                {
                    session.close()
                }
                Ok(step) => {
                    self.waits = step == Step::Waits;
                    break;
                }
            }
        }
        // No other protocol responds to the broker's close.
        if let Phase::Closing { .. } = connection.phase {
            let deadline_us = self.adapter.earliest_close_us();
            connection.phase = if self.now_us < deadline_us { Phase::Closing { deadline_us } } else { Phase::Closed };
            self.input.clear();
        }
        if self.input.is_empty() || connection.is_closed() {
            self.input = BytesMut::new();
        }
        if let Some(websocket) = self.websocket.as_mut().filter(|_| connection.is_closed()) {
            websocket.close(&mut connection.shared.out);
        }
    }
}

fn pass_event(event: Event, adapter: &mut dyn ProtocolAdapter, session: &mut Session) -> Result<(), Refusal> {
    let (is_delivery, before) = (matches!(event, Event::Delivered { .. }), session.connection.shared.out.position());
    let result = adapter.event(event, session);
    let Shared { out, turn, .. } = &mut session.connection.shared;
    if is_delivery {
        // The adapter may write it later.
        out.exempt_up_to(out.position() + adapter.parked_bytes() as u64);
    } else {
        turn.spend_bytes((out.position() - before) as usize);
    }
    result
}

fn take_step(input: &mut BytesMut, adapter: &mut dyn ProtocolAdapter, session: &mut Session) -> Result<Step, Refusal> {
    let before = session.connection.shared.out.position();
    let step = adapter.step(session.connection.wants_input().then_some(input), session)?;
    if step == Step::Again {
        let Shared { out, turn, .. } = &session.connection.shared;
        turn.spend(STEP_WORK + (out.position() - before) as usize / Turn::BYTES_PER_UNIT);
    }
    Ok(step)
}

impl Connection {
    /// Makes a new connection speak another protocol. Call it before the first bytes.
    pub fn set_adapter(&mut self, adapter: Box<dyn ProtocolAdapter>, listener: ListenerSettings) {
        let Phase::Header { deadline_us } = self.phase else { return };
        (self.phase, self.frame_max) = (Phase::Start { deadline_us }, 0);
        self.shared.config.anonymous_user = listener.anonymous_user.as_deref().map(ShortStr::truncated);
        (self.shared.client.reads_authentication_failure, self.shared.client.reads_cancel) = (true, true);
        self.shared.client.needs = adapter.needs();
        self.shared.out.keep_events();
        let input = BytesMut::from(self.header_so_far());
        let websocket = listener.is_websocket.then(WebSocket::default);
        self.driver = Some(Box::new(Driver { adapter, listener, websocket, input, waits: false, now_us: 0 }));
    }

    #[inline]
    pub fn needs(&self) -> Needs {
        self.shared.client.needs
    }

    /// Whether the client opens the channels itself. Those of an adapter are internal.
    pub fn has_own_channels(&self) -> bool {
        self.driver.is_none()
    }

    /// The name of the protocol, for lists.
    pub fn protocol(&self) -> &'static str {
        match &self.driver {
            None => "AMQP 0-9-1",
            Some(driver) if driver.listener.is_websocket => driver.adapter.web_name(),
            Some(driver) => driver.adapter.web_name().trim_start_matches("Web "),
        }
    }

    #[inline]
    pub fn adapter(&self) -> Option<&dyn ProtocolAdapter> {
        self.driver.as_ref().map(|driver| &*driver.adapter)
    }

    /// What the log should add if this client's login is refused.
    pub fn login_advice(&self) -> Option<&'static str> {
        self.shared.client.is_untrusted_page.then_some(
            "its WebSocket request has an Origin header, so it needs a password unless the listener's allowedOrigins \
             has that origin",
        )
    }

    /// Tells the adapter the time, before it gets a delivery.
    #[inline]
    pub fn set_time(&mut self, now_us: u64) {
        if let Some(driver) = &mut self.driver {
            driver.now_us = driver.now_us.max(now_us);
        }
    }

    /// Call it often during a long pause of reading. It responds to the pings that wait in the socket.
    pub fn keep_client_alive(&mut self, now_us: u64) {
        if let Some(pong) = self.adapter().and_then(ProtocolAdapter::pong)
            && self.is_open()
            && self.heartbeat.is_keepalive_due(now_us)
            && let Some(driver) = self.driver.take()
        {
            Session { connection: self, listener: &driver.listener, is_text: false, now_us }.write(pong);
            self.driver = Some(driver);
        }
    }

    pub(crate) fn feed_adapter(&mut self, bytes: &[u8]) {
        let Some(Driver { adapter, listener, websocket, input, .. }) = self.driver.as_deref_mut() else {
            return;
        };
        let Some(websocket) = websocket else { return input.extend_from_slice(bytes) };
        let received = match websocket.is_open() {
            true => websocket.receive(bytes, input, &mut self.shared.out),
            false => websocket.upgrade(bytes, adapter.subprotocols(), &listener.allowed_origins, &mut self.shared),
        };
        if let Err(why) = received {
            self.lose(LostReason::WebSocket(why));
        }
    }

    #[inline]
    pub(crate) fn drive(&mut self) {
        if let Some(mut driver) = self.driver.take() {
            driver.run(self);
            self.driver = Some(driver);
        }
    }
}
