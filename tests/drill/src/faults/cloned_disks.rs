//! A drill in which members on cloned disks run beside their originals, as after a careless restore test.

use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use tokio::process::Command;

use crate::broker_process::Member;
use crate::run::Run;

const APART: Duration = Duration::from_secs(2);
const CAUSE: &str = "may be a copy of member";

pub async fn run_beside(run: &mut Run) -> Result<()> {
    for member in &run.cluster.members {
        // Like a snapshot, the copy is of one moment.
        member.pause()?;
        let copied =
            Command::new("cp").arg("-a").arg(member.volume.path()).arg(member.copy_path("data")).status().await;
        member.resume()?;
        ensure!(copied?.success(), "the disk of {} cannot be copied", member.name);
        tokio::time::sleep(APART).await;
    }
    let copies = run.cluster.members.iter().map(Member::start_copy).collect::<Result<Vec<_>>>()?;
    let watch = run.workload.watch(&run.cluster, &[]);
    run.record_gap(&watch, 5 * APART).await;
    for number in 0..copies.len() {
        let watch = run.workload.watch(&run.cluster, &[number]);
        run.cluster.members[number].kill().await?;
        run.record_gap(&watch, APART).await;
        run.fully_recovered().await?;
    }
    eventually("both sides log the cause", Duration::from_secs(30), || async {
        for member in &run.cluster.members {
            let of_copy = std::fs::read_to_string(member.copy_path("log"))?;
            ensure!(member.log().contains(CAUSE) && of_copy.contains(CAUSE), "not {} and its copy", member.name);
        }
        Ok(())
    })
    .await?;
    for mut copy in copies {
        copy.kill().await?;
    }
    run.all_in_sync().await
}
