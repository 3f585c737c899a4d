//! The broker's server process. It surrounds the deterministic engine ([`holdfast_engine::Member`]) with real I/O:
//! sockets, TLS, timers, files, the admin HTTP API and metrics.
//!
//! ```text
//!   AMQP sockets ──┐                        ┌── bytes ──► sockets, links
//!   peer links ────┼─► lanes ─► core thread ┼── batches ► journal thread ─► fdatasync ─► Written ─┐
//!   admin HTTP ────┘   (bounded)  (Member)  └── checks ─► password threads                        │
//!                          ▲──────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Sockets use small tokio runtimes. The member has its own thread (`threads::event_loop`), which passes its Raft
//! groups to worker threads (`threads::raft_worker_pool`), and the journal has another one (`storage::journal_thread`).
//! Everything that a client or a peer can fill is bounded: the lanes (`threads::event_loop_inbox`), and the bytes that
//! wait for a client's socket (`network::clients`), for a link (`network::peers`) or for the disk
//! (`threads::event_loop`). [`run`] starts all of it.

pub mod admin;
pub mod archive;
pub mod backup;
pub mod canary;
pub mod clock_and_randomness;
pub mod config;
pub mod fatal_error;
pub mod monitoring;
pub mod network;
pub mod quorum_loss_recovery;
mod reconfiguration;
pub mod run;
pub mod security;
pub mod storage;
pub mod threads;

/// RabbitMQ's plugins whose work a member does.
pub const BUILT_IN_PLUGINS: [&str; 15] = [
    "rabbitmq_amqp1_0",
    "rabbitmq_auth_mechanism_ssl",
    "rabbitmq_consistent_hash_exchange",
    "rabbitmq_delayed_message_exchange",
    "rabbitmq_exchange_federation",
    "rabbitmq_federation",
    "rabbitmq_federation_management",
    "rabbitmq_management",
    "rabbitmq_management_agent",
    "rabbitmq_prometheus",
    "rabbitmq_queue_federation",
    "rabbitmq_random_exchange",
    "rabbitmq_shovel",
    "rabbitmq_shovel_management",
    "rabbitmq_web_dispatch",
];

pub use holdfast_os::host_name;
