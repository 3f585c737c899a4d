//! Tests which broker objects are deleted with a resource, and which stay.

use super::*;

/// Gives the broker object `found` only if it asks.
fn deletion(broker_object: Box<dyn BrokerObject>, found: Value) -> String {
    match broker_object.deletion("u", &broker_object.before_deletion().map_or(Value::Null, |_| found)) {
        Deletion::By(requests) => requests.iter().map(|it| it.path.as_str()).collect::<Vec<_>>().join(" "),
        Deletion::Stays(_) => "stays".to_owned(),
        Deletion::Unknown(_) => "unknown".to_owned(),
    }
}

#[test]
fn messages_are_deleted_only_if_the_object_says_so() {
    // A kind, the name of one of its queues, and whether it asks for a list.
    let kinds: [(Kind, _, _); 4] = [
        (spec::<QueueSpec>, "a/b", false),
        (spec::<ExchangeSpec>, "amq.delayed.a/b", true),
        (spec::<VhostSpec>, "q", true),
        (spec::<SuperStreamSpec>, "a/b-2", true),
    ];
    let counts = [
        (json!({ "messages": 0 }), "/api/"),
        (json!({ "messages": 1 }), "stays"),
        (json!({ "messages": 0, "stale_since_ms": 1 }), "unknown"),
        (json!({}), "unknown"),
    ];
    for (kind, name, asks_for_a_list) in kinds {
        for (count, expected) in &counts {
            let row = with(count, json!({ "name": name, "type": "stream" }));
            let found = if asks_for_a_list { json!([row]) } else { row };
            let outcome = deletion(kind(json!({})), found.clone());
            assert!(outcome.starts_with(expected), "{found}: {outcome}");
            assert!(deletion(kind(json!({ "deleteIfEmpty": false })), found).starts_with("/api/"));
        }
    }
}

#[test]
fn each_kind_deletes_its_own_broker_object_and_no_other() {
    let empty = |name: &str, kind: &str| json!({ "name": name, "type": kind, "durable": true, "messages": 0 });
    let unused = || spec::<QueueSpec>(json!({ "deleteIfEmpty": false, "deleteIfUnused": true }));
    let binding = json!({ "source": "x", "destination": "q", "destinationType": "queue", "arguments": { "a": 1 } });
    let bound = |a: u8| {
        json!({
            "vhost": "/", "source": "x", "destination": "q", "destination_type": "queue", "routing_key": "",
            "arguments": { "a": a }, "properties_key": format!("%2F~{a}"),
        })
    };
    let fields = json!({ "pattern": "", "definition": {}, "user": "u", "permissions": { "exchange": "x" } });
    let table = [
        (spec::<QueueSpec>(json!({})), empty("a/b", "quorum"), "/api/queues/%2F/a%2Fb?if-empty=true&if-unused=false"),
        (unused(), json!({ "messages": 1, "consumers": 0 }), "/api/queues/%2F/a%2Fb?if-empty=false&if-unused=true"),
        (unused(), json!({ "messages": 0, "consumers": 1 }), "stays"),
        (
            spec::<VhostSpec>(json!({})),
            json!([empty("q", "quorum"), empty("amq.delayed.x", "classic")]),
            "/v1/queues/a%2Fb/q?if-empty=true /api/vhosts/a%2Fb",
        ),
        (
            spec::<SuperStreamSpec>(json!({ "name": "s" })),
            json!([empty("s-0", "stream"), empty("s-1", "quorum"), { "name": "s-3", "type": "stream", "messages": 1 }]),
            "/api/exchanges/%2F/s /api/exchanges/%2F/s.by-key /api/queues/%2F/s-0",
        ),
        (spec::<BindingSpec>(binding), json!([bound(2), bound(1)]), "/api/bindings/%2F/e/x/q/q/%252F~1"),
        (spec::<ExchangeSpec>(json!({})), json!([{ "name": "q", "messages": 1 }]), "/api/exchanges/%2F/a%2Fb"),
        (spec::<ExchangeSpec>(json!({ "name": "amq.topic" })), Value::Null, ""),
        (spec::<UserSpec>(json!({})), Value::Null, "/api/users/u"),
        (
            spec::<PermissionSpec>(fields.clone()),
            Value::Null,
            "/api/permissions/%2F/u /api/holdfast/acls/%2F/u?if-managed=true",
        ),
        (spec::<TopicPermissionSpec>(fields.clone()), Value::Null, "/api/topic-permissions/%2F/u/x"),
        (spec::<PolicySpec>(fields.clone()), Value::Null, "/api/policies/%2F/a%2Fb"),
        (spec::<OperatorPolicySpec>(fields), Value::Null, "/api/operator-policies/%2F/a%2Fb"),
        (spec::<ShovelSpec>(json!({})), Value::Null, "/api/parameters/shovel/%2F/a%2Fb"),
        (spec::<FederationSpec>(json!({})), Value::Null, "/api/parameters/federation-upstream/%2F/a%2Fb"),
    ];
    for (broker_object, found, expected) in table {
        assert_eq!(deletion(broker_object, found), expected);
    }
}
