//! The kubectl plugin's commands that find, move, park and delete a queue's messages, and that steer its jobs.

use anyhow::Result;
use clap::{Args, Subcommand};
use holdfast_admin::jobs::{Action, Filter, Follow, JobOrder};

use crate::{
    kube_client::Connection,
    output::{Exit, Output},
    queue_incident_commands::QueueArguments,
};

#[derive(Subcommand)]
pub enum Command {
    /// Count and list the messages of a queue that match a selector, without delivering them
    FindMessages {
        #[command(flatten)]
        of: QueueArguments,
        #[command(flatten)]
        filter: FilterArguments,
        /// How many of the matches are listed
        #[arg(long, default_value_t = 20)]
        show: u16,
    },
    /// Set messages aside in the queue QUEUE.parked
    ParkMessages(MoveArguments),
    /// Bring a queue's parked messages back
    UnparkMessages(MoveArguments),
    /// Move messages to another queue
    MoveMessages {
        #[command(flatten)]
        arguments: MoveArguments,
        /// A queue of the same virtual host
        #[arg(long)]
        to_queue: String,
    },
    /// Send dead letters back to the queues in which they died
    RetryMessages(MoveArguments),
    /// Delete messages, after a look at them
    DeleteMessages {
        #[command(flatten)]
        job: JobArguments,
        /// Delete the messages. Without it, they are only counted
        #[arg(long)]
        execute: bool,
    },
    /// List a queue's last jobs, with their progress
    ListJobs(QueueArguments),
    /// Let a queue's paused job go on
    ResumeJob {
        #[command(flatten)]
        of: QueueArguments,
        #[command(flatten)]
        consent: Consent,
        /// Do not wait for the end of the job
        #[arg(long)]
        detach: bool,
    },
    /// Cancel a queue's job. The messages that it has not moved stay in their places
    CancelJob(QueueArguments),
}

#[derive(Args)]
pub struct FilterArguments {
    /// Only the messages for which this condition is true, such as "kind = 'bad'"
    #[arg(long)]
    selector: Option<String>,
    /// Only the messages with this text in their bodies
    #[arg(long, value_name = "TEXT")]
    body_contains: Option<String>,
}

#[derive(Args)]
pub struct JobArguments {
    #[command(flatten)]
    of: QueueArguments,
    #[command(flatten)]
    filter: FilterArguments,
    /// Take at most this many messages, the oldest first
    #[arg(long)]
    count: Option<u64>,
    /// At most this many messages a second
    #[arg(long)]
    rate: Option<u32>,
    /// Close the connection of a consumer that holds a match. Its other work may be repeated
    #[arg(long)]
    close_consumers: bool,
    /// Do not wait for the end of the job
    #[arg(long)]
    detach: bool,
}

#[derive(Args)]
pub struct Consent {
    /// Accept a target queue that is transient, expires or drops duplicates
    #[arg(long)]
    allow_unsafe_target: bool,
}

#[derive(Args)]
pub struct MoveArguments {
    #[command(flatten)]
    job: JobArguments,
    #[command(flatten)]
    consent: Consent,
}

impl From<&FilterArguments> for Filter {
    fn from(arguments: &FilterArguments) -> Self {
        Self { selector: arguments.selector.clone(), body_contains: arguments.body_contains.clone() }
    }
}

impl JobArguments {
    fn order(&self, action: Action) -> JobOrder {
        let Self { count, rate, close_consumers, .. } = *self;
        let filter = Filter::from(&self.filter);
        JobOrder {
            action,
            filter,
            to_queue: None,
            count,
            rate,
            close_consumers,
            allow_unsafe_target: false,
            execute: false,
        }
    }
}

impl MoveArguments {
    fn order(&self, action: Action) -> JobOrder {
        JobOrder { allow_unsafe_target: self.consent.allow_unsafe_target, ..self.job.order(action) }
    }
}

fn follow(detach: bool) -> Follow {
    if detach { Follow::Detach } else { Follow::ToItsEnd }
}

pub async fn run(connection: &Connection, output: Output, command: Command) -> Result<Exit> {
    let (job, order) = match &command {
        Command::FindMessages { of, filter, show } => {
            return of.report(connection, output, async |it| it.find(&filter.into(), *show).await).await;
        }
        Command::ListJobs(of) => return of.report(connection, output, async |it| it.list().await).await,
        Command::CancelJob(of) => return of.report(connection, output, async |it| it.cancel().await).await,
        Command::ResumeJob { of, consent: Consent { allow_unsafe_target }, detach } => {
            return of
                .report(connection, output, async |it| it.resume(*allow_unsafe_target, follow(*detach)).await)
                .await;
        }
        Command::ParkMessages(arguments) => (&arguments.job, arguments.order(Action::Park)),
        Command::UnparkMessages(arguments) => (&arguments.job, arguments.order(Action::Unpark)),
        Command::RetryMessages(arguments) => (&arguments.job, arguments.order(Action::Retry)),
        Command::MoveMessages { arguments, to_queue } => {
            (&arguments.job, JobOrder { to_queue: Some(to_queue.clone()), ..arguments.order(Action::Move) })
        }
        Command::DeleteMessages { job, execute } => (job, JobOrder { execute: *execute, ..job.order(Action::Delete) }),
    };
    job.of.report(connection, output, async |it| it.start(&order, follow(job.detach)).await).await
}
