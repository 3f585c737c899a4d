//! Hand-written CRD schemas for what schemars cannot derive, such as free-form objects, quantities and the default
//! status.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps,
};
use kube::CustomResourceExt;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::json;

use super::{
    ConditionType, MessageQueueBackup, MessageQueueBackupSchedule, MessageQueueCluster, MessageQueueRecovery,
    MessageQueueRestore, Reason, topology,
};
use crate::api::v1beta1;

/// An object whose fields the API server does not prune.
pub fn free_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// Resource names and quantities: `cpu: 2`, `cpu: 500m`, `memory: 1Gi`.
pub fn quantities(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 20,
        "additionalProperties": {
            "x-kubernetes-int-or-string": true,
            "pattern": r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$"
        }
    })
}

/// Up to 50 labels.
pub fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 50,
        "additionalProperties": { "type": "string", "maxLength": 63 }
    })
}

/// Up to 50 annotations, which together stay below the 256 KiB that Kubernetes allows an object if they are ASCII.
pub fn annotations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 50,
        "additionalProperties": { "type": "string", "maxLength": 4096 }
    })
}

/// Roles or groups, each with its scopes.
pub fn scope_lists(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 1000,
        "additionalProperties": { "type": "array", "maxItems": 200, "items": { "type": "string", "maxLength": 1024 } }
    })
}

/// The CRDs that the operator cannot run without, as installed.
pub fn custom_resource_definitions() -> Vec<CustomResourceDefinition> {
    let kinds = [
        MessageQueueCluster::crd(),
        MessageQueueBackup::crd(),
        MessageQueueBackupSchedule::crd(),
        MessageQueueRestore::crd(),
        MessageQueueRecovery::crd(),
    ];
    kinds.map(with_status_default).map(v1beta1::added_to).into()
}

/// New objects begin with `Ready=Unknown`, so that `kubectl wait` and kstatus do not take them for finished.
fn with_status_default(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let waiting = json!({ "conditions": [{
        "type": ConditionType::Ready.to_string(),
        "status": "Unknown",
        "reason": Reason::Pending.to_string(),
        "message": "Waiting for the operator",
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    }]});
    for version in &mut crd.spec.versions {
        if let Some(status) = status_schema(version.schema.as_mut().and_then(|s| s.open_api_v3_schema.as_mut())) {
            status.default = Some(JSON(waiting.clone()));
        }
    }
    crd
}

fn status_schema(root: Option<&mut JSONSchemaProps>) -> Option<&mut JSONSchemaProps> {
    root?.properties.as_mut()?.get_mut("status")
}

/// CRDs that are installed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrdSet {
    Required,
    /// Queues, users and the like. They are optional, since another operator may have kinds of the same names.
    Topology,
}

impl CrdSet {
    pub const ALL: [Self; 2] = [Self::Required, Self::Topology];

    pub fn definitions(self) -> Vec<CustomResourceDefinition> {
        match self {
            Self::Required => custom_resource_definitions(),
            Self::Topology => topology::definitions().map(with_status_default).map(v1beta1::added_to).into(),
        }
    }

    pub fn plurals(self) -> Vec<String> {
        self.definitions().into_iter().map(|crd| crd.spec.names.plural).collect()
    }

    /// The path below `crds/`, and the YAML, of each.
    pub fn documents(self) -> Result<Vec<(String, String)>, serde_saphyr::SerializeError> {
        let folder = if self == Self::Topology { "topology/" } else { "" };
        let document = |crd: &CustomResourceDefinition| {
            let name = format!("{folder}{}.{}.yaml", crd.spec.group, crd.spec.names.plural);
            serde_saphyr::to_string(crd).map(|text| (name, text))
        };
        self.definitions().iter().map(document).collect()
    }

    /// The path in the chart, and the text, of a Helm template with these `documents`. `crds.enabled` includes them;
    /// `crds.keep` keeps them when the release is deleted, since deleting a CRD deletes all its objects.
    pub fn chart_template(self, documents: &[(String, String)]) -> (&'static str, String) {
        let (path, condition) = match self {
            Self::Required => ("templates/crds.yaml", ".Values.crds.enabled"),
            Self::Topology => ("templates/crds-topology.yaml", "and .Values.crds.enabled (.Values.topology).enabled"),
        };
        let mut text = String::from("{{- /* Generated from ../../../crds by `make crds`. */ -}}\n{{- if ");
        text.push_str(condition);
        text.push_str(" }}\n");
        for (_, document) in documents {
            let annotated = document.replacen(
                "metadata:\n",
                "metadata:\n  annotations:\n    {{- if .Values.crds.keep }}\n    helm.sh/resource-policy: keep\n    {{- end }}\n    holdfast.dev/chart: {{ .Chart.Version | quote }}\n",
                1,
            );
            text.push_str("---\n");
            text.push_str(&annotated);
        }
        text.push_str("{{- end }}\n");
        (path, text)
    }
}
