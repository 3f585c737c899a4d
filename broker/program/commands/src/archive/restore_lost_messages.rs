//! `holdfast-broker restore lost-messages`: finds the messages that a failover to a standby cluster left behind in the
//! backup archive, and appends them to their original queues.
//!
//! The queues remember the progress, so the command keeps no state and can be repeated.

use std::path::PathBuf;

use clap::Args;
use holdfast_admin::{Encoded, Health, LostProgress, calls};
use holdfast_archive::{ArchiveOwnership, Target};
use holdfast_journal::{JournalReader, RealFileSystem};
use holdfast_machines::codec::Codec;
use holdfast_machines::meta::{MetaMachine, QueueInfo};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_recovery::restore::{Failover, LostKind, LostQueue, Selection, listed, metadata_at};
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::check_recovery_point::ChosenPoint;
use super::options::{StoreArgs, failure};
use super::report_unrestored_messages::SkippedMessages;
use super::restore_into_running_cluster::{failover_in, is_tail_complete};
use super::work_dir::WorkDir;
use super::{point_text, print};
use crate::backup::restore::Format;
use crate::backup::restore_client::STEP_BYTES;
use crate::cluster_client::{ClusterArgs, ClusterClient, RETRY_EVERY, small_runtime};
use crate::printing::note;

/// Kubernetes keeps this much of a pod's result.
const RESULT_BYTES: usize = 4096;

#[derive(Debug, Args)]
pub struct LostArgs {
    /// The former primary's archive: the URL of a bucket with its prefix, or a directory. It is only read.
    #[arg(long, value_name = "URL")]
    archive: String,
    /// Only this virtual host. Default: all, or / with --queue.
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// Only this queue or stream. For a delayed exchange, give amq.delayed.EXCHANGE.
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// List the lost messages, and append nothing.
    #[arg(long)]
    list_only: bool,
    /// Take what the former primary has archived so far. A later run adds the rest.
    #[arg(long)]
    allow_partial: bool,
    /// Succeed even if the cluster lacks some of the queues.
    #[arg(long)]
    skip_missing: bool,
    /// Also append the records of Kafka's transactions, even to compacted topics. The offsets that they committed do
    /// not return, so an application that processes their input again writes them twice.
    #[arg(long)]
    include_transactions: bool,
    /// Scratch directory. It needs space for the queues and streams that have changed since the failover point.
    /// Default: the temporary directory.
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// The format of the result.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
    /// Also write the result to this file, as JSON, with as much of the list as fits into 4096 bytes.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

impl LostArgs {
    fn vhost(&self) -> Option<&str> {
        self.vhost.as_deref().or(self.queue.as_ref().map(|_| "/"))
    }

    fn wants(&self, queue: &QueueInfo) -> bool {
        self.vhost().is_none_or(|it| it == queue.vhost) && self.queue.as_ref().is_none_or(|it| *it == queue.name)
    }

    /// In a compacted topic and among retained messages, a lost value would replace one that was written after the
    /// failover. A transaction returns whole all the same.
    fn selection<R>(&self, lost: &LostQueue<R>) -> Option<Selection> {
        let takes_plain = !lost.is_compacted || self.queue.is_some();
        match (takes_plain, self.include_transactions) {
            _ if !lost.has_had_transactions => takes_plain.then_some(Selection::All),
            (true, true) => Some(Selection::All),
            (true, false) => Some(Selection::Plain),
            (false, true) => Some(Selection::Transactional),
            (false, false) => None,
        }
    }

    /// A mistyped name must not be reported as having lost nothing.
    fn check_names(&self, failover: &Failover<'_>) -> Result<(), Failure> {
        let what = match (self.vhost(), &self.queue) {
            (Some(vhost), _) if failover.meta.vhost(vhost).is_none() => format!("vhost '{vhost}'"),
            (Some(vhost), Some(queue)) if !failover.queues().any(|(_, info, _)| self.wants(info)) => {
                format!("durable queue '{queue}' in vhost '{vhost}'")
            }
            _ => return Ok(()),
        };
        Err(Failure::new(
            ExitKind::Data,
            format!("the former primary had no {what}"),
            "correct the name, or leave it out",
        ))
    }

    /// With JSON, standard output has only the result.
    fn say(&self, line: &str) {
        match self.output {
            Format::Text => print([line]),
            Format::Json => note!("{line}"),
        }
    }
}

/// The lost messages of a queue, and how far the cluster has them.
struct Transfer {
    lost: LostQueue<JournalReader<RealFileSystem>>,
    progress: LostProgress,
    /// Whether records of transactions were pending when the restore began.
    has_transactions: bool,
}

impl Transfer {
    fn pending(&self) -> usize {
        self.lost.pending(&self.progress)
    }

    fn is_open(&self) -> bool {
        self.progress.exists && self.pending() > 0
    }

    /// Sends what the queue had capacity for at the last step.
    async fn step(&mut self, members: &mut ClusterClient) -> Result<(), Failure> {
        let body = self.lost.batch(&self.progress, STEP_BYTES).map_err(failure)?.to_bytes();
        self.progress = members.call(|| calls::AppendLost { body: Encoded(body.clone()) }).await?;
        Ok(())
    }

    fn name(&self) -> String {
        let kind = match self.lost.kind {
            LostKind::Queue => "queue",
            LostKind::Stream => "stream",
            LostKind::DelayedExchange => "delayed exchange",
        };
        format!("{kind} '{}' in vhost '{}'", self.lost.name.escape_debug(), self.lost.vhost.escape_debug())
    }

    fn line(&self) -> String {
        let missing = if self.progress.exists { "" } else { ", but it is missing in this cluster" };
        format!("  {}: {} lost, {} to append{missing}", self.name(), self.lost.count(), self.pending())
    }

    fn json(&self) -> Value {
        let LostQueue { kind, vhost, name, .. } = &self.lost;
        let (lost, pending, missing) = (self.lost.count(), self.pending(), !self.progress.exists);
        json!({ "kind": kind, "vhost": vhost, "name": name, "lost": lost, "pending": pending, "missing": missing })
    }
}

/// # Errors
/// The archive is unusable or queues are missing (exit code 65), the cluster is unavailable (69) or refuses (78), or the
/// archive is not complete yet or a queue stays full (75).
pub fn restore_lost(args: &LostArgs) -> Result<(), Failure> {
    // The store blocks, so only the calls to the cluster run in the runtime.
    let (runtime, mut members) = (small_runtime()?, args.cluster.members()?);
    let target = runtime.block_on(members.health_with_metadata())?;
    check_version(&target)?;
    let (archive, head) = args.store.open(&args.archive, &Target::Latest)?;
    let (promoted, last) = failover_in(&archive, &head, args.allow_partial)?;
    if let ArchiveOwnership::Claimed { claim, .. } = &head.ownership
        && !continues(&target, &claim.successor, &metadata_at(&archive, &promoted).map_err(failure)?)
    {
        let (id, name) = (target.cluster_id.unwrap_or_default(), claim.name.escape_debug());
        let problem = format!(
            "cluster {id} is not the successor of this archive's cluster: '{name}' ({}) took over",
            claim.successor
        );
        let remedy =
            "restore into that cluster, or name the archive of this one's former primary; nothing was appended";
        return Err(Failure::new(ExitKind::Config, problem, remedy));
    }
    let last = archive.plan(&head, &Target::Point(last), true).map_err(failure)?;
    let meta = metadata_at(&archive, &last).map_err(failure)?;
    let failover = Failover { archive: &archive, promoted: &promoted, last: &last, meta: &meta };
    let is_wanted = |group| failover.queues().any(|(_, info, of)| of == group && args.wants(info));
    let chosen = ChosenPoint::new(&last, &meta, is_wanted).accept(args.allow_partial)?;
    args.check_names(&failover)?;
    let dirs = [WorkDir::within(args.work_dir.as_deref())?, WorkDir::within(args.work_dir.as_deref())?];
    let lost = failover.lost([dirs[0].journal()?, dirs[1].journal()?], |info| args.wants(info)).map_err(failure)?;
    let (mut all, left_out) = runtime.block_on(plan(lost, args, &mut members))?;

    args.say(&format!("lost after {}:", point_text(promoted.point.point, promoted.point.time_ms)));
    all.iter().for_each(|transfer| args.say(&transfer.line()));
    let pending_before: usize = all.iter().map(Transfer::pending).sum();
    if !args.list_only {
        if !args.skip_missing && all.iter().any(|it| it.has_transactions && !it.progress.exists) {
            check_none_missing(&all, "nothing was appended, since transactions would be restored only in part")?;
        }
        runtime.block_on(append(&mut all, &mut members))?;
        if !args.skip_missing {
            check_none_missing(&all, "all other lost messages are appended")?;
        }
    }

    // What needs attention comes first, since the list may be cut.
    all.sort_by_key(|it| (it.progress.exists, it.pending() == 0));
    let lost: usize = all.iter().map(|it| it.lost.count()).sum();
    let pending: usize = all.iter().map(Transfer::pending).sum();
    let (appended, list) = (pending_before.saturating_sub(pending), Vec::from_iter(all.iter().map(Transfer::json)));
    let mut result = json!({
        "queues": all.iter().filter(|it| it.pending() == 0).count(),
        "messages": lost - pending,
        "appended": appended,
        "lostMessages": {
            "lost": lost, "pending": pending, "tailIncomplete": !is_tail_complete(&head),
            "queueCount": all.len(), "queues": list,
        },
    });
    let mut in_words = format!("in all: {lost} lost, {appended} appended now, {pending} still to append");
    chosen.add_to(&mut result, &mut in_words);
    left_out.add_to(&mut result, &mut in_words);
    if all.iter().any(|it| it.has_transactions) && (args.queue.is_some() || args.skip_missing || args.allow_partial) {
        in_words += "\nwith --queue, --skip-missing or --allow-partial, a transaction may be restored only in part";
    }
    if !is_tail_complete(&head) {
        in_words += "\nthe former primary may have more: repeat this once it has archived all";
    }
    print([if args.output == Format::Json { result.to_string() } else { in_words }]);
    if let Some(path) = &args.result
        && let Err(error) = std::fs::write(path, shortened(result))
    {
        note!("the result cannot be written to {}: {error}", path.display());
    }
    Ok(())
}

/// Whether the target is the successor, or descends from it, as after a failback. `inherited` are the metadata with which
/// the successor began.
fn continues(target: &Health, successor: &str, inherited: &MetaMachine) -> bool {
    // Older clusters recorded no ancestors. But each descendant numbers its members above those of its ancestors.
    let bootstrap_member = inherited.last_numbers().0.0 + 1;
    let may_descend = || target.members.iter().filter_map(|member| member.id).min() > Some(bootstrap_member);
    target.cluster_id.iter().chain(&target.ancestors).any(|id| id == successor)
        || (inherited.version() < MachineVersion::ANCESTORS && may_descend())
}

/// Asks what earlier restores have appended, and divides the rest.
async fn plan(
    all: Vec<LostQueue<JournalReader<RealFileSystem>>>,
    args: &LostArgs,
    members: &mut ClusterClient,
) -> Result<(Vec<Transfer>, SkippedMessages), Failure> {
    let (mut transfers, mut left_out) = (Vec::new(), SkippedMessages::default());
    for mut lost in all {
        let (selection, mut earlier) = (args.selection(&lost), Vec::new());
        for each in Selection::EACH.into_iter().filter(|it| lost.has_had_transactions || Some(*it) == selection) {
            let body = lost.progress_query(each).to_bytes();
            earlier.push((each, members.call(|| calls::AppendLost { body: Encoded(body.clone()) }).await?));
        }
        let name = format!("'{}' in vhost '{}'", lost.name.escape_debug(), lost.vhost.escape_debug());
        if matches!(selection, None | Some(Selection::Transactional))
            && lost.count_lacking(Selection::Plain, &earlier) > 0
        {
            left_out.compacted.push(name.clone());
        }
        let transactional = lost.count_lacking(Selection::Transactional, &earlier);
        if transactional > 0 && !args.include_transactions {
            left_out.transactional.insert(name, transactional);
        }
        if let Some(&(selection, progress)) = earlier.iter().find(|(of, _)| Some(*of) == selection) {
            lost.select(selection, &earlier);
            let has_transactions = transactional > 0 && args.include_transactions;
            transfers.extend((lost.count() > 0).then_some(Transfer { lost, progress, has_transactions }));
        }
    }
    Ok((transfers, left_out))
}

/// An older member would only say that it does not know the route.
fn check_version(target: &Health) -> Result<(), Failure> {
    let needed = MachineVersion::LOST_MESSAGES.0;
    let Some(version) = target.machine_version.filter(|it| *it < needed) else { return Ok(()) };
    let problem = format!("appending lost messages needs machine version {needed}, and the cluster has {version}");
    Err(Failure::new(ExitKind::Config, problem, "upgrade all members first"))
}

/// The queues take turns, so that a full one does not hold up the others.
async fn append(all: &mut [Transfer], members: &mut ClusterClient) -> Result<(), Failure> {
    let mut last_progress = Instant::now();
    while all.iter().any(Transfer::is_open) {
        let mut has_progress = false;
        for transfer in all.iter_mut().filter(|it| it.is_open()) {
            let before = transfer.progress;
            transfer.step(members).await?;
            has_progress |= transfer.progress.position != before.position || !transfer.is_open();
        }
        if has_progress {
            last_progress = Instant::now();
            continue;
        }
        let full: Vec<String> = all.iter().filter(|it| it.is_open()).map(Transfer::name).collect();
        let problem = format!("waiting at the length limit of {}", listed(&full));
        if last_progress.elapsed() >= members.attempts.timeout {
            return Err(Failure::new(ExitKind::Temporary, problem, "consume messages or raise the limit, and repeat"));
        }
        members.attempts.failed(&problem);
        sleep(RETRY_EVERY).await;
    }
    Ok(())
}

/// A missing queue is not created, since it may have been deleted on purpose.
fn check_none_missing(all: &[Transfer], outcome: &str) -> Result<(), Failure> {
    let missing: Vec<String> = all.iter().filter(|it| !it.progress.exists).map(Transfer::name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let problem = format!("the cluster lacks {}; {outcome}", listed(&missing));
    let remedy = "declare what is missing as durable and restore again, or use --skip-missing (skipMissing)";
    Err(Failure::new(ExitKind::Data, problem, remedy))
}

/// The result with as much of its list as fits into [`RESULT_BYTES`].
fn shortened(mut result: Value) -> String {
    let all = result["lostMessages"]["queues"].take();
    let mut bytes = result.to_string().len();
    let fits = |entry: &&Value| {
        bytes += entry.to_string().len() + 1;
        bytes <= RESULT_BYTES
    };
    result["lostMessages"]["queues"] = all.as_array().into_iter().flatten().take_while(fits).cloned().collect();
    result.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_recorded_ancestors_only_a_cluster_with_later_members_may_descend() {
        for (version, member, expected) in [(10, 1, false), (10, 2, true), (11, 2, false)] {
            let target = serde_json::from_value(json!({ "clusterId": "c", "members": [{ "id": member }] })).unwrap();
            assert_eq!(continues(&target, "b", &MetaMachine::new().of_version(MachineVersion(version))), expected);
        }
    }

    #[test]
    fn a_long_list_is_cut_to_fit_into_the_result_of_a_pod() {
        let text = shortened(json!({ "lostMessages": { "queues": vec![json!({ "name": "\"".repeat(255) }); 100] } }));
        let result: Value = serde_json::from_str(&text).unwrap();
        assert!(text.len() <= RESULT_BYTES);
        assert_eq!(result["lostMessages"]["queues"].as_array().unwrap().len(), 7);
    }
}
