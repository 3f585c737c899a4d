//! The routes of federation links, against a model of an upstream.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, Method, ShortStr};
use holdfast_shovel::federation::{self, Binding, Declaration, Local};
use holdfast_shovel::link_behavior::{Delivery, Peer, Publish, Refusal, Route, StopReason, Unroutable};
use holdfast_shovel::link_config::{LinkKind, LinkName};
use holdfast_shovel::parameters;
use holdfast_shovel::status::{Problem, Side};
use holdfast_shovel::uri::Uri;

const QUEUE: &str = "federation: x -> here";

fn table<const N: usize>(entries: [(&str, FieldValue); N]) -> FieldTable {
    FieldTable::from_entries(entries).unwrap()
}

fn text(text: &str) -> FieldValue {
    FieldValue::text(text)
}

fn list<const N: usize>(stops: [FieldTable; N]) -> FieldValue {
    FieldValue::Array(FieldArray::from_values(stops.map(FieldValue::Table)))
}

fn stops(table: &FieldTable, key: &str) -> Vec<FieldTable> {
    let Some(FieldValue::Array(stops)) = table.get(key) else { panic!("no {key} in {table:?}") };
    stops.iter().map(|stop| if let FieldValue::Table(stop) = stop { stop } else { panic!("{stop:?}") }).collect()
}

/// `options` are further keys of the upstream's parameter, each after a comma.
fn link(kind: LinkKind, options: &str) -> Box<dyn Route> {
    let upstream = parameters::upstream(&format!(r#"{{"uri": "amqp://far" {options}}}"#)).unwrap();
    federation::route(&LinkName { vhost: "/".into(), name: "up".into(), kind }, &upstream, "here")
}

fn connect_to(link: &mut dyn Route, uri: &str, cluster_name: &str) {
    let properties = table([("cluster_name", text(cluster_name))]);
    link.connected(Side::Source, &Peer { uri: &Uri::parse(uri).unwrap(), properties: &properties });
}

fn connect(link: &mut dyn Route) {
    connect_to(link, "amqp://ann:secret@far", "there");
}

fn bound(bindings: Vec<Binding>) -> Local {
    Local::Exchange { declared: Declaration { kind: "topic", durable: true, ..Declaration::default() }, bindings }
}

fn keys(keys: &[&str]) -> Local {
    bound(keys.iter().map(|key| Binding { key: ShortStr::truncated(key), arguments: table([]) }).collect())
}

/// The link of the exchange `x`, which has just connected.
fn exchange_link(options: &str, local: Local) -> Box<dyn Route> {
    let mut link = link(LinkKind::Exchange { local: "x".into(), upstream: "x".into() }, options);
    link.local(local);
    connect(&mut *link);
    link
}

#[derive(Clone, Default)]
struct Upstream {
    /// Their types and arguments.
    exchanges: BTreeMap<String, (String, FieldTable)>,
    queues: BTreeMap<String, FieldTable>,
    /// The exchanges that are bound to the queue.
    joined: BTreeSet<String>,
    /// From `x`: the destination, the key and the arguments.
    bindings: Vec<(String, String, FieldTable)>,
    consumers: u32,
    /// The code with which it refuses the type `x-federation-upstream`.
    lacks_type: Option<u16>,
}

impl Upstream {
    fn carry_out(&mut self, call: Method) -> Result<Method, (u16, &'static str)> {
        const MISSING: (u16, &str) = (404, "NOT_FOUND");
        const DIFFERS: (u16, &str) = (406, "PRECONDITION_FAILED - inequivalent arg");
        let has = |name: &ShortStr| self.exchanges.contains_key(name.as_str()).then_some(()).ok_or(MISSING);
        match call {
            Method::ExchangeDeclare { exchange, passive: true, .. } => has(&exchange)?,
            Method::ExchangeDeclare { exchange, kind, arguments, .. } => {
                if let Some(code) = self.lacks_type.filter(|_| kind == "x-federation-upstream") {
                    return Err((code, "unknown exchange type"));
                }
                let asked = (kind.to_string(), arguments);
                if *self.exchanges.entry(exchange.to_string()).or_insert_with(|| asked.clone()) != asked {
                    return Err(DIFFERS);
                }
            }
            Method::ExchangeDelete { exchange, .. } => {
                self.exchanges.remove(exchange.as_str());
                self.joined.remove(exchange.as_str());
                self.bindings.retain(|(to, ..)| exchange != "x" && exchange != to.as_str());
            }
            Method::ExchangeBind { destination, source, routing_key, arguments, .. } => {
                has(&destination).and(has(&source))?;
                let binding = (destination.to_string(), routing_key.to_string(), arguments);
                if !self.bindings.contains(&binding) {
                    self.bindings.push(binding);
                }
            }
            Method::ExchangeUnbind { destination, routing_key, arguments, .. } => {
                let binding = (destination.to_string(), routing_key.to_string(), arguments);
                self.bindings.retain(|other| *other != binding);
            }
            Method::QueueDeclare { queue, passive, arguments, .. } => {
                match self.queues.get(queue.as_str()) {
                    None if passive => return Err(MISSING),
                    None => drop(self.queues.insert(queue.to_string(), arguments)),
                    Some(present) if !passive && *present != arguments => return Err(DIFFERS),
                    Some(_) => {}
                }
                return Ok(Method::QueueDeclareOk { queue, message_count: 0, consumer_count: self.consumers });
            }
            Method::QueueBind { exchange, .. } => {
                has(&exchange)?;
                self.joined.insert(exchange.to_string());
            }
            Method::QueueDelete { queue, .. } => drop(self.queues.remove(queue.as_str())),
            other => panic!("{other:?}"),
        }
        Ok(Method::ExchangeBindOk {})
    }

    /// Answers until the link has no more calls. `each` sees the upstream after each of them.
    fn watch(&mut self, link: &mut dyn Route, mut each: impl FnMut(&Upstream)) -> Result<(), Problem> {
        for _ in 0..100 {
            let calls = link.calls(Side::Source);
            if calls.is_empty() {
                return Ok(());
            }
            let answer = calls.into_iter().enumerate().map(|(replies, call)| {
                let reply = self.carry_out(call).map_err(|(code, text)| Refusal { replies, code, text: text.into() });
                each(self);
                reply
            });
            link.answered(Side::Source, answer.collect())?;
        }
        panic!("the calls do not end");
    }

    fn serve(&mut self, link: &mut dyn Route) {
        self.watch(link, |_| {}).unwrap();
    }

    fn after(options: &str, local: Local) -> (Upstream, Box<dyn Route>) {
        let (mut upstream, mut link) = (Upstream::default(), exchange_link(options, local));
        upstream.serve(&mut *link);
        (upstream, link)
    }

    /// The keys of the messages that reach the queue.
    fn collected(&self) -> Vec<&str> {
        let open = self.bindings.iter().filter(|(to, ..)| self.joined.contains(to));
        open.map(|(_, key, _)| key.as_str()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn collectors(&self) -> Vec<&str> {
        self.exchanges.keys().filter_map(|name| name.strip_prefix(QUEUE)).map(str::trim).collect()
    }
}

#[test]
fn a_link_makes_what_it_needs_at_the_upstream_and_follows_the_bindings() {
    let options = r#", "max-hops": 2, "expires": 5000, "message-ttl": 60, "queue-type": "quorum", "consumer-tag": "t""#;
    let (mut upstream, mut link) = Upstream::after(options, keys(&["a", "b", "a"]));
    assert_eq!(upstream.exchanges["x"].0, "topic");
    let purpose = ("x-internal-purpose", text("federation"));
    let (expires, ttl) = (("x-expires", FieldValue::I64(5000)), ("x-message-ttl", FieldValue::I64(60)));
    assert_eq!(upstream.queues[QUEUE], table([expires, ttl, purpose.clone(), ("x-queue-type", text("quorum"))]));
    let (name, vhost) = (("x-downstream-name", text("here")), ("x-downstream-vhost", text("/")));
    let collector = ("x-federation-upstream".into(), table([("x-max-hops", FieldValue::I64(2)), name, vhost, purpose]));
    assert_eq!(upstream.exchanges[&format!("{QUEUE} B")], collector);
    assert_eq!((upstream.collectors(), upstream.collected()), (vec!["B"], vec!["a", "b"]));
    let consumer = link.consumer().unwrap();
    assert_eq!((consumer.queue.as_str(), consumer.tag.as_str(), link.warning()), (QUEUE, "t", None));

    // One of the two bindings with the key `a` stays.
    link.local(keys(&["a", "c"]));
    upstream.serve(&mut *link);
    assert_eq!(upstream.collected(), ["a", "c"]);
}

#[test]
fn the_name_of_the_queue_says_what_differs_at_the_downstream() {
    let cases = [
        ("x", "amqp://far", QUEUE),
        ("y", "amqp://far", "federation: y -> here:x"),
        ("x", "amqp://far/other", "federation: x -> here:/:x"),
    ];
    for (remote, uri, queue) in cases {
        let mut link = link(LinkKind::Exchange { local: "x".into(), upstream: remote.into() }, "");
        link.local(keys(&[]));
        connect_to(&mut *link, uri, "there");
        Upstream::default().serve(&mut *link);
        let consumer = link.consumer().unwrap();
        assert_eq!((consumer.queue.as_str(), consumer.tag.as_str()), (queue, "federation-link-up"));
    }
    let mut link = link(LinkKind::Exchange { local: "x".into(), upstream: "y".repeat(240) }, "");
    link.local(keys(&[]));
    connect(&mut *link);
    let mut upstream = Upstream::default();
    assert!(upstream.watch(&mut *link, |_| {}).unwrap_err().advice.contains("shorten"));
    assert!(upstream.queues.is_empty());
}

/// Two runs in a row end after any of their calls. Each has other bindings and another `max-hops` than the one before.
#[test]
fn a_binding_that_stays_is_never_missing_wherever_runs_are_interrupted() {
    let states_of_run = |mut upstream: Upstream, hops: u16, key: &str| {
        let mut states = Vec::new();
        let mut link = exchange_link(&format!(r#", "max-hops": {hops}"#), keys(&["stays", key]));
        upstream.watch(&mut *link, |state| states.push(state.clone())).unwrap();
        assert!(states.iter().all(|state| state.collected().contains(&"stays")));
        assert_eq!((upstream.collectors(), upstream.collected()), (vec!["B"], vec![key, "stays"]));
        assert_eq!(upstream.exchanges[&format!("{QUEUE} B")].1.get("x-max-hops"), Some(FieldValue::I64(hops.into())));
        states
    };
    let (first, _) = Upstream::after("", keys(&["stays", "1"]));
    for second in states_of_run(first, 2, "2") {
        for third in states_of_run(second, 3, "3") {
            states_of_run(third, 1, "4");
        }
    }
}

#[test]
fn no_binding_is_removed_before_all_new_ones_are_there() {
    let many = |round: &str| {
        let binding = |n| Binding { key: ShortStr::truncated(&format!("{n}")), arguments: table([(round, text(""))]) };
        bound((0..250).map(binding).collect())
    };
    let (mut upstream, mut link) = Upstream::after("", many("first"));
    link.local(many("second"));
    upstream.watch(&mut *link, |state| assert_eq!(state.collected().len(), 250)).unwrap();
    assert_eq!(upstream.bindings.len(), 250);
}

#[test]
fn nothing_is_deleted_while_an_earlier_run_is_still_connected() {
    let (mut upstream, _) = Upstream::after("", keys(&["old"]));
    upstream.consumers = 1;
    let mut link = exchange_link("", keys(&["new"]));
    upstream.serve(&mut *link);
    assert!(link.consumer().is_some());
    for (consumers, collectors, collected) in [(2, vec!["A", "B"], vec!["new", "old"]), (1, vec!["B"], vec!["new"])] {
        upstream.consumers = consumers;
        link.check();
        upstream.serve(&mut *link);
        assert_eq!((upstream.collectors(), upstream.collected()), (collectors, collected));
    }
}

#[test]
fn a_check_mends_what_was_deleted_at_the_upstream() {
    for (deleted, is_declared_again) in [("x", false), ("x", true), ("federation: x -> here B", false)] {
        let (mut upstream, mut link) = Upstream::after("", keys(&["a"]));
        let exchange = ShortStr::truncated(deleted);
        upstream.carry_out(Method::ExchangeDelete { exchange, if_unused: false, no_wait: false }).unwrap();
        if is_declared_again {
            upstream.exchanges.insert("x".into(), ("topic".into(), table([])));
        }
        upstream.consumers = 1;
        link.check();
        upstream.serve(&mut *link);
        assert_eq!((upstream.collectors(), upstream.collected()), (vec!["B"], vec!["a"]), "{deleted}");
    }
}

#[test]
fn an_upstream_without_the_type_gets_a_fanout() {
    for code in [406, 503] {
        let mut upstream = Upstream { lacks_type: Some(code), ..Upstream::default() };
        upstream.serve(&mut *exchange_link("", keys(&["a"])));
        assert_eq!((&*upstream.exchanges[&format!("{QUEUE} B")].0, upstream.collected()), ("fanout", vec!["a"]));
    }
}

#[test]
fn a_link_warns_of_a_queue_with_other_settings_and_of_an_upstream_with_its_own_name() {
    let (mut upstream, _) = Upstream::after("", keys(&["a"]));
    let mut link = exchange_link(r#", "message-ttl": 5"#, keys(&["b"]));
    upstream.serve(&mut *link);
    assert!(link.warning().unwrap().cause.contains("earlier settings"));
    assert_eq!((upstream.queues[QUEUE].get("x-message-ttl"), upstream.collected()), (None, vec!["b"]));
    connect_to(&mut *link, "amqp://far", "here");
    assert!(link.warning().unwrap().cause.contains("the name of this cluster"));
}

#[test]
fn only_a_deleted_link_cleans_up() {
    let never = r#", "resource-cleanup-mode": "never""#;
    let cases = [
        ("", StopReason::Moved, 0, 1),
        ("", StopReason::Deleted, 0, 0),
        ("", StopReason::Deleted, 1, 1),
        (never, StopReason::Deleted, 0, 1),
    ];
    for (options, reason, other_consumers, left) in cases {
        let (mut upstream, mut link) = Upstream::after(options, keys(&["a"]));
        upstream.consumers = other_consumers;
        link.stop(reason);
        upstream.serve(&mut *link);
        assert_eq!([upstream.queues.len(), upstream.collectors().len(), upstream.bindings.len()], [left; 3]);
        assert!(upstream.exchanges.contains_key("x"));
    }
}

#[test]
fn a_binding_travels_as_far_as_its_hops_allow_and_never_back() {
    let from = |cluster, hops| table([("cluster-name", text(cluster)), ("vhost", text("/")), ("hops", hops)]);
    let cases = [
        (FieldValue::Void, Some((3, 1))),
        (list([from("other", FieldValue::I16(9))]), Some((3, 2))),
        (list([from("other", FieldValue::I64(2))]), Some((1, 2))),
        (list([from("other", FieldValue::I16(1))]), None),
        (list([from("other", FieldValue::I64(i64::MIN))]), None),
        (list([from("other", FieldValue::I16(8)), from("there", FieldValue::I16(9))]), None),
    ];
    for (trail, expected) in cases {
        let arguments = table([("x-match", text("all-with-x")), ("x-bound-from", trail)]);
        let local = bound(vec![Binding { key: ShortStr::EMPTY, arguments }]);
        let (upstream, _) = Upstream::after(r#", "max-hops": 3"#, local);
        let found = upstream.bindings.first().map(|(.., arguments)| {
            assert_eq!(arguments.get("x-match"), Some(text("all")));
            let stops = stops(arguments, "x-bound-from");
            let own = table([("cluster-name", text("here")), ("vhost", text("/")), ("exchange", text("/:x B"))]);
            assert_eq!(stops[0].without("hops"), own);
            (stops[0].get("hops").unwrap().as_i64().unwrap(), stops.len())
        });
        assert_eq!(found, expected);
    }
}

fn forward(link: &mut dyn Route, headers: FieldTable) -> Option<(Publish, FieldTable)> {
    let [exchange, routing_key, user] = ["from", "key", "ann"].map(ShortStr::from_static);
    let properties =
        BasicProperties { headers: Some(headers), user_id: Some(user), priority: Some(4), ..<_>::default() };
    let publish =
        link.forward(Delivery { exchange, routing_key, redelivered: true, properties: properties.encode() }, 0)?;
    assert_eq!(publish.properties.priority(), Some(4));
    let headers = publish.properties.headers().unwrap().unwrap();
    Some((publish, headers))
}

#[test]
fn a_message_travels_as_far_as_its_hops_allow_and_never_back() {
    let at = |cluster, vhost| table([("cluster-name", text(cluster)), ("vhost", text(vhost))]);
    let cases = [
        (text("no list"), Some(1)),
        (list([at("other", "/")]), Some(2)),
        (list([at("here", "another")]), Some(2)),
        (list([at("here", "/")]), None),
        (list([at("other", "/"), at("third", "/")]), None),
    ];
    let mut link = exchange_link(r#", "max-hops": 2"#, keys(&[]));
    assert_eq!(link.unroutable(), Unroutable::IsDropped);
    for (trail, expected) in cases {
        let found = forward(&mut *link, table([("x-received-from", trail)])).map(|(publish, headers)| {
            assert_eq!((publish.exchange.as_str(), publish.routing_key.as_str()), ("x", "key"));
            let stops = stops(&headers, "x-received-from");
            let newest = table([
                ("uri", text("amqp://far")),
                ("exchange", text("x")),
                ("redelivered", FieldValue::Bool(true)),
                ("cluster-name", text("there")),
                ("vhost", text("/")),
            ]);
            assert_eq!(stops[0], newest);
            stops.len()
        });
        assert_eq!(found, expected);
    }
}

fn queue_link(options: &str) -> Box<dyn Route> {
    let mut link = link(LinkKind::Queue { local: "q".into(), upstream: "far-q".into() }, options);
    connect(&mut *link);
    link
}

#[test]
fn the_user_id_passes_only_if_it_is_trusted() {
    for (options, user) in [("", None), (r#", "trust-user-id": true"#, Some(ShortStr::from_static("ann")))] {
        for mut link in [exchange_link(options, keys(&[])), queue_link(options)] {
            assert_eq!(forward(&mut *link, table([])).unwrap().0.properties.user_id(), user);
        }
    }
}

#[test]
fn a_queues_link_consumes_only_while_messages_are_wanted() {
    let (mut upstream, mut link) = (Upstream::default(), queue_link(""));
    let arguments = table([("x-max-length", FieldValue::I64(5))]);
    let declared = Declaration { durable: true, arguments: arguments.clone(), ..Declaration::default() };
    link.local(Local::Queue { declared: declared.clone(), is_wanted: true });
    assert!(link.consumer().is_none() && !link.is_idle());
    upstream.serve(&mut *link);
    assert_eq!(upstream.queues["far-q"], arguments);
    let consumer = link.consumer().unwrap();
    assert_eq!((consumer.queue.as_str(), consumer.arguments.get("x-priority")), ("far-q", Some(FieldValue::I64(-1))));
    link.local(Local::Queue { declared, is_wanted: false });
    assert!(link.consumer().is_none() && link.is_idle());
    assert_eq!(link.unroutable(), Unroutable::Blocks);

    link.stop(StopReason::Deleted);
    upstream.serve(&mut *link);
    assert!(upstream.queues.contains_key("far-q"));
}

#[test]
fn a_message_between_queues_keeps_its_first_route_and_counts_its_visits() {
    let mut link = queue_link("");
    let copies = FieldValue::Array(FieldArray::from_values([text("other")]));
    let (publish, first) = forward(&mut *link, table([("CC", copies.clone())])).unwrap();
    assert_eq!((publish.exchange.as_str(), publish.routing_key.as_str()), ("", "q"));
    let names = ["CC", "x-original-cc", "x-original-exchange", "x-original-routing-key"];
    assert_eq!(names.map(|name| first.get(name)), [None, Some(copies), Some(text("from")), Some(text("key"))]);

    let elsewhere = table([("uri", text("amqp://third")), ("queue", text("q"))]);
    let trail = list([elsewhere.clone(), stops(&first, "x-received-from").remove(0)]);
    let (_, again) = forward(&mut *link, table([("x-received-from", trail), (names[2], text("first"))])).unwrap();
    let visit = [("redelivered", FieldValue::Bool(true)), ("visit-count", FieldValue::I64(2))];
    let [redelivered, count] = visit;
    let newest = table([("uri", text("amqp://far")), ("queue", text("q")), redelivered, count]);
    assert_eq!((stops(&again, "x-received-from"), again.get(names[2])), (vec![newest, elsewhere], Some(text("first"))));
}

#[test]
fn a_link_reports_another_consumer_of_its_queue() {
    let (mut upstream, mut link) = Upstream::after("", keys(&["a"]));
    for (consumers, is_reported) in [(1, false), (2, true)] {
        upstream.consumers = consumers;
        link.check();
        upstream.serve(&mut *link);
        assert_eq!(link.warning().is_some_and(|it| it.cause.contains("also named 'here'")), is_reported);
    }
}

fn of_type(kind: &'static str) -> Local {
    let declared = Declaration { kind, arguments: table([("x-delayed-type", text("x-random"))]), ..<_>::default() };
    Local::Exchange { declared, bindings: vec![Binding::default()] }
}

#[test]
fn a_link_unbinds_from_an_exchange_that_picks_one_target_unless_it_gets_copies() {
    let differs =
        |kind| format!("inequivalent arg 'type' for exchange 'x' in vhost '/': received 'y' but current is '{kind}'");
    // The upstream's version, the local type, the refusal of that type, the problem, and whether the link stays bound.
    let cases = [
        (None, "x-modulus-hash", None, Some("of type x-modulus-hash"), false),
        (Some(9), "x-delayed-message", None, Some("of type x-random"), false),
        (None, "x-random", Some((403, "ACCESS_REFUSED".into())), Some("of type x-random"), false),
        (None, "topic", Some((406, differs("'x-consistent-hash'"))), Some("of type x-consistent-hash"), false),
        (None, "x-consistent-hash", Some((406, differs("fanout"))), None, true),
        (None, "topic", Some((403, "ACCESS_REFUSED".into())), None, true),
        (Some(0), "x-random", None, Some("not in touch"), true),
        (Some(10), "x-random", None, None, true),
    ];
    for (version, kind, refusal, words, is_bound) in cases {
        let ((mut upstream, _), mut link) = (Upstream::after("", keys(&["a"])), exchange_link("", of_type(kind)));
        let properties = table([("holdfast_machine_version", version.map_or(FieldValue::Void, FieldValue::I32))]);
        link.connected(Side::Source, &Peer { uri: &Uri::default(), properties: &properties });
        if let Some((code, text)) = refusal {
            link.answered(Side::Source, Ok(vec![Method::ExchangeDeclareOk {}])).unwrap();
            link.answered(Side::Source, Err(Refusal { replies: 0, code, text })).unwrap();
        }
        let cause = upstream.watch(&mut *link, |_| {}).err().map(|problem| problem.cause);
        assert_eq!((cause.is_some(), !upstream.bindings.is_empty()), (words.is_some(), is_bound), "{kind}: {cause:?}");
        assert!(cause.unwrap_or_default().contains(words.unwrap_or_default()), "{kind}");
    }
}
