//! `holdfast-broker restore queue|vhost`: restores one queue, or a virtual host with all its queues, from a backup into
//! a running cluster, under a new name. Messages that have already arrived are not sent again, so the command can be
//! repeated after any failure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use holdfast_admin::{AdminClient, CallError, Encoded, StepDone, calls};
use holdfast_engine::backup::{GroupEntry, Manifest, QueueEntry};
use holdfast_engine::restore::{HoldCopy, OpenCopy, OpenQueue, RestoreError, some_queues, usable};
use holdfast_journal::RealFileSystem;
use holdfast_member::admin::in_place::name_trouble;
use holdfast_member::backup::hold_dirs::{hold_in, member_of, read_manifest};
use holdfast_member::failure::{ExitKind, Failure};
use holdfast_queue::ids::QueueId;
use holdfast_queue::in_place::{RestoreStep, RestoreTarget};
use holdfast_queue::meta::{MetaMachine, Placement, Vhost};
use rustls::ClientConfig;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::backup::push::{AccessArgs, Attempts, SEE_THE_ADDRESS, admin_address};
use crate::backup::restore::Format;

/// Approximate size of the messages in one step.
const STEP_BYTES: usize = 256 << 10;
/// A step without an answer for this long is repeated. Members answer within ten seconds.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Time between two attempts.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// The id of no restore: an argument of a command cannot contain this character.
const ID_OF_NONE: &str = "\0";
/// How often the progress is printed.
const TELL_EVERY: Duration = Duration::from_secs(2);

/// Arguments of both commands.
#[derive(Debug, Args)]
pub struct SourceArgs {
    /// The backup's manifest.json.
    #[arg(long, value_name = "FILE")]
    manifest: PathBuf,
    /// The SHA-256 of the manifest, as returned with the barrier.
    #[arg(long, value_name = "HEX")]
    manifest_sha256: Option<String>,
    /// A copy of a member's data directory, or of its hold.
    #[arg(long = "from", value_name = "DIR", required = true)]
    from: Vec<PathBuf>,
    /// All members whose copies are read, if several commands share this restore. Each queue is sent by one of these
    /// commands. Default: the members of the given copies.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    copies: Vec<String>,
    /// The name of the restore. A repeated command continues the restore of the same name. Default: made from the
    /// backup, the name in the backup and the new name.
    #[arg(long, value_name = "NAME")]
    id: Option<String>,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// The format of the result.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
    /// Also write the result to this file, as JSON. In a pod, /dev/termination-log shows it in the pod's status.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

/// How to reach the running cluster.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// The admin API of a member of the cluster. Can be given several times: if one does not answer, the next is used.
    #[arg(long = "to", value_name = "https://HOST:PORT", required = true)]
    to: Vec<String>,
    #[command(flatten)]
    access: AccessArgs,
}

/// `restore queue`.
#[derive(Debug, Args)]
pub struct QueueArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The virtual host of the queue in the backup.
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    /// The name of the queue in the backup.
    #[arg(long, value_name = "NAME")]
    queue: String,
    /// The existing virtual host to restore to. Default: the value of --vhost.
    #[arg(long, value_name = "NAME")]
    new_vhost: Option<String>,
    /// The new name of the queue, which must not be in use.
    #[arg(long, value_name = "NAME")]
    new_name: String,
}

/// `restore vhost`.
#[derive(Debug, Args)]
pub struct VhostArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The name of the virtual host in the backup.
    #[arg(long, value_name = "NAME")]
    vhost: String,
    /// The new name of the virtual host, which must not be in use.
    #[arg(long, value_name = "NAME")]
    new_name: String,
}

/// `restore abandon`.
#[derive(Debug, Args)]
pub struct AbandonArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// The virtual host that is being restored, or that has the queue.
    #[arg(long, value_name = "NAME")]
    vhost: String,
    /// The queue that is being restored. Default: the virtual host itself.
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// Only abandon the restore with this name.
    #[arg(long, value_name = "NAME")]
    id: Option<String>,
}

/// A queue of the backup, and its new name.
struct Wanted<'a> {
    group: &'a GroupEntry,
    queue: &'a QueueEntry,
    target: RestoreTarget,
}

/// What this command has restored.
#[derive(Default)]
struct Brought {
    queues: u64,
    messages: u64,
}

/// Restores a queue.
///
/// # Errors
/// The copy is damaged or does not have the queue (exit code 65), the cluster cannot be reached within `--patience`
/// (69), or it refuses (78).
pub async fn restore_queue(args: &QueueArgs) -> Result<(), Failure> {
    let new_vhost = args.new_vhost.clone().unwrap_or_else(|| args.vhost.clone());
    check_name("--new-vhost", &new_vhost)?;
    check_name("--new-name", &args.new_name)?;
    let (manifest, mut loader) = Loader::new(&args.source)?;
    let names = format!("{}/{} as {new_vhost}/{}", args.vhost, args.queue, args.new_name);
    let id = args.source.id.clone().unwrap_or_else(|| format!("{}: queue {names}", manifest.id));
    let all = manifest.groups.iter().flat_map(|group| group.state.queues.iter().map(move |queue| (group, queue)));
    let found = all.clone().find(|(_, queue)| queue.vhost == args.vhost && queue.name == args.queue);
    let (group, queue) = found.ok_or_else(|| {
        let problem = format!("backup {} has no queue '{}' in vhost '{}'", manifest.id, args.queue, args.vhost);
        Failure::new(ExitKind::Data, problem, format!("it has {}", some_queues(&manifest)))
    })?;
    let target = RestoreTarget { vhost: new_vhost, name: args.new_name.clone(), id };
    let wanted = vec![Wanted { group, queue, target }];
    let metadata = loader.metadata(&manifest)?;
    if let Some(meta) = &metadata {
        loader.begin(meta, &wanted).await?;
    }
    loader.bring(&wanted).await?;
    loader.end(&args.source, &manifest);
    Ok(())
}

/// Restores a virtual host.
///
/// # Errors
/// The same as [`restore_queue`].
pub async fn restore_vhost(args: &VhostArgs) -> Result<(), Failure> {
    check_name("--new-name", &args.new_name)?;
    let (manifest, mut loader) = Loader::new(&args.source)?;
    let names = format!("{} as {}", args.vhost, args.new_name);
    let id = args.source.id.clone().unwrap_or_else(|| format!("{}: vhost {names}", manifest.id));
    let target = |name: &str| RestoreTarget { vhost: args.new_name.clone(), name: name.to_owned(), id: id.clone() };
    let prefix = format!("{}/", args.vhost);
    if let Some(lacking) = manifest.missing.iter().flat_map(|group| &group.queues).find(|it| it.starts_with(&prefix)) {
        let problem = format!("backup {} was made without queue {lacking}", manifest.id);
        return Err(Failure::new(
            ExitKind::Data,
            problem,
            "restore the other queues one by one, or use another backup",
        ));
    }
    let all = manifest.groups.iter().flat_map(|group| group.state.queues.iter().map(move |queue| (group, queue)));
    let wanted: Vec<Wanted<'_>> = all
        .filter(|(_, queue)| queue.vhost == args.vhost)
        .map(|(group, queue)| Wanted { group, queue, target: target(&queue.name) })
        .collect();
    let metadata = loader.metadata(&manifest)?;
    let content = metadata.as_ref().map(|meta| vhost_of(meta, &args.vhost, &manifest)).transpose()?;
    if let (Some(meta), Some(content)) = (&metadata, &content) {
        loader.step(&RestoreStep::BeginVhost { target: target(""), content: content.clone() }, false).await?;
        loader.begin(meta, &wanted).await?;
    }
    loader.bring(&wanted).await?;
    if let Some(content) = content {
        // Waits for all queues, since other commands may still be sending the messages of some of them.
        for one in &wanted {
            loader.wait_for(one).await?;
        }
        loader.step(&RestoreStep::CompleteVhost { target: target(""), content }, false).await?;
    }
    loader.end(&args.source, &manifest);
    Ok(())
}

fn check_name(option: &str, name: &str) -> Result<(), Failure> {
    match name_trouble(name) {
        None => Ok(()),
        Some(why) => Err(Failure::new(ExitKind::Config, format!("{option}: {why}"), "give another name")),
    }
}

/// Deletes what an incomplete restore has left.
///
/// # Errors
/// The cluster cannot be reached within `--patience` (exit code 69), or refuses because the restore is complete (78).
pub async fn abandon(args: &AbandonArgs) -> Result<(), Failure> {
    let mut loader = Loader::of(&args.cluster, BTreeMap::new(), BTreeSet::new())?;
    let what = match &args.queue {
        Some(queue) => format!("queue '{queue}' in vhost '{}'", args.vhost),
        None => format!("vhost '{}'", args.vhost),
    };
    match loader.take_out(args).await? {
        true => println!("what was restored of {what} is taken out"),
        false => println!("nothing was done: no restore of {what} is under way"),
    }
    Ok(())
}

/// The definition of the virtual host, without its queues.
fn vhost_of(meta: &MetaMachine, name: &str, manifest: &Manifest) -> Result<Vhost, Failure> {
    let mut found = meta.vhost(name).cloned().ok_or_else(|| {
        let known: Vec<&str> = meta.vhosts().map(|(name, _)| name).take(20).collect();
        let problem = format!("backup {} has no vhost '{name}'", manifest.id);
        Failure::new(ExitKind::Data, problem, format!("it has {}", known.join(", ")))
    })?;
    found.queues.clear();
    Ok(found)
}

fn damaged(error: RestoreError) -> Failure {
    Failure::new(ExitKind::Data, error.to_string(), "use the copy of another member; what was sent is whole")
}

/// The member whose copy is read for a group.
fn reader_of<'a>(group: &'a GroupEntry, copies: &BTreeSet<String>) -> Option<&'a str> {
    group.holders.iter().map(String::as_str).find(|holder| copies.contains(*holder))
}

struct Loader {
    /// The given copies, by member.
    own: BTreeMap<String, OpenCopy<RealFileSystem>>,
    /// All members whose copies are read, by this command or others.
    copies: BTreeSet<String>,
    to: Vec<(String, u16)>,
    /// Index in `to` of the member that gets the requests.
    at: usize,
    tls: Arc<ClientConfig>,
    token: Option<u64>,
    attempts: Attempts,
    began: Instant,
    told: Option<Instant>,
    brought: Brought,
}

impl Loader {
    fn new(args: &SourceArgs) -> Result<(Manifest, Self), Failure> {
        let (manifest, _) = read_manifest(&args.manifest, args.manifest_sha256.as_deref())?;
        usable(&manifest).map_err(damaged)?;
        let mut own = BTreeMap::new();
        for dir in &args.from {
            let files = hold_in(dir, &manifest)?;
            let member = member_of(&manifest, None, &files)?.name.clone();
            let copy = OpenCopy::open(&manifest, HoldCopy { member: member.clone(), files }).map_err(damaged)?;
            own.insert(member, copy);
        }
        let copies = match args.copies.as_slice() {
            [] => own.keys().cloned().collect(),
            named => named.iter().cloned().collect(),
        };
        Ok((manifest, Self::of(&args.cluster, own, copies)?))
    }

    fn of(
        args: &ClusterArgs,
        own: BTreeMap<String, OpenCopy<RealFileSystem>>,
        copies: BTreeSet<String>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            own,
            copies,
            to: args.to.iter().map(|url| admin_address(url)).collect::<Result<_, _>>()?,
            at: 0,
            tls: args.access.tls()?,
            token: args.access.token,
            attempts: args.access.attempts(),
            began: Instant::now(),
            told: None,
            brought: Brought::default(),
        })
    }

    /// Reads the metadata of the backup. Returns `None` if another command has to read them.
    fn metadata(&mut self, manifest: &Manifest) -> Result<Option<MetaMachine>, Failure> {
        let group = &manifest.groups[0];
        let reader = reader_of(group, &self.copies).ok_or_else(|| self.unheld(group, "the metadata (group 0)"))?;
        let Some(copy) = self.own.get_mut(reader) else { return Ok(None) };
        copy.metadata(group).map(Some).map_err(damaged)
    }

    fn unheld(&self, group: &GroupEntry, what: &str) -> Failure {
        let copies: Vec<&str> = self.copies.iter().map(String::as_str).collect();
        let problem = format!("none of the copies of {} has {what}", copies.join(", "));
        Failure::new(ExitKind::Data, problem, format!("it takes that of {}", group.holders.join(" or ")))
    }

    /// Creates the queues. Clients cannot use them yet.
    async fn begin(&mut self, meta: &MetaMachine, wanted: &[Wanted<'_>]) -> Result<(), Failure> {
        for Wanted { group, queue, target } in wanted {
            let info = meta.queue(QueueId(queue.id));
            let is_it =
                |placement| matches!(placement, Placement::Replicated { group: at } if at.0 == group.place.group);
            let Some(info) = info.filter(|info| is_it(info.placement)) else {
                let problem = format!("queue '{}' in vhost '{}' was being deleted at the cut", queue.name, queue.vhost);
                return Err(Failure::new(ExitKind::Data, problem, "use another backup"));
            };
            let in_part = |name: &str| meta.restoring(&queue.vhost, name).is_some_and(|mark| !mark.complete);
            if in_part(&queue.name) || in_part("") {
                let what = format!("queue '{}' in vhost '{}'", queue.name, queue.vhost);
                let problem = format!("{what} was itself being restored at the cut, and is there in part");
                return Err(Failure::new(ExitKind::Data, problem, "use another backup, or restore other queues"));
            }
            let (target, arguments) = (target.clone(), info.arguments.clone());
            self.step(&RestoreStep::BeginQueue { target, auto_delete: info.auto_delete, arguments }, false).await?;
        }
        Ok(())
    }

    /// Sends the messages of the queues that this command is responsible for.
    async fn bring(&mut self, wanted: &[Wanted<'_>]) -> Result<(), Failure> {
        for one in wanted {
            let what = || format!("queue '{}' in vhost '{}'", one.queue.name, one.queue.vhost);
            let reader = reader_of(one.group, &self.copies).ok_or_else(|| self.unheld(one.group, &what()))?;
            let Some(copy) = self.own.get_mut(reader) else { continue };
            let place = one.group.state.queues.iter().position(|queue| queue.id == one.queue.id).unwrap_or_default();
            let mut open = copy.queues(one.group).map_err(damaged)?;
            self.fill(one, open.swap_remove(place)).await?;
            self.brought.queues += 1;
            self.brought.messages += one.queue.messages;
        }
        Ok(())
    }

    async fn fill(&mut self, one: &Wanted<'_>, mut queue: OpenQueue<RealFileSystem>) -> Result<(), Failure> {
        let (target, total) = (&one.target, queue.len());
        let mut last = Instant::now();
        self.told = None;
        'asked: loop {
            let answer = self.step(&RestoreStep::Progress { target: target.clone() }, true).await?;
            let mut there = answer.messages.unwrap_or_default();
            while answer.complete != Some(true) && there < total {
                let messages = queue.read(there, STEP_BYTES).map_err(damaged)?;
                let step = RestoreStep::Messages { target: target.clone(), first: there, messages };
                match self.once(&step, true).await {
                    Ok(answer) if answer.complete == Some(true) => break,
                    Ok(answer) => there = answer.messages.unwrap_or_default(),
                    Err(Trouble::Refused(failure)) => return Err(failure),
                    Err(Trouble::Passing(why)) if last.elapsed() >= self.attempts.patience => {
                        return Err(self.out_of_patience(&why));
                    }
                    // Before the next attempt, another member is asked how much was stored.
                    Err(Trouble::Passing(why)) => {
                        self.attempts.failed(&why);
                        sleep(RETRY_EVERY).await;
                        continue 'asked;
                    }
                }
                last = Instant::now();
                self.tell(target, there, total);
            }
            if answer.complete != Some(true) {
                self.step(&RestoreStep::CompleteQueue { target: target.clone(), messages: total }, true).await?;
            }
            return Ok(());
        }
    }

    async fn wait_for(&mut self, one: &Wanted<'_>) -> Result<(), Failure> {
        let (mut last, mut seen) = (Instant::now(), None);
        loop {
            let answer = self.step(&RestoreStep::Progress { target: one.target.clone() }, true).await?;
            if answer.complete == Some(true) {
                return Ok(());
            }
            let there = answer.messages;
            if seen != there {
                (last, seen) = (Instant::now(), there);
            }
            if last.elapsed() >= self.attempts.patience {
                let why = format!("queue '{}' does not get on, which another loader brings", one.target.name);
                return Err(self.out_of_patience(&why));
            }
            sleep(RETRY_EVERY).await;
        }
    }

    fn tell(&mut self, target: &RestoreTarget, there: u64, total: u64) {
        if self.told.is_none_or(|at| at.elapsed() >= TELL_EVERY) {
            println!("queue '{}' in vhost '{}': {there} of {total} messages", target.name, target.vhost);
            self.told = Some(Instant::now());
        }
    }

    fn end(&self, args: &SourceArgs, manifest: &Manifest) {
        let Brought { queues, messages } = &self.brought;
        let seconds = self.began.elapsed().as_secs_f64();
        let result = json!({ "backup": manifest.id, "queues": queues, "messages": messages, "seconds": seconds });
        // The restore is complete, even if the result cannot be written.
        if let Some(path) = &args.result
            && let Err(error) = std::fs::write(path, result.to_string())
        {
            eprintln!("the result cannot be written to {}: {error}", path.display());
        }
        match args.output {
            Format::Json => println!("{result}"),
            Format::Text => println!(
                "{queues} queues with {messages} messages of backup {} are there, after {seconds:.1} s",
                manifest.id
            ),
        }
    }

    fn out_of_patience(&self, why: &str) -> Failure {
        let problem = format!("nothing got on for {} seconds: {why}", self.attempts.patience.as_secs());
        Failure::new(ExitKind::Unavailable, problem, SEE_THE_ADDRESS)
    }

    /// Sends a step until it is answered. `begun_elsewhere`: another command creates the target, which may not exist
    /// yet.
    async fn step(&mut self, step: &RestoreStep, begun_elsewhere: bool) -> Result<StepDone, Failure> {
        self.answer(step, begun_elsewhere).await?
    }

    /// Deletes what an incomplete restore has left. Returns false if there was nothing.
    async fn take_out(&mut self, args: &AbandonArgs) -> Result<bool, Failure> {
        let step = |id: &str| {
            let (vhost, name) = (args.vhost.clone(), args.queue.clone().unwrap_or_default());
            RestoreStep::Abandon { target: RestoreTarget { vhost, name, id: id.to_owned() } }
        };
        // Find out whether any restore has created the target: if so, the cluster refuses this step, which otherwise
        // does nothing. A majority decides on the step. A question about the progress would be answered by a single
        // member, which might not know of the restore yet.
        if self.answer(&step(ID_OF_NONE), false).await?.is_ok() {
            return Ok(false);
        }
        self.step(&step(args.id.as_deref().unwrap_or_default()), false).await?;
        Ok(true)
    }

    /// Sends a step until the cluster accepts or refuses it.
    async fn answer(
        &mut self,
        step: &RestoreStep,
        begun_elsewhere: bool,
    ) -> Result<Result<StepDone, Failure>, Failure> {
        let until = Instant::now() + self.attempts.patience;
        loop {
            match self.once(step, begun_elsewhere).await {
                Ok(answer) => return Ok(Ok(answer)),
                Err(Trouble::Refused(failure)) => return Ok(Err(failure)),
                Err(Trouble::Passing(why)) if Instant::now() >= until => return Err(self.out_of_patience(&why)),
                Err(Trouble::Passing(why)) => {
                    self.attempts.failed(&why);
                    sleep(RETRY_EVERY).await;
                }
            }
        }
    }

    /// Sends a step to one member. After a failure the next call uses the next member.
    async fn once(&mut self, step: &RestoreStep, begun_elsewhere: bool) -> Result<StepDone, Trouble> {
        let (host, port) = self.to[self.at].clone();
        let passing = |why: String| Trouble::Passing(format!("{host}:{port}: {why}"));
        let client = AdminClient::of_host(&host, port, self.tls.clone()).with_token(self.token);
        let outcome = client.ask(calls::RestoreInPlace { body: Encoded(step.to_bytes()) }, ANSWER_WITHIN).await;
        let refused = |error: &str, hint: &str| {
            let remedy = if hint.is_empty() { "see the cluster; nothing else was changed" } else { hint };
            Trouble::Refused(Failure::new(ExitKind::Config, format!("the cluster refuses: {error}"), remedy))
        };
        let trouble = match outcome {
            Ok(answer) => return Ok(answer),
            Err(CallError::Refused { status: 404, error, .. }) if begun_elsewhere => passing(error),
            Err(CallError::Refused { status, error, hint }) if status < 500 => refused(&error, &hint),
            Err(error) => passing(error.to_string()),
        };
        self.at = (self.at + 1) % self.to.len();
        Err(trouble)
    }
}

/// Why a step failed.
enum Trouble {
    /// The step may succeed later, or with another member.
    Passing(String),
    Refused(Failure),
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use axum::http::StatusCode;
    use axum::{Json, Router, routing::post};
    use clap::FromArgMatches;
    use hyper::body::Bytes;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use holdfast_member::security::authority::Authority;
    use holdfast_member::security::tls::Certificates;

    /// A member that has not heard of any restore yet, in a cluster with an incomplete restore.
    async fn late_member(listener: TcpListener, certificates: Certificates) {
        let restore = Arc::new(Mutex::new(Some("nightly".to_owned())));
        let answer = move |body: Bytes| async move {
            let mut restore = restore.lock().unwrap();
            let refused = |status, error: &str| (status, Json(json!({ "error": error, "hint": "" })));
            match RestoreStep::from_bytes(&body).unwrap() {
                RestoreStep::Abandon { target } => match restore.as_ref() {
                    Some(id) if !target.id.is_empty() && target.id != *id => {
                        refused(StatusCode::BAD_REQUEST, "it exists already, and not by this restore")
                    }
                    _ => {
                        *restore = None;
                        (StatusCode::OK, Json(json!({})))
                    }
                },
                _ => refused(StatusCode::NOT_FOUND, "no restore has begun"),
            }
        };
        let tls = certificates.server_for_members(None).unwrap();
        let acceptor = Box::new(move || TlsAcceptor::from(tls.clone()));
        let router = Router::new().route("/v1/restore-in-place", post(answer));
        holdfast_member::network::http_server::serve(listener, Some(acceptor), router, 10).await;
    }

    /// Regression: the command deleted the queue, and said that nothing was done.
    #[tokio::test]
    async fn an_abandoned_restore_is_reported_even_by_a_late_member() {
        let dir = tempfile::tempdir().unwrap();
        let files = Authority::load_or_create(dir.path()).unwrap().issue("member", &["127.0.0.1"]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = format!("https://{}", listener.local_addr().unwrap());
        let member = tokio::spawn(late_member(listener, Certificates::load(&files).unwrap()));
        let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(|path| path.to_str().unwrap());
        let given = ["abandon", "--to", &to, "--ca", ca, "--cert", cert, "--key", key, "--vhost", "/", "--queue", "q"];
        let matches = AbandonArgs::augment_args(clap::Command::new("abandon")).get_matches_from(given);
        let args = AbandonArgs::from_arg_matches(&matches).unwrap();
        let mut loader = Loader::of(&args.cluster, BTreeMap::new(), BTreeSet::new()).unwrap();
        assert!(loader.take_out(&args).await.unwrap(), "it was there");
        assert!(!loader.take_out(&args).await.unwrap(), "it is gone");
        member.abort();
    }
}
