//! A drill in which a leader turns slow without failing.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use http::Method;
use serde_json::Value;
use tokio::time::sleep;

use super::resource_pressure::{NOISE, TIMES_WORSE, latency};
use crate::broker_process::{Injection, Member};
use crate::network_latency::NetworkLatency;
use crate::run::Run;
use crate::workload::{LIVE, Watch};

const LEAVES_WITHIN: Duration = Duration::from_secs(10);
const RETURNS_WITHIN: Duration = Duration::from_secs(120);
/// For strace: 20 syncs a second.
const SLOW_SYNCS: &str = "fdatasync:delay_enter=50000";

#[derive(Clone, Copy, Debug)]
pub enum Cause {
    Disk,
    Cpu,
    Network,
}

/// The cluster once the time for the hand-over is up.
struct Seen {
    leading: u64,
    /// What a healthy member says of the slow one.
    slow: Value,
    p99: Duration,
}

pub async fn slow_leader(run: &mut Run, cause: Cause) -> Result<()> {
    let target = run.cluster.leader_of(LIVE).await?;
    let spared = run.workload.watch(&run.cluster, &[target]);
    let before = latency(run, &spared).await?;
    let member = &run.cluster.members[target];
    let Seen { leading, slow, p99 } = match cause {
        Cause::Disk => {
            let _injection = Injection::into(member, SLOW_SYNCS).await?;
            observe(run, target, &spared).await?
        }
        Cause::Cpu => tokio::select! {
            seen = observe(run, target, &spared) => seen?,
            Err(error) = starve(member) => return Err(error),
        },
        Cause::Network => {
            let distance = NetworkLatency::begin(&[target], 100, 0).await?;
            let seen = observe(run, target, &spared).await?;
            distance.end().await?;
            seen
        }
    };
    member.resume()?;
    let healed = Instant::now();
    run.note(format!("drill-{target}: {}; p99 {p99:.1?}, and {before:.1?} before", slow["detail"]));
    if slow["cause"] != format!("{cause:?}").to_lowercase() {
        run.broken(format!("drill-{target} has a slow {cause:?}, and is reported as {slow}"));
    }
    if leading > 0 {
        run.late(format!("drill-{target} still leads {leading} groups after {LEAVES_WITHIN:?}"));
    }
    if p99 > (before * TIMES_WORSE).max(NOISE) {
        run.late(format!("clients of other members noticed: p99 {p99:.1?} instead of {before:.1?}"));
    }
    eventually("the recovered member leads again", RETURNS_WITHIN, || async {
        ensure!(groups_led_by(run, target).await? > 0, "it leads nothing");
        Ok(())
    })
    .await?;
    run.note(format!("it leads again {:.0?} after the fault", healed.elapsed()));
    run.all_in_sync().await
}

async fn observe(run: &Run, target: usize, spared: &Watch) -> Result<Seen> {
    sleep(LEAVES_WITHIN).await;
    let (leading, p99) = tokio::try_join!(groups_led_by(run, target), latency(run, spared))?;
    let healthy = (target + 1) % run.cluster.members.len();
    let health = run.cluster.call(healthy, Method::GET, "/v1/health", None).await?;
    let mut named = health["slowMembers"].as_array().into_iter().flatten();
    let slow = named.find(|it| it["member"] == run.cluster.members[target].name).cloned().unwrap_or_default();
    Ok(Seen { leading, slow, p99 })
}

async fn groups_led_by(run: &Run, member: usize) -> Result<u64> {
    let health = run.cluster.call(member, Method::GET, "/v1/health", None).await?;
    health["groups"]["leading"].as_u64().context("the number of groups that it leads")
}

/// Lets the member run for 20 ms of each 200, until this is dropped.
async fn starve(member: &Member) -> Result<()> {
    loop {
        member.pause()?;
        sleep(Duration::from_millis(180)).await;
        member.resume()?;
        sleep(Duration::from_millis(20)).await;
    }
}
