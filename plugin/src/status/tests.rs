//! The screen and the verdict for a cluster of three members, as it is and as it fails.

use holdfast_admin::{Alarm, RaftGroupCounts, Replica};
use serde_json::{Value, json};

use super::*;

const PODS: [&str; 3] = ["orders-0-0", "orders-1-0", "orders-2-0"];

fn condition(type_: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({ "type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-12-24T09:00:00Z" })
}

/// As its leader, the first member, sees it.
fn group(id: u64, queue: Option<&str>) -> RaftGroupInfo {
    RaftGroupInfo {
        id,
        queues: queue.into_iter().map(str::to_owned).collect(),
        voters_expected: 3,
        leader: Some(PODS[0].into()),
        leading: true,
        in_sync_replicas: Some(3),
        replicas: PODS.map(|name| Replica { name: name.into(), voter: true, ..Replica::default() }).into(),
        ..RaftGroupInfo::default()
    }
}

fn well() -> Facts {
    let zones = ["b", "a", "c"];
    let status = json!({
        "observedGeneration": 2,
        "conditions": [
            condition("Ready", "True", "AllMembersReady", ""),
            condition("Available", "True", "Quorum", ""),
            condition("ZoneFaultTolerant", "True", "EveryQueueSpansZones", ""),
            condition("ArchiveHealthy", "True", "Healthy", ""),
        ],
        "members": PODS.iter().zip(zones).map(|(name, zone)| json!({ "name": name, "zone": zone, "ready": true })).collect::<Value>(),
        "archive": { "firstPoint": "2026-12-17T10:00:00Z", "lastPoint": "2026-12-24T09:59:48Z" },
    });
    let cluster =
        json!({ "metadata": { "name": "orders", "namespace": "shop", "generation": 2 }, "spec": {}, "status": status });
    let pod = |name| {
        let status = json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] });
        json!({ "metadata": { "name": name }, "spec": { "containers": [], "nodeName": "node" }, "status": status })
    };
    let answer = |name: &str| {
        let leading = name == PODS[0];
        let groups = [group(0, None), group(1, Some("//bills"))].map(|group| RaftGroupInfo { leading, ..group });
        let counts = RaftGroupCounts { total: 2, leading: if leading { 2 } else { 0 }, ..RaftGroupCounts::default() };
        let health = Health {
            version: "1.0".into(),
            groups: counts,
            disk_bytes_used: 1,
            disk_bytes_free: 3,
            ..Health::default()
        };
        (name.to_owned(), Ok(MemberResponse { health, groups: groups.into() }))
    };
    let backup = |name, status| json!({ "metadata": { "name": name }, "spec": { "cluster": { "name": "orders" } }, "status": status });
    let backups = json!([
        backup("monday", json!({ "phase": "Completed", "completedAt": "2026-12-21T03:00:00Z" })),
        backup("today", json!({ "phase": "Completed", "completedAt": "2026-12-24T03:00:00Z" })),
        backup("failed", json!({ "phase": "Failed" })),
    ]);
    Facts {
        cluster: serde_json::from_value(cluster).expect("a cluster"),
        pods: serde_json::from_value(PODS.map(pod).to_vec().into()).expect("pods"),
        operator: Operator::Running,
        answers: Ok(Responses { members: PODS.map(answer).into(), ..Responses::default() }),
        backups: serde_json::from_value(backups).expect("backups"),
        schedules: Vec::new(),
        restores: Vec::new(),
        recoveries: Vec::new(),
        topology: Vec::new(),
    }
}

fn shown(facts: &Facts) -> String {
    text_output::of(&report::of(facts), "2026-12-24T10:00:00Z".parse().expect("a time"))
}

fn answers(facts: &mut Facts) -> &mut Responses {
    facts.answers.as_mut().expect("answers")
}

fn leader(facts: &mut Facts) -> &mut MemberResponse {
    answers(facts).members.values_mut().flatten().next().expect("an answer")
}

fn silence(facts: &mut Facts, members: usize) {
    for pod in &PODS[..members] {
        answers(facts).members.insert(pod.to_string(), Err(format!("{pod}: connection refused")));
    }
}

fn add(facts: &mut Facts, condition: Value) {
    let condition = serde_json::from_value(condition).expect("a condition");
    facts.cluster.status.get_or_insert_default().conditions.insert(0, condition);
}

#[test]
fn a_failed_move_is_shown_but_not_the_pod_that_it_has_left_behind() {
    let mut facts = well();
    let failure = json!({ "d": { "count": 1, "message": "given up", "retryAt": "2026-12-24T11:00:00Z" } });
    facts.cluster.status.get_or_insert_default().rebalance_failures =
        serde_json::from_value(failure).expect("failures");
    assert!(report::of(&facts).well && shown(&facts).contains("2026-12-24T11:00:00Z"));
    let ended = json!("2026-12-24T09:00:00Z");
    for (name, deleted, expected) in
        [("orders-3-0", &ended, true), ("orders-3-0", &Value::Null, false), (PODS[0], &ended, false)]
    {
        let pod = json!({ "metadata": { "name": name, "deletionTimestamp": deleted } });
        assert_eq!(has_left(&serde_json::from_value(pod).expect("a pod"), &facts.cluster), expected, "{name}");
    }
}

#[test]
fn the_bytes_of_members_and_of_moves_are_shown() {
    let mut facts = well();
    let health = &mut leader(&mut facts).health;
    health.data = vec![holdfast_admin::MemberData { member: PODS[0].into(), replica_bytes: 600 << 20 }];
    health.bytes_to_move = Some(40 << 30);
    let shown = shown(&facts);
    assert!(shown.contains("Moves      about 40Gi left") && shown.contains("2          600Mi   25%"), "{shown}");
}

#[test]
fn a_cluster_that_is_well_takes_a_few_lines() {
    let expected = "\
orders in shop is well

Clients    are served
Queues     1 replicated, none at risk
Zones      any one may fail
Archive    Healthy, first point 7d ago, last point 12s ago
Backups    last 7h ago (today, not verified); none scheduled
Operator   runs

ZONE   MEMBER       STATE   LEADS   REPLICAS   DATA   DISK   VERSION   NODE
a      orders-1-0   ready   0       2          -      25%    1.0       node
b      orders-0-0   ready   2       2          -      25%    1.0       node
c      orders-2-0   ready   0       2          -      25%    1.0       node";
    assert_eq!(shown(&well()), expected);
}

#[test]
fn clients_are_called_unserved_only_if_that_is_known() {
    for (status, reason, line) in [
        ("Unknown", "NoAnswer", "Clients    unknown (NoAnswer)"),
        ("True", "CertificateExpired", "Clients    are served only without TLS (CertificateExpired)"),
        ("False", "CertificateExpired", "Clients    are NOT served (CertificateExpired)"),
    ] {
        let mut facts = well();
        let available = serde_json::from_value(condition("Available", status, reason, "")).expect("a condition");
        facts.cluster.status.get_or_insert_default().conditions[1] = available;
        let text = shown(&facts);
        assert!(text.contains(line), "{text}");
    }
}

#[test]
fn each_problem_is_named_and_decides_the_verdict() {
    type Row = (fn(&mut Facts), bool, &'static str);
    let table: [Row; 18] = [
        (|it| it.operator = Operator::Absent, false, "OperatorAbsent: no operator runs"),
        (|it| it.operator = Operator::Unknown, true, "Operator   unknown"),
        (|it| it.answers = Err("you may not".into()), true, "Queues     unknown, because you may not"),
        (|it| it.cluster.metadata.generation = Some(3), false, "NotObserved"),
        (|it| it.pods.truncate(2), false, "MembersNotReady: not ready: orders-2-0"),
        (
            |it| leader(it).groups[1].in_sync_replicas = Some(2),
            false,
            "//bills: 2 of 3 replicas in sync; one more failure",
        ),
        (|it| leader(it).groups[0].in_sync_replicas = Some(1), false, "(metadata): STOPPED, 1 of 3 replicas in sync"),
        (
            |it| leader(it).groups[1].min_in_sync_replicas = 4,
            false,
            "STOPPED, 3 of 3 replicas in sync; confirms need 4",
        ),
        (|it| it.pods[2].status.get_or_insert_default().conditions = None, false, "not ready: orders-2-0"),
        (
            |it| {
                (it.pods[2].status.get_or_insert_default().conditions, it.cluster.spec.standby) =
                    (None, Some(Default::default()))
            },
            true,
            "orders-2-0   standing by",
        ),
        (|it| silence(it, 1), false, "//bills: its leader orders-0-0 does not answer"),
        (|it| silence(it, 2), false, "//bills: STOPPED, no leader; 1 of 3 replicas answer"),
        (
            |it| answers(it).members.values_mut().flatten().take(2).for_each(|blank| blank.groups.clear()),
            false,
            "//bills: STOPPED, no leader; 1 of 3 replicas answer",
        ),
        (|it| silence(it, 2), false, "Clients    are NOT served"),
        (|it| silence(it, 3), false, "unknown, because no member could be asked"),
        (
            |it| {
                answers(it).queues.push(Queue {
                    vhost: "/".into(),
                    name: "one".into(),
                    group: Some(9),
                    ..Queue::default()
                })
            },
            false,
            "//one: STOPPED, no member with a replica answers",
        ),
        (
            |it| leader(it).health.alarms.push(Alarm { member: PODS[1].into(), disk: true, ..Alarm::default() }),
            false,
            "DiskAlarm: publishers are blocked, because orders-1-0 is low on disk",
        ),
        (
            |it| add(it, condition("Paused", "True", "Paused", "it is")),
            true,
            "The operator waits for:\n  Paused: it is",
        ),
    ];
    for (change, is_well, words) in table {
        let mut facts = well();
        change(&mut facts);
        assert!(shown(&facts).contains(words), "'{words}' is not in:\n{}", shown(&facts));
        assert_eq!(report::of(&facts).well, is_well, "{words}");
    }
}

#[test]
fn what_several_conditions_say_is_said_once() {
    let mut facts = well();
    for (type_, status) in [("Ready", "False"), ("Stalled", "True"), ("Degraded", "True"), ("Progressing", "True")] {
        add(&mut facts, condition(type_, status, "DataLost", "two disks are blank"));
    }
    assert!(shown(&facts).ends_with("node\n\nProblems:\n  DataLost: two disks are blank"), "{}", shown(&facts));
}

#[test]
fn many_queues_with_any_names_still_fit_on_the_screen() {
    let mut facts = well();
    let behind = |id| RaftGroupInfo { in_sync_replicas: Some(2), ..group(id, Some(&format!("//\x1b[2J\n{id}"))) };
    leader(&mut facts).groups.extend((2..1002).map(behind));
    let text = shown(&facts);
    assert!(text.lines().count() <= 24 && !text.contains('\x1b') && text.contains("and 995 more"), "{text}");
    assert_eq!(report::of(&facts).queues_at_risk.len(), 1000);
}

#[test]
fn objects_of_topology_are_named_if_they_are_for_this_cluster_and_not_ready() {
    let table = [
        ("shop", json!({ "name": "orders" }), "False", true),
        ("shop", json!({ "name": "orders" }), "True", false),
        ("shop", json!({ "name": "other" }), "False", false),
        ("team", json!({ "name": "orders" }), "False", false),
        ("team", json!({ "name": "orders", "namespace": "shop" }), "False", true),
    ];
    for (namespace, cluster, ready, is_named) in table {
        let status = json!({ "conditions": [condition("Ready", ready, "Some", "why")] });
        let object = json!({ "metadata": { "name": "q", "namespace": namespace }, "spec": { "cluster": cluster }, "status": status });
        let (object, mut facts) = (serde_json::from_value(object).expect("an object"), well());
        facts.topology.extend(unready_resources::finding("Queue", &object, &facts.cluster.names()));
        assert_eq!(
            shown(&facts).contains(&format!("Some: Queue {namespace}/q: why")),
            is_named,
            "{namespace} {cluster}"
        );
        assert!(report::of(&facts).well);
    }
}

#[test]
fn dormant_topology_waits_for_nothing() {
    let status = json!({ "conditions": [condition("Dormant", "True", "Standby", "")] });
    let object =
        json!({ "metadata": { "namespace": "shop" }, "spec": { "cluster": { "name": "orders" } }, "status": status });
    let object = serde_json::from_value(object).expect("an object");
    assert_eq!(unready_resources::finding("Queue", &object, &well().cluster.names()), None);
}

#[test]
fn ready_members_behind_a_slow_api_server_are_not_called_down() {
    for members in 1..=3 {
        let mut facts = well();
        silence(&mut facts, members);
        let asked = std::mem::take(&mut answers(&mut facts).members);
        facts.answers = Ok(Responses::of(asked, &facts.pods));
        let text = shown(&facts);
        assert!(text.contains("orders-0-0   could not be asked") && !report::of(&facts).well, "{text}");
        assert!(["not ready", "STOPPED", "NOT served"].iter().all(|alarm| !text.contains(alarm)), "{text}");
    }
}

#[test]
fn links_that_are_down_are_named() {
    let all = json!([
        { "vhost": "/", "name": "fine", "kind": "shovel", "state": "running", "error": "an earlier one" },
        { "vhost": "/", "name": "resting", "kind": "shovel", "state": "paused" },
        { "vhost": "/", "name": "out", "kind": "shovel", "resource": null, "state": "down", "error": "no access" },
        { "vhost": "shop", "name": "east", "kind": "exchange", "resource": "events", "state": "blocked" },
    ]);
    let mut facts = well();
    answers(&mut facts).links_down = shovel_federation_status::down_among(all).ok();
    let expected = "Links that are down:
  shovel 'out' in '/': down: no access
  upstream 'east' of exchange 'events' in 'shop': blocked";
    assert!(shown(&facts).ends_with(expected), "{}", shown(&facts));
}

#[test]
fn the_canary_has_a_line_with_each_members_result() {
    use holdfast_admin::{Canary, CanaryState::*};
    let mut facts = well();
    for (answer, state) in answers(&mut facts).members.values_mut().flatten().zip([Passing, Failing, Blocked]) {
        answer.health.canary = Some(Canary { state, latency_us: Some(2_400), ..Canary::default() });
    }
    add(&mut facts, condition("CanaryHealthy", "False", "CanaryFailing", "no confirm"));
    let screen = shown(&facts);
    assert!(screen.contains("Canary     orders-1-0 FAILS, orders-0-0 2.4 ms, orders-2-0 blocked\n"), "{screen}");
    assert!(screen.contains("NOT WELL") && screen.contains("CanaryFailing: no confirm"), "{screen}");
}

#[test]
fn a_move_is_well_unless_something_else_is_wrong() {
    type Change = fn(&mut Facts);
    let table: [(Change, bool); 6] = [
        (|_| (), true),
        (|facts| drop(answers(facts).members.insert("orders-3-0".into(), Err("it starts".into()))), true),
        (|facts| silence(facts, 1), false),
        (|facts| facts.pods.truncate(2), false),
        (|facts| add(facts, condition("Stalled", "True", "Scaling", "no progress")), false),
        (|facts| add(facts, condition("Ready", "False", "DiskAlarm", "publishers wait")), false),
    ];
    for (row, (change, is_well)) in table.into_iter().enumerate() {
        let mut facts = well();
        let leaving = json!({ "name": PODS[2], "since": "", "replicas": 2, "successor": "orders-3-0" });
        facts.cluster.status.get_or_insert_default().leaving = serde_json::from_value(leaving).expect("a member");
        add(&mut facts, condition("Ready", "False", "Scaling", "orders-2-0 is replaced"));
        change(&mut facts);
        let verdict = if is_well { "is well, and a move is under way" } else { "is NOT WELL" };
        assert!(shown(&facts).contains(verdict), "row {row}: {}", shown(&facts));
    }
}
