use serde_json::json;

use super::*;
use crate::migrate::queue_info::by_name;
use Section::{Differs, Same, Undrained, Unsupported};

fn merged(mut object: Json, more: &Json) -> Json {
    object.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
    object
}

fn queue(more: &Json) -> Json {
    merged(json!({ "vhost": "/", "name": "q", "type": "classic", "durable": true, "messages": 7 }), more)
}

/// A cluster whose user `admin` may read the queues that begin with `q`.
fn inventory(definitions: Json) -> ClusterInventory {
    let base = json!({
        "vhosts": [{ "name": "/" }], "users": [{ "name": "admin", "password_hash": "x" }],
        "permissions": [{ "vhost": "/", "user": "admin", "read": "^q" }],
    });
    let definitions = merged(base, &definitions);
    ClusterInventory {
        user: "admin".into(),
        queues: by_name(&definitions["queues"]),
        definitions,
        ..ClusterInventory::default()
    }
}

fn report(inventory: &ClusterInventory, preflighted: &DryRunOutcome) -> (Report, Vec<Source>) {
    of(inventory, &Selection::of(inventory), preflighted, None, false)
}

/// Checks that `name` is in the report once, in this section and with these words.
#[track_caller]
fn assert_says(report: &Report, section: Section, words: &str, name: &str) {
    let bare = name.split(" (").next().unwrap();
    let all = [Same, Differs, Unsupported, Undrained].map(|it| report.findings(it).map(move |finding| (it, finding)));
    let found: Vec<_> = all.into_iter().flatten().filter(|(_, (_, it))| it.split(" (").next() == Some(bare)).collect();
    let is_expected = matches!(found[..], [(at, (why, it))] if at == section && why.contains(words) && it == name);
    assert!(is_expected, "{name}: {words}: {report}");
}

#[test]
fn each_queue_is_named_with_what_the_move_does_to_it() {
    let policy = |definition: Json| json!({ "policy": "p", "effective_policy_definition": definition });
    let arguments = |arguments: Json| json!({ "arguments": arguments });
    let (same, dead_letters) = (Json::Null, json!({ "dead-letter-exchange": "x" }));
    // The queue in RabbitMQ, and what is different in Holdfast.
    let cases = [
        (json!({}), same.clone(), Same, "", "q"),
        (json!({ "durable": false }), same.clone(), Same, "", "q"),
        (json!({ "type": "stream" }), same.clone(), Undrained, "Streams", "q (7 messages)"),
        (json!({ "exclusive": true, "messages": null }), same.clone(), Undrained, "Exclusive", "q (not counted)"),
        (json!({ "auto_delete": true }), same.clone(), Undrained, "would delete", "q (7 messages)"),
        (
            arguments(json!({ "x-internal-purpose": "federation" })),
            same.clone(),
            Undrained,
            "federates",
            "q (7 messages)",
        ),
        (json!({ "name": "other" }), same.clone(), Undrained, "may not read", "other (7 messages)"),
        (json!({ "vhost": "closed" }), same.clone(), Undrained, "may not read", "q (7 messages)"),
        (json!({}), json!({ "name": "missing" }), Undrained, "refuses", "q (7 messages)"),
        (json!({}), json!({ "durable": false }), Undrained, "would not keep", "q (7 messages)"),
        (
            arguments(json!({ "x-message-ttl": 1500 })),
            same.clone(),
            Differs,
            "TTL of moved messages restarts",
            "q (1.5 s)",
        ),
        (policy(json!({ "expires": 60000 })), same.clone(), Differs, "deletes this queue", "q (60 s)"),
        (policy(json!({ "max-length-bytes": 9 })), same.clone(), Differs, "length limit", "q"),
        (arguments(json!({ "x-delivery-limit": 1 })), same.clone(), Differs, "gives back", "q (limit 1)"),
        (json!({ "delivery_limit": 20 }), same.clone(), Differs, "20 deliveries", "q"),
        (json!({ "type": "quorum" }), same.clone(), Differs, "priorities", "q"),
        (policy(json!({})), policy(json!({ "delivery-limit": 3 })), Undrained, "skips", "q (policy p: delivery-limit)"),
        (json!({}), policy(json!({ "message-ttl": 3 })), Undrained, "--accept-loss", "q (policy p: message-ttl)"),
        (policy(json!({ "expires": 4 })), policy(json!({ "expires": 3 })), Undrained, "drop", "q (policy p: expires)"),
        (policy(dead_letters.clone()), policy(json!({})), Undrained, "drop", "q (policy p: dead-letter-exchange)"),
        (policy(json!({})), policy(dead_letters), Differs, "skips", "q (policy p: dead-letter-exchange)"),
    ];
    for (old, new, section, words, name) in cases {
        let preflighted =
            DryRunOutcome { queues: by_name(&json!([merged(queue(&old), &new)])), ..DryRunOutcome::default() };
        let (report, sources) = report(&inventory(json!({ "queues": [queue(&old)] })), &preflighted);
        assert_says(&report, section, words, name);
        assert_eq!(sources[0].blocker.is_some(), section == Undrained, "{old}");
    }
}

#[test]
fn the_shovels_of_an_earlier_run_are_no_old_consumers() {
    let consumer = |tag| json!({ "queue": { "vhost": "/", "name": "q" }, "consumer_tag": tag });
    let inventory = ClusterInventory {
        consumers: json!([consumer("app"), consumer(shovels::CONSUMER)]),
        ..inventory(json!({ "queues": [queue(&json!({}))] }))
    };
    let preflighted = DryRunOutcome { queues: inventory.queues.clone(), ..DryRunOutcome::default() };
    assert_says(&report(&inventory, &preflighted).0, Differs, "still read", "q (1 consumer)");
}

#[test]
fn definitions_are_named_with_their_fate() {
    let exchange = |name, kind| json!({ "vhost": "/", "name": name, "type": kind });
    let mut inventory = inventory(json!({
        "users": [{ "name": "app", "password_hash": "x" }, { "name": "robot" }, { "name": "root", "password_hash": "x" }],
        "parameters": [{ "vhost": "/", "component": "shovel", "name": "out", "value": {} }],
        "exchanges": [exchange("history", "x-recent-history"), exchange("later", "x-delayed-message"), exchange("old", "topic")],
    }));
    inventory.new_definitions = json!({ "users": [{ "name": "root" }], "exchanges": [exchange("old", "direct")] });
    inventory.exchanges = json!([{ "vhost": "/", "name": "later", "messages_delayed": 1200 }]);
    let refused = [("history", "unknown type"), ("old", "inequivalent")];
    let refused = refused.map(|(name, why)| (Name::in_vhost("exchanges", "/", name), why.to_owned())).into();
    let warnings = json!([{ "vhost": "/", "component": "shovel", "name": "odd", "reason": "it cannot run" }]);
    let (report, _) = report(&inventory, &DryRunOutcome { refused, warnings, ..DryRunOutcome::default() });
    let expected = [
        (Same, "", "app"),
        (Differs, "without a password", "robot"),
        (Differs, "keeps the password", "root"),
        (Differs, "cannot run", "odd"),
        (Differs, "paused", "out"),
        (Differs, "keeps the one that it has: inequivalent", "old"),
        (Unsupported, "unknown type", "history"),
        (Undrained, "Delayed", "later (1,200 messages)"),
    ];
    for (section, words, name) in expected {
        assert_says(&report, section, words, name);
    }
}

#[test]
fn plugins_protocols_and_back_ends_are_named() {
    let plugins =
        ["rabbitmq_shovel_management", "rabbitmq_web_mqtt", "rabbitmq_auth_backend_amqp", "rabbitmq_stream", "own"];
    let providers = ["rabbitmq_auth_backend_oauth2", "rabbitmq_auth_backend_ldap", "rabbitmq_auth_backend_http"];
    let connection = |user, protocol| json!({ "vhost": "/", "user": user, "protocol": protocol });
    let listeners =
        ["amqp/ssl", "https", "http/prometheus", "http/web-mqtt", "stream"].map(|it| json!({ "protocol": it }));
    let inventory = ClusterInventory {
        nodes: json!([{ "enabled_plugins": plugins }, {}, { "enabled_plugins": providers }]),
        overview: json!({ "listeners": listeners }),
        connections: json!([
            connection("jo", "AMQP 0-9-1"),
            connection("none", "Direct 0-9-1"),
            connection("admin", "AMQP 1-0"),
            connection("admin", "Web AMQP 1-0")
        ]),
        shovels: json!([{ "name": "fixed", "type": "static" }, { "name": "loose", "type": "dynamic" }]),
        ..inventory(json!({ "permissions": [] }))
    };
    let (report, _) = report(&inventory, &DryRunOutcome::default());
    let found: Vec<_> = report.findings(Unsupported).map(|(why, name)| (&why[..6], name)).collect();
    let expected = [
        ("Authen", "rabbitmq_auth_backend_amqp"),
        ("Holdfa", "own"),
        ("Other ", "stream"),
        ("Other ", "rabbitmq_stream"),
        ("Other ", "admin (1 connection with \"Web AMQP 1-0\")"),
        ("Shovel", "fixed"),
    ];
    assert_eq!(found, expected);
    assert!(report.findings(Differs).any(|(why, name)| why.contains("filter expressions") && name == "admin"));
    for (words, name) in [
        ("onExpiry: Keep", providers[0]),
        ("authentication.ldap", providers[1]),
        ("authentication.http", providers[2]),
        ("issuer", "jo"),
    ] {
        assert_says(&report, Differs, words, name);
    }
}

#[test]
fn only_a_direct_binding_by_name_leaves_the_name_as_the_only_key() {
    let exchanges =
        [("d", "direct"), ("f", "fanout")].map(|(name, kind)| json!({ "vhost": "/", "name": name, "type": kind }));
    for (source, key, expected) in [("d", "q", false), ("amq.direct", "q", false), ("d", "k", true), ("f", "q", true)] {
        let binding = json!({ "vhost": "/", "source": source, "destination": "q", "destination_type": "queue", "routing_key": key });
        let inventory = inventory(json!({ "exchanges": exchanges, "bindings": [binding] }));
        assert_eq!(!with_own_keys(&inventory).is_empty(), expected, "{source} {key}");
    }
}

#[test]
fn a_foreseen_loss_can_be_accepted() {
    let inventory = inventory(json!({ "queues": [queue(&json!({}))] }));
    let new = queue(&json!({ "effective_policy_definition": { "message-ttl": 1 } }));
    let preflighted = DryRunOutcome { queues: by_name(&json!([new])), ..DryRunOutcome::default() };
    let obstacles = [false, true].map(|accepts| sources(&inventory, &preflighted, "admin", accepts)[0].blocker);
    assert_eq!(obstacles, [Some(Blocker::WouldLose), None]);
}

#[test]
fn shovels_that_hold_unroutable_messages_are_named() {
    let ends = [
        ("a", "src-queue", "dest-exchange"),
        ("b", "src-exchange", "dest-queue"),
        ("c", "src-exchange", "dest-exchange"),
    ];
    let shovel = |(name, from, to): (&str, &str, &str)| json!({ "vhost": "/", "component": "shovel", "name": name, "value": { from: "x", to: "y" } });
    let (report, _) = report(&inventory(json!({ "parameters": ends.map(shovel) })), &DryRunOutcome::default());
    let holding = report.findings(Differs).filter(|(why, _)| why.contains("on-unroutable"));
    assert_eq!(holding.map(|(_, name)| name).collect::<Vec<_>>(), ["a", "b"]);
}
