//! Drills with slow disks, slow followers, little memory, and long queues.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use futures::future::join_all;
use holdfast_e2e::kubernetes::eventually;
use holdfast_e2e::producers_and_consumers::fixed_endpoints;
use http::Method;

use super::MILLION;
use crate::amqp_client::Client;
use crate::broker_process::{Injection, Member};
use crate::linux_namespaces::memory_group;
use crate::run::Run;
use crate::workload::{BACKLOG, KEPT, LIVE, Producers, Watch};

/// The lengths of long queues.
const MANY: u64 = MILLION;
const LONG: u64 = 2 * MILLION;
/// A member logs this text and the milliseconds after any action of 300 ms or more.
const STOOD_STILL: &str = "stood still for ";
const COPIED_WITHIN: Duration = Duration::from_secs(300);
/// The memory limit of each member.
const MEMORY_MIB: u64 = 256;
/// How long latencies are measured in each phase.
const PHASE: Duration = Duration::from_secs(15);
/// After a restart of all members, each must serve clients within this time. With more than `SERVING_SOON` messages in
/// the queue, it may take twice as long.
const SERVING_WITHIN: Duration = Duration::from_secs(5);
const SERVING_SOON: u64 = 1_000_000;
/// Injections for strace. The first one delays one fdatasync of each thread by 10 s. The second one has nearly no
/// delay, and shows how much the tracing itself costs.
const STALLED: &str = "fdatasync:delay_enter=10000000:when=1";
const TRACED: &str = "fdatasync:delay_enter=1:when=1";
/// The factor by which a slow follower may raise latencies.
pub(super) const TIMES_WORSE: u32 = 3;
/// Latencies below this are noise: two syncs of a shared disk take as long.
pub(super) const NOISE: Duration = Duration::from_millis(15);
/// Time until the members lead about as many groups each.
const EVEN_WITHIN: Duration = Duration::from_secs(120);

pub async fn stall_disks(run: &mut Run) -> Result<()> {
    stall_follower(run).await?;
    for _ in 0..2 {
        let target = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[target]);
        let stall = Injection::into(&run.cluster.members[target], STALLED).await?;
        run.record_gap(&watch, Duration::from_secs(12)).await;
        drop(stall);
        let after = run.cluster.leader_of(LIVE).await?;
        run.note(format!("the leader, drill-{target}, stalled; drill-{after} leads after"));
        if after == target {
            run.late("a leader with a stalled disk did not hand over");
        }
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

/// Stalls the disk of a member that leads neither queue. No publisher may notice, not even one that is connected to it.
/// This comes first in [`stall_disks`]: half a minute after the start, leaders are rebalanced, which would disturb the
/// measurement.
async fn stall_follower(run: &mut Run) -> Result<()> {
    let everyone = run.workload.watch(&run.cluster, &[]);
    let mut latencies = Vec::new();
    for inject in [STALLED, TRACED] {
        let leaders = [run.cluster.leader_of(LIVE).await?, run.cluster.leader_of(KEPT).await?];
        let follower = (0..run.cluster.members.len()).find(|number| !leaders.contains(number));
        let target = follower.context("a member that leads neither queue")?;
        let injection = Injection::into(&run.cluster.members[target], inject).await?;
        latencies.push(latency(run, &everyone).await?);
        drop(injection);
    }
    let (stalled, traced) = (latencies[0], latencies[1]);
    run.note(format!("the 99th percentile is {stalled:.1?} with a follower's disk stalled, and {traced:.1?} without"));
    if stalled > traced * TIMES_WORSE {
        run.late(format!("publishers noticed that a follower's disk stalled: {stalled:.1?} instead of {traced:.1?}"));
    }
    Ok(())
}

/// Measures the latency of confirms during the next phase, for the producers in `spared`. The caller has selected them
/// before the fault. A selection after it could include producers that have just left the targeted member, whose
/// confirms have waited.
pub(super) async fn latency(run: &Run, spared: &Watch) -> Result<Duration> {
    let watch = spared.again();
    tokio::time::sleep(PHASE).await;
    run.workload.p99_since(&watch).context("no confirms at all")
}

/// Returns the number of the second since `began` in which confirms were slowest, and their latency then. The number
/// shows which step of a recovery slows clients down.
fn worst_second(run: &Run, spared: &Watch, began: Instant) -> (u32, Duration) {
    let of_second = |second: u32| {
        let from = began + Duration::from_secs(1) * second;
        (second, run.workload.p99_between(spared, from, from + Duration::from_secs(1)).unwrap_or_default())
    };
    (0..PHASE.as_secs() as u32).map(of_second).max_by_key(|(_, latency)| *latency).unwrap_or_default()
}

/// Waits until the members lead about as many groups each, because the rebalancing would disturb the measurement.
/// Returns the member that leads the metadata.
async fn leaders_evened_out(run: &Run) -> Result<usize> {
    eventually("leaders are evened out", EVEN_WITHIN, || async {
        let mut reports = Vec::new();
        for number in 0..run.cluster.members.len() {
            // Only the leader of the metadata has this report.
            let report = run.cluster.call(number, Method::GET, "/v1/rebalance", None).await;
            reports.extend(report.map(|report| (number, report["leaders"].to_string())));
        }
        let even = reports.iter().find(|(_, leaders)| leaders.contains("members lead about as many"));
        even.map(|(number, _)| *number).with_context(|| format!("{reports:?}"))
    })
    .await
}

pub async fn slow_follower(run: &mut Run) -> Result<()> {
    let led_by = leaders_evened_out(run).await?;
    let leader = run.cluster.leader_of(LIVE).await?;
    // Make the leader of the metadata slow, unless it also leads the queue. All members need it, so it disturbs clients
    // more than any other follower.
    let follower = if led_by == leader { (leader + 1) % run.cluster.members.len() } else { led_by };
    run.note(format!("drill-{leader} leads, drill-{follower} is slow, and drill-{led_by} led the metadata"));
    let spared = run.workload.watch(&run.cluster, &[follower]);
    let before = latency(run, &spared).await?;
    let mut disturbed = Vec::new();
    for phase in ["paused", "catching up after a pause", "at 1 Mbit/s", "catching up after 1 Mbit/s"] {
        match phase {
            "paused" => run.cluster.members[follower].pause()?,
            "at 1 Mbit/s" => run.network.limit_rate(follower, 1000).await?,
            _ => {
                run.cluster.members[follower].resume()?;
                run.network.lift_rates().await?;
            }
        }
        let began = Instant::now();
        disturbed.push((phase, latency(run, &spared).await?, worst_second(run, &spared, began)));
    }
    run.all_in_sync().await?;
    let after = latency(run, &spared).await?;
    run.note(format!("undisturbed: {before:.1?} before, {after:.1?} after"));
    // The better of the two undisturbed phases counts, because something else may have disturbed the other.
    let limit = (before.min(after) * TIMES_WORSE).max(NOISE);
    for (phase, seen, (second, worst)) in disturbed {
        run.note(format!("{phase}: {seen:.1?}, and {worst:.1?} in the worst second, the {}.", second + 1));
        if seen > limit {
            run.late(format!("{phase}: the 99th percentile is {seen:.1?}, at most {limit:.1?}"));
        }
    }
    Ok(())
}

pub async fn little_memory(run: &mut Run) -> Result<()> {
    let group = memory_group()?;
    for number in 0..run.cluster.members.len() {
        let member = &mut run.cluster.members[number];
        let own = group.join(&member.name);
        std::fs::create_dir_all(&own)?;
        let limit = ["memory.limit_in_bytes", "memory.max"].map(|file| own.join(file));
        let file = limit.iter().find(|file| file.exists()).context("a memory limit")?;
        std::fs::write(file, (MEMORY_MIB << 20).to_string()).with_context(|| file.display().to_string())?;
        let enter = format!("echo $$ >{}/cgroup.procs && exec \"$@\"", own.display());
        member.wrapper = ["sh", "-c", &enter, "sh"].map(str::to_owned).to_vec();
        member.kill().await?;
        member.start()?;
        run.fully_recovered().await?;
    }
    run.workload.pile_up(MANY).await?;
    let client = Client::connect(&run.cluster.endpoints(), 0).await?;
    let held = client.hold(BACKLOG, u16::MAX).await?;
    tokio::time::sleep(Duration::from_secs(10)).await;
    drop(client);
    for number in 0..run.cluster.members.len() {
        if let Some(code) = run.cluster.members[number].ended_by_itself() {
            let words = run.cluster.members[number].log_tail();
            run.broken(format!("drill-{number} ended with {code:?} under {MEMORY_MIB} MiB: {words}"));
        }
    }
    let resident: Vec<String> = run.cluster.members.iter().map(|m| format!("{} MiB", m.resident_mib())).collect();
    run.note(format!("{MANY} queued, {held} held unacked; resident {}", resident.join(", ")));
    Ok(())
}

/// Checkpoints and copies of a long queue must not keep its members from serving other queues. The queue is filled, and
/// then copied to a member that has lost its disk.
pub async fn long_queue(run: &mut Run) -> Result<()> {
    run.workload.pile_up(LONG).await?;
    let leader = run.cluster.leader_of(BACKLOG).await?;
    let blank = (leader + 1) % run.cluster.members.len();
    run.cluster.members[blank].kill().await?;
    run.cluster.members[blank].volume.replace_with_blank().await?;
    let watch = run.workload.watch(&run.cluster, &[blank]);
    run.cluster.members[blank].start()?;
    eventually("every replica of the long queue in sync", COPIED_WITHIN, || async {
        let group = run.cluster.raft_group_of(BACKLOG).await?;
        anyhow::ensure!(group["inSyncReplicas"] == run.cluster.members.len(), "it is {group}");
        Ok(())
    })
    .await?;
    let copied = watch.from.elapsed();
    run.record_gap(&watch, copied).await;
    run.note(format!("a blank member had all of {LONG} messages after {:.1} s", copied.as_secs_f64()));
    let pauses: Vec<String> = run.cluster.members.iter().map(longest_pause).collect();
    run.note(format!("each stood still at most {}", pauses.join(", ")));
    Ok(())
}

/// The longest pause of a member, from its own log.
fn longest_pause(member: &Member) -> String {
    let log = member.log();
    let pauses = log.lines().filter_map(|line| line.split_once(STOOD_STILL)?.1.split(' ').next()?.parse::<u64>().ok());
    pauses.max().map_or("under 300 ms".to_owned(), |longest| format!("{longest} ms"))
}

pub async fn restart_with_backlog(run: &mut Run, default: u64) -> Result<()> {
    let messages = run.messages(default);
    let within = SERVING_WITHIN * if messages > SERVING_SOON { 2 } else { 1 };
    let began = Instant::now();
    run.workload.pile_up(messages).await?;
    let commit = run.cluster.raft_group_of(BACKLOG).await?["commit"].as_u64().context("a commit index")?;
    run.note(format!(
        "{messages} messages queued within {} s, {:.1} in an entry",
        began.elapsed().as_secs(),
        messages as f64 / commit.max(1) as f64
    ));
    for _ in 0..run.fault_count(2) {
        for member in &mut run.cluster.members {
            member.send_sigkill()?;
        }
        for member in &mut run.cluster.members {
            member.ended(Duration::from_secs(20)).await?;
        }
        let started = Instant::now();
        for member in &mut run.cluster.members {
            member.start()?;
        }
        run.record_return(started, Producers::Any).await?;
        let uris: Vec<String> = run.cluster.members.iter().map(Member::uri).collect();
        let served = join_all(uris.into_iter().map(|uri| backlog_served(uri, started))).await;
        for (number, took) in served.into_iter().enumerate() {
            let took = took?;
            run.note(format!("drill-{number} gave one of them {:.1} s after the start", took.as_secs_f64()));
            if took > within {
                run.late(format!("drill-{number} took {took:.1?} to serve the long queue"));
            }
        }
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

/// Returns the time from `started` until a client of this member gets a message of the long queue.
async fn backlog_served(uri: String, started: Instant) -> Result<Duration> {
    let endpoints = fixed_endpoints(vec![uri.clone()]);
    let look = || async { Client::connect(&endpoints, 0).await?.peek(BACKLOG).await };
    eventually(&format!("{uri} serves the long queue"), Duration::from_secs(60), look).await?;
    Ok(started.elapsed())
}
