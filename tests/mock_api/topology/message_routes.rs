//! A queue that is kept because it holds messages also keeps the exchanges and bindings that they may need.

use super::*;

const DELAYED: &str = "queues/%2F/amq.delayed.later";
const BOUND: &str = "bindings/%2F/e/later/q/work/k";
const OBJECTS: [&str; 3] = ["Exchange shop/later", "Binding shop/b", "Queue shop/work"];

/// A delayed exchange with five messages, bound to an empty queue.
async fn delaying() -> Site {
    let site = Site::new().await;
    site.apply(OBJECTS[0], json!({ "name": "later", "type": "x-delayed-message" }));
    site.apply(OBJECTS[1], binding("later", "work", "k"));
    site.apply(OBJECTS[2], json!({ "name": "work" }));
    site.follow().await;
    let row = json!({ "vhost": "/", "name": "amq.delayed.later", "messages": 5 });
    site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.insert(DELAYED.into(), row)));
    site
}

fn has_route(site: &Site) -> bool {
    ["exchanges/%2F/later", BOUND, "queues/%2F/work"].iter().all(|path| site.has(path))
}

#[tokio::test]
async fn the_route_stays_in_any_order_of_deletions_and_waves_and_across_restarts() {
    let start = delaying().await;
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    let manners = [(false, "delete"), (true, "delete"), (false, "retain"), (true, "retain")];
    for (order, (in_waves, policy)) in orders.into_iter().flat_map(|order| manners.map(|manner| (order, manner))) {
        let mut site = start.restarted();
        site.edit(OBJECTS[0], "deletionPolicy", json!(policy));
        for object in order.map(|at| OBJECTS[at]) {
            site.delete(object);
            site.after(1).await;
            if in_waves && site.exists(object) {
                site.after(9).await;
                assert!(!site.exists(object));
            }
            site = site.restarted();
            site.after(3).await;
        }
        site.follow().await;
        site.follow().await;
        assert!(has_route(&site) && site.objects().is_empty(), "{order:?} {in_waves} {policy}");
        assert!(site.api.get(TOMBSTONES).is_none());
    }
}

#[tokio::test]
async fn the_route_stays_through_a_wave_of_another_virtual_host() {
    let ([exchange, bound, queue], other) = (OBJECTS, "Queue shop/other");
    let start = delaying().await;
    start.apply("Vhost shop/v", json!({ "name": "v" }));
    start.apply(other, json!({ "name": "other", "vhost": "v" }));
    start.follow().await;
    assert!(start.has("queues/v/other"));
    for waves in [[exchange, other, bound, queue], [bound, queue, other, exchange]] {
        let site = start.restarted();
        for object in waves {
            site.delete(object);
            site.after(1).await;
            site.after(9).await;
            assert!(!site.exists(object));
            site.after(3).await;
        }
        site.follow().await;
        site.follow().await;
        assert!(has_route(&site) && !site.has("queues/v/other"), "{waves:?}");
        assert!(site.api.get(TOMBSTONES).is_none());
    }
}

#[tokio::test]
async fn a_binding_alone_unbinds_and_so_does_one_long_after_its_exchange() {
    let start = delaying().await;
    for objects in [&OBJECTS[1..2], &OBJECTS[..2]] {
        let site = start.restarted();
        for object in objects {
            site.delete(object);
            site.after(10).await;
            assert!(!site.exists(object));
            site.after(11).await;
        }
        assert!(!site.has(BOUND) && site.has("exchanges/%2F/later"));
    }
}

#[tokio::test]
async fn the_route_goes_only_if_no_message_stays() {
    type Change = fn(&Site);
    let table: [(Change, bool, usize); 4] = [
        // a change, whether the route stays, the objects that wait
        (|site| site.set_broker_object(DELAYED, "messages", json!(0)), false, 0),
        (|site| site.edit(OBJECTS[0], "deleteIfEmpty", json!(false)), false, 0),
        (|site| site.set_broker_object(DELAYED, "messages", Value::Null), true, 3),
        (
            |site| {
                site.set_broker_object(DELAYED, "messages", json!(0));
                site.set_machine_version(10);
                site.brokers.publish_after_count(DELAYED);
            },
            true,
            0,
        ),
    ];
    let start = delaying().await;
    for (row, (change, stays, waiting)) in table.into_iter().enumerate() {
        let site = start.restarted();
        change(&site);
        OBJECTS.iter().for_each(|object| site.delete(object));
        site.follow().await;
        assert_eq!(
            (has_route(&site), site.has("queues/%2F/work"), site.objects().len()),
            (stays, stays, waiting),
            "row {row}"
        );
    }
}

#[tokio::test]
async fn dead_letters_keep_their_policy_and_alternate_exchange_and_nothing_else() {
    let site = Site::new().await;
    let onward = json!({ "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "last" });
    let policy = json!({ "name": "p", "pattern": "retry", "definition": { "dead-letter-exchange": "dlx" } });
    let table = [
        ("Queue shop/retry", json!({ "name": "retry" }), "queues/%2F/retry", true),
        ("Policy shop/p", policy, "policies/%2F/p", true),
        (
            "Exchange shop/dlx",
            json!({ "name": "dlx", "arguments": { "alternate-exchange": "ae" } }),
            "exchanges/%2F/dlx",
            true,
        ),
        ("Exchange shop/ae", json!({ "name": "ae" }), "exchanges/%2F/ae", true),
        ("Binding shop/out", binding("ae", "next", "k"), "bindings/%2F/e/ae/q/next/k", true),
        ("Queue shop/next", json!({ "name": "next", "arguments": onward }), "queues/%2F/next", true),
        ("Queue shop/last", json!({ "name": "last" }), "queues/%2F/last", true),
        ("Queue shop/other", json!({ "name": "other" }), "queues/%2F/other", false),
        ("Exchange shop/in", json!({ "name": "in" }), "exchanges/%2F/in", false),
        ("Binding shop/in", binding("in", "retry", "k"), "bindings/%2F/e/in/q/retry/k", false),
    ];
    table.iter().for_each(|(object, spec, ..)| site.apply(object, spec.clone()));
    site.follow().await;
    site.set_broker_object("queues/%2F/retry", "policy", json!("p"));
    site.set_broker_object("queues/%2F/retry", "messages", json!(1));
    table.iter().for_each(|(object, ..)| site.delete(object));
    site.follow().await;
    for (object, _, path, stays) in table {
        assert_eq!((site.exists(object), site.has(path)), (false, stays), "{object}");
    }
}

#[tokio::test]
async fn the_route_stays_through_the_slow_waves_of_argo_cd() {
    let start = delaying().await;
    for (order, policy) in [([0, 1, 2], "delete"), ([0, 1, 2], "retain"), ([2, 1, 0], "delete"), ([2, 1, 0], "retain")]
    {
        let site = start.restarted();
        site.edit(OBJECTS[0], "deletionPolicy", json!(policy));
        for object in order.map(|at| OBJECTS[at]) {
            argo_cd::prune(&site, object);
            site.after(10).await;
            site.after(80).await;
        }
        site.after(40).await;
        site.after(150).await;
        assert!(has_route(&site) && site.api.get(TOMBSTONES).is_none(), "{order:?} {policy}");
    }
}
