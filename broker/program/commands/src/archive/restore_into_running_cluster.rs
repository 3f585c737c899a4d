//! Restores queues, streams or a virtual host from a backup archive into a running cluster.
//!
//! The metadata and the selected queues are read first, so nothing is sent unless all of them are intact. Only a
//! topic's name is locked earlier, since producers would otherwise create the topic again.
//!
//! Messages are sent by their position in the queue, so a repeated command must read the same point. The id of the
//! restore, which the cluster keeps, therefore ends with the number of the point.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Archive, ArchiveOwnership, Head, Plan, Promotion, Target, time_text};
use holdfast_journal::{JournalReader, RealFileSystem};
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{MetaMachine, Placement, QueueInfo, StreamLayout, Vhost};
use holdfast_recovery::restore::{ArchivedGroup, OpenQueue, metadata_at, read_groups};
use holdfast_server::fatal_error::{ExitKind, Failure};

use super::check_recovery_point::{ChosenPoint, described, named};
use super::options::failure;
use super::queues_text;
use super::work_dir::WorkDir;
use crate::backup::dead_letter_sources::DeadLetterSources;
use crate::backup::restore_client::{RestoreClient, refuse_incomplete};
use crate::backup::restore_into_running_cluster::{Scope, SourceArgs, vhost_of};
use crate::backup::restored_offsets::RestoredOffsets;
use crate::backup::select_streams_to_restore::{self, SkippedStreams};
use crate::backup::stream_restore::{self, StreamRestorer};
use crate::cluster_client::small_runtime;
use crate::printing::note;

/// Separates the parts of an id. An argument of a command cannot contain it.
const SEPARATOR: char = '\0';

/// A queue of the archive.
struct ArchivedQueue<'a> {
    id: QueueId,
    info: &'a QueueInfo,
    group: RaftGroupId,
}

/// The name of a restore, as in `--id`.
pub fn name_in(id: &str) -> &str {
    id.split(SEPARATOR).next().unwrap_or(id)
}

pub fn restore(url: &str, args: &SourceArgs, scope: &Scope<'_>) -> Result<(), Failure> {
    // The store blocks, so only the calls to the cluster run in the runtime.
    let runtime = small_runtime()?;
    let mut loader = RestoreClient::new(&args.cluster)?;
    let target = args.origin.target.target();
    let (archive, mut head) = args.origin.store.open(url, &target)?;
    args.origin.target.wait_for_time(&archive, &mut head)?;
    let name = args.restore_name(&head.author.cluster_id, scope);
    let asked = if args.after_failover { "after the failover".into() } else { target_text(&target) };
    let id_begins = format!("{name}{SEPARATOR}{asked}{SEPARATOR}");
    let fixed = runtime.block_on(point_of_earlier_run(&mut loader, scope, &id_begins))?;
    let (claimed, tail) = args
        .after_failover
        .then(|| failover_in(&archive, &head, args.origin.target.allow_partial))
        .transpose()?
        .unzip();
    let mut plan = archive.plan(&head, &fixed.or(tail).map_or(target.clone(), Target::Point), true).map_err(failure)?;
    if let Target::Time(time_ms) = target {
        plan.short_ms = time_ms.saturating_sub(plan.point.time_ms);
    }
    let source = described(&plan);
    if fixed.is_some() {
        note!("an earlier run of this restore has chosen {source}");
    }

    let lacks_tail = tail.is_some_and(|last| !is_tail_complete(&head) || plan.point.point < last);
    if lacks_tail && !args.origin.target.allow_partial {
        let problem = "an earlier run of this restore began before the former primary had archived all its messages";
        return Err(Failure::new(ExitKind::Data, problem, "restore under another name, which then gets all of it"));
    }

    let meta = metadata_at(&archive, &plan).map_err(failure)?;
    // That a queue is not there says little about a point that is not the one asked for.
    let allow_partial = args.origin.target.allow_partial;
    ChosenPoint::new(&plan, &meta, |_| false).accept(allow_partial)?;
    let mut content = vhost_of(&meta, scope.vhost, &source).map_err(not_at_that_time)?;
    let mut layout = select_streams_to_restore::layout_of(&meta, scope);
    let names = layout.streams.iter().map(|stream| stream.name.clone()).collect();
    let left_out = runtime.block_on(SkippedStreams::of(names, args, scope, &mut loader))?;
    if left_out.is_some() {
        layout.streams.clear();
        SkippedStreams::remove_exchanges(&mut content, &meta, scope.vhost);
    }
    select_streams_to_restore::check(&layout, &meta)?;
    let offsets = RestoredOffsets::of(meta.history().unwrap_or_default(), args, scope, &mut loader);
    let offsets = (!layout.streams.is_empty()).then(|| runtime.block_on(offsets)).transpose()?;
    let is_topic = scope.queue.is_some() && !layout.streams.is_empty();
    let wanted = if is_topic { Vec::new() } else { wanted(&meta, scope, &source)? };
    let kafka_groups = meta.consumer_groups_queue(scope.vhost).filter(|_| !layout.streams.is_empty());
    let of_streams =
        layout.streams.iter().map(|it| it.original).chain(kafka_groups).filter_map(|id| group_of(&meta, id));
    let groups: BTreeSet<RaftGroupId> = wanted.iter().map(|one| one.group).chain(of_streams).collect();
    let chosen = ChosenPoint::new(&plan, &meta, |group| groups.contains(&group)).accept(allow_partial)?;
    let id = format!("{id_begins}{}", plan.point.point);
    let work_dir = WorkDir::within(args.work_dir.as_deref())?;
    if is_topic {
        runtime.block_on(stream_restore::begin(&mut loader, &scope.target(&id), layout.clone()))?;
    }
    let read = LoadedRaftGroups::of(&archive, &plan, claimed.as_ref(), groups, &work_dir);
    if read.is_err() && is_topic && fixed.is_none() {
        runtime.block_on(loader.abandon(scope.target(&id)))?;
    }
    let mut read = read?;
    let queues = read.queues(&plan, claimed.as_ref(), wanted, &meta, scope);
    if scope.queue.is_none() {
        runtime.block_on(loader.keep_in_transit(read.dead_letter_sources(&queues, scope)))?;
    }
    // The successor has the links already.
    let links = Some(&meta).filter(|_| claimed.is_none());
    runtime.block_on(send_queues(&mut loader, scope, &id, &content, links, queues))?;
    if let Some(offsets) = offsets {
        runtime.block_on(read.send_streams(&mut loader, scope.target(&id), layout, offsets, kafka_groups, &meta))?;
    }
    if scope.queue.is_none() {
        runtime.block_on(loader.complete_vhost(scope.target(&id), content, &meta, scope.vhost))?;
    }
    let backup = args.origin.target.backup_name(&plan);
    let (mut result, mut in_words) = loader.result(&backup, &source);
    chosen.add_to(&mut result, &mut in_words);
    left_out.iter().for_each(|streams| streams.add_to(&mut result, &mut in_words));
    match (loader.messages, claimed) {
        _ if lacks_tail => {
            result["tailIncomplete"] = true.into();
            in_words += "\nthe former primary may have more: once it has archived all, repeat under another name"
        }
        (0, Some(_)) => in_words += "\nthe failover has lost none of these messages",
        (0, None) => {
            in_words += "\nfor what was purged before that point, restore an earlier --time under another name"
        }
        _ => {}
    }
    args.report(&result, &in_words);
    Ok(())
}

fn target_text(target: &Target) -> String {
    match target {
        Target::Latest => "latest".into(),
        Target::Time(time_ms) => format!("time {time_ms}"),
        Target::Point(point) => format!("point {point}"),
        Target::Backup(name) => format!("backup {name}"),
    }
}

async fn point_of_earlier_run(
    loader: &mut RestoreClient,
    scope: &Scope<'_>,
    id_begins: &str,
) -> Result<Option<u64>, Failure> {
    let target = scope.target("");
    let id = if loader.is_restored(&target).await? { loader.id_of(&target).await? } else { None };
    Ok(id.and_then(|id| id.strip_prefix(id_begins)?.parse().ok()))
}

/// After a switchover the former primary has nothing to add.
pub(super) fn is_tail_complete(head: &Head) -> bool {
    matches!(&head.ownership, ArchiveOwnership::Claimed { claim, tail_archived }
        if *tail_archived || claim.promotion == Promotion::Switchover)
}

/// The point from which the successor went on, and the number of the former primary's last one.
pub(super) fn failover_in(archive: &Archive, head: &Head, allow_partial: bool) -> Result<(Plan, u64), Failure> {
    let ArchiveOwnership::Claimed { claim, .. } = &head.ownership else {
        let problem = "no standby has taken over from the cluster that writes this archive";
        return Err(Failure::new(ExitKind::Data, problem, "name the archive of the former primary"));
    };
    if !is_tail_complete(head) && !allow_partial {
        return Err(Failure::new(
            ExitKind::Temporary,
            format!("the former primary has not archived all that it had after {}", time_text(claim.point.time_ms)),
            "start it, let it reach object storage, and repeat; --allow-partial restores what the archive has so far",
        ));
    }
    let claimed = archive.plan(head, &Target::Point(claim.point.point), true).map_err(failure)?;
    Ok((claimed, head.newest.unwrap_or(claim.point).point))
}

fn not_at_that_time(failure: Failure) -> Failure {
    let remedy =
        format!("give a time after it was declared and before it was deleted; at that point {}", failure.remedy);
    Failure { remedy, ..failure }
}

fn wanted<'a>(meta: &'a MetaMachine, scope: &Scope<'_>, source: &str) -> Result<Vec<ArchivedQueue<'a>>, Failure> {
    let all = || meta.vhost(scope.vhost).into_iter().flat_map(|vhost| &vhost.queues);
    let mut wanted = Vec::new();
    for (_, id) in all().filter(|(name, _)| scope.has_queue(name)) {
        let Some(info) = meta.queue(*id).filter(|_| !meta.is_stream(*id)) else { continue };
        match info.placement {
            Placement::Replicated { group } => {
                refuse_incomplete(meta, info)?;
                wanted.push(ArchivedQueue { id: *id, info, group });
            }
            Placement::Transient { .. } if scope.queue.is_some() => {
                let problem = format!("queue '{}' in vhost '{}' was exclusive or not durable", info.name, info.vhost);
                return Err(Failure::new(
                    ExitKind::Data,
                    problem,
                    "nothing: an archive has only the messages of durable queues",
                ));
            }
            Placement::Transient { .. } => {}
        }
    }
    let Some((name, _)) = scope.queue.filter(|_| wanted.is_empty()) else { return Ok(wanted) };
    let others = named(all().map(|(name, _)| format!("'{name}'")).collect());
    let others = if others.count == 0 { "no queue".into() } else { queues_text(&others) };
    let problem = format!("{source} has no {} '{name}' in vhost '{}'", scope.kind.noun(), scope.vhost);
    Err(not_at_that_time(Failure::new(ExitKind::Data, problem, format!("the vhost has {others}"))))
}

type Messages = OpenQueue<JournalReader<RealFileSystem>>;

fn group_of(meta: &MetaMachine, queue: QueueId) -> Option<RaftGroupId> {
    match meta.queue(queue)?.placement {
        Placement::Replicated { group } => Some(group),
        Placement::Transient { .. } => None,
    }
}

/// The groups in the work directory.
struct LoadedRaftGroups {
    groups: BTreeMap<RaftGroupId, ArchivedGroup>,
    reader: JournalReader<RealFileSystem>,
}

impl LoadedRaftGroups {
    /// With `claimed`, only the groups that have changed since that point are read.
    fn of(
        archive: &Archive,
        plan: &Plan,
        claimed: Option<&Plan>,
        mut groups: BTreeSet<RaftGroupId>,
        work_dir: &WorkDir,
    ) -> Result<Self, Failure> {
        groups.retain(|group| claimed.is_none_or(|it| it.places.get(group) != plan.places.get(group)));
        let (groups, reader) = read_groups(work_dir.journal()?, archive, plan, groups).map_err(failure)?;
        Ok(Self { groups, reader })
    }

    /// With `claimed`, the queues keep only the messages that came after that point.
    fn queues<'a>(
        &mut self,
        plan: &Plan,
        claimed: Option<&Plan>,
        wanted: Vec<ArchivedQueue<'a>>,
        meta: &MetaMachine,
        scope: &Scope<'_>,
    ) -> Vec<(ArchivedQueue<'a>, Messages)> {
        let (mut queues, mut needs_targets) = (Vec::new(), false);
        for ArchivedQueue { id, info, group } in wanted {
            let mut messages = OpenQueue::archived(self.groups.get_mut(&group), id, self.reader.clone());
            // A forced recovery uses indexes again. Then all messages come, since that loses none.
            let places = claimed.and_then(|it| it.places.get(&group)).zip(plan.places.get(&group));
            if let Some((before, _)) = places.filter(|(before, after)| before.incarnation == after.incarnation) {
                messages.keep_above(before.index);
            }
            // Dead letters and delayed messages need their target queues, even empty ones.
            let forwards = meta.dead_letter_target(id).is_some() || meta.delayed_exchange(id).is_some();
            needs_targets |= forwards && !messages.is_empty();
            queues.push((ArchivedQueue { id, info, group }, messages));
        }
        if claimed.is_some() && scope.queue.is_none() && !needs_targets {
            queues.retain(|(_, messages)| !messages.is_empty());
        }
        queues
    }

    fn dead_letter_sources(&self, queues: &[(ArchivedQueue<'_>, Messages)], scope: &Scope<'_>) -> DeadLetterSources {
        let mut sources = DeadLetterSources::default();
        for (ArchivedQueue { id, info, group }, _) in queues {
            let numbering = self.groups.get(group).map(|it| it.machine.dead_letter_numbering(*id));
            sources.add(*group, scope.target_of(&info.name, "").name, numbering.unwrap_or_default());
        }
        sources
    }

    async fn send_streams(
        &self,
        loader: &mut RestoreClient,
        target: RestoreTarget,
        layout: StreamLayout,
        offsets: RestoredOffsets,
        kafka_groups: Option<QueueId>,
        meta: &MetaMachine,
    ) -> Result<(), Failure> {
        let count = layout.streams.len();
        let source = |id: QueueId| Some((self.groups.get(&group_of(meta, id)?)?, id));
        stream_restore::begin(loader, &target, layout).await?;
        let mut loader = StreamRestorer::join(loader, target, count, offsets).await?;
        loader.restore_consumer_groups(kafka_groups.and_then(source)).await?;
        loader.wait_for_consumer_groups().await?;
        for (name, original) in loader.streams() {
            match source(original) {
                Some((group, original)) => loader.restore_stream(&name, group, original, &self.reader).await?,
                None => loader.restore_empty(&name, original).await?,
            }
        }
        loader.complete().await
    }
}

async fn send_queues(
    loader: &mut RestoreClient,
    scope: &Scope<'_>,
    id: &str,
    content: &Vhost,
    links_of: Option<&MetaMachine>,
    queues: Vec<(ArchivedQueue<'_>, Messages)>,
) -> Result<(), Failure> {
    if scope.queue.is_none() {
        loader.step(RestoreStep::BeginVhost { target: scope.target(id), content: content.clone() }).await?;
        if let Some(meta) = links_of {
            loader.add_links(&scope.target(id), meta, scope.vhost).await?;
        }
    }
    for (ArchivedQueue { info, .. }, _) in &queues {
        loader.begin(&scope.target_of(&info.name, id), &scope.settings_of(info)).await?;
    }
    for (ArchivedQueue { info, .. }, messages) in queues {
        loader.fill(&scope.target_of(&info.name, id), messages).await?;
    }
    Ok(())
}
