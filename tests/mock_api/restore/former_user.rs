//! The original's generated administrator, after a restore with another `defaultUser`.

use super::*;
use crate::archive_fixture::refusal;

const TRANSFER: &str = "POST /api/holdfast/users/holdfast/transfer-links";

/// A cluster that has received a backup with the generated user and a shovel.
async fn received(user: &str) -> World {
    let world =
        World::new(json!({ "bootstrap": { "recovery": from_backup() }, "defaultUser": { "secretName": "own" } }));
    let data = json!({ "username": encoded(user), "password": encoded("new") });
    world.api.put(&format!("{SECRETS}own"), json!({ "metadata": { "name": "own" }, "data": data }));
    backup(&world, "Completed");
    snapshot(&world, "nightly-1-0", "b-1", true);
    snapshot(&world, "nightly-1-2", "b-1", true);
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.brokers.set_password("holdfast", "old");
    let shovel = ("parameters/shovel/%2F/s".to_owned(), json!({ "component": "shovel" }));
    world.brokers.change_broker_objects(|broker_objects| broker_objects.extend([shovel]));
    world
}

async fn generated_password(world: &World) -> Option<String> {
    for _ in 0..12 {
        pass(world).await;
        world.start_pods();
    }
    world.brokers.password("holdfast")
}

#[tokio::test]
async fn the_generated_user_is_removed_once_its_links_have_passed_on() {
    let world = received("admin").await;
    world.brokers.refuse(TRANSFER, refusal(503, "no quorum"));
    assert_eq!(generated_password(&world).await.as_deref(), Some("old"));
    world.brokers.accept();
    assert_eq!(generated_password(&world).await, None);

    // A cluster that was restored earlier keeps such a user, also when its Secret changes.
    world.brokers.set_password("holdfast", "kept");
    world.api.change(&format!("{SECRETS}own"), |secret| secret["data"]["password"] = encoded("newer"));
    assert_eq!(generated_password(&world).await.as_deref(), Some("kept"));
}

#[tokio::test]
async fn a_default_user_with_the_generated_name_stays() {
    assert_eq!(generated_password(&received("holdfast").await).await.as_deref(), Some("new"));
}

#[tokio::test]
async fn with_older_brokers_the_generated_user_stays_only_for_links() {
    for has_links in [true, false] {
        let world = received("admin").await;
        world.brokers.change_broker_objects(|broker_objects| broker_objects.retain(|_, _| has_links));
        world.brokers.refuse(TRANSFER, refusal(404, "Not Found"));
        assert_eq!(generated_password(&world).await.is_some(), has_links);
        assert_eq!(world.api.notes().iter().any(|note| note.contains("too old to transfer")), has_links);
        assert_eq!(world.condition(ConditionType::Ready).0, "True");
    }
}
