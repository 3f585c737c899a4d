//! Opens the archives of a history or a replay, and reads them.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::Args;
use holdfast_archive::{Archive, Head, Keys, Target, time_text};
use holdfast_recovery::history::{History, Query, Source, Workspace};
use holdfast_server::clock_and_randomness::wall_ms;
use holdfast_server::fatal_error::{ExitKind, Failure};

use super::Stopped;
use super::progress_line::ProgressLine;
use super::scratch_file::ScratchFile;
use crate::archive::options::{STORED_WITHIN_MS, StoreArgs, TIMEOUT, failure, unusable, wait_for};
use crate::cluster_client::MemberConfig;

const MEMORY_BYTES: u32 = 16 << 20;

#[derive(Debug, Args)]
pub struct ArchiveArgs {
    /// The archive: the URL of a bucket with its prefix, or a directory. It is only read. After a failover, give that of
    /// the former primary too. Default: the archive of the member on this machine (HOLDFAST_CONFIG).
    #[arg(long, value_name = "URL")]
    archive: Vec<String>,
    #[command(flatten)]
    store: StoreArgs,
    /// Scratch directory. It needs space for the selected messages, and for those that wait for long. Default: the
    /// temporary directory.
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
}

pub struct OpenArchives {
    /// The oldest first.
    all: Vec<(Archive, Head)>,
    scratch: Option<[ScratchFile; 2]>,
}

impl OpenArchives {
    pub fn open(args: &ArchiveArgs, config: MemberConfig<'_>) -> Result<Self, Failure> {
        let (mut all, mut data_dir) = (Vec::new(), None);
        for url in &args.archive {
            all.push(args.store.open(url, &Target::Latest)?);
        }
        if all.is_empty() {
            let remedy = "name the archive with --archive, or set HOLDFAST_CONFIG".into();
            let config = config().map_err(|failure| Failure { remedy, ..failure })?;
            let Some(own) = config.archive else {
                let remedy = "set `archive` in its configuration, for the next time; --archive names another one";
                return Err(Failure::new(ExitKind::Config, "this member's archive is off", remedy));
            };
            let keys = own.encryption.map_or(Ok(Keys::default()), |it| it.read()).map_err(unusable)?;
            let archive = Archive::new(own.store.open_with(Some(TIMEOUT)).map_err(unusable)?, keys);
            let head = archive.head().map_err(failure)?;
            all.push((archive, head));
            data_dir = Some(config.data_dir);
        }
        all.sort_by_key(|(_, head)| head.last().map(|point| point.time_ms));
        let is_followed = |pair: &[(Archive, Head)]| {
            pair[0].1.ownership.claim().is_some_and(|claim| claim.successor == pair[1].1.author.cluster_id)
        };
        if !all.windows(2).all(is_followed) {
            let problem = "these archives are not those of a former primary and of its successor";
            return Err(Failure::new(ExitKind::Config, problem, "give one at a time"));
        }
        let file = || ScratchFile::create(args.work_dir.as_deref(), data_dir.as_deref());
        Ok(Self { all, scratch: Some([file()?, file()?]) })
    }

    /// Waits until a running cluster has archived this time, or else the present. Returns the end of the range.
    pub fn wait_for(&mut self, until_ms: Option<u64>) -> Result<u64, Failure> {
        let newest_ms = |head: &Head| head.newest.map_or(0, |point| point.time_ms);
        let Some((archive, head)) = self.all.last_mut() else { return Ok(0) };
        let now_ms = wall_ms();
        if until_ms.is_some() || newest_ms(head) + STORED_WITHIN_MS > now_ms {
            wait_for(until_ms.unwrap_or(now_ms), archive, head)?;
        }
        Ok(until_ms.unwrap_or(newest_ms(head)))
    }

    pub fn last_pages(&self) -> Vec<u64> {
        self.all.iter().map(|(_, head)| head.page).collect()
    }

    /// Leaves out what came after the [`Self::last_pages`] of an earlier run.
    pub fn end_at(&mut self, pages: &[u64]) -> Result<(), Failure> {
        for ((archive, head), page) in self.all.iter_mut().zip(pages) {
            *head = archive.head_at(*page).map_err(failure)?;
        }
        Ok(())
    }

    pub fn cluster_ids(&self) -> Vec<&str> {
        self.all.iter().map(|(_, head)| head.author.cluster_id.as_str()).collect()
    }

    /// The times of the first and the last point.
    pub fn reach(&self) -> RangeInclusive<u64> {
        let first = self.all.first().and_then(|(_, head)| head.catalogue().first);
        let last = self.all.last().and_then(|(_, head)| head.newest);
        first.map_or(0, |point| point.time_ms)..=last.map_or(0, |point| point.time_ms)
    }

    /// It can be called once. A mistyped name is an error, and not a queue without messages.
    pub fn read(&mut self, query: Query, note: &mut dyn FnMut(&str)) -> Result<History<ScratchFile>, Failure> {
        let used = || Failure::new(ExitKind::Internal, "the archive is read twice", "report this");
        let [for_messages, for_states] = self.scratch.take().ok_or_else(used)?;
        let sources = Vec::from_iter(self.all.iter().map(|(archive, head)| Source { archive, head }));
        let (name, vhost) = (query.name.clone(), query.vhost.escape_debug().to_string());
        let mut line = ProgressLine::new("reading the archive");
        let workspace = Workspace { for_messages, for_states, memory_bytes: MEMORY_BYTES };
        let history = History::read(&sources, query, workspace, &mut |progress| {
            line.due(progress).into_iter().for_each(|text| note(&text));
        });
        let history = history.map_err(|error| Stopped::from(error).0)?;
        let what =
            name.map_or_else(|| "queue".into(), |name| format!("queue, stream or topic '{}'", name.escape_debug()));
        if history.has_queues() || !history.holes.is_empty() {
            return Ok(history);
        }
        let (from, to) = (time_text(*self.reach().start()), time_text(*self.reach().end()));
        let remedy = match history.transient_queues.is_empty() {
            true => format!("check the names and the range; the archive reaches from {from} to {to}"),
            false => {
                "nothing: it was exclusive or not durable, and the messages of such queues are not archived".into()
            }
        };
        Err(Failure::new(
            ExitKind::Data,
            format!("vhost '{vhost}' had no durable {what} in that range of time"),
            remedy,
        ))
    }
}
