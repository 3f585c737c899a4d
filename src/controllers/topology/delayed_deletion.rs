//! Keeps a queue or exchange in the broker for a grace period after its Kubernetes resource is deleted, so that a new
//! resource can adopt it.
//!
//! The same applies to the other broker objects that route or store messages.
//!
//! The deletions in one virtual host are then decided together: if a queue is kept because it has messages, the objects
//! that would route those messages are kept too.
//!
//! A tool that deletes in waves waits for each wave's finalizers. Tombstones carry the decision from wave to wave.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use super::{
    AT_ONCE, Pass, SOON,
    argo_cd_deletion_grace::{self, Prunings},
    close_queues_before_delete::{self, Closed, Queues},
    compact_resource::{Stage, TopologyResource},
    delete::{self, Counted, PendingDeletion},
    kinds::{Key, Listed, Routes},
    management_client::{Cluster, Listings},
    status_writer::Interruption,
    tombstones::Purpose,
};
use crate::{
    api::v1alpha1::Reason,
    reconciler::{Error, elapsed},
};

/// Deletions within this time belong together.
const GRACE: Duration = Duration::from_secs(10);
/// Further deletions extend an object's wait up to this time.
const LONGEST_GRACE: Duration = Duration::from_secs(30);
/// The longest that declarations or further waves hold up a deletion.
const LONGEST_WAIT: Duration = Duration::from_secs(300);

enum DeletionDecision {
    Delete,
    Keep(String),
    /// A count is missing.
    Wait(String),
    /// Messages of an object that is not deleted need it. That object may be in the next wave.
    Postpone,
}

/// The objects of one virtual host that are decided together.
struct Batch<'a> {
    pass: &'a Pass<'a>,
    cluster: &'a Cluster,
    vhost: &'a str,
    /// All objects and tombstones of the virtual host.
    neighbours: &'a [&'a TopologyResource],
    objects: Vec<&'a TopologyResource>,
}

pub(super) async fn run(
    pass: &Pass<'_>,
    cluster: &Cluster,
    listings: &mut Listings,
    leaving: Vec<PendingDeletion<'_>>,
) -> Result<(), Error> {
    if leaving.is_empty() {
        return Ok(());
    }
    let all = by_vhost(pass.objects.iter().map(|it| &**it));
    let renewed = renew_for_other_vhosts(pass, &leaving);
    let grace = argo_cd_deletion_grace::grace(&cluster.object);
    for (vhost, mut objects) in by_vhost(leaving.iter().map(|it| it.object)) {
        let prunings = Prunings::among(&objects, grace);
        objects.retain(|it| !renewed.contains(&it.uid));
        let neighbours = all.get(&vhost).map_or(&[][..], Vec::as_slice);
        let released = take_pruned(pass, cluster, &mut objects, &prunings);
        let when =
            format!("{} s after the last deletion, unless a resource adopts it or messages keep it", grace.as_secs());
        delete::postpone(pass, released, &when).await?;
        keep_due(pass, &mut objects, neighbours, &prunings);
        // The virtual host is counted after its queues, which may be deleted with their messages.
        let (vhosts, contents): (Vec<_>, Vec<_>) = objects.into_iter().partition(|it| it.kind.stage == Stage::Vhosts);
        for objects in [contents, vhosts] {
            let mut batch = Batch { pass, cluster, vhost: &vhost, neighbours, objects };
            if let Err(error) = batch.run(listings).await {
                batch.objects.retain(|object| object.has_finalizer());
                pass.stage_has_failed(cluster, batch.objects, error).await?;
            }
        }
    }
    Ok(())
}

/// Deleting a topic permission revokes nothing: it opens all topics. So one that Argo CD prunes waits for its successor as
/// a route does, unless its user goes too. Returns those to delete now.
pub(super) async fn due_restrictions<'a>(
    pass: &Pass<'_>,
    cluster: &Cluster,
    mut leaving: Vec<PendingDeletion<'a>>,
) -> Result<Vec<PendingDeletion<'a>>, Error> {
    if leaving.is_empty() {
        return Ok(leaving);
    }
    let users = pass.objects.iter().filter(|it| it.kind.stage == Stage::Users && it.is_deleting());
    let going: HashSet<String> =
        users.filter(|it| it.would_delete_in(&cluster.uid)).filter_map(|it| it.status().username).collect();
    let mut due: Vec<&TopologyResource> =
        leaving.iter().filter(|it| !going.contains(&it.user)).map(|it| it.object).collect();
    let grace = argo_cd_deletion_grace::grace(&cluster.object);
    let prunings = Prunings::among(&due, grace);
    let released = take_pruned(pass, cluster, &mut due, &prunings);
    let when = format!("{} s after the last deletion, unless a resource adopts it", grace.as_secs());
    delete::postpone(pass, released, &when).await?;
    let due: HashSet<&String> = due.iter().map(|it| &it.uid).collect();
    leaving.retain(|it| (going.contains(&it.user) || due.contains(&it.object.uid)) && pass.has_budget());
    Ok(leaving)
}

/// A wave may have only objects of other virtual hosts. Its wait must not use up the time of the namespace's
/// tombstones, so they are renewed until it ends. Returns their UIDs.
fn renew_for_other_vhosts(pass: &Pass<'_>, leaving: &[PendingDeletion<'_>]) -> HashSet<String> {
    let waves = by_vhost(leaving.iter().map(|it| it.object).filter(|it| it.gone.is_none()));
    let mut renewed = HashSet::new();
    for tombstone in pass.objects {
        let (Some(since), Some(deleted)) = (tombstone.gone, tombstone.deleted) else { continue };
        let own = tombstone.broker_object.key("").vhost.unwrap_or_default();
        let is_followed =
            waves.iter().filter(|(vhost, _)| **vhost != own).flat_map(|(_, objects)| objects).any(|it| {
                it.namespace == tombstone.namespace && it.deleted.is_some_and(|at| elapsed(since, at) <= GRACE)
            });
        if is_followed && elapsed(deleted, pass.now) < LONGEST_WAIT {
            pass.tombstones.renew(&tombstone.uid, (pass.ctx.clock)());
            pass.next_within(GRACE);
            renewed.insert(tombstone.uid.clone());
        }
    }
    renewed
}

fn by_vhost<'a>(objects: impl Iterator<Item = &'a TopologyResource>) -> BTreeMap<String, Vec<&'a TopologyResource>> {
    let mut all: BTreeMap<String, Vec<&TopologyResource>> = BTreeMap::new();
    objects.for_each(|it| all.entry(it.broker_object.key("").vhost.unwrap_or_default()).or_default().push(it));
    all
}

/// Takes out the objects that wait for the rest of Argo CD's sync, and returns those that go on as tombstones. Argo CD
/// waits for finalizers, which would hold up a successor in a later wave, and the next commit.
fn take_pruned<'a>(
    pass: &Pass,
    cluster: &Cluster,
    objects: &mut Vec<&'a TopologyResource>,
    prunings: &Prunings,
) -> Vec<&'a TopologyResource> {
    let age = |object: &TopologyResource| object.deleted.map_or(Duration::ZERO, |at| elapsed(at, pass.now));
    let mut released = Vec::new();
    for object in objects.extract_if(.., |it| age(it) < prunings.wait_of(it)) {
        pass.next_within(prunings.wait_of(object) - age(object));
        // A selected namespace may delete only while it exists, and the finalizer keeps it.
        if object.gone.is_some() || cluster.selected.has(&object.namespace) {
            continue;
        }
        if age(object) < GRACE {
            pass.next_within(GRACE - age(object));
        } else if pass.has_budget() {
            released.push(object);
        }
    }
    released
}

/// Leaves the objects whose wait has ended.
fn keep_due(pass: &Pass, objects: &mut Vec<&TopologyResource>, neighbours: &[&TopologyResource], prunings: &Prunings) {
    let age =
        |object: &TopologyResource| object.gone.or(object.deleted).map_or(Duration::ZERO, |at| elapsed(at, pass.now));
    let youngest = objects.iter().filter(|it| it.gone.is_none()).map(|it| age(it)).min().unwrap_or(GRACE);
    let arriving = neighbours.iter().filter(|it| it.kind.stage.carries_messages() && it.is_arriving());
    let arriving: HashSet<&str> = arriving.map(|it| it.namespace.as_str()).collect();
    objects.retain(|object| {
        let age = age(object);
        let mut left = GRACE.saturating_sub(age.min(youngest)).min(LONGEST_GRACE.saturating_sub(age));
        if left.is_zero()
            && age < LONGEST_WAIT + prunings.wait_of(object)
            && arriving.contains(object.namespace.as_str())
        {
            left = SOON;
        }
        if !left.is_zero() {
            pass.next_within(left);
        }
        left.is_zero() && pass.has_budget()
    });
}

impl<'a> Batch<'a> {
    async fn run(&self, listings: &mut Listings) -> Result<(), Error> {
        let Self { pass, cluster, vhost, .. } = *self;
        let Some(&first) = self.objects.first() else { return Ok(()) };
        let is_vhost = first.kind.stage == Stage::Vhosts;
        if is_vhost && let Some(why) = delete::why_vhost_stays(pass, cluster, first, self.neighbours).await? {
            return delete::finish(pass, cluster, first, Ok(Some(why))).await;
        }
        let exchanges = self.objects.iter().filter(|it| it.kind.stage == Stage::Exchanges);
        let of_parts = exchanges.flat_map(|it| it.broker_object.listings()).copied();
        let needed = Routes::LISTINGS.into_iter().chain(of_parts).collect();
        listings.read(pass.ctx, cluster, needed).await?;
        let mut routes =
            Routes::new(vhost, &close_queues_before_delete::count(pass.ctx, cluster, vhost).await?, &listings.listed);
        // Only queues that are about to be deleted are closed.
        let fates = self.decide(&routes, &listings.listed);
        let guarded = fates
            .iter()
            .filter(|(it, fate)| matches!(fate, DeletionDecision::Delete) && it.broker_object.keeps_messages());
        let parts: Vec<Key> = guarded.flat_map(|(object, _)| object.broker_object.parts(&routes)).collect();
        let queues = match is_vhost && !parts.is_empty() {
            true => Queues::All,
            false => Queues::Named(parts.iter().filter(|part| routes.is_queue(part)).map(Key::name).collect()),
        };
        let closed = Closed::new(pass.ctx, cluster, vhost, queues).await?;
        let done = self.carry_out(&mut routes, &listings.listed, &closed).await;
        closed.reopen(pass.ctx, cluster).await;
        done
    }

    /// The deleted objects whose messages stay, including those of the previous wave.
    fn retainers(&self) -> Vec<&'a TopologyResource> {
        let began = self.objects.iter().filter_map(|it| it.deleted).min().unwrap_or(self.pass.now);
        let grace = |it: &TopologyResource| {
            if it.is_of_argo_cd { argo_cd_deletion_grace::grace(&self.cluster.object) } else { GRACE }
        };
        let is_recent =
            |it: &TopologyResource| it.gone.or(it.deleted).is_some_and(|at| elapsed(at, began) <= grace(it));
        let living: HashSet<Key> = self.living().map(|it| it.broker_object.key("")).collect();
        let keeps = |it: &&TopologyResource| {
            it.is_deleting()
                && it.names(&self.cluster.uid)
                && (it.retains() || it.broker_object.keeps_messages())
                && (it.has_finalizer() || is_recent(it))
                && !living.contains(&it.broker_object.key(""))
        };
        self.neighbours.iter().copied().filter(keeps).collect()
    }

    fn living(&self) -> impl Iterator<Item = &'a TopologyResource> {
        self.neighbours.iter().copied().filter(|it| !it.is_deleting() && it.owns_object_in(&self.cluster.uid))
    }

    /// Whether objects are going now, so that another wave may follow.
    fn is_wave(&self) -> bool {
        self.objects.iter().any(|it| it.gone.is_none())
    }

    fn may_renew(&self, object: &TopologyResource) -> bool {
        let is_young = object.deleted.is_some_and(|at| elapsed(at, self.pass.now) < LONGEST_WAIT);
        object.gone.is_none() || self.is_wave() && is_young
    }

    fn decide(&self, routes: &Routes, listed: &Listed) -> Vec<(&'a TopologyResource, DeletionDecision)> {
        let living: HashSet<Key> = self.living().flat_map(|it| it.broker_object.parts(routes)).collect();
        let forced = self.objects.iter().filter(|it| !it.broker_object.keeps_messages());
        let forced: HashSet<Key> = forced.flat_map(|it| it.broker_object.parts(routes)).collect();
        let mut kept: Vec<Key> = self.retainers().into_iter().flat_map(|it| queues_of(it, routes)).collect();
        kept.retain(|queue| !living.contains(queue) && !forced.contains(queue));
        let needed = routes.needed_by(kept.iter().filter(|queue| routes.messages(queue) > Some(0)));
        let possibly_needed = routes.needed_by(kept.iter().filter(|queue| routes.messages(queue).is_none()));
        let in_use = routes.needed_by(living.iter().filter(|queue| routes.messages(queue) != Some(0)));
        let fate = |object: &TopologyResource| {
            let own = if object.broker_object.keeps_messages() { queues_of(object, routes) } else { Vec::new() };
            let filled = own.iter().find_map(|it| Some((it, routes.messages(it).filter(|count| *count > 0)?)));
            let uncounted = own.iter().find(|queue| routes.messages(queue).is_none());
            let parts = object.broker_object.parts(routes);
            if let Some(why) = object.broker_object.undescribed_parts(listed) {
                DeletionDecision::Keep(why)
            } else if let Some((queue, count)) = filled {
                DeletionDecision::Keep(format!("{queue} holds messages ({count}), and deleteIfEmpty is true"))
            } else if let Some(queue) = parts.iter().find_map(|part| needed.get(part)) {
                let key = object.broker_object.key("");
                DeletionDecision::Keep(format!(
                    "{key} stays: it is on the route of the messages kept in queue {:?}",
                    queue.name()
                ))
            } else if let Some(queue) =
                uncounted.or_else(|| parts.iter().find_map(|it| possibly_needed.get(it).copied()))
            {
                DeletionDecision::Wait(format!("{queue} does not report whether it holds messages"))
            } else if parts.iter().any(|part| in_use.contains_key(part)) && self.may_renew(object) {
                DeletionDecision::Postpone
            } else {
                DeletionDecision::Delete
            }
        };
        self.objects.iter().map(|object| (*object, fate(object))).collect()
    }

    async fn carry_out(&self, routes: &mut Routes, listed: &Listed, closed: &Closed) -> Result<(), Error> {
        let Self { pass, cluster, vhost, .. } = *self;
        if closed.is_any() {
            routes.count(vhost, &close_queues_before_delete::count(pass.ctx, cluster, vhost).await?);
        }
        let (routes, now) = (&*routes, (pass.ctx.clock)());
        let fates = self.decide(routes, listed);
        let has_route = |queue: &Key| routes.is_source(queue) && routes.messages(queue) > Some(0);
        for retainer in self.retainers() {
            let is_first = retainer.has_finalizer() && self.objects.iter().any(|it| it.uid == retainer.uid);
            let is_renewed = !retainer.has_finalizer() && self.may_renew(retainer);
            if (is_first || is_renewed) && queues_of(retainer, routes).iter().any(has_route) {
                pass.tombstones.record(retainer, Purpose::Kept, now);
            }
        }
        let (mut going, mut postponed, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for (object, fate) in fates {
            match fate {
                DeletionDecision::Delete => going.push(object),
                DeletionDecision::Postpone => postponed.push(object),
                DeletionDecision::Keep(why) => others.push((object, Ok(Some(why)))),
                DeletionDecision::Wait(why) => others.push((object, Err(Interruption::waits(Reason::Deleting, why)))),
            }
        }
        if !postponed.is_empty() {
            pass.next_within(GRACE);
        }
        pass.tombstones.store(pass.ctx).await?;
        self.delete(going, routes, closed).await?;
        delete::postpone(pass, postponed, "in about 10 s, unless messages that are kept by then need it").await?;
        pass.each(others, |(object, outcome)| delete::finish(pass, cluster, object, outcome)).await
    }

    /// Queues that pass messages on go first. If one stays after all, the next pass decides on its route.
    async fn delete(&self, objects: Vec<&TopologyResource>, routes: &Routes, closed: &Closed) -> Result<(), Error> {
        let Self { pass, cluster, .. } = *self;
        let is_source =
            |it: &&TopologyResource| it.broker_object.parts(routes).iter().any(|part| routes.is_source(part));
        let (sources, mut rest): (Vec<_>, Vec<_>) = objects.into_iter().partition(is_source);
        let counted = Some(Counted { routes, closed });
        let mut stayed = Vec::new();
        for object in sources {
            let outcome = delete::delete(pass, cluster, object, "", counted).await;
            if !matches!(outcome, Ok(None)) {
                stayed.extend(queues_of(object, routes));
            }
            if matches!(outcome, Ok(Some(_))) {
                pass.tombstones.record(object, Purpose::Kept, (pass.ctx.clock)());
                pass.tombstones.store(pass.ctx).await?;
                pass.next_within(AT_ONCE);
            }
            delete::finish(pass, cluster, object, outcome).await?;
        }
        let needed = routes.needed_by(&stayed);
        rest.retain(|it| !it.broker_object.parts(routes).iter().any(|part| needed.contains_key(part)));
        for stage in Stage::ALL.into_iter().rev() {
            let objects = rest.iter().filter(|it| it.kind.stage == stage);
            let objects = objects.map(|object| PendingDeletion { object, user: String::new() }).collect();
            pass.each(objects, |leaving| delete::end(pass, cluster, leaving, counted)).await?;
        }
        Ok(())
    }
}

/// The queues that would be deleted with an object.
fn queues_of(object: &TopologyResource, routes: &Routes) -> Vec<Key> {
    match object.kind.stage {
        Stage::Vhosts => routes.queues().cloned().collect(),
        _ => object.broker_object.parts(routes).into_iter().filter(|part| routes.is_queue(part)).collect(),
    }
}
