//! `spec.defaultUser`: the default user's credentials from a Secret that the operator only reads.

use super::{client_certificates::field, definitions::put_file, fake_scheduler::running, *};

/// Writes the Secret as External Secrets does, which controls it.
pub fn put_own(world: &World, name: &str, data: Value) {
    let controller = json!({ "apiVersion": "external-secrets.io/v1", "kind": "ExternalSecret", "name": name, "uid": "es", "controller": true });
    world.api.put("/externalsecrets/es", json!({ "metadata": { "uid": "es" } }));
    let metadata = json!({ "name": name, "namespace": "shop", "ownerReferences": [controller] });
    world.api.put(&format!("{SECRETS}{name}"), json!({ "metadata": metadata, "data": data }));
}

pub fn log_in(name: &str, password: &str) -> Value {
    json!({ "username": encoded(name), "password": encoded(password) })
}

fn assert_untouched(world: &World, name: &str) {
    let writes = world.api.take_writes();
    assert!(!writes.iter().any(|write| write.ends_with(&format!("/secrets/{name}"))), "{writes:#?}");
}

fn assert_stalled(world: &World, words: &str) {
    assert_eq!(world.stalled().as_deref(), Some("CredentialsUnusable"));
    assert_eq!(world.condition(ConditionType::Ready).0, "False");
    let said = world.message(ConditionType::Stalled);
    assert!(said.contains(words), "{said}");
}

pub fn pods(world: &World) -> Vec<Value> {
    world.api.below(PODS).iter().map(|pod| world.api.get(pod).expect("listed")["metadata"]["uid"].clone()).collect()
}

#[tokio::test]
async fn a_new_cluster_waits_for_its_secret_and_never_has_another_user() {
    let world = World::new(json!({ "defaultUser": { "secretName": "own", "passwordKey": "pw" } }));
    world.run(3).await;
    assert_stalled(&world, "Secret own (defaultUser.secretName) does not exist");
    put_own(&world, "own", log_in("admin", "elsewhere"));
    world.run(3).await;
    assert_stalled(&world, "has no key pw");
    assert_eq!((world.api.below(SETS), world.api.get(&format!("{SECRETS}demo-default-user"))), (vec![], None));

    put_own(&world, "own", json!({ "username": encoded("admin\n"), "pw": encoded("p@ss/word\r\n") }));
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("p@ss/word"));
    assert_eq!(world.brokers.password("holdfast"), None);
    assert_eq!(field(&world, "demo-default-user", "uri"), "amqp://admin:p%40ss%2Fword@demo.shop.svc:5672");
    assert_untouched(&world, "own");
}

#[tokio::test]
async fn a_running_cluster_takes_the_secret_follows_it_and_lets_it_go_without_a_restart() {
    let world = running(json!({})).await;
    let (before, generated) = (pods(&world), world.brokers.password("holdfast"));
    world.set_spec("defaultUser", json!({ "secretName": "own" }));
    world.run(2).await;
    assert_stalled(&world, "does not exist");
    assert_eq!(world.brokers.password("holdfast"), generated);

    put_own(&world, "own", log_in("admin", "first"));
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("first"));
    assert_eq!(world.brokers.password("holdfast"), None, "the generated user is no way in any more");
    let imports = world.brokers.calls().into_iter().filter(|call| call.contains("import") && call.contains("as admin"));
    assert_eq!(imports.count(), 1, "a user that existed is made an administrator");

    // Ready is not true while the brokers lack the new password.
    put_own(&world, "own", log_in("admin", "second"));
    let silence = holdfast::broker_admin::AdminError::NoAnswer { member: "demo-0-0".into(), why: "cut".into() };
    world.brokers.refuse("put_user", silence);
    world.pass().await.expect_err("refused");
    assert_eq!(world.condition(ConditionType::Ready).0, "False");
    world.brokers.accept();
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("second"));

    world.api.change(&format!("{SECRETS}demo-default-user"), |secret| secret["data"]["password"] = encoded("edited"));
    world.run(1).await;
    put_own(&world, "own", log_in("admin", "\n"));
    world.run(2).await;
    assert_stalled(&world, "is empty");
    world.set_spec("defaultUser", Value::Null);
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("second"));
    assert_eq!(field(&world, "demo-default-user", "password"), "second");
    assert_eq!(pods(&world), before);
    assert_untouched(&world, "own");
}

#[tokio::test]
async fn the_connection_secret_gives_way_to_a_secret_with_its_name() {
    let world = running(json!({})).await;
    let (usual, displaced) = (format!("{SECRETS}demo-default-user"), format!("{SECRETS}demo-connection"));
    let binding = |world: &World| world.status().binding.expect("a binding").name;
    world.api.take_writes();
    world.set_spec("defaultUser", json!({ "secretName": "demo-default-user" }));
    world.run(2).await;
    assert_stalled(&world, "the operator has made");
    world.api.remove(&usual);
    world.run(2).await;
    assert_stalled(&world, "does not exist");

    put_own(&world, "demo-default-user", log_in("admin", "mine"));
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("mine"));
    assert_eq!(world.brokers.password("holdfast"), None);
    assert_eq!(binding(&world), "demo-connection");
    assert_eq!(field(&world, "demo-connection", "uri"), "amqp://admin:mine@demo.shop.svc:5672");

    world.set_spec("defaultUser", Value::Null);
    world.run(2).await;
    assert_eq!(world.stalled().as_deref(), Some("NameTaken"));
    assert_eq!(world.brokers.password("admin").as_deref(), Some("mine"));
    assert!(world.api.get(&displaced).is_some() && binding(&world) == "demo-connection");
    assert_untouched(&world, "demo-default-user");

    world.api.remove(&usual);
    world.settle().await;
    assert_eq!(world.brokers.password("holdfast"), Some(field(&world, "demo-default-user", "password")));
    assert_eq!((world.api.get(&displaced), binding(&world).as_str()), (None, "demo-default-user"));
}

#[tokio::test]
async fn a_secret_with_the_name_of_the_displaced_connection_secret_is_not_deleted() {
    let world = World::new(json!({ "defaultUser": { "secretName": "demo-connection" } }));
    put_own(&world, "demo-connection", log_in("admin", "mine"));
    world.settle().await;
    assert_untouched(&world, "demo-connection");
}

#[tokio::test]
async fn definitions_do_not_overwrite_the_user_of_the_secret() {
    let spec = json!({ "defaultUser": { "secretName": "own" }, "definitions": { "secretName": "file" } });
    let world = World::new(spec);
    put_own(&world, "own", log_in("admin", "mine"));
    put_file(&world, &json!({ "users": [{ "name": "admin", "password": "exported" }] }).to_string());
    world.settle().await;
    assert_eq!(world.brokers.password("admin").as_deref(), Some("mine"));
}
