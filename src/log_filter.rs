//! Builds the operator's log filter from `RUST_LOG`.

use tracing_subscriber::EnvFilter;

const DEFAULT: &str = "info,kube=warn,kube_client::client::builder=off";
const CONTROLLERS: &str = "holdfast::controllers";
/// The modules that work for all controllers. A directive for [`CONTROLLERS`] covers them too.
pub const SHARED_MODULES: [&str; 7] =
    ["backup_recovery", "cluster_view", "pods", "secrets", "resources", "reconciler", "formats"];

/// The default filter applies if the variable is absent or invalid.
pub fn from_env() -> EnvFilter {
    let given = std::env::var(EnvFilter::DEFAULT_ENV).ok();
    given.and_then(|directives| parse(&directives)).unwrap_or_else(|| DEFAULT.into())
}

fn parse(directives: &str) -> Option<EnvFilter> {
    let suffixes = directives.split(',').filter_map(|directive| directive.trim().strip_prefix(CONTROLLERS));
    let implied = suffixes
        .filter(|suffix| !suffix.starts_with("::"))
        .flat_map(|suffix| SHARED_MODULES.map(|module| format!("holdfast::{module}{suffix},")));
    // Of two directives for one target, the later one wins.
    EnvFilter::builder().parse(implied.collect::<String>() + directives).ok()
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
}
