//! Drills in which members are killed, paused or restarted.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use http::Method;
use rand::Rng as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};

use crate::amqp_client::refusal;
use crate::run::Run;
use crate::workload::{LIVE, Producers};

const AWAY: Duration = Duration::from_secs(2);
/// A part of the message with which a member without a quorum refuses clients.
const NO_MAJORITY: &str = "not in touch with a majority";
/// After this time without a majority, clients have read every confirm that was under way.
const LAST_CONFIRMS: Duration = Duration::from_secs(2);

pub async fn kill_leaders(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(12) {
        let leader = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[leader]);
        run.cluster.members[leader].kill().await?;
        run.record_gap(&watch, AWAY).await;
        run.fully_recovered().await?;
    }
    Ok(())
}

pub async fn kill_anyone(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(8) {
        let next = Instant::now() + Duration::from_secs(5);
        let target = run.rng.random_range(0..run.cluster.members.len());
        let watch = run.workload.watch(&run.cluster, &[target]);
        run.cluster.members[target].kill().await?;
        run.cluster.members[target].start()?;
        run.record_gap(&watch, Duration::from_secs(4)).await;
        run.workload.return_to_preferred();
        tokio::time::sleep_until(next.into()).await;
    }
    Ok(())
}

pub async fn kill_everyone(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(5) {
        for member in &mut run.cluster.members {
            member.send_sigkill()?;
        }
        for member in &mut run.cluster.members {
            member.ended(Duration::from_secs(20)).await?;
        }
        let mut order: Vec<usize> = (0..run.cluster.members.len()).collect();
        order.shuffle(&mut run.rng);
        let mut majority = Instant::now();
        for (place, number) in order.into_iter().enumerate() {
            run.cluster.members[number].start()?;
            if place == 1 {
                majority = Instant::now();
            }
            tokio::time::sleep(Duration::from_millis(run.rng.random_range(0..2000))).await;
        }
        run.record_return(majority, Producers::Any).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

pub async fn pause_leaders(run: &mut Run) -> Result<()> {
    for seconds in [6, 30, 6, 6] {
        let leader = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[leader]);
        run.cluster.members[leader].pause()?;
        run.record_gap(&watch, Duration::from_secs(seconds)).await;
        run.cluster.members[leader].resume()?;
        let resumed = Instant::now();
        run.record_return(resumed, Producers::All).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

pub async fn pause_majority(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(2) {
        let all: Vec<usize> = (0..run.cluster.members.len()).collect();
        let paused: Vec<usize> = all.choose_multiple(&mut run.rng, all.len() / 2 + 1).copied().collect();
        for number in &paused {
            run.cluster.members[*number].pause()?;
        }
        let quiet = Instant::now() + LAST_CONFIRMS;
        tokio::time::sleep_until((quiet + Duration::from_secs(8)).into()).await;
        let resumed = Instant::now();
        let confirms = run.workload.confirms_between(quiet, resumed);
        if confirms > 0 {
            run.broken(format!("{confirms} confirms while a majority was paused"));
        }
        for number in &paused {
            run.cluster.members[*number].resume()?;
        }
        run.record_return(resumed, Producers::All).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

pub async fn lose_majority(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(2) {
        let left = run.rng.random_range(0..run.cluster.members.len());
        for number in 0..run.cluster.members.len() {
            if number != left {
                run.cluster.members[number].kill().await?;
            }
        }
        let quiet = Instant::now() + LAST_CONFIRMS;
        tokio::time::sleep_until((quiet + Duration::from_secs(8)).into()).await;
        let confirms = run.workload.confirms_between(quiet, Instant::now());
        if confirms > 0 {
            run.broken(format!("{confirms} confirms while two of three were gone"));
        }
        let health = run.cluster.call(left, Method::GET, "/v1/health", None).await?;
        ensure!(health["quorum"] == false, "the last member says that it has a majority: {health}");
        match refusal(&run.cluster.members[left].uri()).await {
            Ok(words) if words.contains(NO_MAJORITY) => {
                run.note(format!("a client of the last member is told: {words}"))
            }
            Ok(words) => run.broken(format!("a client of the last member is not told why it is refused: {words}")),
            Err(error) => run.broken(format!("a client of the last member: {error:#}")),
        }
        for member in &mut run.cluster.members {
            if member.pid().is_none() {
                member.start()?;
            }
        }
        run.record_return(Instant::now(), Producers::All).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

/// A rolling restart: each member in turn gets SIGTERM.
pub async fn rolling_restart(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(2) {
        for number in 0..run.cluster.members.len() {
            let watch = run.workload.watch(&run.cluster, &[number]);
            let member = &mut run.cluster.members[number];
            member.terminate()?;
            let code = member.ended(Duration::from_secs(20)).await?;
            if code != Some(0) {
                let words = member.log_tail();
                run.broken(format!("drill-{number} was asked to end and ended with {code:?}: {words}"));
            }
            run.cluster.members[number].start()?;
            run.record_gap(&watch, Duration::from_secs(4)).await;
            run.fully_recovered().await?;
        }
    }
    Ok(())
}

/// Pauses one member, and kills another one. When the paused member resumes, the remaining members must take over from
/// the dead one.
pub async fn pause_one_lose_another(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(1) {
        let dead = run.cluster.leader_of(LIVE).await?;
        let paused = (dead + 1) % run.cluster.members.len();
        run.cluster.members[paused].pause()?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        run.cluster.members[dead].kill().await?;
        tokio::time::sleep(Duration::from_secs(30)).await;
        run.cluster.members[paused].resume()?;
        run.record_return(Instant::now(), Producers::Any).await?;
        // The dead member's sessions expire after ten seconds, and clients may take as long to notice.
        let delivered = run.all_delivered(Duration::from_secs(40)).await;
        if let Err(error) = delivered {
            let health = run.cluster.call(paused, Method::GET, "/v1/health", None).await;
            run.broken(format!("{error:#}; {health:?}"));
        }
        run.fully_recovered().await?;
    }
    Ok(())
}
