//! Shovels and upstreams: their permissions, their state, and their queues.

use super::*;

const SHOVEL: &str = "parameters/shovel/%2F/s";

fn shovel() -> Value {
    json!({ "name": "s", "uriSecret": { "name": "uris" }, "srcQueue": "far", "destQueue": "q" })
}

#[tokio::test]
async fn the_default_user_gets_permissions_once_in_a_virtual_host_that_the_operator_creates() {
    let site = Site::new().await;
    site.put_user("holdfast", &["administrator"]);
    site.apply("Vhost shop/new", json!({ "name": "new" }));
    site.apply("Vhost shop/adopted", json!({ "name": "/", "tags": ["changed"] }));
    site.brokers.refuse("PUT /api/permissions/new/holdfast", refusal(503, "busy"));
    site.follow().await;
    let site = site.restarted();
    site.brokers.accept();
    site.follow().await;
    assert!(site.broker_object("permissions/new/holdfast")["write"] == ".*" && !site.has("permissions/%2F/holdfast"));
    site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.remove("permissions/new/holdfast")));
    site.assert_rests().await;
}

#[tokio::test]
async fn links_show_their_state_and_stay_ready() {
    let site = Site::with_application().await;
    let link = |object: &str| {
        site.expect(object, "Ready", "");
        let condition = site.status_of(object)["conditions"][1].take();
        ["type", "status", "reason", "message"].map(|key| condition[key].as_str().expect("text").to_owned()).join(" ")
    };
    assert!(link("Federation shop/up").starts_with("LinkRunning False NoLinks"));
    for (state, expected) in [("running", "True Running"), ("down", "False LinkDown"), ("blocked", "False LinkBlocked")]
    {
        for (name, kind, state) in [("move", "shovel", state), ("up", "exchange", "running"), ("up", "queue", state)] {
            let row = json!({ "vhost": "v", "name": name, "kind": kind, "state": state, "error": "the cause" });
            site.brokers
                .change_broker_objects(|broker_objects| drop(broker_objects.insert(format!("links/{kind}"), row)));
        }
        site.follow().await;
        for said in ["Shovel shop/move", "Federation shop/up"].map(link) {
            assert!(said.contains(expected) && said.contains("the cause") == (state != "running"), "{said}");
        }
    }
    site.set_broker_object("links/shovel", "state", json!(7));
    site.follow().await;
    assert!(link("Shovel shop/move").starts_with("LinkRunning Unknown"));
}

#[tokio::test]
async fn a_shovel_may_come_before_its_queue() {
    let start = Site::new().await;
    start.apply("Shovel shop/s", shovel());
    start.after(1).await;
    start.expect("Shovel shop/s", "Reconciling QueueMissing", "queue \"q\"");
    assert!(!start.has(SHOVEL));
    start.after(9).await;
    let parameter = start.broker_object(SHOVEL);
    for (messages, consumers, state) in
        [(0, 0, "Ready"), (1, 0, "Stalled CannotChange"), (0, 1, "Stalled CannotChange")]
    {
        let site = start.restarted();
        let declared = json!({
            "vhost": "/", "name": "q", "durable": true, "auto_delete": false, "arguments": {},
            "messages": messages, "consumers": consumers,
        });
        site.brokers
            .change_broker_objects(|broker_objects| drop(broker_objects.insert("queues/%2F/q".into(), declared)));
        site.apply("Queue shop/q", json!({ "name": "q", "type": "quorum", "durable": true }));
        site.follow().await;
        site.expect("Queue shop/q", state, "");
        site.expect("Shovel shop/s", "Ready", "");
        assert_eq!((&site.broker_object(SHOVEL), site.count_of("Repaired")), (&parameter, 0));
        site.assert_rests().await;
    }
}

#[tokio::test]
async fn a_shovels_newer_fields_reach_brokers_that_have_them() {
    let site = Site::new().await;
    site.apply("Shovel shop/s", shovel());
    let fields = [
        ("srcPredeclared", "src-predeclared", json!(true)),
        ("destPredeclared", "dest-predeclared", json!(true)),
        ("onUnroutable", "on-unroutable", json!("drop")),
    ];
    fields.iter().for_each(|(field, _, value)| site.edit("Shovel shop/s", field, value.clone()));
    site.after(1).await;
    site.expect("Shovel shop/s", "Stalled BrokerTooOld", "onUnroutable");
    site.set_machine_version(10);
    site.after(1).await;
    fields.iter().for_each(|(_, key, value)| assert_eq!(site.broker_object(SHOVEL)["value"][key], *value));
}
