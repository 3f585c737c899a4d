//! `holdfast-broker recover survey|plan|apply`: recovers a cluster from the remaining disks after a permanent loss of
//! quorum.
//!
//! For the plan and why it is safe see [`holdfast_recovery::forced_recovery`].

use std::fmt::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use holdfast_admin::OffsetGap;
use holdfast_recovery::forced_recovery::{FoundCopy, GroupPlan, Outcome, Plan, PlanError, QueueInventory, Role};
use holdfast_server::clock_and_randomness::{random_u64, utc};
use holdfast_server::config::utf8_utf16_decoding;
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::quorum_loss_recovery::force_recover_data_dirs::{DirInventory, OLD_JOURNAL, StoppedDir};
use holdfast_server::quorum_loss_recovery::forced_recovery_plan::{HashedPlan, nonce_of};
use serde_json::{Value, json};

use crate::offset_gap_option::OffsetGapArgs;
use crate::printing::{self, say};
use crate::recovery::queues::{RecoverQueuesCommand, recover_queues};

/// The subcommands of `recover`.
#[derive(Debug, Subcommand)]
pub enum RecoverCommand {
    /// Print, as JSON, the state of each Raft group in a stopped member's data directory, to plan a recovery elsewhere.
    Survey {
        /// The data directory (dataDir in the member's configuration).
        dir: PathBuf,
    },
    /// Print what a recovery from these disks would do, and what would be lost. Changes nothing. Exits with code 1 if a
    /// recovery is needed.
    Plan(RecoverArgs),
    /// Apply a plan: the members of these disks continue in a new epoch of the cluster, and all others are rejected.
    Apply {
        #[command(flatten)]
        args: RecoverArgs,
        /// The hash that `plan` has printed. If the disks lead to another plan now, nothing is changed.
        #[arg(long, value_name = "HASH")]
        plan_hash: String,
        /// A number that identifies this recovery, the same for all of its parts. Default: random, or derived from the
        /// plan if some of its disks are elsewhere, so that the command uses the same number in all places.
        #[arg(long, value_name = "HEX", value_parser = parse_hex)]
        nonce: Option<u64>,
        #[command(flatten)]
        gap: OffsetGapArgs,
    },
    /// In a running cluster, recover individual queues that have lost quorum.
    Queues {
        #[command(subcommand)]
        command: RecoverQueuesCommand,
    },
}

/// The remaining disks.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The data directory of a stopped member. Give all that remain.
    #[arg(long = "data-dir", value_name = "DIR", required = true)]
    data_dirs: Vec<PathBuf>,
    /// The output of `recover survey` for a disk that is elsewhere.
    #[arg(long = "survey", value_name = "FILE")]
    surveys: Vec<PathBuf>,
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

fn parse_hex(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|error| error.to_string())
}

/// Runs the command. Returns false if a plan says that a recovery is needed.
pub fn recover(command: &RecoverCommand) -> Result<bool, Failure> {
    match command {
        RecoverCommand::Queues { command } => recover_queues(command),
        RecoverCommand::Survey { dir } => {
            let stopped = StoppedDir::open_to_read(dir)?.ok_or_else(|| nothing_there(dir))?;
            say!("{}", to_json(&stopped.dir_inventory)?);
            Ok(true)
        }
        RecoverCommand::Plan(args) => {
            let planned = Planned::make(args, None)?;
            match args.output {
                Format::Json => say!("{:#}", planned.as_json()),
                Format::Text => printing::print(planned.as_text(args)),
            }
            Ok(!planned.made.plan.is_needed)
        }
        RecoverCommand::Apply { args, plan_hash, nonce, gap } => {
            let planned = Planned::make(args, Some(plan_hash))?;
            let applied = planned.apply(plan_hash, *nonce, gap.with_warning())?;
            match args.output {
                Format::Json => say!("{:#}", applied.as_json(&planned)),
                Format::Text => printing::print(applied.as_text(&planned)),
            }
            Ok(true)
        }
    }
}

fn nothing_there(dir: &Path) -> Failure {
    Failure::new(
        ExitKind::Data,
        format!("{} belongs to no cluster: there is nothing in it to recover", dir.display()),
        "leave it out; a member with an empty directory rejoins automatically",
    )
}

fn to_json<T: serde::Serialize>(value: &T) -> Result<String, Failure> {
    serde_json::to_string(value)
        .map_err(|error| Failure::new(ExitKind::Internal, format!("cannot be written as JSON: {error}"), "report it"))
}

/// A plan, and the directories that it was made from.
struct Planned {
    made: HashedPlan,
    dirs: Vec<StoppedDir>,
    /// The nonce of the recovery, if one of the disks or inventories shows that it was already begun.
    begun_under: Option<u64>,
    /// Directories of members that have not joined a cluster.
    blank: Vec<PathBuf>,
}

impl Planned {
    /// `begun` is the hash of the plan to carry out. An earlier attempt may already have recovered some of the
    /// directories with this plan.
    fn make(args: &RecoverArgs, begun: Option<&str>) -> Result<Self, Failure> {
        let (mut dirs, mut blank) = (Vec::new(), Vec::new());
        let open = if begun.is_some() { StoppedDir::open } else { StoppedDir::open_to_read };
        for path in &args.data_dirs {
            match open(path)? {
                Some(dir) => dirs.push(dir),
                None => blank.push(path.clone()),
            }
        }
        let mut found: Vec<DirInventory> = dirs.iter().map(|dir| dir.dir_inventory.clone()).collect();
        for path in &args.surveys {
            found.push(read_inventory(path)?);
        }
        let made = HashedPlan::make(&found, begun).map_err(no_plan)?;
        let begun_under = found.iter().find_map(|one| Some(one.made_by(&made.begun_as)?.nonce));
        Ok(Self { made, dirs, begun_under, blank })
    }

    fn goes_on(&self, dir: &StoppedDir) -> bool {
        self.made.plan.parts().any(|uuid| uuid == dir.dir_inventory.survey.uuid)
    }

    fn apply(&self, plan_hash: &str, nonce: Option<u64>, gap: Option<OffsetGap>) -> Result<Applied, Failure> {
        let HashedPlan { plan, hash, .. } = &self.made;
        if hash != plan_hash {
            return Err(Failure::new(
                ExitKind::Data,
                format!("the plan for these disks is {hash}, not {plan_hash}: nothing was changed"),
                "read what `holdfast-broker recover plan` says now, and apply that if it is what you want",
            ));
        }
        if !plan.is_needed {
            return Ok(Applied::default());
        }
        let done = |uuid: &str| self.dirs.iter().any(|dir| dir.dir_inventory.survey.uuid == uuid);
        let elsewhere = plan.disks.iter().filter(|disk| disk.role == Role::GoesOn && !done(&disk.uuid));
        let elsewhere: Vec<String> = elsewhere.map(|disk| name_of(disk.name.as_deref(), disk.member)).collect();
        let nonce = self.nonce(nonce, !elsewhere.is_empty())?;
        let mut todo: Vec<&StoppedDir> = self.dirs.iter().filter(|dir| self.goes_on(dir)).collect();
        // The disk with the metadata comes last. Without the metadata, nothing can be served in the new epoch, so
        // nothing is served before all other parts are done.
        todo.sort_by_key(|dir| dir.dir_inventory.survey.member == plan.metadata().source);
        let dirs = self.prepare(&todo, nonce, gap)?;
        for (dir, side_journal) in todo.iter().zip(&dirs) {
            if let Some(side_journal) = side_journal {
                dir.exchange(side_journal)?;
            }
        }
        let dirs = todo.iter().map(|dir| dir.path().to_path_buf()).zip(dirs).collect();
        Ok(Applied { nonce, elsewhere, dirs })
    }

    /// Builds all new journals before the first one replaces an old one. A lack of space, for example, is thus found
    /// before anything is changed. Returns the path of each new journal, or `None` for a directory that an earlier
    /// attempt has already recovered.
    fn prepare(
        &self,
        dirs: &[&StoppedDir],
        nonce: u64,
        gap: Option<OffsetGap>,
    ) -> Result<Vec<Option<PathBuf>>, Failure> {
        let record = self.made.record(nonce, gap);
        let mut prepared: Vec<Option<PathBuf>> = Vec::new();
        for dir in dirs {
            let side_journal = match dir.dir_inventory.made_by(&self.made.begun_as) {
                Some(_) => Ok(None),
                None => dir.prepare(&self.made.plan, &record).map(Some),
            };
            match side_journal {
                Ok(side_journal) => prepared.push(side_journal),
                Err(failure) => {
                    let made = dirs
                        .iter()
                        .zip(&prepared)
                        .filter_map(|(dir, side_journal)| Some((dir, side_journal.as_ref()?)));
                    made.for_each(|(dir, side_journal)| dir.discard(side_journal));
                    return Err(failure);
                }
            }
        }
        Ok(prepared)
    }

    /// The number that all parts of this recovery share. If all disks are here, it is random: a recovery of copies of
    /// these disks, for example in an exercise, then has another number. If disks are elsewhere, every place must
    /// derive the same number from the plan.
    fn nonce(&self, given: Option<u64>, parts_are_elsewhere: bool) -> Result<u64, Failure> {
        match (self.begun_under, given) {
            (Some(begun), Some(given)) if begun != given => {
                let problem = format!("this recovery was begun under --nonce {begun:016x}, not {given:016x}");
                Err(Failure::new(ExitKind::Config, problem, "give that one"))
            }
            (Some(known), _) | (None, Some(known)) => Ok(known),
            (None, None) if parts_are_elsewhere => Ok(nonce_of(&self.made.hash)),
            (None, None) => {
                random_u64().map_err(|error| Failure::new(ExitKind::Internal, error.to_string(), "try again"))
            }
        }
    }

    fn as_json(&self) -> Value {
        let mut plan = self.made.as_json();
        plan["blank"] = self.blank.iter().map(|path| path.display().to_string()).collect();
        plan
    }

    fn as_text(&self, args: &RecoverArgs) -> String {
        let plan = &self.made.plan;
        let mut out = format!("cluster {}, epoch {}\n\ndisks that are here\n", plan.cluster_id, plan.epoch);
        for disk in &plan.disks {
            let what = match disk.role {
                Role::GoesOn if plan.is_needed => "continues in the new epoch".to_owned(),
                Role::GoesOn => "up to date enough to start".to_owned(),
                Role::Stale => {
                    format!("OUTDATED: of epoch {}; an earlier recovery continued without it; not used", disk.epoch)
                }
                Role::Unknown => "not used: the remaining metadata does not list this member".to_owned(),
            };
            let _ = writeln!(out, "  {}: {what}", name_of(disk.name.as_deref(), disk.member));
        }
        for path in &self.blank {
            let _ = writeln!(out, "  {}: empty; its member joins again", path.display());
        }
        if !plan.absent.is_empty() {
            let _ = writeln!(out, "\nmembers whose disks are not here: {}", plan.absent.join(", "));
        }
        out.push_str("\ngroups\n");
        plan.groups.iter().for_each(|group| out.push_str(&group_in_words(group, plan)));
        out.push_str(&self.what_to_do(args));
        out
    }

    fn what_to_do(&self, args: &RecoverArgs) -> String {
        let plan = &self.made.plan;
        if !plan.is_needed && plan.groups.iter().any(|group| group.outcome == Outcome::Diverged) {
            return "\nA majority of every group is here. Start the members, and run `holdfast-broker discard-diverged` on\n\
                    those with diverged replicas.\n".into();
        }
        if !plan.is_needed {
            return "\nNothing to do: a majority of every group is here. Start the members.\n".into();
        }
        let losing = plan.groups.iter().filter(|group| group.may_lose()).count();
        let loss = match losing {
            0 => "Nothing that was confirmed is lost.".to_owned(),
            1 => {
                "In 1 group confirmed messages are lost, or may be. Kafka transactions, if any, may be torn.".to_owned()
            }
            more => format!(
                "In {more} groups confirmed messages are lost, or may be. Kafka transactions, if any, may be torn."
            ),
        };
        let gone_on = match plan.groups.iter().any(|group| matches!(group.outcome, Outcome::Overtaken { .. })) {
            false => String::new(),
            true => format!(
                "This recovery was begun before, and members that have not applied it have served since. To keep what \
                 they\nhave confirmed, plan again without the disks that it was carried out on, and give those \
                 members empty ones\n(what these held before is in {OLD_JOURNAL}{}). To lose it:\n",
                plan.epoch
            ),
        };
        let absent = match plan.absent.is_empty() {
            true => String::new(),
            false => format!(
                "Make sure that {} never run again on their old disks: a majority of them would keep\nconfirming \
                 messages that this cluster never gets. ",
                plan.absent.join(", ")
            ),
        };
        let dirs: String = args.data_dirs.iter().map(|dir| format!(" --data-dir {}", dir.display())).collect();
        let files: String = args.surveys.iter().map(|file| format!(" --survey {}", file.display())).collect();
        format!(
            "\nRecovery is needed: a majority is not here. {loss}\n{gone_on}{absent}Then:\n\n  holdfast-broker recover apply \
             --plan-hash {}{dirs}{files}\n",
            self.made.hash
        )
    }
}

fn read_inventory(path: &Path) -> Result<DirInventory, Failure> {
    let failure = |error: &dyn std::fmt::Display| {
        let problem = format!("{} is not what `recover survey` prints: {error}", path.display());
        Failure::new(ExitKind::Data, problem, "make it again with `holdfast-broker recover survey DIR`")
    };
    let bytes = std::fs::read(path).map_err(|error| failure(&error))?;
    let text = utf8_utf16_decoding::decode(&bytes).map_err(|error| failure(&error))?;
    serde_json::from_str(&text).map_err(|error| failure(&error))
}

fn no_plan(error: PlanError) -> Failure {
    Failure::new(ExitKind::Data, error.to_string(), format!("{}; nothing was changed", error.remedy()))
}

fn name_of(name: Option<&str>, member: u64) -> String {
    name.map_or_else(|| format!("member {member}"), str::to_owned)
}

fn messages_of(queue: &QueueInventory) -> String {
    match queue.unreadable {
        0 => format!("{} messages", queue.messages),
        unreadable => format!("{} messages; {unreadable} more CANNOT BE READ and are lost", queue.messages),
    }
}

fn copy_in_words(copy: &FoundCopy, name: &str) -> String {
    let why = copy.damage.as_deref().unwrap_or_default();
    let Some(at) = copy.position else {
        return match copy.damage {
            Some(_) => format!("the copy of {name} is damaged, and nothing of it can be used: {why}"),
            None => format!("the copy of {name} has nothing in it yet"),
        };
    };
    let ends = format!("ends with entry {} of term {}, of {}", at.index, at.term, utc(at.stamped_ms));
    match copy.damage {
        None => format!("the copy of {name} {ends}"),
        Some(_) => format!(
            "the copy of {name} is damaged ({} entries of its log and the contents of {} messages cannot be read) and {ends}: {why}",
            copy.unreadable_entries, copy.unreadable_messages
        ),
    }
}

/// Describes what becomes of the group. `until` is the last entry of its best replica, in words. `member` returns the
/// name of a member.
fn outcome_in_words(group: &GroupPlan, until: &str, member: &dyn Fn(u64) -> String) -> String {
    let position = group.position.unwrap_or_default();
    let away: Vec<String> = group.absent.iter().map(|replica| member(replica.member)).collect();
    match &group.outcome {
        Outcome::Whole if group.has_majority => "nothing lost: a majority of its voters is here".to_owned(),
        Outcome::Whole => {
            "nothing lost: no majority is here, but nothing can have been confirmed without those that are".into()
        }
        Outcome::Unborn => "never created: there is nothing to lose".to_owned(),
        Outcome::Unknown => format!(
            "MAY BE LOST: what was confirmed after {until}. The voters that could have confirmed more are not here ({})",
            away.join(", ")
        ),
        Outcome::Behind { committed } => format!(
            "LOST: entries {} to {committed}, which were committed; the best copy that can be used ends with {until}",
            position.index + 1
        ),
        Outcome::Damaged => format!(
            "LOST: what cannot be read of the best copy, which is damaged{}. MAY BE LOST: what was confirmed after {until}",
            match group.unreadable_entries {
                0 => String::new(),
                entries => format!(" ({entries} entries of its log, with the messages that were published in them)"),
            }
        ),
        Outcome::Diverged => format!(
            "MAY BE LOST: what the copy of {} lacks of the others, from which it has diverged",
            member(group.source)
        ),
        Outcome::NoCopy => "LOST: no copy that can be used is here; the queues restart empty".to_owned(),
        Outcome::Deleted => "deleted according to the metadata: not carried over".to_owned(),
        Outcome::Overtaken { by, index } => {
            let beyond =
                group.position.map_or_else(|| "everything".to_owned(), |_| format!("what was confirmed after {until}"));
            format!(
                "MAY BE LOST: {beyond}. {} has advanced to entry {index} since this recovery was begun",
                member(*by)
            )
        }
    }
}

fn group_in_words(group: &GroupPlan, plan: &Plan) -> String {
    let (names, is_needed, is_metadata_whole) = (&plan.names, plan.is_needed, plan.is_metadata_intact());
    let queues: Vec<String> = group
        .queues
        .iter()
        .map(|queue| format!("{} in {} ({})", queue.name, queue.vhost, messages_of(queue)))
        .collect();
    let what = match (group.group, queues.is_empty()) {
        (0, _) => "the cluster's metadata".to_owned(),
        (_, true) => "no queue that the metadata knows".to_owned(),
        _ => queues.join(", "),
    };
    let mut out = format!("  {}: {what}\n", group.group);
    let member = |id: u64| names.get(&id).cloned().unwrap_or_else(|| format!("member {id}"));
    let mut line = |text: String| {
        let _ = writeln!(out, "     {text}");
    };
    let position = group.position.unwrap_or_default();
    let until = format!("entry {} of term {}, of {}", position.index, position.term, utc(position.stamped_ms));
    line(outcome_in_words(group, &until, &member));
    let is_decided = group.group != 0 && group.outcome != Outcome::Deleted && (group.may_lose() || !is_metadata_whole);
    if is_needed && is_decided {
        line(
            match (
                group.needs_manual_decision(false, is_metadata_whole),
                group.needs_manual_decision(true, is_metadata_whole),
            ) {
                (None, None) => "its policy allows automatic recovery".into(),
                (None, Some(_)) => "its policy allows automatic recovery when members have failed".into(),
                (Some(_), None) => "its policy allows automatic recovery when members were stopped".into(),
                (Some(why), Some(_)) => format!("needs manual approval: {why}"),
            },
        );
    }
    if is_needed && group.position.is_some() && group.outcome != Outcome::Deleted {
        line(format!("continues from the copy of {}, which ends with {until}", member(group.source)));
    }
    for copy in &group.copies {
        // The line above already describes the replica from which the group continues. That replica gets a line of its
        // own only if it is damaged.
        let is_told = !is_needed || group.outcome == Outcome::Deleted || copy.member == group.source;
        if copy.damage.is_some() || !is_told {
            line(copy_in_words(copy, &member(copy.member)));
        }
    }
    for queue in &group.adopted {
        line(format!(
            "adopted: {} in {} ({}), which is newer than the metadata: declare it again, which gives it its \
             arguments back, and its bindings",
            queue.name,
            queue.vhost,
            messages_of(queue)
        ));
    }
    out
}

/// The result of `apply`.
#[derive(Default)]
struct Applied {
    nonce: u64,
    /// Recovered directories, and where the old journal of each is kept, or `None` for a directory that an earlier
    /// attempt had already recovered.
    dirs: Vec<(PathBuf, Option<PathBuf>)>,
    /// Members that continue, and whose directories were not given.
    elsewhere: Vec<String>,
}

impl Applied {
    fn as_json(&self, planned: &Planned) -> Value {
        let dir = |(dir, side_journal): &(PathBuf, Option<PathBuf>)| {
            json!({
                "directory": dir.display().to_string(),
                "oldJournal": side_journal.as_ref().map(|side_journal| side_journal.display().to_string()),
            })
        };
        json!({
            "planHash": planned.made.hash,
            "needed": planned.made.plan.is_needed,
            "epoch": if planned.made.plan.is_needed { planned.made.plan.next_epoch() } else { planned.made.plan.epoch },
            "nonce": format!("{:016x}", self.nonce),
            "directories": self.dirs.iter().map(dir).collect::<Vec<_>>(),
            "elsewhere": self.elsewhere,
        })
    }

    fn as_text(&self, planned: &Planned) -> String {
        if !planned.made.plan.is_needed {
            return "nothing was done: a majority of every group is here. Start the members.\n".into();
        }
        let epoch = planned.made.plan.next_epoch();
        let mut out = format!("the cluster is at epoch {epoch}\n");
        for (dir, side_journal) in &self.dirs {
            let _ = match side_journal {
                Some(side_journal) => {
                    writeln!(out, "  {}: done; the old journal is {}", dir.display(), side_journal.display())
                }
                None => writeln!(out, "  {}: was done before", dir.display()),
            };
        }
        if self.elsewhere.is_empty() {
            let _ = writeln!(
                out,
                "Start these members. All others join with empty directories, under their old names; set minClusterEpoch: \
                 {epoch}\nin their configurations, so that none starts on an old disk."
            );
        } else {
            let _ = writeln!(
                out,
                "Not finished: apply the same plan where the disks of {} are, with --nonce {:016x}, before you start any.",
                self.elsewhere.join(", "),
                self.nonce
            );
        }
        out
    }
}
