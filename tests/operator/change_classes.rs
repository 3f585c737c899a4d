//! Each field of a cluster's spec is live, restart or immutable.

use std::collections::BTreeMap;

use holdfast::{
    api::v1alpha1::MessageQueueCluster,
    cluster_view::{
        observe::{MemberFacts, ObservedCluster},
        validate::validate,
    },
};
use kube::CustomResourceExt;
use serde_json::{Value, json};

use crate::golden::{cluster, settings};

struct Field {
    path: String,
    /// Two specs that differ only in this field.
    specs: [Value; 2],
}

fn example(schema: &Value, variant: usize) -> Value {
    match schema["type"].as_str() {
        _ if schema["enum"].is_array() => schema["enum"][variant].clone(),
        Some("boolean") => json!(variant == 0),
        Some("integer") => json!(schema["minimum"].as_f64().unwrap_or(1.0) as i64 + variant as i64),
        Some("array") => json!([example(&schema["items"], variant)]),
        Some("object") if schema["properties"].is_null() => json!({ "memory": example(&Value::Null, variant) }),
        Some("object") => {
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            required.map(|name| (name, example(&schema["properties"][name], variant))).collect()
        }
        _ => json!(format!("{}Gi", variant + 1)),
    }
}

fn fields(schema: &Value, path: &str) -> Vec<Field> {
    let Some(properties) = schema["properties"].as_object() else {
        return vec![Field { path: path[1..].to_owned(), specs: [0, 1].map(|variant| example(schema, variant)) }];
    };
    let mut all = Vec::new();
    for (name, inner) in properties {
        let nest = |value| {
            let mut section = example(schema, 0);
            section[name] = value;
            section
        };
        all.extend(
            fields(inner, &format!("{path}.{name}")).into_iter().map(|it| Field { specs: it.specs.map(nest), ..it }),
        );
    }
    all
}

#[test]
fn each_field_has_one_class_and_no_live_field_restarts_a_pod() {
    let classes: BTreeMap<String, Vec<String>> =
        serde_saphyr::from_str(include_str!("../../src/api/change-classes.yaml")).expect("YAML");
    let crd = json!(MessageQueueCluster::crd());
    let fields = fields(&crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"], "");
    let covers = |entry: &str, path: &str| entry.strip_suffix('*').map_or(entry == path, |it| path.starts_with(it));
    for entry in classes.values().flatten() {
        assert!(fields.iter().any(|field| covers(entry, &field.path)), "{entry} is no field");
    }
    let member = MemberFacts { stateful_set: Some(Default::default()), ..MemberFacts::default() };
    let running = ObservedCluster { members: [(0, member)].into(), ..ObservedCluster::default() };
    for Field { path, specs } in fields {
        let found = Vec::from_iter(classes.keys().filter(|class| classes[*class].iter().any(|it| covers(it, &path))));
        assert_eq!(found.len(), 1, "give {path} one class in src/api/change-classes.yaml");
        if found[0] == "live" {
            let [one, other] = specs.map(|spec| validate(&cluster(spec), &running, &settings()).cluster.expect(&path));
            assert_eq!(one.restart_inputs(None, "leaf"), other.restart_inputs(None, "leaf"), "{path} is not live");
        }
    }
}
