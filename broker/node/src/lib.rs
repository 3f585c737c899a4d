//! The broker process: sockets, TLS, timers, files, admin HTTP and metrics around [`holdfast_engine::Member`].
//!
//! ```text
//!   AMQP sockets ──┐                        ┌── bytes ──► sockets, links
//!   peer links ────┼─► lanes ─► core thread ┼── batches ► journal thread ─► fdatasync ─► Written ─┐
//!   admin HTTP ────┘   (bounded)  (Member)  └── checks ─► password threads                        │
//!                          ▲──────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! Sockets use small tokio runtimes. The member has its own thread ([`core`]), which passes its Raft groups to worker
//! threads ([`crew`]), and the journal has another one ([`journal_thread`]). Everything that a client or a peer can
//! fill is bounded: the lanes ([`inbox`]), and the bytes that wait for a client's socket ([`clients`]), for a link
//! ([`peers`]) or for the disk ([`core`]).

pub mod admin;
mod backup_command;
pub mod certificate_user;
pub mod client_tls;
pub mod clients;
pub mod clock;
pub mod config;
mod config_text;
pub mod core;
pub mod crew;
pub mod data_dir;
pub mod descriptors;
pub mod dev;
pub mod disk_figures;
pub mod encoder;
pub mod failure;
pub mod framing;
pub mod hold_dirs;
mod hold_reading;
pub mod holds;
pub mod http_server;
mod in_place_command;
pub mod inbox;
pub mod journal_command;
pub mod journal_pause;
mod journal_replacement;
pub mod journal_thread;
pub mod listen;
pub mod logging;
pub mod management;
pub mod measured_files;
pub mod memory;
pub mod metrics;
pub mod outgoing;
mod password_turns;
pub mod passwords;
pub mod peers;
pub mod pre_stop;
pub mod probes;
pub mod push_command;
mod queue_metrics;
pub mod rabbitmqctl;
pub mod read_retries;
pub mod readers;
pub mod received;
pub mod recover_command;
pub mod recover_queues_command;
pub mod recovery_dirs;
pub mod recovery_plan;
pub mod renewal;
pub mod restore_command;
pub mod restored_journal;
pub mod run;
mod runtimes;
mod socket_details;
pub mod strangers;
mod text_file;
pub mod tls;
mod unanswered;
