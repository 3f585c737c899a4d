//! The admin API client with which a restore creates queues in a running cluster and uploads their messages, step by
//! step.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_admin::{Encoded, StepDone, StreamsProgress, calls};
use holdfast_journal::EntryReader;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{Limits, MetaMachine, QueueInfo, Vhost};
use holdfast_recovery::pluralize::counted;
use holdfast_recovery::restore::{OpenQueue, RestoreError};
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::backup::dead_letter_sources::DeadLetterSources;
use crate::cluster_client::{ClusterArgs, ClusterCallError, ClusterClient, NotFound, RETRY_EVERY};
use crate::printing::{note, say};

/// Approximate size of the messages in one step.
pub const STEP_BYTES: usize = 256 << 10;
/// The id of no restore: an argument of a command cannot contain this character.
const ID_OF_NONE: &str = "\0";
/// How often the progress is printed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How often members are asked for the id of a restore that the cluster is known to have.
const ID_ATTEMPTS: usize = 10;

/// How the cluster's refusal of a name that is taken ends.
const NAME_TAKEN: &str = "exists already, and not by this restore";

/// The size of a queue or stream.
#[derive(Clone, Copy, Default)]
pub struct QueueSize {
    /// The cluster counts the progress in these. In a stream, markers and aborted or compacted records have one too.
    pub positions: u64,
    pub messages: u64,
}

pub struct RestoreClient {
    pub members: ClusterClient,
    began: Instant,
    told: Option<Instant>,
    /// Without any, dead letters return as ready messages.
    sources: DeadLetterSources,
    /// What this command has restored.
    queues: u64,
    pub messages: u64,
}

pub fn unreadable(error: RestoreError) -> Failure {
    Failure::new(ExitKind::Data, error.to_string(), "use another copy or disk; the data sent so far is intact")
}

/// Adds the likely cause if a step was refused because its name is taken.
fn explained(failure: Failure, step: &RestoreStep) -> Failure {
    let creators = match step {
        _ if !failure.problem.contains(NAME_TAKEN) => return failure,
        RestoreStep::Streams { .. } => "a producer, consumer, shovel or Topic resource",
        RestoreStep::BeginQueue { .. } => "a client, shovel or Queue resource",
        _ => "a tool or Vhost resource",
    };
    let remedy = format!(
        "choose another new name. If you had deleted it, {creators} has created it again: stop that, check for new \
         messages, delete it, and repeat"
    );
    Failure { remedy, ..failure }
}

fn call(step: &RestoreStep) -> calls::RestoreInPlace {
    calls::RestoreInPlace { body: Encoded(step.to_bytes()) }
}

/// Refuses a queue that a restore in place had not completed in these metadata.
pub fn refuse_incomplete(meta: &MetaMachine, queue: &QueueInfo) -> Result<(), Failure> {
    if meta.is_being_restored(&queue.vhost, &queue.name) {
        let what = format!("queue '{}' in vhost '{}'", queue.name, queue.vhost);
        let problem = format!("{what} was itself being restored when the backup was taken, and is incomplete");
        return Err(Failure::new(ExitKind::Data, problem, "use another backup, or restore other queues"));
    }
    Ok(())
}

impl RestoreClient {
    pub fn new(args: &ClusterArgs) -> Result<Self, Failure> {
        args.members().map(Self::of)
    }

    pub fn of(members: ClusterClient) -> Self {
        Self {
            members,
            began: Instant::now(),
            told: None,
            sources: DeadLetterSources::default(),
            queues: 0,
            messages: 0,
        }
    }

    /// Sends a step until it is answered.
    pub async fn step(&mut self, step: RestoreStep) -> Result<(), Failure> {
        self.members.call(|| call(&step)).await.map(drop).map_err(|failure| explained(failure, &step))
    }

    /// The same for a step whose target another command may still have to create.
    pub async fn later_step(&mut self, step: RestoreStep) -> Result<StepDone, Failure> {
        self.members.try_call(|| call(&step), NotFound::Passes).await?
    }

    /// Creates a queue. Clients cannot use it yet.
    pub async fn begin(&mut self, target: &RestoreTarget, queue: &QueueInfo) -> Result<(), Failure> {
        let (target, arguments) = (target.clone(), queue.arguments.clone());
        self.step(RestoreStep::BeginQueue { target, auto_delete: queue.auto_delete, arguments }).await
    }

    /// Adds the shovels, upstreams and sets that `vhost` has in these metadata to the virtual host that is restored.
    pub async fn add_links(&mut self, target: &RestoreTarget, meta: &MetaMachine, vhost: &str) -> Result<(), Failure> {
        for (_, component, name, parameter) in meta.link_parameters().filter(|(of, ..)| *of == vhost) {
            let (target, name, parameter) = (target.clone(), name.to_owned(), parameter.clone());
            self.step(RestoreStep::Link { target, component, name, parameter }).await?;
        }
        Ok(())
    }

    /// Opens a virtual host for clients, after adding its restrictions: a user without topic permissions may use all topics.
    /// Its limits come after its queues, which may be more than they allow.
    pub async fn complete_vhost(
        &mut self,
        target: RestoreTarget,
        mut content: Vhost,
        meta: &MetaMachine,
        vhost: &str,
    ) -> Result<(), Failure> {
        for permission in meta.topic_permissions().filter(|it| it.vhost == vhost) {
            let user = permission.user.clone();
            let step = RestoreStep::TopicPermission { target: target.clone(), permission };
            if self.members.call(|| call(&step)).await?.complete == Some(false) {
                content.remove_permissions_of(&user);
            }
        }
        for (user, own) in meta.acls_in(vhost) {
            self.step(RestoreStep::Acls { target: target.clone(), user: user.to_owned(), acls: own.acls.clone() })
                .await?;
        }
        let limits = meta.vhost_limits(vhost);
        if limits != Limits::default() {
            self.step(RestoreStep::Limits { target: target.clone(), limits }).await?;
        }
        self.step(RestoreStep::CompleteVhost { target, content }).await
    }

    /// Lets the messages that these queues had in transit continue on their way. Call it before any queue is filled.
    pub async fn keep_in_transit(&mut self, sources: DeadLetterSources) -> Result<(), Failure> {
        if sources.is_empty() || self.machine_version().await? >= MachineVersion::RESTORED_DEAD_LETTERS {
            self.sources = sources;
        } else {
            note!(
                "dead letters and delayed messages in transit may arrive twice, since not all members run this release"
            );
        }
        Ok(())
    }

    /// Tells a queue or stream which of the messages in transit it has had.
    pub async fn send_receipts(
        &mut self,
        target: &RestoreTarget,
        receipts: &BTreeMap<RaftGroupId, Vec<u64>>,
    ) -> Result<(), Failure> {
        for step in self.sources.steps_for(target, receipts) {
            self.later_step(step).await?;
        }
        Ok(())
    }

    /// Sends the messages that the queue lacks, and completes it.
    pub async fn fill<R: EntryReader>(
        &mut self,
        target: &RestoreTarget,
        mut queue: OpenQueue<R>,
    ) -> Result<(), Failure> {
        if queue.is_paused() {
            self.pause(target).await?;
        } else if let Some(per_second) = queue.delivery_rate {
            self.limit_deliveries(target, per_second).await?;
        }
        self.send_receipts(target, &queue.receipts).await?;
        let (total, keeps_in_transit) = (queue.len(), !self.sources.is_empty());
        let next = |first| {
            let (target, messages) = (target.clone(), queue.read(first, STEP_BYTES)?);
            let letters = queue.dead_letters_in(first..first + messages.len() as u64);
            Ok(match keeps_in_transit && !letters.is_empty() {
                true => RestoreStep::MessagesInTransit { target, first, messages, letters },
                false => RestoreStep::Messages { target, first, messages },
            })
        };
        let extent = QueueSize { positions: total, messages: total };
        self.send_all(target, extent, next, RestoreStep::CompleteQueue { target: target.clone(), messages: total })
            .await
    }

    async fn pause(&mut self, target: &RestoreTarget) -> Result<(), Failure> {
        let what = format!("queue '{}' in vhost '{}'", target.name, target.vhost);
        if self.machine_version().await? < MachineVersion::RESTORED_PAUSES {
            note!("{what} is restored without its pause, since not all members run this release: pause it again");
        } else if self.later_step(RestoreStep::Pause { target: target.clone() }).await?.complete != Some(true) {
            note!("{what} is paused, as its original was");
        }
        Ok(())
    }

    async fn limit_deliveries(&mut self, target: &RestoreTarget, per_second: u32) -> Result<(), Failure> {
        let what = format!("queue '{}' in vhost '{}'", target.name, target.vhost);
        let step = RestoreStep::DeliveryRate { target: target.clone(), per_second };
        if self.machine_version().await? < MachineVersion::JOBS {
            note!("{what} is restored without its delivery rate, since not all members run this release");
        } else if self.later_step(step).await?.complete != Some(true) {
            note!("{what} delivers at most {per_second} messages a second, as its original did");
        }
        Ok(())
    }

    /// `next` makes the step for a queue or stream that has so many positions. `completion` follows once it has all.
    pub async fn send_all(
        &mut self,
        target: &RestoreTarget,
        QueueSize { positions, messages }: QueueSize,
        mut next: impl FnMut(u64) -> Result<RestoreStep, RestoreError>,
        completion: RestoreStep,
    ) -> Result<(), Failure> {
        let mut last = Instant::now();
        self.told = None;
        'asked: loop {
            let answer = self.later_step(RestoreStep::Progress { target: target.clone() }).await?;
            let mut there = answer.messages.unwrap_or_default();
            while answer.complete != Some(true) && there < positions {
                let step = next(there).map_err(unreadable)?;
                match self.members.call_once(call(&step), NotFound::Passes).await {
                    Ok(answer) if answer.complete == Some(true) => break,
                    // A forced recovery has made the offsets of the new stream jump.
                    Ok(answer) if answer.messages == Some(there) => {
                        let problem = format!("'{}' accepts no messages after the first {there}", target.name);
                        return Err(Failure::new(ExitKind::Config, problem, "abandon the restore, and begin again"));
                    }
                    Ok(answer) => there = answer.messages.unwrap_or_default(),
                    Err(ClusterCallError::Refused(failure)) => return Err(failure),
                    Err(ClusterCallError::Passing(why)) if last.elapsed() >= self.members.attempts.timeout => {
                        return Err(self.members.timed_out(&why));
                    }
                    // Before the next attempt, another member is asked how much was stored.
                    Err(ClusterCallError::Passing(why)) => {
                        self.members.attempts.failed(&why);
                        sleep(RETRY_EVERY).await;
                        continue 'asked;
                    }
                }
                last = Instant::now();
                let sent = u128::from(there) * u128::from(messages) / u128::from(positions);
                self.print_progress(target, sent as u64, messages);
            }
            if answer.complete != Some(true) {
                self.later_step(completion).await?;
            }
            self.queues += 1;
            self.messages += messages;
            return Ok(());
        }
    }

    /// Waits until another command has completed the queue.
    pub async fn wait_for(&mut self, target: &RestoreTarget) -> Result<(), Failure> {
        let (mut last, mut seen) = (Instant::now(), None);
        loop {
            let answer = self.later_step(RestoreStep::Progress { target: target.clone() }).await?;
            if answer.complete == Some(true) {
                return Ok(());
            }
            let there = answer.messages;
            if seen != there {
                (last, seen) = (Instant::now(), there);
            }
            if last.elapsed() >= self.members.attempts.timeout {
                let why = format!("queue '{}', which another loader restores, makes no progress", target.name);
                return Err(self.members.timed_out(&why));
            }
            sleep(RETRY_EVERY).await;
        }
    }

    /// Waits until a restore of streams is complete, or far enough.
    pub async fn wait_for_streams(
        &mut self,
        target: &RestoreTarget,
        is_far_enough: impl Fn(&StreamsProgress) -> bool,
    ) -> Result<StreamsProgress, Failure> {
        let until = Instant::now() + self.members.attempts.timeout;
        loop {
            let answer = self.later_step(RestoreStep::StreamsProgress { target: target.clone() }).await?;
            match answer.streams.filter(|it| it.complete || is_far_enough(it)) {
                Some(progress) => return Ok(progress),
                None if Instant::now() >= until => break,
                None => sleep(RETRY_EVERY).await,
            }
        }
        Err(self.members.timed_out("the loader that reads the metadata or Kafka's groups makes no progress"))
    }

    pub async fn machine_version(&mut self) -> Result<MachineVersion, Failure> {
        Ok(MachineVersion(self.members.health_with_metadata().await?.machine_version.unwrap_or_default()))
    }

    fn print_progress(&mut self, target: &RestoreTarget, there: u64, total: u64) {
        if self.told.is_none_or(|at| at.elapsed() >= PROGRESS_INTERVAL) {
            say!("queue '{}' in vhost '{}': {there} of {}", target.name, target.vhost, counted(total, "message"));
            self.told = Some(Instant::now());
        }
    }

    /// What was restored: as JSON, and in words. `source` describes the backup.
    pub fn result(&self, backup: &str, source: &str) -> (Value, String) {
        let (queues, messages, seconds) = (self.queues, self.messages, self.began.elapsed().as_secs_f64());
        let verb = if queues == 1 { "is" } else { "are" };
        (
            json!({ "backup": backup, "queues": queues, "messages": messages, "seconds": seconds }),
            format!(
                "{} with {} of {source} {verb} there, after {seconds:.1} s",
                counted(queues, "queue"),
                counted(messages, "message")
            ),
        )
    }

    /// Whether any restore has created the target.
    pub async fn is_restored(&mut self, target: &RestoreTarget) -> Result<bool, Failure> {
        // If so, the cluster refuses this step, which otherwise does nothing. A majority decides on the step. A question
        // about the progress would be answered by a single member, which might not know of the restore yet.
        let step = RestoreStep::Abandon { target: RestoreTarget { id: ID_OF_NONE.into(), ..target.clone() } };
        Ok(self.members.try_call(|| call(&step), NotFound::IsFinal).await?.is_err())
    }

    /// The id of the restore that has created the target. `None` if no member tells it, as older ones do not.
    pub async fn id_of(
        &mut self,
        RestoreTarget { vhost, name, .. }: &RestoreTarget,
    ) -> Result<Option<String>, Failure> {
        for _ in 0..ID_ATTEMPTS {
            let of_queue = || calls::GetQueueRestore { vhost: vhost.clone(), name: name.clone() };
            let of_vhost = || calls::GetVhostRestore { vhost: vhost.clone() };
            let answer = match name.is_empty() {
                true => self.members.try_call(of_vhost, NotFound::IsFinal).await?,
                false => self.members.try_call(of_queue, NotFound::IsFinal).await?,
            };
            if let Ok(found) = answer {
                return Ok(Some(found.id));
            }
            sleep(RETRY_EVERY).await;
        }
        Ok(None)
    }

    /// Deletes what an incomplete restore has left.
    pub async fn abandon(&mut self, target: RestoreTarget) -> Result<(), Failure> {
        self.step(RestoreStep::Abandon { target }).await
    }
}
