//! The values that seeds try for the fields of the spec. They are in `spec_values.txt`.

use std::sync::LazyLock;

use holdfast::api::v1alpha1::{MessageQueueCluster, MessageQueueClusterSpec};
use kube::CustomResourceExt;
use serde_json::{Value, json};

use super::model::yaml;
use crate::fake_admission::{entries, items};

struct Edit {
    topic: &'static str,
    text: &'static str,
    patch: Value,
    is_bad: bool,
}

static EDITS: LazyLock<Vec<Edit>> = LazyLock::new(|| {
    let (mut topic, mut edits) = ("", Vec::new());
    for line in include_str!("spec_values.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let text = line.trim_start_matches("! ");
        match line.strip_prefix('[') {
            Some(heading) => topic = heading.trim_end_matches(']'),
            None => edits.push(Edit { topic, text, patch: yaml(text), is_bad: text != line }),
        }
    }
    edits
});

pub fn edits(topic: &str) -> Vec<&'static str> {
    EDITS.iter().filter(|edit| edit.topic == topic).map(|edit| edit.text).collect()
}

/// Does the spec have all values of an edit that may not work?
pub fn has_bad_value(spec: &Value) -> bool {
    fn has(spec: &Value, patch: &Value) -> bool {
        if patch.is_object() { entries(patch).all(|(key, value)| has(&spec[key], value)) } else { spec == patch }
    }
    EDITS.iter().any(|edit| edit.is_bad && has(spec, &edit.patch))
}

/// The fields below `path` that none of `values` sets.
fn untried(path: &str, schema: &Value, values: &[&Value]) -> Vec<String> {
    if values.is_empty() {
        return vec![path.to_owned()];
    }
    if schema["type"] == "array" {
        return untried(path, &schema["items"], &Vec::from_iter(values.iter().flat_map(|list| items(list))));
    }
    let below = |(name, schema): (&String, &Value)| {
        let values = Vec::from_iter(values.iter().map(|value| &value[name]).filter(|value| !value.is_null()));
        untried(&format!("{path}.{name}"), schema, &values)
    };
    entries(&schema["properties"]).flat_map(below).collect()
}

#[test]
fn every_field_of_the_spec_has_a_value_to_try() {
    let crd = json!(MessageQueueCluster::crd());
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    assert!(untried("spec", schema, &[&json!({})]).contains(&"spec.members".to_owned()));
    let untried = untried("spec", schema, &Vec::from_iter(EDITS.iter().map(|edit| &edit.patch)));
    assert!(untried.is_empty(), "add values for these to spec_values.txt: {untried:#?}");
    for edit in EDITS.iter().filter(|edit| !edit.text.contains("null")) {
        let parsed = serde_json::from_value::<MessageQueueClusterSpec>(edit.patch.clone());
        assert!(parsed.is_ok(), "{}: {parsed:?}", edit.text);
    }
}
