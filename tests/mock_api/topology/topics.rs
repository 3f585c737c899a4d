//! The kind `Topic`.

use super::{
    kafka_topics::{put, put_partition, put_stream, streams},
    *,
};

const TOPIC: &str = "Topic shop/t";
const SECOND: &str = "queues/%2F/t%231";

type Change = fn(&Site);

async fn site() -> Site {
    let site = Site::new().await;
    site.set_machine_version(11);
    site
}

async fn with_topic() -> Site {
    let site = site().await;
    site.apply(TOPIC, json!({ "name": "t", "partitions": 2, "config": { "cleanup.policy": ["compact", "delete"] } }));
    site.follow().await;
    site.expect(TOPIC, "Ready", "has topic \"t\"");
    site
}

#[tokio::test]
async fn it_is_created_and_grown_in_one_request_each_and_never_shrinks() {
    let site = with_topic().await;
    assert_eq!(site.broker_object(SECOND)["topic_config"], json!({ "cleanup.policy": "compact,delete" }));
    site.edit(TOPIC, "partitions", json!(3));
    site.edit(TOPIC, "config", json!({ "retention.ms": 5 }));
    site.follow().await;
    site.expect(TOPIC, "Ready", "");
    assert_eq!(site.broker_object("queues/%2F/t%232")["topic_config"], json!({ "retention.ms": "5" }));
    let count = |part: &str| site.brokers.calls().iter().filter(|call| call.contains(part)).count();
    assert_eq!((count("/holdfast/topics/"), count("/api/queues"), count("/api/bindings")), (2, 0, 0));
    site.assert_rests().await;

    site.edit(TOPIC, "partitions", json!(2));
    site.follow().await;
    site.expect(TOPIC, "Stalled CannotChange", "records would be lost: set partitions to 3");
    site.edit(TOPIC, "partitions", json!(3));
    for lost in ["t%231", "t%232", "t%23", "t.by-key"] {
        site.brokers.change_broker_objects(|broker_objects| broker_objects.retain(|path, _| !path.contains(lost)));
        site.follow().await;
        site.expect(TOPIC, "Ready", "");
        assert_eq!(streams(&site), ["t#0", "t#1", "t#2"], "{lost}");
        assert_eq!(site.broker_object(SECOND)["arguments"]["x-kafka-topic"], "t", "{lost}");
    }
}

#[tokio::test]
async fn it_never_gets_defaults_that_the_spec_has_replaced() {
    for version in [11, 12] {
        let site = with_topic().await;
        site.set_machine_version(version);
        site.set_features(&["shovels", "kafkaTopics"]);
        site.set_spec("maintenance", maintenance::nightly());
        site.set_spec("kafkaTopics", json!({ "retentionMs": -1 }));
        site.apply("Topic shop/new", json!({ "name": "new" }));
        site.world.run(2).await;
        site.follow().await;
        site.expect(TOPIC, "Ready", "");
        if version == 11 {
            site.expect("Topic shop/new", "Reconciling NotInEffect", "spec.kafkaTopics");
            assert!(!site.has("exchanges/%2F/new"));
            maintenance::open_window(&site);
            site.settle().await;
            site.follow().await;
        } else {
            assert_eq!(site.broker_object("queues/%2F/new%230")["arguments"]["x-kafka-default-retention-ms"], -1);
        }
        site.expect("Topic shop/new", "Ready", "");
    }
}

#[tokio::test]
async fn replicas_change_in_place_also_together_with_partitions() {
    let site = with_topic().await;
    for (replicas, partitions) in [(3, 2), (2, 3)] {
        site.edit(TOPIC, "replicas", json!(replicas));
        site.edit(TOPIC, "partitions", json!(partitions));
        site.follow().await;
        site.expect(TOPIC, "Ready", "");
        assert_eq!(site.broker_object(SECOND)["arguments"]["x-kafka-replicas"], replicas);
        assert_eq!(streams(&site).len(), partitions);
    }
    site.assert_rests().await;
}

#[tokio::test]
async fn it_waits_for_a_restore_of_its_name() {
    let site = site().await;
    site.apply(TOPIC, json!({ "name": "locked" }));
    site.follow().await;
    site.expect(TOPIC, "Reconciling BrokerRefuses", "being restored");
}

#[tokio::test]
async fn it_adopts_a_clients_topic_and_leaves_alone_what_the_spec_omits() {
    let site = site().await;
    (0..2).for_each(|number| put_partition(&site, '#', number));
    let before = site.broker_object(SECOND);
    site.apply(TOPIC, json!({ "name": "t" }));
    site.follow().await;
    site.expect(TOPIC, "Ready", "");
    assert_eq!((site.broker_object(SECOND), site.count_of("Adopted")), (before, 1));
    site.delete(TOPIC);
    site.follow().await;
    assert_eq!(streams(&site), [""; 0]);
}

#[tokio::test]
async fn it_takes_over_from_a_super_stream_that_is_pruned_last() {
    for separator in ['-', '#'] {
        let (site, spec) = (site().await, json!({ "name": "t", "partitions": 2 }));
        put_partition(&site, separator, 0);
        site.apply("SuperStream shop/t", spec.clone());
        site.follow().await;
        let calls = site.changes().1;
        site.apply(TOPIC, spec);
        site.follow().await;
        site.expect(TOPIC, "Ready", "");
        argo_cd::prune(&site, "SuperStream shop/t");
        site.after(300).await;
        assert_eq!((site.objects().len(), site.changes().1), (1, calls));

        site.edit(TOPIC, "partitions", json!(3));
        site.edit(TOPIC, "replicas", json!(3));
        site.follow().await;
        site.expect(TOPIC, "Ready", "");
        assert_eq!(streams(&site), [0, 1, 2].map(|number| format!("t{separator}{number}")));

        put_stream(&site, "t-3");
        for (messages, left) in [(1, 4), (0, 1)] {
            let site = site.restarted();
            site.set_broker_object(
                &format!("queues/%2F/t{separator}2").replace('#', "%23"),
                "messages",
                json!(messages),
            );
            site.delete(TOPIC);
            site.follow().await;
            assert!(streams(&site).len() == left && site.has("queues/%2F/t-3"), "{:?}", streams(&site));
        }
    }
}

#[tokio::test]
async fn it_says_why_it_cannot_take_over_routing_keys() {
    let site = site().await;
    site.apply("SuperStream shop/t", json!({ "name": "t", "partitions": 1, "routingKeys": ["eu"] }));
    site.apply(TOPIC, json!({ "name": "t" }));
    site.follow().await;
    site.expect(TOPIC, "Stalled CannotChange", "routing keys");
}

/// The first partition, whose routing key only looks like a number.
fn put_named_partition(site: &Site) {
    put_partition(site, '-', 7);
    for source in ["t", "t.by-key"] {
        site.set_broker_object(
            &format!("bindings/%2F/e/{source}/q/t-7/7"),
            "arguments",
            json!({ "x-stream-partition-order": 0 }),
        );
    }
}

#[tokio::test]
async fn what_cannot_become_the_topic_is_neither_changed_nor_deleted() {
    let table: [(Change, &str, &str); 5] = [
        (put_named_partition, "CannotChange", "with a SuperStream"),
        (|site| put_stream(site, "t"), "CannotChange", "with a Queue"),
        (|site| put(site, "exchanges/%2F/t", json!({ "name": "t", "type": "direct" })), "CannotChange", "exchange"),
        (|site| site.edit(TOPIC, "config", json!({ "retention": 1 })), "BrokerRefuses", "Unknown topic config"),
        (|site| site.set_machine_version(10), "BrokerTooOld", "the kind Topic"),
    ];
    let start = site().await;
    start.apply(TOPIC, json!({ "name": "t", "deleteIfEmpty": false }));
    for (change, reason, words) in table {
        let site = start.restarted();
        change(&site);
        let before = (streams(&site), site.broker_object("exchanges/%2F/t"));
        site.follow().await;
        site.expect(TOPIC, &format!("Stalled {reason}"), words);
        site.delete(TOPIC);
        site.follow().await;
        assert_eq!((streams(&site), site.broker_object("exchanges/%2F/t")), before, "{words}");
    }
}

#[tokio::test]
async fn it_has_the_protection_of_a_queue() {
    let whole = &["t#0", "t#1"];
    let table: [(Change, bool, &[&str]); 7] = [
        // a change, deleteIfEmpty, the streams that are left
        (|_| (), true, &[]),
        (|site| put_stream(site, "t-0"), false, &["t-0"]),
        (|site| site.set_broker_object(SECOND, "messages", json!(1)), true, whole),
        (|site| site.set_broker_object(SECOND, "messages", json!(1)), false, &[]),
        (|site| site.brokers.publish_after_count(SECOND), true, whole),
        (|site| site.edit(TOPIC, "deletionPolicy", json!("retain")), false, whole),
        (|site| site.apply("Topic shop/renamed", json!({ "name": "t" })), false, whole),
    ];
    let start = with_topic().await;
    for (row, (change, if_empty, left)) in table.into_iter().enumerate() {
        let site = start.restarted();
        change(&site);
        site.edit(TOPIC, "deleteIfEmpty", json!(if_empty));
        site.delete(TOPIC);
        site.follow().await;
        assert_eq!(streams(&site), left, "row {row}");
        assert_eq!((site.exists(TOPIC), site.has("exchanges/%2F/t")), (false, left == whole), "row {row}");
    }
}

#[tokio::test]
async fn pruned_by_argo_cd_it_waits_for_a_successor_also_with_a_new_operator() {
    let site = with_topic().await;
    site.api.change(&path(TOPIC), |it| it["metadata"]["annotations"]["argocd.argoproj.io/tracking-id"] = json!("a"));
    site.delete(TOPIC);
    site.follow().await;
    assert!(!site.exists(TOPIC) && site.has(SECOND));
    let site = site.restarted();
    site.after(120).await;
    assert!(!site.has(SECOND));
}

#[tokio::test]
async fn a_team_has_topics_only_in_its_virtual_hosts() {
    let site = site().await;
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    site.apply("Topic blue/own", json!({ "name": "t", "vhost": "b" }));
    site.apply("Topic blue/other", json!({ "name": "t" }));
    site.follow().await;
    site.expect("Topic blue/own", "Ready", "");
    site.expect("Topic blue/other", "Stalled NotAllowed", "virtual host");
    assert!(site.has("queues/b/t%230") && streams(&site).is_empty());
}
