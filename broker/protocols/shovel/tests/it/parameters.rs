//! URIs and parameters: what they mean, what is refused with which words, and that no password is shown.

use std::time::Duration;

use holdfast_amqp_codec::FieldValue;
use holdfast_shovel::link_config::{AckMode, BrokerObject, DeleteAfter, Plan, Transfer};
use holdfast_shovel::parameters::{added_in_version_10, check_set, masked, shovel, upstream, upstreams_of_set};
use holdfast_shovel::uri::{Password, Tls, Uri};
use proptest::prelude::*;
use serde_json::{Value as Json, json};

fn with(mut base: Json, more: &Json) -> String {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base.to_string()
}

fn a_shovel(more: &Json) -> String {
    with(json!({"src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://u:SECRET@far"}), more)
}

fn an_upstream(more: &Json) -> String {
    with(json!({"uri": "amqp://u:SECRET@far"}), more)
}

#[test]
fn a_uri_names_host_port_and_vhost_and_is_shown_without_its_login() {
    // The text, the port, the virtual host, whether it is local where the port is 5672, and how it is shown.
    let cases = [
        ("amqp://", 5672, "/", true, "amqp://"),
        ("amqp:///shop", 5672, "shop", true, "amqp:///shop"),
        ("amqp://u@/a%2Fb", 5672, "a/b", true, "amqp:///a%2Fb"),
        (" amqp://far/shop\r\n", 5672, "shop", false, "amqp://far/shop"),
        ("AMQP://LocalHost/", 5672, "/", true, "amqp://localhost"),
        ("amqp://:5673", 5673, "/", false, "amqp://localhost:5673"),
        ("amqps://localhost:5672", 5672, "/", false, "amqps://localhost:5672"),
        ("amqps://u:p@far/%2f?heartbeat=1", 5671, "/", false, "amqps://far/%2F"),
        ("amqp://u:p@ss:word@far:1", 1, "/", false, "amqp://far:1"),
        ("amqp://[2001:db8::1]", 5672, "/", false, "amqp://[2001:db8::1]"),
        ("amqp://u:p@[::1]:7?frame_max=0", 7, "/", false, "amqp://[::1]:7"),
    ];
    for (text, port, vhost, is_local, shown) in cases {
        let uri = Uri::parse(text).expect(text);
        assert_eq!((uri.port(), uri.vhost(), uri.is_local(5672), &*uri.to_string()), (port, vhost, is_local, shown));
    }
}

#[test]
fn every_option_of_a_uri_is_read() {
    let text = "amqps://a%40b:%ff%2F@far?heartbeat=7&connection_timeout=900&frame_max=8192&channel_max=3\
                &cacertfile=s%2Fca&certfile=s/c&keyfile=s/k&server_name_indication=mq&verify=verify_none\
                &auth_mechanism=EXTERNAL&auth_mechanism=plain&fail_if_no_peer_cert=true";
    let [cacertfile, certfile, keyfile, server_name] = ["s/ca", "s/c", "s/k", "mq"].map(|it| Some(it.to_owned()));
    let expected = Uri {
        host: Some("far".into()),
        tls: Some(Tls { cacertfile, certfile, keyfile, server_name, trusts_anybody: true, ..Tls::default() }),
        user: Some("a@b".into()),
        password: Some(Password(vec![0xff, b'/'])),
        heartbeat_s: Some(7),
        connection_timeout_ms: Some(900),
        frame_max: Some(8192),
        channel_max: Some(3),
        external: true,
        ..Uri::default()
    };
    assert_eq!(Uri::parse(text), Ok(expected));
    assert_eq!(Uri::parse("amqp://u@far?password_file=s/p").unwrap().password_file.as_deref(), Some("s/p"));
}

#[test]
fn a_wrong_uri_is_refused_without_being_quoted() {
    let cases = [
        ("u:SECRET@far", "must begin with"),
        ("http://u:SECRET@far", "must begin with"),
        ("amqp://u:SECRET", "port is not a number"),
        ("amqp://u:1/SECRET@far", "percent-encode"),
        ("amqp://u:1?SECRET=x@far", "percent-encode"),
        ("amqp://u:SECRET@far:0", "port is not a number"),
        ("amqp://u:SECRET@far:65536", "port is not a number"),
        ("amqp://u:SECRET@::1", "IPv6 needs brackets"),
        ("amqp://u:SECRET@a b", "neither a name nor an address"),
        ("amqp://u:SECRET@far/a/b", "virtual host has a `/`"),
        ("amqp://u:SECRET@far/%ff", "must be UTF-8"),
        ("amqps://", "needs a host"),
        ("amqp://far?SECRET", "NAME=VALUE"),
        ("amqp://far?heartbeat=SECRET", "`heartbeat` is not a whole number"),
        ("amqp://far?frame_max=100", "at least 4096"),
        ("amqps://far?verify=SECRET", "verify_peer or verify_none"),
        ("amqps://far?keyfile=s/k", "needs `certfile`"),
        ("amqps://far?auth_mechanism=external", "needs amqps:// and `certfile`"),
        ("amqp://u:SECRET@far?password_file=s/p", "both a password and"),
    ];
    for (text, words) in cases {
        let why = Uri::parse(text).expect_err(text).0;
        assert!(why.contains(words) && !why.contains("SECRET"), "{text}: {why}");
    }
}

#[test]
fn a_shovel_has_rabbitmqs_defaults() {
    let read = shovel(&a_shovel(&json!({"src-queue-args": [], "dest-queue": null}))).unwrap();
    let reconnect_delay = Some(Duration::from_secs(5));
    assert_eq!(read.transfer, Transfer { ack_mode: AckMode::OnConfirm, prefetch: 1000, reconnect_delay });
    assert_eq!(read.destination.object, BrokerObject::Exchange { name: None, key: None });
    assert_eq!((read.delete_after, read.adds_forward_headers), (DeleteAfter::Never, false));
    assert!(!format!("{read:?}").contains("SECRET"));
}

#[test]
fn every_key_of_a_shovel_is_read() {
    let read = shovel(&a_shovel(&json!({
        "src-protocol": "local", "src-uri": "amqp://u:p@far:1/shop", "src-queue-args": {"x-max-length": 5},
        "src-predeclared": true, "src-prefetch-count": 0, "src-consumer-args": {"x-priority": -1},
        "src-consumer-name": "c", "src-delete-after": "queue-length", "src-delete-after-duration": 90,
        "dest-protocol": "amqp091", "dest-uri": ["amqp://a", "amqp://b"], "dest-exchange": "", "dest-exchange-key": "k",
        "dest-publish-properties": {"delivery_mode": 2, "app_id": "a"}, "dest-add-timestamp-header": true,
        "ack-mode": "on-publish", "reconnect-delay": 0,
    })))
    .unwrap();
    assert_eq!(read.source.uris, [Uri::parse("amqp:///shop").unwrap()]);
    let BrokerObject::Queue { name, arguments } = &read.source.object else { panic!("{read:?}") };
    assert_eq!((name.as_str(), arguments.get("x-max-length")), ("in", Some(FieldValue::I64(5))));
    assert_eq!((read.source.is_predeclared, read.destination.is_predeclared), (true, false));
    assert_eq!(read.destination.uris.len(), 2);
    assert_eq!(read.destination.object, BrokerObject::Exchange { name: Some(String::new()), key: Some("k".into()) });
    assert_eq!(read.transfer, Transfer { ack_mode: AckMode::OnPublish, prefetch: 0, reconnect_delay: None });
    assert_eq!(read.consumer_arguments.get("x-priority"), Some(FieldValue::I64(-1)));
    assert_eq!((read.consumer_name.as_deref(), read.delete_after), (Some("c"), DeleteAfter::QueueLength));
    assert_eq!((read.delete_after_duration, read.adds_timestamp_header), (Some(Duration::from_secs(90)), true));
    let properties = ["delivery_mode", "app_id"].map(|name| read.publish_properties.get(name).unwrap());
    assert_eq!(properties, [FieldValue::I64(2), FieldValue::text("a")]);
}

#[test]
fn an_older_name_counts_unless_the_newer_one_is_there() {
    let cases = [
        ("src-prefetch-count", "prefetch-count", json!(3), json!(4)),
        ("src-delete-after", "delete-after", json!(3), json!("never")),
        ("dest-add-forward-headers", "add-forward-headers", json!(true), json!(false)),
        ("dest-add-timestamp-header", "add-timestamp-header", json!(true), json!(false)),
        ("dest-publish-properties", "publish-properties", json!({"priority": 1}), json!({})),
    ];
    for (newer, older, value, other) in cases {
        let read = |more: Json| shovel(&a_shovel(&more)).unwrap();
        let expected = read(json!({newer: value}));
        assert_ne!(read(json!({})), expected, "{newer}");
        assert_eq!(
            [read(json!({older: value})), read(json!({newer: value, older: other}))],
            [expected.clone(), expected]
        );
    }
}

#[test]
fn a_wrong_shovel_is_refused_by_the_name_of_its_key() {
    let deep = (0..9).fold(json!(1), |inner, _| json!({"a": inner}));
    let cases = [
        (json!({"src-uri": null}), "`src-uri` is missing"),
        (json!({"dest-uri": []}), "`dest-uri` must be a URI, or a list"),
        (json!({"dest-uri": ["amqp://", "SECRET"]}), "`dest-uri`: a URI must begin"),
        (json!({"src-queue": null}), "needs `src-queue` or `src-exchange`"),
        (json!({"src-exchange": "x"}), "both `src-queue` and `src-exchange`"),
        (json!({"dest-exchange": "x", "dest-queue": "q"}), "both `dest-queue` and `dest-exchange`"),
        (json!({"dest-queue": "q".repeat(256)}), "`dest-queue` must be a string of at most 255"),
        (json!({"dest-protocol": "amqp10", "dest-address": "a"}), "`dest-protocol` amqp10 is not supported"),
        (json!({"src-url": "amqp://u:SECRET@far"}), "`src-url` is not a key of a shovel"),
        (json!({"ack-mode": "SECRET"}), "`ack-mode` must be one of on-confirm, on-publish, no-ack"),
        (json!({"ack-mode": "no-ack", "delete-after": 1}), "cannot be a number"),
        (json!({"src-delete-after": -1}), "`src-delete-after` must be never"),
        (json!({"src-delete-after-duration": 0}), "more than 0"),
        (json!({"prefetch-count": -1}), "`prefetch-count` must be a whole number"),
        (json!({"on-unroutable": "hold", "ack-mode": "no-ack"}), "hold needs `ack-mode` on-confirm"),
        (json!({"reconnect-delay": -1}), "`reconnect-delay` must be a number of seconds"),
        (json!({"reconnect-delay": 1e300}), "`reconnect-delay` must be a number of seconds"),
        (json!({"src-predeclared": "true"}), "`src-predeclared` must be true or false"),
        (json!({"src-queue-args": deep}), "`src-queue-args` must be an object"),
        (json!({"dest-publish-properties": {"headers": {}}}), "`headers` is not a key of `dest-publish-properties`"),
        (json!({"dest-publish-properties": {"delivery_mode": 3}}), "`delivery_mode` must be"),
    ];
    for (more, words) in cases {
        let why = shovel(&a_shovel(&more)).expect_err(words).0;
        assert!(why.contains(words) && !why.contains("SECRET"), "{more}: {why}");
    }
    assert_eq!(shovel("\"amqp://u:SECRET@far\"").unwrap_err().0, "the value must be an object");
}

#[test]
fn every_key_of_an_upstream_is_read_or_refused() {
    let plain = upstream(&an_upstream(&json!({"expires": 0, "exchange": ""}))).unwrap();
    assert_eq!((plain.max_hops, plain.expires_ms, plain.exchange, plain.transfer.prefetch), (1, None, None, 1000));
    let read = upstream(&an_upstream(&json!({
        "exchange": "x", "queue": "q", "consumer-tag": "t", "prefetch-count": 2, "reconnect-delay": 0, "max-hops": 3,
        "expires": 4, "message-ttl": 0, "trust-user-id": true, "ack-mode": "no-ack", "queue-type": "quorum",
        "resource-cleanup-mode": "never", "bind-nowait": true, "channel-use-mode": "single", "ha-policy": "all",
    })))
    .unwrap();
    let names = [read.exchange, read.queue, read.consumer_tag, read.queue_type].map(Option::unwrap);
    assert_eq!(names, ["x", "q", "t", "quorum"]);
    let reconnect_delay = Some(Duration::from_secs(1));
    assert_eq!(read.transfer, Transfer { ack_mode: AckMode::NoAck, prefetch: 2, reconnect_delay });
    assert_eq!((read.max_hops, read.expires_ms, read.message_ttl_ms), (3, Some(4), Some(0)));
    assert!(read.trusts_user_id && read.keeps_resources);
    for (key, value) in
        [("uri", json!(null)), ("max-hops", json!(-1)), ("queue-type", json!("stream")), ("x", json!(1))]
    {
        let why = upstream(&an_upstream(&json!({key: value}))).expect_err(key).0;
        assert!(why.starts_with(&format!("`{key}` ")), "{why}");
    }
}

#[test]
fn an_item_of_a_set_replaces_keys_of_its_upstream_but_not_the_uri() {
    let east = an_upstream(&json!({"exchange": "x", "max-hops": 2}));
    let known = |name: &str| (name == "east").then_some(east.as_str());
    let set = json!([{"upstream": "east", "exchange": "y"}, {"upstream": "later"}, {"upstream": "east"}]).to_string();
    assert_eq!(check_set(&set), Ok(()));
    let found = upstreams_of_set(&set, &known).unwrap();
    let found: Vec<_> = found.iter().map(|(name, it)| (name.as_str(), it.exchange.as_deref(), it.max_hops)).collect();
    assert_eq!(found, [("east", Some("y"), 2), ("east", Some("x"), 2)]);
    for set in [json!({}), json!([{}]), json!(["east"]), json!([{"upstream": "east", "uri": "amqp://"}])] {
        assert!(check_set(&set.to_string()).is_err() && upstreams_of_set(&set.to_string(), &known).is_err(), "{set}");
    }
}

#[test]
fn a_masked_parameter_lacks_only_its_passwords() {
    let written = |login: &str| {
        let uris = [format!("amqps://{login}@a/v?heartbeat=1"), "amqp://b:1".to_owned()];
        json!({"src-uri": format!("amqp://{login}@"), "dest-uri": uris, "src-queue": "a:b@c"}).to_string()
    };
    assert_eq!(masked(&written("u:p:@q")), written("u"));
    assert_eq!(masked(r#"[{"upstream":"east"}]"#), r#"[{"upstream":"east"}]"#);
}

#[test]
fn what_rabbitmq_accepts_is_accepted_with_a_warning_if_it_has_no_effect() {
    let cases = [
        ("uri", json!("amqps://far?depth=3&customize_hostname_check="), "`customize_hostname_check`, `depth`"),
        ("uri", json!(["amqp://", "amqp://far?connection_attempts=3"]), "no effect: `connection_attempts`"),
        ("uri", json!("amqps://far?password=SECRET&heartbeat=1"), "no effect: `password`"),
        ("uri", json!("amqp://far?verify=verify_peer&keyfile=/k"), "not encrypted"),
        ("uri", json!("amqps://far?server_name_indication=disable"), "must still be valid"),
        ("uri", json!("amqps://far?versions=tlsv1.1"), "no effect: `versions`"),
        ("uri", json!("amqps://far?versions=tlsv1.2,tlsv1.3"), ""),
        ("max-hops", json!(0), "get no messages"),
        ("prefetch-count", json!(100_000), ""),
    ];
    for (key, value, words) in cases {
        let json = an_upstream(&json!({key: value}));
        let said = Plan::Federation(upstream(&json).unwrap().into()).warnings().concat();
        assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{json}: {said}");
        assert!(!(said + &masked(&json)).contains("SECRET"), "{json}");
        assert_eq!(added_in_version_10(&json).as_deref(), Some(key));
    }
    assert_eq!(added_in_version_10(&an_upstream(&json!({"max-hops": 1, "prefetch-count": 65535}))), None);
    assert_eq!(shovel(&a_shovel(&json!({"src-prefetch-count": 100_000}))).unwrap().transfer.prefetch, u16::MAX);
}

proptest! {
    #[test]
    fn no_password_is_shown_whatever_it_has_that_should_be_encoded(before in "[1a:/?#@&=%\\[\\]]{0,5}", after in "[1a:/?#@&=%\\[\\]]{0,5}") {
        let text = format!("amqp://u:{before}SECRET{after}@far");
        let shown = match Uri::parse(&text) {
            Ok(uri) => format!("{uri} {uri:?} {}", masked(&json!({"uri": text}).to_string())),
            Err(why) => why.0,
        };
        prop_assert!(!shown.to_uppercase().contains("SECRET"), "{shown}");
    }
}
