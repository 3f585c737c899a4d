//! The context of a Kafka request handler: the connection, its user, and the state that all connections share.

use std::sync::Arc;

use holdfast_access::{Gate, Identity, KafkaLogin, Permitted};
use holdfast_kafka::Code;
use holdfast_kafka::audit::{Event, abridged};
use holdfast_kafka::topics::{Catalog, CheckedTopics, View};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::Turn;

use super::close_reason::CloseReason;
use super::cluster_memory_per_user::Usage;
use super::coordinator_inbox::ResponseThrottle;
use super::in_flight_commands::InFlightCommands;
use super::leaking_clients::LeakingClients;
use super::limit_warnings::{Warning, Warnings};
use super::memory_and_work_budgets::UserBudgets;
use super::pending_queries::{Addressee, PendingQueries};
use super::producer_expiry::IdleProducers;
use super::required_permissions::PartitionRequest;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::io::audit::{AuditLevel, AuditOutcome, AuditRecord};
use crate::io::kafka_background_jobs::Holder;
use crate::peer_protocol::kafka::KafkaQuery;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stream_reads::StreamId;
use crate::stats::ClientProtocol;

#[derive(Default)]
pub(super) struct KafkaShared {
    pub catalog: Catalog,
    /// The index of the metadata that the catalog shows.
    catalog_at: u64,
    pub queries: PendingQueries,
    pub in_flight: InFlightCommands,
    pub budgets: UserBudgets,
    pub responded: ResponseThrottle,
    pub usage: Usage,
    pub producers: IdleProducers,
    pub leaks: LeakingClients,
    pub warnings: Warnings,
}

impl KafkaShared {
    pub(super) fn follow(&mut self, cluster: &Cluster) {
        if std::mem::replace(&mut self.catalog_at, cluster.freshness.applied()) != cluster.freshness.applied() {
            self.catalog = Catalog::default();
        }
    }
}

/// A copy of what the endpoint knows, since requests that arrived before a close still count.
#[derive(Clone, Default)]
pub(super) struct User {
    pub identity: Arc<Identity>,
    pub login: KafkaLogin,
    pub vhost: Arc<str>,
    /// Who is charged. It is empty before the login.
    pub holder: Holder,
    /// `None` if the audit log is off.
    pub audit: Option<Arc<AuditRecord>>,
}

pub(super) struct RequestContext<'a> {
    pub conn: ConnId,
    pub user: User,
    pub checked: CheckedTopics,
    pub shared: &'a mut KafkaShared,
    pub clients: &'a mut Clients,
    pub cluster: &'a mut Cluster,
    pub cx: &'a mut Cx,
}

impl RequestContext<'_> {
    /// The error after which a producer retries, until there is capacity again.
    pub(super) fn hold(&mut self, reason: crate::stats::HoldReason, why: String) -> holdfast_kafka::Failure {
        if let Some(stats) = self.clients.connections.raw.stats_mut(self.conn) {
            stats.last_rejection = Some((reason, self.cx.now));
        }
        Code::NOT_ENOUGH_REPLICAS.because(why)
    }

    /// `None` without metadata.
    pub(super) fn viewing<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> Option<T> {
        let (meta, vhost) = (self.cluster.metadata()?, &*self.user.vhost);
        let gate = Gate::new(meta, &self.user.identity, vhost).over_kafka(self.user.login);
        // Each check notes its open questions for the HTTP back end, so none may be skipped.
        let fresh = CheckedTopics::default();
        let checked = if self.user.identity.delegation().is_some() { &fresh } else { &self.checked };
        Some(look(&View {
            meta,
            vhost,
            catalog: &self.shared.catalog,
            checked,
            gate,
            defaults: &self.cx.config.topic_defaults,
        }))
    }

    /// Finds a partition's stream, if the user has the permission that a request of type `R` needs.
    pub(super) fn partition<R: PartitionRequest>(&self, topic: &str, index: i32) -> Result<Permitted<StreamId>, Code> {
        let found = self.viewing(|view| {
            view.partition(topic, index, R::OPERATION)?.and_then(|queue| {
                Ok(StreamId { group: group_of(view.meta, queue).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?, queue })
            })
        });
        found.unwrap_or(Err(Code::LEADER_NOT_AVAILABLE))
    }

    pub(super) fn version(&self) -> MachineVersion {
        self.cluster.metadata().map_or(MachineVersion::OLDEST, Machine::version)
    }

    pub(super) fn ask_leader(&mut self, of: StreamId, query: KafkaQuery) -> u64 {
        self.shared.queries.ask(self.conn, Addressee::Leader, of, query, self.cluster, self.cx)
    }

    /// Tells all gateways that the records below `floor` are deleted. Returns the numbers of the questions.
    pub(super) fn announce_floor(&mut self, of: StreamId, floor: u64) -> Vec<u64> {
        let RequestContext { conn, shared, clients, cluster, cx, .. } = self;
        clients.streams.learn_floor(of, floor);
        let meta = cluster.metadata().filter(|meta| meta.version() >= MachineVersion::TOLD_REMOVALS);
        let members = meta.into_iter().flat_map(|meta| meta.members()).map(|(member, _)| member);
        let others: Vec<_> =
            members.filter(|it| *it != cluster.me() && cluster.network.peers.is_reachable(*it)).collect();
        let tell =
            |to| shared.queries.ask(*conn, Addressee::Gateway(to), of, KafkaQuery::Deleted { floor }, cluster, cx);
        others.into_iter().map(tell).collect()
    }

    pub(super) fn audit(&mut self, Event { action, object, code, detail }: Event) {
        let outcome = match code {
            Code::NONE => AuditOutcome::Success,
            Code::REQUEST_TIMED_OUT | Code::NOT_COORDINATOR => AuditOutcome::Unknown,
            _ if code.is_denial() => AuditOutcome::Denied,
            _ => AuditOutcome::Failed,
        };
        let record = self.user.audit.as_deref().cloned().map(|it| AuditRecord { action, object, ..it });
        self.clients.connections.audit.record(record, outcome, &detail);
    }

    /// Records a login that fails for another reason than its credentials, and returns that reason.
    pub(super) fn deny_login(&mut self, why: &str) -> CloseReason {
        let connections = &mut self.clients.connections;
        let endpoint = connections.endpoint(self.conn);
        let record = endpoint.and_then(|it| it.audit(AuditLevel::Changes, AuditRecord::LOGIN, self.cx));
        connections.audit.record(record, AuditOutcome::Denied, why);
        self.cx.metrics.logins[ClientProtocol::Kafka].refused += 1;
        CloseReason::LoginDenied(why.to_owned())
    }

    pub(super) fn audit_all(&mut self, events: impl FnOnce() -> Vec<Event>) {
        if self.user.audit.is_some() {
            abridged(events()).into_iter().for_each(|event| self.audit(event));
        }
    }

    /// What all audit records of this connection have in common.
    pub(super) fn audit_template(&self) -> Option<Arc<AuditRecord>> {
        self.clients.connections.endpoint(self.conn)?.audit(AuditLevel::Changes, "", self.cx).map(Arc::new)
    }

    /// `None` once the socket is gone.
    pub(super) fn turn(&self) -> Option<&Turn> {
        self.clients.connections.raw.get(self.conn).map(|raw| &raw.turn)
    }

    pub(super) fn may_work(&self) -> bool {
        self.shared.budgets.may_work(&self.user.holder, &self.cx.config.budgets)
    }

    /// As [`RequestContext::may_work`], and otherwise the connection is woken when it is its turn.
    pub(super) fn may_work_or_enqueue(&mut self) -> bool {
        let may_work = self.may_work();
        if !may_work {
            self.shared.budgets.enqueue(self.conn, &self.user.holder);
        }
        may_work
    }

    pub(super) fn count_work(&mut self, elements: usize) {
        self.shared.budgets.work.add(&self.user.holder, elements);
        self.turn().inspect(|turn| turn.spend(elements));
    }

    /// Finding all topics visits every queue, however few of them the client may see.
    pub(super) fn count_listing(&mut self) {
        let vhost = self.cluster.metadata().and_then(|meta| meta.vhost(&self.user.vhost));
        self.count_work(vhost.map_or(0, |vhost| vhost.queues.len()));
    }

    pub(super) fn warn(&mut self, warning: &Warning) {
        self.shared.warnings.log(&self.user.holder, warning, self.cx);
    }

    pub(super) fn backlog(&self) -> u64 {
        self.clients.connections.endpoint(self.conn).map_or(0, |endpoint| endpoint.backlog())
    }

    pub(super) fn close(&mut self, why: &str) {
        self.clients.connections.close_client(self.conn, why, self.cx);
    }
}
