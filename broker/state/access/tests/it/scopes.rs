//! Permissions in RabbitMQ's scope syntax.

use holdfast_access::Scopes;
use holdfast_machines::meta::Permission::{Read, Write};
use holdfast_machines::meta::Spelling::{Mqtt, Unchanged};

fn scopes(text: &str) -> Scopes {
    let claims = [("sub", "ann"), ("star", "*"), ("path", "a/%41"), ("empty", "")];
    Scopes::parse(text.split(' '), &|name| claims.iter().find(|it| it.0 == name).map(|it| it.1)).unwrap()
}

#[test]
fn only_a_star_in_the_scope_is_a_wildcard() {
    for (scope, vhost, allowed, refused) in [
        ("read:%2F/orders", "/", "orders", "orders2"),
        ("read:%2f/a.b", "/", "a.b", "axb"),
        ("read:s*/a*b*bc", "shop", "abbbc", "abc"),
        ("read:*/*.new", "shop", "a.new.new", "a.newer"),
        ("read:*/%2A", "shop", "*", "a"),
        ("read:*/ü*/key", "shop", "über", "uber"),
        ("read:*/amq.default", "shop", "", "a"),
        ("read:*/{vhost}-{sub}-*", "shop", "shop-ann-1", "shop-bob-1"),
        ("read:*/{vhost}", "*", "*", "a"),
        ("read:*/{star}", "shop", "*", "a"),
        ("read:*/{path}", "shop", "a/%41", "a/A"),
        ("read:*/{empty}*", "shop", "{empty}", "a"),
        ("read:*/{missing}*{", "shop", "{missing}{", "a{"),
    ] {
        let scopes = scopes(scope);
        assert!(scopes.may_enter(vhost) && scopes.may(vhost, Read, allowed), "{scope}");
        assert!(!scopes.may(vhost, Read, refused) && !scopes.may(vhost, Write, allowed), "{scope}");
    }
    assert!(!scopes("read:shop/* tag:administrator").may_enter("shop2"));
    assert!(!scopes("read:*/*").may_enter(holdfast_machines::meta::CANARY_VHOST));
    assert!(scopes("read:* read:a/b/c/d Read:*/* openid tag:").is_empty());
}

#[test]
fn a_topic_needs_a_pattern_for_its_routing_key() {
    let scopes = scopes("write:*/* write:*/events/{sub}.*");
    assert!(scopes.may_use_topic("/", Write, "events", b"ann.\xff", Unchanged));
    assert!(!scopes.may_use_topic("/", Write, "events", b"bob.new", Unchanged));
}

#[test]
fn a_claim_cannot_put_a_wildcard_into_a_binding_key() {
    for (name, allowed) in [("*", false), ("#", false), ("ann.#", false), ("ann#EXT#@a.test", true)] {
        let scopes = Scopes::parse(["read:*/events/{sub}.*"], &|_| Some(name)).unwrap();
        assert_eq!(
            scopes.may_use_topic("/", Read, "events", format!("{name}.#").as_bytes(), Unchanged),
            allowed,
            "{name}"
        );
    }
}

#[test]
fn scopes_are_shown_with_their_claims() {
    let scopes = scopes("read:%2F/{star}.* read:*/{vhost} read:shop/x");
    assert_eq!(scopes.texts(), ["read:%2F/%2A.*", "read:*/{vhost}", "read:shop/x"]);
    assert_eq!([Read, Write].map(|it| scopes.as_regex("/", it)), [r"^\*\..*$|^/$", ""]);
}

#[test]
fn time_and_memory_are_bounded() {
    assert!(!scopes(&format!("read:*/{}b", "*a".repeat(100))).may("/", Read, &"a".repeat(255)));
    let many: Vec<String> = (0..2049).map(|number| format!("read:shop/orders-{number}*/*")).collect();
    let parse = |texts: &[String]| Scopes::parse(texts.iter().map(String::as_str), &|_| Some("value")).is_ok();
    assert!(parse(&many[1..]) && !parse(&many) && !parse(&[format!("read:*/{}", "{a}".repeat(20_000))]));
}

#[test]
fn a_claim_matches_the_users_own_mqtt_topics() {
    let may = |name, key: &str, spelling| {
        let scopes = Scopes::parse(["read:*/amq.topic/u.{sub}.*"], &|_| Some(name)).unwrap();
        scopes.may_use_topic("/", Read, "amq.topic", key.as_bytes(), spelling)
    };
    assert!(may("ann.lee", "u.ann/lee.a", Mqtt) && may("ann.lee", "u.ann.lee.a", Unchanged));
    assert!(!may("ann.lee", "u.ann.lee.a", Mqtt), "that topic belongs to the user ann");
    assert!(!may("ann/#", "u.ann.#.a", Mqtt));
}
