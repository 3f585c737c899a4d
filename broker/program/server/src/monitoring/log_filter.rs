//! Parses the log filter in `RUST_LOG`.
//!
//! A filter may name the whole program as `holdfast_node`, and one component as `holdfast_node::peers`, although the
//! code that logs is in other crates.

use tracing_subscriber::EnvFilter;

use super::renamed_log_targets::with_present_path;

const PROGRAM: &str = "holdfast_node";
/// The crates that [`PROGRAM`] stands for.
const CRATES: [&str; 3] = ["holdfast_server", "holdfast_management", "holdfast_commands"];
/// The names of parts after `holdfast_node::`, and the modules of 0.4.0 that they stand for.
const PARTS: [(&str, &str); 21] = [
    ("admin", "holdfast_server::admin"),
    ("clients", "holdfast_server::network::clients"),
    ("core", "holdfast_server::threads::core"),
    ("data_dir", "holdfast_server::storage::data_dir"),
    ("descriptors", "holdfast_server::network::descriptors"),
    ("hold_reading", "holdfast_server::backup::hold_reading"),
    ("holds", "holdfast_server::backup::holds"),
    ("http_server", "holdfast_server::network::http_server"),
    ("journal_replacement", "holdfast_server::storage::journal_replacement"),
    ("journal_thread", "holdfast_server::storage::journal_thread"),
    ("listen", "holdfast_server::network::listen"),
    ("logging", "holdfast_server::monitoring::logging"),
    ("management::caller", "holdfast_management::requests::caller"),
    ("management::definition_files", "holdfast_management::definitions::files"),
    ("management", "holdfast_management"),
    ("peers", "holdfast_server::network::peers"),
    ("read_retries", "holdfast_server::storage::read_retries"),
    ("recovery_dirs", "holdfast_server::recovery::dirs"),
    ("renewal", "holdfast_server::security::renewal"),
    ("restored_journal", "holdfast_server::backup::restored_journal"),
    ("run", "holdfast_server::run"),
];

/// Other names of crates, which filters may use.
const ALIASES: [(&str, &str); 2] = [("holdfast_member", "holdfast_server"), ("holdfast_offline", "holdfast_recovery")];

/// Returns `None` if the text is no filter.
pub(super) fn parse(text: &str) -> Option<EnvFilter> {
    let with_both_paths = |directive: String| with_present_path(&directive).into_iter().chain([directive]);
    let directives: Vec<String> = text.split(',').flat_map(for_modules).flat_map(with_both_paths).collect();
    EnvFilter::builder().parse(directives.join(",")).ok()
}

/// Returns a directive such as `holdfast_node::peers=debug`, and the same for the modules that it stands for.
fn for_modules(directive: &str) -> Vec<String> {
    let mut all = vec![directive.to_owned()];
    all.extend(renamed(&ALIASES, directive.trim_start()));
    let Some(rest) = directive.trim_start().strip_prefix(PROGRAM) else { return all };
    match rest.strip_prefix("::") {
        None => all.extend(CRATES.map(|name| format!("{name}{rest}"))),
        Some(part) => all.extend(renamed(&PARTS, part)),
    }
    all
}

/// Replaces the name at the start of a directive by the module that it stands for.
fn renamed(names: &[(&str, &str)], directive: &str) -> Option<String> {
    names.iter().find_map(|(name, module)| Some(format!("{module}{}", directive.strip_prefix(name)?)))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::{Level, enabled};
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;
    use crate::monitoring::renamed_log_targets::RENAMED;

    /// Whether debug lines pass: those of links, of the admin API, of log-ins to the management API, of replicas.
    fn passing(text: &str) -> [bool; 4] {
        tracing::subscriber::with_default(tracing_subscriber::registry().with(parse(text).unwrap()), || {
            [
                enabled!(target: "holdfast_server::network::peers", Level::DEBUG),
                enabled!(target: "holdfast_server::admin::bootstrap_from_backup", Level::DEBUG),
                enabled!(target: "holdfast_management::request_guards::authentication", Level::DEBUG),
                enabled!(target: "holdfast_replica::host", Level::DEBUG),
            ]
        })
    }

    #[test]
    fn a_filter_names_the_program_or_its_parts() {
        let cases = [
            ("debug", [true, true, true, true]),
            ("info", [false, false, false, false]),
            ("holdfast_node", [true, true, true, false]),
            ("warn,holdfast_node=debug", [true, true, true, false]),
            ("debug,holdfast_node=off", [false, false, false, true]),
            ("holdfast_node::peers=debug,holdfast_node=warn", [true, false, false, false]),
            ("holdfast_node::admin::restore=debug", [false, true, false, false]),
            ("holdfast_node::management=debug", [false, false, true, false]),
            ("holdfast_node=debug,holdfast_node::management::caller=warn", [true, true, false, false]),
            ("holdfast_member::network=debug,holdfast_replica=debug", [true, false, false, true]),
        ];
        for (text, expected) in cases {
            assert_eq!(passing(text), expected, "{text}");
        }
        assert!(parse("holdfast_node=loud").is_none());
    }

    #[test]
    fn every_part_stands_for_a_module_that_exists() {
        let broker = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let parts = PARTS.map(|(_, module)| module);
        for former in parts.into_iter().chain(RENAMED.iter().map(|(former, _)| *former)) {
            let module = with_present_path(former).unwrap_or_else(|| former.to_owned());
            let (name, inside) = module.split_once("::").unwrap_or((&module, "lib"));
            let name = name.trim_start_matches("holdfast_");
            let folders = ["program", "backup", "state", ""].map(|layer| broker.join(layer).join(name));
            let folder = folders.iter().find(|folder| folder.is_dir()).unwrap();
            let path = folder.join("src").join(inside.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{module}");
        }
    }
}
