//! The entry point of `holdfast-broker`: parses the command line and runs the subcommand.

mod allocator;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use holdfast_commands::archive::standby_status_and_promote::{self, StandbyCommand};
use holdfast_commands::archive::{self, ArchiveCommand};
use holdfast_commands::backup::restore::{self, RestoreCommand};
use holdfast_commands::history::{self, HistoryArgs};
use holdfast_commands::inspect_journal::{self, JournalCommand};
use holdfast_commands::migrate::{self, MigrateArgs};
use holdfast_commands::rabbitmqctl::{self, Tool};
use holdfast_commands::recovery::cluster::{self, RecoverCommand};
use holdfast_commands::{dev, discard_diverged, kafka_tools, mosquitto, pre_stop, printing, reload, single_node};
use holdfast_server::config::Config;
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::monitoring::{logging, lossy_stderr_writer};
use holdfast_server::network::fd_budget;
use holdfast_server::run;
use holdfast_server::security::passwords;

/// A replicated message broker for AMQP, Kafka, MQTT, OpenWire and STOMP clients.
#[derive(Parser)]
#[command(name = "holdfast-broker", version, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run one member of a cluster.
    Run {
        #[command(flatten)]
        config: ConfigArgs,
        /// Exit when the parent process exits.
        #[arg(long, hide = true)]
        with_parent: bool,
    },
    /// Run a single member with its console, as the image does without arguments (user guest, password guest, unless
    /// RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS are set).
    #[command(alias = SERVER)]
    Single(single_node::SingleArgs),
    /// Start a cluster on this machine, to try it out or for tests (user guest, password guest).
    Dev(Box<dev::DevArgs>),
    /// Prepare a graceful shutdown: transfer this member's leaders, and wait until load balancers send no more
    /// connections.
    PreStop {
        #[command(flatten)]
        config: ConfigArgs,
        /// Time limit for the transfer of leaderships.
        #[arg(long, value_name = "SECONDS", default_value_t = 10)]
        timeout: u64,
        /// Continue to accept connections for at least this long, until load balancers have noticed.
        #[arg(long, value_name = "SECONDS", default_value_t = 5)]
        serve_for: u64,
    },
    /// Make the running member read its configuration file again. The exit code is 1 if a change needs a restart.
    Reload {
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Replace the running member's diverged replicas by copies from the others. Messages that only they have are lost.
    DiscardDiverged {
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Examine a stopped member's data directory.
    Journal {
        #[command(subcommand)]
        command: JournalCommand,
    },
    /// Force a recovery from the remaining disks after permanent quorum loss.
    Recover {
        #[command(subcommand)]
        command: RecoverCommand,
    },
    /// Create a new cluster from a backup or an archive, or restore a part of one into a running cluster.
    Restore {
        #[command(subcommand)]
        command: RestoreCommand,
    },
    /// Examine an archive, keep a backup in it, or hand it over to a standby.
    Archive {
        #[command(subcommand)]
        command: ArchiveCommand,
    },
    /// Show from the archive when each message arrived, how often it was delivered, and how it ended.
    History(Box<HistoryArgs>),
    /// Show a standby's progress, or promote it.
    Standby {
        #[command(subcommand)]
        command: StandbyCommand,
    },
    /// Migrate from RabbitMQ: report compatibility, import the definitions, and drain the queues.
    Migrate(Box<MigrateArgs>),
    /// Convert Mosquitto's password file and ACL file to definitions, and print them. The exit code is 1 if a
    /// line is left out, or allows less than in Mosquitto.
    ConvertMosquitto(mosquitto::ConvertArgs),
    /// Print the version.
    Version,
    /// Read a password from standard input and print its hash.
    HashPassword,
}

/// The command of RabbitMQ's image. Here it stands for `single`.
const SERVER: &str = "rabbitmq-server";
const DEFAULT_CONFIG: &str = "/etc/holdfast/config/config.yaml";

#[derive(Args)]
struct ConfigArgs {
    /// The configuration file.
    #[arg(long, value_name = "FILE", env = "HOLDFAST_CONFIG", default_value = DEFAULT_CONFIG)]
    config: PathBuf,
}

impl ConfigArgs {
    fn load(&self) -> Result<Config, Failure> {
        Config::load(&self.config, &|name| std::env::var(name).ok())
    }
}

fn main() -> ExitCode {
    allocator::configure();
    fd_budget::raise_limit();
    let code = run_as_called();
    let lost_output = printing::check().err().map(report);
    lossy_stderr_writer::flush();
    // The command's own failure says more.
    if code == ExitCode::SUCCESS { lost_output.unwrap_or(code) } else { code }
}

/// Under other names, this program is one of RabbitMQ's or Kafka's tools.
fn run_as_called() -> ExitCode {
    let called = std::env::args_os().next().map(PathBuf::from).unwrap_or_default();
    if let Some(tool) = called.file_name().and_then(|name| Tool::named(name.to_str()?)) {
        return rabbitmqs(tool);
    }
    if let Some(code) = kafka_tools::run(&called) {
        return code;
    }
    let mut words: Vec<_> = std::env::args_os().collect();
    if called.ends_with(SERVER) {
        words.insert(1, SERVER.into());
    }
    carry_out(Cli::parse_from(words).command).unwrap_or_else(report)
}

fn report(failure: Failure) -> ExitCode {
    lossy_stderr_writer::write(format!("holdfast-broker: {failure}\n").as_bytes());
    ExitCode::from(failure.kind.code())
}

/// For the commands that can also work on another machine.
fn member_config() -> Result<Config, Failure> {
    let of_single = || single_node::config_in_image().filter(|_| !Path::new(DEFAULT_CONFIG).exists());
    let file = std::env::var_os("HOLDFAST_CONFIG").map(PathBuf::from).or_else(of_single);
    ConfigArgs { config: file.unwrap_or_else(|| DEFAULT_CONFIG.into()) }.load()
}

/// What this program does when it is called by the name of one of RabbitMQ's tools.
fn rabbitmqs(tool: Tool) -> ExitCode {
    let asked = tool.read_command_line();
    match small_runtime().map(|runtime| runtime.block_on(rabbitmqctl::run(tool, &asked, &member_config))) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            lossy_stderr_writer::write(format!("Error: {failure}\n").as_bytes());
            ExitCode::from(failure.kind.code())
        }
    }
}

fn carry_out(command: Command) -> Result<ExitCode, Failure> {
    if matches!(command, Command::Dev(_)) && !cfg!(feature = "jemalloc") {
        printing::print(
            "This is a development build, not for benchmarks or production. `make build` makes a release build.\n",
        );
    }
    let done = match command {
        Command::Run { config, with_parent } => {
            logging::start("info");
            logging::log_guarded_panics();
            if with_parent {
                end_with_parent()?;
            }
            run::run(&config.config, holdfast_management::start)
        }
        Command::Single(args) => {
            logging::start("info");
            logging::log_guarded_panics();
            single_node::single(&args, holdfast_management::start)
        }
        Command::Dev(args) => dev::dev(*args),
        Command::PreStop { config, timeout, serve_for } => {
            let config = config.load()?;
            let (timeout, serve_for) = (Duration::from_secs(timeout), Duration::from_secs(serve_for));
            small_runtime()?.block_on(pre_stop::pre_stop(&config, timeout, serve_for))
        }
        Command::Reload { config } => {
            let reloaded = small_runtime()?.block_on(reload::reload(&config.load()?));
            return reloaded.map(|is_in_effect| ExitCode::from(u8::from(!is_in_effect)));
        }
        Command::DiscardDiverged { config } => {
            small_runtime()?.block_on(discard_diverged::discard_diverged(&config.load()?))
        }
        Command::Journal { command } => {
            return inspect_journal::journal(&command).map(|sound| ExitCode::from(u8::from(!sound)));
        }
        Command::Recover { command } => {
            return cluster::recover(&command).map(|healthy| ExitCode::from(u8::from(!healthy)));
        }
        Command::Restore { command } => restore::restore(&command, &member_config),
        Command::History(args) => history::history(&args, &member_config),
        Command::Archive { command } => archive::archive(&command),
        Command::Standby { command } => standby_status_and_promote::standby(&command),
        Command::Migrate(args) => {
            return small_runtime()?.block_on(migrate::migrate(&args)).map(|done| ExitCode::from(u8::from(!done)));
        }
        Command::ConvertMosquitto(args) => {
            return mosquitto::convert(&args).map(|is_exact| ExitCode::from(u8::from(!is_exact)));
        }
        Command::Version => {
            printing::print(concat!("holdfast-broker ", env!("CARGO_PKG_VERSION"), "\n"));
            Ok(())
        }
        Command::HashPassword => hash_password(),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Makes this process end when its parent ends, since `dev` may be killed before it can stop its members.
fn end_with_parent() -> Result<(), Failure> {
    holdfast_os::end_with_parent()
        .map_err(|error| Failure::new(ExitKind::Internal, format!("--with-parent: {error}"), "leave the option out"))
}

fn small_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(ExitKind::Internal, format!("cannot start: {error}"), "try again"))
}

fn hash_password() -> Result<(), Failure> {
    let problem = |text: String| Failure::new(ExitKind::Data, text, "write the password to standard input");
    let mut password = String::new();
    std::io::stdin().read_to_string(&mut password).map_err(|error| problem(error.to_string()))?;
    let password = password.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        return Err(problem("the password is empty".into()));
    }
    let hash = passwords::hash(password.as_bytes()).map_err(|error| problem(error.to_string()))?;
    printing::print(format_args!("{hash}\n"));
    Ok(())
}
