//! The CRDs in `crds/`, in the Helm chart and in `charts/install.yaml` match the code.

use holdfast::api::v1alpha1::{CrdSet, custom_resource_definitions};

/// `kubectl apply` keeps the object as JSON in an annotation, and all annotations may have 256 KiB.
const TOO_LARGE_FOR_CLIENT_SIDE_APPLY_BYTES: usize = 250_000;

const REGENERATE: &str = "run `make crds`";

fn documents() -> Vec<(String, String)> {
    CrdSet::ALL.into_iter().flat_map(|set| set.documents().expect("YAML")).collect()
}

fn read(path: &str) -> String {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}; {REGENERATE}", path.display()))
}

#[test]
fn crd_files_match_the_generated_ones() {
    for (name, text) in documents() {
        assert!(read(&format!("crds/{name}")) == text, "crds/{name} is stale; {REGENERATE}");
    }
}

#[test]
fn the_chart_installs_the_same_crds() {
    for set in CrdSet::ALL {
        let (path, expected) = set.chart_template(&set.documents().expect("YAML"));
        assert!(read(&format!("charts/holdfast/{path}")) == expected, "the chart's {path} is stale; {REGENERATE}");
    }
}

#[test]
fn the_chart_has_the_version_of_the_programs() {
    let chart = read("charts/holdfast/Chart.yaml");
    for key in ["version", "appVersion"] {
        let line = format!("{key}: {}", env!("CARGO_PKG_VERSION"));
        assert!(chart.lines().any(|it| it == line), "Chart.yaml lacks `{line}`; {REGENERATE}");
    }
}

/// Helm may change a CRD's metadata, but no other field. Unlike the comparison of the whole manifest, this test runs
/// without Helm.
#[test]
fn the_plain_manifest_installs_the_same_crds() {
    let manifest = read("charts/install.yaml");
    for (name, text) in CrdSet::Required.documents().expect("YAML") {
        let (_, rest) = text.split_once("metadata:\n").expect("metadata");
        assert!(
            manifest.contains(rest),
            "charts/install.yaml has another {name} than crds/; run `make crds` with Helm"
        );
    }
}

/// Without the tolerations, Kubernetes keeps a pod on an unreachable node for five minutes.
#[test]
fn operator_pods_leave_an_unreachable_node_after_30_seconds() {
    let manifest = read("charts/install.yaml");
    let (_, deployment) = manifest.split_once("\nkind: Deployment\n").expect("a Deployment");
    let deployment = deployment.split("\n---").next().expect("its text");
    assert!(deployment.contains("\n  replicas: 2\n"), "nobody stands by");
    assert!(deployment.contains("topologyKey: kubernetes.io/hostname"), "both may run on one node");
    for key in ["not-ready", "unreachable"] {
        let toleration = deployment.split("- ").find(|it| it.contains(&format!("node.kubernetes.io/{key}")));
        assert!(toleration.is_some_and(|it| it.contains("tolerationSeconds: 30")), "{key}: {toleration:?}");
    }
}

#[test]
fn each_crd_is_small_enough_for_plain_kubectl_apply() {
    for crd in CrdSet::ALL.into_iter().flat_map(CrdSet::definitions) {
        // Go writes each of these characters as six.
        let size = serde_json::json!(crd).to_string().replace(['&', '<', '>'], r"\u0000").len();
        assert!(size < TOO_LARGE_FOR_CLIENT_SIDE_APPLY_BYTES, "{} has {size} bytes", crd.spec.names.kind);
    }
}

/// `kubectl explain` and `docs/reference.md` show the newest version. `v1alpha1` omits descriptions to save space.
#[test]
fn every_field_has_a_description() {
    let mut missing = Vec::new();
    for crd in CrdSet::ALL.into_iter().flat_map(CrdSet::definitions) {
        let schema = serde_json::json!(crd.spec.versions.last().expect("a version").schema);
        collect_undescribed(&schema["openAPIV3Schema"], &crd.spec.names.kind, &mut missing);
    }
    assert!(missing.is_empty(), "these fields need a doc comment in src/api: {missing:#?}");
}

#[test]
fn missing_descriptions_are_found_in_lists_and_maps() {
    let schema = serde_json::json!({ "properties": {
        "list": { "description": "x", "items": { "properties": { "absent": {} } } },
        "map": { "description": "x", "additionalProperties": { "properties": { "blank": { "description": " " } } } },
    }});
    let mut missing = Vec::new();
    collect_undescribed(&schema, "spec", &mut missing);
    assert_eq!(missing, ["spec.list[].absent", "spec.map[].blank"]);
}

fn collect_undescribed(schema: &serde_json::Value, path: &str, missing: &mut Vec<String>) {
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        if field["description"].as_str().is_none_or(|text| text.trim().is_empty()) {
            missing.push(path.clone());
        }
        collect_undescribed(field, &path, missing);
    }
    for element in ["items", "additionalProperties"].into_iter().filter_map(|key| schema.get(key)) {
        collect_undescribed(element, &format!("{path}[]"), missing);
    }
}

/// Without a webhook, a field or default that only one version has would be lost, or show as drift.
#[test]
fn the_versions_differ_only_in_rules_and_descriptions() {
    fn shape(mut value: serde_json::Value) -> serde_json::Value {
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|key, it| key != "x-kubernetes-validations" && !(key == "description" && it.is_string()));
            fields.values_mut().for_each(|it| *it = shape(it.take()));
        }
        value
    }
    for crd in CrdSet::ALL.into_iter().flat_map(CrdSet::definitions) {
        let versions = &crd.spec.versions;
        let roles = Vec::from_iter(versions.iter().map(|it| (it.name.as_str(), it.served, it.storage)));
        assert_eq!(roles, [("v1alpha1", true, true), ("v1beta1", true, false)]);
        let [alpha, beta] = [0, 1].map(|at| shape(serde_json::json!(versions[at].schema)));
        assert!(alpha == beta && versions[0].subresources == versions[1].subresources, "{}", crd.spec.names.kind);
    }
}

#[test]
fn a_new_objects_default_status_is_pending() {
    for (name, text) in documents() {
        let at = text.find("          status:\n            default:").unwrap_or_else(|| panic!("{name}: no default"));
        assert!(text[at..].contains("reason: Pending"), "{name}");
    }
}

/// The rule belongs to a type that is flattened into a backup's spec, and relies on the defaults of `volumeSnapshot`.
#[test]
fn backups_and_schedules_refuse_options_of_snapshots_with_method_archive() {
    let crds = custom_resource_definitions();
    let spec = |kind: &str| {
        let crd = crds.iter().find(|crd| crd.spec.names.kind == kind).expect("a known kind");
        serde_json::json!(crd.spec.versions[0].schema)["openAPIV3Schema"]["properties"]["spec"].take()
    };
    for template in [spec("MessageQueueBackup"), spec("MessageQueueBackupSchedule")["properties"]["backup"].take()] {
        let rules = template["x-kubernetes-validations"].to_string();
        let options = &template["properties"]["volumeSnapshot"];
        for name in options["properties"].as_object().expect("options").keys() {
            let test = match options["default"][name].as_str() {
                Some(default) => format!("self.volumeSnapshot.{name} != '{default}'"),
                None => format!("has(self.volumeSnapshot.{name})"),
            };
            assert!(rules.contains(&test), "{test} in {rules}");
        }
    }
}

/// The API server estimates the cost of CEL rules from the maximum lengths, and refuses rules over values of unlimited
/// length.
#[test]
fn every_list_map_and_string_in_a_spec_has_a_maximum_length() {
    for crd in CrdSet::ALL.into_iter().flat_map(CrdSet::definitions) {
        for version in &crd.spec.versions {
            let schema = serde_json::to_value(version.schema.as_ref().expect("a schema")).expect("JSON");
            let mut unbounded = Vec::new();
            collect(&schema["openAPIV3Schema"]["properties"]["spec"], "spec", &mut unbounded);
            // Kubernetes defines these types, and checks the values where they are used.
            unbounded.retain(|path| {
                path != "spec.imagePullSecrets[].name"
                    && path != "spec.listeners.service.annotations{}"
                    && !path.starts_with("spec.topology.selectedNamespaces.selector.")
            });
            assert_eq!(unbounded, Vec::<String>::new());
        }
    }
}

fn collect(schema: &serde_json::Value, path: &str, unbounded: &mut Vec<String>) {
    let has = |key: &str| !schema[key].is_null();
    match schema["type"].as_str() {
        Some("string") if !has("maxLength") && !has("enum") => unbounded.push(path.into()),
        Some("array") if !has("maxItems") => unbounded.push(path.into()),
        Some("integer") if !has("maximum") => unbounded.push(path.into()),
        _ => {}
    }
    if let Some(items) = schema.get("items") {
        collect(items, &format!("{path}[]"), unbounded);
    }
    if let Some(values) = schema.get("additionalProperties").filter(|v| v.is_object()) {
        if !has("maxProperties") {
            unbounded.push(path.into());
        }
        collect(values, &format!("{path}{{}}"), unbounded);
    }
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        collect(property, &format!("{path}.{name}"), unbounded);
    }
}

/// `charts/install.yaml` is for users without Helm. `HOLDFAST_REGENERATE=1` writes it again.
#[test]
fn the_plain_manifest_matches_the_rendered_chart() {
    let Some(rendered) = rendered_chart() else {
        holdfast_support::skip("Helm, which `.ci/install helm` installs");
        return;
    };
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("charts/install.yaml");
    if std::env::var_os("HOLDFAST_REGENERATE").is_some() {
        std::fs::write(&path, &rendered).expect("written");
    }
    assert!(read("charts/install.yaml") == rendered, "charts/install.yaml is stale; run `make crds`");
}

fn rendered_chart() -> Option<String> {
    let cache = std::env::var("HOLDFAST_CACHE")
        .or_else(|_| std::env::var("HOME").map(|home| format!("{home}/.cache/holdfast")))
        .ok();
    let programs = [cache.map(|c| format!("{c}/bin/helm")), Some("helm".into())];
    let args = ["template", "holdfast", "charts/holdfast", "--namespace=holdfast-system"];
    let run = |program: String| {
        std::process::Command::new(program).args(args).current_dir(env!("CARGO_MANIFEST_DIR")).output().ok()
    };
    let output = programs.into_iter().flatten().find_map(run)?;
    assert!(output.status.success(), "helm: {}", String::from_utf8_lossy(&output.stderr));
    let head = "# Generated by `helm template` from charts/holdfast: the operator and its CRDs, for kubectl apply -f.\n\
                apiVersion: v1\nkind: Namespace\nmetadata:\n  name: holdfast-system\n";
    // Some versions of Helm leave an empty line between the documents.
    let documents = String::from_utf8_lossy(&output.stdout).replace("\n\n---\n", "\n---\n");
    Some(format!("{head}{documents}"))
}

#[test]
fn printing_into_a_closed_pipe_ends_quietly() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut operator = std::process::Command::new(env!("CARGO_BIN_EXE_holdfast-operator"));
    let output = operator.arg("crds").stdout(writer).output().expect("started");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
