//! `holdfast-broker migrate`: moves definitions and messages from RabbitMQ to Holdfast, through the management APIs of
//! both clusters.
//!
//! The command only reads from RabbitMQ's API. It keeps no state: each run works out the remaining work from the
//! contents of the clusters.
//!
//! | file | holds |
//! |---|---|
//! | `management_client`, `inventory`, `queue_info`, `formatting` | the way to a cluster, and what is read from both |
//! | `definition_filter`, `import_definitions` | which definitions come over; their dry run and import |
//! | `source_cluster_analysis`, `plugin_compatibility`, `version_compatibility`, `report` | what the report says, and its text |
//! | `shovels`, `message_loss_checks`, `drain_attempt`, `drain` | the shovel of a queue; when it may begin; when it ends; the loop over all queues |
//! | `progress`, `message_counts` | what is shown meanwhile, and at the end |

mod definition_filter;
mod drain;
mod drain_attempt;
mod formatting;
mod import_definitions;
mod inventory;
mod management_client;
mod message_counts;
mod message_loss_checks;
mod plugin_compatibility;
mod progress;
mod queue_info;
mod report;
mod shovels;
mod source_cluster_analysis;
mod version_compatibility;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use holdfast_server::fatal_error::{ExitKind, Failure};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use definition_filter::Selection;
use drain::Drain;
use drain_attempt::DrainOptions;
use inventory::ClusterInventory;
use management_client::{Cluster, Role};
use progress::print_line;
use shovels::{Shovels, SourceAddress};

use crate::printing;

/// The options of `migrate`. They may hold passwords, so they have no `Debug`.
#[derive(Args)]
#[command(after_help = "Passwords may also be in HOLDFAST_FROM_PASSWORD and HOLDFAST_TO_PASSWORD. The exit code is 1 \
                        if messages or definitions are left that should have been migrated.")]
#[allow(rustdoc::bare_urls, reason = "the comments are the help text")]
pub struct MigrateArgs {
    /// RabbitMQ's management API with an administrator, such as https://admin@rabbit.example.com:15671.
    #[arg(long, value_name = "URL")]
    from: String,
    /// Holdfast's management API with an administrator, such as http://admin@localhost:15672.
    #[arg(long, value_name = "URL")]
    to: String,
    /// RabbitMQ's AMQP address as Holdfast reaches it, such as amqps://rabbit.example.com. Default: the host of
    /// --from, with its user.
    #[arg(long, value_name = "URI")]
    from_amqp: Option<String>,
    /// A file with the password for --from.
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// A file with the password for --to.
    #[arg(long, value_name = "FILE")]
    to_password_file: Option<PathBuf>,
    /// The CA certificate for --from, in PEM. Default: the public CAs.
    #[arg(long, value_name = "FILE")]
    from_ca: Option<PathBuf>,
    /// The CA certificate for --to, in PEM. Default: the public CAs.
    #[arg(long, value_name = "FILE")]
    to_ca: Option<PathBuf>,
    /// Only this virtual host and its users. May be given several times.
    #[arg(long = "vhost", value_name = "NAME")]
    vhosts: Vec<String>,
    /// Continue after the report without asking. Without this and without a terminal, only the report is printed.
    #[arg(long, short)]
    yes: bool,
    /// Import the definitions, and move no messages.
    #[arg(long, conflicts_with = "follow")]
    definitions_only: bool,
    /// Keep draining until Ctrl-C, while publishers still write to RabbitMQ.
    #[arg(long)]
    follow: bool,
    /// Also drain queues whose messages Holdfast may drop: by a TTL or another setting that RabbitMQ did not apply, by
    /// queue expiry, or by a length limit that cannot be checked.
    #[arg(long, conflicts_with = "definitions_only")]
    accept_loss: bool,
    /// How many queues are drained at once.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=256))]
    shovels: u16,
    /// Give up on a queue after this long without progress.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    patience: u32,
}

/// Carries out the command. Returns false if something is left that should have come over.
pub async fn migrate(args: &MigrateArgs) -> Result<bool, Failure> {
    let variables = |name: &str| std::env::var(name).ok();
    let old =
        Cluster::new(Role::Old, &args.from, args.from_password_file.as_deref(), args.from_ca.as_deref(), &variables)?;
    let new = Cluster::new(Role::New, &args.to, args.to_password_file.as_deref(), args.to_ca.as_deref(), &variables)?;
    let inventory = ClusterInventory::read(&old, &new, &args.vhosts).await?;
    let source = match args.definitions_only {
        true => None,
        false => Some(SourceAddress::new(args.from_amqp.as_deref(), &old.address, &inventory.overview)?),
    };
    let selection = Selection::of(&inventory);
    let preflighted = import_definitions::dry_run(&new, &selection.definitions).await?;
    let (report, sources) =
        source_cluster_analysis::of(&inventory, &selection, &preflighted, source.as_ref(), args.accept_loss);

    print_line(&format!("From  {} at {}", inventory.old_title(), old.address));
    print_line(&format!("To    {} at {}", inventory.new_title(), new.address));
    if let Some(source) = &source {
        print_line(&format!("Holdfast's shovels connect to {source}"));
    }
    print_line(&report.to_string());
    if let Some(source) = &source {
        source.check(&new).await?;
    }
    let drained = sources.iter().filter(|it| it.blocker.is_none());
    let (queues, messages) =
        drained.fold((0, 0), |(queues, messages), it| (queues + 1, messages + it.queue.messages()));
    let task = match source {
        Some(_) => {
            let (messages, queues) = (formatting::counted(messages, "message"), formatting::counted(queues, "queue"));
            format!("import the definitions and move {messages} of {queues}")
        }
        None => "import the definitions".to_owned(),
    };
    if !args.yes && !is_wanted(&task) {
        return Ok(true);
    }

    let is_imported = import_definitions::import(&new, &selection.definitions, &preflighted).await?;
    let Some(source) = source else { return Ok(is_imported) };
    let options = DrainOptions {
        at_once: args.shovels.into(),
        timeout: Duration::from_secs(args.patience.into()),
        follows: args.follow,
        accepts_loss: args.accept_loss,
    };
    let shovels =
        Shovels { cluster: &new, source, is_from_holdfast: inventory.is_from_holdfast(), vhosts: inventory.vhosts() };
    let outcome = Drain::new(&old, shovels, sources, options).run(stop_signal()?).await?;
    print_line(&outcome.to_string());
    Ok(is_imported && outcome.is_complete())
}

/// Asks whether to go on, if there is somebody to ask.
fn is_wanted(task: &str) -> bool {
    let mut answer = String::new();
    if std::io::stdin().is_terminal() {
        printing::print_to_stderr(format_args!("Continue, and {task}? [y/N] "));
        let _ = std::io::stdin().read_line(&mut answer);
    }
    let is_yes = ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    if !is_yes {
        print_line(&format!("Nothing was changed. Add --yes to {task}."));
    }
    is_yes
}

/// Becomes true at the first signal to stop. The second one ends the process.
fn stop_signal() -> Result<watch::Receiver<bool>, Failure> {
    let listen_for = |kind| {
        signal(kind).map_err(|error| Failure::new(ExitKind::Internal, format!("no signals: {error}"), "try again"))
    };
    let (mut interrupt, mut term) = (listen_for(SignalKind::interrupt())?, listen_for(SignalKind::terminate())?);
    let (sender, receiver) = watch::channel(false);
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = term.recv() => {}
            }
            if sender.send_replace(true) {
                print_line(&format!("\n{}.", shovels::LEFT_RUNNING));
                std::process::exit(1);
            }
        }
    });
    Ok(receiver)
}
