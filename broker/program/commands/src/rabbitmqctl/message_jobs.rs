//! The `rabbitmqctl` commands that find, move, park and delete a queue's messages, and that steer its jobs.

use holdfast_admin::jobs::{Action, Filter, Follow, JobOrder, QueueClient, Report};

use super::options::Formatter;
use super::{Api, CommandError, CtlArgs};
use crate::printing::note;

fn note(text: &str) {
    note!("{text}");
}

/// Returns what to print.
pub(super) fn printed(args: &CtlArgs, report: Report) -> Result<String, CommandError> {
    match args.formatter {
        _ if report.has_stopped => Err(CommandError::failed(report.text)),
        Formatter::Json => Ok(format!("{}\n", report.json)),
        _ => Ok(format!("{}\n", report.text)),
    }
}

pub(super) fn client_for<'a>(queue: &'a str, args: &'a CtlArgs, api: &'a Api) -> QueueClient<'a> {
    QueueClient { client: &api.member, timeout: api.timeout, vhost: &args.vhost, queue, note: &note }
}

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api) -> Result<String, CommandError> {
    let [queue, rest @ ..] = &args.words()[..] else { return Err(CommandError::other_arguments(args)) };
    let client = client_for(queue, args, api);
    let filter = Filter { selector: args.selector.clone(), body_contains: args.body_contains.clone() };
    let follow = if args.detach { Follow::Detach } else { Follow::ToItsEnd };
    let action = match args.command.as_str() {
        "find_messages" => return printed(args, client.find(&filter, args.show).await?),
        "list_jobs" => return printed(args, client.list().await?),
        "cancel_job" => return printed(args, client.cancel().await?),
        "resume_job" => return printed(args, client.resume(args.allow_unsafe_target, follow).await?),
        "delete_messages" => Action::Delete,
        "move_messages" => Action::Move,
        "retry_messages" => Action::Retry,
        "park_messages" => Action::Park,
        "unpark_messages" => Action::Unpark,
        _ => return Err(CommandError::other_arguments(args)),
    };
    let order = JobOrder {
        action,
        filter,
        to_queue: rest.first().map(|name| (*name).to_owned()),
        count: args.count,
        rate: args.rate,
        close_consumers: args.close_consumers,
        allow_unsafe_target: args.allow_unsafe_target,
        execute: args.execute,
    };
    printed(args, client.start(&order, follow).await?)
}
