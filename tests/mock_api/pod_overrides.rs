//! What `spec.pod` replaces and removes.

use super::{fake_scheduler::running, *};

#[tokio::test]
async fn alternatives_replace_ours_and_fields_are_removed_without_null() {
    let (delete, exec) = (json!({ "$patch": "delete" }), json!({ "command": ["true"] }));
    let variable =
        json!({ "name": "HOLDFAST_MANAGEMENT", "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } } });
    let volume = json!({ "name": "tls", "csi": { "driver": "certificates" } });
    let broker = json!({
        "name": "broker",
        "livenessProbe": { "exec": exec },
        "readinessProbe": { "httpGet": { "path": "/livez" } },
        "startupProbe": delete,
        "lifecycle": { "preStop": { "sleep": { "seconds": 5 } } },
        "env": [variable, { "name": "HOLDFAST_MANAGEMENT_TLS", "$patch": "delete" }, { "name": "X", "$patch": "delete" }],
    });
    let world = running(json!({ "pod": { "spec": {
        "containers": [broker], "volumes": [volume], "securityContext": { "fsGroup": delete },
        "topologySpreadConstraints": delete, "nodeSelector": { "absent": delete, "pool": "a" },
    }}}))
    .await;
    assert_eq!(world.status().condition(ConditionType::FieldsIgnored), None);
    let table = [
        ("/containers/0/livenessProbe/exec", Some(exec)),
        ("/containers/0/livenessProbe/httpGet", None),
        ("/containers/0/livenessProbe/periodSeconds", Some(json!(10))),
        ("/containers/0/readinessProbe/httpGet", Some(json!({ "path": "/livez", "port": "http" }))),
        ("/containers/0/startupProbe", None),
        ("/containers/0/lifecycle/preStop/exec", None),
        ("/containers/0/env", Some(json!([variable]))),
        ("/volumes/1", Some(volume)),
        ("/securityContext/fsGroup", None),
        ("/topologySpreadConstraints", None),
        ("/nodeSelector", Some(json!({ "pool": "a" }))),
    ];
    let set = world.api.get(&format!("{SETS}demo-0")).expect("a set");
    for (path, expected) in table {
        assert_eq!(set["spec"]["template"]["spec"].pointer(path), expected.as_ref(), "{path}");
    }
}
