//! `history` and `replay`.

use super::{
    super::{history, replay},
    *,
};
use crate::output::Output;

/// Of "abc".
const SHA256: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

fn archived() -> MessageQueueCluster {
    cluster(json!({ "archive": store() }))
}

fn history_spec(flags: &str, output: Output, cluster: &MessageQueueCluster) -> anyhow::Result<Value> {
    history::manifest(&arguments!(History, "history orders {flags}"), output, cluster, "abc", now()).map(|it| it.spec)
}

fn replay_spec(flags: &str, cluster: &MessageQueueCluster) -> anyhow::Result<Value> {
    replay::manifest(&arguments!(Replay, "replay orders --queue q {flags}"), cluster, now()).map(|it| it.spec)
}

#[test]
fn a_replay_names_its_messages_with_absolute_times() {
    let flags = "--new-name r --vhost v --since 90m --until 2026-12-24T10:30:00+01:00 --by end --selector a=1 \
                 --body-contains=-x --fate expired,length-limit --allow-partial";
    let replay = json!({
        "vhost": "v", "queue": "q", "newName": "r", "since": "2026-12-24T08:11:07.025Z", "until": "2026-12-24T09:30:00Z",
        "by": "end", "selector": "a=1", "bodyContains": "-x", "fates": ["expired", "length-limit"],
    });
    let from = json!({ "archive": { "allowPartial": true } });
    let expected = json!({ "cluster": { "name": "orders" }, "from": from, "replay": replay, "deadlineSeconds": 86400 });
    assert_eq!(replay_spec(flags, &archived()).expect("a replay"), expected);

    let spec = replay_spec("--new-name r --since 2d --archive gs://dr/a", &cluster(json!({}))).expect("a replay");
    assert_eq!(spec["from"], json!({ "archive": { "store": { "url": "gs://dr/a" } } }));
    assert_eq!(spec["replay"]["since"], "2026-12-22T09:41:07.025Z");
}

#[test]
fn a_history_has_only_the_hash_of_its_token() {
    let history = json!({ "vhost": "/", "tokenSha256": SHA256 });
    let from = json!({ "archive": {} });
    let expected =
        json!({ "cluster": { "name": "orders" }, "from": from, "history": history, "deadlineSeconds": 3600 });
    assert_eq!(history_spec("", Output::Text, &archived()).expect("a history"), expected);

    let spec = history_spec("--queue q --until 1h --bodies --summary", Output::Json, &archived()).expect("a history");
    let expected = json!({
        "vhost": "/", "queue": "q", "until": "2026-12-24T08:41:07.025Z", "bodies": true, "summary": true, "json": true,
        "tokenSha256": SHA256,
    });
    assert_eq!(spec["history"], expected);
}

#[test]
fn a_history_needs_no_running_cluster_and_a_standby_has_that_of_its_primary() {
    history_spec("", Output::Text, &cluster(json!({ "archive": store(), "hibernate": true }))).expect("a history");
    let spec = history_spec("", Output::Text, &cluster(standby("Never"))).expect("a history");
    assert_eq!(spec["from"]["archive"]["store"]["url"], "s3://bucket/orders");
}

#[test]
fn what_cannot_work_is_refused_before_anything_is_written() {
    let lines = [
        "replay --queue q --new-name r",
        "replay --queue q --since 1h",
        "replay --new-name r --since 1h",
        "history --since 2026-12-24T09:41:07",
        "history --since yesterday",
        "history --fate lost",
        "history --by birth",
    ];
    for line in lines {
        assert_eq!(parse(line).err().map(|error| error.exit_code()), Some(2), "{line}");
    }
    let table = [
        ("--new-name r --since 1h", cluster(json!({})), "set spec.archive"),
        ("--new-name r --since 1h", cluster(standby("Never")), "is a standby"),
        ("--new-name r --since 1h", cluster(json!({ "archive": store(), "hibernate": true })), "hibernated"),
        ("--new-name q --since 1h", archived(), "another --new-name"),
        ("--new-name r --since 1h --until 2h", archived(), "is later than --until"),
        ("--new-name r --since 1h --fate aborted", archived(), "remove them"),
    ];
    for (flags, cluster, words) in table {
        is_refused(replay_spec(flags, &cluster), words);
    }
    is_refused(history_spec("", Output::Text, &cluster(json!({}))), "set spec.archive");
    is_refused(history_spec("", Output::Yaml, &archived()), "-o json");
}

#[test]
fn a_history_waits_for_its_pod_and_says_why_there_is_none() {
    let failure = json!({ "reason": "RestoreRefused", "message": "why", "at": "t" });
    let table = [
        (json!({ "phase": "Pending" }), "SecretMissing", "Stuck(Bad", "SecretMissing: why"),
        (json!({ "phase": "Restoring" }), "ApplyFailed", "Stuck(Bad", "ApplyFailed: why"),
        (json!({ "phase": "Restoring" }), "RestoreBlocked", "Going", "RestoreBlocked: why"),
        (json!({ "phase": "Restoring", "historyPod": "pod-x" }), "Restoring", "Ended(Done", "pod-x"),
        (json!({ "phase": "CleaningUp", "failure": failure }), "RestoreRefused", "Ended(Bad", "RestoreRefused: why"),
    ];
    let spec = history_spec("", Output::Text, &archived()).expect("a history");
    is(history::stage(&object("h", spec.clone(), Value::Null)), "Unseen", "");
    for (status, reason, start, words) in table {
        let status = seen(status, &[&format!("Ready=False {reason}")]);
        is(history::stage(&object("h", spec.clone(), status)), start, words);
    }
}

#[test]
fn a_crd_without_these_modes_is_named_as_the_cause() {
    let rejected = "spec: Invalid value: name either a queue or a vhost or a topic or lostMessages, not several";
    assert!(restore::explain_outdated_crd(anyhow::anyhow!(rejected)).to_string().contains("upgrade the operator"));
    assert_eq!(restore::explain_outdated_crd(anyhow::anyhow!("forbidden")).to_string(), "forbidden");
}
