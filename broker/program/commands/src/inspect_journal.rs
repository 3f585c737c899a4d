//! `holdfast-broker journal inspect|verify DIR`: prints the contents of a stopped member's data directory, as text or
//! JSON.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use holdfast_engine::member_identity::Identity;
use holdfast_journal::{
    Corruption, FileSystem, Inspection, InspectionDepth, JournalError, RealFileSystem, RecoveredGroup, SegmentReport,
    inspect_with_reader,
};
use holdfast_machines::ids::RaftGroupId;
use holdfast_recovery::forced_recovery::{DiskInventory, GroupIncarnation, QueueInventory, take_inventory};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::storage::data_dir::DataDir;
use serde_json::{Value, json};

use crate::printing::{self, say};

/// The subcommands of `journal`.
#[derive(Debug, Subcommand)]
pub enum JournalCommand {
    /// Print the contents of a stopped member's data directory, without changing anything.
    Inspect(JournalArgs),
    /// Read every byte of a stopped member's data directory, and print its contents. Exits with code 1 if something is
    /// damaged. With --manifest it compares a copy of a backup with its manifest instead, and exits with code 65 if
    /// they differ.
    Verify(VerifyArgs),
}

/// Arguments of `inspect`.
#[derive(Debug, Args)]
pub struct JournalArgs {
    /// The data directory (dataDir in the member's configuration).
    dir: PathBuf,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Arguments of `verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    journal: JournalArgs,
    /// The manifest of a backup. The directory is then a copy of a member's data directory that was made while the hold
    /// existed, and only the files in the manifest are read.
    #[arg(long, value_name = "FILE")]
    manifest: Option<PathBuf>,
    /// The member that the copy was taken from. Only needed if the file that names it is damaged.
    #[arg(long, requires = "manifest")]
    member: Option<String>,
}

/// Runs the command, and prints the report to standard output. Returns false if `verify` has found damage.
pub fn journal(command: &JournalCommand) -> Result<bool, Failure> {
    let (args, depth) = match command {
        JournalCommand::Inspect(args) => (args, InspectionDepth::AsAtStart),
        JournalCommand::Verify(VerifyArgs { journal, manifest: Some(manifest), member }) => {
            return crate::backup::verify_data_directory::verify(
                &journal.dir,
                manifest,
                member.as_deref(),
                journal.json,
            )
            .map(|()| true);
        }
        JournalCommand::Verify(args) => (&args.journal, InspectionDepth::EveryByte),
    };
    let found = inspect(&args.dir, depth)?;
    match args.json {
        true => say!("{:#}", as_json(&args.dir, &found)),
        false => printing::print(as_text(&args.dir, &found)),
    }
    Ok(depth == InspectionDepth::AsAtStart || !found.is_damaged())
}

struct JournalReport {
    journal: Inspection,
    /// The groups and queues in its logs; empty if the member has not joined a cluster.
    inventory: DiskInventory,
}

impl JournalReport {
    fn groups(&self) -> impl Iterator<Item = (&RecoveredGroup, GroupText)> {
        self.journal.groups.iter().map(|group| (group, GroupText::of(group, &self.inventory)))
    }

    fn is_damaged(&self) -> bool {
        let has_problem = self.groups().any(|(_, text)| text.is_unusable());
        self.journal.is_damaged || has_problem || self.why_useless().is_some()
    }

    /// Returns why no member can start with this directory, or `None` if its files show no reason.
    fn why_useless(&self) -> Option<String> {
        let Inspection { identity, segments, groups, forgetful, .. } = &self.journal;
        let Some(bytes) = identity else {
            let why = "both copies of the identity are missing, so no member can start with this directory";
            return (!groups.is_empty()).then(|| why.to_owned());
        };
        let own = match Identity::decode(bytes) {
            Ok(identity) => identity.membership,
            Err(error) => return Some(error.to_string()),
        };
        // `forgetful` means that the log has lost a part. The member can continue, because it asks the other members
        // for everything that may have been in that part.
        let has_metadata = groups.iter().any(|group| group.key.group == RaftGroupId::META.0) || *forgetful;
        let is_gone = segments.is_empty() || own.is_some_and(|own| !own.joining) && !has_metadata;
        is_gone.then(|| "the log is missing, and with it everything that this member had".to_owned())
    }

    /// Describes the consequences of the damage.
    fn damage(&self) -> String {
        if let Some(why) = self.why_useless() {
            return format!(
                "{why}; give the member an empty volume: it joins again, and gets its data from the others"
            );
        }
        let listed = |is_listed: &dyn Fn(&RecoveredGroup, &GroupText) -> bool| -> String {
            let groups = self.groups().filter(|(group, text)| is_listed(group, text));
            groups.map(|(group, text)| format!("\n  {}: {}", group.key.group, text.holds)).collect()
        };
        let unread = listed(&|_, text| text.is_unusable());
        let corrupt = listed(&|group, _| group.corruption.is_some());
        let parts = [
            self.journal.forgetful.then(|| "more groups may have been lost entirely".to_owned()),
            (!unread.is_empty()).then(|| format!("these groups cannot be used, at least not by this version{unread}")),
            (!corrupt.is_empty())
                .then(|| format!("these groups would not serve before their peers have repaired them{corrupt}")),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        match parts.is_empty() {
            true => "nothing that a replica needs is lost".to_owned(),
            false => parts.join("\nDAMAGED: "),
        }
    }
}

fn inspect(dir: &Path, depth: InspectionDepth) -> Result<JournalReport, Failure> {
    let data_dir = DataDir::open_to_read(dir)?;
    let problem = |kind, error: &dyn std::fmt::Display, remedy: &str| {
        Failure::new(
            kind,
            format!("{} cannot be read: {error}", dir.display()),
            format!("{remedy}; nothing was changed"),
        )
    };
    let files = RealFileSystem::to_read(data_dir.existing_journal()?)
        .map_err(|error| problem(ExitKind::Io, &error, "check the volume and its owner"))?;
    let (journal, reader) = inspect_with_reader(&files, depth).map_err(|error| match error {
        JournalError::IdentityDamaged => problem(
            ExitKind::Data,
            &error,
            "replace this member's volume by an empty one: it joins again, and gets its data from the others",
        ),
        JournalError::UnknownVersion { .. } => {
            problem(ExitKind::Data, &error, "use the version of holdfast-broker that wrote it")
        }
        _ => problem(ExitKind::Io, &error, "check the volume"),
    })?;
    if journal.identity.is_none() && journal.segments.is_empty() {
        return Err(nothing_in(data_dir.journal(), &files));
    }
    // The inventory fails only if the identity is missing, is unreadable or names no cluster. The report says so in its
    // first line, and lists the groups without their queues.
    let inventory = take_inventory(&journal, &reader).unwrap_or_default();
    Ok(JournalReport { journal, inventory })
}

/// The error for a directory without a usable journal. A member writes its identity and a segment before anything else,
/// so every intact journal has them.
fn nothing_in(journal: &Path, files: &RealFileSystem) -> Failure {
    let names = files.list().unwrap_or_default();
    let others = match names.is_empty() {
        true => String::new(),
        false => format!(" (but {})", names.iter().take(3).map(String::as_str).collect::<Vec<_>>().join(", ")),
    };
    let problem = format!("{} has no identity and no segment of a log{others}", journal.display());
    let remedy = "if a member has run there, its files are gone: give it an empty volume, and it joins again; nothing was changed";
    Failure::new(ExitKind::Data, problem, remedy)
}

struct GroupText {
    holds: String,
    /// The group's queues, in the state in which the last readable entry of its log left them.
    queues: Vec<QueueInventory>,
    /// Why this version cannot use everything in the group, although the journal found no damage in it. For example, a
    /// newer version wrote it, or the replica waits to be synchronised.
    problem: Option<String>,
    /// True if the replica only waits to be synchronised. It is healthy then.
    is_partial: bool,
}

impl GroupText {
    fn is_unusable(&self) -> bool {
        self.problem.is_some() && !self.is_partial
    }

    fn of(group: &RecoveredGroup, inventory: &DiskInventory) -> Self {
        let incarnation = GroupIncarnation::from(group.key);
        let at = inventory
            .copies
            .binary_search_by_key(&(group.key.group, incarnation), |copy| (copy.group, copy.incarnation));
        let copy = at.ok().map(|at| &inventory.copies[at]);
        let is_read = copy.is_some_and(|copy| copy.damage.is_none());
        let problem = copy.and_then(|copy| copy.damage.clone()).filter(|_| group.corruption.is_none());
        let is_partial = copy.is_some_and(|copy| copy.is_partial);
        let text = |holds, queues| Self { holds, queues, problem, is_partial };
        if group.key.group == RaftGroupId::META.0 {
            return text("the cluster's metadata".to_owned(), Vec::new());
        }
        let counted = copy.map(|copy| copy.queues.clone()).filter(|queues| !queues.is_empty());
        if let Some(queues) = counted {
            let told = |queue: &QueueInventory| format!("{} in {} ({})", queue.name, queue.vhost, messages_text(queue));
            return text(queues.iter().map(told).collect::<Vec<_>>().join(", "), queues);
        }
        let placed = inventory.metadata.as_ref().and_then(|metadata| metadata.groups.get(&group.key.group));
        let known = placed.filter(|placed| placed.incarnation == incarnation && !placed.queues.is_empty());
        let names = known.map(|placed| placed.queues.iter().map(|queue| format!("{} in {}", queue.name, queue.vhost)));
        let unnamed = if is_read { "no queue" } else { "what it holds cannot be read" };
        text(names.map_or(unnamed.to_owned(), |names| names.collect::<Vec<_>>().join(", ")), Vec::new())
    }
}

fn messages_text(queue: &QueueInventory) -> String {
    match queue.unreadable {
        0 => format!("{} messages", queue.messages),
        lost => format!("{} messages, and {lost} whose contents cannot be read", queue.messages),
    }
}

fn identity_text(found: &Inspection) -> String {
    let Some(bytes) = &found.identity else { return "no identity: no member has started here".to_owned() };
    match Identity::decode(bytes) {
        Err(error) => error.to_string(),
        Ok(identity) => match &identity.membership {
            None => format!("member {}, in no cluster yet", identity.uuid),
            Some(membership) => format!(
                "member {} (Raft id {}) of cluster {}, epoch {}",
                identity.uuid, membership.member.0, membership.cluster_id, membership.cluster_epoch
            ),
        },
    }
}

fn mib(bytes: u64) -> String {
    match bytes {
        0..1024 => format!("{bytes} B"),
        1024..1_048_576 => format!("{:.1} KiB", bytes as f64 / 1024.0),
        _ => format!("{:.1} MiB", bytes as f64 / 1_048_576.0),
    }
}

fn as_text(dir: &Path, looked: &JournalReport) -> String {
    let found = &looked.journal;
    let mut out = String::new();
    let mut line = |text: String| {
        let _ = writeln!(out, "{text}");
    };
    line(format!("{}: {}", dir.display(), identity_text(found)));
    let size = found.segments.iter().map(|segment| segment.size_bytes).sum();
    let live = found.segments.iter().map(|segment| segment.live_bytes).sum();
    line(format!("\n{} segments, {}, of which about {} are live", found.segments.len(), mib(size), mib(live)));
    found.segments.iter().for_each(|segment| line(segment_line(segment)));
    line(format!("\n{} groups", found.groups.len()));
    looked.groups().flat_map(|(group, text)| group_lines(group, &text)).for_each(&mut line);
    match found.findings.is_empty() && !looked.is_damaged() {
        true => line("\nnothing unusual was found".to_owned()),
        false => line("\nfindings".to_owned()),
    }
    found.findings.iter().for_each(|finding| line(format!("  {finding}")));
    if looked.is_damaged() {
        line(format!("DAMAGED: {}", looked.damage()));
    }
    out
}

fn segment_line(segment: &SegmentReport) -> String {
    let SegmentReport { file, size_bytes, batches: (first, last), live_entries, live_bodies, live_bytes, .. } = segment;
    let state = match (segment.is_open, segment.has_footer) {
        (_, true) => "sealed",
        (true, false) => "open",
        (false, false) => "full, not sealed yet",
    };
    format!(
        "  {file}: {state}, {}, batches {first} to {last}, live: {live_entries} log entries and {live_bodies} bodies, \
         about {}",
        mib(*size_bytes),
        mib(*live_bytes)
    )
}

fn group_lines(group: &RecoveredGroup, text: &GroupText) -> Vec<String> {
    let mut lines = vec![format!("  {}: {}", group.key, text.holds)];
    let state = group.hard_state.map_or("no term or vote".to_owned(), |state| {
        let vote = if state.vote == 0 { "no vote".to_owned() } else { format!("vote for {}", state.vote) };
        format!("term {}, {vote}, committed to {}", state.term, state.commit)
    });
    let checkpoint = group.checkpoint.as_ref().map_or("no checkpoint".to_owned(), |checkpoint| {
        format!("checkpoint at {}, {}", checkpoint.index, mib(checkpoint.machine.len() as u64))
    });
    lines.push(format!("    {state}; {checkpoint}"));
    let log = match (group.entries.first(), group.entries.last()) {
        (Some(first), Some(last)) => {
            format!("{} entries, {} to {} (term {})", group.entries.len(), first.index, last.index, last.term)
        }
        _ => "no entries".to_owned(),
    };
    lines.push(format!("    log after {}: {log}; {} bodies below", group.compacted, group.bodies.len()));
    let consequence = if text.is_partial { "is not complete yet" } else { "cannot be used as it is" };
    lines.extend(text.problem.as_ref().map(|problem| format!("    {consequence}: {problem}")));
    if let Some(corruption) = &group.corruption {
        lines.push(format!("    DAMAGED: {}{}", corruption.why, lost(corruption)));
    }
    lines
}

fn lost(corruption: &Corruption) -> String {
    let mut lost = Vec::new();
    let range = |range: &std::ops::RangeInclusive<u64>| format!("{} to {}", range.start(), range.end());
    if !corruption.missing.is_empty() {
        lost.push(format!("entries {}", corruption.missing.iter().map(range).collect::<Vec<_>>().join(", ")));
    }
    let parts = [
        (corruption.hard_state, "term and vote"),
        (corruption.checkpoint, "the checkpoint"),
        (corruption.unknown, "unidentifiable records"),
    ];
    lost.extend(parts.into_iter().filter(|(is_lost, _)| *is_lost).map(|(_, what)| what.to_owned()));
    if lost.is_empty() { String::new() } else { format!("; lost: {}", lost.join("; ")) }
}

fn as_json(dir: &Path, looked: &JournalReport) -> Value {
    let found = &looked.journal;
    let segment = |segment: &SegmentReport| {
        json!({
            "file": segment.file, "open": segment.is_open, "sealed": segment.has_footer,
            "sizeBytes": segment.size_bytes, "firstBatch": segment.batches.0, "lastBatch": segment.batches.1,
            "liveEntries": segment.live_entries, "liveBodies": segment.live_bodies, "liveBytes": segment.live_bytes,
        })
    };
    let group = |(group, text): (&RecoveredGroup, GroupText)| {
        json!({
            "group": group.key.group,
            "incarnation": {
                "counter": group.key.incarnation.counter,
                "nonce": format!("{:016x}", group.key.incarnation.nonce),
            },
            "holds": text.holds,
            "queues": text.queues.iter().map(|queue| {
                json!({
                    "vhost": queue.vhost, "name": queue.name, "messages": queue.messages,
                    "unreadable": queue.unreadable,
                })
            }).collect::<Vec<_>>(),
            "trouble": text.problem,
            "hardState": group.hard_state.map(|state| {
                json!({"term": state.term, "vote": state.vote, "commit": state.commit})
            }),
            "checkpoint": group.checkpoint.as_ref().map(|checkpoint| {
                json!({"index": checkpoint.index, "term": checkpoint.term, "sizeBytes": checkpoint.machine.len()})
            }),
            "compacted": group.compacted,
            "firstEntry": group.entries.first().map(|entry| entry.index),
            "lastEntry": group.entries.last().map(|entry| entry.index),
            "entries": group.entries.len(),
            "bodies": group.bodies.len(),
            "damage": group.corruption.as_ref().map(|corruption| format!("{}{}", corruption.why, lost(corruption))),
        })
    };
    json!({
        "directory": dir.display().to_string(),
        "identity": identity_text(found),
        "damaged": looked.is_damaged(),
        "segments": found.segments.iter().map(segment).collect::<Vec<_>>(),
        "groups": looked.groups().map(group).collect::<Vec<_>>(),
        "findings": found.findings.iter().map(ToString::to_string).collect::<Vec<_>>(),
    })
}
