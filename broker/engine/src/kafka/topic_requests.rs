//! Handles the Kafka requests that read or change topic metadata.

use holdfast_kafka::Code;
use holdfast_kafka::audit::{CREATE, Event};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_kafka::topics::{Address, Changes, Pending};
use holdfast_machines::meta::{MetaCommand, MetaReply, TopicCommand};

use super::request_context::RequestContext;
use crate::clients::topology::declare_limits::{charged, check_capacity_for_queue};
use crate::command_waiters::Waiter;

/// About what a command takes. It may list a thousand partitions.
const COMMAND_BYTES: usize = 2 << 10;
/// What a command counts as, in elements of a request. Every member stores and applies it.
const COMMAND_WORK: usize = 250;
/// The same for checking a partition, also if the request only validates or is refused.
const PARTITION_WORK: usize = 4;
/// A request that creates more is planned in several runs, between which its user may have to wait.
const MAX_PARTITIONS_AT_ONCE: usize = 2_000;

pub(super) struct PendingTopicRequest {
    pub request: Request,
    changes: Changes,
    /// The topics that a Metadata request creates, by their positions in it.
    created: Vec<(usize, String)>,
    /// The number of commands without a reply.
    awaited: usize,
}

/// Checks that the cluster has capacity for a command's partitions, besides the `planned` ones of the same request.
fn check_capacity(command: &TopicCommand, planned: &mut u64, context: &mut RequestContext<'_>) -> Result<(), String> {
    let RequestContext { cluster, cx, .. } = context;
    let Some((new, meta)) = command.resulting_topic().zip(cluster.metadata()) else { return Ok(()) };
    let missing = meta.missing_partitions(new);
    let total = *planned + missing.len() as u64;
    if !missing.is_empty()
        && let Some(why) = cx.config.budgets.queues.reached_after(meta, total - 1)
    {
        return Err(why);
    }
    for name in missing {
        check_capacity_for_queue(&new.vhost, &name, true, cluster.replicas.metadata(), &mut cluster.alarms, cx)
            .map_err(|refusal| refusal.text)?;
    }
    *planned = total;
    Ok(())
}

impl PendingTopicRequest {
    pub(super) fn new(request: Request) -> Self {
        Self { request, changes: Changes::default(), created: Vec::new(), awaited: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        self.awaited * COMMAND_BYTES
    }

    pub(super) fn replied(&mut self, item: usize, reply: MetaReply) {
        self.awaited = self.awaited.saturating_sub(1);
        self.changes.replied(item, reply);
    }

    pub(super) fn poll(
        &mut self,
        header: &Header,
        own: &Address,
        context: &mut RequestContext<'_>,
    ) -> Option<Response> {
        if matches!(&self.request, Request::Metadata(it) if it.topics.as_ref().is_none_or(|it| it.is_empty() && header.version == 0))
        {
            context.count_listing();
        }
        let mut planned = 0;
        while self.awaited == 0 {
            if self.changes.is_incomplete() && !context.may_work_or_enqueue() {
                return None;
            }
            self.changes.begin_run(MAX_PARTITIONS_AT_ONCE);
            let response = context.viewing(|view| view.respond(&self.request, header, own, &mut self.changes))?;
            let partitions = self.changes.planned_partitions() + context.shared.catalog.take_inspected();
            if partitions > 0 {
                context.count_work(partitions * PARTITION_WORK);
            }
            if self.changes.is_incomplete() {
                context.count_work(header.elements);
                continue;
            }
            if self.changes.pending.is_empty() {
                for (item, name) in &self.created {
                    context.audit(Event::new(CREATE, name, self.changes.code_of(*item)));
                }
                for name in &self.changes.denied_creations {
                    context.audit(Event::new(CREATE, name, Code::TOPIC_AUTHORIZATION_FAILED));
                }
                return response;
            }
            for Pending { item, mut command } in std::mem::take(&mut self.changes.pending) {
                if let MetaCommand::Topics { command, silent } = &mut command {
                    *silent = context.cluster.member_view().silent_members();
                    if let (Request::Metadata(_), Some(new)) = (&self.request, command.resulting_topic()) {
                        self.created.push((item, new.name.clone()));
                    }
                    if let Err(why) = check_capacity(command, &mut planned, context) {
                        self.changes.refuse(item, why);
                        continue;
                    }
                }
                context.count_work(COMMAND_WORK);
                let RequestContext { conn, user, cluster, cx, .. } = context;
                match charged(command, Some(&user.identity), cluster.replicas.metadata(), &mut cluster.alarms, cx) {
                    Ok(command) => {
                        cluster.ask_metadata(command, Waiter::Topic { conn: *conn, item });
                        self.awaited += 1;
                    }
                    Err(refusal) => self.changes.refuse(item, refusal.text),
                }
            }
        }
        None
    }
}
