//! The canary: this member regularly publishes a message with a confirm and consumes it, as a client would.
//!
//! - `credentials`: its secret, and what that permits.
//! - `connector`: the way to the member's own client listener.
//! - `probe`: one AMQP session.
//! - `protocols`: the same in the other protocols.
//! - `results`: what health and metrics report.

mod connector;
mod credentials;
mod probe;
mod protocols;
mod results;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use holdfast_engine::admin::{AdminAction, CanaryNeeds, CanaryReadiness, TypedRequest, request_reply_pairs};
use tokio::time::{sleep, timeout};

pub(crate) use self::connector::Listener;
pub use self::credentials::CanaryLogin;
use self::probe::ProbeError;
pub(crate) use self::protocols::Target;
use self::results::Outcome;
pub use self::results::Results;
use crate::config::canary::CanaryConfig;
use crate::monitoring::metrics::NodeMetrics;
use crate::threads::event_loop_inbox::Inbox;

/// How often a new queue is checked for its leader.
const POLL: Duration = Duration::from_millis(50);
/// How often a member without a canary checks whether it can remove what an earlier one has left.
const LEFTOVERS_POLL: Duration = Duration::from_secs(5);

/// What a probe is waiting for.
#[derive(Default)]
struct Awaited {
    step: &'static str,
    /// The name of a [`Target`]. None for AMQP 0-9-1.
    target: Option<&'static str>,
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.step)?;
        self.target.map_or(Ok(()), |target| write!(f, " over {target}"))
    }
}

pub(crate) struct Canary {
    pub config: CanaryConfig,
    pub inbox: Inbox,
    pub listener: Listener,
    pub others: Vec<Target>,
    pub login: Arc<CanaryLogin>,
    pub metrics: Arc<NodeMetrics>,
}

impl Canary {
    pub(crate) async fn run(self) {
        let results = self.metrics.canary.get_or_init(Results::default);
        let limit = Duration::from_secs(self.config.timeout_seconds);
        loop {
            let mut awaited = Awaited::default();
            let outcome = match self.probe(limit, &mut awaited).await {
                Ok(outcome) => outcome,
                Err(ProbeError::Late(_)) => self.failure(format!("no {awaited} within {} s", limit.as_secs())).await,
                Err(error) => self.failure(format!("no {awaited}: {error}")).await,
            };
            results.record(outcome);
            sleep(Duration::from_secs(self.config.interval_seconds)).await;
        }
    }

    /// `awaited` always names what the probe is waiting for. Each listener has the whole `limit`, so that enabling
    /// further ones makes no healthy member fail.
    async fn probe(&self, limit: Duration, awaited: &mut Awaited) -> Result<Outcome, ProbeError> {
        let outcome = timeout(limit, self.probe_amqp(awaited)).await??;
        if matches!(outcome, Outcome::Passed(_)) {
            let readiness = timeout(limit, self.prepare(awaited)).await??;
            let CanaryReadiness::Ready(version) = readiness else { return Ok(excused(readiness).unwrap_or(outcome)) };
            for target in &self.others {
                *awaited = Awaited { step: "connection", target: Some(target.name) };
                timeout(limit, target.probe(&self.login, version, &mut awaited.step)).await??;
            }
        }
        Ok(outcome)
    }

    async fn probe_amqp(&self, awaited: &mut Awaited) -> Result<Outcome, ProbeError> {
        if let Some(outcome) = excused(self.prepare(awaited).await?) {
            return Ok(outcome);
        }
        awaited.step = "connection";
        let socket = self.listener.connect(&self.login).await?;
        probe::run(socket, &self.login, &mut awaited.step).await
    }

    /// Returns once the canary is ready or excused.
    async fn prepare(&self, awaited: &mut Awaited) -> Result<CanaryReadiness, ProbeError> {
        awaited.step = "response from the member's core";
        let mut readiness = self.readiness().await?;
        if readiness == CanaryReadiness::Unprepared {
            awaited.step = "queue with quorum that this member leads";
            self.ask(AdminAction::PrepareCanary { needs: self.needs() }).await?;
        }
        while readiness == CanaryReadiness::Unprepared {
            sleep(POLL).await;
            readiness = self.readiness().await?;
        }
        Ok(readiness)
    }

    fn needs(&self) -> CanaryNeeds {
        if self.others.iter().any(Target::is_kafka) { CanaryNeeds::QueueAndTopic } else { CanaryNeeds::Queue }
    }

    async fn readiness(&self) -> Result<CanaryReadiness, ProbeError> {
        self.ask(request_reply_pairs::CanaryReadiness { needs: self.needs() }).await
    }

    /// An alarm, a shutdown or a hand-over may have begun during the probe.
    async fn failure(&self, message: String) -> Outcome {
        let readiness = timeout(Duration::from_secs(1), self.readiness()).await;
        readiness.ok().and_then(Result::ok).and_then(excused).unwrap_or(Outcome::Failed(message))
    }

    async fn ask<A: TypedRequest>(&self, ask: A) -> Result<A::Reply, ProbeError> {
        self.inbox.ask(None, ask).await.map_err(|_| ProbeError::Stopping)?.map_err(ProbeError::Refused)
    }
}

/// For a member without a canary. An earlier one may have left its stream, which does not expire.
pub(crate) async fn remove_leftovers(inbox: Inbox) {
    let needs = CanaryNeeds::Nothing;
    loop {
        sleep(LEFTOVERS_POLL).await;
        match inbox.ask(None, request_reply_pairs::CanaryReadiness { needs }).await {
            Ok(Ok(CanaryReadiness::Ready(_))) | Err(_) => return,
            Ok(Ok(CanaryReadiness::Unprepared)) => drop(inbox.ask(None, AdminAction::PrepareCanary { needs }).await),
            Ok(_) => {}
        }
    }
}

fn excused(readiness: CanaryReadiness) -> Option<Outcome> {
    match readiness {
        CanaryReadiness::Idle(why) => Some(Outcome::Idle(why)),
        CanaryReadiness::Blocked(alarm) => Some(Outcome::Blocked(alarm)),
        CanaryReadiness::Unprepared | CanaryReadiness::Ready(_) => None,
    }
}
