//! The typed configuration of a shovel or federation link, with its defaults filled in.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_amqp_codec::FieldTable;

use crate::link_behavior::Unroutable;
use crate::uri::{MAX_IGNORED, Uri};

/// The name under which a link is listed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LinkName {
    pub vhost: String,
    /// The name of the parameter: of the shovel, or of the upstream.
    pub name: String,
    pub kind: LinkKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LinkKind {
    Shovel,
    /// The federation of the local exchange `local` from the upstream's exchange `upstream`.
    Exchange {
        local: String,
        upstream: String,
    },
    /// The same for queues.
    Queue {
        local: String,
        upstream: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Plan {
    Shovel(Box<Shovel>),
    /// The link's name says what is federated.
    Federation(Box<Upstream>),
}

impl Plan {
    /// What the parameter asks for in vain. No text has the value of a URI's option.
    pub fn warnings(&self) -> Vec<String> {
        let (lists, has_no_hops): ([&[Uri]; 2], bool) = match self {
            Plan::Shovel(shovel) => ([&shovel.source.uris, &shovel.destination.uris], false),
            Plan::Federation(upstream) => ([&upstream.uris, &[]], upstream.max_hops == 0),
        };
        let uris = || lists.into_iter().flatten();
        let ignored: BTreeSet<&str> = uris().flat_map(|uri| &uri.ignored).map(String::as_str).collect();
        let ignored = ignored.into_iter().take(MAX_IGNORED).collect::<Vec<_>>().join("`, `");
        let warnings = [
            (!ignored.is_empty(), &*format!("these URI options have no effect: `{ignored}`")),
            (uris().any(|uri| uri.ignores_tls), "a URI has TLS options, but amqp:// is not encrypted: write amqps://"),
            (
                uris().flat_map(|uri| &uri.tls).any(|tls| tls.omits_server_name && !tls.trusts_anybody),
                "with server_name_indication=disable, the certificate must still be valid for the URI's host",
            ),
            (has_no_hops, "with `max-hops` 0, federated exchanges get no messages"),
        ];
        warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }
}

/// When a message is acknowledged at the source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AckMode {
    #[default]
    OnConfirm,
    OnPublish,
    NoAck,
}

/// How messages are taken over, by any link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    pub ack_mode: AckMode,
    /// 0 for no limit.
    pub prefetch: u16,
    /// `None` if the link ends at its first failure.
    pub reconnect_delay: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shovel {
    pub source: End,
    pub destination: End,
    pub transfer: Transfer,
    /// `on-unroutable`. Without a value the shovel holds such messages.
    pub unroutable: Option<Unroutable>,
    pub consumer_arguments: FieldTable,
    pub consumer_name: Option<String>,
    /// The durable queue for the messages of a source exchange. Without it, the shovel uses an exclusive one.
    pub backlog_queue: Option<String>,
    pub delete_after: DeleteAfter,
    pub delete_after_duration: Option<Duration>,
    pub adds_forward_headers: bool,
    pub adds_timestamp_header: bool,
    /// Properties that replace those of each message, by their names in `dest-publish-properties`.
    pub publish_properties: FieldTable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// At least one. They are tried in turn.
    pub uris: Vec<Uri>,
    pub object: BrokerObject,
    /// Whether the shovel waits for a missing queue instead of declaring it.
    pub is_predeclared: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BrokerObject {
    Queue {
        name: String,
        arguments: FieldTable,
    },
    /// At a destination, what is `None` stays as the message has it. A source always has a name.
    Exchange {
        name: Option<String>,
        key: Option<String>,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeleteAfter {
    #[default]
    Never,
    QueueLength,
    Messages(u64),
}

/// A `federation-upstream`, together with what its item in a set replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// At least one. They are tried in turn. All links of the upstream share them, since they can be large.
    pub uris: Arc<[Uri]>,
    pub exchange: Option<String>,
    pub queue: Option<String>,
    pub transfer: Transfer,
    pub consumer_tag: Option<String>,
    pub max_hops: u16,
    pub expires_ms: Option<u64>,
    pub message_ttl_ms: Option<u64>,
    pub trusts_user_id: bool,
    /// The type of the queue that an exchange's link declares at the upstream.
    pub queue_type: Option<String>,
    /// `resource-cleanup-mode: never`.
    pub keeps_resources: bool,
}
