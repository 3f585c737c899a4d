//! Drills with disks that lose power, fail, are full, or are blank.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rand::Rng as _;
use rand::seq::SliceRandom as _;

use crate::amqp_client::Client;
use crate::broker_process::Injection;
use crate::run::Run;
use crate::volume::Volume;
use crate::workload::{KEPT, LIVE, Producers};

/// How long a machine without power stays down.
const DARK: Duration = Duration::from_secs(3);
/// The exit code after a disk error (`sysexits.h`: EX_IOERR).
const IO_EXIT: i32 = 74;
/// Time for a process to end after a disk error.
const END: Duration = Duration::from_secs(15);
/// After ten seconds without writes, message bodies are no longer in a member's memory.
const MEMORY_IS_COLD: Duration = Duration::from_secs(14);

pub async fn power_loss_of_one(run: &mut Run) -> Result<()> {
    for round in 0..run.fault_count(5) {
        let any = run.rng.random_range(0..run.cluster.members.len());
        let target = if round % 2 == 0 { run.cluster.leader_of(LIVE).await? } else { any };
        let watch = run.workload.watch(&run.cluster, &[target]);
        run.power_off(target).await?;
        run.record_gap(&watch, DARK).await;
        run.power_on(target).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

pub async fn power_loss_of_all(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(4) {
        for member in &run.cluster.members {
            member.pause()?;
        }
        // No file system gets the time to commit more while another one is mounted again.
        for member in &mut run.cluster.members {
            member.cut_power()?;
        }
        let mut order: Vec<usize> = (0..run.cluster.members.len()).collect();
        order.shuffle(&mut run.rng);
        for number in &order {
            run.network.plug(*number, false).await?;
            run.cluster.members[*number].end_after_power_cut().await?;
        }
        for number in &order {
            run.power_on(*number).await?;
        }
        run.record_return(Instant::now(), Producers::Any).await?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(run.rng.random_range(1..4))).await;
    }
    Ok(())
}

/// Pauses one member, so that the other two are the majority. Then one of these two loses power.
pub async fn power_loss_while_others_pause(run: &mut Run) -> Result<()> {
    let members = run.cluster.members.len();
    for round in 0..run.fault_count(4) as usize {
        let victim = round % members;
        let paused = (victim + 1 + run.rng.random_range(0..members - 1)) % members;
        run.cluster.members[paused].pause()?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        run.power_off(victim).await?;
        run.power_on(victim).await?;
        let together = Instant::now();
        run.record_return(together, Producers::Any).await?;
        run.cluster.members[paused].resume()?;
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}

pub async fn blank_volume(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(2) {
        let target = run.cluster.leader_of(KEPT).await?;
        let watch = run.workload.watch(&run.cluster, &[target]);
        run.cluster.members[target].kill().await?;
        run.cluster.members[target].volume.replace_with_blank().await?;
        run.cluster.members[target].start()?;
        run.record_gap(&watch, Duration::from_secs(3)).await;
        let began = Instant::now();
        run.fully_recovered().await?;
        run.all_in_sync().await?;
        run.note(format!("a blank volume holds every group again after {:.1} s", began.elapsed().as_secs_f64()));
        // Kill another member, so that the new replicas on the blank disk are needed for a majority.
        let other = (target + 1) % run.cluster.members.len();
        run.cluster.members[other].kill().await?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        run.fully_recovered().await?;
        run.all_in_sync().await?;
    }
    Ok(())
}

pub async fn failing_disk(run: &mut Run) -> Result<()> {
    for of_leader in [true, false] {
        let leader = run.cluster.leader_of(LIVE).await?;
        let target = if of_leader { leader } else { (leader + 1) % run.cluster.members.len() };
        let watch = run.workload.watch(&run.cluster, &[target]);
        let injection = Injection::into(&run.cluster.members[target], "fdatasync:error=EIO").await?;
        let code = run.cluster.members[target].ended(END).await?;
        drop(injection);
        let words = run.cluster.members[target].log_tail();
        if code != Some(IO_EXIT) {
            run.broken(format!("a failed fdatasync ended the process with {code:?}, not {IO_EXIT}: {words}"));
        }
        run.record_gap(&watch, Duration::from_secs(4)).await;
        run.note(format!("its last words: {words}"));
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    tokio::time::sleep(MEMORY_IS_COLD).await;
    let leader = run.cluster.leader_of(KEPT).await?;
    let injection = Injection::into(&run.cluster.members[leader], "pread64,preadv2:error=EIO").await?;
    run.workload.read_kept();
    tokio::time::sleep(Duration::from_secs(8)).await;
    drop(injection);
    let after = run.cluster.leader_of(KEPT).await?;
    run.note(format!("reads of drill-{leader} failed for 8 s while it led: drill-{after} leads after"));
    Ok(())
}

/// A file that takes up most of a disk's free space, until the value is dropped.
struct Filler(std::path::PathBuf);

impl Filler {
    fn leaving(volume: &Volume, left_mib: u64) -> Result<Self> {
        let filler = Self(volume.path().join("filler"));
        let stat = rustix::fs::statvfs(volume.path())?;
        let taken = (stat.f_bavail * stat.f_frsize).saturating_sub(left_mib << 20);
        let file = std::fs::File::create(&filler.0)?;
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, taken).context("fill a disk")?;
        Ok(filler)
    }
}

impl Drop for Filler {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

pub async fn full_disk(run: &mut Run) -> Result<()> {
    const HELD: u64 = 60;
    let endpoints = run.cluster.endpoints();
    let client = Client::connect(&endpoints, 0).await?;
    for queue in ["to-ack", "to-purge", "to-delete"] {
        client.declare(queue).await?;
        client.publish(queue, HELD).await?;
    }
    for left_mib in [40, 1, 0] {
        let fillers: Vec<Filler> =
            run.cluster.members.iter().map(|m| Filler::leaving(&m.volume, left_mib)).collect::<Result<_>>()?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        // Do everything except publishing. The new connection also tests the login.
        let began = Instant::now();
        let mut client = Client::connect(&endpoints, 1).await.context("log in while disks are full")?;
        let acked = client
            .take(if left_mib == 0 { HELD } else { HELD / 4 }, "to-ack")
            .await
            .context("ack while disks are full")?;
        let purged = client.purge("to-purge").await.context("purge while disks are full")?;
        if left_mib == 0 {
            client.delete("to-delete").await.context("delete while disks are full")?;
        }
        ensure!(left_mib != 40 || purged == HELD, "{purged} of {HELD} messages were purged");
        run.note(format!(
            "with {left_mib} MiB left: logged in, {acked} acked, {purged} purged in {:.1} s",
            began.elapsed().as_secs_f64()
        ));
        tokio::time::sleep(Duration::from_secs(12)).await;
        drop(fillers);
        run.record_return(Instant::now(), Producers::Any).await?;
        for number in 0..run.cluster.members.len() {
            let member = &mut run.cluster.members[number];
            if let Some(code) = member.ended_by_itself() {
                let words = format!("a full disk ended {} with {code:?}: {}", member.name, member.log_tail());
                run.broken(words);
            }
        }
        run.fully_recovered().await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}
