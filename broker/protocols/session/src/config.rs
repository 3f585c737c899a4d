//! The configuration of an AMQP connection: its limits, and the server properties announced to the client.

use holdfast_amqp_codec::{FieldTable, FieldValue, ShortStr};

use crate::{Mechanism, Outcome};

/// Limits and names of a connection.
#[derive(Debug, Clone)]
pub struct Config {
    /// Offered in `connection.tune`.
    pub channel_max: u16,
    /// Largest frame offered in `connection.tune`, in bytes, frame overhead included.
    pub frame_max: u32,
    /// Additional space for a token in the frames before `connection.tune-ok`.
    pub token_max_bytes: u32,
    /// Offered in `connection.tune`.
    pub heartbeat_s: u16,
    /// Time limit from the first byte to `connection.open-ok`.
    pub handshake_timeout_us: u64,
    /// How long the broker waits for `connection.close-ok` after it has sent `connection.close`.
    pub close_timeout_us: u64,
    /// Largest message body.
    pub message_max_bytes: u64,
    /// Limit for the bytes that all channels together hold: incomplete messages, open transactions, and input that
    /// waits for the answer to an earlier call. At the limit, the connection is not read while input waits for an
    /// answer. If none waits, the connection is closed.
    pub assembly_max_bytes: usize,
    /// Offered to the client, the preferred mechanism first.
    pub mechanisms: Vec<Mechanism>,
    /// Sent to the client in the server properties.
    pub cluster_name: String,
    /// Also in the server properties, for links: the cluster's machine version, or 0 if this member does not know it.
    pub machine_version: u32,
    pub versions: ReportedVersions,
    /// The user named by the client certificate, for EXTERNAL.
    pub external_user: Option<ShortStr>,
    /// The user of clients that log in with ANONYMOUS.
    pub anonymous_user: Option<ShortStr>,
    /// If it is set, they get in only while that user has this password.
    pub anonymous_password: Option<String>,
    /// Whether messages that this client returns to their queue count towards the queue's delivery limit. False for the
    /// management API: it looks at messages, but does not process them.
    pub counts_returns: bool,
    /// Whether AMQP 1.0's link property `rabbitmq:consumer-timeout` has an effect.
    pub reads_link_timeouts: bool,
    /// Whether AMQP 1.0 and STOMP follow ActiveMQ's conventions ([`crate::jms`]).
    pub follows_activemq: bool,
    /// Part of the consumer tags that the broker generates. It makes them differ between connections.
    pub tag_seed: u64,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            channel_max: 2047,
            frame_max: 131_072,
            token_max_bytes: 0,
            heartbeat_s: 60,
            handshake_timeout_us: 10_000_000,
            close_timeout_us: 10_000_000,
            message_max_bytes: 128 << 20,
            assembly_max_bytes: 256 << 20,
            mechanisms: vec![Mechanism::Plain, Mechanism::AmqPlain],
            cluster_name: String::from("holdfast"),
            machine_version: 0,
            versions: ReportedVersions { amqp: "3.13.0", amqp1: "4.1.0", stomp_server: None },
            external_user: None,
            anonymous_user: None,
            anonymous_password: None,
            counts_returns: true,
            reads_link_timeouts: false,
            follows_activemq: false,
            tag_seed: 0,
        }
    }
}

/// The RabbitMQ version that the broker claims to be. Some clients choose their behaviour by product name and version.
/// Kombu, for example, changes the prefetch of running consumers with `global=true` on RabbitMQ 3.3 and later. On other
/// servers it uses `global=false`, which affects only new consumers.
#[derive(Debug, Clone, Copy)]
pub struct ReportedVersions {
    pub amqp: &'static str,
    pub amqp1: &'static str,
    /// `None` = Holdfast's own name and version.
    pub stomp_server: Option<&'static str>,
}

/// Announced to clients, under RabbitMQ's names.
const CAPABILITIES: [&str; 9] = [
    "publisher_confirms",
    "exchange_exchange_bindings",
    "basic.nack",
    "consumer_cancel_notify",
    "connection.blocked",
    "consumer_priorities",
    "authentication_failure_close",
    "per_consumer_qos",
    "direct_reply_to",
];

impl Config {
    /// The outcome of messages that the client returns to their queue.
    pub(crate) fn requeue(&self, outcome: Outcome) -> Outcome {
        if self.counts_returns { outcome } else { Outcome::Return }
    }

    /// The `server-properties` of `connection.start`.
    pub(crate) fn server_properties(&self) -> FieldTable {
        let capabilities = FieldTable::from_entries(CAPABILITIES.map(|name| (name, FieldValue::Bool(true))));
        FieldTable::from_entries([
            ("broker", FieldValue::text("Holdfast")),
            ("broker_version", FieldValue::text(env!("CARGO_PKG_VERSION"))),
            ("capabilities", FieldValue::Table(capabilities.unwrap_or_default())),
            ("cluster_name", FieldValue::text(&self.cluster_name)),
            ("copyright", FieldValue::text("The Holdfast authors")),
            // For shovels and federation links. It is not among the capabilities, which are those of RabbitMQ.
            ("holdfast_forwarding", FieldValue::Bool(true)),
            ("holdfast_machine_version", FieldValue::I32(self.machine_version.cast_signed())),
            ("information", FieldValue::text("Licensed under the Apache License 2.0")),
            ("platform", FieldValue::text("Rust")),
            ("product", FieldValue::text("RabbitMQ")),
            ("version", FieldValue::text(self.versions.amqp)),
        ])
        .unwrap_or_default()
    }

    /// The `mechanisms` field of `connection.start`: names separated by spaces.
    pub(crate) fn mechanism_names(&self) -> String {
        let names: Vec<&str> = self.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
        names.join(" ")
    }
}
