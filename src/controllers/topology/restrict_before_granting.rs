//! Applies topic permissions and limits before the permissions that they restrict, so that a failure never leaves a
//! user with more access than intended.
//!
//! A permission grants nothing new until these restrictions are in effect, and a topic permission is deleted only after
//! the access that it narrows.

use std::collections::BTreeSet;

use super::{
    Pass, SOON,
    compact_resource::{Stage, TopologyResource},
    delete::{self, PendingDeletion},
    kinds::{Comparison, Inputs, Listed, Listing, Restriction, limits_conversion},
    management_client::{Cluster, Listings},
    operator_users,
    ownership_rules::{self, OwnershipClaim},
    status_writer::Interruption,
    team_vhost_limits, tombstones,
};
use crate::{api::v1alpha1::Reason, reconciler::Error};

/// A restriction that is not in effect.
pub(super) struct Unapplied<'a> {
    restriction: Restriction,
    /// None for a team's limits in the cluster's spec.
    object: Option<&'a TopologyResource>,
}

/// It goes by the cluster's listings, and not by conditions: an object may be unready for other reasons.
pub(super) async fn unapplied<'a>(
    pass: &'a Pass<'_>,
    cluster: &Cluster,
    listings: &mut Listings,
) -> Result<Vec<Unapplied<'a>>, Error> {
    listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Vhosts])).await?;
    let mut all = of_vhosts(pass, cluster, &listings.listed);
    let mut objects = [pass.of_stage(Stage::Users), pass.of_stage(Stage::TopicPermissions)].concat();
    objects.retain(|it| !it.is_deleting() && it.broker_object.restriction(&Inputs::default()).is_some());
    // Topic permissions whose `User` is gone. It may have been renamed.
    let mut dangling = Vec::new();
    for OwnershipClaim { object, user, .. } in ownership_rules::of(pass, cluster, listings, &objects).await? {
        let list =
            if user.is_empty() && object.kind.stage == Stage::TopicPermissions { &mut dangling } else { &mut all };
        let user = if user.is_empty() { object.status().username.unwrap_or_default() } else { user };
        let restriction = object.broker_object.restriction(&Inputs { user: &user, ..Inputs::default() });
        list.extend(restriction.map(|restriction| Unapplied { restriction, object: Some(object) }));
    }
    let needed = all.iter().map(|it| it.restriction.key.listing).collect();
    listings.read(pass.ctx, cluster, needed).await?;
    all.retain(|it| !it.restriction.is_in_effect(&listings.listed));
    all.extend(dangling);
    Ok(all)
}

fn of_vhosts<'a>(pass: &'a Pass, cluster: &Cluster, listed: &Listed) -> Vec<Unapplied<'a>> {
    let mut of_teams: BTreeSet<&String> = team_vhost_limits::teams(cluster).flat_map(|team| &team.vhosts).collect();
    let mut all = Vec::new();
    for object in pass.of_stage(Stage::Vhosts).into_iter().filter(|it| !it.is_deleting()) {
        let (vhost, mut inputs) = (object.broker_object.key("").vhost.unwrap_or_default(), Inputs::default());
        // An administrator's object may override the team's limits.
        if cluster.team_of(object).is_none() && of_teams.remove(&vhost) {
            inputs.team_limits = team_vhost_limits::of(cluster, &vhost, listed);
        }
        all.extend(
            object
                .broker_object
                .restriction(&inputs)
                .map(|restriction| Unapplied { restriction, object: Some(object) }),
        );
    }
    for vhost in of_teams {
        let restriction = Restriction::of_vhost(
            vhost,
            limits_conversion::of_vhost(None, team_vhost_limits::of(cluster, vhost, listed)),
        );
        all.extend(restriction.map(|restriction| Unapplied { restriction, object: None }));
    }
    all
}

/// Fails if the permission has to wait. A team's objects hold up only its own permissions.
pub(super) fn admit(
    cluster: &Cluster,
    unapplied: &[Unapplied],
    permission: &TopologyResource,
    user: &str,
) -> Result<(), Interruption> {
    let former = permission.status().username;
    let keys = [user, former.as_deref().unwrap_or(user)].map(|user| permission.broker_object.key(user));
    let concerns = |it: &Unapplied| keys.iter().any(|key| it.restriction.concerns(key));
    let counts = |object: &TopologyResource| cluster.team_of(object).is_none_or(|team| team == permission.namespace);
    let Some(found) = unapplied.iter().find(|it| concerns(it) && it.object.is_none_or(counts)) else {
        return Ok(());
    };
    let source = found.object.map_or_else(|| "the cluster's spec.topology".to_owned(), TopologyResource::to_string);
    let message =
        format!("it grants nothing new until the restrictions of {source} are in effect: see that object's status");
    // Argo CD applies a correction only once no object is in progress.
    Err(match found.object.is_some_and(TopologyResource::is_arriving) {
        true => Interruption::waits(Reason::RestrictionNotInEffect, message),
        false => Interruption::stalled(Reason::RestrictionNotInEffect, message),
    })
}

/// Declares the fallback of a rejected object, since its user may have a permission already. An earlier restriction
/// stays instead. Returns whether the fallback is in effect.
pub(super) async fn fail_closed(
    pass: &Pass<'_>,
    cluster: &Cluster,
    object: &TopologyResource,
    user: &str,
    listed: &Listed,
) -> bool {
    match object.broker_object.fallback().map(|it| it.compare(&Inputs { user, ..Inputs::default() }, listed)) {
        Some(Ok(Comparison::Same)) => true,
        Some(Ok(Comparison::Missing(requests))) => {
            let sent = operator_users::send(pass.ctx, cluster, object, &requests).await;
            sent.inspect_err(|error| tracing::warn!(%object, "cannot deny all routing keys: {error}")).is_ok()
        }
        _ => false,
    }
}

/// Deletes a topic permission, unless the deletion of its user or permission is still pending.
pub(super) async fn lift(pass: &Pass<'_>, cluster: &Cluster, leaving: PendingDeletion<'_>) -> Result<(), Error> {
    let vhost = leaving.object.broker_object.key("").vhost;
    let pending = pass.objects.iter().find(|it| {
        it.is_deleting()
            && (it.kind.stage == Stage::Users
                || it.kind.stage == Stage::Permissions && it.broker_object.key("").vhost == vhost)
            && it.would_delete_in(&cluster.uid)
            && it.status().username.as_ref() == Some(&leaving.user)
    });
    let Some(access) = pending else {
        return match why_it_stays(pass, cluster, &leaving).await {
            Ok(None) => delete::end(pass, cluster, leaving, None).await,
            outcome => delete::finish(pass, cluster, leaving.object, outcome).await,
        };
    };
    pass.next_within(SOON);
    let hold =
        Interruption::waits(Reason::Deleting, format!("waiting for the deletion of {access}, which it restricts"));
    delete::finish(pass, cluster, leaving.object, Err(hold)).await
}

/// Naming another user does not open all topics to the former one.
async fn why_it_stays(
    pass: &Pass<'_>,
    cluster: &Cluster,
    leaving: &PendingDeletion<'_>,
) -> Result<Option<String>, Interruption> {
    let PendingDeletion { object, user } = leaving;
    if !tombstones::is_of_former_user(object) {
        return Ok(None);
    }
    let (title, vhost) = (object.broker_object.title(user), object.broker_object.key(user).vhost.unwrap_or_default());
    let all = cluster.get_json(pass.ctx, Listing::Permissions.path()).await;
    let all: serde_json::Value = all.map_err(|error| cluster.refused(&format!("the deletion of {title}"), error))?;
    let has_access = all.as_array().is_none_or(|all| all.iter().any(|it| it["user"] == **user && it["vhost"] == vhost));
    Ok(has_access.then(|| format!("{title} stays, since that former user still has permissions in the virtual host")))
}
