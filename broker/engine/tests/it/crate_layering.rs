//! Holds the folders of `broker/` to one order: a crate uses only crates of its own folder or of a lower one.

#![allow(clippy::disallowed_methods, reason = "the manifests are files")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// From the top to the bottom.
const LAYERS: [&str; 9] = ["sim", "program", "engine", "backup", "protocols", "state", "journal", "wire", "os"];

struct Crate {
    /// The index of its folder in [`LAYERS`].
    layer: usize,
    manifest: String,
}

fn broker() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect()
}

fn crates() -> BTreeMap<String, Crate> {
    let mut crates = BTreeMap::new();
    for top in subfolders(&broker()) {
        for folder in subfolders(&top).iter().chain([&top]) {
            let Ok(manifest) = fs::read_to_string(folder.join("Cargo.toml")) else { continue };
            let layer = LAYERS.iter().position(|name| top.ends_with(name));
            let layer = layer.unwrap_or_else(|| panic!("add {} to LAYERS", top.display()));
            let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
            crates.insert(name.trim_matches('"').to_owned(), Crate { layer, manifest });
        }
    }
    crates
}

/// Dependencies of tests count too.
fn upward_dependencies(crates: &BTreeMap<String, Crate>) -> Vec<String> {
    let mut found = Vec::new();
    for (name, user) in crates {
        let keys = user.manifest.lines().filter_map(|line| line.split([' ', '.', '=']).next());
        let higher = keys.filter(|key| crates.get(*key).is_some_and(|used| used.layer < user.layer));
        found.extend(higher.map(|used| format!("{name} uses {used}")));
    }
    found
}

#[test]
fn no_crate_uses_a_higher_layer() {
    assert_eq!(upward_dependencies(&crates()), [] as [&str; 0]);
}

#[test]
fn a_use_of_a_higher_layer_is_found() {
    let mut crates = crates();
    crates.get_mut("holdfast-journal").unwrap().manifest += "holdfast-machines = { workspace = true }\n";
    assert_eq!(upward_dependencies(&crates), ["holdfast-journal uses holdfast-machines"]);
}

#[test]
fn the_diagram_shows_the_same_order() {
    let page = fs::read_to_string(broker().join("../docs/internals/architecture.md")).unwrap();
    let diagram = page.split("```").nth(1).unwrap();
    let first_words = diagram.split('│').filter_map(|cell| cell.split_whitespace().next());
    assert_eq!(first_words.filter_map(|word| word.strip_suffix('/')).collect::<Vec<_>>(), LAYERS);
}
