//! Carries out the Kafka requests about ACLs, SCRAM credentials and client quotas.

use holdfast_kafka::Code;
use holdfast_kafka::access::AccessPlan;
use holdfast_kafka::supported_apis::{Request, Response};
use holdfast_machines::meta::{MetaCommand, MetaReply};

use super::request_context::RequestContext;
use crate::command_waiters::Waiter;
use crate::io::Severity;

/// Of one request. The audit log has each ACL.
const MAX_WARNINGS: usize = 10;
/// About what a change takes in the command, the response and its audit record.
const CHANGE_BYTES: usize = 512;

pub(super) struct PendingAccessRequest {
    plan: AccessPlan,
    awaits_reply: bool,
}

impl PendingAccessRequest {
    /// `None` for a request that is handled elsewhere.
    pub(super) fn begin(request: &Request, context: &mut RequestContext<'_>) -> Option<Self> {
        let mut plan = context.viewing(|view| view.plan_access(request, context.cx.config.offers_scram))??;
        context.count_work(plan.visited);
        let awaits_reply = plan.command.is_some();
        if let Some(command) = plan.command.take() {
            context
                .cluster
                .ask_metadata(MetaCommand::KafkaAccess { command }, Waiter::Topic { conn: context.conn, item: 0 });
        }
        Some(Self { plan, awaits_reply })
    }

    pub(super) fn bytes(&self) -> usize {
        self.plan.events.len() * CHANGE_BYTES
    }

    pub(super) fn replied(&mut self, reply: MetaReply) {
        self.awaits_reply = false;
        if let MetaReply::Refused { refusal } = reply {
            self.plan.refuse(&refusal.text);
        }
    }

    /// Records the changes of a connection that ends first. Their command may still be applied.
    pub(super) fn abandon(&mut self, context: &mut RequestContext<'_>) {
        for event in self.plan.events.iter_mut().filter(|it| self.awaits_reply && it.code == Code::NONE) {
            event.code = Code::REQUEST_TIMED_OUT;
        }
        context.audit_all(|| std::mem::take(&mut self.plan.events));
    }

    pub(super) fn poll(&mut self, context: &mut RequestContext<'_>) -> Option<Response> {
        if self.awaits_reply {
            return None;
        }
        context.audit_all(|| std::mem::take(&mut self.plan.events));
        for warning in self.plan.warnings.drain(..).take(MAX_WARNINGS) {
            context.cx.event(Severity::Warning, warning);
        }
        Some(self.plan.response.clone())
    }
}
