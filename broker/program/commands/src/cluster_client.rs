//! An admin API client for a running cluster, which tries one member after the other until one responds.

use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, Args};
use holdfast_admin::{AdminClient, Call, CallError, Health, calls};
use holdfast_server::config::Config;
use holdfast_server::fatal_error::{ExitKind, Failure};
use rustls::ClientConfig;
use tokio::time::{Instant, sleep};

use crate::backup::restore_push::{AccessArgs, Retries, SEE_THE_ADDRESS, admin_address};
use crate::pre_stop::local_client;

/// A call without an answer for this long is repeated. Members answer within ten seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two attempts.
pub const RETRY_EVERY: Duration = Duration::from_millis(500);

/// How to reach the running cluster.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// The admin API of a member of the cluster. Can be given several times: if one does not respond, the next is used.
    #[arg(long = "to", value_name = "https://HOST:PORT", required = true)]
    to: Vec<String>,
    #[command(flatten)]
    access: AccessArgs,
}

impl ClusterArgs {
    pub fn members(&self) -> Result<ClusterClient, Failure> {
        ClusterClient::new(&self.to, &self.access)
    }

    /// For a command that can do without these options: see [`ClusterArgs::members_or`].
    pub fn make_optional(arg: Arg) -> Arg {
        if ["to", "ca", "cert", "key"].contains(&arg.get_id().as_str()) { arg.required(false) } else { arg }
    }

    /// Without `--to`, the member that has this configuration.
    pub fn members_or(&self, config: MemberConfig<'_>) -> Result<ClusterClient, Failure> {
        if !self.to.is_empty() {
            return self.members();
        }
        let remedy = "name the cluster with --to, --ca, --cert and --key, or set HOLDFAST_CONFIG".into();
        let config = config().map_err(|failure| Failure { remedy, ..failure })?;
        let members = Members::Local(config.member.name.clone(), Box::new(local_client(&config)?));
        Ok(ClusterClient { members, at: 0, token: self.access.token, attempts: self.access.attempts() })
    }
}

/// Reads the configuration of the member on this machine.
pub type MemberConfig<'a> = &'a dyn Fn() -> Result<Config, Failure>;

enum Members {
    Named(Vec<(String, u16)>, Arc<ClientConfig>),
    Local(String, Box<AdminClient>),
}

pub struct ClusterClient {
    members: Members,
    /// Counts the members that were tried before the one that gets the requests.
    at: usize,
    token: Option<u64>,
    pub attempts: Retries,
}

/// Why a call failed.
pub enum ClusterCallError {
    /// The call may succeed later, or with another member.
    Passing(String),
    Refused(Failure),
}

/// What it means if a member answers that something is not there.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NotFound {
    IsFinal,
    /// Another command creates it, or this member has not heard of it yet.
    Passes,
}

/// A runtime on the calling thread.
pub fn small_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start: {error}"), "try again"))
}

impl ClusterClient {
    pub fn new(to: &[String], access: &AccessArgs) -> Result<Self, Failure> {
        Ok(Self {
            members: Members::Named(to.iter().map(|url| admin_address(url)).collect::<Result<_, _>>()?, access.tls()?),
            at: 0,
            token: access.token,
            attempts: access.attempts(),
        })
    }

    /// Makes a call until it is answered. A refusal is an error.
    pub async fn call<C: Call>(&mut self, call: impl Fn() -> C) -> Result<C::Reply, Failure> {
        self.try_call(call, NotFound::IsFinal).await?
    }

    /// The health of a member that has the metadata. Others do not know their cluster's version and ancestors.
    pub async fn health_with_metadata(&mut self) -> Result<Health, Failure> {
        const WHY: &str = "the member has not joined a cluster yet";
        let until = Instant::now() + self.attempts.timeout;
        loop {
            let health = self.call(|| calls::GetHealth {}).await?;
            if health.machine_version.is_some() {
                return Ok(health);
            }
            if Instant::now() >= until {
                return Err(self.timed_out(WHY));
            }
            self.attempts.failed(WHY);
            self.at += 1;
            sleep(RETRY_EVERY).await;
        }
    }

    /// Makes a call until the cluster accepts or refuses it.
    pub async fn try_call<C: Call>(
        &mut self,
        call: impl Fn() -> C,
        not_found: NotFound,
    ) -> Result<Result<C::Reply, Failure>, Failure> {
        let until = Instant::now() + self.attempts.timeout;
        loop {
            match self.call_once(call(), not_found).await {
                Ok(answer) => return Ok(Ok(answer)),
                Err(ClusterCallError::Refused(failure)) => return Ok(Err(failure)),
                Err(ClusterCallError::Passing(why)) if Instant::now() >= until => return Err(self.timed_out(&why)),
                Err(ClusterCallError::Passing(why)) => {
                    self.attempts.failed(&why);
                    sleep(RETRY_EVERY).await;
                }
            }
        }
    }

    /// Makes a call to one member. After a failure the next call uses the next member.
    pub async fn call_once<C: Call>(&mut self, call: C, not_found: NotFound) -> Result<C::Reply, ClusterCallError> {
        let (member, client) = match &self.members {
            Members::Named(addresses, tls) => {
                let (host, port) = &addresses[self.at % addresses.len()];
                (format!("{host}:{port}"), AdminClient::of_host(host, *port, tls.clone()))
            }
            Members::Local(name, client) => (name.clone(), AdminClient::clone(client)),
        };
        let passing = |why: String| ClusterCallError::Passing(format!("{member}: {why}"));
        let client = client.with_token(self.token);
        let refused = |error: &str, hint: &str| {
            let remedy = if hint.is_empty() { "check the cluster's health; nothing else was changed" } else { hint };
            ClusterCallError::Refused(Failure::new(ExitKind::Config, format!("the cluster refuses: {error}"), remedy))
        };
        let problem = match client.request(call, RESPONSE_TIMEOUT).await {
            Ok(answer) => return Ok(answer),
            Err(CallError::Refused { status: 404, error, .. }) if not_found == NotFound::Passes => passing(error),
            Err(CallError::Refused { status, error, hint }) if status < 500 => refused(&error, &hint),
            Err(error) => passing(error.to_string()),
        };
        self.at += 1;
        Err(problem)
    }

    pub fn timed_out(&self, why: &str) -> Failure {
        let problem = format!("no progress for {} seconds: {why}", self.attempts.timeout.as_secs());
        Failure::new(ExitKind::Unavailable, problem, SEE_THE_ADDRESS)
    }
}
