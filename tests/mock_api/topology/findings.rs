//! The brokers' findings in the status of queues and topics.

use super::*;

#[tokio::test]
async fn a_queue_shows_its_own_findings_and_stays_ready() {
    const QUEUE: &str = "Queue shop/q";
    let site = Site::new().await;
    site.apply(QUEUE, json!({ "name": "q" }));
    let rows = [
        json!({ "kind": "redelivery-loop", "severity": "warning", "type": "queue", "vhost": "/", "name": "q", "advice": "Pause it." }),
        json!({ "kind": "retention-loss", "severity": "critical", "type": "group", "vhost": "/", "name": "g", "stream": "q" }),
        json!({ "kind": "queue-full", "type": "queue", "vhost": "other", "name": "q" }),
        json!({ "kind": "unroutable", "type": "exchange", "vhost": "/", "name": "q" }),
    ];
    let paths = (0..).map(|number| format!("holdfast/findings/{number}"));
    site.brokers.change_broker_objects(|objects| objects.extend(paths.zip(rows)));
    site.follow().await;
    site.expect(QUEUE, "Ready", "");
    let since = "1970-01-01T00:00:00Z";
    let expected = json!([
        { "kind": "redelivery-loop", "severity": "warning", "since": since, "advice": "Pause it." },
        { "kind": "retention-loss", "severity": "critical", "since": since, "advice": "", "reader": "g" },
    ]);
    assert_eq!(site.status_of(QUEUE)["findings"], expected);
    site.assert_rests().await;

    site.set_broker_object("holdfast/findings/0", "kind", json!(7));
    site.follow().await;
    site.expect(QUEUE, "Ready", "");
    assert_eq!(site.status_of(QUEUE)["findings"], expected, "what cannot be read has not ended");
    site.brokers.change_broker_objects(|objects| objects.retain(|path, _| !path.starts_with("holdfast/findings")));
    site.follow().await;
    assert_eq!(site.status_of(QUEUE)["findings"], Value::Null);
}
