//! Carries out the requests of the admin API.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{
    ApplyTo, MemberLifecycle, MetaCommand, MetaMachine, MetaReply, NewMember, NewPolicy, NewUser, PolicyKind, Refusal,
    keys_not_honoured,
};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::canary_queues::{canary_preparation, canary_readiness};
use crate::admin::management_requests::streams_too_new;
use crate::admin::queue_and_policy_reports::{policy_reports, queue_deletion, queue_reports};
use crate::admin::reports::{group_reports, members_health, user_reports};
use crate::admin::scatter_gather::PendingGathers;
use crate::admin::storable_password_hashes;
use crate::admin::stream_disk_and_lag::StreamDiskWarnings;
use crate::admin::{
    AdminAction, AdminError, AdminErrorKind, AdminReply, AdminRequest, ExpectedMember, Failover, UserCredentials,
};
use crate::api::refused;
use crate::backup_recovery::archive::coordinator::Coordinator;
use crate::backup_recovery::archive::coordinator::backup_and_handover_requests::no_archive;
use crate::backup_recovery::in_place_restore::restore_id;
use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::pending_admin_requests::{AdminRequests, need_metadata};
use crate::cluster::replicas::Replicas;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::shovels::Shovels;

/// The bootstraps, drains and gatherings that are under way, and the stats about failovers.
#[derive(Default)]
pub(crate) struct AdminState {
    bootstrap: BTreeSet<AdminRequestId>,
    drains: BTreeMap<AdminRequestId, Instant>,
    pub(super) gathers: PendingGathers,
    stream_disk_warnings: StreamDiskWarnings,
    pub(crate) last_failover: Option<Failover>,
    pub(crate) failovers: u64,
}

/// Returns the command that sets a policy, if all members would honour it.
pub(super) fn policy_command(
    version: MachineVersion,
    kind: PolicyKind,
    vhost: String,
    name: String,
    policy: NewPolicy,
) -> Result<MetaCommand, AdminError> {
    if policy.apply_to == ApplyTo::Streams && version < MachineVersion::STREAMS {
        return Err(streams_too_new());
    }
    let ignored = keys_not_honoured(&policy.definition, version);
    if !ignored.is_empty() {
        let keys = ignored.join(", ");
        let error = format!("members of an earlier version belong to the cluster, and would ignore {keys}");
        return Err(refused(AdminErrorKind::BadRequest, error, "try again once all are upgraded"));
    }
    Ok(MetaCommand::PutPolicy { kind, vhost, name, policy })
}

pub(super) fn refusal_of_metadata(refusal: Refusal) -> AdminError {
    let kind = match refusal.code {
        404 => AdminErrorKind::NotFound,
        406 => AdminErrorKind::Conflict,
        _ => AdminErrorKind::BadRequest,
    };
    refused(kind, refusal.text, "")
}

/// Tells whether this member bootstrapped the cluster and has not created group 0 yet. After a forced recovery, member
/// 1 may also lack group 0, although other members have it. It does not count as the bootstrap member, because the
/// recovery has set `meta_generation` in its identity to more than 0.
fn is_bootstrap_member_without_metadata(local: &LocalMember, replicas: &Replicas) -> bool {
    let has_metadata = replicas.hosts().is_some_and(|host| host.key(RaftGroupId::META).is_some());
    let own = local.identity().membership.as_ref();
    !has_metadata && own.is_some_and(|own| own.member == MemberId(1) && own.meta_generation == 0)
}

/// Returns the member of this name, if it can leave now without a loss of majority in any group.
fn member_to_remove(name: &str, member_view: MemberView<'_>) -> Result<MemberId, AdminError> {
    let Some(meta) = member_view.metadata else {
        return Err(refused(AdminErrorKind::Unavailable, "this member has no metadata yet", "ask another member"));
    };
    // Of two members with this name, one has replaced the other. Select the new one, because the replaced one is
    // already leaving.
    let mut named = meta.members().filter(|(_, info)| info.name == name).collect::<Vec<_>>();
    named.sort_by_key(|(_, info)| matches!(info.lifecycle, MemberLifecycle::Replaced { .. }));
    let Some((id, _)) = named.first().copied() else {
        return Err(refused(AdminErrorKind::NotFound, format!("there is no member '{name}'"), ""));
    };
    let answers = |member: MemberId| {
        member == member_view.me || member_view.peers.get(member).is_some_and(|peer| !peer.suspected)
    };
    for (group, info) in meta.groups() {
        let others: Vec<MemberId> =
            info.voters.iter().map(|voter| voter.member).filter(|member| *member != id).collect();
        let concerned = others.len() < info.voters.len();
        let able = others.iter().filter(|member| answers(**member)).count();
        if concerned && !others.is_empty() && able <= others.len() / 2 {
            let error = format!(
                "without member '{name}' only {able} of the other {} voters of group {group} would be available",
                others.len()
            );
            let hint = "wait until the other members are up, or repair them first";
            return Err(refused(AdminErrorKind::Conflict, error, hint));
        }
    }
    Ok(id)
}

fn transfer_leader(group: RaftGroupId, to: &str, cluster: &mut Cluster) -> Result<(), AdminError> {
    let member = cluster.metadata().and_then(|meta| meta.members().find(|(_, member)| member.name == to));
    let Some(member) = member.map(|(id, _)| id) else {
        return Err(refused(AdminErrorKind::NotFound, format!("there is no member '{to}'"), ""));
    };
    if let Some(slow) = cluster.slow_members_by_name().iter().find(|slow| slow.member == to) {
        let error = format!("member '{to}' is slow and would hand the group back: {}", slow.detail);
        return Err(refused(AdminErrorKind::Conflict, error, "choose another member, or wait until it has recovered"));
    }
    let Some(host) = cluster.replicas.hosts_mut() else {
        return Err(refused(AdminErrorKind::Unavailable, "this member has not joined a cluster", ""));
    };
    if host.key(group).is_none() {
        return Err(refused(AdminErrorKind::NotFound, format!("there is no group {group} here"), ""));
    }
    host.transfer_leader(group, member)
        .map_err(|error| refused(AdminErrorKind::Conflict, error.to_string(), "ask the group's leader, or retry later"))
}

/// Creates or updates a user. A new user becomes an administrator, and a known user keeps its tags. A user without
/// permissions in any virtual host gets all permissions in `/`.
fn commands_to_put_user(user: UserCredentials, metadata: Option<&MetaMachine>) -> Result<Vec<MetaCommand>, AdminError> {
    need_metadata(metadata)?;
    let UserCredentials { name, password_hash } = user;
    let tags = metadata.and_then(|meta| meta.user(&name)).map(|known| known.tags.clone());
    let needs_grant = metadata.is_some_and(|meta| meta.vhosts_of(&name).next().is_none() && meta.vhost("/").is_some());
    let tags = tags.unwrap_or_else(|| vec!["administrator".into()]);
    let command = MetaCommand::PutUser { user: NewUser { name: name.clone(), hash: password_hash, tags } };
    if !needs_grant {
        return Ok(vec![command]);
    }
    let all = || ".*".to_owned();
    let (vhost, configure, write, read) = ("/".to_owned(), all(), all(), all());
    let grant = MetaCommand::SetPermissions { vhost, user: name, configure, write, read };
    Ok(vec![command, grant])
}

pub(crate) fn admin_answered(
    request: AdminRequestId,
    reply: MetaReply,
    admin_requests: &mut AdminRequests,
    cx: &mut Cx,
) {
    if !admin_requests.is_expected(request) {
        return; // The request was already answered with a time-out error.
    }
    let reply = match reply {
        MetaReply::Refused { refusal } => Err(refusal_of_metadata(refusal)),
        _ => Ok(AdminReply::Done),
    };
    admin_requests.reply(request, reply, cx);
}

/// What a cluster is bootstrapped with.
struct NewCluster {
    cluster_id: String,
    members: Vec<ExpectedMember>,
    user: UserCredentials,
    /// The default replication factor.
    factor: u8,
    /// The default minimum of in-sync replicas.
    min_in_sync: u8,
}

impl AdminState {
    fn bootstrap(
        &mut self,
        request: AdminRequestId,
        NewCluster { cluster_id, members, user, factor, min_in_sync }: NewCluster,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Option<AdminReply>, AdminError> {
        if let Some(own) = &cluster.local.identity().membership
            && own.cluster_id != cluster_id
        {
            let error = format!("this member belongs to cluster '{}' already", own.cluster_id);
            let hint = "a data directory never changes its cluster: give the member an empty one";
            return Err(refused(AdminErrorKind::Conflict, error, hint));
        }
        if cluster.metadata().is_some() {
            return Ok(Some(AdminReply::Done));
        }
        let Some(own) = members.iter().find(|member| member.name == cx.config.name).cloned() else {
            let error = format!("this member, '{}', is not among those listed", cx.config.name);
            return Err(refused(AdminErrorKind::BadRequest, error, "bootstrap a member of the list"));
        };
        if cluster_id.is_empty() || cluster_id.len() > 255 {
            return Err(refused(AdminErrorKind::BadRequest, "the cluster id must have 1 to 255 bytes", ""));
        }
        let joined_elsewhere = cluster.me() != MemberId(0) && cluster.me() != MemberId(1);
        let made_elsewhere =
            cluster.network.peers.greeted().any(|(_, hello)| hello.cluster_id.as_deref() == Some(&cluster_id));
        if cluster.local.identity().membership.is_none() && made_elsewhere {
            // Another member was bootstrapped first. Wait for its invitation to this member, which is on the way.
            cluster.admin_requests.expect_response(request, cx);
            self.bootstrap.insert(request);
            return Ok(None);
        }
        if cluster.local.identity().membership.is_none() {
            let addresses = members.iter().map(|member| member.address.clone());
            let peers = addresses.filter(|address| *address != cx.config.advertise_peer).collect();
            cluster.bootstrap_cluster(cluster_id.clone(), peers, cx);
        } else if is_bootstrap_member_without_metadata(&cluster.local, &cluster.replicas)
            && !cluster.local.has_connected_peer(&cluster.network.peers)
            && !cluster.is_metadata_lost()
        {
            // An earlier run of this member ended after it wrote the identity and before it created group 0.
            cluster.replicas.create_metadata(&cluster.local, cx);
        }
        cluster.admin_requests.expect_response(request, cx);
        self.bootstrap.insert(request);
        if joined_elsewhere {
            return Ok(None); // The member has joined the cluster, and the metadata are on their way.
        }
        let init = MetaCommand::Init {
            cluster_id,
            epoch: 1,
            expected: members,
            replication_factor: u32::from(factor),
            default_min_in_sync_replicas: u32::from(min_in_sync),
            user: Some(NewUser { name: user.name, hash: user.password_hash, tags: vec!["administrator".into()] }),
            first: NewMember {
                uuid: cluster.local.identity().uuid.to_string(),
                name: own.name,
                zone: own.zone,
                address: own.address,
                boot: Some(cluster.local.boot()),
            },
        };
        cluster.joining.asks_for_boot(&cluster.local);
        cluster.ask_metadata(init, Waiter::Bootstrap);
        Ok(None)
    }

    pub(crate) fn bootstrap_answered(&mut self, reply: MetaReply, cluster: &mut Cluster, cx: &mut Cx) {
        let reply = match reply {
            MetaReply::Refused { refusal } => Err(refused(AdminErrorKind::Conflict, refusal.text, "")),
            _ => Ok(AdminReply::Done),
        };
        for request in std::mem::take(&mut self.bootstrap) {
            cluster.admin_requests.reply(request, reply.clone(), cx);
        }
    }

    /// Answers requests that took too long, and drains that have finished. Warns of streams that may fill the disk.
    pub(crate) fn tick_admin(&mut self, shovels: &mut Shovels, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        self.stream_disk_warnings.tick(cluster, cx);
        self.answer_drains(cluster, cx);
        self.finish_gathers(shovels, cluster, cx);
        if !self.bootstrap.is_empty() && cluster.metadata().is_some() {
            self.bootstrap_answered(MetaReply::Done, cluster, cx);
        }
        for request in cluster.admin_requests.late(now) {
            self.bootstrap.remove(&request);
            let but = if cluster.metadata_requests.withdraw(request, &cluster.local) {
                ""
            } else {
                "; it may still be carried out"
            };
            let error = format!("no quorum answered in time{but}");
            cluster.admin_requests.reply(
                request,
                Err(refused(AdminErrorKind::Unavailable, error, "repeat the request")),
                cx,
            );
        }
    }

    fn answer_drains(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if self.drains.is_empty() {
            return; // Counting the leaderships takes long, because it looks at every group.
        }
        let now = cx.now;
        let remaining = cluster.replicas.hosts().map_or(0, |host| host.leaderships());
        let drained = self.drains.iter().filter(|(_, until)| remaining == 0 || now >= **until);
        for request in drained.map(|(request, _)| *request).collect::<Vec<_>>() {
            self.drains.remove(&request);
            cluster.admin_requests.reply(request, Ok(AdminReply::Drained { remaining }), cx);
        }
    }

    /// Records a failover if this member has become leader of a group whose old leader is suspected.
    pub(crate) fn record_failover(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some((before, _)) = cluster.leaders.announced(group) else { return };
        let Some(peer) = cluster.network.peers.get(before).filter(|peer| peer.suspected) else { return };
        let duration_ms = cx.now.since(peer.last_heard()).as_millis() as u64;
        self.last_failover = Some(Failover { at_ms: cx.wall_ms, duration_ms });
        self.failovers += 1;
        cx.metrics.failovers += 1;
    }
}

impl Member {
    pub(crate) fn admin(&mut self, request: AdminRequestId, body: AdminRequest) {
        match self.admin_action(request, body) {
            Ok(Some(reply)) => self.cluster.admin_requests.reply(request, Ok(reply), &mut self.cx),
            Ok(None) => {}
            Err(error) => self.cluster.admin_requests.reply(request, Err(error), &mut self.cx),
        }
    }

    /// Carries out a request. Returns the answer, or `None` if it is sent later.
    fn admin_action(&mut self, request: AdminRequestId, body: AdminRequest) -> Result<Option<AdminReply>, AdminError> {
        self.cluster.local.check_token(body.token, &mut self.cluster.replicas, &mut self.cx)?;
        if let AdminAction::PutPolicy { .. }
        | AdminAction::DeletePolicy { .. }
        | AdminAction::DeleteQueue { .. }
        | AdminAction::AppendLost { .. }
        | AdminAction::RestoreStep(_) = body.action
        {
            self.cluster.need_service(&self.cx)?;
        }
        match body.action {
            AdminAction::Health => Ok(Some(AdminReply::Health(Box::new(self.health())))),
            AdminAction::Members => {
                need_metadata(self.cluster.metadata())?;
                Ok(Some(AdminReply::Members(members_health(self.cluster.member_view(), &self.cluster.readiness))))
            }
            AdminAction::Users => {
                need_metadata(self.cluster.metadata())?;
                Ok(Some(AdminReply::Users(user_reports(self.cluster.metadata()))))
            }
            AdminAction::DeleteUser { name } => {
                need_metadata(self.cluster.metadata())?;
                if self.cluster.metadata().is_some_and(|meta| meta.user(&name).is_none()) {
                    let hint = "GET /v1/users lists them";
                    return Err(refused(AdminErrorKind::NotFound, format!("there is no user '{name}'"), hint));
                }
                self.cluster.ask_for_admin(request, Some(request), MetaCommand::DeleteUser { name }, &self.cx)?;
                Ok(None)
            }
            AdminAction::Groups { limit } => {
                Ok(Some(AdminReply::Groups(group_reports(limit, self.cluster.member_view(), &self.cluster.replicas))))
            }
            AdminAction::Bootstrap {
                cluster_id,
                members,
                user,
                default_replication_factor,
                default_min_in_sync_replicas,
            } => {
                let user = storable_password_hashes::as_wanted(user, self.cluster.metadata(), &self.cx);
                let (factor, min_in_sync) = (default_replication_factor, default_min_in_sync_replicas);
                let new = NewCluster { cluster_id, members, user, factor, min_in_sync };
                self.admin.bootstrap(request, new, &mut self.cluster, &mut self.cx)
            }
            AdminAction::Transfer { group, to } => {
                transfer_leader(group, &to, &mut self.cluster).map(|()| Some(AdminReply::Done))
            }
            AdminAction::DrainLeaders { deadline_ms } => {
                let until = self.cx.now + Duration::from_millis(deadline_ms.min(60_000));
                let now = self.cx.now;
                if let Some(host) = self.cluster.replicas.hosts_mut() {
                    host.drain(until, now);
                }
                self.admin.drains.insert(request, until);
                Ok(None)
            }
            AdminAction::CanaryReadiness { needs } => {
                Ok(Some(AdminReply::CanaryReadiness(canary_readiness(needs, &self.cluster, &self.cx))))
            }
            AdminAction::PrepareCanary { needs } => {
                let commands = canary_preparation(needs, &self.cluster, &self.cx)?;
                let reply = commands.is_empty().then_some(AdminReply::Done);
                self.cluster.ask_all_for_admin(request, commands, &self.cx).map(|()| reply)
            }
            AdminAction::ReleaseMachineVersion => {
                self.cx.config.holds_version = false;
                Ok(Some(AdminReply::Done))
            }
            AdminAction::DiscardDiverged => {
                self.cluster.diverged.discard(self.cluster.local.me(), &mut self.cluster.replicas, &mut self.cx)?;
                self.placement.defer_replica_creation();
                Ok(Some(AdminReply::Done))
            }
            AdminAction::PutUser(user) => {
                let user = storable_password_hashes::as_wanted(user, self.cluster.metadata(), &self.cx);
                let commands = commands_to_put_user(user, self.cluster.metadata())?;
                self.cluster.ask_all_for_admin(request, commands, &self.cx).map(|()| None)
            }
            AdminAction::PutPolicy { kind, vhost, name, policy } => {
                let version = self.cluster.metadata().map(|meta| meta.version()).unwrap_or_default();
                let command = policy_command(version, kind, vhost, name, policy)?;
                self.cluster.ask_for_admin(request, Some(request), command, &self.cx)?;
                Ok(None)
            }
            AdminAction::DeletePolicy { kind, vhost, name } => {
                let command = MetaCommand::DeletePolicy { kind, vhost, name };
                self.cluster.ask_for_admin(request, Some(request), command, &self.cx)?;
                Ok(None)
            }
            AdminAction::Policies { kind } => {
                Ok(Some(AdminReply::Policies(policy_reports(kind, self.cluster.metadata()))))
            }
            AdminAction::Queues { limit } => Ok(Some(AdminReply::Queues(queue_reports(limit, &self.cluster)))),
            AdminAction::QueueAction { vhost, name, action } => {
                self.placement.queue_action(request, &vhost, &name, action, &mut self.cluster, &self.cx)?;
                Ok(None)
            }
            AdminAction::PutReplication { default_min_in_sync_replicas } => {
                let min_in_sync_replicas = u32::from(default_min_in_sync_replicas);
                let command = MetaCommand::SetDefaultMinInSync { min_in_sync_replicas };
                self.cluster.ask_for_admin(request, Some(request), command, &self.cx)?;
                Ok(None)
            }
            AdminAction::PutReplicationFactor { replicas } => {
                let version = self.cluster.metadata().map(|meta| meta.version()).unwrap_or_default();
                if version < MachineVersion::MANAGEMENT {
                    let error = "members of an earlier version belong to the cluster, and cannot do this";
                    return Err(refused(AdminErrorKind::BadRequest, error, "try again once all are upgraded"));
                }
                let command = MetaCommand::SetReplicationFactor { replicas: u32::from(replicas) };
                self.cluster.ask_for_admin(request, Some(request), command, &self.cx)?;
                Ok(None)
            }
            AdminAction::PutMembers { members } => {
                self.cluster.ask_for_admin(
                    request,
                    Some(request),
                    MetaCommand::SetExpected { expected: members },
                    &self.cx,
                )?;
                Ok(None)
            }
            AdminAction::RemoveMember { name } => {
                let member = member_to_remove(&name, self.cluster.member_view())?;
                self.placement.check_removal(member, &self.cluster, &self.cx)?;
                self.cluster.ask_for_admin(request, Some(request), MetaCommand::RetireMember { member }, &self.cx)?;
                Ok(None)
            }
            AdminAction::Barrier(wanted) => self
                .backup_recovery
                .backup
                .begin_barrier(request, wanted, &mut self.cluster, &mut self.cx)
                .map(|()| None),
            AdminAction::RecoverQueues { scope, plan_hash } => self
                .backup_recovery
                .queue_recovery
                .recover_queues(request, scope, plan_hash, &self.placement, &mut self.cluster, &mut self.cx)
                .map(|()| None),
            AdminAction::DeleteQueue { vhost, name } => {
                self.check_queue_deletion(&vhost, &name)?;
                let command = queue_deletion(&vhost, &name, self.cluster.metadata())?;
                self.cluster.ask_for_admin(request, Some(request), command, &self.cx).map(|()| None)
            }
            AdminAction::AppendLost { batch } => self.in_place().append_lost(request, batch),
            AdminAction::RestoreStep(step) => self.in_place().restore_step(request, *step),
            AdminAction::ArchiveStatus => match self.backup_recovery.archive.status(&self.cluster, &self.cx) {
                Some(status) => Ok(Some(AdminReply::Archive(Box::new(status)))),
                None => Err(no_archive(AdminErrorKind::NotFound)),
            },
            AdminAction::ArchiveBackup { name, allow_partial } => {
                let coordinator = &mut self.backup_recovery.archive.coordinator;
                let backup = coordinator.back_up(name, allow_partial, &self.cluster, &self.cx)?;
                Ok(Some(AdminReply::ArchiveBackup(Box::new(backup))))
            }
            AdminAction::ReleaseArchiveBackup { name } => {
                self.backup_recovery.archive.coordinator.release(request, name, &self.cluster, &self.cx)
            }
            AdminAction::HandOver { id } => Coordinator::hand_over(request, id, &mut self.cluster, &self.cx),
            AdminAction::RestoreId { vhost, name } => restore_id(&vhost, &name, self.cluster.metadata()),
            AdminAction::Manage(action) => self.manage(request, action),
            AdminAction::Rebalance => match self.placement.rebalance_report(&self.cluster, &self.cx) {
                Some(report) => Ok(Some(AdminReply::Rebalance(Box::new(report)))),
                None => {
                    let leader = self.cluster.leaders.leader_of(RaftGroupId::META);
                    let name = leader.and_then(|leader| self.cluster.member_view().name_of(leader));
                    let hint = name.map_or("retry shortly".to_owned(), |name| format!("ask member '{name}'"));
                    let error = "this member does not lead the metadata, which coordinates moves";
                    Err(refused(AdminErrorKind::Unavailable, error, &hint))
                }
            },
        }
    }
}
