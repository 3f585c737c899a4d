//! Drills in which members are added, removed and added again, and replicas are copied while connections and leaders
//! fail.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use holdfast_e2e::producers_and_consumers::fixed_endpoints;
use http::Method;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::amqp_client::Client;
use crate::broker_process::Member;
use crate::network::Host;
use crate::run::Run;
use crate::workload::{BACKLOG, KEPT, LIVE, Producers};

/// Time for a member to be removed from all groups.
const LEAVING: Duration = Duration::from_secs(120);
const AWAY: Duration = Duration::from_secs(4);
/// The queue of clients that look for a member with a new address.
const VISITED: &str = "visited";
/// Time for clients to be served by the member of their choice.
const SERVED: Duration = Duration::from_secs(60);
/// A returning member must catch up within this time.
const CAUGHT_UP: Duration = Duration::from_secs(5);

async fn expect_members(run: &Run, asked: usize, wanted: &[usize]) -> Result<()> {
    let member = |number: &usize| {
        let member = &run.cluster.members[*number];
        json!({ "name": member.name, "address": member.advertised(), "zone": format!("zone-{number}") })
    };
    let body = json!({ "members": wanted.iter().map(member).collect::<Vec<Value>>() });
    let put = || run.cluster.call(asked, Method::PUT, "/v1/members", Some(&body));
    eventually("the list of members is taken", Duration::from_secs(30), put).await.map(|_| ())
}

async fn remove(run: &Run, leaving: usize, asked: usize) -> Result<()> {
    let path = format!("/v1/members/{}", run.cluster.members[leaving].name);
    run.cluster.call(asked, Method::DELETE, &path, None).await.map(|_| ())
}

async fn gone(run: &Run, leaving: usize, asked: usize) -> Result<()> {
    let name = run.cluster.members[leaving].name.as_str();
    eventually(&format!("{name} is in no group"), LEAVING, || async {
        let answer = run.cluster.call(asked, Method::GET, "/v1/members", None).await?;
        let there = answer["members"].as_array().is_some_and(|all| all.iter().any(|member| member["name"] == name));
        ensure!(!there, "it is still a member: {answer}");
        Ok(())
    })
    .await
}

async fn away_for_a_while(run: &mut Run, number: usize) -> Result<()> {
    run.cluster.members[number].kill().await?;
    tokio::time::sleep(AWAY).await;
    run.cluster.members[number].start()
}

/// A fourth member joins while the leader dies. Then one of the first three is removed while another one dies.
pub async fn replace_while_another_dies(run: &mut Run) -> Result<()> {
    let new = run.cluster.members.len();
    run.cluster.add_member(1024).await?;
    expect_members(run, 0, &[0, 1, 2, new]).await?;
    run.cluster.members[new].start()?;
    let leader = run.cluster.leader_of(LIVE).await?;
    away_for_a_while(run, leader).await?;
    run.fully_recovered().await?;
    run.all_in_sync().await?;
    let leaving = run.cluster.leader_of(KEPT).await?;
    let staying: Vec<usize> = (0..=new).filter(|number| *number != leaving).collect();
    expect_members(run, staying[0], &staying).await?;
    eventually("the removal is taken", Duration::from_secs(30), || remove(run, leaving, staying[0])).await?;
    away_for_a_while(run, staying[1]).await?;
    gone(run, leaving, staying[0]).await?;
    run.cluster.members[leaving].kill().await?;
    run.cluster.members[leaving].retired = true;
    run.fully_recovered().await?;
    run.all_in_sync().await
}

/// A queue is deleted and declared again while a member is down. After its return, that member is removed, and joins
/// again with a blank disk.
pub async fn again_under_the_same_name(run: &mut Run) -> Result<()> {
    const QUEUE: &str = "again";
    const COUNT: u64 = 50;
    let endpoints = run.cluster.endpoints();
    let client = Client::connect(&endpoints, 0).await?;
    client.declare(QUEUE).await?;
    client.publish(QUEUE, 2 * COUNT).await?;
    drop(client);
    let away = (run.cluster.leader_of(LIVE).await? + 1) % run.cluster.members.len();
    let others: Vec<usize> = (0..run.cluster.members.len()).filter(|number| *number != away).collect();
    run.cluster.members[away].kill().await?;
    let client = Client::connect(&endpoints, others[0]).await?;
    client.delete(QUEUE).await?;
    client.declare(QUEUE).await?;
    client.publish(QUEUE, COUNT).await?;
    drop(client);
    run.cluster.members[away].start()?;
    // Kill one of the two members that know the new queue. The other one must prevail over the returned member, which
    // has the old queue on its disk.
    run.cluster.members[others[0]].kill().await?;
    let mut client = Client::connect(&endpoints, others[1]).await?;
    let found = client.take(3 * COUNT, QUEUE).await?;
    if found != COUNT {
        run.broken(format!("{found} messages in a queue that was made anew with {COUNT}"));
    }
    run.fully_recovered().await?;
    run.all_in_sync().await?;
    // A fourth member replaces the one that was down, so that every queue keeps three replicas.
    let fourth = run.cluster.members.len();
    run.cluster.add_member(1024).await?;
    expect_members(run, others[0], &[others[0], others[1], fourth]).await?;
    run.cluster.members[fourth].start()?;
    run.fully_recovered().await?;
    eventually("the removal is taken", Duration::from_secs(30), || remove(run, away, others[0])).await?;
    gone(run, away, others[0]).await?;
    run.cluster.members[away].kill().await?;
    run.cluster.members[away].volume.replace_with_blank().await?;
    expect_members(run, others[0], &[others[0], others[1], fourth, away]).await?;
    run.cluster.members[away].start()?;
    run.fully_recovered().await?;
    run.all_in_sync().await?;
    away_for_a_while(run, others[1]).await?;
    run.fully_recovered().await
}

/// Replicas are copied to a blank member over a slow link that is cut three times. Then the member that they are copied
/// from dies.
pub async fn cut_snapshot(run: &mut Run) -> Result<()> {
    run.workload.pile_up(150_000).await?;
    let leader = run.cluster.leader_of(KEPT).await?;
    let blank = (leader + 1) % run.cluster.members.len();
    let others: Vec<usize> = (0..run.cluster.members.len()).filter(|number| *number != blank).collect();
    run.cluster.members[blank].kill().await?;
    run.cluster.members[blank].volume.replace_with_blank().await?;
    run.network.limit_rate(blank, 5_000).await?;
    run.cluster.members[blank].start()?;
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_secs(3)).await;
        for other in &others {
            run.network.cut(Host::Member(blank), Host::Member(*other)).await?;
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        run.network.heal().await?;
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    let group = run.cluster.raft_group_of(BACKLOG).await?;
    ensure!(
        group["inSyncReplicas"] != run.cluster.members.len(),
        "the copy was complete before anything could cut it: {group}"
    );
    let leader = run.cluster.leader_of(BACKLOG).await?;
    away_for_a_while(run, leader).await?;
    run.network.lift_rates().await?;
    run.fully_recovered().await?;
    run.all_in_sync().await?;
    // Kill another member, so that the new replicas on the blank disk are needed for a majority.
    let other = others[0];
    away_for_a_while(run, other).await?;
    run.fully_recovered().await
}

/// Waits until the network of a stopped member works. As for a pod, the network exists before the process starts. A
/// link that was just enabled loses the first packets, which would cost seconds.
async fn network_is_up(member: &Member) -> Result<()> {
    eventually("its network is up", SERVED, || async {
        let attempt = tokio::time::timeout(Duration::from_millis(200), TcpStream::connect(member.peers())).await;
        let refused = matches!(&attempt, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused);
        ensure!(refused, "nothing at {} refuses connections", member.peers());
        Ok(())
    })
    .await
}

/// A leader's machine is lost, and its name has another address when it returns. The next targeted member gets the old
/// address. Whoever still uses that address reaches the wrong member, whose certificate is equally valid.
pub async fn return_elsewhere(run: &mut Run) -> Result<()> {
    Client::connect(&run.cluster.endpoints(), 0).await?.declare(VISITED).await?;
    for _ in 0..run.fault_count(4) {
        let target = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[target]);
        run.network.plug(target, false).await?;
        run.cluster.members[target].kill().await?;
        tokio::time::sleep(AWAY).await;
        let address = run.network.readdress(target).await?;
        run.cluster.members[target].ip = address;
        run.network.plug(target, true).await?;
        network_is_up(&run.cluster.members[target]).await?;
        let started = Instant::now();
        run.cluster.members[target].start()?;
        let endpoints = fixed_endpoints(vec![run.cluster.members[target].uri()]);
        let visit = || async { Client::connect(&endpoints, 0).await?.publish(VISITED, 1).await };
        eventually("a client finds it by its name", SERVED, visit).await?;
        let found = started.elapsed();
        run.all_in_sync().await?;
        let took = started.elapsed();
        // The gap is measured until now, so that it includes the member's return.
        run.record_gap(&watch, watch.from.elapsed()).await;
        run.note(format!(
            "drill-{target} at {address}: serves {:.1} s after its start, in sync after {:.1} s",
            found.as_secs_f64(),
            took.as_secs_f64()
        ));
        if took > CAUGHT_UP {
            run.late(format!("drill-{target} took {took:.1?} to catch up at its new address"));
        }
        run.fully_recovered().await?;
        // Wait for the targeted member's own clients, which need some seconds to notice its end. Otherwise they would
        // count as undisturbed clients at the next fault.
        run.workload.confirmed_after(Instant::now(), Producers::All, SERVED).await?;
    }
    Ok(())
}
