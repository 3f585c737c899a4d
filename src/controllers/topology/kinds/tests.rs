//! Tables for each kind. The rows are as a broker lists them.

use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    Listing::{Bindings, Exchanges, Queues, Users, Vhosts},
    *,
};
use crate::api::v1alpha1::topology::{
    BindingSpec, ExchangeSpec, FederationSpec, OperatorPolicySpec, PermissionSpec, PolicySpec, QueueSpec, ShovelSpec,
    SuperStreamSpec, TopicPermissionSpec, UserSpec, VhostSpec,
};

mod deletions;
mod secrets;

/// The example of RabbitMQ's manual: the salted SHA-256 of `test12`.
const HASH: &str = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";

type Kind = fn(Value) -> Box<dyn BrokerObject>;

/// A spec with these fields. Unless they say otherwise, it has the name `a/b` in the virtual host `/`.
fn spec<S: BrokerObject + DeserializeOwned + 'static>(fields: Value) -> Box<dyn BrokerObject> {
    let base = json!({ "cluster": { "name": "mq" }, "name": "a/b", "vhost": "/", "uriSecret": { "name": "s" } });
    Box::new(serde_json::from_value::<S>(with(&base, fields)).expect("a spec"))
}

fn with(base: &Value, fields: Value) -> Value {
    let mut all = base.clone();
    all.as_object_mut().expect("an object").extend(fields.as_object().cloned().expect("an object"));
    all
}

fn secret(keys: &[(&str, &[u8])]) -> Secret {
    let data = keys.iter().map(|(key, value)| ((*key).to_owned(), ByteString(value.to_vec())));
    Secret { data: Some(data.collect()), ..Secret::default() }
}

fn listed(rows: &[(Listing, Value)]) -> Listed {
    let mut listed = Listed::default();
    for (listing, _) in rows {
        let body: Value = rows.iter().filter(|row| row.0 == *listing).map(|row| row.1.clone()).collect();
        listed.set(*listing, body.to_string().as_bytes()).expect("a list");
    }
    listed
}

fn compare_as(mark: Option<&str>, broker_object: &dyn BrokerObject, rows: &[(Listing, Value)]) -> Comparison {
    let uris = secret(&[("srcUri", b"amqp://"), ("destUri", b"amqp://a,amqp://b"), ("uri", b"amqp://u:secret@c")]);
    let password = Password::Plain("test12".to_owned());
    let inputs = Inputs {
        user: "u",
        mark,
        marks_vhost: false,
        needs_verifiers: false,
        machine_version: 12,
        team_limits: None,
        password: Some(&password),
        uris: Some(&uris),
    };
    broker_object.compare(&inputs, &listed(rows)).expect("a usable spec")
}

fn compare(broker_object: &dyn BrokerObject, rows: &[(Listing, Value)]) -> Comparison {
    compare_as(None, broker_object, rows)
}

fn requests(comparison: Comparison) -> Vec<Request> {
    match comparison {
        Comparison::Missing(requests) | Comparison::Differs { requests, .. } => requests,
        other => panic!("no requests in {other:?}"),
    }
}

fn in_short(comparison: Comparison) -> String {
    match comparison {
        Comparison::Same => "same".to_owned(),
        Comparison::Missing(_) => "missing".to_owned(),
        Comparison::Differs { what, .. } => what,
        Comparison::CannotChange(why) => format!("fixed {}", why.split(' ').next().unwrap_or_default()),
    }
}

/// Checks the request for a broker object that is missing, that `row` satisfies it, and what each change of `row` leads
/// to.
#[track_caller]
fn check(broker_object: Box<dyn BrokerObject>, request: &str, row: Value, changes: &[(Value, &str)]) -> Value {
    let Comparison::Missing(mut requests) = compare(&*broker_object, &[]) else { panic!("it is not missing") };
    assert_eq!(format!("{requests:?}"), format!("[{request}]"));
    let row = with(&json!({ "vhost": "/", "name": "a/b" }), row);
    for (change, expected) in [(json!({}), "same")].iter().chain(changes) {
        let rows = [(broker_object.key("u").listing, with(&row, change.clone()))];
        assert_eq!(in_short(compare(&*broker_object, &rows)), *expected, "{change}");
    }
    requests.remove(0).body.expect("a body")
}

#[test]
fn message_groups_need_a_new_broker_and_a_pause_is_no_drift() {
    let arguments = json!({ "x-message-group-by": "header:order" });
    let queue = spec::<QueueSpec>(json!({ "durable": true, "arguments": arguments }));
    assert_eq!([queue.unsupported_field(10), queue.unsupported_field(11)], [Some("x-message-group-by"), None]);
    let row = json!({ "vhost": "/", "name": "a/b", "durable": true, "auto_delete": false, "arguments": arguments });
    assert_eq!(compare(&*queue, &[(Queues, with(&row, json!({ "paused": true })))]), Comparison::Same);
}

#[test]
fn a_virtual_host_keeps_its_description_and_gets_exactly_its_limits() {
    let row = json!({ "name": "a/b", "description": "d", "tags": ["y", "x"], "default_queue_type": "undefined", "tracing": false });
    let changes = [
        (json!({ "tags": ["x"] }), "tags"),
        (json!({ "default_queue_type": "quorum", "tracing": true }), "defaultQueueType, tracing"),
    ];
    check(spec::<VhostSpec>(json!({ "tags": ["x", "y"] })), "PUT /api/vhosts/a%2Fb", row.clone(), &changes);

    let limits = json!({ "vhost": "a/b", "value": { "max-queues": 5 } });
    let rows = [(Vhosts, with(&row, json!({ "tracing": true }))), (Listing::VhostLimits, limits)];
    let limited = spec::<VhostSpec>(json!({ "limits": { "connections": 0, "queues": -1 } }));
    let bodies: Value = requests(compare(&*limited, &rows)).into_iter().map(|it| it.body).collect();
    let vhost = json!({ "description": "d", "tags": [], "default_queue_type": "undefined", "tracing": false });
    assert_eq!(bodies, json!([vhost, { "value": { "max-connections": 0 } }]));

    let of_team = spec::<VhostSpec>(json!({ "tags": ["x", "y"] }));
    assert_eq!(in_short(compare(&*of_team, &rows)), "tracing, limits");
    assert_eq!(compare_as(Some("namespace:t"), &*of_team, &rows), Comparison::Same);
}

#[test]
fn a_user_has_exactly_its_password_tags_and_limits() {
    let user = || spec::<UserSpec>(json!({ "tags": ["management"], "limits": { "connections": 3 } }));
    let row = json!({ "name": "u", "password_hash": HASH, "tags": ["management"], "limits": { "max-connections": 3 } });
    let changes = [
        (json!({ "password_hash": "" }), "password"),
        (json!({ "password_hash": HASH.replace('k', "j") }), "password"),
        (json!({ "password_hash": "$argon2id$v=19$m=7168,t=5,p=1$YQ$YQ" }), "password"),
        (json!({ "tags": ["management", "administrator"] }), "tags"),
        (json!({ "limits": {} }), "limits"),
    ];
    let body = check(user(), "PUT /api/users/u", row.clone(), &changes);
    assert_eq!(body["hashing_algorithm"], "rabbit_password_hashing_sha512");
    assert_eq!(compare(&*user(), &[(Users, with(&row, body))]), Comparison::Same);

    let rows = [(Users, with(&row, json!({ "limits": { "max-connections": 3, "max-channels": 1 } })))];
    let expected = json!({
        "password_hash": HASH, "hashing_algorithm": "rabbit_password_hashing_sha256",
        "tags": ["management", "namespace:t"], "limits": { "max-channels": -1 },
    });
    assert_eq!(requests(compare_as(Some("namespace:t"), &*user(), &rows))[0].body, Some(expected));
}

#[test]
fn a_pattern_that_a_permission_lacks_is_empty() {
    let permission = spec::<PermissionSpec>(json!({ "user": "u", "permissions": { "read": "r" } }));
    let row = json!({ "user": "u", "configure": "", "write": "", "read": "r" });
    let changes = [(json!({ "write": ".*" }), "write"), (json!({ "user": "other" }), "missing")];
    check(permission, "PUT /api/permissions/%2F/u", row, &changes);

    let fields = json!({ "userReference": { "name": "o" }, "permissions": { "exchange": "x", "write": "w" } });
    let topics = spec::<TopicPermissionSpec>(fields);
    assert_eq!(topics.source(), Source::UserObject("o"));
    let row = json!({ "user": "u", "exchange": "x", "write": "w", "read": "" });
    let changes = [(json!({ "read": ".*" }), "read"), (json!({ "exchange": "y" }), "missing")];
    check(topics, "PUT /api/topic-permissions/%2F/u", row, &changes);
}

#[test]
fn what_a_queue_cannot_change_is_named() {
    let fields = json!({ "durable": true, "arguments": { "x-max-length": 5 } });
    let arguments = json!({ "x-max-length": 5, "x-queue-type": "quorum" });
    let row = json!({ "durable": true, "auto_delete": false, "exclusive": false, "arguments": arguments });
    let changes = [
        (json!({ "durable": false }), "fixed durable"),
        (json!({ "auto_delete": true }), "fixed autoDelete"),
        (json!({ "exclusive": true }), "fixed exclusive"),
        (json!({ "arguments": { "x-max-length": 5 } }), "same"),
        (json!({ "arguments": { "x-max-length": 5, "x-activemq-dlq": true } }), "same"),
        (json!({ "arguments": { "x-max-length": 6 } }), "fixed x-max-length"),
        (json!({ "arguments": {} }), "fixed x-max-length"),
        (json!({ "arguments": { "x-max-length": 5, "x-expires": 1 } }), "fixed x-expires"),
        (json!({ "vhost": "other" }), "missing"),
    ];
    let put = "PUT /api/queues/%2F/a%2Fb";
    check(spec::<QueueSpec>(fields.clone()), put, row.clone(), &changes);
    for typed in [json!({ "type": "quorum" }), json!({ "arguments": arguments })] {
        let changes = [(json!({ "arguments": { "x-max-length": 5 } }), "fixed type")];
        let body = check(spec::<QueueSpec>(with(&fields, typed)), put, row.clone(), &changes);
        assert_eq!(body, json!({ "durable": true, "auto_delete": false, "arguments": arguments }));
    }
    let two_types = spec::<QueueSpec>(json!({ "type": "stream", "arguments": arguments }));
    assert!(
        two_types
            .compare(&Inputs::default(), &Listed::default())
            .is_err_and(|why| why.to_string().contains("x-queue-type"))
    );
}

#[test]
fn what_an_exchange_cannot_change_is_named() {
    let row = json!({ "type": "direct", "durable": false, "auto_delete": false, "arguments": {} });
    let changes = [
        (json!({ "type": "topic" }), "fixed type"),
        (json!({ "durable": true }), "fixed durable"),
        (json!({ "arguments": { "alternate-exchange": "x" } }), "fixed alternate-exchange"),
    ];
    check(spec::<ExchangeSpec>(json!({})), "PUT /api/exchanges/%2F/a%2Fb", row, &changes);
}

#[test]
fn all_fields_identify_a_binding() {
    let arguments = json!({ "a": 1, "b": 2 });
    let binding = json!({ "source": "x", "destination": "y", "destinationType": "exchange", "arguments": arguments });
    let row = json!({
        "source": "x", "destination": "y", "destination_type": "exchange", "routing_key": "", "arguments": { "b": 2, "a": 1 },
    });
    let others = [json!({ "routing_key": "k" }), json!({ "destination_type": "queue" }), json!({ "arguments": {} })];
    check(spec::<BindingSpec>(binding), "POST /api/bindings/%2F/e/x/e/y", row, &others.map(|it| (it, "missing")));
}

#[test]
fn policies_have_the_defaults_of_rabbitmq() {
    let fields = json!({ "pattern": "^a", "definition": { "max-length": 5 } });
    let row = with(&fields, json!({ "apply-to": "all", "priority": 0 }));
    let changes = [
        (json!({ "definition": { "max-length": 5, "expires": 1 } }), "definition"),
        (json!({ "priority": 1 }), "priority"),
    ];
    check(spec::<PolicySpec>(fields.clone()), "PUT /api/policies/%2F/a%2Fb", row.clone(), &changes);
    let row = with(&row, json!({ "apply-to": "queues" }));
    check(spec::<OperatorPolicySpec>(fields), "PUT /api/operator-policies/%2F/a%2Fb", row, &changes);
}

#[test]
fn links_leave_out_what_is_empty_and_name_only_the_keys_that_differ() {
    let shovel =
        json!({ "srcQueue": "q", "destExchange": "", "reconnectDelay": 0, "ackMode": "no-ack", "srcQueueArgs": {} });
    let value =
        json!({ "src-uri": "amqp://", "dest-uri": ["amqp://a", "amqp://b"], "src-queue": "q", "ack-mode": "no-ack" });
    let changes = [(json!({ "value": with(&value, json!({ "dest-queue": "r" })) }), "dest-queue")];
    check(spec::<ShovelSpec>(shovel), "PUT /api/parameters/shovel/%2F/a%2Fb", json!({ "value": value }), &changes);

    let upstream = spec::<FederationSpec>(json!({ "messageTTL": 5, "prefetch-count": 2, "trustUserId": false }));
    let value = json!({ "uri": "amqp://u:secret@c", "message-ttl": 5, "prefetch-count": 2 });
    let changes = [(json!({ "value": with(&value, json!({ "uri": "amqp://u:old@c" })) }), "uri")];
    check(upstream, "PUT /api/parameters/federation-upstream/%2F/a%2Fb", json!({ "value": value }), &changes);
}

#[test]
fn a_super_stream_gets_the_parts_that_it_lacks() {
    let numbered = spec::<SuperStreamSpec>(json!({ "name": "s", "partitions": 1 }));
    assert_eq!(
        format!("{:?}", compare(&*numbered, &[])),
        "Missing([PUT /api/queues/%2F/s-0, PUT /api/exchanges/%2F/s, PUT /api/exchanges/%2F/s.by-key, \
         POST /api/bindings/%2F/e/s/q/s-0, POST /api/bindings/%2F/e/s.by-key/q/s-0])"
    );
    let named = |keys: &[&str]| spec::<SuperStreamSpec>(json!({ "name": "s", "routingKeys": keys }));
    let binding = json!({
        "vhost": "/", "source": "s", "destination": "s-eu", "destination_type": "queue", "routing_key": "eu",
        "arguments": { "x-stream-partition-order": 0 },
    });
    let mut rows = [
        (Queues, json!({ "vhost": "/", "name": "s-eu", "arguments": { "x-queue-type": "stream", "x-max-age": "1D" } })),
        (Exchanges, json!({ "vhost": "/", "name": "s", "type": "direct", "arguments": {} })),
        (Bindings, binding),
    ];
    assert_eq!(compare(&*named(&["eu"]), &rows), Comparison::Same);
    let grown = requests(compare(&*named(&["eu", "us"]), &rows));
    assert_eq!(format!("{grown:?}"), "[PUT /api/queues/%2F/s-us, POST /api/bindings/%2F/e/s/q/s-us]");
    assert_eq!(grown[1].body, Some(json!({ "routing_key": "us", "arguments": { "x-stream-partition-order": 1 } })));
    let config = json!({ "retention.ms": 5, "cleanup.policy": "Compact, delete" });
    let configured = spec::<SuperStreamSpec>(json!({ "name": "s", "routingKeys": ["eu"], "config": config }));
    assert_eq!(format!("{:?}", requests(compare(&*configured, &rows))), "[PUT /api/holdfast/streams/%2F/s-eu/config]");
    assert_eq!(configured.unsupported_field(9), Some("config"));
    rows[0].1["topic_config"] = json!({ "retention.ms": "5", "cleanup.policy": "compact,delete" });
    assert_eq!(compare(&*configured, &rows), Comparison::Same);
    assert_eq!(compare(&*named(&["eu"]), &rows), Comparison::Same, "without the field, settings are left alone");
    rows[0].1["arguments"] = json!({});
    assert_eq!(in_short(compare(&*named(&["eu"]), &rows)), "fixed type");
    assert!(named(&["eu", "eu"]).compare(&Inputs::default(), &Listed::default()).is_err());
}

#[test]
fn a_team_is_held_to_its_virtual_hosts_and_its_rank() {
    let fields = json!({
        "pattern": "", "definition": {}, "user": "u", "permissions": { "exchange": "x" },
        "source": "x", "destination": "q", "destinationType": "queue",
    });
    let in_vhost: [Kind; 10] = [
        spec::<VhostSpec>,
        spec::<PermissionSpec>,
        spec::<TopicPermissionSpec>,
        spec::<QueueSpec>,
        spec::<ExchangeSpec>,
        spec::<BindingSpec>,
        spec::<PolicySpec>,
        spec::<ShovelSpec>,
        spec::<FederationSpec>,
        spec::<SuperStreamSpec>,
    ];
    let refusal = |broker_object: Box<dyn BrokerObject>| refusal_for_team(&*broker_object, &["own".to_owned()]);
    let within = |vhost: &str, more: Value| with(&with(&fields, json!({ "name": vhost, "vhost": vhost })), more);
    for kind in in_vhost {
        assert_eq!(refusal(kind(within("own", json!({})))), None);
        assert!(refusal(kind(within("own2", json!({})))).is_some_and(|why| why.contains("\"own2\"")));
    }
    assert_eq!(refusal(spec::<UserSpec>(json!({ "tags": ["management"] }))), None);
    let refused = [
        (spec::<UserSpec>(json!({ "tags": ["management", "monitoring"] })), "monitoring"),
        (spec::<UserSpec>(json!({ "tags": ["policymaker"] })), "policymaker"),
        (spec::<UserSpec>(json!({ "tags": ["administrator"] })), "administrator"),
        (spec::<OperatorPolicySpec>(within("own", json!({}))), "OperatorPolicy"),
        (spec::<VhostSpec>(within("own", json!({ "limits": {} }))), "limits"),
        (spec::<VhostSpec>(within("own", json!({ "tracing": true }))), "tracing"),
        (spec::<FederationSpec>(within("own", json!({ "trustUserId": true }))), "trustUserId"),
    ];
    for (broker_object, part) in refused {
        assert!(refusal(broker_object).is_some_and(|why| why.contains(part)), "{part}");
    }
}
