//! The listeners for ActiveMQ's clients.

use super::{client_certificates::variable, shovels::change_brokers, *};

#[tokio::test]
async fn a_listener_reaches_pods_service_and_secret_and_needs_a_broker_that_has_it() {
    for (key, port) in [("openwire", 61616), ("openwireTLS", 61617)] {
        let world = World::new(json!({ "listeners": { key: { "enabled": true, "defaultVhost": "jms" } } }));
        world.run(6).await;
        let told: Value =
            serde_json::from_str(variable(&world, "HOLDFAST_LISTENERS").as_str().expect("set")).expect("JSON");
        assert_eq!(told[key]["defaultVhost"], "jms");
        let service = world.api.get("/api/v1/namespaces/shop/services/demo").expect("a Service");
        assert_eq!(service["spec"]["ports"][2]["port"], port);
        let secret = world.api.get("/api/v1/namespaces/shop/secrets/demo-default-user").expect("a Secret");
        assert!(secret["data"][format!("{key}Address")].is_string());
        assert!(world.message(ConditionType::Stalled).starts_with(&format!("listeners.{key} has no effect")));
        change_brokers(&world, |health| health.features = vec![key.into()]);
        world.settle().await;
    }
}
