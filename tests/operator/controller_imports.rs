//! The module of a kind is its own. What several controllers need stands beside them in `src/controllers`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// Who uses which kind's module all the same.
const EXCEPTIONS: [(&str, &str); 1] = [
    // A cluster's pass releases the holds of deleted backups, which have no passes any more.
    ("messagequeuecluster", "messagequeuebackup"),
];

fn files(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| files(entry.expect("an entry").path())).collect(),
        Err(_) => vec![path],
    }
}

#[test]
fn nothing_uses_the_module_of_another_kind() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/controllers");
    let source = |file: &PathBuf| {
        let top = file.strip_prefix(&root).expect("a file below it").iter().next().expect("a name");
        (top.to_string_lossy().trim_end_matches(".rs").to_owned(), fs::read_to_string(file).expect("text"))
    };
    let sources: Vec<(String, String)> = files(root.clone()).iter().map(source).collect();
    let is_kind = |(module, text): &&(String, String)| module != "runner" && text.contains(" Kind for ");
    let kinds: BTreeSet<&str> = sources.iter().filter(is_kind).map(|(module, _)| module.as_str()).collect();
    let mut found = BTreeSet::new();
    for (module, text) in &sources {
        let used = kinds.iter().filter(|kind| module != **kind && text.contains(&format!("{kind}::")));
        found.extend(used.map(|kind| (module.as_str(), *kind)));
    }
    assert_eq!(found, EXCEPTIONS.into(), "move what is shared out of the kind's module");
}
