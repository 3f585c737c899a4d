//! Carries out the requests of the management API.

use bytes::Bytes;
use holdfast_access::{Gate, ObjectKind, Resource};
use holdfast_machines::codec::Codec;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::{BootId, SessionId};
use holdfast_machines::meta::{
    Binding, CANARY_VHOST, Destination, MetaCommand, MetaMachine, PolicyKind, QueueOperation, QueueType, Vhost,
};
use holdfast_machines::{Machine, MachineVersion, Publication};

use crate::admin::access_reports::{access_of, access_report};
use crate::admin::authorize_queue_access::QueueAccess;
use crate::admin::capacity_for_moves::move_route;
use crate::admin::list_runtime_parameters::listed_link_parameters;
use crate::admin::list_topics::{topics_in, vhosts_with_groups, visible_groups};
use crate::admin::match_imported_bindings::as_declared;
use crate::admin::queue_and_policy_reports::queue_deletion;
use crate::admin::scatter_gather::{
    ExchangeCounts, GatherPurpose, details_of, has_detailed_reports, need_leader, queue_details, queue_names_in,
    queues_in, vhost_totals,
};
use crate::admin::super_streams_and_topics::{create_super_stream, delete_super_stream, put_topic};
use crate::admin::{
    AdminError, AdminErrorKind, AdminReply, ClientsReport, ExchangeDetail, GlobalParametersReport, ImportedObject,
    ManagementAction, ManagementReply, PermissionRecord, Vhosts, access_reports, kafka_acls,
};
use crate::amqp::convert_arguments_and_errors::table_of;
use crate::api::refused;
use crate::clients::topology::declare_limits::{
    charged, check_capacity_for_binding, check_capacity_for_exchange, check_capacity_for_queue,
};
use crate::cluster::Cluster;
use crate::cluster::alarms::AlarmState;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::pending_admin_requests::{check_quotas, link_command, need_metadata};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::{AdminRequestId, ConnId};
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stats_reports::ReportQuery;

/// The longest name of a virtual host, in bytes. Clients send the name as a short string, which cannot be longer.
const MAX_NAME_BYTES: usize = 255;

/// The maximum size of an object's arguments. A client could not send larger arguments, because they would not fit into
/// a frame.
pub(super) const MAX_ARGUMENTS_BYTES: usize = 128 << 10;

pub(super) fn bad(error: impl Into<String>) -> AdminError {
    refused(AdminErrorKind::BadRequest, error, "")
}

pub(super) fn denied(error: String) -> AdminError {
    refused(AdminErrorKind::Denied, error, "")
}

/// Refuses names and arguments that are too long for an AMQP client to send. No client could declare such an object
/// again, delete a queue or exchange with such a name, or remove such a binding.
fn check_sizes(what: &ImportedObject) -> Result<(), AdminError> {
    let (what, name, arguments) = match what {
        ImportedObject::Exchange { name, arguments, .. } => ("exchange", name, arguments),
        ImportedObject::Queue { name, arguments, .. } => ("queue", name, arguments),
        ImportedObject::Binding(binding) => {
            if binding.routing_key.len() > MAX_NAME_BYTES {
                return Err(bad(format!("a routing key has at most {MAX_NAME_BYTES} bytes")));
            }
            let (Destination::Queue { name } | Destination::Exchange { name }) = &binding.destination;
            ("destination", name, &binding.arguments)
        }
    };
    if name.is_empty() || name.len() > MAX_NAME_BYTES {
        return Err(bad(format!("the name of the {what} must have 1 to {MAX_NAME_BYTES} bytes")));
    }
    match arguments.to_bytes().len() > MAX_ARGUMENTS_BYTES {
        true => Err(bad(format!("the arguments of {what} '{name}' have more than {MAX_ARGUMENTS_BYTES} bytes"))),
        false => Ok(()),
    }
}

pub(super) fn streams_too_new() -> AdminError {
    let error = "streams can be used once all members run this release";
    refused(AdminErrorKind::BadRequest, error, "finish the upgrade first")
}

pub(super) fn missing(error: impl Into<String>) -> AdminError {
    refused(AdminErrorKind::NotFound, error, "")
}

impl Member {
    /// Carries out a request of the management API. Returns the answer, or `None` if it is sent later.
    pub(super) fn manage(
        &mut self,
        request: AdminRequestId,
        action: ManagementAction,
    ) -> Result<Option<AdminReply>, AdminError> {
        need_metadata(self.cluster.metadata())?;
        let now = |reply| Ok(Some(AdminReply::Management(Box::new(reply))));
        match action {
            ManagementAction::Caller { user, vhosts } => {
                return now(ManagementReply::Caller(access_reports::caller(&user, &vhosts, self.cluster.metadata())));
            }
            ManagementAction::Access => return now(ManagementReply::Access(access_report(self.cluster.metadata()))),
            ManagementAction::AccessOf { users, vhosts } => {
                return now(ManagementReply::Access(access_of(&users, &vhosts, self.cluster.metadata())));
            }
            ManagementAction::Acls { users, vhosts, only_managed } => {
                let records = self.cluster.metadata().map(|meta| kafka_acls::list(&users, &vhosts, only_managed, meta));
                return now(ManagementReply::Acls(records.unwrap_or_default()));
            }
            ManagementAction::May { user, vhost, operation, kind, name } => {
                let resource = match kind {
                    ObjectKind::Queue => Resource::Name(&name),
                    ObjectKind::Exchange => Resource::Exchange(&name),
                };
                let may = self
                    .cluster
                    .metadata()
                    .is_some_and(|meta| Gate::new(meta, &user, &vhost).allows(operation, resource));
                return now(ManagementReply::May(may));
            }
            ManagementAction::Exchanges { vhosts, counted: true } => {
                self.gather(ReportQuery::Exchanges, GatherPurpose::Exchanges { request, vhosts });
                return Ok(None);
            }
            ManagementAction::Exchanges { vhosts, counted: false } => {
                return now(ManagementReply::Exchanges(exchange_details(&vhosts, None, self.cluster.metadata())));
            }
            ManagementAction::Bindings { vhosts, destination } => {
                return now(ManagementReply::Bindings(bindings(
                    &vhosts,
                    destination.as_ref(),
                    self.cluster.metadata(),
                )));
            }
            ManagementAction::Holdings | ManagementAction::FreeHoldings { .. }
                if self.cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::MEMORY_USAGE) =>
            {
                let error = "memory usage by tenant is available once all members run this release";
                return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
            }
            ManagementAction::Holdings => {
                self.gather(ReportQuery::MemoryUsage, GatherPurpose::MemoryUsage { request });
                return Ok(None);
            }
            ManagementAction::Findings => {
                self.gather(ReportQuery::Findings, GatherPurpose::Findings { request });
                return Ok(None);
            }
            ManagementAction::OwnQueues => {
                return now(ManagementReply::OwnQueues(self.own_queues()));
            }
            ManagementAction::Streams { vhosts } => {
                let mut queues = queues_in(&vhosts, None, self.cluster.metadata());
                queues.retain(|queue| self.cluster.metadata().is_some_and(|meta| meta.is_stream(*queue)));
                if queues.is_empty() {
                    return now(ManagementReply::Queues(Vec::new()));
                }
                return self.manage(request, ManagementAction::SomeQueues { queues, counted: true });
            }
            ManagementAction::Queues { vhosts, name, counted: false } => {
                let queues = queue_details(&vhosts, name.as_deref(), None, &self.cluster, &self.cx);
                return now(ManagementReply::Queues(queues));
            }
            ManagementAction::Queues { vhosts, name, counted: true } => {
                let named = name.as_deref().map(|name| queues_in(&vhosts, Some(name), self.cluster.metadata()));
                let question = match named.as_deref() {
                    Some([]) => return now(ManagementReply::Queues(Vec::new())),
                    Some([one]) => ReportQuery::Queue(*one),
                    _ => ReportQuery::Queues,
                };
                self.gather(question, GatherPurpose::Queues { request, vhosts, name });
                return Ok(None);
            }
            ManagementAction::Topics { vhosts, name } => {
                return now(ManagementReply::Topics(topics_in(&vhosts, name.as_deref(), self.cluster.metadata())));
            }
            ManagementAction::VhostsWithGroups { vhosts } => {
                return now(ManagementReply::VhostNames(vhosts_with_groups(&vhosts, self.cluster.metadata())));
            }
            ManagementAction::QueueNames { vhosts } => {
                return now(ManagementReply::QueueNames(queue_names_in(&vhosts, self.cluster.metadata())));
            }
            ManagementAction::SomeQueues { queues, counted: false } => {
                return now(ManagementReply::Queues(details_of(&queues, None, &self.cluster, &self.cx)));
            }
            ManagementAction::SomeQueues { queues, counted: true } => {
                let is_known = has_detailed_reports(self.cluster.metadata());
                let question = if is_known { ReportQuery::SomeQueues(queues.clone()) } else { ReportQuery::Queues };
                self.gather(question, GatherPurpose::SomeQueues { request, queues });
                return Ok(None);
            }
            ManagementAction::Consumers { vhost, name } => {
                let found = queues_in(&Vhosts::Named(vec![vhost]), Some(&name), self.cluster.metadata());
                let question = match found.first() {
                    None => return now(ManagementReply::Clients(ClientsReport::default())),
                    Some(queue) if has_detailed_reports(self.cluster.metadata()) => ReportQuery::Consumers(*queue),
                    Some(_) => ReportQuery::Clients,
                };
                self.gather(question, GatherPurpose::Clients { request });
                return Ok(None);
            }
            ManagementAction::Logins { member } => return self.ask_for_logins(request, &member).map(|()| None),
            ManagementAction::Counters if has_detailed_reports(self.cluster.metadata()) => {
                self.gather(ReportQuery::Counters, GatherPurpose::Counters { request });
                return Ok(None);
            }
            ManagementAction::Counters => return now(ManagementReply::Counters(Vec::new())),
            ManagementAction::Totals { vhosts, counted: false } => {
                return now(ManagementReply::Totals(vhost_totals(&vhosts, None, self.cluster.metadata(), &self.cx)));
            }
            ManagementAction::Totals { vhosts, counted: true } => {
                self.gather(ReportQuery::Queues, GatherPurpose::Totals { request, vhosts });
                return Ok(None);
            }
            ManagementAction::History { queue } => {
                let queue = queue.map(|(vhost, name)| {
                    let found = self.cluster.metadata().and_then(|meta| meta.vhost(&vhost)?.queues.get(&name).copied());
                    found.ok_or_else(|| missing(format!("there is no queue '{name}' in vhost '{vhost}'")))
                });
                self.gather(ReportQuery::History(queue.transpose()?), GatherPurpose::History { request });
                return Ok(None);
            }
            ManagementAction::Clients => {
                self.gather(ReportQuery::Clients, GatherPurpose::Clients { request });
                return Ok(None);
            }
            // Without parameters, the other members need not be asked, and may be too old for the question.
            ManagementAction::Links { .. }
                if self.cluster.metadata().is_none_or(|meta| meta.link_parameters().next().is_none()) =>
            {
                return now(ManagementReply::Links(Vec::new()));
            }
            ManagementAction::Links { vhosts } => {
                self.gather(ReportQuery::Links, GatherPurpose::Links { request, vhosts });
                return Ok(None);
            }
            ManagementAction::OwnLinks => return now(ManagementReply::OwnLinks(self.own_links())),
            ManagementAction::Quotas => {
                let uses = self.clients.publishers.quotas.uses(&self.clients.connections.reads);
                return now(ManagementReply::Quotas(uses));
            }
            ManagementAction::Paths(end) => {
                self.gather(ReportQuery::Paths(end), GatherPurpose::Paths { request });
                return Ok(None);
            }
            ManagementAction::Route { vhost, exchange, routing_key, headers } => {
                return now(ManagementReply::Route(route(
                    &vhost,
                    &exchange,
                    &routing_key,
                    &headers,
                    self.cluster.metadata(),
                )?));
            }
            ManagementAction::MoveRoutes { vhost, messages } => {
                let meta = self.cluster.metadata();
                let routes = messages.iter().filter_map(|message| Some(move_route(&vhost, message, meta?)));
                return now(ManagementReply::MoveRoutes(routes.collect()));
            }
            ManagementAction::Capacity { queue } => return Ok(self.ask_for_capacity(request, queue)),
            ManagementAction::VisibleGroups { user, vhost, groups } => {
                let visible = self.cluster.metadata().map(|meta| visible_groups(&user, &vhost, groups, meta));
                return now(ManagementReply::GroupNames(visible.unwrap_or_default()));
            }
            ManagementAction::ArchiveStatus => {
                let status = self.backup_recovery.archive.status(&self.cluster, &self.cx);
                return now(ManagementReply::Archive(status.map(Box::new)));
            }
            ManagementAction::Messages { vhost, name, user, skip, count } => {
                let question = |queue| ReportQuery::Messages { queue, skip, count };
                let wanted = GatherPurpose::Messages { request };
                return self
                    .ask_leader(QueueAccess { vhost: &vhost, name: &name, user: &user }, question, wanted)
                    .map(|()| None);
            }
            ManagementAction::Inspect { vhost, name, user, what } => {
                return self
                    .inspect_queue(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, what)
                    .map(|()| None);
            }
            ManagementAction::Find { vhost, name, user, request: wanted } => {
                return self
                    .find(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, wanted)
                    .map(|()| None);
            }
            ManagementAction::QueueLimits { vhost, name } => {
                let settings =
                    self.cluster.metadata().and_then(|it| it.settings_of(*it.vhost(&vhost)?.queues.get(&name)?));
                return now(ManagementReply::QueueLimits(settings.map(|(_, limits)| limits).unwrap_or_default()));
            }
            ManagementAction::Sessions { sessions } => {
                self.need_message_operations()?;
                self.gather(ReportQuery::Sessions(sessions), GatherPurpose::Sessions { request });
                return Ok(None);
            }
            ManagementAction::ReadStream { vhost, name, user, from, count } => {
                return self
                    .read_stream_page(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, from, count)
                    .map(|()| None);
            }
            ManagementAction::Reach { vhost, name, user, messages } => {
                let question = |queue| ReportQuery::Reach { queue, messages };
                return self
                    .ask_leader(
                        QueueAccess { vhost: &vhost, name: &name, user: &user },
                        question,
                        GatherPurpose::Reach { request },
                    )
                    .map(|()| None);
            }
            ManagementAction::LinkParameters { vhosts, only } => {
                return now(ManagementReply::LinkParameters(listed_link_parameters(
                    &vhosts,
                    only.as_ref(),
                    self.cluster.metadata(),
                )));
            }
            ManagementAction::CopyMetadata => return now(ManagementReply::Metadata(self.copy_metadata())),
            ManagementAction::GlobalParameters => {
                return now(ManagementReply::GlobalParameters(global_parameters(&self.cluster)));
            }
            ManagementAction::Members => {
                self.gather(ReportQuery::Member, GatherPurpose::Members { request });
                return Ok(None);
            }
            ManagementAction::CloseClient { member, conn, reason } => {
                return self.close_client_of(&member, conn, reason).map(|()| Some(AdminReply::Done));
            }
            _ => {}
        }
        self.cluster.need_service(&self.cx)?;
        let command = match action {
            ManagementAction::Purge { vhost, name } => return self.purge(request, &vhost, &name).map(|()| None),
            ManagementAction::FreeHoldings { kind, vhost, user } => {
                return self.free_memory(request, kind, &vhost, user.as_deref());
            }
            ManagementAction::SetPaused { vhost, name, user, is_paused } => {
                return self
                    .set_paused(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, is_paused)
                    .map(|()| None);
            }
            ManagementAction::ResumeAtRate { vhost, name, user, per_second } => {
                let access = QueueAccess { vhost: &vhost, name: &name, user: &user };
                return self.resume_at_rate(request, access, per_second).map(|()| None);
            }
            ManagementAction::Job { vhost, name, user, request: wanted } => {
                return self.steer_job(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, *wanted);
            }
            ManagementAction::ChangeStream { vhost, name, user, change } => {
                return self
                    .change_stream(request, QueueAccess { vhost: &vhost, name: &name, user: &user }, change)
                    .map(|()| None);
            }
            ManagementAction::DeleteQueueIf { vhost, name, if_unused, if_empty } => {
                return self.delete_queue_if(request, &vhost, &name, if_unused, if_empty).map(|()| None);
            }
            ManagementAction::ForceDeleteQueue { vhost, name } => {
                queue_deletion(&vhost, &name, self.cluster.metadata())?
            }
            ManagementAction::CloseQueues(order) => {
                if self.cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::CLOSED_QUEUES) {
                    let error = "queues can be closed once all members run this release";
                    return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
                }
                MetaCommand::CloseQueues { order, at_ms: self.cx.wall_ms }
            }
            ManagementAction::Declare { vhost, what } => declaration_within_limits(
                vhost,
                what,
                self.cluster.replicas.metadata(),
                &self.cluster.local,
                &mut self.cluster.alarms,
                &mut self.cx,
            )?,
            ManagementAction::ChangeLinks(command) => link_command(self.cluster.metadata(), command)?,
            ManagementAction::CreateSuperStream { user, new } => {
                let (silent, metadata) =
                    (self.cluster.member_view().silent_members(), self.cluster.replicas.metadata());
                create_super_stream(&user, new, silent, metadata, &mut self.cluster.alarms, &mut self.cx)?
            }
            ManagementAction::PutTopic { user, topic } => put_topic(&user, topic, &mut self.cluster, &mut self.cx)?,
            ManagementAction::DeleteSuperStream { user, vhost, name } => {
                delete_super_stream(&user, vhost, &name, self.cluster.metadata())?
            }
            action => access_command(self.cluster.metadata(), action)?,
        };
        if let Some(meta) = self.cluster.metadata() {
            kafka_acls::warn_of_patterns(&command, meta, &mut self.cx);
        }
        self.cluster.ask_for_admin(request, Some(request), command, &self.cx)?;
        Ok(None)
    }

    fn purge(&mut self, request: AdminRequestId, vhost: &str, name: &str) -> Result<(), AdminError> {
        let meta = self.cluster.metadata();
        let known = meta.and_then(|meta| Some((meta, *meta.vhost(vhost)?.queues.get(name)?)));
        let found = known.and_then(|(meta, queue)| Some((meta, queue, group_of(meta, queue)?)));
        let Some((meta, queue, group)) = found else {
            return Err(missing(format!("there is no queue '{name}' in vhost '{vhost}'")));
        };
        QueueOperation::Purge.check(vhost, name).map_err(|refusal| denied(refusal.text))?;
        if meta.is_stream(queue) {
            return Err(bad(format!(
                "'{name}' in vhost '{vhost}' is a stream, which cannot be purged: trim it instead"
            )));
        }
        need_leader(meta, queue, &self.cluster.replicas, &self.cluster.leaders)?;
        let command = self.cluster.full_disks().purge_of(queue, group);
        self.clients.ask(group, command, Waiter::Admin(request), &mut self.cluster);
        Ok(())
    }

    fn close_client_of(&mut self, member: &str, conn: u64, reason: String) -> Result<(), AdminError> {
        let known = self.cluster.metadata().and_then(|meta| meta.members().find(|(_, info)| info.name == member));
        let Some((id, _)) = known else { return Err(missing(format!("there is no member '{member}'"))) };
        if id == self.cluster.me() {
            self.clients.connections.close_client(ConnId(conn), &reason, &self.cx);
        } else {
            self.cluster.network.send(id, PeerMessage::CloseClient { conn, reason }, &mut self.cx);
        }
        Ok(())
    }
}

/// Checks a change of users, permissions or virtual hosts, and returns the command that makes it.
pub(super) fn access_command(meta: Option<&MetaMachine>, action: ManagementAction) -> Result<MetaCommand, AdminError> {
    let version = meta.map(|meta| meta.version()).unwrap_or_default();
    let need_vhost = |name: &str| match meta.is_some_and(|meta| meta.vhost(name).is_some()) {
        true => Ok(()),
        false => Err(missing(format!("there is no vhost '{name}'"))),
    };
    let need_user = |name: &str| match meta.is_some_and(|meta| meta.user(name).is_some()) {
        true => Ok(()),
        false => Err(missing(format!("there is no user '{name}'"))),
    };
    match action {
        ManagementAction::SetTopicConfig { vhost, name, config } => {
            super::super_streams_and_topics::set_topic_config(meta, &vhost, &name, config)
        }
        ManagementAction::ChangeKafkaAccess(command) => kafka_acls::command(command, meta),
        ManagementAction::PutVhost { name } if name.is_empty() || name.len() > MAX_NAME_BYTES => {
            Err(bad(format!("the name of a vhost has 1 to {MAX_NAME_BYTES} bytes")))
        }
        ManagementAction::PutVhost { name } if name == CANARY_VHOST => Err(refused(
            AdminErrorKind::BadRequest,
            format!("vhost '{name}' is reserved for the canary"),
            "use another name",
        )),
        ManagementAction::PutVhost { name } => Ok(MetaCommand::PutVhost { name }),
        ManagementAction::DeleteVhost { name } => need_vhost(&name).map(|()| MetaCommand::DeleteVhost { name }),
        ManagementAction::PutUser(user) | ManagementAction::PutUserWithoutVerifiers(user) if user.name.is_empty() => {
            Err(bad("the name of the user is empty"))
        }
        ManagementAction::PutUser(user) => {
            Ok(MetaCommand::PutUser { user: super::storable_password_hashes::checked(user, meta)? })
        }
        ManagementAction::PutUserAndDisconnect(_) if version < MachineVersion::DISCONNECTED_USERS => Err(refused(
            AdminErrorKind::Unavailable,
            "a change of a password can close connections once all members run this release",
            "change the password alone, and then run rabbitmqctl close_all_user_connections",
        )),
        ManagementAction::PutUserAndDisconnect(user) if meta.is_some_and(|it| it.is_managed_user(&user.name)) => {
            Err(refused(
                AdminErrorKind::BadRequest,
                format!("the operator manages user '{}', and would restore the old password", user.name),
                "change the Secret of its User, and then run rabbitmqctl close_all_user_connections",
            ))
        }
        ManagementAction::PutUserAndDisconnect(user) => {
            need_user(&user.name)?;
            Ok(MetaCommand::PutUserAndDisconnect { user: super::storable_password_hashes::checked(user, meta)? })
        }
        ManagementAction::PutUserWithoutVerifiers(user) => {
            let mut user = super::storable_password_hashes::checked(user, meta)?;
            holdfast_machines::meta::StoredPassword::drop_verifiers(&mut user.hash);
            Ok(MetaCommand::PutUser { user })
        }
        ManagementAction::SetPermissions(PermissionRecord { vhost, user, configure, write, read }) => {
            need_vhost(&vhost)?;
            need_user(&user)?;
            Ok(MetaCommand::SetPermissions { vhost, user, configure, write, read })
        }
        ManagementAction::ClearPermissions { vhost, user } => {
            need_vhost(&vhost)?;
            if meta.is_some_and(|meta| meta.permissions(&user, &vhost).is_none()) {
                return Err(missing(format!("user '{user}' has no permissions in vhost '{vhost}'")));
            }
            Ok(MetaCommand::ClearPermissions { vhost, user })
        }
        _ if version < MachineVersion::MANAGEMENT => {
            let error = "limits, topic permissions and global parameters can be set once all members run this release";
            Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"))
        }
        ManagementAction::SetTopicPermission(permission) => {
            need_vhost(&permission.vhost)?;
            need_user(&permission.user)?;
            Ok(MetaCommand::SetTopicPermission { permission })
        }
        ManagementAction::ClearTopicPermissions { vhost, user, exchange } => {
            need_vhost(&vhost)?;
            need_user(&user)?;
            Ok(MetaCommand::ClearTopicPermissions { vhost, user, exchange })
        }
        ManagementAction::SetVhostLimits { vhost, limits } => {
            check_quotas(&limits, version)?;
            need_vhost(&vhost).map(|()| MetaCommand::SetVhostLimits { vhost, limits })
        }
        ManagementAction::SetUserLimits { user, limits } => {
            check_quotas(&limits, version)?;
            need_user(&user).map(|()| MetaCommand::SetUserLimits { user, limits })
        }
        ManagementAction::SetVhostDetails { vhost, details } => {
            if details.default_queue_type.is_some_and(|kind| kind.capabilities().since > version) {
                return Err(streams_too_new());
            }
            need_vhost(&vhost).map(|()| MetaCommand::SetVhostDetails { vhost, details })
        }
        ManagementAction::SetDeletionProtection { .. } if version < MachineVersion::PROTECTED_VHOSTS => {
            let error = "a vhost can be protected from deletion once all members run this release";
            Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"))
        }
        ManagementAction::SetDeletionProtection { vhost, is_on } => {
            need_vhost(&vhost).map(|()| MetaCommand::SetDeletionProtection { vhost, is_on })
        }
        ManagementAction::SetTracing { vhost, is_on } => {
            need_vhost(&vhost).map(|()| MetaCommand::SetTracing { vhost, is_on })
        }
        ManagementAction::SetGlobalParameter { name, value } => {
            // The metadata machine checks this again, but a value of several megabytes must not get into its log.
            let checked = meta.map_or(Ok(()), |meta| meta.check_global_parameter(&name, &value));
            checked.map_err(|refusal| bad(refusal.text))?;
            Ok(MetaCommand::SetGlobalParameter { name, value })
        }
        ManagementAction::ClearGlobalParameter { name } => Ok(MetaCommand::ClearGlobalParameter { name }),
        other => Err(bad(format!("this changes nothing: {other:?}"))),
    }
}

/// Returns the command that declares an exchange, queue or binding.
pub(super) fn declaration(
    meta: &MetaMachine,
    boot: BootId,
    vhost: String,
    what: ImportedObject,
) -> Result<MetaCommand, AdminError> {
    let Some(known) = meta.vhost(&vhost) else { return Err(missing(format!("there is no vhost '{vhost}'"))) };
    // An imported object has no client. Its command still names a session, so use one that belongs to no connection.
    let session = SessionId { boot, conn: u64::MAX };
    check_sizes(&what)?;
    Ok(match what {
        ImportedObject::Exchange { name, kind, durable, auto_delete, internal, arguments } => {
            MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments }
        }
        ImportedObject::Queue { name, durable, auto_delete, mut arguments } => {
            QueueType::drop_undefined(&mut arguments);
            meta.check_streams_exist(&arguments).map_err(|_| streams_too_new())?;
            meta.check_message_groups_exist(&arguments).map_err(|refusal| bad(refusal.text))?;
            if durable
                && !known.queues.contains_key(&name)
                && let Some(kind) = meta.vhost_details(&vhost).default_queue_type
                && kind.fits(&name, auto_delete)
            {
                kind.add_as_default(&mut arguments);
            }
            MetaCommand::DeclareQueue { vhost, name, durable, exclusive: false, auto_delete, arguments, session }
        }
        ImportedObject::Binding(binding) => {
            let present = known.bindings.get(&binding.destination);
            let binding = as_declared(binding, |from| present?.range::<Binding, _>(from..).next());
            meta.check_binding_filter(&vhost, &binding).map_err(|refusal| bad(refusal.text))?;
            MetaCommand::Bind { vhost, binding, session }
        }
    })
}

/// As [`declaration`], and checks the limits that apply to clients.
fn declaration_within_limits(
    vhost: String,
    what: ImportedObject,
    metadata: Option<&MetaMachine>,
    local: &LocalMember,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<MetaCommand, AdminError> {
    let command = declaration(metadata.ok_or_else(|| missing("the metadata is missing"))?, local.boot(), vhost, what)?;
    let capacity = match &command {
        MetaCommand::DeclareExchange { vhost, name, durable, auto_delete, .. } => {
            check_capacity_for_exchange(vhost, name, *durable && !auto_delete, metadata, alarms, cx)
        }
        MetaCommand::DeclareQueue { vhost, name, durable, auto_delete, .. } => {
            check_capacity_for_queue(vhost, name, *durable && !auto_delete, metadata, alarms, cx)
        }
        MetaCommand::Bind { vhost, binding, .. } => check_capacity_for_binding(vhost, binding, metadata, alarms, cx),
        _ => Ok(()),
    };
    capacity.and_then(|()| charged(command, None, metadata, alarms, cx)).map_err(|refusal| bad(refusal.text))
}

/// Returns the names of the queues that a message with this routing key and these headers would reach. The message
/// has no other properties.
fn route(
    vhost: &str,
    exchange: &str,
    routing_key: &str,
    headers: &Arguments,
    metadata: Option<&MetaMachine>,
) -> Result<Vec<String>, AdminError> {
    let Some(meta) = metadata else { return Ok(Vec::new()) };
    let properties = holdfast_amqp_codec::Properties::default().with_headers(Some(&table_of(headers)));
    let publication = Publication {
        vhost,
        exchange,
        routing_keys: &[routing_key.as_bytes()],
        headers: &|| headers.clone(),
        property: &|_| None,
        candidate: holdfast_machines::Candidate::of(&properties),
        draw: 0,
        by_broker: true,
    };
    let mut found = Vec::new();
    let routed = meta.route(&publication, &mut found);
    routed.map_err(|error| missing(error.refusal(vhost, exchange).text))?;
    Ok(found.into_iter().filter_map(|queue| meta.queue(queue)).map(|info| info.name.clone()).collect())
}

fn global_parameters(cluster: &Cluster) -> GlobalParametersReport {
    let set = cluster.metadata().into_iter().flat_map(MetaMachine::global_parameters);
    let parameters = set.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    GlobalParametersReport { cluster_name: cluster.cluster_name(), parameters }
}

/// Describes exchanges, with stats only if the members were asked for `counts`.
pub(super) fn exchange_details(
    vhosts: &Vhosts,
    counts: Option<&ExchangeCounts>,
    metadata: Option<&MetaMachine>,
) -> Vec<ExchangeDetail> {
    let Some(meta) = metadata else { return Vec::new() };
    let wanted = meta.user_vhosts().filter(|(name, _)| vhosts.include(name));
    wanted.flat_map(|(vhost, info)| exchanges_of(meta, vhost, info, counts)).collect()
}

fn bindings(
    vhosts: &Vhosts,
    destination: Option<&Destination>,
    metadata: Option<&MetaMachine>,
) -> Vec<(String, Binding)> {
    let wanted = metadata.into_iter().flat_map(|meta| meta.user_vhosts()).filter(|(name, _)| vhosts.include(name));
    let mut found = Vec::new();
    for (vhost, info) in wanted {
        match destination {
            Some(destination) => {
                let queue = match destination {
                    Destination::Queue { name } => info.queues.get_key_value(name).map(|(name, _)| name),
                    Destination::Exchange { .. } => None,
                };
                let declared = info.bindings.get(destination).into_iter().flatten().cloned();
                let all = queue.map(|queue| to_default_exchange(queue)).into_iter().chain(declared);
                found.extend(all.map(|binding| (vhost.to_owned(), binding)));
            }
            None => {
                let all = info
                    .queues
                    .keys()
                    .map(|queue| to_default_exchange(queue))
                    .chain(info.bindings.values().flatten().cloned());
                found.extend(all.map(|binding| (vhost.to_owned(), binding)));
            }
        }
    }
    found
}

/// Returns the binding that every queue has to the default exchange, with the queue's name as routing key.
fn to_default_exchange(queue: &str) -> Binding {
    Binding {
        source: String::new(),
        destination: Destination::Queue { name: queue.to_owned() },
        routing_key: Bytes::copy_from_slice(queue.as_bytes()),
        arguments: Arguments::default(),
    }
}

fn exchanges_of(meta: &MetaMachine, vhost: &str, info: &Vhost, counts: Option<&ExchangeCounts>) -> Vec<ExchangeDetail> {
    let stats = |counts: &ExchangeCounts, name: &str| {
        counts.get(vhost).and_then(|counts| counts.get(name)).copied().unwrap_or_default()
    };
    let has_policies = meta.policies(PolicyKind::User).any(|(of, ..)| of == vhost);
    let policy = |name: &str| match has_policies {
        true => meta.policy_of_exchange(vhost, name).and_then(|policy| policy.user),
        false => None,
    };
    let exchanges = info.exchanges.iter().map(|(name, info)| ExchangeDetail {
        vhost: vhost.to_owned(),
        name: name.clone(),
        info: info.clone(),
        policy: policy(name),
        stats: counts.map(|counts| stats(counts, name)),
    });
    exchanges.collect()
}
