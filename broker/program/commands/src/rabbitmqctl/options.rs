//! Defines the command-line options of all `rabbitmqctl` commands.
//!
//! `command_table` lists the options that each command accepts.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, ValueEnum};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Formatter {
    Table,
    PrettyTable,
    Csv,
    Json,
}

/// Manages the cluster that this member belongs to.
#[derive(Parser, Debug)]
#[command(version, args_override_self = true)]
pub struct CtlArgs {
    /// The member. Commands about a single member are rejected for any but the local one.
    #[arg(short, long)]
    pub(super) node: Option<String>,
    /// Has no effect: the name after `--node` may always have a domain.
    #[arg(short, long)]
    longnames: bool,
    /// Print no progress.
    #[arg(short, long)]
    quiet: bool,
    /// Print neither progress nor headers.
    #[arg(short, long)]
    pub(super) silent: bool,
    /// Seconds to wait for the response; 60 for most commands.
    #[arg(short, long)]
    timeout: Option<u64>,
    /// `csv` and `pretty_table` are only for lists. Add --escape-formulas if a spreadsheet will open the output.
    #[arg(long, value_enum, default_value_t = Formatter::Table)]
    pub(super) formatter: Formatter,
    /// The virtual host.
    #[arg(short = 'p', long, default_value = "/")]
    pub(super) vhost: String,
    /// Print a list without its header.
    #[arg(long)]
    pub(super) no_table_headers: bool,
    /// Put ' before each text that a spreadsheet would run as a formula, such as the name `=1+1`. JSON stays as it is.
    #[arg(long)]
    pub(super) escape_formulas: bool,
    /// Priority of a policy.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub(super) priority: i64,
    /// What a policy applies to: `queues`, `classic_queues`, `quorum_queues`, `streams`, `exchanges` or `all`.
    #[arg(long, default_value = "all")]
    pub(super) apply_to: String,
    /// Description of a virtual host.
    #[arg(long)]
    pub(super) description: Option<String>,
    /// Default queue type of a virtual host.
    #[arg(long)]
    pub(super) default_queue_type: Option<String>,
    /// Tags of a virtual host, separated by commas.
    #[arg(long)]
    pub(super) tags: Option<String>,
    /// The password is a hash, as RabbitMQ makes it.
    #[arg(long)]
    pub(super) pre_hashed_password: bool,
    /// Close the user's connections when its password is changed.
    #[arg(long)]
    pub(super) close_connections: bool,
    /// The user whose limits are listed.
    #[arg(long)]
    pub(super) user: Option<String>,
    /// List the limits of all virtual hosts or users; close this member's connections to all virtual hosts.
    #[arg(long)]
    pub(super) global: bool,
    /// Close at most this many connections; 0 for all.
    #[arg(long, default_value_t = 0)]
    pub(super) limit: usize,
    /// Milliseconds between one closed connection and the next.
    #[arg(long, default_value_t = 0)]
    pub(super) per_connection_delay: u64,
    /// Delete the queue only if it has no messages.
    #[arg(short = 'e', long)]
    pub(super) if_empty: bool,
    /// Delete the queue only if it has no consumers.
    #[arg(short = 'u', long)]
    pub(super) if_unused: bool,
    /// List the queues that are running.
    #[arg(long)]
    pub(super) online: bool,
    /// List the queues that are down.
    #[arg(long)]
    pub(super) offline: bool,
    /// List the queues that this member leads.
    #[arg(long)]
    pub(super) local: bool,
    /// List only the federation links that are down.
    #[arg(long)]
    pub(super) only_down: bool,
    /// Also list the findings that are muted.
    #[arg(long)]
    pub(super) muted: bool,
    /// Only the messages for which this condition is true, such as "kind = 'bad'".
    #[arg(long)]
    pub(super) selector: Option<String>,
    /// Only the messages with this text in their bodies.
    #[arg(long, value_name = "TEXT")]
    pub(super) body_contains: Option<String>,
    /// How many of the matching messages are listed.
    #[arg(long, default_value_t = 20)]
    pub(super) show: u16,
    /// Take at most this many messages, the oldest first.
    #[arg(long)]
    pub(super) count: Option<u64>,
    /// At most this many messages a second.
    #[arg(long)]
    pub(super) rate: Option<u32>,
    /// Close the connection of a consumer that holds a matching message. Its other work may be repeated.
    #[arg(long)]
    pub(super) close_consumers: bool,
    /// Accept a target queue that is transient, expires or drops duplicates.
    #[arg(long)]
    pub(super) allow_unsafe_target: bool,
    /// Delete the messages. Without it, they are only counted.
    #[arg(long)]
    pub(super) execute: bool,
    /// Do not wait for the end of the job.
    #[arg(long)]
    pub(super) detach: bool,
    /// Has no effect: a shovel is deleted in any state.
    #[arg(long)]
    force: bool,
    /// The format of definitions.
    #[arg(long, value_parser = ["json"], ignore_case = true)]
    format: Option<String>,
    /// The host at which ports are checked.
    #[arg(long)]
    pub(super) address: Option<String>,
    /// Fail the certificate check if a certificate expires within this period.
    #[arg(long, default_value_t = 4)]
    pub(super) within: u32,
    /// `days`, `weeks`, `months` or `years`. For memory: `bytes`, `mb` or `gb`.
    #[arg(long, default_value = "weeks")]
    pub(super) unit: String,
    /// The number of a super stream's partitions.
    #[arg(long, default_value_t = 3)]
    pub(super) partitions: u32,
    /// A super stream gets a partition for each of these keys, which are separated by commas.
    #[arg(long, alias = "routing-keys")]
    pub(super) binding_keys: Option<String>,
    /// How long each partition keeps messages, such as `P7D` or `PT12H`.
    #[arg(long)]
    pub(super) max_age: Option<String>,
    /// How much each partition keeps, such as `20gb`.
    #[arg(long)]
    pub(super) max_length_bytes: Option<String>,
    /// Validated and stored as an argument of each partition, but has no effect: streams have no segments of their own.
    #[arg(long)]
    pub(super) stream_max_segment_size_bytes: Option<String>,
    /// The number of replicas of each partition.
    #[arg(long)]
    pub(super) initial_cluster_size: Option<u32>,
    /// Stored as an argument of each partition, but has no effect: leaders are always spread over the members.
    #[arg(long)]
    pub(super) leader_locator: Option<String>,
    /// Has no effect: `wait` asks the member instead of watching a process.
    #[arg(short = 'P', long)]
    pid: Option<u32>,
    /// Has no effect: a queue is unresponsive if it is down, or its leader does not report.
    #[arg(long)]
    queue_timeout: Option<u64>,
    /// List only the names of plugins.
    #[arg(short, long)]
    pub(super) minimal: bool,
    /// List the enabled plugins. All plugins are always enabled.
    #[arg(short = 'E', long)]
    enabled: bool,
    /// The same as `--enabled`.
    #[arg(long)]
    implicitly_enabled: bool,
    /// What to do, such as `list_queues`.
    pub(super) command: String,
    pub(super) arguments: Vec<String>,
    /// The long names of the options on the command line.
    #[arg(skip)]
    pub(super) given: Vec<String>,
}

impl CtlArgs {
    pub(super) fn of(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let all = Self::command();
        let is_given =
            |option: &&clap::Arg| matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine);
        let given = all.get_arguments().filter(is_given).filter_map(|option| option.get_long().map(str::to_owned));
        Ok(Self { given: given.collect(), ..Self::from_arg_matches(matches)? })
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.given.iter().any(|given| given == option)
    }

    pub(super) fn words(&self) -> Vec<&str> {
        self.arguments.iter().map(String::as_str).collect()
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.quiet || self.silent
    }

    pub(super) fn timeout(&self, unless_given: Duration) -> Duration {
        // A year is as good as for ever, and the clock can add it.
        self.timeout.map_or(unless_given, |seconds| Duration::from_secs(seconds.clamp(1, 365 * 24 * 3600)))
    }

    /// What a command without a result prints.
    pub(super) fn progress(&self, message: &str) -> String {
        match self.formatter {
            Formatter::Json => format!("{}\n", serde_json::json!({ "result": "ok", "message": message })),
            _ if self.is_quiet() => String::new(),
            _ => format!("{message}\n"),
        }
    }
}
