//! A drill in which replication policies change while their queues are in use.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use http::Method;
use serde_json::{Value, json};

use crate::run::Run;
use crate::workload::{KEPT, LIVE};

/// Time for replicas to be where a policy wants them.
const MOVED: Duration = Duration::from_secs(30);
/// How long the leader that is killed at the end stays down.
const AWAY: Duration = Duration::from_secs(2);

/// A call of the admin API: method, path and body.
type Request = (Method, String, Value);

fn policy(definition: Value) -> Request {
    let pattern = format!("^({LIVE}|{KEPT})$");
    let policy = json!({ "pattern": pattern, "apply-to": "queues", "definition": definition });
    (Method::PUT, "/v1/policies/%2f/replicas".into(), policy)
}

/// Waits until the queue has `voters` voters, all in sync, `waiting` replicas that are not synchronised, and no replica
/// that is being copied. Returns the names of the voters.
async fn voters_of(run: &Run, queue: &str, voters: usize, waiting: usize) -> Result<Vec<String>> {
    eventually(&format!("{queue} has {voters} replicas, and {waiting} wait"), MOVED, || async {
        let (mut names, mut in_sync) = (Vec::new(), false);
        for member in &run.cluster.members {
            let answer = run.cluster.call(member.number, Method::GET, "/v1/queues", None).await?;
            let mut queues = answer["queues"].as_array().into_iter().flatten();
            let listed = queues.find(|it| it["name"] == queue).context("the queue is not listed")?;
            let (unsynchronised, moving) = (listed["unsynchronised"].as_array(), listed["movingTo"].as_array());
            let all = listed["replicas"].as_array().context("a list of replicas")?;
            let there: Vec<&Value> = all.iter().filter(|it| it["voter"] == true).collect();
            let counts = (there.len(), unsynchronised.map(Vec::len), moving.map(Vec::len));
            ensure!(counts == (voters, Some(waiting), Some(0)), "{} says {listed}", member.name);
            in_sync |= there.iter().all(|it| it["synchronised"] == true);
            names = there.iter().filter_map(|it| it["name"].as_str().map(str::to_owned)).collect();
        }
        ensure!(in_sync, "its leader does not say that all of them have everything");
        Ok(names)
    })
    .await
}

/// Makes a change, and waits until both queues have the wanted numbers of voters and of waiting replicas. Records the
/// longest time without a confirm, because clients must not notice the change.
async fn change(
    run: &mut Run,
    what: &str,
    (method, path, body): Request,
    live: (usize, usize),
    kept: (usize, usize),
) -> Result<[Vec<String>; 2]> {
    let watch = run.workload.watch(&run.cluster, &[]);
    let ask = || run.cluster.call(0, method.clone(), &path, Some(&body));
    eventually("what is asked for is taken", MOVED, ask).await?;
    let voters = [voters_of(run, LIVE, live.0, live.1).await?, voters_of(run, KEPT, kept.0, kept.1).await?];
    let took = watch.from.elapsed();
    run.record_gap(&watch, took).await;
    run.note(format!("{what}: replicas are there after {:.1} s", took.as_secs_f64()));
    Ok(voters)
}

/// Changes the replicas of two queues from three to one, and then to three with manual synchronisation. After that,
/// both queues get replicas on all members except the leader of [`KEPT`], and finally on every member. Then a leader
/// dies.
pub async fn change_under_load(run: &mut Run) -> Result<()> {
    let (one, all) = ((1, 0), (run.cluster.members.len(), 0));
    change(run, "exactly 1", policy(json!({ "ha-mode": "exactly", "ha-params": 1 })), one, one).await?;
    // The old messages of the consumed queue are soon gone, so its new replicas lack nothing. Nobody reads the other
    // queue, so its new replicas wait for a manual synchronisation.
    let by_hand = policy(json!({ "ha-mode": "exactly", "ha-params": 3, "ha-sync-mode": "manual" }));
    change(run, "exactly 3, manual", by_hand, all, (1, 2)).await?;
    let sync = (Method::POST, format!("/v1/queues/%2f/{KEPT}/actions"), json!({ "action": "sync" }));
    change(run, "sync", sync, all, all).await?;
    let leader = run.cluster.leader_of(KEPT).await?;
    let others = run.cluster.members.iter().filter(|member| member.number != leader);
    let named: Vec<String> = others.map(|member| member.name.clone()).collect();
    let nodes = policy(json!({ "ha-mode": "nodes", "ha-params": named }));
    let two = (named.len(), 0);
    for mut voters in change(run, "nodes", nodes, two, two).await? {
        voters.sort_unstable();
        ensure!(voters == named, "a queue is on {voters:?} and should be on {named:?}");
    }
    change(run, "all", policy(json!({ "ha-mode": "all" })), all, all).await?;
    let leader = run.cluster.leader_of(LIVE).await?;
    let watch = run.workload.watch(&run.cluster, &[leader]);
    run.cluster.members[leader].kill().await?;
    run.record_gap(&watch, AWAY).await;
    run.fully_recovered().await?;
    run.all_in_sync().await
}
