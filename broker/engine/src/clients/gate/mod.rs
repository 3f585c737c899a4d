//! Checks the permissions for client requests.
//!
//! Queues and routes are looked up only here, so that no request reaches them without a permission check. The [`Gate`]
//! makes the check, and each lookup needs its [`Permit`].
//!
//! | file | holds |
//! |---|---|
//! | `audit` | the records of the audit log |
//! | `http_authorization` | asks the HTTP back end what the gate will need |
//! | `required_permissions` | which permissions each call needs |

pub(super) mod audit;
pub(crate) mod http_authorization;
pub(super) mod required_permissions;

use holdfast_access::{AuditLog, Denial, Gate, Operation, Permit, Resource};
use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::{Publication, RouteError};
use holdfast_session::{Call, Refusal};

use crate::amqp::convert_arguments_and_errors::refusal_of;
use crate::amqp::reply_address::REPLY_QUEUE;
use crate::clients::Connections;
use crate::clients::adapters::mqtt::offline_qos0::skip_absent;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::partial_routes::Routing;
use crate::clients::connections::session_state::Client;
use crate::clients::gate::audit::Audit;
use crate::clients::gate::required_permissions::PermissionCheck;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::audit::{AuditLevel, AuditOutcome, AuditRecord};
use crate::peer_protocol::raft_group_ids::group_of;

/// A client with the metadata against which its request is checked.
#[derive(Clone, Copy)]
pub(super) struct ClientGate<'a> {
    pub(super) client: &'a Client,
    pub(super) meta: &'a MetaMachine,
    /// `None` for a trial whose refusal the client does not get.
    audit: Option<&'a Audit>,
    level: AuditLevel,
}

/// A queue on which an operation is permitted.
#[derive(Clone, Copy)]
pub(super) struct PermittedQueue<'a> {
    pub(super) name: &'a str,
    pub(super) queue: QueueId,
    pub(super) group: RaftGroupId,
    /// Keeps other modules from making one.
    _permit: Permit<'a>,
}

fn no_metadata() -> Refusal {
    Refusal::new(ReplyCode::InternalError, "the metadata is not here")
}

impl Connections {
    pub(super) fn gate<'a>(&'a self, conn: ConnId, cluster: &'a Cluster, cx: &Cx) -> Result<ClientGate<'a>, Refusal> {
        let (client, meta) = self.connected.get(&conn).zip(cluster.metadata()).ok_or_else(no_metadata)?;
        Ok(ClientGate { client, meta, audit: Some(&self.audit), level: cx.config.audit })
    }
}

impl<'a> ClientGate<'a> {
    pub(super) fn unrecorded(self) -> Self {
        Self { audit: None, ..self }
    }

    pub(super) fn routing(&self) -> Routing {
        if self.audit.is_some() { Routing::Final } else { Routing::Trial }
    }

    pub(super) fn vhost(&self) -> &'a str {
        &self.client.endpoint.vhost
    }

    pub(super) fn admit<'r>(&self, operation: Operation, resource: Resource<'r>) -> Result<Permit<'r>, Refusal> {
        let admitted = self.gate().audited_by(self).admit(operation, resource);
        admitted.map_err(|denial| Refusal::new(ReplyCode::AccessRefused, denial.to_string()))
    }

    pub(super) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.gate().allows(operation, resource)
    }

    fn gate(&self) -> Gate<'a> {
        let Endpoint { identity, vhost, caller, .. } = &self.client.endpoint;
        Gate::new(self.meta, identity, vhost).owning(caller.own_queue())
    }

    /// Finds the queue that a call names, if the client has the permission that the call needs.
    ///
    /// The permission comes first, so that a refusal does not tell whether the queue exists.
    pub(super) fn queue_of<'r>(&self, call: &'r Call) -> Result<PermittedQueue<'r>, Refusal> {
        let (operation, name) = match PermissionCheck::of(call) {
            PermissionCheck::Queue(operation, name) => (operation, name),
            // Until all members have direct replies, this is the name of an ordinary queue.
            PermissionCheck::DirectReplies => (Operation::Consume, REPLY_QUEUE),
            PermissionCheck::Nothing
            | PermissionCheck::DeclareQueue { .. }
            | PermissionCheck::ExchangeOrBinding
            | PermissionCheck::Publishes(_)
            | PermissionCheck::Link(_)
            | PermissionCheck::Jms(_)
            | PermissionCheck::Mqtt(_) => return Err(Refusal::new(ReplyCode::InternalError, "not a call on a queue")),
        };
        let permit = self.admit(operation, Resource::Queue(name))?;
        let (queue, _) = self.meta.queue_named(self.vhost(), name, self.client.id).map_err(refusal_of)?;
        let group = group_of(self.meta, queue).ok_or_else(no_metadata)?;
        Ok(PermittedQueue { name, queue, group, _permit: permit })
    }
}

impl AuditLog for ClientGate<'_> {
    fn denied(&self, operation: Operation, resource: Resource<'_>, denial: &Denial) {
        let Some(audit) = self.audit.filter(|_| self.level >= AuditLevel::Changes) else { return };
        let Some(record) = self.client.endpoint.audit_record(operation.action()) else { return };
        let (object, detail) = (resource.name().to_owned(), denial.to_string());
        audit.denied(AuditRecord { object, detail, outcome: AuditOutcome::Denied, ..record });
    }
}

/// Adds the queues that get a message to `queues`.
pub(super) fn route(
    permit: Permit<'_>,
    publication: &Publication<'_>,
    meta: &MetaMachine,
    queues: &mut Vec<QueueId>,
) -> Result<(), RouteError> {
    assert_eq!(permit.name_for(Operation::Publish), publication.exchange, "a message passes its permit's exchange");
    meta.route(publication, queues)?;
    skip_absent(publication, meta, queues);
    Ok(())
}
