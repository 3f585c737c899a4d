//! A `SuperStream` for a topic that a Kafka client has created.

use super::*;

const OBJECT: &str = "SuperStream shop/t";

pub(super) fn put(site: &Site, path: &str, mut row: Value) {
    row["vhost"] = json!("/");
    site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.insert(path.replace('#', "%23"), row)));
}

pub(super) fn put_stream(site: &Site, name: &str) {
    let mut row = json!({ "name": name, "type": "stream", "messages": 0, "arguments": { "x-queue-type": "stream" } });
    if name.contains('#') {
        (row["arguments"]["x-kafka-topic"], row["topic_config"]) = (json!("t"), json!({ "cleanup.policy": "compact" }));
    }
    put(site, &format!("queues/%2F/{name}"), row);
}

pub(super) fn put_partition(site: &Site, separator: char, number: u32) {
    let name = format!("t{separator}{number}");
    put_stream(site, &name);
    for (source, type_) in [("t", "direct"), ("t.by-key", "x-modulus-hash")] {
        put(site, &format!("exchanges/%2F/{source}"), json!({ "name": source, "type": type_ }));
        let row = json!({
            "source": source, "destination": name, "destination_type": "queue", "routing_key": number.to_string(),
            "arguments": { "x-stream-partition-order": number },
        });
        put(site, &format!("bindings/%2F/e/{source}/q/{name}/{number}"), row);
    }
}

pub(super) fn streams(site: &Site) -> Vec<String> {
    site.brokers
        .broker_objects()
        .keys()
        .filter_map(|path| Some(path.strip_prefix("queues/%2F/")?.replace("%23", "#")))
        .collect()
}

async fn with_topic() -> Site {
    let site = Site::new().await;
    site.set_machine_version(10);
    (0..2).for_each(|number| put_partition(&site, '#', number));
    site
}

async fn adopted() -> Site {
    let site = with_topic().await;
    site.apply(OBJECT, json!({ "name": "t", "partitions": 2 }));
    site.follow().await;
    site.expect(OBJECT, "Ready", "");
    assert_eq!(streams(&site), ["t#0", "t#1"]);
    site
}

#[tokio::test]
async fn the_real_partitions_are_grown_configured_and_repaired() {
    let site = adopted().await;
    site.edit(OBJECT, "partitions", json!(3));
    site.follow().await;
    let [first, added] = ["queues/%2F/t%230", "queues/%2F/t%232"].map(|path| site.broker_object(path));
    assert_eq!((&added["arguments"], &added["topic_config"]), (&first["arguments"], &first["topic_config"]));

    site.edit(OBJECT, "config", json!({ "retention.ms": 5 }));
    site.brokers.change_broker_objects(|broker_objects| broker_objects.retain(|path, _| !path.contains("t.by-key")));
    site.follow().await;
    site.expect(OBJECT, "Ready", "");
    assert_eq!(streams(&site), ["t#0", "t#1", "t#2"]);
    assert_eq!(site.broker_object("queues/%2F/t%231")["topic_config"], json!({ "retention.ms": 5 }));
    assert_eq!(site.broker_object("exchanges/%2F/t.by-key")["arguments"]["hash"], "murmur2");
    site.assert_rests().await;
}

#[tokio::test]
async fn a_topic_is_deleted_whole_or_not_at_all() {
    type Change = fn(&Site);
    let table: [(Change, bool, &str, &[&str]); 7] = [
        // a change, deleteIfEmpty, the object's state, the streams that are left
        (|_| (), true, "Ready", &[]),
        (|site| put_stream(site, "t-0"), false, "Ready", &["t-0"]),
        (|site| site.set_broker_object("queues/%2F/t%231", "messages", json!(1)), true, "Ready", &["t#0", "t#1"]),
        (|site| site.set_broker_object("queues/%2F/t%231", "messages", json!(1)), false, "Ready", &[]),
        (|site| site.brokers.publish_after_count("queues/%2F/t%231"), true, "Ready", &["t#0", "t#1"]),
        (|site| put_partition(site, '-', 0), false, "Stalled CannotChange: topic", &["t#0", "t#1", "t-0"]),
        (|site| put_partition(site, '#', 2), true, "Stalled CannotChange: the spec lacks", &["t#0", "t#1", "t#2"]),
    ];
    let start = adopted().await;
    for (row, (change, if_empty, state, left)) in table.into_iter().enumerate() {
        let site = start.restarted();
        change(&site);
        site.edit(OBJECT, "deleteIfEmpty", json!(if_empty));
        site.follow().await;
        site.expect(OBJECT, state, "");
        site.delete(OBJECT);
        site.follow().await;
        assert_eq!(streams(&site), left, "row {row}");
        assert_eq!((site.exists(OBJECT), site.has("exchanges/%2F/t")), (false, left.contains(&"t#0")), "row {row}");
    }
}

#[tokio::test]
async fn a_spec_that_does_not_fit_the_topic_declares_nothing() {
    let start = with_topic().await;
    put_stream(&start, "plain");
    let table = [
        (json!({ "name": "t", "partitions": 1 }), "which has 2"),
        (json!({ "name": "t", "partitions": 2, "routingKeys": ["eu", "us"] }), "without routingKeys"),
        (json!({ "name": "plain" }), "would hide it"),
    ];
    for (spec, words) in table {
        let site = start.restarted();
        site.apply(OBJECT, spec);
        site.follow().await;
        site.expect(OBJECT, "Stalled CannotChange", words);
        assert_eq!(streams(&site), streams(&start));
    }
}
