//! The program behaves like `rabbitmqctl` or another of RabbitMQ's tools when it is called by that name. Scripts,
//! probes, Ansible modules and test suites of client libraries do so. The requests go to the local member with the
//! certificate from that member's configuration, so no password is needed.
//!
//! To add a command, begin with its row in `commands`.

use std::io::Write;
use std::time::Duration;

use clap::CommandFactory;
use holdfast_admin::CallError;
use holdfast_server::config::Config;
use holdfast_server::failure::Failure;
use tokio::time::{Instant, sleep};

use crate::pre_stop::local_client;
use crate::single;
use api::{Api, segment};
use commands::Kind;
pub use options::Asked;

pub(crate) mod api;
pub(crate) mod changes;
mod checks;
mod closing;
mod commands;
pub(crate) mod definitions;
mod environment;
mod limits;
mod links;
mod lists;
mod members;
mod options;
pub(crate) mod plugins;
mod streams;
mod super_streams;
mod tables;
mod upgrade;

/// The exit codes of RabbitMQ's `rabbitmqctl`, which are those of `sysexits.h`.
const USAGE: u8 = 64;
const UNAVAILABLE: u8 = 69;
const FAILED: u8 = 70;

const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The program that this one is called as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    Ctl,
    Diagnostics,
    Upgrade,
    Streams,
    Plugins,
}

impl Tool {
    /// Returns the tool with this file name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Ctl, Self::Diagnostics, Self::Upgrade, Self::Streams, Self::Plugins]
            .into_iter()
            .find(|tool| tool.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Ctl => "rabbitmqctl",
            Self::Diagnostics => "rabbitmq-diagnostics",
            Self::Upgrade => "rabbitmq-upgrade",
            Self::Streams => "rabbitmq-streams",
            Self::Plugins => "rabbitmq-plugins",
        }
    }

    /// Reads the command line. Ends the process if it is wrong, or asks for help.
    pub fn read_command_line(self) -> Asked {
        let options = || match self {
            // There, `-e` has another meaning.
            Self::Plugins => Asked::command()
                .mut_arg("if_empty", |option| option.short(None))
                .mut_arg("implicitly_enabled", |option| option.short('e')),
            _ => Asked::command(),
        };
        let command = |only: Option<&str>| options().name(self.name()).after_help(commands::help(self, only));
        let asked = Asked::of(&command(None).get_matches()).unwrap_or_else(|error| error.exit());
        if asked.command == "help" {
            command(asked.words().first().copied()).get_matches_from([self.name(), "--help"]);
        }
        asked
    }
}

/// Why a command failed, with the exit code.
pub struct Trouble {
    code: u8,
    pub(crate) message: String,
}

impl Trouble {
    fn usage(message: impl Into<String>) -> Self {
        Self { code: USAGE, message: message.into() }
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self { code: FAILED, message: message.into() }
    }

    /// For a command line that fits the table of commands, and none of the command's forms.
    fn other_arguments(asked: &Asked) -> Self {
        Self::usage(format!("{} has other arguments: see --help", asked.command))
    }
}

impl From<CallError> for Trouble {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Unreachable(why) => {
                Self { code: UNAVAILABLE, message: format!("this member does not answer: {why}") }
            }
            CallError::Refused { error, hint, .. } => {
                Self::failed(if hint.is_empty() { error } else { format!("{error}: {hint}") })
            }
        }
    }
}

/// Reads the member's configuration. Some commands need none, and some run before it exists.
type LoadConfig<'a> = &'a dyn Fn() -> Result<Config, Failure>;

/// Carries out a command and returns the exit code.
pub async fn run(tool: Tool, asked: &Asked, config: LoadConfig<'_>) -> u8 {
    match answer(tool, asked, config).await {
        Ok((code, text)) => {
            // A failed write is no error: the reader of a pipe may end early, as `head` does.
            let _ = std::io::stdout().write_all(text.as_bytes());
            code
        }
        Err(Trouble { code, message }) => {
            eprintln!("Error: {message}");
            code
        }
    }
}

/// Returns the exit code and what to print.
async fn answer(tool: Tool, asked: &Asked, config: LoadConfig<'_>) -> Result<(u8, String), Trouble> {
    let command = commands::find(tool, asked)?;
    match command.kind {
        Kind::Plugins => return Ok((0, plugins::carry_out(asked)?)),
        Kind::Hash => return Ok((0, changes::hash_password(asked)?)),
        _ => {}
    }
    let patience = asked.patience(Duration::from_secs(60));
    let (config, api) = match asked.command.as_str() {
        "wait" | "await_startup" => reach_once_started(config, patience).await?,
        _ => reach(config, patience).await?,
    };
    let config = &config;
    let own_name = config.member.name.as_str();
    if command.is_local(asked) {
        members::refuse_other_member(asked, &api, own_name).await?;
    }
    let text = match command.kind {
        Kind::Check => return checks::check(asked, &api, config).await,
        Kind::List => lists::show(asked, &api, own_name).await,
        Kind::Change => changes::make(asked, &api).await,
        Kind::Close => closing::close(asked, &api, own_name).await,
        Kind::Definitions => definitions::carry_out(asked, &api).await,
        Kind::Environment => environment::show(asked, &api, config).await,
        Kind::Links => links::carry_out(asked, &api).await,
        Kind::StreamChange => streams::carry_out(asked, &api).await,
        Kind::Members => members::carry_out(asked, &api).await,
        Kind::SuperStreams => super_streams::carry_out(asked, &api).await,
        Kind::Upgrade => upgrade::make(asked, &api, config).await,
        Kind::Plugins | Kind::Hash => Err(Trouble::other_arguments(asked)),
    };
    if command.takes("vhost") && text.as_ref().is_err_and(|trouble| trouble.message.contains("Not Found")) {
        let with_option = |trouble: Trouble| Trouble::failed(format!("{}, with -p", trouble.message));
        api.need_vhost(&asked.vhost).await.map_err(with_option)?;
    }
    Ok((0, text?))
}

async fn reach(config: LoadConfig<'_>, patience: Duration) -> Result<(Config, Api), Trouble> {
    let config = config().map_err(|failure| Trouble { code: failure.kind.code(), message: failure.to_string() })?;
    single::wait_for_first_start(&config.data_dir, patience).await;
    let member =
        local_client(&config).map_err(|failure| Trouble { code: UNAVAILABLE, message: failure.to_string() })?;
    Ok((config, Api { member, patience }))
}

/// A single member writes its configuration and certificates at each start, so each attempt reads them again.
async fn reach_once_started(config: LoadConfig<'_>, patience: Duration) -> Result<(Config, Api), Trouble> {
    let until = Instant::now() + patience;
    loop {
        let attempt = async {
            let (config, api) = reach(config, until.duration_since(Instant::now()).max(RETRY_AFTER)).await?;
            api.health().await?;
            Ok((config, api))
        };
        match attempt.await {
            Err(_) if Instant::now() < until => sleep(RETRY_AFTER).await,
            done => return done,
        }
    }
}
