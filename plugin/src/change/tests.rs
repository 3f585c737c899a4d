//! Tests the manifests that each command writes, and its reading of each status.

use std::time::Duration;

use clap::Parser;
use holdfast::api::v1alpha1::{
    MessageQueueBackup, MessageQueueCluster, MessageQueueRecovery, Promote, RecoveryForecast,
};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    backup, gitops_warning, hand_over, promote, recover, restore, start_maintenance_now,
    wait::{Stage, ending},
};
use crate::{Command, Program, output::Exit};

mod failback;

fn parse(line: &str) -> Result<Command, clap::Error> {
    Program::try_parse_from(format!("kubectl-holdfast {line}").split_whitespace()).map(|program| program.command)
}

macro_rules! arguments {
    ($command:ident, $($line:tt)*) => {{
        let Command::$command(arguments) = parse(&format!($($line)*)).expect("arguments") else { panic!("another command") };
        arguments
    }};
}

// They use the macro above.
mod history_and_replay;
mod requests;

fn now() -> Timestamp {
    "2026-12-24T09:41:07.025Z".parse().expect("a time")
}

/// An object in its second generation.
fn object<K: DeserializeOwned>(name: &str, spec: Value, status: Value) -> K {
    let metadata = json!({ "name": name, "namespace": "shop", "generation": 2 });
    serde_json::from_value(json!({ "metadata": metadata, "spec": spec, "status": status })).expect("an object")
}

fn cluster(spec: Value) -> MessageQueueCluster {
    object("orders", spec, Value::Null)
}

/// Adds to a status that it is about the present spec, and conditions that are written `Type=Status Reason`.
fn seen(mut status: Value, conditions: &[&str]) -> Value {
    let condition = |text: &&str| {
        let words: Vec<&str> = text.split(['=', ' ']).collect();
        json!({ "type": words[0], "status": words[1], "reason": words[2], "message": "why", "lastTransitionTime": "2026-12-24T09:00:00Z" })
    };
    (status["observedGeneration"], status["conditions"]) = (2.into(), conditions.iter().map(condition).collect());
    status
}

fn store() -> Value {
    json!({ "store": { "url": "s3://bucket/orders", "region": "north", "secretName": "keys" } })
}

fn standby(promote: &str) -> Value {
    json!({ "standby": { "store": store()["store"], "promote": promote } })
}

#[track_caller]
fn is(stage: Stage, start: &str, words: &str) {
    let found = format!("{stage:?}");
    assert!(found.starts_with(start) && found.contains(words), "{found} is not {start} with '{words}'");
}

#[track_caller]
fn is_refused<T: std::fmt::Debug>(result: anyhow::Result<T>, words: &str) {
    let error = result.expect_err(words).to_string();
    assert!(error.contains(words), "{error}");
}

#[test]
fn arguments_that_contradict_each_other_or_say_too_little_are_refused() {
    let lines = [
        "promote orders",
        "promote --check --failover",
        "demote orders",
        "switchover orders",
        "promote --failover --switchover",
        "promote --switchover --allow-partial",
        "promote --switchover --offset-gap 0",
        "promote --failover --offset-gap 1000000000000001",
        "restore --after-failover --offset-gap 0",
        "restore --queue q --new-name r",
        "restore --latest --queue q",
        "restore --latest --topic t",
        "restore --latest --topic t --queue q --new-name r",
        "restore --after-failover --topic t",
        "restore --latest --list-only",
        "restore --after-failover --list-only --queue q --new-name r",
        "restore --after-failover --queue q --new-vhost w",
        "restore --after-failover --members 3",
        "restore --after-failover --new-cluster again",
        "restore --latest --region r --new-cluster again",
        "restore --latest --new-name r",
        "restore --latest --backup b --queue q --new-name r",
        "restore --latest --vhost v --new-name r --new-vhost w",
        "restore --latest --queue q --new-cluster again",
        "restore --time 2026-12-24T09:41:07 --queue q --new-name r",
        "restore --backup b --allow-partial --new-cluster again",
        "backup --deadline 5s",
        "backup --timeout soon",
        "backup ../secrets/x",
        "recover --yes",
    ];
    for line in lines {
        assert_eq!(parse(line).err().map(|error| error.exit_code()), Some(2), "{line}");
    }
}

#[test]
fn a_backup_is_made_as_the_schedule_or_the_spec_suggests() {
    let slow = json!({ "volumeSnapshot": { "className": "slow", "holdUntil": "ReadyToUse" }, "allowPartial": true });
    let schedule = |of: &str| {
        object("nightly", json!({ "cluster": { "name": of }, "schedule": "@daily", "backup": slow }), Value::Null)
    };
    let (plain, archived) = (cluster(json!({})), cluster(json!({ "archive": store() })));
    let table = [
        ("", &plain, "other", json!({ "method": "VolumeSnapshot" })),
        ("", &archived, "other", json!({ "method": "Archive" })),
        ("", &archived, "orders", json!({ "method": "VolumeSnapshot", "volumeSnapshot": slow["volumeSnapshot"] })),
        ("--method archive --verify", &archived, "orders", json!({ "method": "Archive", "verification": {} })),
        (
            "--snapshot-class fast --allow-partial --deadline 2m",
            &archived,
            "other",
            json!({ "method": "VolumeSnapshot", "volumeSnapshot": { "className": "fast" }, "allowPartial": true, "deadlineSeconds": 120 }),
        ),
    ];
    for (line, cluster, scheduled, mut spec) in table {
        let manifest = backup::manifest(&arguments!(Backup, "backup {line}"), cluster, &[schedule(scheduled)], now());
        spec["cluster"] = json!({ "name": "orders" });
        let metadata = json!({ "name": "orders-20261224-094107", "namespace": "shop" });
        let expected = json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup", "metadata": metadata, "spec": spec });
        assert_eq!(json!(manifest.expect(line)), expected, "{line}");
    }
    let refused = [
        ("--method archive", json!({}), "no spec.archive"),
        ("--method archive --hold-until-ready", json!({ "archive": store() }), "not for --method archive"),
        ("", json!({ "hibernate": true }), "hibernated"),
        ("", standby("Never"), "is a standby"),
    ];
    for (line, spec, words) in refused {
        is_refused(backup::manifest(&arguments!(Backup, "backup {line}"), &cluster(spec), &[], now()), words);
    }
}

#[test]
fn a_backup_that_is_to_be_verified_is_done_only_when_it_is() {
    let proof = |result| json!({ "result": result, "cluster": "c", "startedAt": "t", "message": "found" });
    let table = [
        (false, "Cutting", Value::Null, "Going", "Some: why"),
        (false, "Failed", Value::Null, "Ended(Bad", "has failed: why"),
        (false, "Completed", Value::Null, "Ended(Done", "is complete: why"),
        (true, "Completed", Value::Null, "Going", "Verifying"),
        (true, "Completed", proof("Verified"), "Ended(Done", "verified"),
        (true, "Completed", proof("Damaged"), "Ended(Bad", "damaged: found"),
        (true, "Completed", proof("Failed"), "Ended(Bad", "could not be verified: found"),
    ];
    for (verifies, phase, verification, start, words) in table {
        let spec = json!({ "cluster": { "name": "orders" }, "verification": verifies.then(|| json!({})) });
        let status = seen(json!({ "phase": phase, "verification": verification }), &["Ready=False Some"]);
        is(backup::stage(&object("b", spec, status)), start, words);
    }
}

#[test]
fn the_status_that_a_new_object_has_by_default_is_not_the_operators() {
    let mut status = seen(json!({}), &["Ready=Unknown Pending"]);
    status["observedGeneration"].take();
    let spec = json!({ "cluster": { "name": "orders" }, "from": {} });
    is(backup::stage(&object("b", spec.clone(), status.clone())), "Unseen", "");
    is(restore::stage(&object("r", spec.clone(), status.clone())), "Unseen", "");
    is(recover::planning(&object("r", spec, status.clone())), "Unseen", "");
    is(restore::new_cluster_stage(&object("again", json!({}), status)), "Unseen", "");
}

#[test]
fn a_restore_names_its_source_and_its_target() {
    let table = [
        (
            "--backup b --queue q --new-name r",
            json!({ "from": { "backup": { "name": "b" } }, "queue": { "name": "q", "newName": "r" } }),
        ),
        (
            "--latest --topic t --new-vhost w --new-name t",
            json!({ "from": { "archive": {} }, "topic": { "name": "t", "newVhost": "w", "newName": "t" } }),
        ),
        (
            "--latest --vhost / --new-name monday --deadline 1m",
            json!({ "from": { "archive": {} }, "vhost": { "name": "/", "newName": "monday" }, "deadlineSeconds": 60 }),
        ),
        (
            "--latest --topic t --new-name t --offset-gap 0",
            json!({ "from": { "archive": {} }, "topic": { "name": "t", "newName": "t" }, "offsetGap": 0 }),
        ),
        (
            "--time 2026-12-24T10:41:07+01:00 --allow-partial --queue q --vhost v --new-vhost w --new-name r --scratch-size 1Gi",
            json!({
                "from": { "archive": { "time": "2026-12-24T09:41:07Z", "allowPartial": true }, "scratchSize": "1Gi" },
                "queue": { "vhost": "v", "name": "q", "newVhost": "w", "newName": "r" },
            }),
        ),
    ];
    let archived = cluster(json!({ "archive": store() }));
    for (line, mut spec) in table {
        let manifest = restore::in_place(&arguments!(Restore, "restore {line}"), &archived, now()).expect(line);
        spec["cluster"] = json!({ "name": "orders" });
        assert_eq!((manifest.name(), &manifest.spec), ("restore-20261224-094107-025", &spec), "{line}");
    }
    for (from, words) in [("--point 7", "no spec.archive"), ("--after-failover", "no spec.standby")] {
        let arguments = arguments!(Restore, "restore {from} --queue q --new-name r");
        is_refused(restore::in_place(&arguments, &cluster(json!({})), now()), words);
    }
}

#[test]
fn lost_messages_need_no_new_name_and_are_listed() {
    let narrow =
        json!({ "vhost": "v", "queue": "q", "listOnly": true, "skipMissing": true, "includeTransactions": true });
    for (line, lost) in
        [("", json!({})), ("--vhost v --queue q --list-only --skip-missing --include-transactions", narrow)]
    {
        let arguments = arguments!(Restore, "restore --after-failover --archive gs://dr/a {line}");
        let spec = restore::in_place(&arguments, &cluster(json!({})), now()).expect(line).spec;
        let from = json!({ "archive": { "afterFailover": true, "store": { "url": "gs://dr/a" } } });
        assert_eq!(spec, json!({ "cluster": { "name": "orders" }, "from": from, "lostMessages": lost }));
        let queue = json!({ "kind": "Stream", "vhost": "v", "name": "q", "lost": 4, "pending": 4, "missing": true });
        let list = json!({ "lost": 9, "pending": 4, "queueCount": 3, "queues": [queue] });
        let status = seen(json!({ "phase": "Completed", "lostMessages": list }), &["Ready=True Restored"]);
        for part in ["4 lost, and missing", "and 2 more"] {
            is(restore::stage(&object("r", spec.clone(), status.clone())), "Ended(Done", part);
        }
    }
}

#[test]
fn a_bucket_is_restored_without_its_cluster() {
    let bucket = "--archive s3://dr/a --region r --store-secret s3 --encryption-secret keys --backup b";
    let store = json!({ "url": "s3://dr/a", "region": "r", "secretName": "s3" });
    let from = json!({ "archive": { "store": store, "encryption": { "secretName": "keys" }, "backup": "b" } });
    let arguments =
        arguments!(Restore, "restore {bucket} --new-cluster c --members 5 --storage-size 9Gi --storage-class ssd");
    let storage = json!({ "size": "9Gi", "storageClassName": "ssd" });
    let expected = json!({ "members": 5, "storage": storage, "bootstrap": { "recovery": from } });
    assert_eq!(restore::sized(&arguments, restore::from_bucket(&arguments)), expected);
    let arguments = arguments!(Restore, "restore {bucket} --queue q --new-name r");
    assert_eq!(restore::in_place(&arguments, &cluster(json!({})), now()).expect("a restore").spec["from"], from);
}

#[test]
fn a_new_cluster_is_like_the_original_but_shares_neither_archive_nor_address() {
    let listeners = json!({ "service": { "type": "LoadBalancer" }, "advertisedAddress": "mq.example" });
    let spec = json!({ "members": 5, "archive": store(), "hibernate": true, "listeners": listeners, "shovels": { "allow": ["a"], "resumeAfterRestore": true } });
    let original = object("orders", spec, json!({ "image": "broker:1" }));
    let spec = restore::spec_like_original(&arguments!(Restore, "restore --point 7 --new-cluster again"), &original);
    let recovery = json!({ "archive": { "store": store()["store"], "point": 7 } });
    let expected = json!({ "members": 5, "image": "broker:1", "listeners": {}, "shovels": { "allow": ["a"] }, "bootstrap": { "recovery": recovery } });
    assert_eq!(spec.expect("a spec"), expected);

    let noted = json!({ "cluster": { "clusterID": "id", "members": 3, "storageSize": "5Gi", "image": "broker:1" } });
    let backup: MessageQueueBackup = object("b", json!({ "cluster": { "name": "orders" } }), noted);
    let spec = restore::spec_from_backup(&arguments!(Restore, "restore --backup b --new-cluster again"), &backup);
    let bootstrap = json!({ "recovery": { "backup": { "name": "b" } } });
    let expected = json!({ "members": 3, "image": "broker:1", "storage": { "size": "5Gi" }, "bootstrap": bootstrap });
    assert_eq!(spec.expect("a spec"), expected);

    let table = [
        (json!({ "restore": {} }), "Ready=False Restoring", "Going"),
        (json!({}), "RecoverySkipped=True VolumesHaveData", "Ended(Bad"),
        (json!({}), "Stalled=True BackupDamaged", "Stuck(Bad"),
        (json!({ "restore": { "completedAt": "t" } }), "Ready=False JoiningMembers", "Going"),
        (json!({ "restore": { "completedAt": "t" } }), "Ready=True AllMembersReady", "Ended(Done"),
    ];
    for (status, condition, start) in table {
        is(restore::new_cluster_stage(&object("again", json!({}), seen(status, &[condition]))), start, "");
    }
}

#[test]
fn only_a_standby_that_would_act_on_it_is_promoted() {
    let armed = || json!({ "standby": { "armed": "key" } });
    let fields =
        |line: &str, spec, status| promote::fields(&arguments!(Promote, "promote {line}"), &object("dr", spec, status));
    let table = [
        ("--failover", "Never", armed(), Some(json!({ "promote": "Failover" }))),
        ("--forced-failover", "Failover", armed(), Some(json!({ "promote": "ForcedFailover" }))),
        (
            "--failover --allow-partial",
            "Failover",
            armed(),
            Some(json!({ "promote": "Failover", "allowPartial": true })),
        ),
        ("--failover --offset-gap 0", "Failover", armed(), Some(json!({ "promote": "Failover", "offsetGap": 0 }))),
        ("--switchover", "Switchover", armed(), None),
        ("--failover", "Never", json!({ "standby": { "promotedAt": "t" } }), None),
    ];
    for (line, promote, status, expected) in table {
        let expected = expected.map(|fields| json!({ "standby": fields }));
        assert_eq!(fields(line, standby(promote), status).expect(line), expected, "{line}");
    }
    is_refused(fields("--failover", json!({}), json!({})), "not a standby");
    is_refused(fields("--failover", standby("Never"), json!({})), "has seen it follow");
    let mut paused = standby("Never");
    paused["paused"] = true.into();
    is_refused(fields("--failover", paused, armed()), "paused");
}

#[test]
fn a_promotion_is_done_when_the_cluster_serves() {
    let promoted = || json!({ "standby": { "promotedAt": "t", "promotion": "Failover", "pointTime": "09:41" } });
    let table = [
        ("Failover", json!({ "observedGeneration": 1 }), "Unseen", ""),
        ("Failover", seen(json!({}), &["Ready=False Promoting"]), "Going", "Promoting: why"),
        ("Failover", seen(json!({}), &["Stalled=True NeedsAllowPartial"]), "Stuck(Unfinished", "NeedsAllowPartial"),
        ("Failover", seen(json!({}), &["Stalled=True ClaimedByAnother"]), "Stuck(Bad", "ClaimedByAnother"),
        ("Never", seen(json!({}), &["Ready=True Standby"]), "Stuck(Bad", "to Never"),
        ("Failover", seen(promoted(), &["Available=False QuorumLost"]), "Going", ""),
        ("Never", seen(promoted(), &["Available=True Quorum"]), "Ended(Done", "after 09:41 is missing"),
        ("Failover", seen(promoted(), &["Superseded=True TailArchived"]), "Ended(Bad", "TailArchived"),
    ];
    for (asked, status, start, words) in table {
        is(promote::stage(Promote::Failover, &object("dr", standby(asked), status)), start, words);
    }
}

#[test]
fn a_hand_over_is_done_when_the_store_has_the_last_point() {
    let at = |stage| json!({ "archive": { "handOver": { "id": "1", "stage": stage } } });
    let table = [
        (true, seen(at("Closing"), &["Ready=False HandingOver"]), "Going"),
        (true, seen(at("HandedOver"), &[]), "Ended(Done"),
        (true, seen(at("HandedOver"), &["Superseded=True TailArchived"]), "Ended(Done"),
        (true, seen(at("GivenUp"), &["Stalled=True HandOverFailed"]), "Stuck(Bad"),
        (false, seen(at("TakingBack"), &["Available=False HandingOver"]), "Going"),
        (false, seen(at("TakenBack"), &["Available=True Quorum"]), "Ended(Done"),
        (false, seen(at("HandedOver"), &["Superseded=True TailArchived"]), "Ended(Bad"),
    ];
    for (wanted, status, start) in table {
        let spec = json!({ "archive": { "store": store()["store"], "handOver": wanted } });
        is(hand_over::stage(wanted, &object("orders", spec, status)), start, "");
    }
    is_refused(hand_over::fields(true, &cluster(json!({ "archive": store() }))), "has not begun");
    is_refused(hand_over::fields(true, &cluster(standby("Never"))), "is a standby");
}

fn recovery(name: &str, phase: &str, hash: Option<&str>, reason: &str) -> MessageQueueRecovery {
    let status = seen(json!({ "phase": phase, "planHash": hash }), &[&format!("Ready=False {reason}")]);
    object(name, json!({ "cluster": { "name": "orders" }, "approve": "abc" }), status)
}

#[test]
fn a_dry_recovery_of_a_healthy_cluster_warns() {
    let warning = |condition| recover::has_quorum_warning(&object("orders", json!({}), seen(json!({}), &[condition])));
    assert!(warning("Available=True Quorum").is_some_and(|text| text.contains("nothing to recover")));
    assert_eq!(warning("Available=False QuorumLost"), None);
}

#[test]
fn a_recovery_follows_only_the_plan_that_was_read() {
    let table = [
        ("Pending", None, "NoAnswer", "Going", "Ended(Bad"),
        ("Pending", Some("abc"), "NothingToRecover", "Stuck(Error", "Stuck(Unfinished"),
        ("WaitingForApproval", Some("abc"), "ApprovalNeeded", "Ended(Done", "Going"),
        ("WaitingForApproval", Some("abd"), "ApprovalNeeded", "Ended(Done", "Ended(Bad"),
        ("Recovering", Some("abc"), "Recovering", "Ended(Done", "Going"),
        ("Completed", Some("abc"), "Recovered", "Ended(Done", "Ended(Done"),
        ("Failed", Some("abc"), "ClusterMissing", "Ended(Bad", "Ended(Bad"),
    ];
    for (phase, hash, reason, planning, recovering) in table {
        is(recover::planning(&recovery("r", phase, hash, reason)), planning, "");
        is(recover::recovering("abc", &recovery("r", phase, hash, reason)), recovering, "");
    }
    let all = || ["Completed", "Recovering", "Pending"].map(|phase| recovery(phase, phase, None, "Some")).to_vec();
    assert_eq!(recover::unfinished(all(), "orders").and_then(|it| it.metadata.name).as_deref(), Some("Recovering"));
    assert_eq!(recover::unfinished(all(), "other"), None);
    assert_eq!(recover::unfinished(all()[..1].to_vec(), "orders"), None);
}

#[test]
fn the_plan_names_its_losses_and_counts_those_that_it_leaves_out() {
    let forecast = RecoveryForecast {
        from: vec!["orders-0-0".into()],
        missing: vec!["orders-1-0".into(), "orders-2-0".into()],
        queues: 50,
        losing: 40,
        losses: (0..30).map(|number| format!("q{number}\nin /")).collect(),
        loses_metadata: true,
        ..RecoveryForecast::default()
    };
    let text = recover::described(&forecast, "r", "shop");
    let lines: Vec<&str> = text.lines().collect();
    let first = [
        "The cluster can continue from the disks of orders-0-0.",
        "40 of 50 queues MAY LOSE confirmed messages:",
        "  q0\\nin /",
    ];
    let last = [
        "  and 25 more: kubectl get mqrec r -n shop -o yaml",
        "Kafka transactions, if any, may be torn.",
        "The last changes of queues, bindings, policies and users may be lost.",
        "Make sure first that orders-1-0, orders-2-0 can never start again on the old disks.",
    ];
    assert_eq!((&lines[..3], &lines[17..]), (&first[..], &last[..]));
}

#[test]
fn a_wait_ends_when_nobody_answers_but_not_while_the_work_goes_on() {
    let stuck = || Ok(Stage::Stuck(Exit::Bad, String::new()));
    let table = [
        (Ok(Stage::Going(String::new())), 3600, None),
        (Ok(Stage::Unseen), 59, None),
        (Ok(Stage::Unseen), 60, Some(Exit::Unfinished)),
        (Err("no answer".to_owned()), 59, None),
        (Err("no answer".to_owned()), 60, Some(Exit::Unfinished)),
        (stuck(), 2, None),
        (stuck(), 8, Some(Exit::Bad)),
        (Ok(Stage::Ended(Exit::Done, String::new())), 0, Some(Exit::Done)),
    ];
    for (sight, seconds, expected) in table {
        assert_eq!(ending(&sight, Duration::from_secs(seconds)).map(|(exit, _)| exit), expected, "{sight:?} {seconds}");
    }
}

#[test]
fn argo_cd_and_flux_are_known_by_their_fields_and_their_marks() {
    let owning = |manager, field: &str| json!({ "managedFields": [{ "manager": manager, "fieldsV1": { "f:spec": { "f:standby": { field: {} } } } }] });
    let table = [
        (owning("argocd-controller", "f:promote"), Some("Argo CD owns spec.standby.promote")),
        (owning("kustomize-controller", "f:promote"), Some("Flux owns spec.standby.promote")),
        (owning("helm-controller", "f:store"), Some("Flux applies this object")),
        (json!({ "annotations": { "argocd.argoproj.io/tracking-id": "a" } }), Some("Argo CD applies this object")),
        (json!({ "labels": { "kustomize.toolkit.fluxcd.io/name": "a" } }), Some("Flux applies this object")),
        (owning("kubectl", "f:promote"), None),
    ];
    for (metadata, expected) in table {
        let warning = gitops_warning::warning(
            &serde_json::from_value(metadata).expect("metadata"),
            &["spec", "standby", "promote"],
        );
        assert_eq!(warning.as_ref().and_then(|text| text.split(',').next()), expected);
    }
}

#[test]
fn maintain_follows_only_the_work_that_it_has_started() {
    let stage = |ticket: &str, conditions: &[&str]| {
        let mut cluster: MessageQueueCluster = object("orders", json!({}), seen(json!({}), conditions));
        cluster.metadata.annotations = Some([("holdfast.dev/start-maintenance".into(), ticket.into())].into());
        start_maintenance_now::stage(&cluster)
    };
    let (ticket, ready) = ("2/2026-12-24T09:00:00Z", "Ready=True AllMembersReady");
    let waiting = [ready, "MaintenancePending=True WaitingForMaintenance"];
    is(stage(ticket, &waiting), "Unseen", "");
    is(stage("1/2026-12-24T09:00:00Z", &waiting), "Ended(Unfinished", "again");
    is(stage(ticket, &[ready, "MaintenancePending=True MaintenanceStarted"]), "Going", "");
    is(stage(ticket, &["Ready=False RollingOut", "Progressing=True RollingOut"]), "Going", "RollingOut");
    is(stage(ticket, &["Stalled=True RolledBack"]), "Stuck(Bad", "RolledBack");
    is(stage(ticket, &[ready]), "Ended(Done", "");
}
