//! The connection Secret while the CA of `listeners.clientTLS` changes.

use holdfast::certificates::{fingerprint, new_ca, new_leaf};

use super::{client_certificates::field, *};

const MEMBERS: [&str; 3] = ["demo-0-0", "demo-1-0", "demo-2-0"];

pub struct Issued {
    ca: String,
    certificate: String,
}

/// Puts a certificate of a new CA into the Secret.
pub fn issue(world: &World, secret: &str) -> Issued {
    let ca = new_ca("issuer", world.now()).expect("a CA");
    let leaf = new_leaf(&ca, "issuer", "mq", &["mq".into()], world.now()).expect("a certificate").pair;
    let data = [("ca.crt", &ca.certificate), ("tls.crt", &leaf.certificate), ("tls.key", &leaf.key)];
    let data: Value = data.into_iter().map(|(key, text)| (key, encoded(text))).collect();
    let object = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret }, "data": data });
    world.api.put(&format!("{SECRETS}{secret}"), object);
    Issued { ca: ca.certificate, certificate: leaf.certificate }
}

pub fn serve(world: &World, members: &[&str], issued: &Issued) {
    for member in members {
        let health = world.brokers.get(member).expect("a broker");
        world.brokers.set(member, Health { served_certificate: fingerprint(&issued.certificate), ..health });
    }
}

/// Each pass is that of a new operator.
async fn trusts_after(world: &mut World, seconds: i64, expected: &[&Issued]) -> bool {
    world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
    world.seconds.fetch_add(seconds, Ordering::Relaxed);
    world.run(1).await;
    let expected = expected.iter().fold(field(world, "demo-tls", "ca.crt"), |all, it| all + &it.ca);
    field(world, "demo-default-user", "ca.crt") == expected
}

async fn running() -> (World, Issued) {
    let world = World::new(json!({ "listeners": { "clientTLS": { "secretName": "clients" } } }));
    let first = issue(&world, "clients");
    world.settle().await;
    (world, first)
}

#[tokio::test]
async fn the_former_ca_stays_until_the_last_member_serves_the_new_certificate() {
    let (mut world, old) = running().await;
    serve(&world, &MEMBERS, &old);
    world.api.remove(&format!("{SECRETS}clients"));
    assert!(trusts_after(&mut world, 0, &[&old]).await);
    let new = issue(&world, "clients");
    assert!(trusts_after(&mut world, 0, &[&new, &old]).await);
    serve(&world, &MEMBERS[..2], &new);
    assert!(trusts_after(&mut world, 3600, &[&new, &old]).await);
    serve(&world, &MEMBERS, &new);
    assert!(trusts_after(&mut world, 0, &[&new]).await);

    world.set_spec("listeners", json!({}));
    assert!(trusts_after(&mut world, 0, &[&new]).await);
    world.settle().await;
    serve(&world, &MEMBERS, &Issued { ca: String::new(), certificate: field(&world, "demo-tls", "tls.crt") });
    assert!(trusts_after(&mut world, 0, &[]).await);
}

#[tokio::test]
async fn older_brokers_get_ten_minutes_from_the_last_change() {
    let (mut world, first) = running().await;
    let second = issue(&world, "clients");
    assert!(trusts_after(&mut world, 0, &[&second, &first]).await);
    let third = issue(&world, "clients");
    for seconds in [500, 500] {
        assert!(trusts_after(&mut world, seconds, &[&third, &second, &first]).await);
    }
    assert!(trusts_after(&mut world, 100, &[&third]).await);
}
