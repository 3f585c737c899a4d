//! Implements the broker's side of the Kafka protocol: messages, record batches, topics, consumer groups and
//! transactions.
//!
//! The code uses no sockets, files, clocks or randomness.
//!
//! # State machines
//!
//! Kafka's clients read by offset and settle nothing, so this is no protocol adapter of the session. The engine owns
//! each connection and its login, and passes every request through the parts of this crate:
//!
//! ```text
//!  bytes ─► Frames ─► Request::decode ─┬─ login ───► sasl ──────────────────────────┬─► Response::encode ─► bytes
//!                                      ├─ topics ──► View::respond ◄─► metadata ────┤
//!                                      ├─ Produce ─► records::Checking ─────► stream┤
//!                                      ├─ Fetch ───► stream ────────────────────────┤
//!                                      └─ groups ──► Coordinator ─► stored records ─┘
//! ```
//!
//! | state | handle | poll | the caller must |
//! |---|---|---|---|
//! | [`frames::Frames`] | `push` | `pop` | check `next_size` against the limit |
//! | [`topics::Changes`] | `View::respond`, `replied` | `pending` | carry out the commands, and respond again |
//! | [`groups::Coordinator`] | `handle`, `tick` | `output` | store the changes before it sends the responses |
//! | [`cleaner::Pass`] | `take` | `step` | go on only when a proposal is applied |
//!
//! `groups/classic_protocol.rs` and `groups/consumer_protocol.rs` draw the states of a group.
//!
//! # Mapping to queues
//!
//! | Kafka | broker |
//! |---|---|
//! | cluster | a virtual host, shown as one broker |
//! | topic | a super stream, or a single stream |
//! | partition, offset | a stream, and its offset |
//! | record batch | one stored message that covers several offsets |
//! | record | for AMQP consumers, a message whose routing key is the record's key |
//! | consumer groups, committed offsets, transactional ids | replicated records of the virtual host |
//! | ACLs | rows of a user in the virtual host, besides its configure, write and read permissions |
//!
//! # Files
//! | module | holds |
//! |---|---|
//! | `codec`, `messages`, `supported_apis`, `frames` | the wire format: values, each message's fields, versions and headers, frames |
//! | `error` | Kafka's error codes |
//! | `sasl_credential_parsing` | the messages of PLAIN and OAUTHBEARER |
//! | `records` | record batches: checks, compression, conversion to and from AMQP |
//! | `topics` | streams as topics; the requests that describe and change them |
//! | `groups` | the coordinator of consumer groups and transactions |
//! | `access` | the requests about ACLs and SCRAM credentials; authorized operations |
//! | `audit` | what a response means for the audit log |
//! | `cleaner` | log compaction |

pub mod access;
pub mod audit;
pub mod cleaner;
pub mod codec;
mod error;
pub mod frames;
pub mod groups;
pub mod messages;
pub mod records;
pub mod sasl_credential_parsing;
pub mod supported_apis;
pub mod topics;

pub use error::{Code, Failure};
