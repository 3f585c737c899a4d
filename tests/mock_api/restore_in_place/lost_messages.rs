//! The lost messages of a failover: one Job lists them, the next appends them, and nothing is ever removed.

use super::*;
use crate::archive_fixture::{store, write_archive};

fn result(pending: i64) -> String {
    let queue = json!({ "kind": "Stream", "vhost": "/", "name": "events", "lost": 7, "pending": pending });
    let list = json!({ "lost": 7, "pending": pending, "queueCount": 1, "queues": [queue] });
    json!({ "messages": 7 - pending, "lostMessages": list }).to_string()
}

async fn steps(world: &World) {
    for _ in 0..4 {
        step(world).await;
    }
}

async fn listing(lost: Value) -> World {
    let world = World::new(json!({}));
    world.settle().await;
    write_archive(&world);
    let from = json!({ "archive": { "afterFailover": true, "store": store("s3://former") } });
    create(&world, json!({ "from": from, "queue": null, "lostMessages": lost }));
    steps(&world).await;
    world
}

#[tokio::test]
async fn the_list_is_in_the_status_before_anything_is_appended() {
    let world = listing(json!({ "vhost": "-v", "queue": "q", "skipMissing": true })).await;
    let first = end_one(&world, 0, "");
    assert!(first.starts_with("restore lost-messages --vhost=-v --queue=q --list-only --skip-missing "), "{first}");
    assert!(!first.contains("--after-failover") && !first.contains("--id"), "{first}");
    steps(&world).await;
    assert_eq!(end_one(&world, 0, &result(7)), first, "a Job without a result is repeated");
    steps(&world).await;
    assert_eq!(status(&world).lost_messages.expect("a list").queues[0].pending, 7);
    assert_eq!(end_one(&world, 75, "waiting at the length limit"), first.replace(" --list-only", ""));
    steps(&world).await;
    assert!(ready(&world).1.ends_with("waiting at the length limit"), "{:?}", ready(&world));
    end_one(&world, 0, &result(2));
    until(&world, RestorePhase::Completed).await;
    assert!(ready(&world).1.ends_with("7 lost messages, 2 not appended because their queues are missing"));
}

#[tokio::test]
async fn one_job_is_enough_if_nothing_is_to_be_appended() {
    for (lost, pending, said) in [(json!({ "listOnly": true }), 7, "listOnly"), (json!({}), 0, "all appended")] {
        let world = listing(lost).await;
        end_one(&world, 0, &result(pending));
        until(&world, RestorePhase::Completed).await;
        assert!(ready(&world).1.ends_with(said), "{:?}", ready(&world));
    }
}

#[tokio::test]
async fn a_failure_removes_nothing() {
    for (code, part) in [(65, "the cluster lacks"), (78, "correct that"), (2, "lostMessages needs 0.3.0")] {
        let world = listing(json!({})).await;
        end_one(&world, 0, &result(7));
        steps(&world).await;
        end_one(&world, code, "the cluster lacks a queue");
        steps(&world).await;
        assert_eq!((status(&world).phase, jobs(&world).len()), (RestorePhase::Failed, 0));
        let said = ready(&world).1;
        assert!(said.contains(part) && said.ends_with("adds only the rest") && !said.contains("newName"), "{said}");
    }
}

#[tokio::test]
async fn transactions_are_left_out_unless_the_spec_includes_them() {
    let world = listing(json!({})).await;
    let left_out = json!({ "records": 3, "streams": "3 of 'booked#0'" });
    let list = json!({ "lost": 0, "pending": 0, "queueCount": 0, "transactionsLeftOut": left_out });
    assert!(!end_one(&world, 0, &json!({ "lostMessages": list }).to_string()).contains("transactions"));
    until(&world, RestorePhase::Completed).await;
    let said = ready(&world).1;
    assert!(said.contains("3 records of Kafka transactions (3 of 'booked#0')"), "{said}");

    let world = listing(json!({ "includeTransactions": true })).await;
    assert!(end_one(&world, 2, "").contains(" --include-transactions "));
    steps(&world).await;
    assert!(ready(&world).1.contains("includeTransactions needs a release after 0.4.0"), "{:?}", ready(&world));
}

#[tokio::test]
async fn a_restore_that_leaves_out_transactions_completes_with_an_older_crd() {
    let world = listing(json!({})).await;
    world.api.set_undeclared_status_field(Some("lostMessages.transactionsLeftOut"));
    let left_out = json!({ "records": 3, "streams": "3 of 'booked#0'" });
    let list = json!({ "lost": 0, "pending": 0, "queueCount": 0, "transactionsLeftOut": left_out });
    end_one(&world, 0, &json!({ "lostMessages": list }).to_string());
    until(&world, RestorePhase::Completed).await;
    steps(&world).await;
    assert!(status(&world).lost_messages.expect("a list").transactions_left_out.is_none());
    assert!(ready(&world).1.contains("3 records of Kafka transactions"), "{:?}", ready(&world));
}
