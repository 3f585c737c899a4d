//! The rules for clients, and for the messages that they publish to no queue.

use holdfast_machines::meta::{Limits, Quotas};

use crate::clients::connections::client_activity::ClientKey;
use crate::findings::collector::{Collector, Details, Object};
use crate::findings::next_steps::rabbitmqctl;
use crate::findings::trend::{Filling, HALF_S, Trend};
use crate::findings::wording::{counted, duration, list, number, per_second, size};
use crate::stats::FindingKind as Kind;
use crate::stats::FindingSeverity::{Notice, Warning};
use crate::stats::{FindingClient, HoldReason, ObjectType};

/// Per second.
const LEAKED_PRODUCERS: u64 = 2;
const CHURNED_CONNECTIONS: u64 = 10;
const HEAVY_BYTES: u64 = 5 << 20;
/// A heavy reader gets this many times what is published, and what all other clients of its member get.
pub(in crate::findings) const HEAVY_FACTOR: f64 = 4.0;
/// The limits that next steps set. They are below those at which the findings begin.
const SUGGESTED_PRODUCERS: u64 = 1;
const MIN_SUGGESTED_BYTES: u64 = 2 << 20;
/// Fewer connections, channels or queues are no leak, unless a limit is near.
const LEAKED_OBJECTS: u64 = 100;

#[derive(Clone, Copy)]
pub(in crate::findings) struct ExchangeStats<'a> {
    pub name: &'a str,
    pub dropped: u64,
    pub routing_key: &'a str,
    pub publisher: &'a ClientKey,
    /// Of its first bindings.
    pub binding_keys: &'a [String],
    pub has_more_bindings: bool,
    /// Whether it has neither a policy nor an alternate exchange, which a new policy would displace or not affect.
    pub takes_policy: bool,
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct Reading {
    pub bytes_per_s: u64,
    pub messages_per_s: f64,
    pub others_per_s: f64,
    pub published_per_s: f64,
    /// About what the other clients of its user read, on all members.
    pub bytes_of_users_others_per_s: u64,
}

/// How the limits of a client's user are set.
#[derive(Clone, Copy, Default)]
pub(in crate::findings) enum UserLimits {
    /// The user is not stored, or the cluster is too old.
    #[default]
    Unavailable,
    /// The operator would undo a command.
    Managed,
    Settable(Limits),
}

#[derive(Clone, Copy, Default)]
pub(in crate::findings) struct ClientStats<'a> {
    pub key: Option<&'a ClientKey>,
    pub client_id: Option<&'a str>,
    pub connects: Trend,
    pub producers: Trend,
    /// Whether its new producers are held back for want of memory. It then creates few.
    pub is_throttled_leak: bool,
    pub connections: Filling,
    pub channels: Filling,
    pub queues: Filling,
    pub reading: Reading,
    pub held: Option<HoldReason>,
    pub user_limits: UserLimits,
}

fn client_of(key: &ClientKey, name: Option<&str>) -> FindingClient {
    FindingClient {
        user: key.user.clone(),
        host: key.host.clone(),
        name: name.filter(|it| !it.is_empty()).map(Into::into),
        routing_key: None,
    }
}

pub(super) fn judge_exchange(exchange: &ExchangeStats<'_>, out: &mut Collector<'_>) {
    let ExchangeStats { name, dropped, binding_keys, .. } = *exchange;
    // MQTT, STOMP and JMS publish their topics there, which need no subscriber.
    if name == "amq.topic" && binding_keys.is_empty() {
        return;
    }
    let vhost = exchange.publisher.vhost.as_str();
    let object =
        Object { type_: ObjectType::Exchange, vhost, name: if name.is_empty() { "amq.default" } else { name } };
    out.add(Kind::Unroutable, Notice, object, || {
        let keys = binding_keys.iter().map(|key| format!("'{key}'"));
        let keys: Vec<String> = keys.chain(exchange.has_more_bindings.then(|| "more".into())).collect();
        let (cause, next_step) = match name {
            "" => (
                "no queue has the name in their routing key".into(),
                rabbitmqctl("list_queues", Some(vhost), &["name"]),
            ),
            _ => (
                if keys.is_empty() {
                    "it has no bindings".into()
                } else {
                    format!("it has bindings for {}", list(&keys, "and"))
                },
                match exchange.takes_policy {
                    true => rabbitmqctl("keep_unroutable", Some(vhost), &[name]),
                    false => rabbitmqctl("list_bindings", Some(vhost), &[]),
                },
            ),
        };
        let keep = if name.is_empty() { "" } else { " An alternate exchange keeps further messages." };
        Details {
            summary: format!("has dropped {}; {cause}", counted(dropped, "unroutable message")),
            advice: format!("Correct the routing key or the binding.{keep}"),
            next_step,
            figures: vec![("dropped", dropped)],
            client: Some(FindingClient {
                routing_key: Some(exchange.routing_key.into()),
                ..client_of(exchange.publisher, None)
            }),
            ..Details::default()
        }
    });
}

fn is_faster_than(count: Trend, per_s: u64) -> bool {
    count.grows() && count.recent_growth() >= per_s * HALF_S
}

fn explanation(reason: HoldReason) -> &'static str {
    match reason {
        HoldReason::MemoryAlarm => "A member is short of memory: consume or purge messages.",
        HoldReason::DiskSpace => "A volume is nearly full: consume or purge messages, or grow the volumes.",
        HoldReason::TransientQueues => "Transient queues are full: consume from them, or delete them.",
        HoldReason::StorageQuota => "Its virtual host has used up its storage quota: consume messages, or raise it.",
        HoldReason::RateQuota => "It publishes faster than its quota allows: publish less, or raise the quota.",
        HoldReason::NoQuorum => "Its member cannot reach a quorum: bring the other members back.",
        HoldReason::SlowQueue | HoldReason::UnconfirmedMessages => {
            "It publishes faster than queues store: use publisher confirms, or check disks and network."
        }
        HoldReason::FanOut => "Its messages go to very many queues: publish less at a time.",
        HoldReason::UnreadOutput => "It does not read what the broker sends: check the client.",
        HoldReason::PendingRequests => "Its messages wait behind its own declarations: declare before publishing.",
    }
}

/// A limit of the user that ends an incident.
struct Remedy {
    /// In the management API, and in a `User`.
    name: &'static str,
    field: &'static str,
    value: u64,
    present: fn(Limits) -> Option<u64>,
    effect: &'static str,
}

impl Remedy {
    fn add_to(&self, mut details: Details, user: &str, limits: UserLimits) -> Details {
        let Self { name, field, value, present, effect } = *self;
        match limits {
            UserLimits::Settable(limits) if present(limits).is_none_or(|present| present > value) => {
                details.advice = format!("{} Until then, set a limit: {effect}", details.advice);
                details.next_step = rabbitmqctl("set_user_limits", None, &[user, &format!("{{\"{name}\":{value}}}")]);
            }
            UserLimits::Managed => {
                details.advice =
                    format!("{} Until then, set spec.limits.{field} of its User to {value}: {effect}", details.advice);
            }
            UserLimits::Settable(_) | UserLimits::Unavailable => {}
        }
        details
    }
}

pub(super) fn judge_client(client: &ClientStats<'_>, out: &mut Collector<'_>) {
    let Some(key) = client.key else { return };
    let name = format!("{}@{}", key.user, key.host);
    let object = Object { type_: ObjectType::Client, vhost: &key.vhost, name: &name };
    let details = |summary: String, advice: &str, figures| Details {
        summary,
        advice: advice.into(),
        next_step: rabbitmqctl(
            "list_connections",
            Some(&key.vhost),
            &["name", "user", "user_provided_name", "channels", "hold_reason"],
        ),
        figures,
        client: Some(client_of(key, client.client_id)),
        ..Details::default()
    };
    if client.is_throttled_leak || is_faster_than(client.producers, LEAKED_PRODUCERS) {
        out.add(Kind::ProducerLeak, Warning, object, || {
            let summary = match client.is_throttled_leak {
                true => "keeps creating Kafka producers, and is throttled because their memory runs short".into(),
                false => format!(
                    "creates Kafka producers at {}, and each takes memory",
                    per_second(client.producers.per_s())
                ),
            };
            let advice = "Reuse one producer, or set enable.idempotence=false.";
            let remedy = Remedy {
                name: Limits::PRODUCER_RATE,
                field: "newProducersPerSecond",
                value: SUGGESTED_PRODUCERS,
                present: |limits| limits.new_producers_per_second,
                effect: "it slows only the clients that keep creating producers.",
            };
            remedy.add_to(
                details(summary, advice, vec![("producers", client.producers.now)]),
                &key.user,
                client.user_limits,
            )
        });
    }
    if is_faster_than(client.connects, CHURNED_CONNECTIONS)
        && client.connections.used.recent_growth() < client.connects.recent_growth() / 2
    {
        out.add(Kind::ConnectionChurn, Notice, object, || {
            let summary = format!("opens and closes connections at {}", per_second(client.connects.per_s()));
            details(
                summary,
                "Keep one connection open.",
                vec![("connections_per_second", client.connects.per_s() as u64)],
            )
        });
    }
    let leaks = [
        (Kind::ConnectionLeak, "connection", client.connections),
        (Kind::ChannelLeak, "channel", client.channels),
        (Kind::QueueLeak, "queue", client.queues),
    ];
    for (kind, noun, filling) in leaks {
        let (count, forecast) = (filling.used.now, filling.forecast());
        // Leaked connections bring their channels.
        let is_implied = kind == Kind::ChannelLeak && count < 2 * client.connections.used.now;
        if filling.used.grows() && (count >= LEAKED_OBJECTS || forecast.is_some()) && !is_implied {
            out.add(kind, forecast.map_or(Notice, |it| it.severity), object, || {
                let left = forecast.map(|it| format!(": it reaches the limit in about {}", duration(it.seconds_left)));
                let summary = format!("has added {}, and goes on{}", counted(count, noun), left.unwrap_or_default());
                let figures =
                    [("count", count)].into_iter().chain(forecast.map(|it| ("seconds_left", it.seconds_left)));
                details(summary, &format!("Reuse {noun}s, or remove those that are done."), figures.collect())
            });
        }
    }
    let Reading { bytes_per_s, messages_per_s, others_per_s, published_per_s, bytes_of_users_others_per_s } =
        client.reading;
    if bytes_per_s >= HEAVY_BYTES && messages_per_s >= HEAVY_FACTOR * others_per_s.max(published_per_s) {
        out.add(Kind::HeavyReader, Notice, object, || {
            let (bytes, messages) = (size(bytes_per_s), number(messages_per_s as u64));
            let summary = format!("reads {bytes}/s in {messages} messages, far more than is published or others read");
            let advice = "If it reads the same messages again and again, correct it.";
            let remedy = Remedy {
                name: Quotas::READ_RATE,
                field: "readBytesPerSecond",
                value: MIN_SUGGESTED_BYTES.max(2 * bytes_of_users_others_per_s),
                present: |limits| limits.quotas.read_bytes_per_second,
                effect: "all clients of the user share it, so raise it if others need more.",
            };
            remedy.add_to(
                details(summary, advice, vec![("bytes_per_second", bytes_per_s)]),
                &key.user,
                client.user_limits,
            )
        });
    }
    if let Some(reason) = client.held {
        out.add(Kind::PublishersSlowed, Notice, object, || {
            details(format!("is slowed or blocked, for the reason {}", reason.name()), explanation(reason), Vec::new())
        });
    }
}
