//! The listeners for STOMP and MQTT, and the PROXY protocol.

use super::{client_certificates::variable, shovels::change_brokers, *};

#[tokio::test]
async fn a_listener_reaches_pods_service_and_secret_and_needs_a_broker_that_has_it() {
    let world = World::new(json!({ "listeners": {
        "stomp": {},
        "mqtts": { "enabled": true, "maxSessionExpirySeconds": 60 },
        "proxyProtocol": { "from": ["10.0.8.0/24"] },
        "service": { "type": "NodePort", "nodePorts": { "mqtts": 30883 } },
    } }));
    world.run(6).await;
    let told: Value =
        serde_json::from_str(variable(&world, "HOLDFAST_LISTENERS").as_str().expect("set")).expect("JSON");
    assert_eq!((&told["mqtts"]["maxSessionExpirySeconds"], &told["stomp"]), (&json!(60), &Value::Null));
    assert_eq!(variable(&world, "HOLDFAST_PROXY_PROTOCOL"), r#"{"from":["10.0.8.0/24"]}"#);
    let ports = &world.api.get("/api/v1/namespaces/shop/services/demo").expect("a Service")["spec"]["ports"];
    assert_eq!((&ports[2]["port"], &ports[2]["nodePort"]), (&json!(8883), &json!(30883)));
    let secret = world.api.get("/api/v1/namespaces/shop/secrets/demo-default-user").expect("a Secret");
    assert!(secret["data"]["mqttsAddress"].is_string());
    assert_eq!(world.stalled().as_deref(), Some("BrokerTooOld"));
    change_brokers(&world, |health| health.features = vec!["mqtts".into(), "proxyProtocol".into()]);
    world.settle().await;
}

#[tokio::test]
async fn a_proxy_that_is_no_network_is_reported() {
    let world = World::new(json!({ "listeners": { "proxyProtocol": { "from": ["balancer"] } } }));
    world.run(6).await;
    assert!(world.message(ConditionType::Stalled).contains("proxyProtocol.from has `balancer`"));
}

#[tokio::test]
async fn the_limits_of_sessions_let_an_older_broker_start_and_are_reported_there() {
    for (field, value) in [
        ("maxCleanSessionBytes", json!(2_000_000)),
        ("maxOfflineMessages", json!(10)),
        ("maxOfflineBytes", json!(10)),
        ("keepOfflineQos0", json!(false)),
        ("clientIdMustMatch", json!("User")),
    ] {
        let world = World::new(json!({ "listeners": { "mqtt": { "enabled": true, field: value } } }));
        world.run(6).await;
        let told: Value =
            serde_json::from_str(variable(&world, "HOLDFAST_LISTENERS").as_str().expect("set")).expect("JSON");
        assert_eq!(told["additions"], json!({ "mqtt": { field: value } }));
        assert!(told["mqtt"].get(field).is_none());
        change_brokers(&world, |health| health.features = vec!["mqtt".into()]);
        world.run(2).await;
        assert!(world.message(ConditionType::Stalled).contains(&format!("listeners.mqtt.{field} has no effect")));
        change_brokers(&world, |health| health.features.push(field.into()));
        world.settle().await;
    }
}
