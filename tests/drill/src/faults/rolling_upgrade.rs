//! A drill that makes a rolling upgrade from one build to another under load.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use holdfast_machines::MachineVersion;
use http::Method;

use crate::run::Run;
use crate::workload::Producers;

/// How long each mixture of builds serves: long enough for checkpoints, and for earlier boots to be declared ended.
const MIXED: Duration = Duration::from_secs(10);
/// The machine version rises when all members have run the new build for 30 s.
const RAISED: Duration = Duration::from_secs(90);
/// How long the old build tries to return.
const TRIES: Duration = Duration::from_secs(6);
const REFUSED: &str = "another member refuses this one";
const END: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Build {
    Present,
    Previous,
}

async fn end(run: &mut Run, number: usize) -> Result<()> {
    let member = &mut run.cluster.members[number];
    member.terminate()?;
    let code = member.ended(END).await?;
    if code != Some(0) {
        let words = member.log_tail();
        run.broken(format!("drill-{number} was asked to end and ended with {code:?}: {words}"));
    }
    Ok(())
}

fn start(run: &mut Run, number: usize, build: Build) -> Result<()> {
    let program = if build == Build::Present { &run.programs.0 } else { &run.programs.1 };
    run.cluster.members[number].broker.clone_from(program);
    run.cluster.members[number].start()
}

/// Restarts a member with a build, like a pod whose image has changed.
async fn roll(run: &mut Run, number: usize, build: Build) -> Result<()> {
    let watch = run.workload.watch(&run.cluster, &[number]);
    end(run, number).await?;
    start(run, number, build)?;
    run.record_gap(&watch, Duration::from_secs(4)).await;
    run.fully_recovered().await?;
    run.all_in_sync().await
}

/// The machine version, as a member reports it. `None` if its build has no versions.
async fn version(run: &Run, number: usize) -> Result<Option<u64>> {
    Ok(run.cluster.call(number, Method::GET, "/v1/health", None).await?["machineVersion"].as_u64())
}

/// Rolls the first of three members last, as the operator does. One member returns to the old build for a while.
pub async fn upgrade_under_load(run: &mut Run) -> Result<()> {
    for (number, build) in [(2, Build::Present), (1, Build::Present), (1, Build::Previous), (1, Build::Present)] {
        roll(run, number, build).await?;
        tokio::time::sleep(MIXED).await;
    }
    let mixed = version(run, 1).await?.context("the present build says which version the machines have")?;
    let rolled = Instant::now();
    roll(run, 0, Build::Present).await?;
    if mixed == u64::from(MachineVersion::NEWEST.0) {
        run.note(format!("both builds have machines of version {mixed}: the old one comes back, and serves"));
        roll(run, 2, Build::Previous).await?;
        tokio::time::sleep(MIXED).await;
        return roll(run, 2, Build::Present).await;
    }
    eventually("the machines' version rises", RAISED, || async {
        for number in 0..3 {
            let version = version(run, number).await?;
            ensure!(version > Some(mixed), "drill-{number} says {version:?}");
        }
        Ok(())
    })
    .await?;
    run.note(format!(
        "the version was {mixed}, and rose {} s after the last member was rolled",
        rolled.elapsed().as_secs()
    ));
    refuse_the_old_build(run).await
}

/// Once the version has risen, the old build cannot return. It reports this, and leaves its disk unchanged.
async fn refuse_the_old_build(run: &mut Run) -> Result<()> {
    end(run, 2).await?;
    start(run, 2, Build::Previous)?;
    // It either meets a file of a newer format at its start, or starts and is refused by the others.
    let causes = ["has format version", "cannot be read: unknown version", REFUSED];
    let told = eventually("the old build is told why it cannot join", RAISED, || async {
        let log = run.cluster.members[2].log();
        let line = log.lines().rev().find(|line| causes.iter().any(|cause| line.contains(cause)));
        line.map(str::to_owned).context("its log names no cause")
    })
    .await?;
    run.note(format!("the old build is told: {told}"));
    tokio::time::sleep(TRIES).await;
    let health = run.cluster.call(2, Method::GET, "/v1/health", None).await;
    if health.is_ok_and(|health| health["ready"] == true) {
        run.broken("a build that cannot read the machines any more says that it is ready");
    }
    if told.contains(REFUSED) {
        end(run, 2).await?;
    } else {
        let code = run.cluster.members[2].ended(END).await?;
        ensure!(code == Some(65), "the old build cannot read its disk, and ended with {code:?}");
    }
    start(run, 2, Build::Present)?;
    run.fully_recovered().await?;
    run.record_return(Instant::now(), Producers::All).await?;
    run.all_in_sync().await
}
