//! A forced recovery through the admin API is applied on one member after the other. Each member restarts as soon as
//! its process has ended, as the kubelet would do it.

use serde_json::{Value, json};

use crate::cluster_fixture::eventually;
use crate::member_fixture::{LONG_ENOUGH, Members, group_of, numbers};

const NONCE: &str = "00000000000000c5";

/// Of four members, two have lost their disks. Each of the other two has a queue that is nowhere else.
async fn halved() -> Members {
    let mut members = Members::with_queues_outside_the_quorum().await;
    members.lose(0);
    members.lose(1);
    members
}

async fn freeze(members: &Members) {
    for member in [2, 3] {
        let frozen = || async { members.post(member, "/v1/recovery/freeze", &json!({ "seconds": 300 })).await.ok() };
        eventually("the member to know that it has no majority", frozen).await;
    }
}

async fn inventories(members: &Members) -> Value {
    let mut found = Vec::new();
    for member in [2, 3] {
        found.push(eventually("a survey", || members.get(member, "/v1/recovery/survey")).await);
    }
    json!({ "found": found })
}

/// The plan, and the body of the requests that apply it.
async fn plan(members: &Members, found: &Value) -> (Value, Value) {
    let plan = members.post(2, "/v1/recovery/plan", found).await.unwrap();
    assert_eq!(plan["needed"], true, "{plan:#}");
    assert_eq!(["on-2", "on-3"].map(|queue| &group_of(&plan, queue)["outcome"]), ["whole"; 2], "{plan:#}");
    let part = json!({ "planHash": plan["planHash"], "nonce": NONCE, "found": found["found"] });
    (plan, part)
}

/// Returns the two members in the order of their recovery. The one whose disk provides the metadata comes last.
fn in_order(members: &Members, plan: &Value) -> (usize, usize) {
    let source = plan["plan"]["groups"][0]["source"].to_string();
    let name = &plan["plan"]["names"][source];
    let last = members.members.iter().position(|member| name == member.name.as_str()).unwrap();
    (5 - last, last)
}

async fn apply(members: &mut Members, member: usize, part: &Value) {
    let applied = members.post(member, "/v1/recovery/apply", part).await.unwrap();
    assert_eq!((&applied["epoch"], &applied["doneBefore"]), (&2.into(), &false.into()));
    members.gone(member).await;
    members.start(member);
}

async fn serve_all(members: &Members) {
    for (member, queue) in [(2, "on-3"), (3, "on-2")] {
        assert_eq!(members.drain(member, queue).await, numbers(0..20));
    }
}

async fn is_in_epoch(members: &Members, member: usize, epoch: u64) {
    let health = || async { (members.get(member, "/v1/health").await?["clusterEpoch"] == epoch).then_some(()) };
    eventually("the member to be back", health).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_waits_for_its_part_of_a_recovery_in_the_old_epoch() {
    let mut members = halved().await;
    freeze(&members).await;
    let (plan, part) = plan(&members, &inventories(&members).await).await;
    let (first, last) = in_order(&members, &plan);
    for member in [first, last] {
        let prepared = members.post(member, "/v1/recovery/prepare", &part).await.unwrap();
        assert_eq!(prepared["doneBefore"], false);
    }
    apply(&mut members, first, &part).await;
    is_in_epoch(&members, first, 2).await;
    // Members dial each other every second, so the two members meet during this time.
    tokio::time::sleep(LONG_ENOUGH).await;
    is_in_epoch(&members, last, 1).await;
    // Regression: a caller that had lost the recovery's nonce and used a new one got a successful answer. The two
    // members then carried out different recoveries.
    let other = json!({ "planHash": part["planHash"], "nonce": "00000000000000c6", "found": part["found"] });
    let refused = members.post(first, "/v1/recovery/apply", &other).await.expect_err("another recovery").to_string();
    assert!(refused.contains(NONCE), "{refused}");
    apply(&mut members, last, &part).await;
    serve_all(&members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_recovery_continues_after_members_restarted() {
    let mut members = halved().await;
    freeze(&members).await;
    let (begun, part) = plan(&members, &inventories(&members).await).await;
    let (first, last) = in_order(&members, &begun);
    apply(&mut members, first, &part).await;
    // The caller that ran the recovery is gone. The member that still waits for its part restarts. This ends the
    // freeze, which has kept its disk unchanged. The member leads its own queue alone, so it writes to its disk again.
    members.kill(last);
    members.start(last);
    is_in_epoch(&members, first, 2).await;
    is_in_epoch(&members, last, 1).await;
    tokio::time::sleep(LONG_ENOUGH).await;
    let (again, part) = plan(&members, &inventories(&members).await).await;
    assert_eq!(again["planHash"], begun["planHash"], "it is the same recovery");
    let other = json!({ "planHash": part["planHash"], "nonce": "00000000000000c6", "found": part["found"] });
    let refused = members.post(last, "/v1/recovery/apply", &other).await.expect_err("another recovery").to_string();
    assert!(refused.contains(NONCE), "{refused}");
    apply(&mut members, last, &part).await;
    serve_all(&members).await;
}
