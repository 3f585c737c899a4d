//! A drill in which the members' wall clocks are an hour off, and jump. Libfaketime gives each process its own time,
//! from a file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::eventually;
use holdfast_server::clock_and_randomness::{utc, wall_ms};

use crate::broker_process::Member;
use crate::run::Run;
use crate::workload::LIVE;

/// The path of libfaketime in Debian, below a directory named after the architecture.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
const HOUR_S: i64 = 3600;
/// The offsets of the clocks. At each fault, every member takes the next member's offset, and so jumps by an hour or
/// two.
const OFF_S: [i64; 3] = [HOUR_S, -HOUR_S, 0];
/// How long the effect of a jump is watched. Members load new certificate files in this time.
const JUMP: Duration = Duration::from_secs(6);
const AWAY: Duration = Duration::from_secs(3);
/// A member's log line about new certificate files, and the time limit for it.
const TAKEN_UP: &str = "new connections use the new certificate";
const TAKEN_UP_WITHIN: Duration = Duration::from_secs(20);
const END: Duration = Duration::from_secs(20);

fn library() -> Result<PathBuf> {
    let kinds = std::fs::read_dir("/usr/lib").context("/usr/lib")?;
    let found = kinds.filter_map(|kind| Some(kind.ok()?.path().join(LIBRARY))).find(|path| path.exists());
    found.context("libfaketime is missing: install the package faketime")
}

fn clock_file(member: &Member) -> PathBuf {
    member.volume.path().with_file_name(format!("{}.clock", member.name))
}

/// Sets the offset of a member's clock from the machine's. A running member notices this within a second.
fn set_clock(member: &Member, off_s: i64) -> Result<()> {
    let file = clock_file(member);
    let fresh = file.with_extension("new");
    std::fs::write(&fresh, format!("{off_s:+}"))?;
    Ok(std::fs::rename(fresh, file)?)
}

/// Gives the member its own clock from its next start on.
fn give_clock(member: &mut Member, library: &Path, off_s: i64) -> Result<()> {
    set_clock(member, off_s)?;
    let settings = [
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME_TIMESTAMP_FILE", clock_file(member).display().to_string()),
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        // Only the wall clock jumps, as when a machine's time is set.
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        // Process ids are reused in the drill's namespace, so shared memory of a killed process would interfere.
        ("FAKETIME_DISABLE_SHM", "1".to_owned()),
    ];
    member.environment = settings.map(|(name, value)| (name.to_owned(), value)).to_vec();
    Ok(())
}

/// Tells whether the log line is at most ten seconds older than `clock_ms`.
fn is_of(line: &str, clock_ms: u64) -> bool {
    (0..=10).any(|ago_s| {
        let time = utc(clock_ms - ago_s * 1000).replace(' ', "T");
        line.starts_with(time.trim_end_matches('Z'))
    })
}

/// Each member loads a new certificate, even if its clock is behind, and logs this with its own time. This also proves
/// that the clocks differ.
async fn all_take_up_certificates(run: &Run, round: usize) -> Result<()> {
    for member in &run.cluster.members {
        let off_s = off_s(round, member.number);
        eventually(&format!("{} takes a certificate up", member.name), TAKEN_UP_WITHIN, || async {
            let log = member.log();
            let line = log.lines().rfind(|line| line.contains(TAKEN_UP)).unwrap_or_default();
            let clock_ms = wall_ms().checked_add_signed(off_s * 1000).context("a time after 1970")?;
            ensure!(is_of(line, clock_ms), "its clock should be {off_s} s off, and its log has `{line}`");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

fn off_s(round: usize, member: usize) -> i64 {
    OFF_S[(round + member) % OFF_S.len()]
}

pub async fn jumping_clocks(run: &mut Run) -> Result<()> {
    let library = library()?;
    for number in 0..run.cluster.members.len() {
        let member = &mut run.cluster.members[number];
        give_clock(member, &library, off_s(0, number))?;
        member.terminate()?;
        member.ended(END).await?;
        member.start()?;
        run.fully_recovered().await?;
        run.all_in_sync().await?;
    }
    for round in 1..=run.fault_count(6) as usize {
        let everyone = run.workload.watch(&run.cluster, &[]);
        for member in &run.cluster.members {
            set_clock(member, off_s(round, member.number))?;
            run.cluster.renew_certificate(member.number)?;
        }
        run.record_gap(&everyone, JUMP).await;
        all_take_up_certificates(run, round).await?;
        // Kill the leader, so that a member with another time takes over. Before the killed member returns, its clock
        // gets the opposite offset.
        let leader = run.cluster.leader_of(LIVE).await?;
        let watch = run.workload.watch(&run.cluster, &[leader]);
        run.cluster.members[leader].kill().await?;
        run.record_gap(&watch, AWAY).await;
        set_clock(&run.cluster.members[leader], -off_s(round, leader))?;
        run.fully_recovered().await?;
        run.all_in_sync().await?;
    }
    run.note("each member's log has the time of its own clock, and each took a fresh certificate up at every jump");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_are_matched_to_a_clock_by_their_timestamp() {
        let line = "2026-11-22T23:40:12.345678Z  INFO new connections use the new certificate";
        assert!(is_of(line, 1_795_390_812_999) && is_of(line, 1_795_390_820_000));
        assert!(!is_of(line, 1_795_390_812_999 + 3_600_000) && !is_of("", 1_795_390_812_999));
    }

    #[test]
    fn each_fault_gives_every_member_a_new_clock_offset() {
        for round in 0..6 {
            for member in 0..3 {
                assert_ne!(off_s(round, member), off_s(round + 1, member));
                assert_ne!(off_s(round, member), off_s(round, (member + 1) % 3));
            }
        }
    }
}
