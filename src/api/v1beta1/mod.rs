//! Version `holdfast.dev/v1beta1` of the CRDs, which adds stricter validation rules to the schemas of `v1alpha1`.
//!
//! The rules reject specs that cannot work. This version has no Rust types. Objects are stored, and read and written by
//! the operator and the plugin, as `v1alpha1`: so the CRDs of the previous release can be put back, and no rule of this
//! version can reject a write of a status.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};

mod authentication_rules;
mod cluster_rules;
mod format_rules;
mod ratcheting_cel_rule;
mod topology_rules;

use ratcheting_cel_rule::Rule;

pub const API_VERSION: &str = "holdfast.dev/v1beta1";

fn rules() -> Vec<Rule> {
    [format_rules::rules(), cluster_rules::rules(), authentication_rules::rules(), topology_rules::rules()]
        .into_iter()
        .flatten()
        .collect()
}

/// Adds this version to a CRD of `v1alpha1`, and moves the descriptions of the fields here. With two copies of them, a
/// client-side `kubectl apply` could not keep the CRD in its annotation.
pub fn added_to(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let (kind, rules) = (&crd.spec.names.kind, rules());
    let Some(alpha) = crd.spec.versions.first_mut() else { return crd };
    let mut beta = alpha.clone();
    (beta.name, beta.storage) = ("v1beta1".into(), false);
    if let Some(root) = beta.schema.as_mut().and_then(|it| it.open_api_v3_schema.as_mut()) {
        visit(root, kind, &mut |schema, path| {
            rules.iter().filter(|rule| rule.applies_to(path)).for_each(|rule| rule.add_to(schema, path));
        });
    }
    if let Some(root) = alpha.schema.as_mut().and_then(|it| it.open_api_v3_schema.as_mut()) {
        let summary = root.description.take().unwrap_or_default();
        visit(root, kind, &mut |schema, _| schema.description = None);
        root.description = Some(format!("{summary} {API_VERSION} has the same fields, and describes them."));
    }
    crd.spec.versions.push(beta);
    crd
}

/// Calls `see` with each schema and its path, such as `Kind.spec.list[].map{}`.
fn visit(schema: &mut JSONSchemaProps, path: &str, see: &mut impl FnMut(&mut JSONSchemaProps, &str)) {
    see(schema, path);
    for (name, field) in schema.properties.iter_mut().flatten() {
        visit(field, &format!("{path}.{name}"), see);
    }
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut schema.items {
        visit(item, &format!("{path}[]"), see);
    }
    if let Some(JSONSchemaPropsOrBool::Schema(value)) = &mut schema.additional_properties {
        visit(value, &format!("{path}{{}}"), see);
    }
}
