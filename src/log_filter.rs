//! Builds the operator's log filter from `RUST_LOG`.

use tracing_subscriber::EnvFilter;

const DEFAULT: &str = "info,kube=warn,kube_client::client::builder=off";
const CONTROLLERS: &str = "holdfast::controllers";
/// The modules that work for all controllers. A directive for `CONTROLLERS` covers them too.
pub const SHARED_MODULES: [&str; 7] =
    ["backup_recovery", "cluster_view", "pods", "secrets", "resources", "reconciler", "formats"];
/// The paths below `holdfast::` that modules which log had in 0.4.0, and their present ones.
const RENAMED: &[(&str, &str)] = &[
    ("broker_admin::definitions", "broker_admin::definitions_import_summary"),
    ("controllers::cache", "reconciler::cached_first_attempt"),
    ("controllers::cluster_view", "cluster_view"),
    ("controllers::cluster_view::observe::brokers", "cluster_view::observe::broker_health"),
    ("controllers::cluster_view::observe::leaving", "cluster_view::observe::member_removal"),
    ("controllers::cluster_view::observe::lost", "cluster_view::observe::lost_volumes"),
    ("controllers::cluster_view::observe::obstacles", "cluster_view::observe::pod_start_blockers"),
    ("controllers::forced_recovery", "backup_recovery::forced_recovery"),
    ("controllers::installed_crds", "reconciler::outdated_crd_check"),
    ("controllers::messagequeuebackup::orphans", "controllers::messagequeuebackup::unpin_deleted_backups"),
    ("controllers::messagequeuebackup::unfinished", "controllers::messagequeuebackup::abort_unfinished_backup"),
    ("controllers::messagequeuecluster::leave", "controllers::messagequeuecluster::remove_member"),
    ("controllers::messagequeuecluster::remove", "controllers::messagequeuecluster::remove_pod"),
    ("controllers::namespaces", "reconciler::watched_namespaces"),
    ("controllers::outcome", "resources::backup_restore_rerun_guard"),
    ("controllers::runner", "reconciler::runner"),
    ("controllers::status", "reconciler::status"),
    ("controllers::topology::callers", "controllers::topology::operator_users"),
    ("controllers::topology::closing", "controllers::topology::close_queues_before_delete"),
    ("controllers::topology::deleting", "controllers::topology::delete"),
    ("controllers::topology::record", "controllers::topology::status_writer"),
    ("lease", "leader_election"),
];

/// The default filter applies if the variable is absent or invalid.
pub fn from_env() -> EnvFilter {
    let given = std::env::var(EnvFilter::DEFAULT_ENV).ok();
    given.and_then(|directives| parse(&directives)).unwrap_or_else(|| DEFAULT.into())
}

fn parse(directives: &str) -> Option<EnvFilter> {
    // `warning` is a cluster's `logLevel`. The library would take it for a module, and log nothing else.
    let directives = directives.split(',').map(|it| if it.eq_ignore_ascii_case("warning") { "warn" } else { it });
    let directives = &Vec::from_iter(directives).join(",");
    let suffixes = directives.split(',').filter_map(|directive| directive.trim().strip_prefix(CONTROLLERS));
    let implied = suffixes
        .filter(|suffix| !suffix.starts_with("::"))
        .flat_map(|suffix| SHARED_MODULES.map(|module| format!("holdfast::{module}{suffix},")));
    let renamed = directives.split(',').filter_map(with_present_path).map(|directive| directive + ",");
    // Of two directives for one target, the later one wins.
    EnvFilter::builder().parse(implied.chain(renamed).collect::<String>() + directives).ok()
}

/// Returns the directive with the present path of the module that it names, if that has changed.
fn with_present_path(directive: &str) -> Option<String> {
    // The table is sorted, so the last match is the longest.
    RENAMED.iter().rev().find_map(|(former, present)| {
        let rest = directive.trim_start().strip_prefix("holdfast::")?.strip_prefix(former)?;
        (rest.is_empty() || rest.starts_with([':', '=', '['])).then(|| format!("holdfast::{present}{rest}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directive_for_all_controllers_covers_shared_modules_without_their_own() {
        let parsed = |directives| parse(directives).expect("valid").to_string();
        let filter = parsed("holdfast::pods=warn,holdfast::controllers=debug");
        assert!(filter.contains("holdfast::reconciler=debug") && !filter.contains("holdfast::pods=debug"), "{filter}");
        assert_eq!(parsed("holdfast::controllers::topology=debug"), "holdfast::controllers::topology=debug");
    }

    #[test]
    fn the_log_levels_of_a_cluster_work_in_any_letter_case() {
        for (given, meant) in [("INFO", "info"), ("Debug", "debug"), ("warning", "warn"), ("WARNING", "warn")] {
            assert_eq!(parse(&format!("{given},kube=warn")).expect("valid").to_string(), format!("kube=warn,{meant}"));
        }
    }

    #[test]
    fn a_former_path_names_the_present_module() {
        for (former, present) in RENAMED {
            let filter = parse(&format!("info,holdfast::{former}=debug")).expect("valid").to_string();
            assert!(filter.contains(&format!("holdfast::{present}=debug")), "{filter}");
            let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(present.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{present}");
        }
    }
}
