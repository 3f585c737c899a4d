//! `kubectl holdfast history`: shows what happened to messages, from the archive.
//!
//! It creates a `MessageQueueRestore` whose Job sends the history through a forwarded port, so that nothing of a
//! message enters a status, an Event or a log. The resource has only the hash of this process's token, and is deleted
//! at the end.

use std::{
    io::{BufWriter, stdout},
    pin::pin,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use futures::FutureExt as _;
use holdfast::{
    api::v1alpha1::{
        ConditionType, HISTORY_PORT, History, MessageQueueCluster, MessageQueueRestore, Reason, RestorePhase,
    },
    formats::digest::sha256_hex,
};
use jiff::Timestamp;
use kube::{ResourceExt, api::DeleteParams};
use serde_json::{Value, json};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use super::{
    ChangeOptions,
    apply_or_print_manifest::{Manifest, Writer, precisely_timestamped_name, pruned},
    archive_query::{SelectionOptions, SourceOptions},
    condition_text, deadline_seconds,
    history_stream::HistoryStream,
    restore::explain_outdated_crd,
    wait::{Stage, wait_for_end},
};
use crate::{
    interrupted,
    kube_client::{Connection, describe_error, object_name},
    output::{Exit, Output, note, warn},
    port_forward::Forward,
};

/// Time for the Job's pod to get a node, a volume and its image.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// A container runs a moment before its program listens.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_millis(500);
/// Time for the operator to report why a Job has ended.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// A queue, stream, super stream or Kafka topic. Default: all of the virtual host
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
    /// The virtual host
    #[arg(long, value_name = "NAME", default_value = "/")]
    vhost: String,
    #[command(flatten)]
    messages: SelectionOptions,
    /// Show the messages' bodies
    #[arg(long)]
    bodies: bool,
    /// Only count the messages by their fate
    #[arg(long)]
    summary: bool,
    /// Fail if the history takes longer than this
    #[arg(long, value_name = "TIME", value_parser = deadline_seconds, default_value = "1h")]
    deadline: u64,
    #[command(flatten)]
    source: SourceOptions,
}

/// Returns the exit code. Once the history has begun, it is that of the broker's command.
pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<u8> {
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let token = random_token()?;
    let manifest = manifest(&arguments, output, &cluster, &token, Timestamp::now())?;
    // From this first poll on, a signal cannot end the program before the resource is deleted.
    let mut signal = pin!(interrupted());
    if signal.as_mut().now_or_never().is_some() {
        return Ok(Exit::Interrupted as u8);
    }
    let options = ChangeOptions { dry_run: None, wait: true, timeout: START_TIMEOUT };
    let written = Writer { connection, output, options }.create(&manifest).await.map_err(explain_outdated_crd)?;
    let restore = written.context("the MessageQueueRestore was not created")?;
    let code = tokio::select! {
        biased;
        () = signal => Ok(Exit::Interrupted as u8),
        code = fetch(connection, output, restore, &token) => code,
    };
    delete(connection, manifest.name()).await;
    code
}

fn random_token() -> Result<String> {
    let mut bytes = [0; 32];
    let random = rustls::crypto::ring::default_provider().secure_random;
    random.fill(&mut bytes).map_err(|_| anyhow!("cannot get random bytes for a token from the operating system"))?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}

pub(super) fn manifest(
    arguments: &Arguments,
    output: Output,
    cluster: &MessageQueueCluster,
    token: &str,
    now: Timestamp,
) -> Result<Manifest> {
    ensure!(output != Output::Yaml, "a history has no YAML form: use -o json");
    let history = History {
        vhost: arguments.vhost.clone(),
        queue: arguments.queue.clone(),
        messages: arguments.messages.resolve(now)?,
        bodies: arguments.bodies,
        summary: arguments.summary,
        json: output == Output::Json,
        token_sha256: sha256_hex(token),
    };
    let spec = json!({
        "cluster": { "name": cluster.name_any() },
        "from": arguments.source.source(cluster)?,
        "history": history,
        "deadlineSeconds": arguments.deadline,
    });
    let name = precisely_timestamped_name("history", now);
    Ok(Manifest::of::<MessageQueueRestore>(&cluster.namespace_or_default(), &name, pruned(spec, &Value::Null)))
}

async fn fetch(connection: &Connection, output: Output, mut restore: MessageQueueRestore, token: &str) -> Result<u8> {
    let mut first_attempt = None;
    let (_forward, stream) = loop {
        let pod = match wait_for_end(connection, &mut restore, stage, START_TIMEOUT).await {
            (Exit::Done, pod) => pod,
            (Exit::Unfinished, why) => bail!("gave up waiting for the history's pod: {why}\n{}", said(&restore)),
            (exit, why) => {
                note(&why);
                return Ok(exit as u8);
            }
        };
        let since = *first_attempt.get_or_insert_with(Instant::now);
        match connect(connection, &pod, token).await {
            Ok(connected) => break connected,
            Err(error) if format!("{error:#}").contains("forbidden") => {
                bail!("{error:#}; a history needs the permissions to get pods and to create pods/portforward")
            }
            Err(error) if since.elapsed() >= LISTEN_TIMEOUT => return Err(error),
            Err(_) => sleep(RETRY).await,
        }
        restore = connection.get(&restore.name_any()).await?;
    };
    let deadline = restore.spec.deadline();
    let relayed = timeout(deadline, stream.relay(output, BufWriter::new(stdout()), note)).await;
    match relayed.map_err(|_| anyhow!("the history is incomplete after {deadline:?}: raise --deadline"))? {
        Ok(Some(code)) => Ok(code),
        Ok(None) => {
            let ending =
                |it: &MessageQueueRestore| failure(it).unwrap_or(Stage::Going("The connection is lost".into()));
            match wait_for_end(connection, &mut restore, ending, REPORT_TIMEOUT).await {
                (Exit::Bad, why) => bail!("the output is incomplete. {why}"),
                _ => bail!("the output is incomplete, since the connection to its pod was lost: repeat the command"),
            }
        }
        Err(error) => Err(error),
    }
}

async fn connect(connection: &Connection, pod: &str, token: &str) -> Result<(Forward, HistoryStream<TcpStream>)> {
    let forward = Forward::open(connection, pod, 0, HISTORY_PORT).await?;
    let open = async { HistoryStream::open(TcpStream::connect(forward.address).await?, token).await };
    let opened = timeout(forward.timeout, open).await;
    let opened =
        opened.unwrap_or_else(|_| Err(anyhow!("no response within {:?} (--request-timeout)", forward.timeout)));
    Ok((forward, opened.with_context(|| format!("cannot get the history from the pod {pod}"))?))
}

async fn delete(connection: &Connection, name: &str) {
    match connection.api::<MessageQueueRestore>().delete(name, &DeleteParams::background()).await {
        Ok(_) => {}
        Err(kube::Error::Api(status)) if status.code == 404 => {}
        Err(error) => warn(&format!(
            "cannot delete the MessageQueueRestore '{name}': {}; delete it with: kubectl delete mqrs {name} -n {}",
            describe_error(error),
            connection.namespace
        )),
    }
}

fn said(restore: &MessageQueueRestore) -> String {
    condition_text(&restore.status_or_default().conditions, ConditionType::Ready)
}

fn failure(restore: &MessageQueueRestore) -> Option<Stage> {
    let status = restore.status.as_ref()?;
    let has_ended = status.failure.is_some() || status.phase.is_finished();
    has_ended.then(|| Stage::Ended(Exit::Bad, format!("The history has failed: {}", said(restore))))
}

/// It ends well, with the name of the pod, once the pod runs.
pub(super) fn stage(restore: &MessageQueueRestore) -> Stage {
    let Some(status) = restore.status.as_ref().filter(|status| status.observed_generation.is_some()) else {
        return Stage::Unseen;
    };
    // Both last until a person acts, and the user waits at a terminal.
    let is_rejected = status.conditions.iter().any(|it| it.reason == Reason::ApplyFailed.to_string());
    let is_stuck = status.phase == RestorePhase::Pending || is_rejected;
    failure(restore).unwrap_or_else(|| match &status.history_pod {
        Some(pod) => Stage::Ended(Exit::Done, pod.clone()),
        None if is_stuck => Stage::Stuck(Exit::Bad, format!("The history cannot begin: {}", said(restore))),
        None => Stage::Going(said(restore)),
    })
}
