//! The certificate that clients see, and their login with certificates of their own.

use k8s_openapi::ByteString;

use super::{ca_overlap::issue, *};

fn put_secret(world: &World, name: &str, cas: &str) {
    issue(world, name);
    world.api.change(&format!("{SECRETS}{name}"), |it| it["data"]["ca.crt"] = encoded(cas));
}

pub fn field(world: &World, secret: &str, key: &str) -> String {
    let secret = world.api.get(&format!("{SECRETS}{secret}")).expect("a Secret");
    let bytes: ByteString = serde_json::from_value(secret["data"][key].clone()).expect("a field");
    String::from_utf8(bytes.0).expect("text")
}

fn pod_spec(world: &World) -> Value {
    world.api.get(&format!("{SETS}demo-1")).expect("a set")["spec"]["template"]["spec"].clone()
}

pub fn variable(world: &World, name: &str) -> Value {
    let variables = pod_spec(world)["containers"][0]["env"].as_array().cloned().expect("variables");
    variables.into_iter().find(|it| it["name"] == name).map_or(Value::Null, |it| it["value"].clone())
}

fn upgrade_brokers(world: &World) {
    for pod in ["demo-0-0", "demo-1-0", "demo-2-0"] {
        let health = world.brokers.get(pod).expect("a broker");
        world.brokers.set(pod, Health { features: vec!["certificateLogin".into()], ..health });
    }
}

#[tokio::test]
async fn the_connection_secret_trusts_the_certificate_that_clients_see() {
    let world = World::new(json!({ "listeners": { "clientTLS": { "secretName": "clients" } } }));
    let ca = holdfast::certificates::new_ca("issuer", world.now()).expect("a CA");
    let as_saved = format!("\u{feff}{}{}", ca.certificate, ca.key).replace('\n', "\r\n");
    put_secret(&world, "clients", &as_saved);
    world.settle().await;
    let own = field(&world, "demo-tls", "ca.crt");
    assert_eq!(field(&world, "demo-default-user", "ca.crt"), format!("{own}{}", ca.certificate));
    assert_eq!(variable(&world, "HOLDFAST_CERTIFICATE_LOGIN"), Value::Null);

    world.api.change(&format!("{SECRETS}clients"), |it| it["data"]["ca.crt"] = encoded(""));
    world.pass().await.expect("a pass");
    world.seconds.fetch_add(600, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    assert_eq!(field(&world, "demo-default-user", "ca.crt"), own);
}

#[tokio::test]
async fn the_login_by_certificate_reaches_the_pods_with_its_own_cas() {
    let world = World::new(json!({}));
    issue(&world, "logins");
    world.settle().await;
    upgrade_brokers(&world);
    world.set_spec("listeners", json!({ "certificateLogin": { "mode": "Required", "secretName": "logins" } }));
    world.settle().await;
    assert_eq!(variable(&world, "HOLDFAST_CERTIFICATE_LOGIN"), "Required");
    assert_eq!(variable(&world, "HOLDFAST_DEFAULT_USER"), "holdfast");
    assert_eq!(variable(&world, "HOLDFAST_CLIENT_AUTHORITIES"), "/etc/holdfast/client-authorities/ca.crt");
    let only_cas =
        json!({ "secretName": "logins", "defaultMode": 0o440, "items": [{ "key": "ca.crt", "path": "ca.crt" }] });
    assert_eq!(pod_spec(&world)["volumes"][2]["secret"], only_cas);

    world.api.change(&format!("{SECRETS}demo-default-user"), |secret| {
        secret["data"]["username"] = json!(ByteString("$(chief)".into()));
    });
    world.settle().await;
    assert_eq!(variable(&world, "HOLDFAST_DEFAULT_USER"), "$$(chief)", "Kubernetes must not expand it");

    world.set_spec("listeners", json!({ "certificateLogin": { "mode": "Off", "secretName": "gone" } }));
    world.settle().await;
    assert_eq!(variable(&world, "HOLDFAST_CERTIFICATE_LOGIN"), "Off");
    assert_eq!(pod_spec(&world)["volumes"].as_array().map(Vec::len), Some(2));
}

#[tokio::test]
async fn a_broker_that_would_ignore_the_login_by_certificate_stalls_the_cluster() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("listeners", json!({ "certificateLogin": { "mode": "Off" } }));
    for _ in 0..12 {
        world.pass().await.expect("a pass");
        world.start_pods();
        assert_eq!(world.condition(ConditionType::Ready).0, "False");
    }
    assert_eq!(world.condition(ConditionType::Stalled), ("True".into(), "BrokerTooOld".into()));
    let status = world.status();
    let message = &status.condition(ConditionType::Stalled).expect("a condition").message;
    assert!(message.starts_with("listeners.certificateLogin "), "{message}");

    world.set_spec("image", json!("broker:2"));
    upgrade_brokers(&world);
    world.settle().await;
}

#[tokio::test]
async fn alternative_names_reach_the_pods_and_a_rule_for_client_ids_needs_certificates() {
    let login = json!({ "mode": "Required", "secretName": "logins", "usernameFrom": "URI" });
    let world = World::new(json!({ "listeners": { "certificateLogin": login } }));
    issue(&world, "logins");
    world.run(6).await;
    assert_eq!(variable(&world, "HOLDFAST_CERTIFICATE_LOGIN_FROM"), "uri");
    upgrade_brokers(&world);
    world.run(2).await;
    assert!(world.message(ConditionType::Stalled).contains("certificateLogin.usernameFrom has no effect"));

    world.set_spec("listeners", json!({ "mqtts": { "enabled": true, "clientIdMustMatch": "Certificate" } }));
    world.run(2).await;
    assert!(world.message(ConditionType::Stalled).contains("listeners.mqtts.clientIdMustMatch is Certificate, but"));
}

#[tokio::test]
async fn an_empty_ca_blocks_members_only_where_an_absent_one_would() {
    let own = json!({ "name": "CA", "valueFrom": { "secretKeyRef": { "name": "tls", "key": "ca.crt" } } });
    let world = World::new(json!({
        "listeners": { "clientTLS": { "secretName": "tls" } },
        "pod": { "spec": { "containers": [{ "name": "broker", "env": [own] }] } },
    }));
    put_secret(&world, "tls", "\r\n");
    world.settle().await;
    upgrade_brokers(&world);
    world.set_spec("listeners", json!({ "certificateLogin": { "mode": "Required", "secretName": "tls" } }));
    world.run(3).await;
    assert_eq!(variable(&world, "HOLDFAST_CERTIFICATE_LOGIN"), Value::Null);
    let message = world.message(ConditionType::Stalled);
    assert!(message.contains("Secret tls (listeners.certificateLogin) has an empty ca.crt"), "{message}");
}
