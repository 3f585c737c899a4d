//! Deletes a queue, user or other broker object when its Kubernetes resource is deleted, and then removes the
//! finalizer.
//!
//! Users, permissions, shovels and federation links are deleted at once; `delayed_deletion` decides on the rest.
//!
//! Whether a broker object holds messages is never taken from a listing. It is asked just before the deletion.

use std::collections::BTreeSet;

use kube::{Resource, runtime::events::EventType};
use serde_json::{Value, json};

use super::{
    Pass, SOON,
    close_queues_before_delete::Closed,
    compact_resource::{Stage, TopologyResource},
    delayed_deletion,
    kinds::{Deletion, Listing, Routes},
    management_client::{Cluster, Listings},
    operator_users,
    ownership_rules::{self, ClaimOutcome, OwnershipClaim},
    status_writer::Interruption,
    tombstones::Purpose,
};
use crate::{
    api::v1alpha1::Reason,
    broker_admin::AdminError,
    reconciler::{Error, blocked_reason::Blocker, status::publish_event},
};

/// A deleted resource that is the last one for its broker object, and may delete it.
pub(super) struct PendingDeletion<'a> {
    pub object: &'a TopologyResource,
    pub user: String,
}

/// What `delayed_deletion` has decided by.
#[derive(Clone, Copy)]
pub(super) struct Counted<'a> {
    pub routes: &'a Routes,
    pub closed: &'a Closed,
}

/// Returns the objects that are left to `delayed_deletion`, and the topic permissions that are due.
pub(super) async fn stage<'a>(
    pass: &Pass<'_>,
    cluster: &Cluster,
    listings: &mut Listings,
    objects: &[&'a TopologyResource],
) -> Result<Vec<PendingDeletion<'a>>, Error> {
    if !objects.iter().any(|object| object.is_deleting()) {
        return Ok(Vec::new());
    }
    let (mut later, mut now, mut staying, mut restrictions) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for claim in ownership_rules::of(pass, cluster, listings, objects).await? {
        let object = claim.object;
        let deletes = matches!(claim.outcome, ClaimOutcome::Wins) && object.would_delete_in(&cluster.uid);
        match deletes {
            _ if !object.is_deleting() => {}
            true if object.kind.stage.carries_messages() => later.push(PendingDeletion { object, user: claim.user }),
            true if object.is_of_argo_cd && object.kind.stage == Stage::TopicPermissions => {
                restrictions.push(PendingDeletion { object, user: claim.user });
            }
            _ if !pass.has_budget() => {}
            true if object.kind.stage == Stage::TopicPermissions => {
                later.push(PendingDeletion { object, user: claim.user })
            }
            true => now.push(PendingDeletion { object, user: claim.user }),
            false => staying.push(claim),
        }
    }
    later.extend(delayed_deletion::due_restrictions(pass, cluster, restrictions).await?);
    staying.iter().for_each(|claim| record_if_retained(pass, claim.object, &cluster.uid));
    pass.tombstones.store(pass.ctx).await?;
    pass.each(staying, |claim| leave(pass, cluster, claim)).await?;
    if !now.is_empty() {
        listings.invalidate();
    }
    pass.each(now, |leaving| end(pass, cluster, leaving, None)).await?;
    Ok(later)
}

/// A retained object goes at once, but its messages may need objects that are deleted with it.
pub(super) fn record_if_retained(pass: &Pass, object: &TopologyResource, cluster: &str) {
    let may_hold = matches!(object.kind.stage, Stage::Vhosts | Stage::Exchanges | Stage::Queues);
    if may_hold && object.is_deleting() && object.retains() && object.owns_object_in(cluster) {
        pass.tombstones.record(object, Purpose::Kept, pass.now);
    }
}

/// Releases an object that deletes nothing.
async fn leave(pass: &Pass<'_>, cluster: &Cluster, claim: OwnershipClaim<'_>) -> Result<(), Error> {
    let OwnershipClaim { object, user, outcome } = claim;
    let title = object.broker_object.title(&user);
    match outcome {
        ClaimOutcome::Follows(heir) if !heir.is_deleting() => {
            let note = format!("{title} stays, since {heir} also describes it");
            pass.publish_event(object, EventType::Normal, Reason::Kept, &note).await;
        }
        ClaimOutcome::Wins if object.retains() => {
            notify_cluster(pass, cluster, object, &format!("{title} stays, since deletionPolicy is retain")).await;
        }
        ClaimOutcome::Open(Interruption::Stalled(why)) | ClaimOutcome::Loses(Interruption::Stalled(why))
            if object.owns_object_in(&cluster.uid) =>
        {
            notify_cluster(pass, cluster, object, &format!("nothing is deleted: {}", why.message)).await;
        }
        _ => {}
    }
    finish(pass, cluster, object, Ok(None)).await
}

/// A namespace that is being deleted accepts no Events, so the cluster gets one for what a team leaves behind.
async fn notify_cluster(pass: &Pass<'_>, cluster: &Cluster, object: &TopologyResource, note: &str) {
    if cluster.team_of(object).is_some() {
        let (about, note) = (cluster.object.object_ref(&()), format!("{object} was deleted, but {note}"));
        publish_event(pass.ctx, &about, EventType::Warning, Reason::Kept, &note).await;
    }
}

/// Removes the finalizers now, and leaves the deletions to tombstones.
pub(super) async fn postpone(pass: &Pass<'_>, mut objects: Vec<&TopologyResource>, when: &str) -> Result<(), Error> {
    objects.iter().for_each(|object| pass.tombstones.record(object, Purpose::Pending, (pass.ctx.clock)()));
    pass.tombstones.store(pass.ctx).await?;
    objects.retain(|object| object.gone.is_none());
    pass.each(objects, |object| release_early(pass, object, when)).await
}

async fn release_early(pass: &Pass<'_>, object: &TopologyResource, when: &str) -> Result<(), Error> {
    let title = object.broker_object.title(&object.status().username.unwrap_or_default());
    let released = pass.set_finalizer(object, false).await;
    match released {
        Ok(()) => {
            pass.publish_event(object, EventType::Normal, Reason::Deleting, &format!("{title} will be deleted {when}"))
                .await
        }
        // A person may have set `retain`, or removed the finalizer.
        Err(Interruption::Outdated) => pass.tombstones.clear_pending(object),
        Err(_) => {}
    }
    pass.conclude(object, released).await
}

/// A team would be rid of these if it deleted its virtual host and declared it again.
const LIMITING: [Listing; 2] = [Listing::VhostLimits, Listing::OperatorPolicies];

/// Why a team may not delete its virtual host. `contents` are the objects that name it.
pub(super) async fn why_vhost_stays(
    pass: &Pass<'_>,
    cluster: &Cluster,
    object: &TopologyResource,
    contents: &[&TopologyResource],
) -> Result<Option<String>, Error> {
    let Some(team) = cluster.team_of(object) else { return Ok(None) };
    let (key, mut listings) = (object.broker_object.key(""), Listings::default());
    listings.read(pass.ctx, cluster, BTreeSet::from(LIMITING)).await?;
    // Limits from the cluster's spec return with the virtual host.
    let has_team_limits =
        key.vhost.as_ref().is_some_and(|it| super::team_vhost_limits::of(cluster, it, &listings.listed).is_some());
    let lost = LIMITING.into_iter().filter(|listing| *listing != Listing::VhostLimits || !has_team_limits);
    let mut rows = lost.flat_map(|listing| listings.listed.rows(listing));
    if rows.any(|row| row["vhost"].as_str() == key.vhost.as_deref() && row["value"] != json!({})) {
        let why = "it has limits or an operator policy, which only an administrator may remove";
        return Ok(Some(format!("{key} stays: {why}")));
    }
    let counts = |it: &TopologyResource| {
        (!it.is_released() || it.retains() || it.was_kept())
            && ownership_rules::refusal_of_spec(&cluster.object, it).is_none()
    };
    let other = contents.iter().find(|it| it.namespace != team && counts(it));
    Ok(other.map(|other| format!("{key} stays: {other} of another namespace is in it")))
}

/// Adds to the reason for a wait how a person can end it.
pub(super) fn waiting(why: &Blocker) -> Blocker {
    let message = format!("{}. To delete only this object, set its deletionPolicy to retain", why.message);
    Blocker { reason: why.reason, message }
}

pub(super) async fn end(
    pass: &Pass<'_>,
    cluster: &Cluster,
    PendingDeletion { object, user }: PendingDeletion<'_>,
    counted: Option<Counted<'_>>,
) -> Result<(), Error> {
    finish(pass, cluster, object, delete(pass, cluster, object, &user, counted).await).await
}

/// Removes the finalizer, or says why not. `outcome` is as that of [`delete`].
pub(super) async fn finish(
    pass: &Pass<'_>,
    cluster: &Cluster,
    object: &TopologyResource,
    outcome: Result<Option<String>, Interruption>,
) -> Result<(), Error> {
    if let Ok(Some(note)) = &outcome {
        super::locked(&object.stored).was_kept = true;
        pass.publish_event(object, EventType::Warning, Reason::Kept, note).await;
        notify_cluster(pass, cluster, object, note).await;
    }
    let done = match outcome {
        Ok(_) => {
            pass.tombstones.clear_pending(object);
            pass.set_finalizer(object, false).await
        }
        Err(Interruption::Waits(why) | Interruption::Stalled(why)) if object.gone.is_some() => {
            tracing::warn!(%object, "the deletion is still pending: {}", why.message);
            Ok(())
        }
        Err(Interruption::Waits(why) | Interruption::Stalled(why)) => {
            // The first refusal is often that of a condition, and the next pass finds that the broker object stays.
            if !object.has_ready_reason(why.reason) {
                pass.next_within(SOON);
            }
            Err(Interruption::Waits(waiting(&why)))
        }
        Err(other) => Err(other),
    };
    pass.conclude(object, done).await
}

/// Returns why the broker object stays, if it does.
pub(super) async fn delete(
    pass: &Pass<'_>,
    cluster: &Cluster,
    object: &TopologyResource,
    user: &str,
    counted: Option<Counted<'_>>,
) -> Result<Option<String>, Interruption> {
    let in_time =
        || if counted.is_some_and(|it| it.closed.has_run_out(pass.ctx)) { Err(Interruption::Outdated) } else { Ok(()) };
    in_time()?;
    // Since the pass began, a person may have set `retain`, or removed the finalizer.
    pass.ensure_current(object).await?;
    let what = format!("the deletion of {}", object.broker_object.title(user));
    let mut found = Value::Null;
    if let Some(path) = object.broker_object.before_deletion() {
        found = match cluster.get_json(pass.ctx, &path).await {
            Err(AdminError::Refused { status: 404, .. }) => return Ok(None),
            answer => answer.map_err(|error| cluster.refused(&what, error))?,
        };
    }
    let deletion = match counted {
        Some(Counted { routes, .. }) => object.broker_object.deletion_among(routes, &found),
        None => object.broker_object.deletion(user, &found),
    };
    match deletion {
        Deletion::Stays(why) => Ok(Some(why)),
        Deletion::Unknown(why) => Err(Interruption::waits(Reason::Deleting, why)),
        Deletion::By(requests) => {
            for request in requests {
                in_time()?;
                let sent = operator_users::send(pass.ctx, cluster, object, &[request]).await;
                sent.map_err(|error| cluster.refused(&what, error))?;
            }
            tracing::info!(%object, "{} is deleted", object.broker_object.title(user));
            Ok(None)
        }
    }
}
