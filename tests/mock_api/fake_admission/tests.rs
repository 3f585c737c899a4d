//! The rules of admission, as requests to the mock API server.

use http::Method;
use serde_json::{Value, json};

use crate::{FakeApi, PODS, VOLUMES};

fn pod(name: &str, request: &str, limit: &str) -> Value {
    let side = |amount: &str| if amount.is_empty() { json!({}) } else { json!({ "memory": amount }) };
    let resources = json!({ "requests": side(request), "limits": side(limit) });
    json!({ "metadata": { "name": name }, "spec": { "containers": [{ "name": "broker", "resources": resources }] } })
}

fn with_quota(api: &FakeApi, hard: Value) {
    let quota = json!({ "metadata": { "name": "team" }, "spec": { "hard": hard } });
    api.put("/api/v1/namespaces/shop/resourcequotas/team", quota);
}

fn create(api: &FakeApi, collection: &str, query: &str, object: Value) -> (u16, Value) {
    api.handle(&Method::POST, collection.trim_end_matches('/'), query, object)
}

#[track_caller]
fn assert_response((code, body): (u16, Value), expected: u16, words: &str) {
    assert!(code == expected && body.to_string().contains(words), "{code} {body}, instead of {expected} {words}");
}

#[test]
fn a_quota_counts_what_a_request_adds() {
    let api = FakeApi::default();
    with_quota(&api, json!({ "limits.memory": "768Mi" }));
    assert_response(create(&api, PODS, "", pod("a", "256Mi", "512Mi")), 201, "");
    assert_response(create(&api, PODS, "", pod("b", "1Mi", "")), 403, "must specify limits.memory for: broker");
    let exceeded = "requested: limits.memory=512Mi, used: limits.memory=512Mi, limited: limits.memory=768Mi";
    assert_response(create(&api, PODS, "", pod("a", "", "512Mi")), 403, exceeded);
    assert_response(create(&api, PODS, "", pod("a", "", "256Mi")), 409, "already exists");
    let resize = |limit| api.handle(&Method::PATCH, &format!("{PODS}a/resize"), "", pod("a", "256Mi", limit));
    assert_response(resize("1Gi"), 403, exceeded);
    assert_response(resize("768Mi"), 200, "768Mi");
    assert_response(resize("128Mi"), 422, "must be less than or equal to memory limit of 128Mi");
    let (_, quotas) = api.handle(&Method::GET, "/api/v1/namespaces/shop/resourcequotas", "", Value::Null);
    assert_eq!(quotas["items"][0]["status"]["used"], json!({ "limits.memory": "768Mi" }));
    with_quota(&api, json!({ "limits.memory": "256Mi", "requests.storage": "1Gi" }));
    assert_response(resize("512Mi"), 200, "512Mi");
    let claim = json!({ "metadata": { "name": "c" }, "spec": { "resources": { "requests": { "storage": "2Gi" } } } });
    assert_response(create(&api, VOLUMES, "", claim), 403, "requested: requests.storage=2Gi, used: requests.storage=0");
}

#[test]
fn a_limit_range_adds_defaults_and_then_checks_its_bounds() {
    for (mut range, request, limit, code, words) in [
        (json!({ "max": { "memory": "1Gi" } }), "", "", 201, r#""requests":{"memory":"1Gi"}"#),
        (json!({ "max": { "memory": "1Gi" } }), "", "2Gi", 403, "per Container is 1Gi, but limit is 2Gi"),
        (json!({ "default": { "memory": "1Gi" } }), "2Gi", "", 422, "memory limit of 1Gi"),
        (json!({ "min": { "memory": "1Gi" } }), "512Mi", "", 403, "is 1Gi, but request is 512Mi"),
        (json!({ "maxLimitRequestRatio": { "memory": "2" } }), "1Gi", "2Gi", 201, ""),
        (json!({ "maxLimitRequestRatio": { "memory": "2" } }), "1Gi", "3Gi", 403, "provided ratio is 3.000000"),
        (json!({ "maxLimitRequestRatio": { "memory": "2" } }), "1Gi", "", 403, "no limit is specified"),
    ] {
        let api = FakeApi::default();
        range["type"] = json!("Container");
        api.put("/api/v1/namespaces/shop/limitranges/team", json!({ "spec": { "limits": [range] } }));
        assert_response(create(&api, PODS, "", pod("a", request, limit)), code, words);
    }
}

#[test]
fn a_resize_keeps_the_qos_class() {
    let api = FakeApi::default();
    create(&api, PODS, "", pod("a", "", ""));
    assert_response(api.handle(&Method::PATCH, &format!("{PODS}a/resize"), "", pod("a", "1Gi", "")), 422, "QOS Class");
}

#[test]
fn a_dry_run_is_admitted_like_any_request_and_stores_nothing() {
    let api = FakeApi::default();
    assert_response(create(&api, PODS, "dryRun=All", pod("a", "", "1Gi")), 201, r#""requests":{"memory":"1Gi"}"#);
    assert_eq!((api.below("/"), api.take_writes()), (vec![], vec![]));
    let webhook = json!({
        "name": "policy.example", "clientConfig": { "service": { "namespace": "policy", "name": "webhook" } },
        "rules": [{ "operations": ["CREATE"], "apiGroups": [""], "resources": ["pods"] }],
    });
    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/policy";
    api.put(path, json!({ "webhooks": [webhook] }));
    assert_response(create(&api, PODS, "dryRun=All", pod("a", "", "")), 500, "failed calling webhook");
    api.put("/api/v1/namespaces/policy/services/webhook", json!({}));
    assert_response(create(&api, PODS, "dryRun=All", pod("a", "", "")), 201, "");
}
