//! `holdfast-broker restore queue|topic|vhost`: restores a backed-up queue, stream, topic or virtual host into a
//! running cluster, under a new name.
//!
//! The source is a backup or an archive. Messages that are already restored are not sent again, so the command can be
//! repeated after any failure.

use std::path::PathBuf;

use clap::Args;
use holdfast_machines::in_place_restore_types::RestoreTarget;
use holdfast_machines::meta::{MetaMachine, QueueInfo, QueueKindRules, RestoreRule, Vhost, name_in_restored_vhost};
use holdfast_server::admin::restore_in_place::name_problem;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::Value;

use crate::archive::restore_into_running_cluster as from_archive;
use crate::backup::restore::Format;
use crate::backup::restore_client::RestoreClient;
use crate::backup::restore_from_files;
use crate::backup::source_options::OriginArgs;
use crate::cluster_client::{ClusterArgs, small_runtime};
use crate::offset_gap_option::OffsetGapArgs;
use crate::printing::{note, say};

/// With these, the copy of a single queue would empty itself, and send old dead letters to the queues in use.
const NOT_FOR_A_COPY: [&str; 6] = [
    "x-expires",
    "x-message-ttl",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-dead-letter-strategy",
    "x-activemq-dlq",
];

/// Arguments of both commands.
#[derive(Debug, Args)]
pub struct SourceArgs {
    #[command(flatten)]
    pub origin: OriginArgs,
    /// All members whose copies are read, if several commands share this restore. Each queue is sent by one of these
    /// commands. Default: the members of the given copies.
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with = "archive")]
    pub copies: Vec<String>,
    /// Restore only the messages that a failover lost, from the former primary's archive.
    ///
    /// These are the messages that reached a queue after the point from which the successor continued, and were still
    /// in it when the former primary stopped. Those that a consumer acknowledged there are left out, and so are those
    /// that the successor has. One that was dead-lettered in these seconds may be in both. Of a virtual host, only the
    /// queues with such messages are created. `restore lost-messages` appends them to the originals instead.
    #[arg(long, conflicts_with_all = ["manifest", "time", "point", "backup"])]
    pub after_failover: bool,
    /// Scratch directory for data from an archive. It needs space for the messages. Default: the temporary directory.
    #[arg(long, value_name = "DIR", conflicts_with = "manifest")]
    pub work_dir: Option<PathBuf>,
    /// The name of the restore. A repeated command continues the restore of the same name, from an archive at the same
    /// point. Default: made from the backup, the name in the backup, the new name and --offset-gap.
    #[arg(long, value_name = "NAME")]
    pub id: Option<String>,
    #[command(flatten)]
    pub gap: OffsetGapArgs,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The format of the result.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    output: Format,
    /// Also write the result to this file, as JSON. In a pod, /dev/termination-log shows it in the pod's status.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

impl SourceArgs {
    /// `--id`, or its default. A command with another gap is another restore, since it could not change the first one's.
    pub fn restore_name(&self, source: &impl std::fmt::Display, scope: &Scope<'_>) -> String {
        let gap = self.gap.chosen().map(|gap| format!(" with a gap of {}", gap.size())).unwrap_or_default();
        self.id.clone().unwrap_or_else(|| format!("{source}: {}{gap}", scope.names()))
    }

    pub fn report(&self, result: &Value, in_words: &str) {
        // The restore is complete, even if the result cannot be written.
        if let Some(path) = &self.result
            && let Err(error) = std::fs::write(path, result.to_string())
        {
            note!("the result cannot be written to {}: {error}", path.display());
        }
        match self.output {
            Format::Json => say!("{result}"),
            Format::Text => say!("{in_words}"),
        }
    }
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

/// `restore topic`.
#[derive(Debug, Args)]
pub struct TopicArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The virtual host of the topic in the backup.
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    /// The name of the topic, super stream or stream in the backup.
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// The existing virtual host to restore to. Default: the value of --vhost.
    #[arg(long, value_name = "NAME")]
    new_vhost: Option<String>,
    /// The new name, which must not be in use. It can be the old one if the topic was deleted.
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
    /// The queue or topic that is being restored. Default: the virtual host itself.
    #[arg(long, visible_alias = "topic", value_name = "NAME")]
    queue: Option<String>,
    /// Only abandon the restore with this name.
    #[arg(long, value_name = "NAME")]
    id: Option<String>,
}

/// What a name stands for. A queue and a super stream can have the same one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A queue or stream, or else a super stream.
    Queue,
    /// A super stream, or else a stream.
    Topic,
    Vhost,
}

impl Kind {
    pub fn noun(self) -> &'static str {
        match self {
            Kind::Queue => "queue",
            Kind::Topic => "topic",
            Kind::Vhost => "vhost",
        }
    }
}

/// What is restored, and under which name.
pub struct Scope<'a> {
    pub kind: Kind,
    pub vhost: &'a str,
    pub new_vhost: &'a str,
    /// The name and the new name; `None` for the whole virtual host.
    pub queue: Option<(&'a str, &'a str)>,
}

impl Scope<'_> {
    /// A part of the default name of the restore.
    fn names(&self) -> String {
        let Self { kind, vhost, new_vhost, queue } = self;
        match queue {
            Some((name, new_name)) => format!("{} {vhost}/{name} as {new_vhost}/{new_name}", kind.noun()),
            None => format!("vhost {vhost} as {new_vhost}"),
        }
    }

    /// The queue or virtual host that the restore creates.
    pub fn target(&self, id: &str) -> RestoreTarget {
        self.target_of("", id)
    }

    /// Whether the messages of this queue, which is no stream, are restored.
    pub fn has_queue(&self, name: &str) -> bool {
        match self.queue {
            Some((asked, _)) => self.kind == Kind::Queue && asked == name,
            None => !matches!(QueueKindRules::of(name).restore, RestoreRule::Refused { .. }),
        }
    }

    /// The settings with which one of the queues returns.
    pub fn settings_of(&self, original: &QueueInfo) -> QueueInfo {
        let mut info = original.clone();
        info.arguments.0.retain(|(name, _)| self.queue.is_none() || !NOT_FOR_A_COPY.contains(&name.as_str()));
        info
    }

    /// What becomes of one of the queues.
    pub fn target_of(&self, queue: &str, id: &str) -> RestoreTarget {
        let name = self.queue.map_or_else(|| name_in_restored_vhost(queue), |(_, new_name)| new_name.to_owned());
        RestoreTarget { vhost: self.new_vhost.to_owned(), name, id: id.to_owned() }
    }
}

/// Restores a queue.
///
/// # Errors
/// The copy or the archive is damaged or does not have the queue (exit code 65), the cluster cannot be reached within
/// `--patience` (69), or it refuses (78).
pub fn restore_queue(args: &QueueArgs) -> Result<(), Failure> {
    let new_vhost = args.new_vhost.as_ref().unwrap_or(&args.vhost);
    let queue = Some((&*args.queue, &*args.new_name));
    restore(&args.source, &Scope { kind: Kind::Queue, vhost: &args.vhost, new_vhost, queue })
}

/// Restores a topic, super stream or stream.
///
/// # Errors
/// The same as [`restore_queue`].
pub fn restore_topic(args: &TopicArgs) -> Result<(), Failure> {
    let new_vhost = args.new_vhost.as_ref().unwrap_or(&args.vhost);
    let queue = Some((&*args.topic, &*args.new_name));
    restore(&args.source, &Scope { kind: Kind::Topic, vhost: &args.vhost, new_vhost, queue })
}

/// Restores a virtual host.
///
/// # Errors
/// The same as [`restore_queue`].
pub fn restore_vhost(args: &VhostArgs) -> Result<(), Failure> {
    check_name("--new-name", &args.new_name)?;
    restore(&args.source, &Scope { kind: Kind::Vhost, vhost: &args.vhost, new_vhost: &args.new_name, queue: None })
}

fn restore(args: &SourceArgs, scope: &Scope<'_>) -> Result<(), Failure> {
    if let Some((_, new_name)) = scope.queue {
        check_name("--new-vhost", scope.new_vhost)?;
        check_name("--new-name", new_name)?;
    }
    if let Some((name, _)) = scope.queue
        && let RestoreRule::Refused { content, remedy } = QueueKindRules::of(name).restore
    {
        let problem = format!("'{name}' holds {content}, which cannot be restored in place");
        return Err(Failure::new(ExitKind::Config, problem, remedy));
    }
    match &args.origin.archive {
        Some(url) => from_archive::restore(url, args, scope),
        None => small_runtime()?.block_on(restore_from_files::restore(args, scope)),
    }
}

fn check_name(option: &str, name: &str) -> Result<(), Failure> {
    match name_problem(name) {
        None => Ok(()),
        Some(why) => Err(Failure::new(ExitKind::Config, format!("{option}: {why}"), "give another name")),
    }
}

/// Deletes what an incomplete restore has left.
///
/// # Errors
/// The cluster cannot be reached within `--patience` (exit code 69), or refuses because the restore is complete (78).
pub async fn abandon(args: &AbandonArgs) -> Result<(), Failure> {
    let mut loader = RestoreClient::new(&args.cluster)?;
    let what = match &args.queue {
        Some(queue) => format!("queue '{queue}' in vhost '{}'", args.vhost),
        None => format!("vhost '{}'", args.vhost),
    };
    match take_out(&mut loader, args).await? {
        true => say!("the partial restore of {what} is removed"),
        false => say!("nothing was done: no restore of {what} is under way"),
    }
    Ok(())
}

/// Returns false if there was nothing.
async fn take_out(loader: &mut RestoreClient, args: &AbandonArgs) -> Result<bool, Failure> {
    let (vhost, name) = (args.vhost.clone(), args.queue.clone().unwrap_or_default());
    let mut target = RestoreTarget { vhost, name, id: args.id.clone().unwrap_or_default() };
    if !loader.is_restored(&target).await? {
        return Ok(false);
    }
    if !target.id.is_empty()
        && let Some(id) = loader.id_of(&target).await?.filter(|id| from_archive::name_in(id) == target.id)
    {
        target.id = id;
    }
    loader.abandon(target).await?;
    Ok(true)
}

/// The definition of the virtual host, without its queues. `source` names the backup or the point.
pub fn vhost_of(meta: &MetaMachine, name: &str, source: &str) -> Result<Vhost, Failure> {
    let mut found = meta.vhost(name).cloned().ok_or_else(|| {
        let known: Vec<&str> = meta.user_vhosts().map(|(name, _)| name).take(20).collect();
        Failure::new(ExitKind::Data, format!("{source} has no vhost '{name}'"), format!("it has {}", known.join(", ")))
    })?;
    found.queues.clear();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use axum::http::StatusCode;
    use axum::{Json, Router, routing::post};
    use clap::FromArgMatches;
    use holdfast_machines::in_place_restore_types::RestoreStep;
    use hyper::body::Bytes;
    use serde_json::json;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use holdfast_server::security::local_ca::LocalCa;
    use holdfast_server::security::tls::Certificates;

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
        holdfast_server::network::http_server::serve(listener, Some(acceptor), router, 10).await;
    }

    /// Regression: the command deleted the queue, and said that nothing was done.
    #[tokio::test]
    async fn an_abandoned_restore_is_reported_even_by_a_late_member() {
        let dir = tempfile::tempdir().unwrap();
        let files = LocalCa::load_or_create(dir.path()).unwrap().issue("member", &["127.0.0.1"]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = format!("https://{}", listener.local_addr().unwrap());
        let member = tokio::spawn(late_member(listener, Certificates::load(&files).unwrap()));
        let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(|path| path.to_str().unwrap());
        let given = ["abandon", "--to", &to, "--ca", ca, "--cert", cert, "--key", key, "--vhost", "/", "--queue", "q"];
        let matches = AbandonArgs::augment_args(clap::Command::new("abandon")).get_matches_from(given);
        let args = AbandonArgs::from_arg_matches(&matches).unwrap();
        let mut loader = RestoreClient::new(&args.cluster).unwrap();
        assert!(take_out(&mut loader, &args).await.unwrap(), "it was there");
        assert!(!take_out(&mut loader, &args).await.unwrap(), "it is gone");
        member.abort();
    }
}
