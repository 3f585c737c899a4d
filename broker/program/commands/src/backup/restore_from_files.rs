//! Restores queues and streams into a running cluster from backup files that were copied from the members' disks.
//!
//! Several commands may share one restore, each reading different copies.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::backup::{GroupEntry, Manifest, QueueEntry};
use holdfast_journal::RealFileSystem;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{History, InternalQueue, MetaMachine, Placement, StreamLayout};
use holdfast_machines::queue::DeadLetterNumbering;
use holdfast_recovery::restore::{HoldCopy, OpenCopy, RestoreError, some_queues, usable};
use holdfast_server::backup::open_backup_files::{hold_in, member_of};
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::backup::dead_letter_sources::DeadLetterSources;
use crate::backup::restore_client::{RestoreClient, refuse_incomplete};
use crate::backup::restore_into_running_cluster::{Scope, SourceArgs, vhost_of};
use crate::backup::restored_offsets::RestoredOffsets;
use crate::backup::select_streams_to_restore::{self, SkippedStreams};
use crate::backup::stream_restore::{self, StreamRestorer};

/// A queue of the backup, and its new name.
struct QueueToRestore<'a> {
    group: &'a GroupEntry,
    queue: &'a QueueEntry,
    target: RestoreTarget,
}

/// The queues and streams of the virtual host, by their ids in the backup.
type QueuesById<'a> = BTreeMap<QueueId, (&'a GroupEntry, &'a QueueEntry)>;

pub async fn restore(args: &SourceArgs, scope: &Scope<'_>) -> Result<(), Failure> {
    let (manifest, _) = args.origin.manifest()?;
    let all = manifest.groups.iter().flat_map(|group| group.state.queues.iter().map(move |queue| (group, queue)));
    let listed: QueuesById<'_> = all.filter(|it| it.1.vhost == scope.vhost).map(|it| (QueueId(it.1.id), it)).collect();
    let mut copies = HoldCopies::open(args, &manifest)?;
    let mut loader = RestoreClient::new(&args.cluster)?;
    let id = args.restore_name(&manifest.id, scope);
    let source = format!("backup {}", manifest.id);
    let metadata = copies.metadata(&manifest)?;
    let layout = metadata.as_ref().map(|meta| layout(&manifest, &listed, meta, scope)).transpose()?;
    let wanted = wanted(&manifest, &listed, scope, &id)?;
    let streams = wanted_streams(&listed, layout.as_ref(), scope, &wanted);
    if let Some((name, _)) = scope.queue.filter(|_| wanted.is_empty() && streams.is_empty()) {
        let problem = format!("{source} has no {} '{name}' in vhost '{}'", scope.kind.noun(), scope.vhost);
        return Err(Failure::new(ExitKind::Data, problem, format!("it has {}", some_queues(&manifest))));
    }
    let left_out = SkippedStreams::of(streams.clone(), args, scope, &mut loader).await?;
    let history = History { cluster_id: manifest.cluster_id.clone(), epoch: manifest.cluster_epoch };
    let offsets = match !streams.is_empty() && left_out.is_none() {
        true => Some(RestoredOffsets::of(history, args, scope, &mut loader).await?),
        false => None,
    };
    let of_vhost = metadata.as_ref().filter(|_| scope.queue.is_none());
    let mut content = of_vhost.map(|meta| vhost_of(meta, scope.vhost, &source)).transpose()?;
    if let Some((content, meta)) = content.as_mut().zip(of_vhost) {
        if left_out.is_some() {
            SkippedStreams::remove_exchanges(content, meta, scope.vhost);
        }
        loader.step(RestoreStep::BeginVhost { target: scope.target(&id), content: content.clone() }).await?;
        loader.add_links(&scope.target(&id), meta, scope.vhost).await?;
    }
    if let Some(meta) = &metadata {
        begin(&mut loader, meta, scope, &wanted).await?;
    }
    if scope.queue.is_none() {
        loader.keep_in_transit(copies.dead_letter_sources(&wanted)).await?;
    }
    if let Some(offsets) = offsets {
        stream_restore::begin(&mut loader, &scope.target(&id), layout.unwrap_or_default()).await?;
        let streams = StreamRestorer::join(&mut loader, scope.target(&id), streams.len(), offsets).await?;
        copies.restore_streams(streams, &listed, metadata.as_ref()).await?;
    }
    copies.restore_messages(&mut loader, &wanted).await?;
    if let Some((content, meta)) = content.zip(of_vhost) {
        // Waits for all queues, since other commands may still be sending the messages of some of them.
        for one in &wanted {
            loader.wait_for(&one.target).await?;
        }
        loader.complete_vhost(scope.target(&id), content, meta, scope.vhost).await?;
    }
    let (mut result, mut in_words) = loader.result(&manifest.id, &source);
    left_out.iter().for_each(|streams| streams.add_to(&mut result, &mut in_words));
    args.report(&result, &in_words);
    Ok(())
}

/// Refuses a backup that was made without a needed queue, which is given as `VHOST/NAME`.
fn refuse_missing(manifest: &Manifest, is_needed: impl Fn(&str) -> bool) -> Result<(), Failure> {
    match manifest.missing.iter().flat_map(|group| &group.queues).find(|it| is_needed(it)) {
        Some(lacking) => Err(Failure::new(
            ExitKind::Data,
            format!("backup {} was made without queue {lacking}", manifest.id),
            "restore the other queues one by one, or use another backup",
        )),
        None => Ok(()),
    }
}

fn being_deleted(queue: &QueueEntry) -> Failure {
    let problem =
        format!("queue '{}' in vhost '{}' was being deleted when the backup was taken", queue.name, queue.vhost);
    Failure::new(ExitKind::Data, problem, "use another backup")
}

fn wanted<'a>(
    manifest: &Manifest,
    listed: &QueuesById<'a>,
    scope: &Scope<'_>,
    id: &str,
) -> Result<Vec<QueueToRestore<'a>>, Failure> {
    refuse_missing(manifest, |queue| scope.queue.is_none() && queue.starts_with(&format!("{}/", scope.vhost)))?;
    let queues = listed.values().filter(|(_, queue)| queue.stream.is_none() && scope.has_queue(&queue.name));
    Ok(queues
        .map(|&(group, queue)| QueueToRestore { group, queue, target: scope.target_of(&queue.name, id) })
        .collect())
}

/// The names of the streams. A command without the metadata has only the name of a topic.
fn wanted_streams(
    listed: &QueuesById<'_>,
    layout: Option<&StreamLayout>,
    scope: &Scope<'_>,
    queues: &[QueueToRestore<'_>],
) -> Vec<String> {
    let all = listed.values().filter(|(_, queue)| queue.stream.is_some());
    match (layout, scope.queue) {
        (_, None) => all.map(|(_, stream)| stream.name.clone()).collect(),
        (Some(layout), _) => layout.streams.iter().map(|stream| stream.name.clone()).collect(),
        (None, Some((name, _))) if queues.is_empty() && all.count() > 0 => vec![name.to_owned()],
        (None, _) => Vec::new(),
    }
}

fn layout(
    manifest: &Manifest,
    listed: &QueuesById<'_>,
    meta: &MetaMachine,
    scope: &Scope<'_>,
) -> Result<StreamLayout, Failure> {
    let mut layout = select_streams_to_restore::layout_of(meta, scope);
    select_streams_to_restore::check(&layout, meta)?;
    // Without Kafka's groups, nobody knows which of the open transactions were committed.
    let groups = meta.consumer_groups_queue(scope.vhost).filter(|_| !layout.streams.is_empty());
    let needed = layout.streams.iter().map(|stream| stream.original).chain(groups).filter_map(|id| meta.queue(id));
    let needed: BTreeSet<String> = needed.map(|info| format!("{}/{}", info.vhost, info.name)).collect();
    refuse_missing(manifest, |queue| needed.contains(queue))?;
    // The commands that share the restore of a virtual host agree on its streams by the manifest.
    if scope.queue.is_none() {
        layout.streams.retain(|stream| listed.contains_key(&stream.original));
        if let Some((_, (_, gone))) = listed.iter().find(|(id, (_, it))| it.stream.is_some() && !meta.is_stream(**id)) {
            return Err(being_deleted(gone));
        }
    }
    Ok(layout)
}

/// Creates the queues. Clients cannot use them yet.
async fn begin(
    loader: &mut RestoreClient,
    meta: &MetaMachine,
    scope: &Scope<'_>,
    wanted: &[QueueToRestore<'_>],
) -> Result<(), Failure> {
    for QueueToRestore { group, queue, target } in wanted {
        let info = meta.queue(QueueId(queue.id));
        let is_it = |placement| matches!(placement, Placement::Replicated { group: at } if at.0 == group.place.group);
        let Some(info) = info.filter(|info| is_it(info.placement)) else {
            return Err(being_deleted(queue));
        };
        refuse_incomplete(meta, info)?;
        loader.begin(target, &scope.settings_of(info)).await?;
    }
    Ok(())
}

fn damaged(error: RestoreError) -> Failure {
    Failure::new(ExitKind::Data, error.to_string(), "use the copy of another member; the data sent so far is intact")
}

struct HoldCopies {
    /// The given copies, by member.
    own: BTreeMap<String, OpenCopy<RealFileSystem>>,
    /// All members whose copies are read, by this command or others.
    all: BTreeSet<String>,
}

impl HoldCopies {
    fn open(args: &SourceArgs, manifest: &Manifest) -> Result<Self, Failure> {
        usable(manifest).map_err(damaged)?;
        let mut own = BTreeMap::new();
        for dir in &args.origin.from {
            let files = hold_in(dir, manifest)?;
            let member = member_of(manifest, None, &files)?.name.clone();
            let copy = OpenCopy::open(manifest, HoldCopy { member: member.clone(), files }).map_err(damaged)?;
            own.insert(member, copy);
        }
        let all = match args.copies.as_slice() {
            [] => own.keys().cloned().collect(),
            named => named.iter().cloned().collect(),
        };
        Ok(Self { own, all })
    }

    /// The copy that is read for a group. `None` if another command has it.
    fn of(&mut self, group: &GroupEntry, what: &str) -> Result<Option<&mut OpenCopy<RealFileSystem>>, Failure> {
        let Some(reader) = group.holders.iter().find(|holder| self.all.contains(*holder)) else {
            let copies: Vec<&str> = self.all.iter().map(String::as_str).collect();
            let problem = format!("none of the copies of {} has {what}", copies.join(", "));
            return Err(Failure::new(
                ExitKind::Data,
                problem,
                format!("the copy of {} is needed", group.holders.join(" or ")),
            ));
        };
        Ok(self.own.get_mut(reader))
    }

    /// Reads the metadata of the backup. Returns `None` if another command has to read them.
    fn metadata(&mut self, manifest: &Manifest) -> Result<Option<MetaMachine>, Failure> {
        let group = &manifest.groups[0];
        self.of(group, "the metadata (group 0)")?.map(|copy| copy.metadata(group).map_err(damaged)).transpose()
    }

    fn dead_letter_sources(&self, wanted: &[QueueToRestore<'_>]) -> DeadLetterSources {
        let mut sources = DeadLetterSources::default();
        for QueueToRestore { group, queue, target } in wanted.iter().filter(|one| one.queue.messages > 0) {
            let numbering = match queue.highest_dead_letters.as_slice() {
                [] => self.own.values().find_map(|copy| copy.dead_letter_numbering(group, QueueId(queue.id))),
                listed => Some(DeadLetterNumbering { highest: listed.to_vec() }),
            };
            sources.add(RaftGroupId(group.place.group), target.name.clone(), numbering.unwrap_or_default());
        }
        sources
    }

    /// Sends what this command reads of the streams. The one with the metadata does all that needs no other group.
    async fn restore_streams(
        &mut self,
        mut loader: StreamRestorer<'_>,
        listed: &QueuesById<'_>,
        metadata: Option<&MetaMachine>,
    ) -> Result<(), Failure> {
        match listed.values().find(|(_, it)| InternalQueue::named(&it.name) == Some(InternalQueue::KafkaGroups)) {
            Some((group, queue)) => {
                if let Some(copy) = self.of(group, "Kafka's consumer groups")? {
                    loader
                        .restore_consumer_groups(Some((&copy.group(group).map_err(damaged)?, QueueId(queue.id))))
                        .await?;
                }
            }
            None if metadata.is_some() => loader.restore_consumer_groups(None).await?,
            None => {}
        }
        loader.wait_for_consumer_groups().await?;
        for (name, original) in loader.streams() {
            match listed.get(&original) {
                Some((group, stream)) => {
                    let what = format!("stream '{}' in vhost '{}'", stream.name, stream.vhost);
                    let Some(copy) = self.of(group, &what)? else { continue };
                    let group = copy.group(group).map_err(damaged)?;
                    loader.restore_stream(&name, &group, original, copy.reader()).await?;
                }
                None if metadata.is_some() => loader.restore_empty(&name, original).await?,
                None => {}
            }
        }
        if metadata.is_some() {
            loader.wait_for_all().await?;
            loader.complete().await?;
        }
        Ok(())
    }

    /// Sends the messages of the queues that this command is responsible for.
    async fn restore_messages(
        &mut self,
        loader: &mut RestoreClient,
        wanted: &[QueueToRestore<'_>],
    ) -> Result<(), Failure> {
        for QueueToRestore { group, queue, target } in wanted {
            let what = format!("queue '{}' in vhost '{}'", queue.name, queue.vhost);
            let Some(copy) = self.of(group, &what)? else { continue };
            let place = group.state.queues.iter().position(|other| other.id == queue.id).unwrap_or_default();
            let mut open = copy.queues(group).map_err(damaged)?;
            loader.fill(target, open.swap_remove(place)).await?;
        }
        Ok(())
    }
}
