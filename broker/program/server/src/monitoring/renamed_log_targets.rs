//! Maps the module paths of 0.4.0 to the present ones, so that a `RUST_LOG` filter that names them keeps working.

/// Only modules that log are listed.
pub(super) const RENAMED: &[(&str, &str)] = &[
    ("holdfast_commands::single", "holdfast_commands::single_node"),
    ("holdfast_commands::single::definitions", "holdfast_commands::single_node::import_definitions"),
    ("holdfast_commands::single::kafka", "holdfast_commands::single_node::kafka_listener"),
    ("holdfast_commands::single::mounts", "holdfast_commands::single_node::choose_data_dir"),
    ("holdfast_commands::single::opening", "holdfast_commands::single_node::bootstrap_and_readiness"),
    ("holdfast_management::definitions::importing", "holdfast_management::definitions::importer"),
    ("holdfast_management::requests", "holdfast_management::request_guards"),
    ("holdfast_management::requests::caller", "holdfast_management::request_guards::authentication"),
    ("holdfast_queue", "holdfast_machines"),
    ("holdfast_replica::elections::leadership", "holdfast_replica::elections::lease_and_transfer"),
    ("holdfast_replica::elections::slow_links", "holdfast_replica::elections::slow_network_handover"),
    ("holdfast_replica::elections::suspicion", "holdfast_replica::elections::leader_failover"),
    ("holdfast_replica::group::clock", "holdfast_replica::group::ticks"),
    ("holdfast_replica::group::ready", "holdfast_replica::group::ready_loop"),
    ("holdfast_replica::host::birth", "holdfast_replica::host::replica_lifecycle"),
    ("holdfast_replica::host::guard", "holdfast_replica::host::panic_guard"),
    ("holdfast_replica::recovery", "holdfast_replica::forced_recovery"),
    ("holdfast_replica::recovery::succession", "holdfast_replica::forced_recovery::forced_takeover"),
    ("holdfast_replica::repair::running_repair", "holdfast_replica::repair::online_repair"),
    ("holdfast_replica::repair::start_repair", "holdfast_replica::repair::startup_repair"),
    ("holdfast_server::admin::process", "holdfast_server::admin::process_control"),
    ("holdfast_server::admin::restore", "holdfast_server::admin::bootstrap_from_backup"),
    ("holdfast_server::archive::profile", "holdfast_server::archive::publish_config_for_standby"),
    ("holdfast_server::archive::source", "holdfast_server::archive::restore_and_standby"),
    ("holdfast_server::archive::source::fencing", "holdfast_server::archive::restore_and_standby::retry_fencing"),
    (
        "holdfast_server::archive::source::worker",
        "holdfast_server::archive::restore_and_standby::restore_and_standby_thread",
    ),
    ("holdfast_server::backup::hold_reading", "holdfast_server::backup::scan_files_for_manifest"),
    ("holdfast_server::backup::holds", "holdfast_server::backup::retain_files_until_copied"),
    ("holdfast_server::backup::restored_journal", "holdfast_server::backup::restore_from_files"),
    ("holdfast_server::network::descriptors", "holdfast_server::network::fd_budget"),
    ("holdfast_server::recovery", "holdfast_server::quorum_loss_recovery"),
    ("holdfast_server::recovery::dirs", "holdfast_server::quorum_loss_recovery::force_recover_data_dirs"),
    ("holdfast_server::security::providers::issuer", "holdfast_server::security::providers::oidc_issuer"),
    ("holdfast_server::security::renewal", "holdfast_server::security::certificate_reload"),
    ("holdfast_server::storage::demoted", "holdfast_server::storage::wipe_demoted_primary"),
    ("holdfast_server::storage::read_retries", "holdfast_server::storage::startup_read_retries"),
    ("holdfast_server::storage::whereabouts", "holdfast_server::storage::clone_detection"),
    ("holdfast_server::threads::core", "holdfast_server::threads::event_loop"),
];

/// Returns the directive with the present path of the module that it names, if that has changed.
pub(super) fn with_present_path(directive: &str) -> Option<String> {
    // The table is sorted, so the last match is the longest.
    RENAMED.iter().rev().find_map(|(former, present)| {
        let rest = directive.trim_start().strip_prefix(former)?;
        (rest.is_empty() || rest.starts_with([':', '=', '['])).then(|| format!("{present}{rest}"))
    })
}
