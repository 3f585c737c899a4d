//! Drills with network partitions, and with connections that flap, lose packets or are slow.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use crate::network::Host;
use crate::network_latency::{NetworkLatency, round_trips};
use crate::run::Run;
use crate::workload::{LIVE, Producers};

/// How long links stay cut: several election timeouts.
const CUT: Duration = Duration::from_secs(8);

/// Time for a follower behind a slow link to catch up, and to serve its clients again.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(10);

fn others(run: &Run, number: usize) -> Vec<usize> {
    (0..run.cluster.members.len()).filter(|other| *other != number).collect()
}

pub async fn cut_leader_off(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(4) {
        let leader = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[leader]);
        for other in others(run, leader) {
            run.network.cut(Host::Member(leader), Host::Member(other)).await?;
        }
        run.record_gap(&watch, CUT).await;
        heal(run, Producers::All).await?;
    }
    Ok(())
}

pub async fn cut_one_way(run: &mut Run) -> Result<()> {
    for outward in [true, false, true, false] {
        let leader = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[leader]);
        for other in others(run, leader) {
            let (from, to) = if outward { (leader, other) } else { (other, leader) };
            run.network.cut_one_way(Host::Member(from), Host::Member(to)).await?;
        }
        run.record_gap(&watch, CUT).await;
        heal(run, Producers::All).await?;
    }
    Ok(())
}

async fn heal(run: &mut Run, producers: Producers) -> Result<()> {
    run.network.heal().await?;
    run.record_return(Instant::now(), producers).await?;
    run.fully_recovered().await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    Ok(())
}

/// Cuts the link between two of the three members, for each pair in turn. Both can still reach the third one.
pub async fn cut_pairs(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(1) {
        for pair in [(0, 1), (1, 2), (0, 2)] {
            // Clients of the two members may have to wait. Only the gap for clients of the third one is measured.
            let watch = run.workload.watch(&run.cluster, &[pair.0, pair.1]);
            run.network.cut(Host::Member(pair.0), Host::Member(pair.1)).await?;
            run.record_gap(&watch, CUT).await;
            heal(run, Producers::All).await?;
        }
    }
    Ok(())
}

/// The link from the leader to one follower is up for a second, then down for a second, and so on.
pub async fn flap(run: &mut Run) -> Result<()> {
    const FLAPS: u32 = 12;
    let leader = run.cluster.leader_of(LIVE).await?;
    let follower = (leader + 1) % run.cluster.members.len();
    let term = |group: serde_json::Value| group["term"].as_u64().context("a term");
    let before = term(run.cluster.raft_group_of(LIVE).await?)?;
    let watch = run.workload.watch(&run.cluster, &[leader, follower]);
    for _ in 0..FLAPS {
        run.network.cut(Host::Member(leader), Host::Member(follower)).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        run.network.heal().await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    run.record_gap(&watch, watch.from.elapsed()).await;
    let climbed = term(run.cluster.raft_group_of(LIVE).await?)? - before;
    run.note(format!("the term climbed by {climbed} in {FLAPS} flaps"));
    if climbed > 2 {
        run.broken(format!("terms climb: by {climbed} in {FLAPS} flaps"));
    }
    Ok(())
}

/// Publishes reach the broker, but their confirms do not return. Then the link is restored, or the member dies.
pub async fn cut_publishers_off(run: &mut Run) -> Result<()> {
    for round in 0..run.fault_count(4) as usize {
        let target = round % run.cluster.members.len();
        let watch = run.workload.watch(&run.cluster, &[target]);
        run.network.cut_one_way(Host::Member(target), Host::Clients).await?;
        if round % 2 == 0 {
            run.record_gap(&watch, CUT).await;
        } else {
            tokio::time::sleep(Duration::from_secs(2)).await;
            run.cluster.members[target].kill().await?;
            run.record_gap(&watch, CUT).await;
        }
        heal(run, Producers::Any).await?;
    }
    Ok(())
}

/// Every link between members loses a fifth of its packets.
pub async fn lossy_links(run: &mut Run) -> Result<()> {
    let members = run.cluster.members.len();
    let pairs = (0..members).flat_map(|one| (0..members).map(move |other| (one, other)));
    for (one, other) in pairs.filter(|(one, other)| one != other) {
        run.network.lose(Host::Member(one), Host::Member(other), 20).await?;
    }
    let began = Instant::now();
    tokio::time::sleep(Duration::from_secs(25)).await;
    let confirms = run.workload.confirms_between(began, Instant::now());
    run.note(format!("{confirms} confirms in 25 s with a fifth of the packets between members lost"));
    heal(run, Producers::All).await
}

/// Every member is 50 ± 25 ms from the centre of the network. Packets between two members take twice as long.
pub async fn far_members(run: &mut Run) -> Result<()> {
    const LASTS: Duration = Duration::from_secs(25);
    let term = |group: serde_json::Value| group["term"].as_u64().context("a term");
    let before = term(run.cluster.raft_group_of(LIVE).await?)?;
    let mut distances = Vec::new();
    for member in 0..run.cluster.members.len() {
        distances.push(NetworkLatency::begin(&[member], 50, 25).await?);
    }
    let watch = run.workload.watch(&run.cluster, &[]);
    let trips = round_trips(run.cluster.members[0].clients(), 20).await?;
    // Proves that packets do not bypass the delay.
    if trips[0] < Duration::from_millis(40) {
        bail!("packets are there and back after {:?}", trips[0]);
    }
    run.record_gap(&watch, LASTS).await;
    let confirms = run.workload.confirms_between(watch.from, Instant::now());
    let climbed = term(run.cluster.raft_group_of(LIVE).await?)? - before;
    let (min, max) = (trips[0].as_millis(), trips[trips.len() - 1].as_millis());
    run.note(format!("clients {min} to {max} ms there and back; {confirms} confirms; the term climbed by {climbed}"));
    for distance in distances {
        distance.end().await?;
    }
    heal(run, Producers::All).await
}

/// One follower has a link of 1 Mbit/s, much less than the published data need.
pub async fn thin_link(run: &mut Run) -> Result<()> {
    let leader = run.cluster.leader_of(LIVE).await?;
    let follower = (leader + 1) % run.cluster.members.len();
    let watch = run.workload.watch(&run.cluster, &[follower]);
    run.network.limit_rate(follower, 1000).await?;
    run.record_gap(&watch, Duration::from_secs(25)).await;
    run.network.lift_rates().await?;
    let lifted = Instant::now();
    run.record_return(lifted, Producers::Any).await?;
    // The confirms for the follower's own clients wait behind up to a megabyte of entries, and TCP speeds up only
    // slowly.
    let own = run.workload.confirmed_after(lifted, Producers::All, CATCHES_UP_WITHIN).await?;
    run.all_in_sync().await?;
    let (own, all) = (own.as_secs_f64(), lifted.elapsed().as_secs_f64());
    run.note(format!("clients of that follower had their next confirm after {own:.1} s; caught up after {all:.1} s"));
    Ok(())
}
