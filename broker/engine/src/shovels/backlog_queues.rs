//! Manages the queues that buffer messages for shovels whose source is an exchange of this cluster.
//!
//! The queues outlive each run of a shovel, so a run cannot clean up after itself. The member that owns the shovel
//! removes bindings that are no longer wanted, and the metadata leader deletes the queues of deleted shovels.

use std::collections::BTreeMap;

use holdfast_access::{Gate, Identity, Operation, Resource};
use holdfast_machines::ids::{RaftGroupId, SessionId};
use holdfast_machines::meta::{Author, Binding, MetaCommand, MetaMachine};
use holdfast_machines::planted_bug;
use holdfast_shovel::link_config::{BrokerObject, End, LinkKind, LinkName, Plan};
use holdfast_shovel::status::State;

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::shovels::Shovels;
use crate::shovels::definitions::Definition;
use crate::shovels::ownership::LinkOwner;
use crate::shovels::permissions::{LinkPermissions, acts_as_author};
use crate::shovels::runner_lifecycle::Run;

/// A shovel's source that is an exchange in one virtual host of this cluster.
struct LocalExchange<'a> {
    vhost: &'a str,
    name: &'a str,
    key: &'a str,
    /// The user with whose permissions it is read, if that is the shovel's author.
    author: Option<&'a str>,
    /// Whether a URI has a user of its own, whose permissions only a run can check.
    has_login: bool,
}

impl<'a> LocalExchange<'a> {
    fn of(definition: &'a Definition, cx: &Cx) -> Option<Self> {
        let Ok(Plan::Shovel(shovel)) = &definition.plan else { return None };
        let End { uris, object: BrokerObject::Exchange { name: Some(name), key }, .. } = &shovel.source else {
            return None;
        };
        let vhost = uris.first()?.vhost();
        let author = match &definition.author {
            Author::User(user) if uris.iter().all(acts_as_author) => Some(user.as_str()),
            _ => None,
        };
        let is_local = uris.iter().all(|uri| uri.is_local(cx.config.amqp_port) && uri.vhost() == vhost);
        is_local.then_some(Self {
            vhost,
            name,
            key: key.as_deref().unwrap_or_default(),
            author,
            has_login: !uris.iter().all(acts_as_author),
        })
    }

    fn successor_of(&self, old: &Binding, vhost: &str, meta: &MetaMachine) -> Option<Binding> {
        let new = Binding { source: self.name.to_owned(), routing_key: self.key.to_owned().into(), ..old.clone() };
        (!self.has_login && self.needs(vhost, &new, meta)).then_some(new)
    }

    fn needs(&self, vhost: &str, binding: &Binding, meta: &MetaMachine) -> bool {
        let may_read = |user: Identity| {
            let source = Resource::RoutingKey { exchange: self.name, key: self.key.as_bytes() };
            Gate::new(meta, &user, vhost).allows(Operation::RouteFrom, source)
        };
        vhost == self.vhost
            && binding.source == self.name
            && binding.routing_key == self.key
            && self.author.is_none_or(|user| may_read(Identity::stored(user, &[])))
    }
}

/// The queue for a run that begins now.
pub(super) fn backlog_queue(name: &LinkName, definition: &Definition, cluster: &Cluster, cx: &Cx) -> Option<String> {
    planted_bug!(BacklogEndsWithRun => return None);
    LocalExchange::of(definition, cx)?;
    cluster.metadata()?.backlog_name(&name.vhost, &name.name)
}

/// Whether a run consumes from a queue that has lost its binding: to a pause that ended before this member saw it, to
/// an earlier run's member, or with its exchange. The next run binds it again.
pub(super) fn has_lost_binding(run: &Run, meta: &MetaMachine, cx: &Cx) -> bool {
    let Some((name, source)) = run.spec.backlog_queue.as_ref().zip(LocalExchange::of(&run.spec.definition, cx)) else {
        return false;
    };
    let queue = meta.vhost(source.vhost).and_then(|vhost| meta.queue(*vhost.queues.get(name)?));
    run.runner.consumes()
        && meta.exchange(source.vhost, source.name).is_ok()
        && queue.is_some_and(|queue| !meta.bindings_of_backlog(queue).any(|it| source.needs(source.vhost, it, meta)))
}

impl Shovels {
    fn collects(&self, name: &LinkName, definition: &Definition, meta: &MetaMachine) -> bool {
        let run = self.named.get(name).and_then(|id| self.runs.get(id));
        definition.paused.is_none()
            && definition
                .plan
                .as_ref()
                .is_ok_and(|plan| LinkPermissions::of(name, plan, &definition.author, meta).is_ok())
            && !run.is_some_and(|run| run.state == State::Ended && !run.is_stopping())
    }

    /// Needs fresh metadata, and the definitions that were read from them.
    pub(super) fn clean_up_backlogs(&self, cluster: &mut Cluster, cx: &Cx) {
        let Some(meta) = cluster.metadata().filter(|meta| meta.backlog_queues().next().is_some()) else { return };
        let shovels = self.definitions.links.iter().filter(|(name, _)| name.kind == LinkKind::Shovel);
        let owners: BTreeMap<_, _> =
            shovels.filter_map(|link @ (name, _)| Some((meta.backlog_name(&name.vhost, &name.name)?, link))).collect();
        let mut commands = Vec::new();
        // A restore brings the queue before its shovel, and a forced recovery may find only the queue.
        for (id, queue) in meta.backlog_queues().filter(|(id, _)| !meta.awaits_routes(*id) && !meta.is_undeclared(*id))
        {
            let Some((name, definition)) = owners.get(&queue.name) else {
                commands
                    .extend(cluster.leaders.leads(RaftGroupId::META).then_some(MetaCommand::DeleteQueue { queue: id }));
                continue;
            };
            if LinkOwner::of(name, definition.plan.as_ref().ok(), meta, cluster).is_none() {
                continue;
            }
            let source = LocalExchange::of(definition, cx).filter(|_| self.collects(name, definition, meta));
            let is_unwanted =
                |it: &&Binding| !source.as_ref().is_some_and(|source| source.needs(&queue.vhost, it, meta));
            for binding in meta.bindings_of_backlog(queue).filter(is_unwanted).cloned() {
                // Without a gap between the two, no message is missed that matches both keys.
                if let Some(binding) = source.as_ref().and_then(|it| it.successor_of(&binding, &queue.vhost, meta)) {
                    commands.push(MetaCommand::Bind {
                        vhost: queue.vhost.clone(),
                        binding,
                        session: SessionId::default(),
                    });
                }
                commands.push(MetaCommand::Unbind {
                    vhost: queue.vhost.clone(),
                    binding,
                    session: SessionId::default(),
                });
            }
        }
        commands.into_iter().for_each(|command| cluster.ask_metadata(command, Waiter::Nobody));
    }
}
