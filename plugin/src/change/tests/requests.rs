//! `restart` and `replace`.

use kube::ResourceExt;

use super::{
    super::{ChangeOptions, DryRun, restart_replace::Request},
    *,
};

fn replace(member: &str) -> Request {
    Request::replace(&arguments!(Replace, "replace orders --member {member}"), now())
}

#[test]
fn each_command_sets_its_annotation() {
    let restart = |flags: &str| Request::restart(&arguments!(Restart, "restart orders {flags}"), now());
    let table = [
        (restart(""), "holdfast.dev/restart=2026-12-24T09:41:07.025Z"),
        (restart("--member orders-1-0"), "holdfast.dev/restart-member=orders-1-0@2026-12-24T09:41:07.025Z"),
        (replace("orders-1-0"), "holdfast.dev/replace-member=orders-1-0@2026-12-24T09:41:07.025Z"),
    ];
    for (request, expected) in table {
        assert_eq!(format!("{}={}", request.kind.annotation(), request.value()), expected);
    }
    assert!(parse("replace orders").is_err() && parse("restart --member a@b").is_err());
}

#[test]
fn nothing_is_written_for_an_unknown_member_or_a_cluster_that_takes_no_changes() {
    let with = |spec| object("orders", spec, json!({ "members": [{ "name": "orders-0-0" }] }));
    replace("orders-0-0").check(&with(json!({}))).expect("a member");
    is_refused(replace("orders-0").check(&with(json!({}))), "name one of orders-0-0");
    is_refused(replace("orders-0-0").check(&with(json!({ "paused": true }))), "paused");
    is_refused(replace("orders-0-0").check(&cluster(json!({}))), "no members yet");
}

#[test]
fn a_request_ends_when_its_own_entry_is_done_and_all_members_are_back() {
    let request = replace("orders-1-0");
    let with = |entry: Value, ready: &str, condition: &str| -> MessageQueueCluster {
        let mut listed = json!({ "kind": "ReplaceMember", "value": request.value() });
        listed.as_object_mut().expect("fields").extend(entry.as_object().expect("fields").clone());
        let status = json!({ "requests": [listed], "memberCount": 3, "readyMembers": ready });
        object("orders", json!({}), seen(status, &[condition]))
    };
    let key = request.kind.annotation();
    let pending = || json!({ "pending": [{ "name": "orders-1-0" }] });
    let table = [
        (pending(), "3/3", "Ready=False Scaling", "Going", "Scaling"),
        (pending(), "3/3", "Stalled=True MembersNotRemovable", "Stuck(Unfinished", "MembersNotRemovable"),
        (pending(), "3/3", "Paused=True Paused", "Stuck(Unfinished", "Paused"),
        (json!({}), "2/3", "Ready=False RollingOut", "Going", "RollingOut"),
        (json!({}), "3/3", "Reconciling=True Scaling", "Going", ""),
        (json!({}), "3/3", "Ready=False WaitingForMaintenance", "Ended(Done", "orders-1-0 is replaced"),
        (json!({ "refusal": "no quorum" }), "3/3", "Ready=True A", "Ended(Bad", "not replaced: no quorum"),
        (json!({ "value": "another" }), "3/3", "Ready=True A", "Stuck(Bad", "withdrawn"),
    ];
    for (entry, ready, condition, start, words) in table {
        is(request.stage(&with(entry, ready, condition), key), start, words);
    }
    let mut unseen = with(json!({ "value": "earlier" }), "3/3", "Ready=True A");
    unseen.annotations_mut().insert(request.kind.annotation().into(), request.value());
    assert_eq!(request.stage(&unseen, key), Stage::Unseen);
    unseen.status = with(json!({ "value": "earlier" }), "3/3", "CRDsOutdated=True CRDsOutdated").status;
    is(request.stage(&unseen, key), "Stuck(Unfinished", "CRDsOutdated");
}

#[test]
fn the_plugin_leaves_the_key_of_git_alone_unless_the_operator_knows_no_other() {
    let of_operator = |condition| -> MessageQueueCluster { object("orders", json!({}), seen(json!({}), &[condition])) };
    let (new, old) = (of_operator("PluginAnnotations=True Supported"), of_operator("Ready=True A"));
    let request = replace("orders-1-0");
    let key = |cluster, dry_run| {
        ChangeOptions { dry_run, wait: true, timeout: Duration::ZERO }
            .annotation_key(cluster, request.kind.annotation())
    };
    let own = key(&new, None);
    assert_eq!(own, "kubectl.holdfast.dev/replace-member");
    assert_eq!([key(&old, None), key(&new, Some(DryRun::Client))], ["holdfast.dev/replace-member"; 2]);

    let entry = json!({ "kind": "ReplaceMember", "value": format!("{own}={}", request.value()) });
    let done = object("orders", json!({}), json!({ "requests": [entry], "memberCount": 3, "readyMembers": "3/3" }));
    is(request.stage(&done, &own), "Ended(Done", "is replaced");
}
