//! `holdfast-broker restore build|push|queue|vhost|abandon`: founds a new cluster from a backup, or restores a part of
//! one under a new name. For what a new cluster keeps, and why it is never taken for the original, see
//! [`holdfast_engine::restore`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use holdfast_engine::backup::Manifest;
use holdfast_engine::identity::MemberUuid;
use holdfast_engine::restore::{HoldCopy, NewCluster, Restored};
use holdfast_journal::RealFileSystem;
use holdfast_member::backup::hold_dirs::{hold_in, member_of, read_manifest, sha256_hex};
use holdfast_member::backup::restored_journal::{RestoreRecord, prepare, put_in_place, refuse_used, tidy};
use holdfast_member::clock::{random_u64, random_u128};
use holdfast_member::config::{host_and_port, without_scheme};
use holdfast_member::failure::{ExitKind, Failure};
use holdfast_member::storage::data_dir::DataDir;
use holdfast_queue::meta::ExpectedMember;
use serde_json::json;

use crate::backup::in_place::{AbandonArgs, QueueArgs, VhostArgs, abandon, restore_queue, restore_vhost};
use crate::backup::push::{PushArgs, push};

/// The subcommands of `restore`.
#[derive(Debug, Subcommand)]
pub enum RestoreCommand {
    /// Create the data directory of a new cluster's first member from copies of a backup.
    Build(Box<BuildArgs>),
    /// Send a member's copy of a backup to an empty member, whose admin API then founds the cluster. What arrived
    /// already is not sent again.
    Push(PushArgs),
    /// Restore one queue into a running cluster under a new name. Nobody can use it before it is complete. Run it again
    /// to continue.
    Queue(Box<QueueArgs>),
    /// Restore a virtual host with its queues, exchanges, bindings, policies and permissions under a new name.
    Vhost(Box<VhostArgs>),
    /// Delete what an incomplete `restore queue` or `restore vhost` has left in the cluster.
    Abandon(AbandonArgs),
}

/// Arguments of `restore build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// The backup's manifest.json.
    #[arg(long, value_name = "FILE")]
    manifest: PathBuf,
    /// The SHA-256 of the manifest, as returned with the barrier.
    #[arg(long, value_name = "HEX")]
    manifest_sha256: Option<String>,
    /// A copy of a member's data directory, or of its hold. Give copies that together have every queue. If the cluster
    /// had three members, and each queue three replicas, any two copies do.
    #[arg(long = "from", value_name = "DIR", required = true)]
    from: Vec<PathBuf>,
    /// The new member's data directory, empty or missing.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The id of the new cluster: a text that no other cluster has, such as a UUID.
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
    /// The format of the output.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// The format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Json,
}

fn parse_member(text: &str) -> Result<ExpectedMember, String> {
    let malformed = || format!("`{text}` is not NAME=HOST:PORT or NAME=HOST:PORT,ZONE");
    let (name, rest) = text.split_once('=').ok_or_else(malformed)?;
    let (address, zone) = rest.split_once(',').unwrap_or((rest, ""));
    match !name.is_empty() {
        true => Ok(ExpectedMember { name: name.into(), address: parse_address(address)?, zone: zone.into() }),
        false => Err(malformed()),
    }
}

fn parse_own_address(text: &str) -> Result<String, String> {
    if text.is_empty() { Ok(String::new()) } else { parse_address(text) }
}

fn parse_address(text: &str) -> Result<String, String> {
    let address = without_scheme(text);
    match host_and_port(address) {
        Some(_) => Ok(address.to_owned()),
        None => Err(format!("`{text}` is not HOST:PORT")),
    }
}

/// Runs the command.
///
/// # Errors
/// See [`ExitKind`].
pub fn restore(command: &RestoreCommand) -> Result<(), Failure> {
    match command {
        RestoreCommand::Build(args) => build(args),
        RestoreCommand::Push(args) => small_runtime()?.block_on(push(args)),
        RestoreCommand::Queue(args) => small_runtime()?.block_on(restore_queue(args)),
        RestoreCommand::Vhost(args) => small_runtime()?.block_on(restore_vhost(args)),
        RestoreCommand::Abandon(args) => small_runtime()?.block_on(abandon(args)),
    }
}

fn small_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start: {error}"), "try again"))
}

fn build(args: &BuildArgs) -> Result<(), Failure> {
    if args.cluster_id.is_empty() || args.cluster_id.len() > 255 || args.name.is_empty() {
        let problem = "the cluster's id must have 1 to 255 bytes, and the member a name";
        return Err(Failure::new(ExitKind::Config, problem, "give --cluster-id and --name"));
    }
    let (manifest, bytes) = read_manifest(&args.manifest, args.manifest_sha256.as_deref())?;
    let copies = copies_in(&args.from, &manifest)?;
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
    };
    let record = RestoreRecord {
        backup: manifest.id.clone(),
        manifest_sha256: sha256_hex(&bytes),
        cluster_id: new.cluster_id.clone(),
    };
    let restored = prepare(dir.path(), &manifest, &copies, &new, &record)?;
    put_in_place(dir.path())?;
    tidy(dir.path())?;
    match args.output {
        Format::Json => println!("{:#}", as_json(&restored, &manifest, &new)),
        Format::Text => print!("{}", in_words(&restored, &manifest, &new, dir.path())),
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

fn as_json(restored: &Restored, manifest: &Manifest, new: &NewCluster) -> serde_json::Value {
    json!({
        "backup": manifest.id,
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

fn in_words(restored: &Restored, manifest: &Manifest, new: &NewCluster, dir: &Path) -> String {
    let mut out = format!(
        "{} queues with {} messages ({} bytes) of backup {} are in {}, from the copies of {}\n",
        restored.queues,
        restored.messages,
        restored.message_bytes,
        manifest.id,
        dir.display(),
        restored.read.join(", ")
    );
    for problem in &restored.damaged {
        out.push_str(&format!("not used, since it is damaged: {problem}\n"));
    }
    for queue in &restored.missing {
        out.push_str(&format!("empty, since the backup was made without it: {queue}\n"));
    }
    if !restored.dropped.is_empty() {
        out.push_str(&format!(
            "not kept, since they belonged to sessions or were not restored whole: {} queues\n",
            restored.dropped.len()
        ));
    }
    out.push_str(&format!(
        "\nStart member {} on it; it is cluster {}, alone at first. Members with empty directories join when they are\n\
         expected (--member here, or PUT /v1/members at the admin API).\n",
        new.name, new.cluster_id
    ));
    out
}
