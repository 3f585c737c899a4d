//! The clients of this member: their sessions, the commands that the sessions send to groups, and the answers for which
//! they wait. docs/architecture.md says which of the types in [`Clients`] owns what.
//!
//! | file | holds |
//! |---|---|
//! | `connections`, `endpoint` | all connections; what each has, whatever its protocol |
//! | `sessionless` | connections whose protocol does not use the AMQP session |
//! | `logins` | authentication, and entering a virtual host |
//! | `tokens` | renewal and expiry of a connection's token |
//! | `sessions`, `held`, `in_flight` | requests and answers in order; requests that wait for fresh metadata |
//! | `connected`, `inner` | all sessions, and those that ticks visit; the sessions of links, which have no socket |
//! | `agenda` | the deadlines of resting sessions and of consumers |
//! | `refused_log_ins` | the log lines about refused log-ins |
//! | `calls`, `queue_limits` | synchronous methods: declare, bind, delete, get, consume |
//! | `publishing`, `transactions` | routes, `basic.return`, confirms |
//! | `copies` | refuses publishes that would have too few copies |
//! | `closed_queues` | rejects publishes to queues that the operator is about to delete |
//! | `direct_replies` | answers to `amq.rabbitmq.reply-to`, which go from client to client without a queue |
//! | `consuming`, `settling` | deliveries and credit; settlements |
//! | `streams` | the readers of streams |
//! | `plain_text` | the string bodies of AMQP 1.0 for other protocols |
//! | `places`, `moves` | tells the management API which message it has got; publishes the messages that it moves |
//! | `forwarding` | the marks by which links between Holdfast clusters avoid duplicates |
//! | `shared_prefetch`, `ack_timeouts` | consumers that share a prefetch, or must acknowledge in time |
//! | `traffic`, `busiest` | counts of the messages and bytes of clients, exchanges and queues, for reports |
//! | `use_limits`, `use_sums` | how many connections and channels a user or a virtual host may have, and has |
//! | `dialects`, `mqtt` | STOMP and MQTT connections; client ids, wills and retained messages |
//! | `grants`, `link_calls` | AMQP 1.0: credit from the client, and drains; what its links ask of the metadata |
//! | `audit` | the records of the audit log |
//! | `firehose` | copies of messages, for message tracing |
//! | `endings`, `deletions` | ends of channels and connections; deletes of queues, which wait for dead letters |
//! | `hang_ups` | finishes the requests of clients that have closed their socket |
//! | `dismissal` | closes all clients of a cluster that is handed over or superseded |
//! | `requests`, `sequences`, `leftovers` | commands that this member, as a gateway, sends to groups; their answers |
//! | `flow` | byte budgets that all connections share |
//! | `pacing` | the budget under which the copies of a message leave |
//! | `short_lived` | the limit for a connection's consumers, and its queues, exchanges and bindings that end by themselves |

pub(crate) mod ack_timeouts;
mod agenda;
mod audit;
pub(crate) mod busiest;
pub(crate) mod caller;
mod calls;
mod closed_queues;
mod connected;
mod connections;
pub(crate) mod consuming;
pub(crate) mod copies;
mod deletions;
mod dialects;
pub(crate) mod direct_replies;
mod dismissal;
mod endings;
pub(crate) mod endpoint;
mod exchanges;
mod firehose;
pub(crate) mod flow;
pub(crate) mod forwarding;
mod gate;
mod grants;
mod hang_ups;
mod held;
mod in_flight;
pub(crate) mod inner;
mod leftovers;
mod link_calls;
mod logins;
pub(crate) mod moves;
mod mqtt;
mod pacing;
pub(crate) mod plain_text;
pub(crate) mod publishing;
pub(crate) mod queue_limits;
mod queues;
pub(crate) mod refused_log_ins;
pub(crate) mod requests;
mod sequences;
pub(crate) mod sessionless;
pub(crate) mod sessions;
mod settling;
mod shared_prefetch;
mod short_lived;
pub(crate) mod streams;
mod tokens;
pub(crate) mod traffic;
mod transactions;
pub(crate) mod use_limits;
mod use_sums;

pub(crate) use connections::Connections;
use consuming::Consumers;
use logins::Logins;
use publishing::Publishers;
use requests::Commands;
use streams::Streams;

#[derive(Default)]
pub(crate) struct Clients {
    pub(crate) connections: Connections,
    pub(crate) logins: Logins,
    pub(crate) commands: Commands,
    pub(crate) publishers: Publishers,
    pub(crate) consumers: Consumers,
    pub(crate) streams: Streams,
    pub(crate) mqtt: mqtt::MqttSessions,
    deletions: deletions::Deletions,
    hang_ups: hang_ups::HangUps,
}
