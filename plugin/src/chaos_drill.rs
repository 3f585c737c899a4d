//! `kubectl holdfast drill`: a chaos test that removes the broker pods one at a time while sending numbered messages
//! through a temporary queue.
//!
//! It writes nothing but that queue and the removals. Whatever ends it, it counts the messages and deletes the queue.

mod certificate_pinning;
mod member_health;
mod pod_removal;
mod report;
mod resource_usage;
mod safety_check;
mod traffic;
mod wait;

use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, value_parser};
use holdfast::api::v1alpha1::{MessageQueueCluster, Names};
use kube::ResourceExt as _;

use self::member_health::Members;
use self::pod_removal::{Method, Removed};
use self::report::{Plan, Report, Round};
use self::resource_usage::Meter;
use self::safety_check::{Allowed, Blocker, ClusterState, QUEUE_PREFIX};
use self::traffic::{Listeners, Traffic};
use self::wait::Wait;
use crate::kube_client::{Connection, object_name};
use crate::output::{Exit, Output, confirm, note, warn};
use crate::{interrupted, kubectl_flags};

/// Before the drill has begun, it waits this long for a blocker to pass.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Args)]
pub struct Arguments {
    /// The cluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// How pods are removed
    #[arg(long, value_enum, default_value_t)]
    method: Method,
    /// Seconds for a pod's graceful shutdown. Default: the pod's own
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u32).range(1..=3600))]
    grace_period: Option<u32>,
    /// Remove only this pod; can be repeated. Default: each pod once
    #[arg(long = "pod", value_name = "NAME", value_parser = object_name)]
    pods: Vec<String>,
    /// Throughput in msg/s, with messages of 1 KiB
    #[arg(long, default_value_t = 300, value_parser = value_parser!(u64).range(10..=2000))]
    rate: u64,
    /// The virtual host of the drill's queue
    #[arg(long, default_value = "/", value_parser = NonEmptyStringValueParser::new())]
    vhost: String,
    /// How long to wait for the cluster to recover from one removal, and to be ready for the next; 0 is unlimited
    #[arg(long, default_value = "5m", value_name = "TIME", value_parser = limit)]
    timeout: Duration,
    /// Also remove pods with queues that are exclusive or not durable. These are lost with their messages
    #[arg(long)]
    lose_transient_queues: bool,
    /// Check and print what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

struct Drill<'a> {
    connection: &'a Connection,
    arguments: &'a Arguments,
    plan: Plan,
    members: Members,
    listeners: Listeners,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let mut signal = pin!(interrupted());
    let drill = tokio::select! {
        biased;
        () = &mut signal => return Ok(Exit::Interrupted),
        drill = Drill::agreed(connection, &arguments) => drill?,
    };
    if arguments.dry_run {
        output.print(&drill.plan, &format!("{}\nAll safety checks pass.", drill.plan.text()))?;
        return Ok(Exit::Done);
    }
    let (mut traffic, mut meter) = (Traffic::default(), Meter::new(connection, &drill.members));
    let mut rounds = Vec::new();
    let (exit, stopped) = tokio::select! {
        biased;
        () = &mut signal => (Exit::Interrupted, Some("interrupted".to_owned())),
        done = drill.carry_out(&mut traffic, &mut rounds) => match done {
            Ok(()) => (Exit::Done, None),
            Err(error) => (Exit::Error, Some(format!("{error:#}"))),
        },
        never = meter.run() => match never {},
    };
    if let Some(why) = &stopped {
        note(&format!("The drill removes no more pods: {why}"));
    }
    note("Waiting for the last messages, and deleting the queue. Ctrl-C leaves it to expire.");
    let messages = tokio::select! {
        biased;
        () = interrupted() => return Ok(Exit::Interrupted),
        messages = async {
            let messages = traffic.finish().await;
            if let Err(error) = drill.members.delete_queue(&drill.plan.vhost, &drill.plan.queue).await {
                warn(&format!("the queue {} is left to expire: {error:#}", drill.plan.queue));
            }
            messages
        } => messages,
    };
    let report = Report::new(drill.plan, rounds, messages, meter.usage(), stopped);
    output.print(&report, &report.text())?;
    Ok(if report.is_bad() { Exit::Bad } else { exit })
}

impl<'a> Drill<'a> {
    /// Checks every pod of the plan, and asks the user. Changes nothing.
    async fn agreed(connection: &'a Connection, arguments: &'a Arguments) -> Result<Self> {
        let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
        let refused = format!("no drill on the cluster '{}'", cluster.name_any());
        let drill = Self::checked(connection, arguments, &cluster).await.context(refused)?;
        if !arguments.dry_run {
            note(&drill.plan.text());
            if !arguments.yes {
                confirm("Remove these pods?", "--yes").await?;
            }
        }
        Ok(drill)
    }

    async fn checked(
        connection: &'a Connection,
        arguments: &'a Arguments,
        cluster: &MessageQueueCluster,
    ) -> Result<Self> {
        if let Some(why) =
            safety_check::unsuitable(cluster).map(str::to_owned).or_else(|| safety_check::not_settled(cluster))
        {
            bail!(why);
        }
        let all = member_health::pods_of(cluster);
        if let Some(unknown) = arguments.pods.iter().find(|pod| !all.contains(pod)) {
            bail!("it has no pod {unknown}, only {}", all.join(", "));
        }
        let plan = Plan {
            cluster: cluster.name_any(),
            namespace: connection.namespace.clone(),
            server: connection.server.clone(),
            method: arguments.method,
            pods: if arguments.pods.is_empty() { all } else { arguments.pods.clone() },
            vhost: arguments.vhost.clone(),
            queue: format!("{QUEUE_PREFIX}{:x}", jiff::Timestamp::now().as_nanosecond()),
            rate: arguments.rate,
        };
        let (members, listeners) =
            tokio::try_join!(Members::reach(connection, cluster), Listeners::reach(connection, cluster, &plan.vhost))?;
        let drill = Self { connection, arguments, plan, members, listeners };
        drill.cleared(&drill.plan.pods, FIRST_TIMEOUT).await?;
        drill.listeners.log_in(&drill.plan.pods[0]).await?;
        Ok(drill)
    }

    async fn carry_out(&self, traffic: &mut Traffic, rounds: &mut Vec<Round>) -> Result<()> {
        traffic.start(&self.listeners, &self.plan).await?;
        // This also judges the drill's own queue, before any pod goes.
        let state = self.cleared(&self.plan.pods, self.arguments.timeout).await?;
        if let Some(limits) = traffic::limits_of_policies(&state.queues, &self.plan) {
            warn(&limits);
        }
        for pod in &self.plan.pods {
            traffic.wait_until_flowing(self.arguments.timeout).await?;
            let (state, began) = self.remove(pod).await?;
            let led = state.queues.iter().any(|it| it.name == self.plan.queue && it.leader.as_ref() == Some(pod));
            note(&format!("{pod} is {}.", self.plan.method.done()));
            rounds.push(Round { pod: pod.clone(), led_the_queue: led, ..Round::default() });
            let Some(round) = rounds.last_mut() else { continue };
            let recovered = self.recovery(round, uid_of(&state, pod)?, began).await;
            round.longest_pause_ms = Some(traffic.longest_pause_since(began).as_millis());
            recovered?;
            note(&format!("{pod} is back, and its replicas have caught up."));
        }
        traffic.wait_until_flowing(self.arguments.timeout).await
    }

    /// Waits until the cluster can do without each one of these pods.
    async fn cleared(&self, pods: &[String], timeout: Duration) -> Result<ClusterState> {
        let allowed = Allowed { own_queue: &self.plan.queue, transient_queues: self.arguments.lose_transient_queues };
        let mut wait = Wait::new(Instant::now(), timeout);
        loop {
            let why = match self.members.observe().await {
                Err(error) => format!("{error:#}"),
                Ok(state) => match pods.iter().find_map(|pod| state.blocker(number(pod), &allowed)) {
                    None => return Ok(state),
                    Some(Blocker::Lasting(why)) => bail!(why),
                    Some(Blocker::Passing(why)) => why,
                },
            };
            ensure!(wait.goes_on(&why).await, why);
        }
    }

    /// Removes the pod right after a look that allows it. Returns that look, and the time of the removal.
    async fn remove(&self, pod: &String) -> Result<(ClusterState, Instant)> {
        let Arguments { method, grace_period, timeout, .. } = self.arguments;
        let mut wait = Wait::new(Instant::now(), *timeout);
        loop {
            let state = self.cleared(std::slice::from_ref(pod), wait.left()).await?;
            let at = Instant::now();
            match method.remove(self.connection, pod, uid_of(&state, pod)?, *grace_period).await? {
                Removed::Yes => return Ok((state, at)),
                Removed::NotNow(why) => ensure!(wait.goes_on(&why).await, "{pod} cannot be {}: {why}", method.done()),
            }
        }
    }

    /// Waits until another pod than the one with this UID is Ready, accepts clients, and has caught up.
    async fn recovery(&self, round: &mut Round, uid: &str, began: Instant) -> Result<()> {
        let (mut wait, mut is_replaced) = (Wait::new(began, self.arguments.timeout), false);
        loop {
            let back = async {
                let pod = self.members.pod(&round.pod).await?;
                ensure!(pod.uid != uid, "the former pod {} has not ended", pod.name);
                if !std::mem::replace(&mut is_replaced, true) {
                    // Else the time to open the forwards again would count as the member's.
                    tokio::join!(self.members.wake(&round.pod), self.listeners.wake(&round.pod));
                }
                ensure!(pod.ready, "the new pod {} is not Ready", pod.name);
                round.pod_ready_ms.get_or_insert(began.elapsed().as_millis());
                let (state, login) = tokio::join!(self.members.observe(), self.listeners.log_in(&round.pod));
                state?.unfit().map_or(login, |why| bail!(why))
            };
            let Err(why) = back.await else { break };
            if !wait.goes_on(&format!("{why:#}")).await {
                round.overdue = true;
                return Err(why.context(format!("{} has not recovered within --timeout", round.pod)));
            }
        }
        round.recovered_ms = Some(began.elapsed().as_millis());
        Ok(())
    }
}

fn limit(text: &str) -> Result<Duration, kubectl_flags::InvalidDuration> {
    kubectl_flags::duration(text).map(|time| if time.is_zero() { Duration::MAX } else { time })
}

/// The number of the member whose pod this is.
fn number(pod: &str) -> u32 {
    Names::number(pod).parse().unwrap_or(u32::MAX)
}

fn uid_of<'a>(state: &'a ClusterState, pod: &str) -> Result<&'a str> {
    let facts = state.observed.members.get(&number(pod)).and_then(|member| member.pod.as_ref());
    Ok(&facts.with_context(|| format!("there is no pod {pod}"))?.uid)
}
