//! The canary: this member regularly publishes a message with a confirm and consumes it, as a client would.
//!
//! - `login`: its secret, and what that permits.
//! - `listener`: the way to the member's own client listener.
//! - `probe`: one AMQP session.
//! - `results`: what health and metrics report.

mod listener;
mod login;
mod probe;
mod results;

use std::sync::Arc;
use std::time::Duration;

use holdfast_engine::admin::{AdminAction, Ask, CanaryReadiness, ask};
use tokio::time::{sleep, timeout};

pub(crate) use self::listener::Listener;
pub use self::login::CanaryLogin;
use self::probe::ProbeError;
use self::results::Outcome;
pub use self::results::Results;
use crate::config::canary::CanaryConfig;
use crate::monitoring::metrics::NodeMetrics;
use crate::threads::inbox::Inbox;

/// How often a new queue is checked for its leader.
const POLL: Duration = Duration::from_millis(50);

pub(crate) struct Canary {
    pub config: CanaryConfig,
    pub inbox: Inbox,
    pub listener: Listener,
    pub login: Arc<CanaryLogin>,
    pub metrics: Arc<NodeMetrics>,
}

impl Canary {
    pub(crate) async fn run(self) {
        let results = self.metrics.canary.get_or_init(Results::default);
        let limit = Duration::from_secs(self.config.timeout_seconds);
        loop {
            let mut awaited = "response from the member's core";
            let outcome = match timeout(limit, self.probe(&mut awaited)).await {
                Ok(Ok(outcome)) => outcome,
                Ok(Err(error)) => self.failure(format!("no {awaited}: {error}")).await,
                Err(_) => self.failure(format!("no {awaited} within {} s", limit.as_secs())).await,
            };
            results.record(outcome);
            sleep(Duration::from_secs(self.config.interval_seconds)).await;
        }
    }

    /// `awaited` always names what the probe is waiting for.
    async fn probe(&self, awaited: &mut &'static str) -> Result<Outcome, ProbeError> {
        let mut readiness = self.ask(ask::CanaryReadiness {}).await?;
        if readiness == CanaryReadiness::Unprepared {
            *awaited = "queue with quorum that this member leads";
            self.ask(AdminAction::PrepareCanary).await?;
        }
        while readiness == CanaryReadiness::Unprepared {
            sleep(POLL).await;
            readiness = self.ask(ask::CanaryReadiness {}).await?;
        }
        if let Some(outcome) = excused(readiness) {
            return Ok(outcome);
        }
        *awaited = "connection";
        let socket = self.listener.connect(&self.login).await?;
        probe::run(socket, &self.login, awaited).await
    }

    /// An alarm, a shutdown or a hand-over may have begun during the probe.
    async fn failure(&self, message: String) -> Outcome {
        let readiness = timeout(Duration::from_secs(1), self.ask(ask::CanaryReadiness {})).await;
        readiness.ok().and_then(Result::ok).and_then(excused).unwrap_or(Outcome::Failed(message))
    }

    async fn ask<A: Ask>(&self, ask: A) -> Result<A::Reply, ProbeError> {
        self.inbox.ask(None, ask).await.map_err(|_| ProbeError::Stopping)?.map_err(ProbeError::Refused)
    }
}

fn excused(readiness: CanaryReadiness) -> Option<Outcome> {
    match readiness {
        CanaryReadiness::Idle(why) => Some(Outcome::Idle(why)),
        CanaryReadiness::Blocked(alarm) => Some(Outcome::Blocked(alarm)),
        CanaryReadiness::Unprepared | CanaryReadiness::Ready => None,
    }
}
