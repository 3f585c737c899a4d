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

/// The version of RabbitMQ whose APIs a member offers. Tools use this version to decide how they behave.
pub const RABBITMQ_VERSION: &str = "3.13.0";
