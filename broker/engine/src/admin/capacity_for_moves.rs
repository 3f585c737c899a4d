//! Tells a move of the management API which queues with a length limit its messages would reach, and how much they take.

use holdfast_amqp_codec::Properties;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::{QueueCapacity, QueueCommand, QueueReply};
use holdfast_machines::{Candidate, Machine, MachineVersion, Publication};

use crate::amqp::convert_arguments_and_errors::arguments_of;
use crate::amqp::routing_headers::property_of;
use crate::api::{AdminReply, ManagementReply, MoveRoute};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::group_of;

pub(super) fn move_route(vhost: &str, message: &Message, meta: &MetaMachine) -> MoveRoute {
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let publication = Publication {
        vhost,
        exchange: &String::from_utf8_lossy(&message.exchange),
        routing_keys: &[&message.routing_key],
        headers: &|| arguments_of(&properties.headers().ok().flatten().unwrap_or_default()),
        property: &|name| property_of(&properties, name),
        candidate: Candidate::of(&properties),
        draw: 0,
        by_broker: false,
    };
    let mut queues = Vec::new();
    // The publish will report the error.
    if meta.router().route(&publication, &mut queues).is_err() {
        return MoveRoute::default();
    }
    let is_delayed = queues.iter().any(|queue| meta.delayed_exchange(*queue).is_some());
    if is_delayed {
        let headers = || arguments_of(&properties.headers().ok().flatten().unwrap_or_default().without("x-delay"));
        queues.clear();
        let _ = meta.router().route(&Publication { headers: &headers, ..publication }, &mut queues);
    }
    let is_safe_to_try = !is_delayed && queues.len() == 1 && meta.version() >= MachineVersion::MOVES_WITHIN_LIMITS;
    queues.retain(|queue| !meta.is_stream(*queue) && has_length_limit(*queue, meta));
    MoveRoute { limited: queues, is_safe_to_try, is_delayed }
}

fn has_length_limit(queue: QueueId, meta: &MetaMachine) -> bool {
    meta.settings_of(queue).is_some_and(|(_, limits)| limits.max_length.is_some() || limits.max_bytes.is_some())
}

impl Member {
    /// Returns the answer, or `None` if it is sent later.
    pub(super) fn ask_for_capacity(&mut self, request: AdminRequestId, queue: QueueId) -> Option<AdminReply> {
        let meta = self.cluster.metadata().filter(|meta| meta.version() >= MachineVersion::LOST_MESSAGES);
        let Some(group) = meta.and_then(|meta| group_of(meta, queue)) else {
            return Some(capacity_reply(QueueCapacity::UNLIMITED));
        };
        self.cluster.admin_requests.expect_response(request, &self.cx);
        // The reply has the capacity whatever the source, and members of earlier releases know this request.
        let command = QueueCommand::LostProgress { queue, source: 0 };
        self.clients.ask(group, command, Waiter::Capacity(request), &mut self.cluster);
        None
    }

    pub(crate) fn capacity_answered(&mut self, request: AdminRequestId, reply: &QueueReply) {
        let capacity = match reply {
            QueueReply::LostProgress { capacity, .. } => *capacity,
            _ => QueueCapacity::NONE,
        };
        if self.cluster.admin_requests.is_expected(request) {
            self.cluster.admin_requests.reply(request, Ok(capacity_reply(capacity)), &mut self.cx);
        }
    }
}

fn capacity_reply(capacity: QueueCapacity) -> AdminReply {
    AdminReply::Management(Box::new(ManagementReply::Capacity(capacity)))
}
