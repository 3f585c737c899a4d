//! Emulates `rabbitmqctl` and RabbitMQ's other command-line tools, when the broker binary is invoked under one of their
//! names.
//!
//! Scripts, probes, Ansible modules and test suites of client libraries call these tools. Requests go to the local
//! member with the certificate from that member's configuration, so no password is needed.
//!
//! To add a command, begin with its row in `command_table`.

use std::time::Duration;

use clap::CommandFactory;
use holdfast_admin::CallError;
use holdfast_server::config::Config;
use holdfast_server::fatal_error::Failure;
use tokio::time::{Instant, sleep};

use crate::pre_stop::local_client;
use crate::single_node;
use api_client::{Api, segment};
use command_table::Kind;

use crate::printing::{self, note};
pub use options::CtlArgs;

pub(crate) mod api_client;
mod close_connections;
mod command_table;
pub(crate) mod definitions;
mod diagnostics;
mod incident_commands;
mod limits;
mod list_commands;
mod members;
mod message_jobs;
pub(crate) mod mutating_commands;
mod options;
pub(crate) mod plugins;
mod shovel_federation_control;
mod show_memory_and_config;
mod stream_trim_and_offsets;
mod super_streams;
mod table_output;
mod trim_consumed;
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
    pub fn read_command_line(self) -> CtlArgs {
        let options = || match self {
            // There, `-e` has another meaning.
            Self::Plugins => CtlArgs::command()
                .mut_arg("if_empty", |option| option.short(None))
                .mut_arg("implicitly_enabled", |option| option.short('e')),
            _ => CtlArgs::command(),
        };
        let command = |only: Option<&str>| options().name(self.name()).after_help(command_table::help(self, only));
        let args = CtlArgs::of(&command(None).get_matches()).unwrap_or_else(|error| error.exit());
        if args.command == "help" {
            command(args.words().first().copied()).get_matches_from([self.name(), "--help"]);
        }
        args
    }
}

/// Why a command failed, with the exit code.
pub struct CommandError {
    code: u8,
    pub(crate) message: String,
}

impl CommandError {
    fn usage(message: impl Into<String>) -> Self {
        Self { code: USAGE, message: message.into() }
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self { code: FAILED, message: message.into() }
    }

    /// For a command line that fits the table of commands, and none of the command's forms.
    fn other_arguments(args: &CtlArgs) -> Self {
        Self::usage(format!("wrong arguments for {}: see --help", args.command))
    }
}

impl From<CallError> for CommandError {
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
pub async fn run(tool: Tool, args: &CtlArgs, config: LoadConfig<'_>) -> u8 {
    match answer(tool, args, config).await {
        Ok((code, text)) => {
            printing::print(text);
            code
        }
        Err(CommandError { code, message }) => {
            note!("Error: {message}");
            code
        }
    }
}

/// Returns the exit code and what to print.
async fn answer(tool: Tool, args: &CtlArgs, config: LoadConfig<'_>) -> Result<(u8, String), CommandError> {
    let command = command_table::find(tool, args)?;
    match command.kind {
        Kind::Plugins => return Ok((0, plugins::execute(args)?)),
        Kind::Hash => return Ok((0, mutating_commands::hash_password(args)?)),
        _ => {}
    }
    let timeout = args.timeout(Duration::from_secs(60));
    let (config, api) = match args.command.as_str() {
        "wait" | "await_startup" => reach_once_started(config, timeout).await?,
        _ => reach(config, timeout).await?,
    };
    let config = &config;
    let own_name = config.member.name.as_str();
    if command.is_local(args) {
        members::refuse_other_member(args, &api, own_name).await?;
    }
    let text = match command.kind {
        Kind::Check => return diagnostics::check(args, &api, config).await,
        Kind::List => list_commands::show(args, &api, own_name).await,
        Kind::Change => mutating_commands::execute(args, &api).await,
        Kind::Close => close_connections::close(args, &api, own_name).await,
        Kind::Definitions => definitions::execute(args, &api).await,
        Kind::Environment => show_memory_and_config::show(args, &api, config).await,
        Kind::Incident => incident_commands::execute(args, &api).await,
        Kind::Jobs => message_jobs::execute(args, &api).await,
        Kind::Links => shovel_federation_control::execute(args, &api).await,
        Kind::StreamChange => stream_trim_and_offsets::execute(args, &api).await,
        Kind::Members => members::execute(args, &api).await,
        Kind::SuperStreams => super_streams::execute(args, &api).await,
        Kind::Upgrade => upgrade::execute(args, &api, config).await,
        Kind::Plugins | Kind::Hash => Err(CommandError::other_arguments(args)),
    };
    if command.takes("vhost") && text.as_ref().is_err_and(|problem| problem.message.contains("Not Found")) {
        let with_option = |problem: CommandError| CommandError::failed(format!("{}, with -p", problem.message));
        api.need_vhost(&args.vhost).await.map_err(with_option)?;
    }
    Ok((0, text?))
}

async fn reach(config: LoadConfig<'_>, timeout: Duration) -> Result<(Config, Api), CommandError> {
    let config =
        config().map_err(|failure| CommandError { code: failure.kind.code(), message: failure.to_string() })?;
    single_node::wait_for_first_start(&config.data_dir, timeout).await;
    let member =
        local_client(&config).map_err(|failure| CommandError { code: UNAVAILABLE, message: failure.to_string() })?;
    Ok((config, Api { member, timeout }))
}

/// A single member writes its configuration and certificates at each start, so each attempt reads them again.
async fn reach_once_started(config: LoadConfig<'_>, timeout: Duration) -> Result<(Config, Api), CommandError> {
    let until = Instant::now() + timeout;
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
