//! The examples, and the manifests of released versions, fit the present schemas: no field is refused or dropped.

use std::path::{Path, PathBuf};

use holdfast::api::v1alpha1::CrdSet;
use serde_json::Value;

/// Collects the places of values that the schema would refuse or drop.
fn unknown(value: &Value, schema: &Value, place: &str, found: &mut Vec<String>) {
    if schema["x-kubernetes-preserve-unknown-fields"] == true || schema["x-kubernetes-int-or-string"] == true {
        return;
    }
    let is_allowed = schema["enum"].as_array().is_none_or(|allowed| allowed.contains(value));
    match (value, schema["type"].as_str()) {
        (Value::Object(fields), Some("object")) => {
            for (name, value) in fields {
                let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
                unknown(value, schema, &format!("{place}.{name}"), found);
            }
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            found.extend(
                required.filter(|name| !fields.contains_key(*name)).map(|name| format!("{place} lacks {name}")),
            );
        }
        (Value::Array(items), Some("array")) => items.iter().for_each(|it| unknown(it, &schema["items"], place, found)),
        (Value::String(_), Some("string"))
        | (Value::Number(_), Some("integer"))
        | (Value::Bool(_), Some("boolean"))
            if is_allowed => {}
        _ => found.push(place.to_owned()),
    }
}

fn entries(folder: &str) -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).expect("a folder");
    entries.map(|entry| entry.expect("an entry").path())
}

#[test]
fn manifests_of_released_versions_fit_the_present_schemas() {
    let files = entries("tests/released").map(|release| release.join("manifests.yaml"));
    assert_fit(files.filter(|file| file.exists()));
}

#[test]
fn the_examples_fit_the_schemas() {
    let folders = ["docs/examples", "docs/examples/team", "docs/examples/topology", "docs/examples/gitops/orders"];
    assert_fit(folders.into_iter().flat_map(entries).filter(|path| path.is_file()));
}

fn assert_fit(files: impl Iterator<Item = PathBuf>) {
    let crds: Vec<_> = CrdSet::ALL.into_iter().flat_map(CrdSet::definitions).collect();
    let texts: Vec<String> = files.map(|file| std::fs::read_to_string(file).expect("a file")).collect();
    assert!(texts.len() >= 2, "files are missing");
    let mut found = Vec::new();
    for document in texts.iter().flat_map(|text| text.split("\n---\n")) {
        let manifest: Value = serde_saphyr::from_str(document).expect("YAML");
        if !manifest["apiVersion"].as_str().expect("an apiVersion").starts_with("holdfast.dev/") {
            continue;
        }
        let crd = crds.iter().find(|crd| manifest["kind"] == crd.spec.names.kind).expect("a known kind");
        let version = crd.spec.versions.iter().find(|it| manifest["apiVersion"] == format!("holdfast.dev/{}", it.name));
        let schema = serde_json::to_value(&version.expect("a served version").schema).expect("JSON");
        unknown(&manifest["spec"], &schema["openAPIV3Schema"]["properties"]["spec"], &crd.spec.names.kind, &mut found);
    }
    assert_eq!(found, Vec::<String>::new());
}

#[test]
fn a_log_level_in_capitals_is_accepted_and_means_the_same() {
    let crds = CrdSet::Required.definitions();
    let crd = crds.iter().find(|crd| crd.spec.names.kind == "MessageQueueCluster").expect("the CRD");
    let parsed = |level: &str| crate::golden::cluster(serde_json::json!({ "logLevel": level })).spec.log_level;
    for version in &crd.spec.versions {
        let schema = serde_json::to_value(&version.schema).expect("JSON");
        let field = &schema["openAPIV3Schema"]["properties"]["spec"]["properties"]["logLevel"];
        let levels = Vec::from_iter(field["enum"].as_array().expect("values").iter().filter_map(Value::as_str));
        assert!(levels.contains(&"INFO"), "{levels:?}");
        for level in levels {
            assert_eq!(parsed(level), parsed(&level.to_lowercase()));
        }
    }
}
