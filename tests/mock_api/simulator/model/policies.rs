//! The rules that a platform team adds to the namespace.

use serde_json::{Value, json};

use super::{Model, yaml};
use crate::fake_admission::quotas;

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/";

impl Model {
    /// Adds an object that `EndFaults` removes.
    pub fn add_fault(&mut self, path: String, object: Value) {
        self.api.put(&path, object);
        self.faults.objects.insert(path);
    }

    pub fn add_quota(&mut self, key: &str, percent: i64) {
        let hard = self.api.with_objects(|objects| quotas::used(objects, "shop", key)) / 1000 * percent / 100;
        let name = key.replace(['.', '/'], "-");
        let quota = json!({ "metadata": { "name": name }, "spec": { "hard": { key: hard.to_string() } } });
        self.add_fault(format!("/api/v1/namespaces/shop/resourcequotas/{name}"), quota);
    }

    pub fn add_limit_range(&mut self, entry: &str) {
        let range = json!({ "metadata": { "name": "team" }, "spec": { "limits": [yaml(entry)] } });
        self.add_fault("/api/v1/namespaces/shop/limitranges/team".into(), range);
    }

    pub fn add_dead_webhook(&mut self, resource: &str) {
        let webhook = json!({
            "name": "policy.example", "clientConfig": { "service": { "namespace": "policy", "name": "webhook" } },
            "rules": [{ "operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "resources": [resource] }],
        });
        self.add_fault(
            format!("{WEBHOOKS}{resource}"),
            json!({ "metadata": { "name": resource }, "webhooks": [webhook] }),
        );
    }

    /// Does a webhook reject the operator's own writes?
    pub fn has_dead_webhook(&self) -> bool {
        self.faults.objects.iter().any(|path| path.starts_with(WEBHOOKS))
    }
}
