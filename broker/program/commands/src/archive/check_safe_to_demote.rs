//! `holdfast-broker archive check-demotion`: checks that a former primary cluster can safely discard its data and
//! become a standby of the new primary.
//!
//! The command reads only the clusters' backup archives, so it also works for a cluster that has lost quorum.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use holdfast_admin::ArchivePoint;
use holdfast_archive::{Archive, ArchiveOwnership, Error, FencingRecord, Head, Promotion, Reader, Target};
use holdfast_machines::MachineVersion;
use holdfast_server::backup::restore_from_archive::failure_of;
use holdfast_server::config::{Config, archive::of_environment};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_store::{Encryption, Settings};

use super::options::unusable;
use super::{point_text, print};

const RETRY_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub struct CheckArgs {
    /// A member's configuration, whose `archive` is the former primary's and whose `source` is the successor's.
    /// Default: the variables HOLDFAST_ARCHIVE and HOLDFAST_SOURCE.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The former primary's cluster id.
    #[arg(long, value_name = "ID")]
    cluster_id: String,
    /// The successor's fencing record, as `archive list` shows it.
    #[arg(long, value_name = "NAME")]
    fencing_record: String,
    /// Accept that the former primary's last messages are not archived.
    #[arg(long)]
    accept_loss: bool,
    /// How long to wait for those messages, for the successor's first base, and for a bucket that is down.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
}

pub(super) fn record_name(claim: &FencingRecord) -> String {
    ArchivePoint { point: claim.point.point, time_ms: claim.point.time_ms }.fencing_record()
}

pub(super) fn check(args: &CheckArgs) -> Result<(), Failure> {
    let environment = |name: &str| std::env::var(name).ok();
    let sections = match &args.config {
        Some(path) => Config::load(path, &environment).map(|config| (config.archive, config.source))?,
        None => of_environment(&environment)?,
    };
    let (Some(own), Some(source)) = sections else {
        return Err(rejected("`archive` or `source` is not configured", "give a --config that has both"));
    };
    let (own, source) = (open(&own.store, own.encryption.as_ref())?, open(&source.store, source.encryption.as_ref())?);
    let began = Instant::now();
    loop {
        match fencing_record(args, &own).and_then(|claim| read_successor(&claim, &source)) {
            Err(Failure { kind: ExitKind::Temporary | ExitKind::Unavailable, .. })
                if began.elapsed().as_secs() < args.patience =>
            {
                std::thread::sleep(RETRY_AFTER)
            }
            outcome => return outcome,
        }
    }
}

fn open(store: &Settings, encryption: Option<&Encryption>) -> Result<Archive, Failure> {
    let keys = encryption.map(Encryption::read).transpose().map_err(unusable)?;
    Ok(Archive::new(store.open().map_err(unusable)?, keys.unwrap_or_default()))
}

/// The record in the former primary's archive, if it is the named one and nothing else would be lost.
fn fencing_record(args: &CheckArgs, own: &Archive) -> Result<FencingRecord, Failure> {
    let unreadable = |error| unreadable("the former primary's", error);
    let head = own.head().map_err(unreadable)?;
    if head.author.cluster_id != args.cluster_id {
        let problem = format!("the former primary's archive was not written by cluster {}", args.cluster_id);
        return Err(rejected(problem, "keep the archive's URL as it was while the cluster served"));
    }
    let ArchiveOwnership::Claimed { claim, tail_archived } = &head.ownership else {
        return Err(rejected("the cluster's archive has no fencing record", "demote only a superseded cluster"));
    };
    if record_name(claim) != args.fencing_record {
        let problem = format!("the current fencing record is {}, not {}", record_name(claim), args.fencing_record);
        return Err(rejected(problem, "name the current one"));
    }
    // After a switchover, the successor has every message.
    if !args.accept_loss && claim.promotion != Promotion::Switchover {
        let Some(last) = head.newest.filter(|_| *tail_archived) else {
            let remedy = "keep it running; accept their loss only if it cannot regain quorum";
            return Err(Failure::new(ExitKind::Temporary, "the cluster's last messages are not archived yet", remedy));
        };
        read(own, &head, last.point).map_err(unreadable)?;
    }
    Ok(claim.clone())
}

fn read_successor(claim: &FencingRecord, source: &Archive) -> Result<(), Failure> {
    let unreadable = |error| unreadable("the successor's", error);
    let head = source.head().map_err(unreadable)?;
    check_writer(claim, &head)?;
    let has_base = |point: u64| head.bases.iter().any(|base| base.complete.point <= point);
    let Some(point) = head.exact.filter(|exact| has_base(exact.point)) else {
        let remedy = "wait for it; if the successor reports a healthy archive, compare the URLs";
        return Err(Failure::new(ExitKind::Temporary, "the successor's archive has no complete base yet", remedy));
    };
    read(source, &head, point.point).map_err(unreadable)?;
    // Reading may have taken long.
    check_writer(claim, &source.head().map_err(unreadable)?)?;
    print([format!(
        "the data can be dropped: the successor's archive was read to {}",
        point_text(point.point, point.time_ms)
    )]);
    Ok(())
}

fn check_writer(claim: &FencingRecord, head: &Head) -> Result<(), Failure> {
    if head.page > 0 && head.author.cluster_id != claim.successor {
        let problem =
            format!("the archive to follow was not written by the successor '{}' in its current term", claim.name);
        return Err(rejected(problem, "name the archive that the successor writes now"));
    }
    if let Some(later) = head.ownership.claim() {
        let problem = format!("the fencing record is out of date: '{}' has superseded '{}'", later.name, claim.name);
        return Err(rejected(problem, "create a new standby of the current primary"));
    }
    match MachineVersion(head.author.machine_version) > MachineVersion::NEWEST {
        true => Err(rejected("the successor's archive needs a newer broker", "upgrade the former primary first")),
        false => Ok(()),
    }
}

/// Fetches, decrypts and checks every object that a restore to this exact point needs.
fn read(archive: &Archive, head: &Head, point: u64) -> Result<(), Error> {
    Reader::all().advance(archive, &archive.plan(head, &Target::Point(point), false)?, |_| Ok(()))
}

fn unreadable(whose: &str, error: Error) -> Failure {
    let failure = failure_of(&error.into());
    Failure { problem: format!("cannot read {whose} archive: {}", failure.problem), ..failure }
}

fn rejected(problem: impl Into<String>, remedy: &str) -> Failure {
    Failure::new(ExitKind::Config, problem, remedy)
}
