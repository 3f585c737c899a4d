//! A restore in place that reads copies of the members' holds. Several commands may share it, each with other copies.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_engine::backup::{GroupEntry, Manifest, QueueEntry};
use holdfast_journal::RealFileSystem;
use holdfast_queue::ids::QueueId;
use holdfast_queue::in_place::{RestoreStep, RestoreTarget};
use holdfast_queue::meta::{MetaMachine, Placement};
use holdfast_recovery::restore::{HoldCopy, OpenCopy, RestoreError, some_queues, usable};
use holdfast_server::backup::hold_dirs::{hold_in, member_of};
use holdfast_server::failure::{ExitKind, Failure};

use crate::backup::in_place::{Scope, SourceArgs, StreamsLeftOut, topic_refusal, vhost_of};
use crate::backup::loader::{Loader, refuse_incomplete};

/// A queue of the backup, and its new name.
struct Wanted<'a> {
    group: &'a GroupEntry,
    queue: &'a QueueEntry,
    target: RestoreTarget,
}

pub async fn restore(args: &SourceArgs, scope: &Scope<'_>) -> Result<(), Failure> {
    let (manifest, _) = args.origin.manifest()?;
    let all = manifest.groups.iter().flat_map(|group| &group.state.queues);
    let streams = all.filter(|queue| queue.vhost == scope.vhost && queue.stream.is_some());
    let streams = StreamsLeftOut::of(scope, streams.map(|stream| stream.name.as_str()))?;
    let mut copies = Copies::open(args, &manifest)?;
    let mut loader = Loader::new(&args.cluster)?;
    let id = args.id.clone().unwrap_or_else(|| format!("{}: {}", manifest.id, scope.names()));
    let source = format!("backup {}", manifest.id);
    let metadata = copies.metadata(&manifest)?;
    let wanted = wanted(&manifest, metadata.as_ref(), scope, &id)?;
    let of_vhost = metadata.as_ref().filter(|_| scope.queue.is_none());
    let content = of_vhost.map(|meta| vhost_of(meta, scope.vhost, &source)).transpose()?;
    if let Some(content) = content.clone() {
        loader.step(RestoreStep::BeginVhost { target: scope.target(&id), content }).await?;
    }
    if let Some(meta) = of_vhost {
        loader.add_links(&scope.target(&id), meta, scope.vhost).await?;
    }
    if let Some(meta) = &metadata {
        begin(&mut loader, meta, &wanted).await?;
    }
    copies.bring(&mut loader, &wanted).await?;
    if let Some((content, meta)) = content.zip(of_vhost) {
        // Waits for all queues, since other commands may still be sending the messages of some of them.
        for one in &wanted {
            loader.wait_for(&one.target).await?;
        }
        loader.complete_vhost(scope.target(&id), content, meta, scope.vhost).await?;
    }
    let (mut result, mut in_words) = loader.result(&manifest.id, &source);
    streams.add_to(&mut result, &mut in_words);
    args.report(&result, &in_words);
    Ok(())
}

fn wanted<'a>(
    manifest: &'a Manifest,
    meta: Option<&MetaMachine>,
    scope: &Scope<'_>,
    id: &str,
) -> Result<Vec<Wanted<'a>>, Failure> {
    let all = manifest.groups.iter().flat_map(|group| group.state.queues.iter().map(move |queue| (group, queue)));
    let all = all.filter(|(_, queue)| queue.stream.is_none());
    let mut of_vhost = all.filter(|(_, queue)| queue.vhost == scope.vhost).map(|(group, queue)| Wanted {
        group,
        queue,
        target: scope.target_of(&queue.name, id),
    });
    if let Some((name, _)) = scope.queue {
        return of_vhost.find(|one| one.queue.name == name).map(|one| vec![one]).ok_or_else(|| {
            // Only one of the commands that share a restore reads the metadata.
            let is_partition = |it: &QueueEntry| {
                it.vhost == scope.vhost
                    && it.stream.is_some()
                    && matches!(it.name.strip_prefix(name), Some("#0" | "-0"))
            };
            let has_partition = || manifest.groups.iter().flat_map(|group| &group.state.queues).any(is_partition);
            if meta.map_or_else(has_partition, |meta| meta.is_super_stream(scope.vhost, name)) {
                return topic_refusal(name, scope.vhost);
            }
            let problem = format!("backup {} has no queue '{name}' in vhost '{}'", manifest.id, scope.vhost);
            Failure::new(ExitKind::Data, problem, format!("it has {}", some_queues(manifest)))
        });
    }
    let prefix = format!("{}/", scope.vhost);
    match manifest.missing.iter().flat_map(|group| &group.queues).find(|it| it.starts_with(&prefix)) {
        Some(lacking) => Err(Failure::new(
            ExitKind::Data,
            format!("backup {} was made without queue {lacking}", manifest.id),
            "restore the other queues one by one, or use another backup",
        )),
        None => Ok(of_vhost.collect()),
    }
}

/// Creates the queues. Clients cannot use them yet.
async fn begin(loader: &mut Loader, meta: &MetaMachine, wanted: &[Wanted<'_>]) -> Result<(), Failure> {
    for Wanted { group, queue, target } in wanted {
        let info = meta.queue(QueueId(queue.id));
        let is_it = |placement| matches!(placement, Placement::Replicated { group: at } if at.0 == group.place.group);
        let Some(info) = info.filter(|info| is_it(info.placement)) else {
            let problem = format!("queue '{}' in vhost '{}' was being deleted at the cut", queue.name, queue.vhost);
            return Err(Failure::new(ExitKind::Data, problem, "use another backup"));
        };
        refuse_incomplete(meta, info)?;
        loader.begin(target, info).await?;
    }
    Ok(())
}

fn damaged(error: RestoreError) -> Failure {
    Failure::new(ExitKind::Data, error.to_string(), "use the copy of another member; what was sent is whole")
}

struct Copies {
    /// The given copies, by member.
    own: BTreeMap<String, OpenCopy<RealFileSystem>>,
    /// All members whose copies are read, by this command or others.
    all: BTreeSet<String>,
}

impl Copies {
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
                format!("it takes that of {}", group.holders.join(" or ")),
            ));
        };
        Ok(self.own.get_mut(reader))
    }

    /// Reads the metadata of the backup. Returns `None` if another command has to read them.
    fn metadata(&mut self, manifest: &Manifest) -> Result<Option<MetaMachine>, Failure> {
        let group = &manifest.groups[0];
        self.of(group, "the metadata (group 0)")?.map(|copy| copy.metadata(group).map_err(damaged)).transpose()
    }

    /// Sends the messages of the queues that this command is responsible for.
    async fn bring(&mut self, loader: &mut Loader, wanted: &[Wanted<'_>]) -> Result<(), Failure> {
        for Wanted { group, queue, target } in wanted {
            let what = format!("queue '{}' in vhost '{}'", queue.name, queue.vhost);
            let Some(copy) = self.of(group, &what)? else { continue };
            let place = group.state.queues.iter().position(|other| other.id == queue.id).unwrap_or_default();
            let mut open = copy.queues(group).map_err(damaged)?;
            loader.fill(target, open.swap_remove(place)).await?;
        }
        Ok(())
    }
}
