//! A region is lost, and comes back: a failover, the messages that it has lost, and a switchover back.

use std::os::unix::fs::symlink;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_e2e::ledger::Ledger;
use holdfast_e2e::producers_and_consumers::{connect, declare_durable_queue, fixed_endpoints, wait_until_drained};
use serde_json::json;

use crate::archive::{QUEUE, archived, assert_holds, consume_slowly, json_of, produce, publish, run, text};
use crate::cluster_fixture::{Cluster, TIMEOUT, eventually, program, uri};
use crate::link_parameters::set_upstream;
use crate::lost_messages;
use crate::management::guest;
use crate::only_in_ci::restore_in_place::{ended, told};

/// Runs `standby status` or `standby promote` as `dev` has printed it, with more options.
async fn pasted(standby: &Cluster, command: &str, more: &str) -> Output {
    let commands = standby.printed_commands("standby promote").await;
    let line = commands.iter().find(|line| line.contains(command)).unwrap();
    run(Command::new("sh").arg("-c").arg(format!("{line} {more}")))
}

async fn follows(standby: &Cluster) {
    eventually("the standby follows", || async {
        told(&pasted(standby, "standby status", "").await).starts_with("following").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_failover_its_lost_messages_and_the_way_back_lose_and_repeat_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let [west, link, east] = ["west", "link", "east"].map(|name| dir.path().join(name));
    // The first primary reaches its store through a link, which the test can take away.
    std::fs::create_dir(&west).unwrap();
    symlink(&west, &link).unwrap();
    let first = Cluster::start_with(&["--members", "1", "--archive", text(&link)]).await;
    let (log, mut logging) = (dir.path().join("log"), program());
    logging.stderr(std::fs::File::create(&log).unwrap());
    let second = Cluster::start_by(logging, &["--standby-of", text(&west), "--archive", text(&east)]).await;
    let ledger = Arc::new(Ledger::default());
    for queue in [QUEUE, "handled"] {
        declare_durable_queue(&first.endpoints(), queue, TIMEOUT).await.unwrap();
    }
    let retry =
        json!({ "x-message-ttl": 3_600_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work" });
    set_upstream(&first).await;
    publish(&first, &ledger, (1, QUEUE, 100)).await;
    assert_holds(first.endpoints(), QUEUE, &ledger).await;
    publish(&first, &ledger, (2, QUEUE, 100)).await;
    archived(&first).await;
    follows(&second).await;

    // Without its store the primary still confirms. Of these messages, only those that nobody has consumed are lost.
    std::fs::remove_file(&link).unwrap();
    publish(&first, &ledger, (3, QUEUE, 40)).await;
    let message = json!({ "properties": {}, "routing_key": "retry", "payload": "1", "payload_encoding": "string" });
    guest(first.members()[0].management)
        .steps(&[
            ("PUT", "vhosts/jobs", json!({}), 201),
            ("PUT", "queues/jobs/work", json!({ "durable": true }), 201),
            ("PUT", "queues/jobs/retry", json!({ "durable": true, "arguments": retry }), 201),
            ("POST", "exchanges/jobs/amq.default/publish", message, 200),
        ])
        .await;
    lost_messages::publish(&first).await;
    let handled = Arc::new(Ledger::default());
    publish(&first, &handled, (1, "handled", 10)).await;
    assert_holds(first.endpoints(), "handled", &handled).await;
    let lost =
        |args: &[&str]| second.command(&[&["restore"], args, &["--after-failover", "--archive", text(&west)]].concat());
    let lost_orders = || lost(&["queue", "--queue", QUEUE, "--new-name", "lost"]);
    ended(
        &pasted(&second, "standby promote", "--failover").await,
        0,
        &["promoted to cluster", "2 queues with 100 messages"],
    );
    second.ready().await;
    let log = std::fs::read_to_string(log).unwrap();
    assert!(!log.contains("has bootstrapped cluster"), "`dev` logs only warnings and errors: {log}");
    let promoted = &second.members()[0];
    guest(promoted.management).get("parameters/federation-upstream/%2F/kept").await;
    assert_eq!(second.get(promoted, "/v1/health").await.unwrap()["linksPausedByRestore"], json!(null));
    ended(&run(&mut lost_orders()), 75, &["has not archived all", "--allow-partial"]);
    let append = |more: &[&str]| run(lost_messages::command(&second, &west).args(more));
    ended(&append(&[]), 75, &["has not archived all"]);
    ended(&append(&["--allow-partial"]), 0, &["0 lost", "may have more"]);
    let early = |more: &[&str]| lost(&[&["queue", "--queue", QUEUE, "--new-name", "early"], more].concat());
    ended(&run(&mut early(&["--allow-partial"])), 0, &["may have more"]);

    symlink(&west, &link).unwrap();
    let list = || json_of(program().args(["archive", "list", text(&west)]));
    eventually("the tail", || async { (list()["superseded"]["tailArchived"] == true).then_some(()) }).await;
    assert!(connect(&first.endpoints(), 0).await.is_err(), "the former primary is fenced");
    guest(first.members()[0].management)
        .steps(&[("GET", "health/checks/ready-to-serve-clients", json!(null), 503)])
        .await;
    ended(&run(&mut first.command(&["archive", "hand-over", "--take-back"])), 78, &["never serves again"]);
    ended(&run(&mut early(&[])), 65, &["restore under another name"]);
    let all = json_of(&mut lost(&["vhost", "--vhost", "/", "--new-name", "lost"]));
    assert_eq!((&all["queues"], &all["messages"]), (&json!(1), &json!(40)), "{all}");
    // The empty queue comes too, since the message is on its way there.
    ended(&run(&mut lost(&["vhost", "--vhost", "jobs", "--new-name", "jobs"])), 0, &["2 queues with 1 message"]);
    ended(&run(&mut lost_orders()), 0, &["1 queue with 40 messages"]);
    ended(
        &run(&mut lost(&["queue", "--vhost", "shop", "--queue", "topic", "--new-name", "t"])),
        78,
        &["can only be appended", "restore lost-messages"],
    );
    lost_messages::append(&second, &west).await;
    drop(first);

    // The way back is a switchover to a new standby, under load. Clients know the addresses of both.
    let third = Cluster::start_with(&["--members", "1", "--standby-of", text(&east)]).await;
    follows(&third).await;
    let both = fixed_endpoints(second.members().iter().chain(&third.members()).map(|it| uri(it.amqp)).collect());
    let (load, stop) = (Arc::default(), Arc::new(AtomicBool::new(false)));
    let producer = produce((4, QUEUE, 1 << 20), &both, &ledger, Some(&load));
    let consumer = consume_slowly(&both, &ledger, &stop);
    eventually("durable acks", || async { (ledger.acked_count() >= 200).then_some(()) }).await;
    ended(&run(&mut second.command(&["archive", "hand-over"])), 0, &["handed over at"]);
    let confirmed = ledger.confirmed_count();
    ended(&pasted(&third, "standby promote", "").await, 0, &["nothing durable was lost"]);
    eventually("confirms of the successor", || async { (ledger.confirmed_count() > confirmed).then_some(()) }).await;
    load.stop_sending();
    producer.await.unwrap().unwrap();
    wait_until_drained(&ledger, TIMEOUT, TIMEOUT).await;
    stop.store(true, Ordering::Relaxed);
    consumer.await.unwrap();
    let verdict = ledger.verdict();
    assert!(verdict.is_clean(), "{verdict:?}, lost {:?}", ledger.some_lost());
    assert!(connect(&second.endpoints(), 0).await.is_err(), "the former primary serves no more");
    ended(&run(&mut lost_messages::command(&third, &west)), 0, &["0 appended now, 0 still"]);
    let unrelated = Cluster::start_with(&["--members", "1"]).await;
    ended(&run(&mut lost_messages::command(&unrelated, &west)), 78, &["is not the successor"]);
}
