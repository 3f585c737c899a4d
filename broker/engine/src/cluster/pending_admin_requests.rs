//! Tracks the admin API requests that have not been answered yet, and their deadlines.
//!
//! Any part of the engine may respond.

use std::collections::BTreeMap;

use holdfast_access::{Gate, Identity, Operation, Resource};
use holdfast_machines::meta::{
    Author, Binding, Component, Limits, LinkCommand, MetaCommand, MetaMachine, ParameterName, Quotas,
};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_shovel::parameters::added_in_version_10;

use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::{AdminRequestId, Output};

/// The time after which requests that need a quorum are answered with an error.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Checks a change of the parameters of shovels and federation. A command that some member cannot read, or a value
/// that is too large, must not get into the log.
pub(crate) fn link_command(meta: Option<&MetaMachine>, mut command: LinkCommand) -> Result<MetaCommand, AdminError> {
    let Some(meta) = meta.filter(|meta| meta.version() >= MachineVersion::LINKS) else {
        let error = "shovels and federation can be used once all members run this release";
        return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
    };
    if let LinkCommand::Put { name, parameter } = &command {
        meta.check_link_parameter(name, &parameter.json).map_err(|refusal| {
            let kind = if refusal.code == 404 { AdminErrorKind::NotFound } else { AdminErrorKind::BadRequest };
            refused(kind, refusal.text, "")
        })?;
        if !may_inherit_backlog(&parameter.author, name, meta) {
            let error = format!("{name} has a backlog that was collected with another user's permissions");
            return Err(refused(AdminErrorKind::Denied, error, "ask its author or an administrator to change it"));
        }
    }
    if let LinkCommand::Put { name, parameter } | LinkCommand::Restore { name, parameter, .. } = &mut command
        && meta.version() < MachineVersion::SHOVEL_IDS
    {
        parameter.creation = None;
        if let Some(key) = added_in_version_10(&parameter.json) {
            let error = format!("{name}: this `{key}` is accepted once all members run this release");
            return Err(refused(AdminErrorKind::BadRequest, error, "finish the upgrade first"));
        }
    }
    Ok(MetaCommand::Links { command })
}

/// Whoever sets a shovel again decides where its backlog goes, and so must be allowed to read what it has collected. The
/// queue of a paused shovel has no binding that would tell.
fn may_inherit_backlog(author: &Author, name: &ParameterName, meta: &MetaMachine) -> bool {
    let (Author::User(user), Component::Shovel) = (author, name.component) else { return true };
    let Some(backlog) = meta.backlog_name(&name.vhost, &name.name) else { return true };
    let user = Identity::stored(user, &[]);
    let is_own = meta.link_parameter(&name.vhost, name.component, &name.name).is_some_and(|old| old.author == *author);
    if is_own || user.has_tag(meta, "administrator") {
        return true;
    }
    meta.backlog_queues().filter(|(_, queue)| queue.name == backlog).all(|(_, queue)| {
        let may_read = |it: &Binding| {
            let source = Resource::RoutingKey { exchange: &it.source, key: &it.routing_key };
            Gate::new(meta, &user, &queue.vhost).allows(Operation::RouteFrom, source)
        };
        meta.bindings_of_backlog(queue).next().is_some() && meta.bindings_of_backlog(queue).all(may_read)
    })
}

#[derive(Default)]
pub(crate) struct AdminRequests {
    /// The deadline of each admin request that waits for an answer.
    deadlines: BTreeMap<AdminRequestId, Instant>,
}

impl AdminRequests {
    pub(crate) fn reply(&mut self, request: AdminRequestId, reply: Result<AdminReply, AdminError>, cx: &mut Cx) {
        self.deadlines.remove(&request);
        cx.outputs.push_back(Output::AdminReply { request, reply });
    }

    /// Sets the deadline of a request. If there is no answer by then, the request gets a time-out error.
    pub(crate) fn expect_response(&mut self, request: AdminRequestId, cx: &Cx) {
        self.deadlines.insert(request, cx.now + ANSWER_WITHIN);
    }

    pub(crate) fn is_expected(&self, request: AdminRequestId) -> bool {
        self.deadlines.contains_key(&request)
    }

    /// Returns the requests whose deadlines have come.
    pub(crate) fn late(&self, now: Instant) -> Vec<AdminRequestId> {
        self.deadlines.iter().filter(|(_, until)| now >= **until).map(|(request, _)| *request).collect()
    }
}

impl Cluster {
    pub(crate) fn ask_for_admin(
        &mut self,
        request: AdminRequestId,
        waiter: Option<AdminRequestId>,
        command: MetaCommand,
        cx: &Cx,
    ) -> Result<(), AdminError> {
        need_metadata(self.metadata())?;
        self.admin_requests.expect_response(request, cx);
        self.ask_metadata(command, waiter.map_or(Waiter::AdminStep(request), Waiter::Admin));
        Ok(())
    }

    /// Sends commands to the metadata in order. The response to the last one answers the request.
    pub(crate) fn ask_all_for_admin(
        &mut self,
        request: AdminRequestId,
        commands: Vec<MetaCommand>,
        cx: &Cx,
    ) -> Result<(), AdminError> {
        let count = commands.len();
        for (number, command) in (1..).zip(commands) {
            self.ask_for_admin(request, (number == count).then_some(request), command, cx)?;
        }
        Ok(())
    }
}

pub(crate) fn need_metadata(metadata: Option<&MetaMachine>) -> Result<(), AdminError> {
    if metadata.is_some() {
        return Ok(());
    }
    let hint = "bootstrap the cluster first, or wait until this member has joined";
    Err(refused(AdminErrorKind::Unavailable, "this member has no metadata yet", hint))
}

/// A member of an earlier release could not read limits that have quotas.
pub(crate) fn check_quotas(limits: &Limits, version: MachineVersion) -> Result<(), AdminError> {
    let what = match limits {
        _ if version >= MachineVersion::CLIENT_QUOTAS => return Ok(()),
        Limits { quotas: Quotas { read_bytes_per_second: Some(_), .. }, .. } => Quotas::READ_RATE,
        Limits { new_producers_per_second: Some(_), .. } => Limits::PRODUCER_RATE,
        Limits { quotas, .. } if !quotas.is_empty() && version < MachineVersion::QUOTAS => "quotas",
        _ => return Ok(()),
    };
    let error = format!("{what} can be set once all members run this release");
    Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"))
}
