//! `holdfast-broker restore replay`: puts messages from the archive into a new queue, stream or topic.
//!
//! It is created empty by a restore in place, whose id says which pages were read. So a repeated command reads the same
//! ones, and gets the same sequence of messages. The new queue remembers how many of them it has had.

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use holdfast_archive::time_text;
use holdfast_machines::MachineVersion;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{StreamOrigin, StreamRestoreCommand, replay_queue_arguments};
use holdfast_machines::queue::{Fate, StreamOutline};
use holdfast_recovery::history::{FateCounts, Hole, Query, ReplayTarget, fates_to_replay};
use holdfast_recovery::pluralize::counted;
use holdfast_server::admin::restore_in_place::name_problem;
use holdfast_server::backup::open_backup_files::sha256_hex;
use holdfast_server::clock_and_randomness::wall_ms;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::listing::holes_text;
use super::open_archives::{ArchiveArgs, OpenArchives};
use super::query_options::QueryArgs;
use super::replay_sender::{ReplaySender, Sent, progress_of};
use super::{Stopped, counts_json, counts_text, write_result};
use crate::archive::check_recovery_point::named;
use crate::backup::restore::Format;
use crate::backup::restore_client::{QueueSize, RestoreClient};
use crate::backup::stream_restore;
use crate::cluster_client::{ClusterArgs, MemberConfig, small_runtime};
use crate::printing::note;

#[derive(Debug, Args)]
#[command(
    mut_args(ClusterArgs::make_optional),
    mut_arg("queue", |arg| arg.required(true).help("The queue, stream or Kafka topic")),
    mut_arg("since", |arg| arg.required(true).help("The start of the range, such as 2026-12-24T09:41:07Z, or 90m for a time ago")),
    after_help = "By default, these fates are left out: waiting, dead-lettered, moved, deleted, moved-or-deleted and replaced. \
                  Without --to, it uses the member on this machine (HOLDFAST_CONFIG)."
)]
pub struct ReplayArgs {
    #[command(flatten)]
    archives: ArchiveArgs,
    #[command(flatten)]
    query: QueryArgs,
    /// The name of the new queue, stream or topic, which must not be in use.
    #[arg(long, value_name = "NAME")]
    new_name: String,
    /// The existing virtual host to replay into. Default: the value of --vhost.
    #[arg(long, value_name = "NAME")]
    new_vhost: Option<String>,
    /// Replay what the archive has, although some entries of the range are missing.
    #[arg(long)]
    allow_partial: bool,
    /// The name of the replay. A command with the same name and options continues it.
    #[arg(long, value_name = "NAME", default_value = "replay")]
    id: String,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// The format of the result.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
    /// Also write the result to this file, as JSON.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

/// What the first run has chosen. It ends the id of the restore.
#[derive(Serialize, Deserialize)]
struct Extent {
    since_ms: Option<u64>,
    until_ms: u64,
    last_pages: Vec<u64>,
}

impl ReplayArgs {
    fn original(&self) -> &str {
        self.query.queue.as_deref().unwrap_or_default()
    }

    fn target(&self, id: String) -> RestoreTarget {
        let vhost = self.new_vhost.as_ref().unwrap_or(&self.query.vhost).clone();
        RestoreTarget { vhost, name: self.new_name.clone(), id }
    }

    fn check(&self) -> Result<(), Failure> {
        let wrong = |problem: &str, remedy: &str| Err(Failure::new(ExitKind::Config, problem, remedy));
        if let Some(why) = name_problem(&self.new_name) {
            return wrong(&format!("--new-name cannot be used: {why}"), "give another name");
        }
        if self.new_name == self.original() && self.target(String::new()).vhost == self.query.vhost {
            return wrong(
                "a replay never writes to the original",
                "give another --new-name, and move the messages from there",
            );
        }
        if self.query.fates().is_some_and(|it| it.contains(&Fate::Aborted) || it.contains(&Fate::Uncommitted)) {
            return wrong("aborted and uncommitted records are never replayed", "leave these out of --fate");
        }
        Ok(())
    }
}

/// # Errors
/// The archive is unusable or has a hole (exit code 65), the cluster is unavailable (69), or an option is wrong or the
/// cluster refuses (78).
pub fn replay(args: &ReplayArgs, config: MemberConfig<'_>) -> Result<(), Failure> {
    args.check()?;
    let (began, asked) = (Instant::now(), args.query.resolve(wall_ms())?);
    // The store blocks, so only the calls to the cluster run in the runtime.
    let (runtime, mut client) = (small_runtime()?, RestoreClient::of(args.cluster.members_or(config)?));
    let mut archives = OpenArchives::open(&args.archives, config)?;
    let question = sha256_hex(json!([args.query.identity(), archives.cluster_ids()]).to_string().as_bytes());
    let id_begins = format!("{}\0{}\0", args.id, &question[..32]);
    let extent = match runtime.block_on(earlier_extent(&mut client, &args.target(String::new()), &id_begins))? {
        Some(extent) => {
            note!(
                "this continues an earlier run, whose range ends at {}: for later messages, choose another --new-name",
                time_text(extent.until_ms)
            );
            archives.end_at(&extent.last_pages)?;
            extent
        }
        None => {
            let until_ms = archives.wait_for(asked.until_ms)?;
            Extent { since_ms: asked.since_ms, until_ms, last_pages: archives.last_pages() }
        }
    };
    let query = args.query.query(extent.since_ms, extent.until_ms, args.query.fates().unwrap_or_else(fates_to_replay));
    let query = Query { needs_bodies: true, new_name: Some(args.new_name.clone()), ..query };
    let mut history = archives.read(query, &mut |line| note!("{line}"))?;
    if !history.holes.is_empty() && !args.allow_partial {
        let problem = format!("the archive is incomplete: {}", holes_text(&history.holes).join("; "));
        let remedy = "choose another range, or accept that with --allow-partial (allowPartial): a message that was deleted or \
                      moved in a hole then comes back too";
        return Err(Failure::new(ExitKind::Data, problem, remedy));
    }
    let target = args.target(format!("{id_begins}{}", json!(extent)));
    let created = runtime.block_on(create(&mut client, &target, history.replay_target(), args.original()));
    let queues =
        created.map_err(|failure| match failure.problem.contains("vhost") && failure.kind == ExitKind::Config {
            true => Failure {
                remedy: "the virtual host must exist, and the name be free: see --new-vhost".into(),
                ..failure
            },
            false => failure,
        })?;
    let mut sender = ReplaySender::new(&runtime, &mut client.members, &target.vhost);
    let left_out = history.replay(|one| sender.add(one).map_err(Stopped)).map_err(|Stopped(failure)| failure)?;
    let outcome = Outcome { queues, sent: sender.finish()?, left_out, seconds: began.elapsed().as_secs_f64() };
    outcome.report(args, &history.holes);
    Ok(())
}

/// Also refuses early what the cluster would refuse after the archive is read.
async fn earlier_extent(
    client: &mut RestoreClient,
    target: &RestoreTarget,
    id_begins: &str,
) -> Result<Option<Extent>, Failure> {
    let (version, needed) = (client.machine_version().await?, MachineVersion::REPLAYS);
    if version < needed {
        let problem = format!("a replay needs machine version {needed}, and the cluster has {version}");
        return Err(Failure::new(ExitKind::Config, problem, "upgrade all members first"));
    }
    let is_restored = client.is_restored(target).await?;
    let id = if is_restored { client.id_of(target).await? } else { None };
    let extent = id.and_then(|id| serde_json::from_str(id.strip_prefix(id_begins)?).ok());
    if extent.is_none() && (is_restored || progress_of(&mut client.members, &target.vhost, &target.name).await?.exists)
    {
        let (name, vhost) = (target.name.escape_debug(), target.vhost.escape_debug());
        let problem = format!("'{name}' in vhost '{vhost}' exists already, and is not of a replay with these options");
        return Err(Failure::new(ExitKind::Config, problem, "choose another new name"));
    }
    Ok(extent)
}

/// Creates the empty queue or streams, and opens them for clients. Returns their number.
async fn create(
    client: &mut RestoreClient,
    target: &RestoreTarget,
    what: ReplayTarget,
    original: &str,
) -> Result<usize, Failure> {
    let layout = match what {
        ReplayTarget::Queue => {
            let (target, arguments) = (target.clone(), replay_queue_arguments(original));
            client.step(RestoreStep::BeginQueue { target: target.clone(), auto_delete: false, arguments }).await?;
            return client.later_step(RestoreStep::CompleteQueue { target, messages: 0 }).await.map(|_| 1);
        }
        ReplayTarget::Streams(layout) => layout,
        ReplayTarget::Ambiguous => {
            let problem = format!("'{}' was the name of a queue, and of a stream or topic", original.escape_debug());
            return Err(Failure::new(
                ExitKind::Data,
                problem,
                "choose a range with only one of them, or name a partition",
            ));
        }
    };
    stream_restore::begin(client, target, layout.clone()).await?;
    for stream in &layout.streams {
        let target = RestoreTarget { name: stream.name.clone(), ..target.clone() };
        let origin = StreamOrigin { queue: stream.original, is_renamed: true, ..StreamOrigin::default() };
        let outline = StreamOutline::default();
        let last = RestoreStep::CompleteStreamFrom { target: target.clone(), outline, origin, gap: Some(0) };
        client.send_all(&target, QueueSize::default(), |_| Ok(last.clone()), last.clone()).await?;
    }
    for command in [StreamRestoreCommand::OffsetsStored, StreamRestoreCommand::Complete] {
        client.step(RestoreStep::Streams { target: target.clone(), command }).await?;
    }
    Ok(layout.streams.len())
}

struct Outcome {
    queues: usize,
    sent: Sent,
    left_out: FateCounts,
    seconds: f64,
}

impl Outcome {
    fn report(&self, args: &ReplayArgs, holes: &[Hole]) {
        let Self { queues, sent: Sent { fates, earlier }, left_out, seconds } = self;
        let messages: u64 = fates.values().sum();
        let named_holes = named(holes.iter().map(Hole::to_string).collect());
        let result = json!({
            "queues": queues, "messages": messages, "seconds": seconds,
            "replay": {
                "fates": counts_json(fates), "leftOut": counts_json(left_out),
                "holes": named_holes.names, "holeCount": named_holes.count,
            },
        });
        write_result(args.result.as_deref(), &result);
        let by_fate = if messages > 0 { format!(": {}", counts_text(fates)) } else { String::new() };
        let replayed =
            format!("replayed {} into '{}'{by_fate}", counted(messages, "message"), args.new_name.escape_debug());
        let earlier = (*earlier > 0).then(|| format!("an earlier run had added {earlier} of them"));
        let left_out = (!left_out.is_empty()).then(|| format!("left out by their fate: {}", counts_text(left_out)));
        let holes = holes_text(holes).into_iter().map(|hole| format!("incomplete: {hole}"));
        match args.output {
            Format::Json => crate::archive::print([result.to_string()]),
            Format::Text => crate::archive::print([replayed].into_iter().chain(earlier).chain(left_out).chain(holes)),
        }
    }
}
