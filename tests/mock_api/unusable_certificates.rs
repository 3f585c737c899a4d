//! TLS Secrets that brokers cannot load, and certificates that have expired.

use holdfast::certificates::{new_ca, new_leaf};

use super::{
    ca_overlap::{issue, serve},
    client_certificates::field,
    *,
};

const MEMBERS: [&str; 3] = ["demo-0-0", "demo-1-0", "demo-2-0"];
const YEAR: i64 = 366 * 24 * 3600;
/// The kind of key that cert-manager issues for `privateKey: {algorithm: ECDSA, size: 521}`.
const P_521: &str = "-----BEGIN PRIVATE KEY-----
MGACAQAwEAYHKoZIzj0CAQYFK4EEACMESTBHAgEBBEIA34cULlI/NWhAe37fuv+r
z16E/i8JTx0JPee/yARazF98pQjWUx44vs7OGEbIs5DTKQgNFoJLtnP39DJ/jJHD
9cs=
-----END PRIVATE KEY-----
";
const NO_CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

fn set(world: &World, secret: &str, key: &str, text: &str) {
    world.api.change(&format!("{SECRETS}{secret}"), |it| it["data"][key] = encoded(text));
}

fn evictions(world: &World) -> usize {
    world.api.take_writes().iter().filter(|write| write.ends_with("/eviction")).count()
}

fn allows_drains(world: &World) -> bool {
    let budget = world.api.get("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo").expect("a budget");
    budget["spec"]["minAvailable"] == 2
}

async fn running(mut listeners: Value) -> World {
    listeners["clientTLS"] = json!({ "secretName": "clients" });
    let world = World::new(json!({ "listeners": listeners }));
    let issued = issue(&world, "clients");
    issue(&world, "logins");
    world.run(1).await;
    world.start_pods();
    for member in MEMBERS {
        let health = world.brokers.get(member).expect("a broker");
        world.brokers.set(member, Health { features: vec!["certificateLogin".into()], ..health });
    }
    world.settle().await;
    serve(&world, &MEMBERS, &issued);
    world.api.take_writes();
    world
}

#[tokio::test]
async fn no_pod_restarts_into_a_secret_that_brokers_cannot_load() {
    let login = json!({ "certificateLogin": { "mode": "Optional", "secretName": "logins" } });
    let other_key = new_ca("other", Timestamp::UNIX_EPOCH).expect("a CA").key;
    let table = [
        (json!({}), "clients", "tls.key", P_521, "ECDSA with 256 or 384 bits"),
        (json!({}), "clients", "tls.key", &other_key, "is not the key of the first certificate"),
        (json!({}), "clients", "tls.key", "password", "not an unencrypted private key"),
        (json!({}), "clients", "tls.crt", NO_CERTIFICATE, "tls.crt is not a valid certificate"),
        (json!({}), "clients", "ca.crt", NO_CERTIFICATE, "ca.crt is not a valid certificate"),
        (login, "logins", "ca.crt", "text", "(listeners.certificateLogin): ca.crt"),
    ];
    for (listeners, secret, key, text, words) in table {
        let world = running(listeners).await;
        set(&world, secret, key, text);
        world.run(1).await;
        assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "CertificateUnusable".into()), "{words}");
        assert_eq!(world.condition(ConditionType::Available).0, "True", "brokers keep what they have loaded");
        let said = world.message(ConditionType::Degraded);
        assert!(said.contains(&format!("Secret {secret} ")) && said.contains(words), "{said}");
        assert!(!allows_drains(&world));

        world.set_spec("image", json!("broker:2"));
        world.run(4).await;
        assert_eq!((world.stalled().as_deref(), evictions(&world)), (Some("CertificateUnusable"), 0), "{words}");
        issue(&world, secret);
        world.settle().await;
        assert_eq!((evictions(&world), allows_drains(&world)), (3, true), "{words}");
    }
}

#[tokio::test]
async fn what_a_broker_loads_or_never_reads_holds_up_nothing() {
    let world = running(json!({ "certificateLogin": { "mode": "Off" } })).await;
    set(&world, "clients", "ca.crt", NO_CERTIFICATE);
    let text = format!("\u{feff}{}", field(&world, "clients", "tls.key"));
    let utf_16 = k8s_openapi::ByteString(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
    world.api.change(&format!("{SECRETS}clients"), |it| it["data"]["tls.key"] = json!(utf_16));
    world.set_spec("image", json!("broker:2"));
    world.settle().await;
    assert_eq!(evictions(&world), 3);
}

#[tokio::test]
async fn a_bad_secret_that_no_pod_mounts_holds_up_no_drain() {
    let world = running(json!({})).await;
    set(&world, "logins", "tls.key", P_521);
    world.set_spec("listeners", json!({ "clientTLS": { "secretName": "logins" } }));
    world.run(3).await;
    assert_eq!((world.stalled().as_deref(), evictions(&world)), (Some("CertificateUnusable"), 0));
    assert!(allows_drains(&world));
}

#[tokio::test]
async fn an_expired_certificate_is_named_until_it_is_renewed() {
    for (has_plain_listener, available) in [(true, "True"), (false, "False")] {
        let world = running(json!({ "amqp": { "enabled": has_plain_listener } })).await;
        world.seconds.fetch_add(YEAR, Ordering::Relaxed);
        world.run(1).await;
        for (type_, status) in
            [(ConditionType::Ready, "False"), (ConditionType::Degraded, "True"), (ConditionType::Available, available)]
        {
            assert_eq!(world.condition(type_), (status.into(), "CertificateExpired".into()), "{type_}");
            assert!(world.message(type_).contains("Secret clients (listeners.clientTLS) expired at 2028-"));
        }
        serve(&world, &MEMBERS, &issue(&world, "clients"));
        world.settle().await;
        assert_eq!((world.condition(ConditionType::Available).1.as_str(), evictions(&world)), ("Quorum", 0));
    }
}

#[tokio::test]
async fn no_broker_gives_up_a_valid_certificate_for_an_expired_one() {
    let world = running(json!({})).await;
    let long_ago = Timestamp::from_second(world.now().as_second() - 2 * YEAR).expect("a time");
    let ca = new_ca("old", long_ago).expect("a CA");
    let old = new_leaf(&ca, "old", "mq", &["mq".into()], long_ago).expect("a certificate").pair;
    set(&world, "logins", "tls.crt", &old.certificate);
    set(&world, "logins", "tls.key", &old.key);
    world.set_spec("listeners", json!({ "clientTLS": { "secretName": "logins" } }));
    world.run(4).await;
    assert_eq!((world.stalled().as_deref(), evictions(&world)), (Some("CertificateExpired"), 0));
    assert_eq!(world.condition(ConditionType::Available), ("True".into(), "Quorum".into()));
    issue(&world, "logins");
    world.settle().await;
    assert_eq!(evictions(&world), 3);
}

#[tokio::test]
async fn the_clusters_own_certificate_is_issued_again_if_it_is_damaged() {
    let world = running(json!({})).await;
    set(&world, "demo-tls", "tls.key", P_521);
    world.run(2).await;
    assert_ne!(field(&world, "demo-tls", "tls.key"), P_521);
    assert_eq!((world.condition(ConditionType::Ready).0.as_str(), evictions(&world)), ("True", 0));
}

#[tokio::test]
async fn a_bad_secret_for_an_identity_provider_is_named_and_holds_up_no_restart() {
    let world = running(json!({})).await;
    set(&world, "logins", "tls.key", P_521);
    let http = json!({ "userUrl": "https://auth.test", "clientCertSecretName": "logins" });
    world.set_spec("authentication", json!({ "http": http }));
    for _ in 0..10 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    let said = world.message(ConditionType::Degraded);
    assert!(said.contains("cannot load Secret logins (clientCertSecretName)"), "{said}");
    assert_eq!(evictions(&world), 3);
}
