//! Drills with journals that were torn by a crash, or corrupted by a disk.

use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use http::Method;
use rand::Rng as _;
use rand::rngs::StdRng;

use crate::broker_process::Injection;
use crate::journal_corruption::{self, CriticalRecord, JournalFiles, batches, flip, flip_somewhere};
use crate::lightweight_client::LightweightClient;
use crate::run::Run;
use crate::workload::{KEPT, LIVE, Producers};

/// The exit code for data that the process must not touch (`sysexits.h`: EX_DATAERR).
const DATA_EXIT: i32 = 65;
/// Time for a start to judge the data on the disk.
const JUDGED: Duration = Duration::from_secs(10);

type Tear = fn(&std::path::Path, &mut StdRng) -> Result<String>;
type Damage = fn(&JournalFiles, &mut StdRng) -> Result<()>;

/// Kills a member during a sync. `tear` decides which part of the unsynced batch reached the disk.
async fn torn_tail(run: &mut Run, tear: Tear) -> Result<()> {
    for round in 0..run.fault_count(6) {
        let any = run.rng.random_range(0..run.cluster.members.len());
        let target = if round % 2 == 0 { run.cluster.leader_of(LIVE).await? } else { any };
        // The member has not confirmed anything in the batch that waits for this sync, so the batch may be torn.
        let stall = Injection::into(&run.cluster.members[target], "fdatasync:delay_enter=20000000").await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        run.cluster.members[target].kill().await?;
        drop(stall);
        let files = JournalFiles::of(run.cluster.members[target].volume.path());
        let torn = tear(&files.open_segment()?, &mut run.rng)?;
        run.note(format!("drill-{target}: {torn}"));
        run.cluster.members[target].start()?;
        run.fully_recovered().await?;
        let health = run.cluster.call(target, Method::GET, "/v1/health", None).await?;
        if health["groups"]["quarantined"] != 0 {
            run.broken(format!("a torn tail was taken for damage: {}", health["groups"]));
        }
        run.all_in_sync().await?;
    }
    Ok(())
}

pub async fn torn_at_a_byte(run: &mut Run) -> Result<()> {
    torn_tail(run, journal_corruption::tear).await
}

pub async fn torn_out_of_order(run: &mut Run) -> Result<()> {
    torn_tail(run, journal_corruption::tear_out_of_order).await
}

/// Flips a bit in the middle of durable data. The leader dies when the damaged member returns.
pub async fn flip_and_campaign(run: &mut Run) -> Result<()> {
    for _ in 0..run.fault_count(3) {
        run.all_in_sync().await?;
        let leader = run.cluster.leader_of(KEPT).await?;
        let target = (leader + 1) % run.cluster.members.len();
        run.cluster.members[target].kill().await?;
        let segment = JournalFiles::of(run.cluster.members[target].volume.path()).open_segment()?;
        let found = batches(&segment)?;
        let batch = found[run.rng.random_range(found.len() / 4..(found.len() * 3).div_ceil(4))].clone();
        flip(&segment, run.rng.random_range(batch), run.rng.random_range(0..8))?;
        run.cluster.members[leader].kill().await?;
        run.cluster.members[target].start()?;
        tokio::time::sleep(Duration::from_secs(6)).await;
        run.cluster.members[leader].start()?;
        run.record_return(Instant::now(), Producers::Any).await?;
        repair(run, target, "a bit flip in the middle").await?;
    }
    Ok(())
}

/// Names the damage for which the member must have a checkpoint file.
const CHECKPOINTS: &str = "a bit of each checkpoint file";

/// Waits until the member is repaired. If it cannot start, it must say why, and gets the empty volume that it asks for.
async fn repair(run: &mut Run, target: usize, what: &str) -> Result<()> {
    let began = Instant::now();
    while began.elapsed() < JUDGED && run.cluster.members[target].ended_by_itself().is_none() {
        let health = run.cluster.call(target, Method::GET, "/v1/health", None).await;
        if health.is_ok_and(|health| health["ready"] == true) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let member = &mut run.cluster.members[target];
    if member.pid().is_none() {
        let words = member.log_tail();
        let code = member.last_code();
        if code != Some(DATA_EXIT) {
            run.broken(format!("{what}: drill-{target} ended with {code:?}, not {DATA_EXIT}: {words}"));
        }
        run.note(format!("{what}: it did not start ({words}) and was given an empty volume"));
        run.cluster.members[target].volume.replace_with_blank().await?;
        run.cluster.members[target].start()?;
    }
    run.fully_recovered().await.with_context(|| what.to_owned())?;
    run.all_in_sync().await.with_context(|| what.to_owned())?;
    run.note(format!("{what}: all in sync after {:.1} s", began.elapsed().as_secs_f64()));
    Ok(())
}

/// Damages files in each of these ways, each time at the next member.
async fn change_files(run: &mut Run, kinds: &[(&str, Damage)]) -> Result<()> {
    for (number, (what, damage)) in kinds.iter().enumerate() {
        let target = number % run.cluster.members.len();
        wait_for_sealed_segment(run, target).await?;
        if *what == CHECKPOINTS {
            wait_for_checkpoint(run, target).await?;
        }
        run.cluster.members[target].kill().await?;
        let files = JournalFiles::of(run.cluster.members[target].volume.path());
        damage(&files, &mut run.rng).with_context(|| (*what).to_owned())?;
        run.cluster.members[target].start()?;
        repair(run, target, what).await?;
    }
    Ok(())
}

/// Waits until the member has a checkpoint file. Small checkpoints are records in the log. A queue's checkpoint becomes
/// a file only when it has grown.
async fn wait_for_checkpoint(run: &mut Run, member: usize) -> Result<()> {
    let files = JournalFiles::of(run.cluster.members[member].volume.path());
    let end = Instant::now() + Duration::from_secs(120);
    while files.checkpoints()?.is_empty() {
        anyhow::ensure!(Instant::now() < end, "drill-{member} stored no checkpoint within 120 s");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn wait_for_sealed_segment(run: &Run, member: usize) -> Result<()> {
    let files = JournalFiles::of(run.cluster.members[member].volume.path());
    let end = Instant::now() + Duration::from_secs(60);
    while files.sealed_segment().is_err() {
        anyhow::ensure!(Instant::now() < end, "no segment of drill-{member} was sealed within 60 s");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Records that are damaged on purpose: a description, the kind of record, and whether it is in a sealed segment.
const PRECIOUS: [(&str, CriticalRecord, bool); 4] = [
    ("a vote in the open segment", CriticalRecord::Vote, false),
    ("a metadata entry in the open segment", CriticalRecord::Metadata, false),
    ("a vote in a sealed segment, and its footer", CriticalRecord::Vote, true),
    ("a metadata entry in a sealed segment, and its footer", CriticalRecord::Metadata, true),
];

/// Waits until the journal has a `wanted` record, and returns its position. Meanwhile, queues are created and deleted,
/// so that metadata are written.
async fn wait_for_record(
    run: &Run,
    member: usize,
    wanted: CriticalRecord,
    sealed: bool,
) -> Result<(PathBuf, Range<usize>)> {
    let files = JournalFiles::of(run.cluster.members[member].volume.path());
    let mut client = LightweightClient::connect(run.cluster.members[member].clients()).await?;
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        let segment = if sealed { files.sealed_segment() } else { files.open_segment() };
        if let Ok(segment) = segment
            && let Some(place) = journal_corruption::critical_record(&segment, wanted)?
            && (!sealed || journal_corruption::footer(&segment)?.is_some())
        {
            return Ok((segment, place));
        }
        anyhow::ensure!(Instant::now() < end, "drill-{member} wrote no such record within 60 s");
        client.declare_and_delete("passing").await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn flip_precious_records(run: &mut Run) -> Result<()> {
    for (number, (what, wanted, sealed)) in PRECIOUS.into_iter().enumerate() {
        let target = number % run.cluster.members.len();
        let (segment, place) = wait_for_record(run, target, wanted, sealed).await.context(what)?;
        run.cluster.members[target].kill().await?;
        flip(&segment, run.rng.random_range(place), run.rng.random_range(0..8))?;
        if sealed {
            // Damage the footer too, so that the next start has to read the segment itself.
            let footer = journal_corruption::footer(&segment)?.context("the footer that was there")?;
            flip(&segment, run.rng.random_range(footer), run.rng.random_range(0..8))?;
        }
        let findings = journal_corruption::findings(run.cluster.members[target].volume.path()).context(what)?;
        run.note(format!("{what}: {}", findings.join("; ")));
        run.cluster.members[target].start()?;
        repair(run, target, what).await?;
    }
    Ok(())
}

pub async fn flips(run: &mut Run) -> Result<()> {
    flip_precious_records(run).await?;
    let kinds: [(&str, Damage); 4] = [
        ("a bit of a sealed segment", |files, rng| flip_somewhere(&files.sealed_segment()?, rng)),
        (CHECKPOINTS, |files, rng| {
            let all = files.checkpoints()?;
            anyhow::ensure!(!all.is_empty(), "there is no checkpoint to damage");
            all.iter().try_for_each(|file| flip_somewhere(file, rng))
        }),
        ("a bit of one copy of the identity", |files, rng| {
            flip_somewhere(files.identities()?.first().context("an identity")?, rng)
        }),
        ("a bit of both copies of the identity", |files, rng| {
            files.identities()?.iter().try_for_each(|file| flip_somewhere(file, rng))
        }),
    ];
    change_files(run, &kinds).await
}

pub async fn missing_files(run: &mut Run) -> Result<()> {
    let kinds: [(&str, Damage); 4] = [
        ("a sealed segment cut to half", |files, _| {
            let file = std::fs::OpenOptions::new().write(true).open(files.sealed_segment()?)?;
            file.set_len(file.metadata()?.len() / 2)?;
            Ok(file.sync_all()?)
        }),
        ("a sealed segment missing", |files, _| Ok(std::fs::remove_file(files.sealed_segment()?)?)),
        ("the open segment missing", |files, _| Ok(std::fs::remove_file(files.open_segment()?)?)),
        ("all segments missing under a known identity", |files, _| {
            files.segments()?.iter().try_for_each(|file| Ok(std::fs::remove_file(file)?))
        }),
    ];
    change_files(run, &kinds).await
}

pub async fn misdirected_blocks(run: &mut Run) -> Result<()> {
    let kinds: [(&str, Damage); 3] = [
        ("a block written over another of the open segment", |files, rng| {
            journal_corruption::misdirect(&files.open_segment()?, rng).map(|_| ())
        }),
        ("a block written over another of a sealed segment", |files, rng| {
            journal_corruption::misdirect(&files.sealed_segment()?, rng).map(|_| ())
        }),
        ("a block of an older segment in the open one", |files, rng| {
            let (old, open) = (files.sealed_segment()?, files.open_segment()?);
            let (from, to) = (batches(&old)?, batches(&open)?);
            let from = from[rng.random_range(0..from.len())].start;
            let to = to[rng.random_range(0..to.len().div_ceil(2))].start;
            journal_corruption::copy_block(&old, from, &open, to)
        }),
    ];
    change_files(run, &kinds).await
}
