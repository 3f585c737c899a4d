//! Real broker processes with real clients: kills, bad input, and data directories that must not be used.
//!
//! Every wait has a limit and polls a condition. `-- --nocapture` shows the progress.

mod archive;
mod audit;
mod backup;
mod bad_input;
mod certificates;
mod changed_addresses;
mod client_certificates;
mod cluster_fixture;
mod crash_durability;
mod dev;
mod disk_faults;
mod failback;
mod full_disk;
mod graceful_shutdown;
mod imported_guest;
mod journal;
mod link_parameters;
mod lost_messages;
mod lost_output;
mod management;
mod management_guards;
mod member_fixture;
mod migrate;
mod monitoring;
mod new_member_fixture;
mod only_in_ci;
mod prerequisites;
mod rabbitmqctl;
mod reload;
mod scrubbing;
mod shovels;
mod single_node;
mod stalled_peer_connection;
mod standby;
mod startup_failures;
mod stream_management;
mod streams;
mod super_streams;
