//! The file of definitions, and the default user.

use holdfast::broker_admin::AdminError;

use super::{fake_scheduler::running, *};

pub fn put_file(world: &World, text: &str) {
    let secret = json!({ "metadata": { "name": "file" }, "data": { "definitions.json": encoded(text) } });
    world.api.put(&format!("{SECRETS}file"), secret);
}

async fn with_file(text: &str) -> World {
    let world = running(json!({})).await;
    put_file(&world, text);
    world.set_spec("definitions", json!({ "secretName": "file" }));
    world
}

pub fn rename_user(world: &World, name: &str) {
    world.api.change(&format!("{SECRETS}demo-default-user"), |secret| secret["data"]["username"] = encoded(name));
}

fn has_the_secrets_password(world: &World, user: &str) -> bool {
    let secret = world.api.get(&format!("{SECRETS}demo-default-user")).expect("a Secret");
    world.brokers.password(user).is_some_and(|password| secret["data"]["password"] == encoded(&password))
}

/// Makes the brokers answer the import of `{}` with this status.
fn refuse(world: &World, status: u16) {
    let error =
        AdminError::Refused { member: "demo-0-0".into(), status, error: "no such type".into(), hint: String::new() };
    world.brokers.refuse("import 2 bytes as holdfast", error);
}

#[tokio::test]
async fn missing_or_refused_definitions_stall_the_cluster_and_hold_up_no_roll_or_repair() {
    type Change = fn(&World);
    let table: [(Change, &str); 4] = [
        (|world| world.api.remove(&format!("{SECRETS}file")), "Secret file does not exist"),
        (|world| world.set_spec("definitions", json!({ "secretName": "file", "key": "x" })), "has no key x"),
        (|world| refuse(world, 400), "no such type"),
        (|world| refuse(world, 404), "no such type"),
    ];
    for (change, expected) in table {
        let world = with_file("{}").await;
        change(&world);
        world.run(3).await;
        assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "DefinitionsRefused".into()), "{expected}");
        assert_eq!(world.api.warnings().iter().filter(|warning| warning.contains(expected)).count(), 1, "{expected}");

        world.set_spec("image", json!("broker:2"));
        world.run(8).await;
        assert_eq!(world.status().ready_image.as_deref(), Some("broker:2"), "{expected}");
        world.set_spec("health", json!({ "replaceMembers": true }));
        world.brokers.silence("demo-2-0");
        world.api.change(&format!("{VOLUMES}data-demo-2-0"), |claim| claim["status"]["phase"] = json!("Lost"));
        world.run(14).await;
        assert_eq!(scale_down::names(&world, SETS), ["demo-0", "demo-1", "demo-3"], "{expected}");
        assert_eq!(world.stalled().as_deref(), Some("DefinitionsRefused"));
        assert!(world.message(ConditionType::Stalled).contains(expected));

        put_file(&world, "{ }");
        world.set_spec("definitions", json!({ "secretName": "file" }));
        world.run(1).await;
        assert_eq!((world.condition(ConditionType::Ready).0.as_str(), world.stalled()), ("True", None));
    }
}

#[tokio::test]
async fn a_cluster_is_not_ready_while_an_import_is_retried() {
    let world = with_file("{}").await;
    refuse(&world, 503);
    world.run(2).await;
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "ImportingDefinitions".into()));
    assert_eq!(world.stalled(), None);
    world.brokers.accept();
    world.settle().await;
}

const USERS: &str = r#"{"users": [{"name": "holdfast", "password": "file"}, {"name": "app", "password": "file"}]}"#;

#[tokio::test]
async fn the_secret_wins_over_definitions_of_the_default_user() {
    let world = with_file(USERS).await;
    world.settle().await;
    assert!(has_the_secrets_password(&world, "holdfast"));
    assert_eq!(world.brokers.password("app").as_deref(), Some("file"));

    // An earlier operator imported the whole file, and recorded no name.
    world.brokers.set_password("holdfast", "file");
    world.api.change(CLUSTER, |cluster| cluster["status"]["binding"]["username"] = Value::Null);
    world.run(1).await;
    assert!(has_the_secrets_password(&world, "holdfast"));
}

#[tokio::test]
async fn the_former_default_user_is_removed_unless_the_definitions_name_it() {
    for (file, left) in [("{}", None), (USERS, Some("file"))] {
        let world = with_file(file).await;
        world.settle().await;
        rename_user(&world, "admin");
        world.settle().await;
        assert!(has_the_secrets_password(&world, "admin"));
        assert_eq!(world.brokers.password("holdfast").as_deref(), left, "{file}");
    }
}

#[tokio::test]
async fn the_default_user_of_an_earlier_operator_is_recorded_without_a_call() {
    let world = running(json!({})).await;
    world.api.change(CLUSTER, |cluster| cluster["status"]["binding"]["username"] = Value::Null);
    let calls = world.brokers.calls();
    world.run(1).await;
    assert_eq!(world.brokers.calls(), calls);
    rename_user(&world, "admin");
    world.settle().await;
    assert_eq!(world.brokers.password("holdfast"), None);
}

#[tokio::test]
async fn no_former_user_is_removed_while_the_definitions_cannot_be_read() {
    let world = with_file(USERS).await;
    world.settle().await;
    world.api.remove(&format!("{SECRETS}file"));
    for name in ["second", "third", "second"] {
        rename_user(&world, name);
        world.run(3).await;
    }
    let users = || ["holdfast", "second", "third"].map(|name| world.brokers.password(name).is_some());
    assert_eq!(users(), [true; 3]);
    put_file(&world, USERS);
    world.settle().await;
    assert_eq!(users(), [true, true, false]);
}
