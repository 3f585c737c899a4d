//! Checks that no controller imports from another controller's module. What several controllers need stands beside
//! `src/controllers`, in layers.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use holdfast::log_filter::SHARED_MODULES;

/// The folders of `src`, from top to bottom. Each uses only later ones, and the modules that are not listed use none.
const LAYERS: [&str; 8] =
    ["controllers", "backup_recovery", "cluster_view", "pods", "secrets", "resources", "reconciler", "formats"];

/// The files that use a higher layer all the same.
const UPWARD: [(&str, &str); 1] = [
    // The context stores what `observe` remembers between passes, in types whose fields are private to it.
    ("reconciler/reconcile_state.rs", "cluster_view"),
];

/// Who uses which kind's module all the same.
const EXCEPTIONS: [(&str, &str); 2] = [
    // Topology is no `Kind`, so it is started by name.
    ("mod.rs", "topology"),
    // A cluster's pass releases the holds of deleted backups, which have no passes any more.
    ("messagequeuecluster", "messagequeuebackup"),
];

fn files(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| files(entry.expect("an entry").path())).collect(),
        Err(_) => vec![path],
    }
}

/// The path below `src` and the text of each file of the library.
fn sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let source = |file: &PathBuf| {
        let path = file.strip_prefix(&root).expect("a file below it").to_string_lossy().into_owned();
        (path, fs::read_to_string(file).expect("text"))
    };
    files(root.clone()).iter().map(source).filter(|(path, _)| path != "main.rs").collect()
}

fn first_segment(path: &str) -> &str {
    path.split('/').next().unwrap_or(path)
}

#[test]
fn nothing_uses_the_module_of_another_kind() {
    let sources = sources();
    let in_controllers = sources.iter().filter_map(|(path, _)| path.strip_prefix("controllers/"));
    let kinds: BTreeSet<&str> = in_controllers.map(first_segment).filter(|name| *name != "mod.rs").collect();
    assert_eq!(kinds.len(), 6, "src/controllers has only a folder for each controller: {kinds:?}");
    let mut found = BTreeSet::new();
    for (path, text) in sources.iter().filter(|(path, _)| LAYERS.contains(&first_segment(path))) {
        let module = first_segment(path.trim_start_matches("controllers/"));
        // The API has a module `topology` too.
        let text = text.replace("v1alpha1::topology::", "");
        let used = kinds.iter().filter(|kind| module != **kind && text.contains(&format!("{kind}::")));
        found.extend(used.map(|kind| (module, *kind)));
    }
    assert_eq!(found, EXCEPTIONS.into(), "move what is shared out of the kind's module");
}

#[test]
fn no_layer_uses_a_higher_one() {
    let sources = sources();
    let mut found = BTreeSet::new();
    // The log filter names modules only in strings.
    for (path, text) in sources.iter().filter(|(path, _)| path != "log_filter.rs") {
        let code: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let is_used = |layer: &&str| code.contains(&format!("{layer}::"));
        let higher = LAYERS.into_iter().take_while(|layer| *layer != first_segment(path));
        found.extend(higher.filter(is_used).map(|layer| (path.as_str(), layer)));
    }
    assert_eq!(found, UPWARD.into(), "move what is shared to a lower layer");
}

#[test]
fn the_log_filter_knows_all_shared_layers() {
    assert_eq!(SHARED_MODULES, LAYERS[1..]);
}
