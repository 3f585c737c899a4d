//! The interface through which the adapter of a protocol such as MQTT uses the broker's AMQP 0-9-1 connection logic
//! (the session).
//!
//! Channels open at their first use, and carry out their methods in order.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, Method, MethodId, ReplyCode, ShortStr};

use super::{ListenerSettings, Message, Routing, websocket};
use crate::connection::Phase;
use crate::frame_assembly::{Content, Input};
use crate::mqtt_engine_calls::MqttCall;
use crate::{AmqpError, Config, Connection, Credentials, Mechanism, Refusal, Request, Turn};

pub struct Session<'a> {
    pub(super) connection: &'a mut Connection,
    pub(super) listener: &'a ListenerSettings,
    pub(super) is_text: bool,
    pub(super) now_us: u64,
}

/// Without a user and a password, the certificate or the listener's anonymous user counts.
pub struct Login<'a> {
    pub user: Option<&'a str>,
    pub password: Option<&'a [u8]>,
    pub vhost: Option<&'a str>,
    /// What lists show as the client's properties.
    pub properties: FieldTable,
    pub device: Option<MqttLogin>,
}

/// What only the login of an MQTT client has.
#[derive(Debug)]
pub struct MqttLogin {
    pub client_id: String,
    /// As it was sent, with the virtual host.
    pub login_name: String,
}

/// Splits `vhost:user`. The names of ServiceAccounts have colons of their own.
pub fn vhost_and_user(name: &str) -> (Option<&str>, &str) {
    let at = name.find("system:serviceaccount:").map_or(name.rfind(':'), |at| name[..at].rfind(':'));
    at.map_or((None, name), |at| (Some(&name[..at]), &name[at + 1..]))
}

impl Session<'_> {
    pub fn config(&self) -> &Config {
        &self.connection.shared.config
    }

    /// Empty before the login.
    pub fn user(&self) -> &str {
        self.connection.user().map_or("", ShortStr::as_str)
    }

    pub fn now_us(&self) -> u64 {
        self.now_us
    }

    /// Whether the client's publishes must wait.
    pub fn is_blocked(&self) -> bool {
        self.connection.is_blocked()
    }

    /// Whether a quota or an alarm may hold publishes back. An acknowledgement must then stay behind them.
    pub fn is_limited(&self) -> bool {
        self.connection.decodes_lazily || self.is_blocked()
    }

    pub fn takes_deliveries(&self) -> bool {
        self.connection.is_open() && !self.connection.has_hung_up()
    }

    /// Ends in [`super::Event::LoggedIn`] or [`super::Event::Failed`].
    pub fn log_in(&mut self, login: Login) -> Result<(), Refusal> {
        let Phase::Start { deadline_us } = self.connection.phase else { return Ok(()) };
        let short = |name: &str| {
            ShortStr::new(name.to_owned()).map_err(|_| {
                Refusal::new(ReplyCode::AccessRefused, "the name of a user or virtual host has at most 255 bytes")
            })
        };
        let shared = &mut self.connection.shared;
        let (name, mut password) = (login.user.unwrap_or_default(), login.password.unwrap_or_default());
        let is_nameless = name.is_empty() && password.is_empty();
        let (mechanism, user) = match (&shared.config.external_user, &shared.config.anonymous_user) {
            (Some(user), _) if is_nameless => (Mechanism::External, user.clone()),
            (_, Some(user)) if is_nameless => match &self.listener.anonymous_password {
                Some(known) => {
                    password = known.as_ref();
                    (Mechanism::Plain, user.clone())
                }
                None => (Mechanism::Anonymous, user.clone()),
            },
            _ => (Mechanism::Plain, short(name)?),
        };
        shared.client.is_untrusted_page &= is_nameless;
        shared.client.vhost = Some(short(login.vhost.unwrap_or(&self.listener.default_vhost))?);
        shared.client.properties = Some(login.properties);
        shared.client.device = login.device.map(Box::new);
        shared.client.mechanism = mechanism.name();
        shared.out.request(Request::Authenticate(Credentials {
            mechanism,
            user,
            password: Bytes::copy_from_slice(password),
        }));
        self.connection.phase = Phase::Authenticating { deadline_us };
        Ok(())
    }

    /// See [`crate::Connection::subscription_qos`].
    pub fn set_subscription_qos(&mut self, qos: Option<u8>) {
        self.connection.shared.client.subscription_qos = qos;
    }

    /// Gives a client that has not logged in yet more time, or less.
    pub fn set_login_deadline(&mut self, at_us: u64) {
        if let Phase::Start { deadline_us } = &mut self.connection.phase {
            *deadline_us = at_us;
        }
    }

    /// 0 turns a direction off.
    pub fn set_heartbeats(&mut self, send_after_us: u64, lost_after_us: u64) {
        self.connection.heartbeat.set(send_after_us, lost_after_us);
    }

    /// The lowest unused channel from `first` on.
    pub fn free_channel(&self, first: u16) -> Result<u16, Refusal> {
        let free = (first..=self.config().channel_max).find(|number| !self.connection.channels.contains_key(number));
        free.ok_or_else(|| Refusal::new(ReplyCode::ResourceError, "too many subscriptions: use several connections"))
    }

    /// Whether the channel has calls to which the engine has not responded.
    pub fn is_waiting(&self, channel: u16) -> bool {
        self.connection.channels.get(&channel).is_some_and(|channel| channel.waiting.is_some())
    }

    pub fn send(&mut self, channel: u16, method: Method) {
        self.accept(channel, Input::Method(method));
    }

    pub fn call_mqtt(&mut self, channel: u16, call: MqttCall) {
        self.accept(channel, Input::Mqtt(Box::new(call)));
    }

    pub fn publish(&mut self, channel: u16, message: Message) {
        self.publish_with(channel, message, Routing::Plain);
    }

    pub fn publish_with(&mut self, channel: u16, message: Message, routing: Routing) {
        let Message { exchange, routing_key, properties, body } = message;
        let mandatory = matches!(routing, Routing::Mandatory | Routing::MandatoryOnce(_));
        let mark =
            if let Routing::Once(mark) | Routing::MandatoryOnce(mark) = routing { Some(Box::new(mark)) } else { None };
        let content = Content { exchange, routing_key, mandatory, immediate: false, properties, body, mark };
        self.accept(channel, Input::Publish(content));
    }

    /// Sets the prefetch of the channel's next consumer. The call ends once earlier settlements are durable.
    pub fn set_prefetch(&mut self, channel: u16, prefetch_count: u16) {
        self.send(channel, Method::BasicQos { prefetch_size: 0, prefetch_count, global: false });
    }

    /// Its unacknowledged deliveries return to their queues.
    pub fn close_channel(&mut self, channel: u16) {
        self.connection.shared.out.settle_handed(None);
        self.send(
            channel,
            Method::ChannelClose { reply_code: 200, reply_text: ShortStr::EMPTY, class_id: 0, method_id: 0 },
        );
    }

    /// Ends in [`super::Event::Closed`] or [`super::Event::Failed`].
    pub fn close(&mut self) {
        if matches!(self.connection.phase, Phase::Start { .. } | Phase::Open) {
            self.connection.shared.out.settle_handed(None);
            self.connection.begin_draining();
        }
    }

    /// Sends one frame of the protocol.
    pub fn write(&mut self, frame: &[u8]) {
        let out = &mut self.connection.shared.out;
        if self.listener.is_websocket { websocket::write_message(frame, self.is_text, out) } else { out.raw(frame) }
    }

    /// False while the client leaves too much unread, or the connection's turn is over. No input is read then, and other
    /// work that can wait should do so too.
    pub fn may_work(&self) -> bool {
        self.connection.may_work()
    }

    /// Takes work that neither the number of steps nor their output shows.
    pub fn turn(&self) -> &Turn {
        self.connection.turn()
    }

    pub(super) fn fail(&mut self, Refusal { code, text }: Refusal) {
        self.connection.fail(0, AmqpError::new(code, text, MethodId::NONE), self.now_us);
    }

    pub(super) fn accept(&mut self, number: u16, input: Input) {
        let connection = &mut *self.connection;
        if !connection.is_open() {
            return;
        }
        let opened = if connection.channels.contains_key(&number) { Ok(()) } else { connection.open_channel(number) };
        let accepted =
            connection.channels.get_mut(&number).map_or(opened, |it| it.accept(input, &mut connection.shared));
        if let Err(error) = accepted {
            connection.fail(number, error, self.now_us);
        }
    }
}
