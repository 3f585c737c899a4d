//! The command-line tools of `holdfast-broker`: its subcommands other than `run`.
//!
//! These are tools for the data directories of stopped members and for backups and archives, `rabbitmqctl` and its
//! relatives, `migrate`, `convert-mosquitto`, `pre-stop`, `dev` and `single`. They reach a running member only through
//! its HTTP APIs.

// These macros panic when a write fails. Use `printing`.
#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod archive;
pub mod backup;
mod cluster_client;
pub mod dev;
pub mod discard_diverged;
pub mod history;
pub mod inspect_journal;
pub mod kafka_tools;
pub mod migrate;
pub mod mosquitto;
mod offset_gap_option;
pub mod pre_stop;
pub mod printing;
pub mod rabbitmqctl;
pub mod recovery;
pub mod reload;
pub mod single_node;
