//! `holdfast-broker restore build|push|queue|vhost|abandon`: bootstraps a new cluster from a backup, or restores a
//! queue or virtual host under a new name.
//!
//! For what a new cluster keeps, and why it is never mistaken for the original, see [`holdfast_recovery::restore`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use holdfast_engine::backup::Manifest;
use holdfast_engine::member_identity::MemberUuid;
use holdfast_journal::RealFileSystem;
use holdfast_machines::meta::ExpectedMember;
use holdfast_recovery::pluralize::counted;
use holdfast_recovery::restore::{HoldCopy, NewCluster, Restored, metadata_at};
use holdfast_server::backup::open_backup_files::{hold_in, member_of, sha256_hex};
use holdfast_server::backup::restore_from_archive;
use holdfast_server::backup::restore_from_files::{RestoreRecord, clean_up, install, prepare, refuse_used};
use holdfast_server::clock_and_randomness::{random_u64, random_u128};
use holdfast_server::config::{host_and_port, without_scheme};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::storage::data_dir::DataDir;
use serde_json::json;

use crate::archive::check_recovery_point::{ChosenPoint, described};
use crate::archive::options::failure;
use crate::archive::restore_lost_messages::{LostArgs, restore_lost};
use crate::backup::restore_into_running_cluster::{
    AbandonArgs, QueueArgs, TopicArgs, VhostArgs, abandon, restore_queue, restore_topic, restore_vhost,
};
use crate::backup::restore_push::{PushArgs, push};
use crate::backup::source_options::OriginArgs;
use crate::cluster_client::{MemberConfig, small_runtime};
use crate::history::replay::{ReplayArgs, replay};
use crate::offset_gap_option::OffsetGapArgs;
use crate::printing::{self, say};

/// The subcommands of `restore`.
#[derive(Debug, Subcommand)]
pub enum RestoreCommand {
    /// Create the data directory of a new cluster's first member from copies of a backup, or from an archive.
    Build(Box<BuildArgs>),
    /// Send a member's copy of a backup to an empty member, whose admin API then bootstraps the cluster. What arrived
    /// already is not sent again.
    Push(PushArgs),
    /// Restore one queue into a running cluster under a new name. Nobody can use it before it is complete. Run it again
    /// to continue.
    Queue(Box<QueueArgs>),
    /// Restore a Kafka topic, super stream or stream into a running cluster, with its settings and consumer offsets.
    Topic(Box<TopicArgs>),
    /// Restore a virtual host with its queues, topics, exchanges, bindings, policies and permissions under a new name.
    Vhost(Box<VhostArgs>),
    /// List the messages that a failover has lost, and append them to their queues, streams and delayed exchanges.
    /// Running it again adds nothing twice.
    LostMessages(Box<LostArgs>),
    /// Put the messages of a time range into a new queue, stream or topic, also those that were consumed or dropped.
    /// Running it again adds nothing twice.
    Replay(Box<ReplayArgs>),
    /// Delete what an incomplete `restore queue`, `restore topic` or `restore vhost` has left in the cluster.
    Abandon(AbandonArgs),
}

/// Arguments of `restore build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    #[command(flatten)]
    origin: OriginArgs,
    /// The new member's data directory, empty or missing.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The id of the new cluster: a unique string, such as a UUID.
    #[arg(long, value_name = "ID")]
    cluster_id: String,
    /// The name of the new member, as in its configuration.
    #[arg(long, value_name = "NAME")]
    name: String,
    /// The zone of the new member.
    #[arg(long, value_name = "ZONE", default_value = "")]
    zone: String,
    /// The peer address of the new member, as in its configuration (advertise.peer).
    #[arg(long, value_name = "HOST:PORT", default_value = "", value_parser = parse_own_address)]
    address: String,
    /// Another member that will join with an empty directory.
    #[arg(long = "member", value_name = "NAME=HOST:PORT[,ZONE]", value_parser = parse_member)]
    members: Vec<ExpectedMember>,
    #[command(flatten)]
    gap: OffsetGapArgs,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Json,
}

/// What is wrong with a member on the command line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidMember {
    #[error("`{text}` is not NAME=HOST:PORT or NAME=HOST:PORT,ZONE")]
    NoName { text: String },
    #[error("`{text}` is not HOST:PORT")]
    Address { text: String },
}

pub(crate) fn parse_member(text: &str) -> Result<ExpectedMember, InvalidMember> {
    let malformed = || InvalidMember::NoName { text: text.to_owned() };
    let (name, rest) = text.split_once('=').ok_or_else(malformed)?;
    let (address, zone) = rest.split_once(',').unwrap_or((rest, ""));
    match !name.is_empty() {
        true => Ok(ExpectedMember { name: name.into(), address: parse_address(address)?, zone: zone.into() }),
        false => Err(malformed()),
    }
}

fn parse_own_address(text: &str) -> Result<String, InvalidMember> {
    if text.is_empty() { Ok(String::new()) } else { parse_address(text) }
}

fn parse_address(text: &str) -> Result<String, InvalidMember> {
    let address = without_scheme(text);
    match host_and_port(address) {
        Some(_) => Ok(address.to_owned()),
        None => Err(InvalidMember::Address { text: text.to_owned() }),
    }
}

/// Runs the command.
///
/// # Errors
/// See [`ExitKind`].
pub fn restore(command: &RestoreCommand, config: MemberConfig<'_>) -> Result<(), Failure> {
    match command {
        RestoreCommand::Build(args) => build(args),
        RestoreCommand::Push(args) => small_runtime()?.block_on(push(args)),
        RestoreCommand::Queue(args) => restore_queue(args),
        RestoreCommand::Topic(args) => restore_topic(args),
        RestoreCommand::Vhost(args) => restore_vhost(args),
        RestoreCommand::LostMessages(args) => restore_lost(args),
        RestoreCommand::Replay(args) => replay(args, config),
        RestoreCommand::Abandon(args) => small_runtime()?.block_on(abandon(args)),
    }
}

fn build(args: &BuildArgs) -> Result<(), Failure> {
    if args.cluster_id.is_empty() || args.cluster_id.len() > 255 || args.name.is_empty() {
        let problem = "the cluster's id must have 1 to 255 bytes, and the member a name";
        return Err(Failure::new(ExitKind::Config, problem, "give --cluster-id and --name"));
    }
    match &args.origin.archive {
        Some(url) => build_from_archive(url, args),
        None => build_from_copies(args),
    }
}

/// Locks the empty data directory, and describes the cluster that is bootstrapped in it.
fn new_cluster(args: &BuildArgs) -> Result<(DataDir, NewCluster), Failure> {
    let dir = DataDir::open(&args.data_dir, Duration::ZERO)?;
    let admin_token = refuse_used(dir.path())?;
    let drawn = |error: std::io::Error| Failure::new(ExitKind::Internal, error.to_string(), "try again");
    let new = NewCluster {
        cluster_id: args.cluster_id.clone(),
        name: args.name.clone(),
        zone: args.zone.clone(),
        address: args.address.clone(),
        uuid: MemberUuid(random_u128().map_err(drawn)?),
        admin_token,
        expected: args.members.clone(),
        defaults: None,
        user: None,
        nonce: random_u64().map_err(drawn)?,
        offset_gap: args.gap.with_warning().map(|gap| gap.size()),
    };
    Ok((dir, new))
}

fn build_from_archive(url: &str, args: &BuildArgs) -> Result<(), Failure> {
    let target = &args.origin.target;
    let (archive, mut head) = args.origin.store.open(url, &target.target())?;
    target.wait_for_time(&archive, &mut head)?;
    let plan = archive.plan(&head, &target.target(), true).map_err(failure)?;
    if plan.author.cluster_id == args.cluster_id {
        let problem = "the new cluster has the id of the one that wrote the archive";
        return Err(Failure::new(ExitKind::Config, problem, "give another --cluster-id"));
    }
    let meta = metadata_at(&archive, &plan).map_err(failure)?;
    let chosen = ChosenPoint::new(&plan, &meta, |_| true).accept(target.allow_partial)?;
    let (dir, new) = new_cluster(args)?;
    let restored = restore_from_archive::build(dir.path(), &archive, &plan, &new)?;
    let mut result = as_json(&restored, &target.backup_name(&plan), &new);
    let mut summary = summary(&restored, &described(&plan), dir.path());
    chosen.add_to(&mut result, &mut summary);
    match args.output {
        Format::Json => say!("{result:#}"),
        Format::Text => printing::print(format_args!("{summary}\n{}", as_text(&restored, &new))),
    }
    Ok(())
}

fn build_from_copies(args: &BuildArgs) -> Result<(), Failure> {
    let (manifest, bytes) = args.origin.manifest()?;
    let copies = copies_in(&args.origin.from, &manifest)?;
    let (dir, new) = new_cluster(args)?;
    let record = RestoreRecord {
        backup: manifest.id.clone(),
        manifest_sha256: sha256_hex(&bytes),
        cluster_id: new.cluster_id.clone(),
    };
    let restored = prepare(dir.path(), &manifest, &copies, &new, &record)?;
    install(dir.path())?;
    clean_up(dir.path())?;
    match args.output {
        Format::Json => say!("{:#}", as_json(&restored, &manifest.id, &new)),
        Format::Text => {
            let summary = summary(&restored, &format!("backup {}", manifest.id), dir.path());
            printing::print(format_args!(
                "{summary}, from the copies of {}\n{}",
                restored.read.join(", "),
                as_text(&restored, &new)
            ));
        }
    }
    Ok(())
}

fn copies_in(dirs: &[PathBuf], manifest: &Manifest) -> Result<Vec<HoldCopy<RealFileSystem>>, Failure> {
    let mut copies: Vec<HoldCopy<RealFileSystem>> = Vec::new();
    for dir in dirs {
        let files = hold_in(dir, manifest)?;
        let member = member_of(manifest, None, &files)?.name.clone();
        copies.push(HoldCopy { member, files });
    }
    Ok(copies)
}

fn as_json(restored: &Restored, backup: &str, new: &NewCluster) -> serde_json::Value {
    json!({
        "backup": backup,
        "clusterId": new.cluster_id,
        "memberUuid": new.uuid.to_string(),
        "groups": restored.groups,
        "queues": restored.queues,
        "messages": restored.messages,
        "messageBytes": restored.message_bytes,
        "read": restored.read,
        "damaged": restored.damaged,
        "dropped": restored.dropped,
        "missing": restored.missing,
    })
}

fn summary(Restored { queues, messages, message_bytes, .. }: &Restored, source: &str, dir: &Path) -> String {
    let verb = if *queues == 1 { "is" } else { "are" };
    let (queues, messages) = (counted(*queues, "queue"), counted(*messages, "message"));
    format!("{queues} with {messages} ({message_bytes} bytes) of {source} {verb} in {}", dir.display())
}

fn as_text(restored: &Restored, new: &NewCluster) -> String {
    let mut out = String::new();
    for problem in &restored.damaged {
        out.push_str(&format!("not used, since it is damaged: {problem}\n"));
    }
    for queue in &restored.missing {
        out.push_str(&format!("empty, since the backup was made without it: {queue}\n"));
    }
    if !restored.dropped.is_empty() {
        out.push_str(&format!(
            "not kept, since they belonged to sessions or were not restored whole: {}\n",
            counted(restored.dropped.len(), "queue")
        ));
    }
    out.push_str(&format!(
        "\nStart member {} on it; it is cluster {}, alone at first. Members with empty directories join when they are\n\
         expected (--member here, or PUT /v1/members at the admin API).\n",
        new.name, new.cluster_id
    ));
    out
}
